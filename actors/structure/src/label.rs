//! Recognizes the number or the bullet at the start of a line.

const BULLETS: &str = "•◦▪‣●○■–*+-";
/// The first bullets stand for these depths in Word.
const DEPTH_BULLETS: usize = 3;
const INDENT_MAX: usize = 12;
const LABEL_BYTES_MAX: usize = 28;
const DEPTH_MAX: usize = 4;

/// The label of an item, such as `2.1`, `(a)` or `•`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Label {
    /// With the white space around it.
    pub bytes: usize,
    /// Counts from 0.
    pub depth: u8,
}

impl Label {
    /// The label of a line, if words follow it.
    #[must_use]
    pub fn of(line: &str) -> Option<Self> {
        let indent = line.bytes().take(INDENT_MAX).take_while(|&byte| byte == b' ').count();
        let rest = &line[indent..];
        let end =
            rest.bytes().take(LABEL_BYTES_MAX).position(|byte| matches!(byte, b' ' | b'\t'))?;
        let depth = Self::depth_of(&rest[..end])? + indent / 2;
        let body = rest[end..].trim_start_matches([' ', '\t']);
        let label = Self { bytes: line.len() - body.len(), depth: depth.min(DEPTH_MAX) as u8 };
        body.starts_with(|first: char| !first.is_whitespace()).then_some(label)
    }

    /// The depth of a word that is a label.
    #[must_use]
    pub fn depth_of(word: &str) -> Option<usize> {
        let is_number = |part: &str| {
            (1..=3).contains(&part.chars().count()) && part.chars().all(char::is_numeric)
        };
        if let Ok(sign) = word.parse::<char>() {
            let bullet = BULLETS.chars().position(|bullet| bullet == sign)?;
            return Some(if bullet < DEPTH_BULLETS { bullet } else { 0 });
        }
        if let Some(inner) = word.strip_prefix('[') {
            return inner.strip_suffix(']').is_some_and(is_number).then_some(0);
        }
        let Some(closed) = word.strip_suffix(')') else {
            let parts = word.strip_suffix('.').unwrap_or(word).split('.');
            return (word.contains('.') && parts.clone().all(is_number)).then(|| parts.count() - 1);
        };
        let inner = closed.strip_prefix('(').unwrap_or(closed);
        let is_roman = inner.bytes().all(|letter| b"ivx".contains(&letter));
        let is_letters =
            inner.len() <= 2 && inner.bytes().all(|letter| letter.is_ascii_lowercase());
        if is_number(closed) {
            return Some(0);
        }
        (!inner.is_empty() && (is_roman || is_letters || is_number(inner))).then_some(2)
    }
}

/// Whether a text begins like the caption of a table or a figure. `Exhibit A` is a part of a contract.
#[must_use]
pub fn is_caption(text: &str) -> bool {
    let mut words = text.split_whitespace();
    let (Some(name), Some(number)) = (words.next(), words.next()) else { return false };
    let is = |wanted: &str| name.eq_ignore_ascii_case(wanted);
    let next = words.next().unwrap_or_default();
    let is_set_off = number.ends_with(['.', ':']) || matches!(next, "-" | "–" | "—");
    let has_digit = number.contains(char::is_numeric);
    number.len() <= "A-12.3.".len()
        && if is("table") || is("figure") {
            is_set_off || has_digit && next.starts_with(char::is_uppercase)
        } else {
            is("exhibit") && is_set_off && has_digit
        }
}

/// Whether a text is an item such as `a. if the rent is late;`. Contracts number those by the styles of headings.
pub(crate) fn is_lettered_sentence(text: &str) -> bool {
    let label = text.split_whitespace().next().unwrap_or_default();
    let letters = label.trim_start_matches('(').strip_suffix(['.', ')']).unwrap_or_default();
    let end = text.trim_end().trim_end_matches(" and").trim_end_matches(" or");
    (1..="viii".len()).contains(&letters.len())
        && letters.bytes().all(|letter| letter.is_ascii_lowercase())
        && end.ends_with(['.', ';', ',', ':'])
}
