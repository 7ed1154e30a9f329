//! Gives all spellings of a URL one form, by RFC 3986, 6.2.2. The form is only compared: a request has the URL as it
//! was written.

use std::fmt::Write as _;

use url::{Position, Url};

/// Characters whose meaning may differ from that of their percent-encoding. The apostrophe is missing because the
/// parser of URLs encodes it in a query.
const RESERVED: &[u8] = b":/?#[]@!$&()*+,;=";

/// The form that is the same for all spellings of a URL. An empty query counts as none.
pub fn of(url: &Url) -> String {
    let end = if url.query() == Some("") { Position::AfterPath } else { Position::AfterQuery };
    format!("{}{}", &url[..Position::BeforePath], normalize(&url[Position::BeforePath..end]))
}

/// Decodes unreserved characters, keeps reserved ones as they are written, and encodes all others.
pub(super) fn normalize(path: &str) -> String {
    let mut normal = String::new();
    let mut at = 0;
    while let Some(&first) = path.as_bytes().get(at) {
        let digits = path.get(at + 1..at + 3);
        let digits = digits.filter(|digits| first == b'%' && !digits.starts_with('+'));
        let decoded = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        let byte = decoded.unwrap_or(first);
        let is_unreserved = byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        if is_unreserved || (decoded.is_none() && RESERVED.contains(&byte)) {
            normal.push(byte.into());
        } else {
            // Writing to a `String` cannot fail.
            let _ = write!(normal, "%{byte:02X}");
        }
        at += if decoded.is_some() { 3 } else { 1 };
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spelled(rest: &str) -> String {
        of(&format!("http://{rest}").parse().unwrap())
    }

    #[test]
    fn spellings_of_one_url_are_equal() {
        for (one, other) in [
            ("a.test/~a", "a.test/%7Ea"),
            ("a.test/café", "a.test/caf%c3%a9"),
            ("a.test/a|b?c={d}", "a.test/a%7cb?%63=%7Bd%7D"),
            ("a.test/b", "A.test:80/a/%2e%2e/b?#c"),
        ] {
            assert_eq!(spelled(one), spelled(other));
        }
    }

    #[test]
    fn urls_that_a_server_can_tell_apart_differ() {
        for (one, other) in [
            ("a.test/a/b", "a.test/a%2Fb"),
            ("a.test/?a=b&c", "a.test/?a=b%26c"),
            ("a.test/a", "a.test/A"),
            ("a.test/a", "a.test/a/"),
            ("a.test/%+1", "a.test/%01"),
        ] {
            assert_ne!(spelled(one), spelled(other));
        }
    }
}
