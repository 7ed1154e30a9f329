//! Conditional requests (RFC 9110, section 13): `If-Match` and `If-None-Match` against the version of a
//! resource, which is its entity tag.
//!
//! The state machine checks the condition of a change, because the command carries the version to which it is
//! bound. So no other change can come in between, and a repeated request gets the first response.

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::header::{CONTENT_TYPE, ETAG, HeaderName, IF_MATCH, IF_NONE_MATCH};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterIn};

use crate::error::{Code, HttpResult, Problem};
use crate::headers;
use crate::openapi::header;

/// The version of a resource that does not exist.
const MISSING: u64 = 0;
/// No resource has this version: a change that is bound to it is refused with 412.
const NEVER: u64 = u64::MAX;

/// The preconditions of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Conditions {
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
}

/// The value of one of the two headers.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Tags {
    /// `*`: any existing resource.
    Any,
    Listed(Vec<Tag>),
}

/// An entity tag.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Tag {
    weak: bool,
    text: String,
}

impl Tag {
    /// The version that has this tag as its strong tag.
    fn version(&self) -> Option<u64> {
        let version = self.text.parse().ok().filter(|_| !self.weak);
        version.filter(|version: &u64| version.to_string() == self.text)
    }
}

impl Conditions {
    /// Reads both headers. Each is a list and may be spread over several lines.
    fn read(headers: &HeaderMap) -> Result<Self, Problem> {
        Ok(Self {
            if_match: tags(headers, &IF_MATCH)?,
            if_none_match: tags(headers, &IF_NONE_MATCH)?,
        })
    }

    /// Evaluates `If-Match`, which compares strongly: a weak tag matches no version.
    fn if_match_holds(&self, version: u64) -> bool {
        match &self.if_match {
            None => true,
            Some(Tags::Any) => version != MISSING,
            Some(Tags::Listed(tags)) => tags.iter().any(|tag| tag.version() == Some(version)),
        }
    }

    /// Evaluates `If-None-Match`, which compares weakly.
    fn if_none_match_holds(&self, version: u64) -> bool {
        match &self.if_none_match {
            None => true,
            Some(Tags::Any) => version == MISSING,
            Some(Tags::Listed(tags)) => tags.iter().all(|tag| tag.text != version.to_string()),
        }
    }

    /// Whether the resource must exist.
    pub fn needs_resource(&self) -> bool {
        self.if_match.is_some()
    }

    /// The response to a read of a resource in this version: 412, 304, or the resource with its tag.
    pub fn select(&self, response: Response, version: u64) -> HttpResult {
        if !self.if_match_holds(version) {
            return Err(Problem::new(Code::PreconditionFailed).detail(differs(version)));
        }
        let mut response = tagged(response, version);
        if !self.if_none_match_holds(version) {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            *response.body_mut() = Body::empty();
            response.headers_mut().remove(CONTENT_TYPE);
        }
        Ok(response)
    }

    /// The version to which a change is bound; `None` allows any. `now` is the current version, or `None` if the
    /// resource does not exist. It is read only if the headers are more than one tag in `If-Match`.
    pub async fn bind(
        &self,
        now: impl Future<Output = Result<Option<u64>, Problem>>,
    ) -> Result<Option<u64>, Problem> {
        let only = match (&self.if_match, &self.if_none_match) {
            (None, None) => return Ok(None),
            (Some(Tags::Listed(tags)), None) if tags.len() == 1 => tags[0].version(),
            (Some(_), _) | (None, Some(_)) => None,
        };
        if only.is_some() {
            return Ok(only);
        }
        let now = now.await?.unwrap_or(MISSING);
        if !self.if_match_holds(now) || !self.if_none_match_holds(now) {
            return Ok(Some(NEVER));
        }
        // Versions only grow, so clients cannot name a future one.
        let is_bound =
            matches!(self.if_match, Some(Tags::Listed(_))) || self.if_none_match == Some(Tags::Any);
        Ok(is_bound.then_some(now))
    }
}

/// The detail of a 412. It names only the current version; the expected one is in the request.
pub fn differs(now: u64) -> String {
    match now {
        MISSING => "the resource does not exist".to_owned(),
        now => format!("the resource has the entity tag \"{now}\""),
    }
}

/// Adds the version as `ETag`.
pub fn tagged(mut response: Response, version: u64) -> Response {
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{version}\"")) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}

fn tags(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Tags>, Problem> {
    let lines: Vec<_> = headers.get_all(name).iter().collect();
    if lines.is_empty() {
        return Ok(None);
    }
    if lines.len() == 1 && lines[0].as_bytes().trim_ascii() == b"*" {
        return Ok(Some(Tags::Any));
    }
    let wrong = || headers::mistake(name, "must be *, or entity tags like \"3\", \"4\"");
    let mut listed = Vec::new();
    for line in lines {
        let line = line.to_str().map_err(|_| wrong())?;
        listed.extend(read_list(line).ok_or_else(wrong)?);
    }
    if listed.is_empty() { Err(wrong()) } else { Ok(Some(Tags::Listed(listed))) }
}

/// Parses a list of tags. A tag may contain commas, and elements of the list may be empty.
fn read_list(line: &str) -> Option<Vec<Tag>> {
    let mut tags = Vec::new();
    let mut rest = line.trim_start_matches([' ', '\t', ',']);
    while !rest.is_empty() {
        let (weak, quoted) = match rest.strip_prefix("W/") {
            Some(quoted) => (true, quoted),
            None => (false, rest),
        };
        let (text, behind) = quoted.strip_prefix('"')?.split_once('"')?;
        let behind = behind.trim_start_matches([' ', '\t']);
        if text.contains([' ', '\t']) || !(behind.is_empty() || behind.starts_with(',')) {
            return None;
        }
        tags.push(Tag { weak, text: text.to_owned() });
        rest = behind.trim_start_matches([' ', '\t', ',']);
    }
    Some(tags)
}

impl<S: Sync> FromRequestParts<S> for Conditions {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Self::read(&parts.headers)
    }
}

/// Describes the headers of handlers that take [`Conditions`].
impl IntoParams for Conditions {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        vec![
            header("If-Match", "Entity tags of which the resource must have one, or `*`"),
            header("If-None-Match", "Entity tags of which it must have none, or `*`"),
        ]
    }
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse as _;

    use super::*;

    fn conditions(lines: &[(HeaderName, &'static str)]) -> Result<Conditions, Problem> {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(name, HeaderValue::from_static(value));
        }
        Conditions::read(&headers)
    }

    /// The status of a read of version 3.
    fn read(lines: &[(HeaderName, &'static str)]) -> u16 {
        let read = conditions(lines).and_then(|asked| asked.select("text".into_response(), 3));
        read.map_or_else(|problem| problem.code().meaning().status, |read| read.status()).as_u16()
    }

    #[test]
    fn a_read_is_answered_as_the_tags_have_it() {
        for (value, status) in [
            ("\"3\"", 304),
            ("W/\"3\"", 304),
            ("*", 304),
            ("\"1\", W/\"3\"", 304),
            ("\"1\"", 200),
            ("\"1,3\"", 200),
            ("\"03\"", 200),
        ] {
            assert_eq!(read(&[(IF_NONE_MATCH, value)]), status, "{value}");
        }
        for (value, status) in [
            ("\"3\"", 200),
            ("W/\"3\"", 412),
            ("*", 200),
            (",\"1\" ,, \"3\",", 200),
            ("\"1\"", 412),
            ("\"\"", 412),
            ("\"x\"", 412),
            ("\"+3\"", 412),
            ("3", 400),
            ("\"3", 400),
            ("\"3\" \"4\"", 400),
            ("w/\"3\"", 400),
            ("*, \"3\"", 400),
            ("\"a b\"", 400),
            ("", 400),
        ] {
            assert_eq!(read(&[(IF_MATCH, value)]), status, "{value}");
        }
        assert_eq!(read(&[(IF_MATCH, "\"1\""), (IF_MATCH, "\"3\"")]), 200);
        assert_eq!(read(&[(IF_MATCH, "\"1\""), (IF_NONE_MATCH, "\"3\"")]), 412);
        let same = conditions(&[(IF_NONE_MATCH, "\"3\"")]).unwrap();
        let answer = same.select("text".into_response(), 3).unwrap();
        assert_eq!(answer.headers()[ETAG], "\"3\"");
        assert!(!answer.headers().contains_key(CONTENT_TYPE));
    }

    #[tokio::test]
    async fn a_change_is_bound_to_the_version_that_it_is_for() {
        let (there, missing) = (Some(3), None);
        for (name, value, now, bound) in [
            (IF_MATCH, "\"3\"", there, Some(3)),
            (IF_MATCH, "\"2\"", there, Some(2)),
            (IF_MATCH, "\"2\", \"3\"", there, Some(3)),
            (IF_MATCH, "\"1\", \"2\"", there, Some(NEVER)),
            (IF_MATCH, "W/\"3\"", there, Some(NEVER)),
            (IF_MATCH, "*", there, None),
            (IF_MATCH, "*", missing, Some(NEVER)),
            (IF_MATCH, "\"0\"", missing, Some(0)),
            (IF_NONE_MATCH, "*", there, Some(NEVER)),
            (IF_NONE_MATCH, "*", missing, Some(0)),
            (IF_NONE_MATCH, "\"3\"", there, Some(NEVER)),
            (IF_NONE_MATCH, "\"2\"", there, None),
        ] {
            let conditions = conditions(&[(name.clone(), value)]).unwrap();
            let found = conditions.bind(async { Ok(now) }).await.unwrap();
            assert_eq!(found, bound, "{name}: {value} of {now:?}");
        }
        let unasked = async { Err(Problem::new(Code::Internal)) };
        assert_eq!(Conditions::default().bind(unasked).await.unwrap(), None);
    }
}
