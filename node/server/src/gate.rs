//! Answers to clients that lack the TLS or the certificate that the settings demand.

use std::future::ready;

use axum::Router;
use axum::extract::Request;
use axum::http::header::{HOST, LOCATION};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use config::PlainHttp;
use web::context::{self, HttpState};
use web::error::{Code, Problem};

use crate::tls::Security;

/// Paths without such a demand: probes, and the first operator key, which the node hands out on loopback only.
const OPEN_PATHS: [&str; 5] = ["/livez", "/readyz", "/trafficz", "/version", "/admin/v1/init"];

/// Whether every client may use this path.
pub(super) fn is_open(path: &str) -> bool {
    OPEN_PATHS.contains(&path)
}

/// What replaces the route table for a connection; `None` if it may use all routes.
pub(super) fn instead(
    security: Security,
    plain: PlainHttp,
    http_state: &HttpState,
) -> Option<Router> {
    let needed = "this port needs a certificate of the client";
    match (security, plain) {
        (Security::Sufficient, _) => None,
        (Security::Anonymous, _) => {
            Some(refuse(Problem::new(Code::CertificateRequired).detail(needed), http_state))
        }
        (Security::Plain, PlainHttp::Redirect) => {
            Some(context::layered(Router::new().fallback(redirect), http_state.clone()))
        }
        (Security::Plain, PlainHttp::Refuse | PlainHttp::Allow) => {
            Some(refuse(tls_needed(), http_state))
        }
    }
}

/// A router that refuses every request.
pub fn refuse(problem: Problem, http_state: &HttpState) -> Router {
    let problem = problem.closing();
    let router = Router::new().fallback(move || ready(problem.clone().into_response()));
    context::layered(router, http_state.clone())
}

fn tls_needed() -> Problem {
    Problem::malformed("this port needs HTTPS and got HTTP")
}

/// The same address with `https://`. The method and the body stay the same with this status.
async fn redirect(request: Request) -> Response {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    let path = request.uri().path_and_query().map(|path| path.as_str());
    let target = host.zip(path).filter(|(host, path)| !host.is_empty() && path.starts_with('/'));
    let target = target
        .and_then(|(host, path)| HeaderValue::from_str(&format!("https://{host}{path}")).ok());
    match target {
        Some(target) => (StatusCode::PERMANENT_REDIRECT, [(LOCATION, target)]).into_response(),
        None => tls_needed().closing().into_response(),
    }
}
