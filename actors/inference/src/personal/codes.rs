//! Decodes the signs that URLs and HTML write as codes, such as `%40`, `%2540` and `&#64;`.

/// A text with signs in the places of their codes.
pub(super) struct Decoded {
    pub(super) text: String,
    /// The byte of the original for each character, and its length at the end.
    pub(super) offsets: Vec<usize>,
}

struct Code {
    sign: char,
    bytes: usize,
}

impl Decoded {
    /// `None` if the text has no code.
    pub(super) fn of(original: &str) -> Option<Decoded> {
        original.match_indices(['%', '&']).find_map(|(at, _)| code(&original[at..]))?;
        let mut text = String::with_capacity(original.len());
        let mut offsets = vec![0];
        let mut at = 0;
        while let Some(next) = original[at..].chars().next() {
            let read = code(&original[at..])
                .unwrap_or_else(|| Code { sign: next, bytes: next.len_utf8() });
            text.push(read.sign);
            at += read.bytes;
            offsets.push(at);
        }
        Some(Decoded { text, offsets })
    }
}

/// The code at the start of a text. Encoders leave letters and digits alone, so `5%41` has none.
fn code(text: &str) -> Option<Code> {
    let read = |lead: &str, radix: u32, tail: &str| {
        let rest = text.strip_prefix(lead)?;
        let sign = char::from(u8::from_str_radix(rest.get(..2)?, radix).ok()?);
        let is_sign = sign.is_ascii_punctuation() || sign.is_ascii_whitespace();
        let is_code = is_sign && !rest.starts_with('+') && rest[2..].starts_with(tail);
        is_code.then_some(Code { sign, bytes: lead.len() + 2 + tail.len() })
    };
    (read("%25", 16, "").or_else(|| read("%", 16, "")))
        .or_else(|| read("&#x", 16, ";"))
        .or_else(|| read("&#0", 10, ";"))
        .or_else(|| read("&#", 10, ";"))
}
