//! Texts in CSV files. Invariant: no text begins like a formula.

/// The signs that begin a formula in a spreadsheet. The console guards its downloads against the same ones.
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// A text as a field by RFC 4180.
#[must_use]
pub fn quoted(text: &str) -> String {
    let guard = if is_formula(text) { "'" } else { "" };
    format!("\"{guard}{}\"", text.replace('"', "\"\""))
}

fn is_formula(text: &str) -> bool {
    // A spreadsheet may skip spaces and invisible characters before the sign.
    let is_skipped = |sign: char| {
        !(sign.is_alphanumeric() || sign.is_ascii_graphic() || FORMULA_SIGNS.contains(&sign))
    };
    text.starts_with(['\t', '\r', '\n'])
        || text.trim_start_matches(is_skipped).starts_with(FORMULA_SIGNS)
}
