//! The headers with which a browser lets the page of a named origin call the proxy.

use hyper::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, HeaderMap, HeaderName,
    HeaderValue, ORIGIN, VARY,
};
use hyper::{Method, Request, Response, StatusCode};
use reqwest::Body;

/// Seconds for which a browser may reuse the response to a preflight.
const PREFLIGHT_S: u32 = 600;
const TRUE: HeaderValue = HeaderValue::from_static("true");

/// The response to an admitted request that is a preflight. It allows every method and header.
pub(super) fn preflight<B>(request: &Request<B>) -> Option<Response<Body>> {
    let asked = request.headers();
    if request.method() != Method::OPTIONS || !asked.contains_key(ORIGIN) {
        return None;
    }
    let method = asked.get(ACCESS_CONTROL_REQUEST_METHOD)?;
    let mut response = Response::new(Body::default());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, method.clone());
    for names in asked.get_all(ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.append(ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
    if asked.contains_key("access-control-request-private-network") {
        headers.insert("access-control-allow-private-network", TRUE);
    }
    headers.insert(ACCESS_CONTROL_MAX_AGE, PREFLIGHT_S.into());
    Some(response)
}

/// Lets the page of `origin` read a response and all its headers.
pub(super) fn announce(origin: Option<HeaderValue>, headers: &mut HeaderMap) {
    // A browser must not give a cached response to a request that the proxy would refuse.
    headers.append(VARY, HeaderValue::from_static("Origin, Sec-Fetch-Site"));
    let Some(origin) = origin else { return };
    // Browsers ignore `*` in a request with credentials.
    let names: Vec<&str> = headers.keys().map(HeaderName::as_str).collect();
    if let Ok(names) = HeaderValue::from_str(&names.join(", ")) {
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, names);
    }
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, TRUE);
}
