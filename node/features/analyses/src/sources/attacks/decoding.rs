//! Removes the encodings that hide an attack. Each pass is linear, and a broken escape stays as it is.

/// A proxy, a server and an application may each decode once.
const PASSES_MAX: usize = 3;
const ENTITIES: [(&str, char); 13] = [
    ("&lt;", '<'),
    ("&gt;", '>'),
    ("&amp;", '&'),
    ("&quot;", '"'),
    ("&apos;", '\''),
    ("&colon;", ':'),
    ("&lpar;", '('),
    ("&rpar;", ')'),
    ("&sol;", '/'),
    ("&period;", '.'),
    ("&equals;", '='),
    ("&tab;", '\t'),
    ("&newline;", '\n'),
];

/// An encoded character at the start of a text.
struct Escape {
    code: u32,
    bytes: usize,
}

/// The text without percent escapes and HTML entities, with ASCII in lower case.
pub(super) fn normalized(text: &str) -> String {
    let mut text = text.to_ascii_lowercase();
    for _ in 0..PASSES_MAX {
        if !text.contains('%') && !text.contains('&') {
            break;
        }
        let length = text.len();
        text = unescaped(&percent_decoded(&text), '&', entity);
        text.make_ascii_lowercase();
        if text.len() == length {
            break;
        }
    }
    if text.is_ascii() { text } else { text.chars().map(folded).collect() }
}

/// Decodes once, also `%u002e` and the overlong UTF-8 that strict decoders refuse.
pub(super) fn percent_decoded(text: &str) -> String {
    unescaped(text, '%', percent)
}

fn unescaped(mut rest: &str, mark: char, read: fn(&str) -> Option<Escape>) -> String {
    let mut text = String::with_capacity(rest.len());
    while let Some(at) = rest.find(mark) {
        let escape = read(&rest[at..]).unwrap_or_else(|| Escape { code: mark.into(), bytes: 1 });
        text.push_str(&rest[..at]);
        text.push(char::from_u32(escape.code).unwrap_or(char::REPLACEMENT_CHARACTER));
        rest = &rest[at + escape.bytes..];
    }
    text + rest
}

fn percent(text: &str) -> Option<Escape> {
    if text[1..].starts_with(['u', 'U']) {
        return Some(Escape { code: hexadecimal(text.get(2..6)?)?, bytes: 6 });
    }
    let byte = |index: usize| hexadecimal(text.get(3 * index..3 * index + 3)?.strip_prefix('%')?);
    let first = byte(0)?;
    let single = Escape { code: first, bytes: 3 };
    let length = (first << 24).leading_ones() as usize;
    if !(2..=6).contains(&length) {
        return Some(single);
    }
    let mut code = first & (0x7f >> length);
    for index in 1..length {
        match byte(index) {
            Some(next) if next & 0xc0 == 0x80 => code = (code << 6) | (next & 0x3f),
            _ => return Some(single),
        }
    }
    Some(Escape { code, bytes: 3 * length })
}

fn hexadecimal(digits: &str) -> Option<u32> {
    digits.chars().try_fold(0, |number, digit| Some(number * 16 + digit.to_digit(16)?))
}

fn entity(text: &str) -> Option<Escape> {
    let Some(number) = text.strip_prefix("&#") else {
        let &(name, character) = ENTITIES.iter().find(|(name, _)| text.starts_with(name))?;
        return Some(Escape { code: character.into(), bytes: name.len() });
    };
    let radix = if number.starts_with('x') { 16 } else { 10 };
    let digits = number.strip_prefix('x').unwrap_or(number);
    let rest = digits.trim_start_matches(|digit: char| digit.is_digit(radix));
    let code = u32::from_str_radix(&digits[..digits.len() - rest.len()], radix).ok()?;
    // Browsers accept a number without its semicolon.
    Some(Escape { code, bytes: text.len() - rest.strip_prefix(';').unwrap_or(rest).len() })
}

/// Some servers map full-width forms and mathematical slashes to ASCII.
fn folded(character: char) -> char {
    match character {
        '\u{ff01}'..='\u{ff5e}' => {
            char::from((u32::from(character) - 0xfee0) as u8).to_ascii_lowercase()
        }
        '\u{2215}' | '\u{2216}' => '/',
        _ if character.is_whitespace() && !character.is_ascii() => ' ',
        _ => character,
    }
}
