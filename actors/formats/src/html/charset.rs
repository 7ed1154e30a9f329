//! The encoding that a page declares, by the rules of the HTML standard.

use encoding_rs::{Encoding, ISO_2022_JP, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252, X_USER_DEFINED};

/// Bytes at the start of a page in which its encoding is looked for. The standard asks for 1,024, but browsers also
/// honour a later declaration.
const HEAD_BYTES: usize = 4_096;

/// The encoding that the head of a page names. `None` for UTF-8, because a page that was saved as UTF-8 often keeps
/// the declaration of its first encoding.
pub(crate) fn declared_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD_BYTES)]).to_ascii_lowercase();
    let declared = prescan(&head).or_else(|| of_xml_declaration(&head))?;
    // ISO-2022-JP has only bytes of ASCII.
    if str::from_utf8(bytes).is_ok() && !(declared == ISO_2022_JP && bytes.is_ascii()) {
        return None;
    }
    // A declaration that is readable as ASCII cannot be in UTF-16.
    if declared == UTF_16LE || declared == UTF_16BE {
        return Some(UTF_8);
    }
    Some(if declared == X_USER_DEFINED { WINDOWS_1252 } else { declared })
}

/// The encoding in the parameter `charset` of a `Content-Type`.
pub(crate) fn media_type_encoding(media_type: &str) -> Option<&'static Encoding> {
    let mut parameters = media_type.split(';').filter_map(|parameter| parameter.split_once('='));
    let (_, label) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
    Encoding::for_label(value(label).0.as_bytes())
}

/// The encoding of the first `<meta>` that names a known one, outside of comments and values of attributes.
fn prescan(mut rest: &str) -> Option<&'static Encoding> {
    loop {
        rest = rest.split_once('<')?.1;
        if rest.starts_with("!--") {
            rest = rest[1..].split_once("-->")?.1;
        } else if rest
            .trim_start_matches('/')
            .starts_with(|first: char| first.is_ascii_alphabetic())
        {
            let (name, after) = rest.split_at(rest.find(|sign| is_gap(sign) || sign == '>')?);
            rest = after;
            let attributes = attributes(&mut rest)?;
            if name == "meta"
                && let Some(encoding) = of_meta(&attributes)
            {
                return Some(encoding);
            }
        } else if rest.starts_with(['!', '/', '?']) {
            rest = rest.split_once('>')?.1;
        }
    }
}

/// Takes the names and values up to the end of a tag. `None` if the tag does not end.
fn attributes<'a>(rest: &mut &'a str) -> Option<Vec<(&'a str, &'a str)>> {
    let mut all = Vec::new();
    loop {
        *rest = rest.trim_start_matches(is_gap);
        if rest.starts_with('>') {
            return Some(all);
        }
        let (name, after) =
            rest.split_at(rest.find(|sign| is_gap(sign) || matches!(sign, '=' | '>'))?);
        let (found, after) = after.trim_ascii_start().strip_prefix('=').map_or(("", after), value);
        all.push((name, found));
        *rest = after;
    }
}

fn of_meta(attributes: &[(&str, &str)]) -> Option<&'static Encoding> {
    let get =
        |wanted: &str| attributes.iter().find(|(name, _)| *name == wanted).map(|found| found.1);
    if let Some(label) = get("charset") {
        return Encoding::for_label(label.as_bytes());
    }
    get("http-equiv").filter(|header| *header == "content-type")?;
    assigned(get("content")?, "charset")
}

fn of_xml_declaration(head: &str) -> Option<&'static Encoding> {
    assigned(head.strip_prefix("<?xml")?.split_once('>')?.0, "encoding")
}

/// The encoding after the first `name=` in a text.
fn assigned(text: &str, name: &str) -> Option<&'static Encoding> {
    let after =
        text.split(name).skip(1).find_map(|after| after.trim_ascii_start().strip_prefix('='))?;
    Encoding::for_label(value(after).0.split(';').next()?.as_bytes())
}

/// The value at the start of a text, without its quotes, and the text after it.
fn value(text: &str) -> (&str, &str) {
    let text = text.trim_ascii_start();
    if let Some(quote) = text.chars().next().filter(|first| matches!(first, '"' | '\'')) {
        return text[1..].split_once(quote).unwrap_or_default();
    }
    text.split_at(
        text.find(|sign: char| sign.is_ascii_whitespace() || sign == '>').unwrap_or(text.len()),
    )
}

fn is_gap(sign: char) -> bool {
    sign.is_ascii_whitespace() || sign == '/'
}
