//! Finds HTML that runs a script, with the tokeniser of libinjection, and scripts that leave a string, in normalized
//! text.

use libinjectionrs::detect_xss;

use super::words::{Around, has_any, head, occurs};

/// The tokeniser recurses for each slash between attributes, so a longer run could overflow the stack.
const SLASHES_MAX: usize = 4;
const SCHEMES: [&str; 3] = ["javascript:", "vbscript:", "livescript:"];
const CALLS: [&str; 6] = ["alert(", "alert`", "prompt(", "confirm(", "eval(", "document.write("];

pub(super) fn is_in_input(text: &str) -> bool {
    if !text.contains(['<', '=', '(', '`', ':']) {
        return false;
    }
    is_in_message(text) || leaves_string(text) || has_active_markup(text)
}

/// Programs log XML and `style=`, which the tokeniser reports, so a message needs a script itself.
pub(super) fn is_in_message(text: &str) -> bool {
    let is_tag = |around: Around<'_>| !around.after.starts_with(char::is_alphabetic);
    let has_code = |around: Around<'_>| head(around.after, 64).contains(['(', '`', '=']);
    occurs(text, "<script", is_tag)
        || (text.contains("script:") && SCHEMES.iter().any(|scheme| occurs(text, scheme, is_link)))
        || (text.contains('=')
            && ["onerror=", "onload=", "onfocus=", "onmouseover="].iter().any(|handler| {
                occurs(text, handler, |around| {
                    !around.before.ends_with(char::is_alphabetic)
                        && (around.before.bytes().rev().take(64).any(|byte| byte == b'<')
                            || has_code(around))
                })
            }))
}

/// Tells code from the title of a book, and from the empty links that crawlers follow.
fn is_link(around: Around<'_>) -> bool {
    let code = head(around.after, 64).split_ascii_whitespace().next().unwrap_or_default();
    let is_empty = ["", "void(0)"].contains(&code.trim_end_matches(';'));
    !is_empty && (!around.after.starts_with(' ') || code.contains(['(', '=', '`']))
}

fn leaves_string(text: &str) -> bool {
    let follows_code = |around: Around<'_>| {
        around.before.is_empty()
            || around
                .before
                .trim_end()
                .ends_with([';', '\'', '"', '-', '*', '{', '(', '=', '>', ':'])
    };
    has_any(text, &["document.cookie=", "</script>", "data:text/html"])
        || CALLS.iter().any(|call| occurs(text, call, follows_code))
}

fn has_active_markup(text: &str) -> bool {
    // Outside a tag, an attribute needs a quote or a space before it. `filter=a` and Base64 have neither.
    let has_attribute =
        text.contains('=') && has_any(text, &["\" ", "' ", "\"on", "'on", " on", "`"]);
    (text.contains('<') || has_attribute) && detect_xss(&with_few_slashes(text)).is_injection()
}

fn with_few_slashes(text: &str) -> Vec<u8> {
    let mut slashes = 0;
    let mut bytes = text.as_bytes().to_vec();
    bytes.retain(|&byte| {
        if byte > b' ' {
            slashes = if byte == b'/' { slashes + 1 } else { 0 };
        }
        slashes <= SLASHES_MAX
    });
    bytes
}
