//! Decides which requests get the key. Any web page can make a browser send requests to loopback, so a request passes
//! only if it comes from a program, from the address bar, or from a page of a named origin.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{HOST, HeaderMap, HeaderValue, ORIGIN, REFERER};
use hyper::http::uri::Authority;
use hyper::{Request, Uri};
use reqwest::Url;

/// The routes of operators. One of them trusts loopback in place of a credential.
const OPERATOR_PATHS: &str = "/admin/";

#[derive(Debug)]
pub(super) struct Gate {
    /// Origins as browsers send them.
    pub(super) origins: Vec<String>,
    /// Empty, or a path without a slash at its end.
    pub(super) prefix: String,
}

/// A request that may have the key.
#[derive(Debug)]
pub(super) struct Admitted {
    /// The path on the node.
    pub(super) path: String,
    /// The origin of the page that has sent the request.
    pub(super) origin: Option<HeaderValue>,
}

#[derive(Debug, PartialEq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("the header Host must name localhost or a loopback address")]
    ForeignHost,
    #[error("--origin does not name the origin {0:?}")]
    ForeignOrigin(HeaderValue),
    #[error("a web page has sent the request without the header Origin")]
    HiddenOrigin,
    #[error("the path is outside of the routes that the proxy serves")]
    ForeignPath,
}

impl Gate {
    pub(super) fn admit<B>(&self, request: &Request<B>) -> Result<Admitted, Refusal> {
        let mut hosts = request.headers().get_all(HOST).iter();
        let is_local = hosts.next().is_some_and(is_loopback) && hosts.next().is_none();
        // A host in the request line takes precedence over the header.
        if !is_local || request.uri().authority().is_some() {
            return Err(Refusal::ForeignHost);
        }
        let origin = self.page(request.headers())?;
        let path = self.path(request.uri()).ok_or(Refusal::ForeignPath)?;
        Ok(Admitted { path, origin })
    }

    fn page(&self, headers: &HeaderMap) -> Result<Option<HeaderValue>, Refusal> {
        let is_named = |origin: &HeaderValue| self.origins.iter().any(|named| origin == named);
        if let Some(foreign) = headers.get_all(ORIGIN).iter().find(|origin| !is_named(origin)) {
            return Err(Refusal::ForeignOrigin(foreign.clone()));
        }
        // Browsers send no `Origin` for images, scripts, frames and links. Older ones lack `Sec-Fetch-Site` too.
        let is_from_page = headers.get_all("sec-fetch-site").iter().any(|site| site != "none")
            || headers.contains_key(REFERER);
        match headers.get(ORIGIN) {
            None if is_from_page => Err(Refusal::HiddenOrigin),
            origin => Ok(origin.cloned()),
        }
    }

    fn path(&self, uri: &Uri) -> Option<String> {
        let path = format!("{}/{}", self.prefix, uri.path().strip_prefix('/')?);
        // The relay would resolve `..` in any of its spellings, so the check needs the resolved path.
        let mut resolved = Url::parse("http://localhost").ok()?;
        resolved.set_path(&path);
        let path = resolved.path();
        let is_inside = path.strip_prefix(&self.prefix)?.starts_with('/');
        (is_inside && !path.starts_with(OPERATOR_PATHS)).then(|| path.to_owned())
    }
}

/// Any other name may belong to a foreign page whose DNS record now points at loopback.
fn is_loopback(host: &HeaderValue) -> bool {
    let Ok(authority) = Authority::try_from(host.as_bytes()) else { return false };
    let name = authority.host().trim_matches(['[', ']']);
    let is_address = name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    !authority.as_str().contains('@') && (is_address || name.eq_ignore_ascii_case("localhost"))
}

/// Parses `--listen`.
pub(super) fn loopback(text: &str) -> Result<SocketAddr, &'static str> {
    let address = text.parse::<SocketAddr>().ok().filter(|address| address.ip().is_loopback());
    address.ok_or("must be a loopback address with a port, such as 127.0.0.1:5213")
}

/// Parses `--origin` into the form that browsers send. `*` and `null` would let every page in.
pub(super) fn origin(text: &str) -> Result<String, &'static str> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let origin = url.and_then(|url| {
        let origin = url.origin().ascii_serialization();
        (url.as_str() == format!("{origin}/") && !origin.contains('*')).then_some(origin)
    });
    origin.ok_or("must be one origin without a path, such as http://localhost:3000")
}

/// Parses `--prefix`.
pub(super) fn prefix(text: &str) -> Result<String, &'static str> {
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || "/-_".contains(sign);
    if !text.starts_with('/') || !text.chars().all(is_plain) {
        return Err("must be a path of letters, digits, - and _, such as /anno");
    }
    Ok(text.trim_end_matches('/').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_a_host_or_an_address_to_listen_on() {
        for host in ["localhost", "LOCALHOST:1", "127.0.0.1:5213", "[::1]:80"] {
            assert!(is_loopback(&HeaderValue::from_static(host)), "{host}");
        }
        for host in ["", "a.example", "localhost.a.example", "127.0.0.1.example", "a@localhost"] {
            assert!(!is_loopback(&HeaderValue::from_static(host)), "{host}");
        }
        assert!(loopback("[::1]:0").is_ok());
        assert!(["0.0.0.0:1", "[::]:1", "127.0.0.1"].iter().all(|text| loopback(text).is_err()));
    }

    #[test]
    fn an_origin_names_one_site() {
        assert_eq!(origin("HTTP://App.example:80/").as_deref(), Ok("http://app.example"));
        for text in ["*", "null", "file:///a", "http://*.example", "http://a.example/page"] {
            assert!(origin(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_path_stays_below_the_prefix_and_away_from_the_routes_of_operators() {
        let path = |prefix: &str, target: &'static str| {
            let gate = Gate { origins: Vec::new(), prefix: prefix.to_owned() };
            gate.path(&Uri::from_static(target))
        };
        assert_eq!(path("/anno", "/v1/a%2Fb?c").as_deref(), Some("/anno/v1/a%2Fb"));
        for target in ["/../v1/keys", "/%2e%2E/v1/keys", "/..\\v1/keys", "/../annox", "*"] {
            assert_eq!(path("/anno", target), None, "{target}");
        }
        assert_eq!(path("", "/v1/../admin/v1/init"), None);
    }
}
