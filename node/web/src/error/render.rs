//! Turns a problem into the body and the headers of a response.

use axum::body::Body;
use axum::http::header::{CONNECTION, CONTENT_TYPE, RETRY_AFTER, SEC_WEBSOCKET_VERSION};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;

use super::{
    BODY_BYTES_MAX, Cause, InLog, InvalidField, MISTAKES_MAX, PROBLEM_JSON, Problem,
    RETRY_AFTER_MS_DEFAULT,
};
use crate::served::{IDEMPOTENT_REPLAYED, NotInLog};

const DETAIL_CHARS_MAX: usize = 300;
const POINTER_CHARS_MAX: usize = 120;
const INSTANCE_CHARS_MAX: usize = 256;

impl Problem {
    fn wait_ms(&self) -> Option<u64> {
        let by_limit = self.more.limit.as_ref().map(|limit| limit.retry_after_ms);
        let unavailable = self.code.meaning().status == StatusCode::SERVICE_UNAVAILABLE;
        let by_status = unavailable.then_some(RETRY_AFTER_MS_DEFAULT);
        self.more.retry_after_ms.or(by_limit).or(by_status)
    }

    fn body(&self, instance: &str, request_id: &str) -> api::error::Problem {
        let meaning = self.code.meaning();
        let limit = self.more.limit.as_ref();
        let size = self.more.size;
        let policy = limit.map(|limit| &limit.policy).or(self.more.policy.as_ref());
        let size_limit = size.map(|(limit, _)| limit);
        api::error::Problem {
            kind: format!("/problems/{}", meaning.name),
            title: meaning.title.to_owned(),
            status: meaning.status.as_u16(),
            detail: shorten(self.message(), DETAIL_CHARS_MAX),
            instance: shorten(instance, INSTANCE_CHARS_MAX),
            code: meaning.name.to_owned(),
            request_id: request_id.to_owned(),
            retryable: meaning.retryable,
            outcome: self.more.outcome,
            errors: self.more.mistakes.iter().take(MISTAKES_MAX).map(shorten_mistake).collect(),
            reason: self.more.reason.map(str::to_owned),
            job_id: self.more.job_id.clone(),
            document_id: self.more.document_id.map(|id| id.to_string()),
            tenants: self.more.tenants.iter().map(|tenant| tenant.id.clone()).collect(),
            tenant_names: self.more.tenants.iter().map(|tenant| tenant.name.clone()).collect(),
            policy: policy.map(|policy| shorten(policy, POINTER_CHARS_MAX)),
            limit: limit.map(|limit| limit.limit).or(size_limit),
            got: size.map(|(_, got)| got),
            remaining: limit.map(|limit| limit.remaining),
            reset_s: limit.map(|limit| limit.reset_s),
            retry_after_ms: self.wait_ms(),
        }
    }

    /// The JSON of this problem. Mistakes are dropped from the end until it fits.
    pub fn render(&self, instance: &str, request_id: &str) -> Vec<u8> {
        let mut body = self.body(instance, request_id);
        loop {
            // A struct of strings and integers always serializes; an empty body beats a panic.
            let bytes = match self.more.interface {
                Some(interface) => {
                    let mut fields = serde_json::json!(body);
                    (interface.extend)(&mut fields, &body);
                    fields.to_string().into_bytes()
                }
                None => serde_json::to_vec(&body).unwrap_or_default(),
            };
            if bytes.len() < BODY_BYTES_MAX || body.errors.pop().is_none() {
                return self.with_report(&body, bytes);
            }
        }
    }

    fn with_report(&self, body: &api::error::Problem, bytes: Vec<u8>) -> Vec<u8> {
        #[derive(serde::Serialize)]
        struct Reported<'a> {
            #[serde(flatten)]
            body: &'a api::error::Problem,
            report: &'a serde_json::Value,
        }
        match &self.more.report {
            Some(report) => serde_json::to_vec(&Reported { body, report }).unwrap_or(bytes),
            None => bytes,
        }
    }

    /// The complete response, for a request whose path and id are known.
    pub fn respond(self, instance: &str, request_id: &str) -> Response {
        let mut response = Response::new(Body::from(self.render(instance, request_id)));
        *response.status_mut() = self.code.meaning().status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
        if let Some(wait) = self.wait_ms() {
            headers.insert(RETRY_AFTER, HeaderValue::from(wait.div_ceil(1000)));
        }
        if let Some(limited) = &self.more.limit {
            limited.announce(headers);
        }
        if let Some(interface) = self.more.interface {
            (interface.advise)(headers, &self.body(instance, request_id));
        }
        if let Some(version) = self.more.websocket_version {
            headers.insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static(version));
        }
        if self.more.close {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if self.more.replayed {
            headers.insert(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"));
        }
        if response.status().is_server_error() {
            let message = shorten(self.message(), DETAIL_CHARS_MAX);
            let cause = format!("{}: {message} ({})", self.code.meaning().name, self.origin);
            response.extensions_mut().insert(Cause(cause));
        }
        if self.more.committed {
            response.extensions_mut().insert(InLog);
        }
        if self.more.needs_audit {
            response.extensions_mut().insert(NotInLog);
        }
        if let Some(served) = self.more.served {
            response.extensions_mut().insert(served);
        }
        response
    }
}

fn shorten_mistake(mistake: &InvalidField) -> InvalidField {
    InvalidField {
        pointer: shorten(&mistake.pointer, POINTER_CHARS_MAX),
        detail: shorten(&mistake.detail, DETAIL_CHARS_MAX),
    }
}

fn shorten(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
