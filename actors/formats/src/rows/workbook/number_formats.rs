//! The words in the number formats of an XLSX, which a cell shows beside its value.

use crate::xml::Tree;

/// Usual formats have fewer letters besides the codes of dates, such as a currency or a unit.
const LETTERS_MIN: usize = 8;

/// One line for each format that may hold a sentence.
pub(super) fn text(styles: &Tree) -> String {
    let codes = styles.top().all("numFmt").filter_map(|format| format.attribute("formatCode"));
    let lines: Vec<String> = codes.map(|code| words(&code)).filter(|it| has_words(it)).collect();
    lines.join("\n")
}

/// A format without its quotes, escapes and places for digits.
fn words(code: &str) -> String {
    let mut text = String::new();
    let mut is_quoted = false;
    let mut rest = code.chars();
    while let Some(next) = rest.next() {
        match next {
            '"' => is_quoted ^= true,
            _ if is_quoted => text.push(next),
            '\\' => text.extend(rest.next()),
            '0' | '#' | '?' | '@' | ';' | '*' | '_' | '[' | ']' | '$' => text.push(' '),
            _ => text.push(next),
        }
    }
    text.trim().to_owned()
}

fn has_words(text: &str) -> bool {
    let text = text.to_lowercase().replace("general", "");
    let letters = text.chars().filter(|next| next.is_alphabetic() && !"ymdhs".contains(*next));
    letters.count() >= LETTERS_MIN
}
