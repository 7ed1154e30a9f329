//! Fits the help of a command to the terminal, which would otherwise break its lines inside words.

use std::io::{self, Write as _};

use clap::builder::StyledStr;
use console::measure_text_width;

/// The indent of a continued line whose own column is too far to the right.
const NARROW_INDENT: usize = 10;

/// The columns of stdout, if it is a terminal that knows its size.
pub fn width() -> Option<usize> {
    console::Term::stdout().size_checked().map(|(_, columns)| usize::from(columns))
}

/// Prints a help text in lines of at most `width` columns.
pub fn print(help: &StyledStr, width: usize) -> io::Result<()> {
    let text = if console::colors_enabled() { help.ansi().to_string() } else { help.to_string() };
    let mut stdout = io::stdout().lock();
    text.lines().try_for_each(|line| writeln!(stdout, "{}", wrapped(line, width)))
}

/// Breaks a line between words, and continues it below its last column.
fn wrapped(line: &str, width: usize) -> String {
    let (head, description) = line.split_at(line.rfind("  ").map_or(0, |gap| gap + 2));
    let mut column = measure_text_width(head);
    let indent = if column > width / 2 { NARROW_INDENT } else { column };
    let mut text = head.to_owned();
    for word in description.split_inclusive(' ') {
        if column > indent && column + measure_text_width(word.trim_end()) > width {
            text = format!("{}\n{}", text.trim_end(), " ".repeat(indent));
            column = indent;
        }
        text.push_str(word);
        column += measure_text_width(word);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_breaks_between_words_and_keeps_its_column() {
        assert_eq!(wrapped("  ask  Answer a question", 24), "  ask  Answer a question");
        assert_eq!(wrapped("  ask  Answer a question", 23), "  ask  Answer a\n       question");
        assert_eq!(wrapped("unbreakable", 4), "unbreakable");
    }
}
