//! Request headers (credential, tenant, Idempotency-Key, trace) and the headers of responses.
//!
//! A mistake here is 400 with the header's name as pointer; a credential that is not valid is 401.

use std::fmt;

use axum::http::header::{ACCEPT, AUTHORIZATION, HeaderName};
use axum::http::{HeaderMap, HeaderValue};
pub use telemetry::trace_context::{TRACEPARENT, Trace};

use crate::error::{InvalidField, Problem};
pub use crate::served::X_REQUEST_ID;

/// An API key, as an alternative to `Authorization`.
pub const X_API_KEY: HeaderName = HeaderName::from_static("x-api-key");
/// The tenant that an operator acts for.
pub const X_TENANT_ID: HeaderName = HeaderName::from_static("x-tenant-id");
/// Makes a write idempotent.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The node that answered.
pub const SKEP_NODE: HeaderName = HeaderName::from_static("skep-node");

/// `Cache-Control` of responses: each depends on its caller or on the time.
pub const NOT_STORED: HeaderValue = HeaderValue::from_static("no-store");
/// `Vary` of responses, for caches that store them anyway: the headers that identify the caller.
pub const BY_CALLER: HeaderValue =
    HeaderValue::from_static("Authorization, X-API-Key, X-Tenant-Id");

/// Longest credential. Longer ones are refused before they are hashed.
const CREDENTIAL_BYTES_MAX: usize = 2048;
const IDEMPOTENCY_KEY_MAX: usize = 255;

/// An API key as it was sent, not yet checked. Its `Debug` form hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential(String);

impl Credential {
    /// The key itself, for the code that checks it.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Reads `Authorization: Bearer …` or `X-API-Key: …`. A missing or malformed key is 401, two keys are 400.
    pub fn read(headers: &HeaderMap) -> Result<Self, Problem> {
        let mut bearer = headers.get_all(AUTHORIZATION).iter();
        let mut key = headers.get_all(X_API_KEY).iter();
        let first = (bearer.next(), key.next());
        if bearer.next().is_some() || key.next().is_some() || matches!(first, (Some(_), Some(_))) {
            return Err(mistake(&AUTHORIZATION, "send one credential, not two"));
        }
        let text = match first {
            (Some(value), _) => value.to_str().ok().and_then(strip_bearer),
            (None, Some(value)) => value.to_str().ok(),
            (None, None) => None,
        };
        let plausible = |text: &&str| {
            (1..=CREDENTIAL_BYTES_MAX).contains(&text.len())
                && text.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let text = text.filter(plausible).ok_or_else(Problem::unauthenticated)?;
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credential(…)")
    }
}

fn strip_bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim_start_matches(' '))
}

/// Whether a request has a bearer token, valid or not.
pub fn has_bearer(headers: &HeaderMap) -> bool {
    let value = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    value.and_then(strip_bearer).is_some_and(|token| !token.is_empty())
}

/// Whether `Accept` names a media type and wants it at least as much as JSON (RFC 9110, section 12.5.1).
pub fn prefers(headers: &HeaderMap, media: &str) -> bool {
    let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let ranges: Vec<(&str, f32)> = accepted.flat_map(|value| value.split(',')).map(range).collect();
    let quality = |media: &str| {
        let named = ranges.iter().find(|(range, _)| range.eq_ignore_ascii_case(media));
        named.map(|(_, quality)| *quality)
    };
    let json = ["application/json", "application/*", "*/*"].into_iter().find_map(quality);
    quality(media).is_some_and(|wanted| wanted > 0.0 && wanted >= json.unwrap_or_default())
}

/// A media range and its quality, which is 1 by default.
fn range(text: &str) -> (&str, f32) {
    let mut parts = text.split(';').map(str::trim);
    let media = parts.next().unwrap_or_default();
    let weight = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
    (media, weight.and_then(|weight| weight.parse().ok()).unwrap_or(1.0))
}

/// The unchecked `X-Tenant-Id`, if sent. It is 400 if it is repeated or no text. The credential check decides
/// whether the caller may send it and whether the tenant exists.
pub fn tenant_id(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    single(headers, &X_TENANT_ID)
}

/// The Idempotency-Key, quoted or bare: 1–255 printable ASCII characters.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    let Some(value) = single(headers, &IDEMPOTENCY_KEY)? else { return Ok(None) };
    let key = match value.strip_prefix('"') {
        None => Some(value.to_owned()),
        Some(rest) => rest.strip_suffix('"').and_then(unquote),
    };
    let printable = |key: &String| {
        (1..=IDEMPOTENCY_KEY_MAX).contains(&key.len()) && key.bytes().all(|byte| byte >= b' ')
    };
    key.filter(printable)
        .map(Some)
        .ok_or_else(|| mistake(&IDEMPOTENCY_KEY, "must be 1 to 255 printable ASCII characters"))
}

/// A structured-field string escapes `"` and `\` with `\`, and nothing else.
fn unquote(text: &str) -> Option<String> {
    let mut plain = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => plain.push(characters.next().filter(|next| matches!(next, '"' | '\\'))?),
            '"' => return None,
            other => plain.push(other),
        }
    }
    Some(plain)
}

/// A header that may be sent once and must be printable ASCII (`If-Match`, `Last-Event-ID`, …).
pub fn single<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Result<Option<&'h str>, Problem> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(mistake(name, "must be sent once"));
    }
    // `to_str` accepts tabs; none of these headers may contain one.
    let text = value.to_str().ok().filter(|text| !text.contains('\t'));
    text.map(Some).ok_or_else(|| mistake(name, "must be printable ASCII"))
}

/// 400 for one header.
pub fn mistake(name: &HeaderName, detail: &str) -> Problem {
    Problem::bad_request(vec![InvalidField {
        pointer: name.as_str().to_owned(),
        detail: detail.to_owned(),
    }])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut map = HeaderMap::new();
        for (name, value) in pairs {
            map.append(*name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        map
    }

    fn credential(pairs: &[(&'static str, &'static str)]) -> String {
        match Credential::read(&headers(pairs)) {
            Ok(key) => key.expose().to_owned(),
            Err(problem) => problem.code().meaning().status.as_u16().to_string(),
        }
    }

    #[test]
    fn one_credential_is_read_none_is_401_two_are_400() {
        assert_eq!(credential(&[("authorization", "Bearer k1")]), "k1");
        assert_eq!(credential(&[("authorization", "bearer k1")]), "k1");
        assert_eq!(credential(&[("x-api-key", "k2")]), "k2");
        assert_eq!(credential(&[]), "401");
        assert_eq!(credential(&[("authorization", "")]), "401");
        assert_eq!(credential(&[("authorization", "Bearer")]), "401");
        assert_eq!(credential(&[("authorization", "Bearer   k1")]), "k1");
        assert_eq!(credential(&[("authorization", "Bearer  ")]), "401");
        assert_eq!(credential(&[("authorization", "Bearer k1 k2")]), "401");
        assert_eq!(credential(&[("authorization", "Basic k1")]), "401");
        assert_eq!(credential(&[("x-api-key", "ключ")]), "401");
        assert_eq!(credential(&[("authorization", "Bearer a"), ("x-api-key", "a")]), "400");
        assert_eq!(credential(&[("authorization", "x"), ("authorization", "x")]), "400");
        assert_eq!(format!("{:?}", Credential("secret".to_owned())), "Credential(…)");
    }

    #[test]
    fn a_media_type_is_preferred_that_is_named_and_not_wanted_less_than_json() {
        let lines = |accept: &'static str| prefers(&headers(&[("accept", accept)]), "a/lines");
        for accept in [
            "a/lines",
            "A/Lines; charset=utf-8",
            "application/json, a/lines",
            "a/lines;q=0.5, application/json;q=0.2",
            "text/html, a/lines; q=0.1",
            "a/lines, */*;q=0.8",
        ] {
            assert!(lines(accept), "{accept}");
        }
        for accept in [
            "",
            "*/*",
            "a/*",
            "a/lines;q=0",
            "a/lines; q=0.000",
            "a/lines;q=0.5, application/json",
            "a/lines;q=0.5, */*",
            "a/lines2",
        ] {
            assert!(!lines(accept), "{accept}");
        }
        assert!(prefers(&headers(&[("accept", "text/html"), ("accept", "a/lines")]), "a/lines"));
        assert!(!prefers(&HeaderMap::new(), "a/lines"));
    }

    fn key(values: &[&'static str]) -> String {
        let pairs: Vec<_> = values.iter().map(|value| ("idempotency-key", *value)).collect();
        match idempotency_key(&headers(&pairs)) {
            Ok(key) => format!("{key:?}"),
            Err(problem) => problem.code().meaning().status.as_u16().to_string(),
        }
    }

    #[test]
    fn an_idempotency_key_is_quoted_or_bare() {
        assert_eq!(key(&[]), "None");
        assert_eq!(key(&["a b"]), "Some(\"a b\")");
        assert_eq!(key(&["\"a b\""]), "Some(\"a b\")");
        assert_eq!(key(&[r#""a\"b""#]), r#"Some("a\"b")"#);
        for bad in ["", "\"\"", "\"a", "é", r#""a"b""#, "a\tb"] {
            assert_eq!(key(&[bad]), "400", "{bad}");
        }
        assert_eq!(key(&["a", "a"]), "400");
        assert_eq!(key(&[Box::leak("x".repeat(255).into_boxed_str())]).len(), 263);
        assert_eq!(key(&[Box::leak("x".repeat(256).into_boxed_str())]), "400");
    }
}
