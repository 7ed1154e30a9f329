//! Finds the passwords that only their place identifies: options of commands, URLs, and plain words in settings.

use std::ops::Range;

use super::{labels::is_one_of, text::Text};

/// Bytes of the longest password, and of a command before its option.
const REACH: usize = 200;
pub(super) const BYTES_MIN: usize = 6;
/// Endings of the names of passwords, normalized and without the signs between their words.
pub(super) const NAMES: &str =
    "password|passwd|pwd|passphrase|passwort|kennwort|motdepasse|contrasena|пароль|密码|密碼";
/// Bytes of the longest name of a setting.
const NAME_BYTES_MAX: usize = 32;
const PHRASE_WORDS_MAX: usize = 6;
/// Words that make a phrase a remark on a password.
const REMARKS: &str = "a|an|the|this|that|to|of|for|in|on|at|as|by|or|and|if|is|be|no|not|none|with|from|via|\
    must|see|same|too|use|uses|used|using|enter|leave|choose|user|default|characters|failed|failure|error|\
    ein|eine|das|der|die|nicht|wie|siehe|zeichen";
/// Words that describe a password in forms, schemas and code.
const DESCRIPTIONS: &str = "required|optional|string|varchar|boolean|hidden|redacted|removed|masked|password|\
    passwd|passphrase|incorrect|invalid|missing|expired|changed|unchanged|unknown|undefined|enabled|disabled";

/// The password in the option after the blank at `at`: `curl -u user:password` or `mysql -ppassword`.
pub(super) fn in_option(text: Text<'_>, at: usize) -> Option<Range<usize>> {
    if text.has(at, " -p") && follows(text, at, "mysql|mariadb") {
        return Some(argument(text, at + 3)).filter(|password| password.len() >= BYTES_MIN);
    }
    let option = [" -u ", " --user ", " -u"].into_iter().find(|option| text.has(at, option))?;
    let login = argument(text, at + option.len());
    let start = login.start + text.part(login.clone()).find(':')? + 1;
    (start < login.end && follows(text, at, "curl")).then_some(start..login.end)
}

/// A single word from `start` to the end of the line.
pub(super) fn last_word(text: Text<'_>, start: usize) -> Option<Range<usize>> {
    let end = text.run_end(start, |byte| byte.is_ascii_lowercase() || byte == b'-');
    let is_last = end == text.bytes.len() || text.ends_line(end);
    let is_word = end - start >= BYTES_MIN && text.byte(start) != b'-';
    (is_last && is_word && is_value(text.part(start..end))).then_some(start..end)
}

/// Several words from `start` to the end of the line, after the colon at `sign`. One of them must be a word with a
/// digit, or the line must stand among other settings, as in a row of a table.
pub(super) fn phrase(text: Text<'_>, sign: usize, start: usize) -> Option<Range<usize>> {
    let end = (start..start + REACH).find(|&at| at >= text.bytes.len() || text.ends_line(at))?;
    let phrase = text.part(start..end).trim_end();
    let words: Vec<&str> = phrase.split(' ').collect();
    let is_word = |word: &&str| {
        word.starts_with(char::is_alphanumeric)
            && word.chars().all(|c| c.is_alphanumeric() || "-!@#$%".contains(c))
            && !is_one_of(word, REMARKS)
            && !is_one_of(word, DESCRIPTIONS)
    };
    let is_phrase = (2..=PHRASE_WORDS_MAX).contains(&words.len()) && words.iter().all(is_word);
    // In `nsswitch.conf`, a list of services follows `passwd`.
    let is_services = text.before(sign, NAME_BYTES_MAX).ends_with("passwd");
    if text.byte(sign) != b':' || is_services || !is_phrase || !is_value(phrase) {
        return None;
    }
    // Names of methods, such as `sha256` and `base64`, have fewer letters.
    let is_mixed = |word: &&str| is_random(word) && word.matches(char::is_alphabetic).count() > 4;
    let mut lines = (sign.saturating_sub(REACH)..sign).rev().filter(|&at| text.begins_line(at));
    let is_among_settings = begins_setting(text, end + 1)
        || lines.nth(1).is_some_and(|previous| begins_setting(text, previous));
    let is_whole = is_among_settings || words.iter().skip(1).any(is_mixed);
    is_whole.then_some(start..start + phrase.len())
}

/// The password in `user:password@host`.
pub(super) fn in_url(text: Text<'_>, start: usize) -> Option<Range<usize>> {
    let url = text.part(start..start + REACH).split([' ', '"', '?']).next()?;
    let (user, rest) = url.split_once(':').filter(|(user, _)| !user.contains('/'))?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (password, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    // Unless a host or a port stands before the slash, the slash can be a part of the password.
    let is_host = host.contains(['.', ':'])
        || !host.contains(char::is_alphabetic)
        || host.ends_with("port")
        || host == "localhost";
    let late = path.find('@').filter(|&at| !is_host && !path[..at].ends_with('/'));
    let password = late.map_or(password, |at| &rest[..authority.len() + at]);
    let start = start + user.len() + 1;
    (!is_reference(password)).then_some(start..start + password.len())
}

/// Whether the blank at `at` can stand between a name and its value: after a long option, in SQL or in `.netrc`.
pub(super) fn is_announced(text: Text<'_>, at: usize) -> bool {
    let mut words = text.before(at, REACH).rsplit(' ');
    let name = words.next().unwrap_or_default();
    if name.starts_with("--") {
        let is_switch = name.starts_with("--no-") || name.starts_with("--ask-");
        return !is_switch && !text.ends_line(at);
    }
    let is_quoted = text.byte(at + 1) == b'\'';
    match name {
        "by" => is_quoted,
        "password" => {
            words.nth(1) == Some("login")
                || is_quoted && follows(text, at, "create |alter |with password")
        }
        _ => false,
    }
}

/// Whether a name and then `=`, `:` or `(` follow in the same line.
pub(super) fn begins_setting(text: Text<'_>, start: usize) -> bool {
    let is_name = |at| text.continues_word(at) || b" .-".contains(&text.byte(at));
    let end = (start..start + NAME_BYTES_MAX).find(|&at| !is_name(at) || text.ends_line(at));
    end.is_some_and(|end| end > start && b"=:(".contains(&text.byte(end)))
}

/// Whether a text in the place of a password is one, and no description or placeholder.
pub(super) fn is_value(value: &str) -> bool {
    value.len() >= BYTES_MIN && !is_one_of(value, DESCRIPTIONS) && !is_reference(value)
}

/// Whether a value has a digit or a rare sign, and is no code.
pub(super) fn is_random(value: &str) -> bool {
    let is_code = value.contains(['(', '[']) || value.contains("::") || value.contains("://");
    value.contains(|c: char| c.is_ascii_digit() || "@#$%^+=".contains(c))
        && !is_code
        && !value.starts_with('=')
}

/// Whether a value stands for a secret that is elsewhere: a variable, a path or a placeholder.
pub(super) fn is_reference(value: &str) -> bool {
    let is_variable = value.strip_prefix('$').is_some_and(|name| {
        name.starts_with(['{', '('])
            || name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
    });
    is_variable
        || ["{", "<", "./", "~/", "file:", "env:", "your"]
            .iter()
            .any(|start| value.starts_with(start))
        || value.bytes().all(|byte| b"x*.".contains(&byte))
}

/// The argument of a command at `start`, without its quotation marks.
fn argument(text: Text<'_>, start: usize) -> Range<usize> {
    let quote = text.byte(start);
    let is_quoted = b"\"'".contains(&quote);
    let start = start + usize::from(is_quoted);
    let is_part = |byte: u8| if is_quoted { byte != quote } else { !b" \"'`".contains(&byte) };
    start..start + text.part(start..start + REACH).bytes().take_while(|byte| is_part(*byte)).count()
}

/// Whether one of the commands stands before `end` in its line, or in a line that a backslash continues.
fn follows(text: Text<'_>, end: usize, commands: &str) -> bool {
    (end.saturating_sub(REACH)..=end)
        .rev()
        .take_while(|&at| !text.ends_line(at) || text.byte_before(at) == b'\\')
        .any(|at| text.begins_word(at) && commands.split('|').any(|name| text.has(at, name)))
}
