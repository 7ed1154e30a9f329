//! Finds secrets: keys by the prefix of their issuer, private keys, web tokens, and values that a label calls secret.

use std::ops::Range;

use super::{
    Found, Kind,
    labels::is_one_of,
    passwords::{self, is_reference},
    text::Text,
};

/// The meaning of a name for the value behind it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Named {
    Password,
    Token,
}

/// The keys of one or more issuers.
struct Issuer {
    /// Separated by `|`.
    prefixes: &'static str,
    /// The characters after the prefix.
    lengths: Range<usize>,
    /// The characters that a key may have beside letters and digits.
    signs: &'static [u8],
}

const ANY: usize = usize::MAX;
const ISSUERS: [Issuer; 9] = [
    Issuer { prefixes: "akia|asia", lengths: 16..17, signs: b"" },
    Issuer { prefixes: "ghp_|gho_|ghu_|ghs_|ghr_|npm_|hf_|gsk_", lengths: 30..ANY, signs: b"" },
    Issuer {
        prefixes: "sk_live_|sk_test_|rk_live_|sk_user_|sk_admin_",
        lengths: 20..ANY,
        signs: b"",
    },
    Issuer { prefixes: "whsec_|shpat_|dop_v1_", lengths: 24..ANY, signs: b"" },
    Issuer { prefixes: "github_pat_|pypi-ag", lengths: 30..ANY, signs: b"_-" },
    Issuer { prefixes: "xoxb-|xoxp-|xoxa-|xapp-|glpat-|sk-", lengths: 20..ANY, signs: b"_-" },
    Issuer { prefixes: "aiza", lengths: 35..ANY, signs: b"_-" },
    Issuer { prefixes: "ya29.|hvs.", lengths: 24..ANY, signs: b"_-" },
    Issuer { prefixes: "sg.", lengths: 66..67, signs: b"_-." },
];
/// Prefixes that also begin words and names. Their keys need a digit and a long run without signs.
const COMMON_PREFIXES: &str = "asia|sk-|sg.|hvs.|hf_|npm_";
const RANDOM_RUN_MIN: usize = 12;
/// Bytes of the longest key; the limit keeps the search linear.
const KEY_BYTES_MAX: usize = 512;

/// Endings of the names of tokens, without the signs between their words.
const TOKEN_NAMES: &str = "secret|token|apikey|accesskey|secretkey|privatekey|accountkey|authkey|masterkey|\
    signingkey|encryptionkey|licensekey";
const NAME_REACH: usize = 24;
const TOKEN_BYTES_MIN: usize = 12;
/// Bytes of a value that decide whether it is a secret, and of the longest password in quotation marks.
const VALUE_REACH: usize = 128;

/// The keys whose form proves that they are keys, in order.
pub(super) fn keys(text: Text<'_>) -> Vec<Range<usize>> {
    walk(text, |at| key(text, at))
}

/// All secrets, in order.
pub(super) fn all(text: Text<'_>) -> impl Iterator<Item = Found> {
    let secret = |at| key(text, at).or_else(|| web_token(text, at)).or_else(|| value(text, at));
    walk(text, secret).into_iter().map(|bytes| Found { kind: Kind::Secret, bytes })
}

fn walk(text: Text<'_>, secret_at: impl Fn(usize) -> Option<Range<usize>>) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut at = 0;
    while at < text.bytes.len() {
        let secret = secret_at(at);
        at = secret.as_ref().map_or(at + 1, |bytes| bytes.end);
        found.extend(secret);
    }
    found
}

fn key(text: Text<'_>, start: usize) -> Option<Range<usize>> {
    if text.byte(start) == b'-' {
        return private_key(text, start);
    }
    // Every key is longer than this, so the test spares nearly all words the search for a prefix.
    let is_long = || (start..start + 20).all(|at| text.byte(at) != b' ');
    if !(text.begins_word(start) && text.byte(start).is_ascii_lowercase() && is_long()) {
        return None;
    }
    ISSUERS.iter().find_map(|issuer| issuer.key(text, start))
}

impl Issuer {
    fn key(&self, text: Text<'_>, start: usize) -> Option<Range<usize>> {
        let prefix = self.prefixes.split('|').find(|prefix| text.has(start, prefix))?;
        let after = text.part(start + prefix.len()..start + KEY_BYTES_MAX);
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || self.signs.contains(byte);
        let body = after[..after.bytes().take_while(is_part).count()].trim_end_matches('.');
        let is_placeholder = body.bytes().all(|byte| b"x_-".contains(&byte));
        let is_random = body.contains(|c: char| c.is_ascii_digit())
            && body.split(['-', '_', '.']).any(|run| run.len() >= RANDOM_RUN_MIN);
        let is_key = self.lengths.contains(&body.len())
            && !is_placeholder
            && (is_random || !is_one_of(prefix, COMMON_PREFIXES));
        is_key.then_some(start..start + prefix.len() + body.len())
    }
}

/// A private key in PEM: up to its last line, or as far as its lines of base64 go if that is missing.
fn private_key(text: Text<'_>, start: usize) -> Option<Range<usize>> {
    if !text.has(start, "-----begin ") {
        return None;
    }
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || byte == b' ';
    let marker_end = |at: usize| text.run_end(text.run_end(at + 5, is_name), |byte| byte == b'-');
    let mut end = marker_end(start);
    if !text.part(start..end).contains("private key") {
        return None;
    }
    let next_marker = (end..text.bytes.len()).find(|&at| text.has(at, "-----"));
    if let Some(last) = next_marker.filter(|&at| text.has(at, "-----end ")) {
        return Some(start..marker_end(last));
    }
    loop {
        let line_end =
            text.run_end(end + 1, |byte| byte.is_ascii_alphanumeric() || b"+/=\\".contains(&byte));
        if line_end - end <= 16 {
            return Some(start..end);
        }
        end = line_end;
    }
}

/// A JSON Web Token: three parts in base64, of which the first begins with `{"`.
fn web_token(text: Text<'_>, start: usize) -> Option<Range<usize>> {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    if !text.has(start, "eyj") || is_part(text.byte_before(start)) {
        return None;
    }
    let next = |end: usize| {
        let next_end = (text.byte(end) == b'.').then(|| text.run_end(end + 1, is_part))?;
        (next_end > end + 1).then_some(next_end)
    };
    Some(start..next(next(text.run_end(start, is_part))?)?)
}

/// The secret value that follows the sign or word at `at`.
fn value(text: Text<'_>, at: usize) -> Option<Range<usize>> {
    match text.byte(at) {
        b':' if text.has(at, "://") => passwords::in_url(text, at + 3),
        b':' | b'=' => named_value(text, at, at + 1),
        b'>' => element(text, at),
        b' ' if text.has(at, " is ") => named_value(text, at, at + 3),
        b' ' if text.has(at, " -") => {
            passwords::in_option(text, at).filter(|bytes| !is_reference(text.part(bytes.clone())))
        }
        b' ' if passwords::is_announced(text, at) => named_value(text, at, at),
        b' ' => {
            let before = text.before(at, NAME_REACH);
            let is_scheme = before.ends_with("bearer") || before.ends_with("authorization: basic");
            is_scheme.then(|| unquoted(text, at + 1, Named::Token))?
        }
        _ => None,
    }
}

impl Named {
    fn of(name: &str) -> Option<Named> {
        let name = name.replace([' ', '_', '-', '"', '\'', '*', '\\'], "");
        let is_named = |names: &str| names.split('|').any(|known| name.ends_with(known));
        if is_named(passwords::NAMES) || name.ends_with("identifiedby") {
            return Some(Named::Password);
        }
        is_named(TOKEN_NAMES).then_some(Named::Token)
    }

    fn bytes_min(self) -> usize {
        match self {
            Named::Password => passwords::BYTES_MIN,
            Named::Token => TOKEN_BYTES_MIN,
        }
    }
}

/// The content of an element of XML whose opening tag ends at `at`.
fn element(text: Text<'_>, at: usize) -> Option<Range<usize>> {
    let tag = text.before(at, VALUE_REACH).rsplit_once('<')?.1.split(' ').next()?;
    let named = Named::of(tag)?;
    let start = text.run_end(at + 1, |byte| byte == b' ');
    let (value, rest) = text.part(start..start + VALUE_REACH).split_once('<')?;
    rest.strip_prefix('/')?.strip_prefix(tag)?;
    let value = value.trim_end();
    match named {
        Named::Password => passwords::is_value(value).then_some(start..start + value.len()),
        Named::Token => unquoted(text, start, named),
    }
}

fn named_value(text: Text<'_>, name_end: usize, sign_end: usize) -> Option<Range<usize>> {
    let named = Named::of(text.before(name_end, NAME_REACH))?;
    let start = text.run_end(sign_end, |byte| byte == b' ');
    // JSON inside a string has backslashes before its quotation marks.
    let escapes = text.run_end(start, |byte| byte == b'\\') - start;
    let quote = text.byte(start + escapes);
    if !b"\"'`".contains(&quote) {
        let is_wrapped = (sign_end..start).any(|at| text.ends_line(at));
        if is_wrapped && text.byte(name_end) == b'=' && passwords::begins_setting(text, start) {
            return None;
        }
        // After "is" or in the next line, a plain word belongs to a sentence.
        let is_setting = named == Named::Password && text.byte(name_end) != b' ' && !is_wrapped;
        if !is_setting {
            return unquoted(text, start, named);
        }
        return passwords::phrase(text, name_end, start)
            .or_else(|| unquoted(text, start, named))
            .or_else(|| passwords::last_word(text, start));
    }
    let start = start + escapes + 1;
    match quoted(text.part(start..start + VALUE_REACH), char::from(quote), escapes) {
        // Quotation marks show that a password is a value, also if it is made of words.
        Some(value) if named == Named::Password => {
            let is_value = value.len() >= named.bytes_min() && !is_reference(value);
            is_value.then_some(start..start + value.len())
        }
        Some(_) | None => unquoted(text, start, named),
    }
}

/// The text before the closing quotation mark, which has as many backslashes as the opening one.
fn quoted(after: &str, quote: char, escapes: usize) -> Option<&str> {
    let closes = |before: &&str| {
        let backslashes = before.len() - before.trim_end_matches('\\').len();
        // Each level of escaping doubles the backslashes of the value itself.
        backslashes % (2 * escapes + 2) == escapes
    };
    let before = after.match_indices(quote).map(|(at, _)| &after[..at]).find(closes)?;
    Some(&before[..before.len() - escapes])
}

/// A value that ends at a blank. It needs a digit or a rare sign, because words and code follow such names too.
fn unquoted(text: Text<'_>, start: usize, named: Named) -> Option<Range<usize>> {
    let ends = |&at: &usize| match [text.byte(at), text.byte(at + 1)] {
        [b'\\', b'"' | b'\''] => true,
        [b'\\', b'n' | b'r'] if at - start >= named.bytes_min() => true,
        [b'\\', b'n' | b'r' | b't'] => passwords::begins_setting(text, at + 2),
        [b';', next] if named == Named::Password && next.is_ascii_alphanumeric() => {
            at == start || passwords::begins_setting(text, at + 1)
        }
        [byte, _] => !byte.is_ascii_graphic() || b"\"'`,;<>".contains(&byte),
    };
    let reach = start + VALUE_REACH;
    let head = text.part(start..(start..reach).find(ends).unwrap_or(reach));
    let head = head.trim_end_matches(['.', ')', ']', '}', '!', '?']);
    if head.len() < named.bytes_min() || !passwords::is_random(head) || is_reference(head) {
        return None;
    }
    let whole = text.part(start..(start..=text.bytes.len()).find(ends)?);
    Some(start..start + whole.trim_end_matches(['.', ')', ']', '}']).len())
}
