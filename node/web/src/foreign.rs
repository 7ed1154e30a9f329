//! Requests below the prefix of another program's interface. Their clients send fields that skep does not know, so these
//! are ignored instead of refused. Invariant: the response names what was ignored.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;

/// The fields and parameters of the request that had no effect, separated by commas.
pub const SKEP_IGNORED: HeaderName = HeaderName::from_static("skep-ignored");
/// Proxies refuse a response with a long head, so the header has at most this many names of this length.
pub(crate) const NAMES_MAX: usize = 20;
const NAME_BYTES_MAX: usize = 64;

/// The interface of another program, and how its responses differ from skep's.
#[derive(Debug)]
pub struct Interface {
    /// The first segment of its paths.
    pub prefix: &'static str,
    /// Adds the headers that its clients expect. It gets their own request id, made printable.
    pub decorate: fn(&mut HeaderMap, Option<&str>),
    /// Adds the fields that its clients read to a problem.
    pub extend: fn(&mut Value, &api::error::Problem),
    /// Adds the headers that tell its clients what to do about a problem.
    pub advise: fn(&mut HeaderMap, &api::error::Problem),
    /// Its clients expect 400 for a mistake in the body, instead of 422.
    pub is_invalid_400: bool,
    /// Its clients repeat a 429, and take 402 for a plan that is used up.
    pub is_used_up_402: bool,
}

impl Interface {
    /// An interface whose responses have skep's headers and problems.
    #[must_use]
    pub const fn plain(prefix: &'static str) -> Self {
        Self {
            prefix,
            decorate: |_, _| {},
            extend: |_, _| {},
            advise: |_, _| {},
            is_invalid_400: false,
            is_used_up_402: false,
        }
    }

    /// The interface whose prefix a path has.
    pub(crate) fn of(all: &'static [Self], path: &str) -> Option<&'static Self> {
        let first = path.split('/').nth(1)?;
        all.iter().find(|interface| interface.prefix == first)
    }
}

/// Response extension of an error whose body another protocol prescribes, so that it does not become a problem.
#[derive(Clone, Copy, Debug)]
pub struct ProtocolError;

/// The JSON pointers of the ignored fields of a request, and its ignored parameters as `?name`.
#[derive(Debug, Default)]
pub struct Ignored(Mutex<BTreeSet<String>>);

impl Ignored {
    /// Adds a name. Other characters than letters, digits and `/?_-.*` are percent-encoded.
    pub fn note(&self, name: &str) {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() == NAMES_MAX {
            return;
        }
        let mut encoded = String::new();
        for byte in name.bytes() {
            if encoded.len() >= NAME_BYTES_MAX {
                break;
            }
            if byte.is_ascii_alphanumeric() || b"/?_-.*".contains(&byte) {
                encoded.push(byte.into());
            } else {
                encoded.push_str(&format!("%{byte:02X}"));
            }
        }
        names.insert(encoded);
    }

    /// Adds the header, if anything was ignored.
    pub(crate) fn announce(&self, headers: &mut HeaderMap) {
        let names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.is_empty() {
            return;
        }
        let list = Vec::from_iter(names.iter().map(String::as_str)).join(", ");
        if let Ok(list) = HeaderValue::from_str(&list) {
            headers.insert(SKEP_IGNORED, list);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_is_short_and_printable_whatever_a_client_sends() {
        let ignored = Ignored::default();
        ignored.note("/a, b\r\n");
        for number in 0..1_000 {
            ignored.note(&format!("/z{number}{}", "é".repeat(500)));
        }
        let mut headers = HeaderMap::new();
        ignored.announce(&mut headers);
        let list = headers[SKEP_IGNORED].to_str().unwrap();
        assert!(list.starts_with("/a%2C%20b%0D%0A, /z0%C3%A9"), "{list}");
        assert_eq!(list.split(", ").count(), NAMES_MAX);
        assert!(list.len() < 1_500);
    }
}
