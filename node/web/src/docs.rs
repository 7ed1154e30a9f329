//! Documentation that the binary serves without references to other sites: Swagger UI at `/docs`, and the meaning
//! of each problem at `/problems/{code}`.

use axum::extract::Request;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::{Json, Router};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::path::{HttpMethod, OperationBuilder, PathItem};
use utoipa::openapi::security::SecurityRequirement;
use utoipa::openapi::{OpenApi, ResponseBuilder};
use utoipa_swagger_ui::{Config, SwaggerUi};

use crate::error::{Code, Problem};
use crate::foreign::Interface;
use crate::openapi;
use crate::operations::{Guards, Operations, handler};
use crate::query::{FromSegment, NoQuery, Segments};

/// Swagger UI styles itself inline and draws icons from data URLs; nothing comes from elsewhere.
const POLICY: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; \
                      frame-ancestors 'none'; base-uri 'none'";

impl FromSegment for Code {
    fn from_segment(segment: &str) -> Option<Self> {
        Self::parse(segment)
    }
}

/// The described routes of this file.
pub fn operations<S: Clone + Send + Sync + 'static>() -> Operations<S> {
    Operations::new().with(handler!(problem), Guards::OPEN.at_every_version())
}

/// Response of `/problems/{code}`.
#[derive(Debug, Serialize, ToSchema)]
struct Explanation {
    code: &'static str,
    status: u16,
    title: &'static str,
    retryable: bool,
    /// What to do about the problem.
    advice: &'static str,
}

/// What a problem means and what to do about it
#[utoipa::path(get, path = "/problems/{code}", tag = "operations",
    operation_id = "operations_problem",
    params(("code" = String, Path, description = "The `code` of a problem")),
    responses(
        (status = 200, description = "Status, title and advice", body = Explanation),
        (status = 404, response = openapi::ProblemResponse),
    ))]
async fn problem(
    code: Result<Segments<(Code,)>, Problem>,
    _: NoQuery,
) -> Result<Json<Explanation>, Problem> {
    let Segments((code,)) = code?;
    let meaning = code.meaning();
    Ok(Json(Explanation {
        code: meaning.name,
        status: meaning.status.as_u16(),
        title: meaning.title,
        retryable: meaning.retryable,
        advice: meaning.advice,
    }))
}

/// Completes a route table: adds the API document and the pages that show it.
pub fn publish<S: Clone + Send + Sync + 'static>(
    table: Operations<S>,
    interfaces: &'static [Interface],
) -> Result<(Router<S>, OpenApi), serde_json::Error> {
    let (router, mut described) = table.split();
    for (path, id, summary, kind) in [
        (openapi::PATH, "operations_openapi", "This document", "application/json"),
        ("/docs/", "operations_docs", "This document as pages", "text/html"),
    ] {
        let answer = ResponseBuilder::new()
            .description(summary)
            .content(kind, utoipa::openapi::Content::default())
            .build();
        let operation = OperationBuilder::new()
            .tag("operations")
            .operation_id(Some(id))
            .summary(Some(summary))
            .response("200", answer)
            .securities(Some(Vec::<SecurityRequirement>::new()))
            .build();
        let item = PathItem::new(HttpMethod::Get, operation);
        described.paths.paths.insert(path.to_owned(), item);
    }
    let described = openapi::document(described, interfaces);
    let router = router.merge(openapi::router(&described)?).merge(pages());
    Ok((router, described))
}

fn pages<S: Clone + Send + Sync + 'static>() -> Router<S> {
    // The default validator is a badge from swagger.io.
    let config = Config::new([openapi::PATH]).validator_url("none").try_it_out_enabled(true);
    Router::from(SwaggerUi::new("/docs").config(config)).layer(from_fn(confined))
}

async fn confined(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    let nosniff = HeaderName::from_static("x-content-type-options");
    if headers.contains_key(CONTENT_TYPE) {
        headers.insert(nosniff, HeaderValue::from_static("nosniff"));
    }
    response
}
