//! Cross-origin resource sharing: the headers with which a browser lets pages of other origins call the API.

use axum::extract::Request;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse as _, Response};

const ANY_ORIGIN: &str = "*";
/// Seconds for which a browser may reuse the response to a preflight.
const PREFLIGHT_S: u32 = 600;
/// Response headers that a page may read. Browsers ignore `*` in a request with credentials.
const EXPOSED: HeaderValue = HeaderValue::from_static(
    "Accept-Ranges, Allow, Content-Disposition, Content-Range, Deprecation, ETag, \
     Idempotent-Replayed, Link, Location, RateLimit, RateLimit-Policy, Retry-After, Skep-Complete, \
     Skep-Formatting, Skep-Ignored, Skep-Index, Skep-Node, Skep-Note, Skep-Owner, Skep-Scored-By, \
     Skep-Staleness-Ms, traceparent, WWW-Authenticate, X-RateLimit-Limit, X-RateLimit-Remaining, \
     X-RateLimit-Reset, X-Request-Id",
);

/// The origins whose pages may call the API.
#[derive(Debug, Default)]
pub struct Cors {
    /// Origins as browsers send them, or `*`.
    pub origins: Vec<String>,
    /// Routes that trust loopback in place of a credential, because a browser on the node's machine calls from there.
    pub closed_paths: &'static [&'static str],
}

/// The access of the page that has sent a request.
#[derive(Debug)]
pub(crate) enum PageAccess {
    /// The node has no origins, so its responses lack all headers of CORS.
    Off,
    Denied,
    /// `*` lets the page in, without cookies.
    Anonymous,
    /// The origin is in the list, so the page may also send cookies.
    Named(HeaderValue),
}

impl Cors {
    pub(crate) fn access(&self, request: &Request) -> PageAccess {
        if self.origins.is_empty() {
            return PageAccess::Off;
        }
        let is_listed = |origin: &[u8]| self.origins.iter().any(|known| known.as_bytes() == origin);
        match request
            .headers()
            .get(ORIGIN)
            .filter(|_| !self.closed_paths.contains(&request.uri().path()))
        {
            Some(origin) if is_listed(origin.as_bytes()) => PageAccess::Named(origin.clone()),
            Some(_) if is_listed(ANY_ORIGIN.as_bytes()) => PageAccess::Anonymous,
            Some(_) | None => PageAccess::Denied,
        }
    }
}

impl PageAccess {
    /// The response to a preflight of an allowed page. It allows every path, method and header, so that the page can
    /// read the problem of a wrong request.
    pub(crate) fn preflight(&self, request: &Request) -> Option<Response> {
        if matches!(self, Self::Off | Self::Denied) || request.method() != Method::OPTIONS {
            return None;
        }
        let method = request.headers().get(ACCESS_CONTROL_REQUEST_METHOD)?;
        let mut response = StatusCode::NO_CONTENT.into_response();
        let headers = response.headers_mut();
        headers.insert(ACCESS_CONTROL_ALLOW_METHODS, method.clone());
        for names in request.headers().get_all(ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.append(ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
        }
        headers.insert(ACCESS_CONTROL_MAX_AGE, PREFLIGHT_S.into());
        Some(response)
    }

    /// Adds the headers that every response has.
    pub(crate) fn announce(self, headers: &mut HeaderMap) {
        if !matches!(self, Self::Off) {
            headers.append(VARY, HeaderValue::from_static("Origin"));
        }
        let origin = match self {
            Self::Off | Self::Denied => return,
            Self::Anonymous => HeaderValue::from_static(ANY_ORIGIN),
            Self::Named(origin) => {
                headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
                origin
            }
        };
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED);
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    const PAGE: &str = "https://app.example";

    /// The values of the headers for the origin, for credentials and for caches.
    fn announced(origins: &[&str], origin: &str, path: &str) -> String {
        let origins = origins.iter().map(|&origin| origin.to_owned()).collect();
        let cors = Cors { origins, closed_paths: &["/closed"] };
        let request = Request::get(path).header(ORIGIN, origin).body(Body::empty()).unwrap();
        let mut headers = HeaderMap::new();
        cors.access(&request).announce(&mut headers);
        let names = [ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_ALLOW_CREDENTIALS, VARY];
        names.map(|name| headers.get(name).map_or("-", |value| value.to_str().unwrap())).join(" ")
    }

    #[test]
    fn a_node_without_origins_adds_no_header() {
        assert_eq!(announced(&[], PAGE, "/v1/me"), "- - -");
    }

    #[test]
    fn only_a_named_origin_may_send_cookies() {
        let origins = [PAGE, "https://other.example"];
        let shown = origins.map(|origin| announced(&["*", PAGE], origin, "/v1/me"));
        assert_eq!(shown, ["https://app.example true Origin", "* - Origin"]);
    }

    #[test]
    fn a_similar_origin_is_denied() {
        for origin in ["http://app.example", "https://app.example.org", "null", "*"] {
            assert_eq!(announced(&[PAGE], origin, "/v1/me"), "- - Origin", "{origin}");
        }
    }

    #[test]
    fn no_page_may_read_a_closed_path() {
        assert_eq!(announced(&["*", PAGE], PAGE, "/closed"), "- - Origin");
    }
}
