//! Makes the short form of a line that an incident stores, with the values of secrets masked.

use std::sync::LazyLock;

use regex::Regex;

use super::draft::{TEXT_BYTES_MAX, cut};

/// As a JSON string, with its quotes.
const EXCERPT_BYTES_MAX: usize = 500;
const ELLIPSIS: &str = "…";

/// Each branch captures the text before the secret.
static SECRETS: LazyLock<Regex> = LazyLock::new(|| {
    let header = r"(?i-u:cookies?|authorization)";
    let name = format!(
        r"(?:{header}|(?i-u:(?:passw|passphrase|secret|token|credential)[\w-]{{0,16}}|{}|{}))",
        r"pwd|(?:api|access|private|auth|license)key|sess(?:ion)?[_-]?id",
        r"(?:\b|_)(?:pass|pw|keys?|auth|sig|jwt|sid|session)|amz-signature",
    );
    let string = r#""(?:[^"\\]|\\.)*"?"#;
    // A string inside of a JSON string, and one in a line of nginx.
    let escaped = r#"\\"(?:\\\\\\.|\\[^"]|[^"\\])*(?:\\")?|\\x22.*?(?:\\x22|$)"#;
    let list = r"\[[^\]]*\]?|\{[^}]*\}?";
    let quoted = format!("{string}|{escaped}|'[^']*'?|{list}");
    let branches = [
        format!(r#"({name}(?:\\*"|'|\\x22) *(?::|=>) *)(?:{quoted}|[^,}} ]+)"#),
        format!(r#"({header} *[:=] *)(?:{quoted}|(?:[^"\\]|\\.)+)"#),
        format!(r#"({name}(?:\]|%5[Dd])?(?:=|%3[Dd]| = |: +))(?:{quoted}|[^&" ]+)"#),
        r#"((?i-u:bearer|--password|--token) +)[^" ]+"#.to_owned(),
        r#"(://)[^/?" ]+(@)"#.to_owned(),
    ];
    Regex::new(&format!("(?s){}", branches.join("|"))).expect("the pattern is constant and tested")
});

/// The start of a line or an event, without secrets and control characters.
pub(crate) fn excerpt(original: &str) -> String {
    let start = cut(original, TEXT_BYTES_MAX);
    // Each mask takes at least five bytes, so later ones would be cut off anyway.
    let masked = SECRETS.replacen(start, EXCERPT_BYTES_MAX / 5, "${1}${2}${3}${4}${5}***${6}");
    let mut excerpt = String::new();
    let mut json_bytes = "\"\"".len() + ELLIPSIS.len();
    for next in masked.chars() {
        let next = if is_control(next) { ' ' } else { next };
        json_bytes += next.len_utf8() + usize::from(matches!(next, '"' | '\\'));
        if json_bytes > EXCERPT_BYTES_MAX {
            return excerpt + ELLIPSIS;
        }
        excerpt.push(next);
    }
    if start.len() < original.len() { excerpt + ELLIPSIS } else { excerpt }
}

/// Includes the characters that break a line or turn its direction.
fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
