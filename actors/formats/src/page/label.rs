//! Short texts about a page, such as its title.

/// Longest title, byline, date or text of a link.
const LABEL_CHARS_MAX: usize = 300;

pub(super) fn label(text: &str) -> Option<String> {
    let words = text.split_whitespace().flat_map(|word| " ".chars().chain(word.chars()));
    Some(words.skip(1).take(LABEL_CHARS_MAX).collect::<String>()).filter(|text| !text.is_empty())
}
