//! Masks keys, tokens and content in the texts of a client that the audit stores.

use std::ops::Range;

use super::{PATH_MAX, shown_path};

/// Begins an access token that an API key has issued.
pub const TOKEN_PREFIX: &str = "sk_user_";
/// Every JWT begins with the encoded `{"`.
pub const JWT_PREFIX: &str = "eyJ";
/// Parameters of a query whose values are secret.
const PARAMETERS: [&str; 7] =
    ["token", "access_token", "refresh_token", "id_token", "code", "state", "password"];

/// Parameters of a query that carry numbers, times, ids or fixed words. The values of all others may be content, so a
/// new parameter is masked until it is listed here.
const WITHOUT_CONTENT: &[&str] = &[
    "after",
    "at",
    "buffer",
    "by",
    "consistency",
    "date_from",
    "date_to",
    "dry_run",
    "expires",
    "export",
    "format",
    "from",
    "include",
    "key",
    "kind",
    "limit",
    "month",
    "offset",
    "order",
    "page",
    "page_size",
    "part",
    "period",
    "plan",
    "priority",
    "quarantine",
    "rating",
    "review",
    "risk_from",
    "similarity_threshold",
    "since",
    "sort",
    "status",
    "syntax",
    "tenant",
    "to",
    "type",
    "unit",
    "until",
    "user",
    "verbose",
    "verdict",
    "version",
];
/// Longest name of a parameter that is shown.
const NAME_BYTES_MAX: usize = 24;

/// A path with its query as [`masked`] gives it, and with `…` in place of each value that may be content.
#[must_use]
pub fn masked_target(target: &str) -> String {
    let Some((path, query)) = target.split_once('?') else { return masked(target) };
    let pairs: Vec<String> = query.split('&').take(PATH_MAX).map(without_content).collect();
    masked(&format!("{path}?{}", pairs.join("&")))
}

/// A client that forgets to escape `&` turns the rest of its words into a name.
fn without_content(pair: &str) -> String {
    let is_name = |name: &str| {
        name.len() <= NAME_BYTES_MAX
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    match pair.split_once('=') {
        Some((name, _)) if WITHOUT_CONTENT.contains(&name) => pair.to_owned(),
        Some((name, _)) if is_name(name) => format!("{name}=…"),
        None if pair.is_empty() => String::new(),
        Some(_) | None => "…".to_owned(),
    }
}

/// A path or a header, shortened and with `…` in place of each secret.
#[must_use]
pub fn masked(text: &str) -> String {
    if !text.contains('=') && !text.contains(TOKEN_PREFIX) && !text.contains(JWT_PREFIX) {
        return shown_path(text);
    }
    let mut shown = String::new();
    let mut rest = text;
    while let Some(secret) = first_secret(rest) {
        shown.push_str(&rest[..secret.start]);
        shown.push('…');
        rest = &rest[secret.end..];
    }
    if shown.is_empty() {
        return shown_path(text);
    }
    shown_path(&(shown + rest))
}

fn first_secret(text: &str) -> Option<Range<usize>> {
    let mut start = 0;
    for piece in text.split_inclusive(ends_word) {
        let word = piece.trim_end_matches(ends_word);
        if let Some(offset) = token_in(word) {
            return Some(start + offset..start + word.len());
        }
        start += piece.len();
        if piece.ends_with('=') && PARAMETERS.contains(&word) {
            let value = &text[start..];
            return Some(start..start + value.find(['&', ' ']).unwrap_or(value.len()));
        }
    }
    None
}

/// The offset of the secret part of a token. An id may contain `eyJ`, but lacks the three parts of a JWT.
fn token_in(word: &str) -> Option<usize> {
    let issued = word.find(TOKEN_PREFIX).map(|at| at + TOKEN_PREFIX.len());
    let jwt = word.find(JWT_PREFIX).map(|at| at + JWT_PREFIX.len());
    let jwt = jwt.filter(|&at| word[at..].matches('.').count() >= 2);
    issued.into_iter().chain(jwt).min()
}

fn ends_word(character: char) -> bool {
    !character.is_ascii_alphanumeric() && !matches!(character, '_' | '-' | '.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_masked() {
        for (path, shown) in [
            ("/v1/users/sk_user_a-b_c/x", "/v1/users/sk_user_…/x"),
            ("/a?q=Bearer%20eyJh.eyJz.c-d&b=1", "/a?q=Bearer%20eyJ…&b=1"),
            ("/v1/sso/callback?code=4%2F0a&state=b/c", "/v1/sso/callback?code=…&state=…"),
            (
                "/a?token=é&refresh_token=b&key=sk_live_c",
                "/a?token=…&refresh_token=…&key=sk_live_…",
            ),
        ] {
            assert_eq!(masked(path), shown);
        }
    }

    #[test]
    fn values_that_may_be_content_are_masked() {
        for (target, shown) in [
            ("/v1/documents?q=rent&limit=5&title=Lease", "/v1/documents?q=…&limit=5&title=…"),
            ("/a?%71=rent&new=rent&rent&due%20now=1&", "/a?…&new=…&…&…&"),
            ("/a?key=sk_live_c&token=d", "/a?key=sk_live_…&token=…"),
            ("/a", "/a"),
        ] {
            assert_eq!(masked_target(target), shown);
        }
    }

    #[test]
    fn similar_texts_are_kept() {
        for path in ["", "/v1/documents/doc_0eyJ4/a.docx", "/a?zip_code=1&estate=2&q=token"] {
            assert_eq!(masked(path), path);
        }
    }
}
