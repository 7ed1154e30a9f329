//! The prefixes of the other products, with the headers and the fields of problems that their clients read.

use api::error::Problem;
use axum::http::header::{X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS};
use axum::http::{HeaderMap, HeaderValue};
use serde_json::Value;
use web::foreign::Interface;
use web::served::X_REQUEST_ID;

pub const INTERFACES: &[Interface] = &[
    Interface { decorate: anno_headers, extend: anno_problem, ..Interface::plain("anno") },
    Interface { is_used_up_402: true, ..Interface::plain("apfa") },
    Interface::plain("lakera"),
    Interface::plain("litellm"),
    crate::openai::INTERFACE,
    Interface::plain("redline"),
    Interface {
        decorate: sentinel_headers,
        extend: sentinel_problem,
        ..Interface::plain("sentineldf")
    },
    Interface::plain("smartcompute"),
];

fn anno_headers(headers: &mut HeaderMap, client_id: Option<&str>) {
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(X_FRAME_OPTIONS, HeaderValue::from_static("DENY"));
    if let Some(Ok(id)) = client_id.filter(|id| !id.is_empty()).map(HeaderValue::from_str) {
        headers.insert(X_REQUEST_ID, id);
    }
}

fn anno_problem(fields: &mut Value, problem: &Problem) {
    fields["error"] = if problem.status == 400 { "invalid_request" } else { &problem.code }.into();
    fields["message"] = problem.detail.as_str().into();
    fields["retryAfter"] = problem.retry_after_ms.map(|ms| ms.div_ceil(1000)).into();
}

fn sentinel_headers(headers: &mut HeaderMap, _: Option<&str>) {
    let own = headers.get(X_REQUEST_ID).and_then(|id| id.to_str().ok());
    if let Some(Ok(id)) = own.map(alphanumeric).map(HeaderValue::from_str) {
        headers.insert(X_REQUEST_ID, id);
    }
}

fn sentinel_problem(fields: &mut Value, problem: &Problem) {
    fields["request_id"] = alphanumeric(&problem.request_id).into();
    if problem.status == 404 {
        fields["detail"] = "not found".into();
    }
}

fn alphanumeric(request_id: &str) -> &str {
    request_id.trim_start_matches("req_")
}
