//! Titles of documents.

/// Longest title, in characters.
pub const TITLE_CHARS_MAX: usize = 200;

/// The name of a file as a title.
#[must_use]
pub fn title_of(name: &str) -> String {
    name.chars().filter(|letter| !letter.is_control()).take(TITLE_CHARS_MAX).collect()
}
