//! Tells a line that was wrapped in the middle of a sentence from a heading or another line that stands alone.

use crate::Label;

/// A line of this length that stops in the middle of a sentence was wrapped by its writer.
pub(crate) const WRAPPED_BYTES_MIN: usize = 45;
/// The widths at which texts are wrapped, in characters.
const WIDTH_MIN: usize = 55;
const WIDTH_MAX: usize = 100;
/// People who wrap by hand leave up to so many columns unused.
const SLACK_CHARS: usize = 8;
/// The end of a sentence is looked for in so many lines.
const SENTENCE_LINES_MAX: usize = 16;
/// A title may have words of this length in lower case, such as "with".
const PARTICLE_CHARS_MAX: usize = 4;

/// Whether the sentence of a line goes on in the first line of the text `below` it.
#[must_use]
pub fn is_wrapped(line: &str, below: &str) -> bool {
    let mut line = line.trim_end();
    if ends_clause(line) || is_title_case(line) {
        return false;
    }
    // Lines of equal length may also be a list or a log. Those never reach the end of a sentence.
    for next in below.lines().take(SENTENCE_LINES_MAX).map(str::trim_end) {
        if divides_reference(line, next) {
            return true;
        }
        if line.len() < WRAPPED_BYTES_MIN || !may_continue(next) {
            return false;
        }
        if begins_in_lower_case(next) {
            return true;
        }
        if !is_full(line, next) {
            return false;
        }
        if ends_clause(next) || next.contains(". ") {
            return true;
        }
        line = next;
    }
    false
}

/// Whether the number that begins the next line belongs to a word such as "section", and so begins no item.
pub(crate) fn divides_reference(line: &str, next: &str) -> bool {
    let last = line.rsplit(' ').next().unwrap_or_default();
    line.len() >= WIDTH_MIN
        && ["section", "clause", "article"].iter().any(|word| last.eq_ignore_ascii_case(word))
        && next.trim_start().starts_with(char::is_numeric)
        && Label::of(line).is_none()
}

/// Whether a line ends like a sentence, or like an item of a list within one.
pub(crate) fn ends_clause(line: &str) -> bool {
    line.trim_end_matches(['"', '”', '’', ')', '*']).ends_with(['.', ':', ';', '!', '?'])
        || ["; or", "; and"].iter().any(|end| line.ends_with(end))
}

/// Whether a line has words, and is no item, row or field of a form.
fn may_continue(line: &str) -> bool {
    let words = line.trim_start();
    let is_field = words.split(' ').take(2).any(|word| word.ends_with(':')) && words.contains(": ");
    words.starts_with(|first: char| first.is_alphanumeric() || "\"'“‘„«(<§$€£".contains(first))
        && !is_field
        && !words.contains('\t')
        && Label::of(words).is_none()
}

/// Whether a line had no room for the first word of the next one.
fn is_full(line: &str, next: &str) -> bool {
    let width = line.chars().count();
    let word = next.split_whitespace().next().unwrap_or_default();
    (width >= WIDTH_MIN || begins_in_lower_case(line))
        && width <= WIDTH_MAX
        && width + word.chars().count() + SLACK_CHARS >= next.chars().count()
}

fn begins_in_lower_case(line: &str) -> bool {
    line.trim_start().starts_with(char::is_lowercase)
}

/// Text in capitals does not count, because contracts have whole paragraphs of it.
fn is_title_case(line: &str) -> bool {
    let is_common =
        |word: &str| begins_in_lower_case(word) && word.chars().count() > PARTICLE_CHARS_MAX;
    line.contains(char::is_lowercase)
        && !begins_in_lower_case(line)
        && !line.ends_with(',')
        && !line.rsplit(' ').next().is_some_and(begins_in_lower_case)
        && !line.split(' ').any(is_common)
}

#[cfg(test)]
mod tests {
    use super::is_wrapped;
    use crate::Structure;

    #[test]
    fn a_wrapped_paragraph_is_one_block_and_begins_no_section() {
        for paragraph in [
            "  c) Members return every borrowed tool, as described in this\n  \
             Agreement, before the workshop closes for the night.  The\n  Keeper checks them.",
            "Guests may use the lathe only under the conditions of Section\n7. They pay for it.",
            "(b) for damage that a guest causes (except within the Common\n    Room); or",
            "THE CLUB LENDS ITS TOOLS AS THEY ARE AND DOES NOT PROMISE\n\
             THAT A BLADE IS SHARP OR THAT A BATTERY HAS BEEN CHARGED\nBEFORE USE.",
            "Der Verein verleiht seine Werkzeuge nur gegen eine kleine\r\nKaution an Mitglieder.",
        ] {
            let text = format!("Rules\n\n{paragraph}\n\nThat is all.");
            let structure = Structure::inferred(&text);
            assert_eq!(&text[structure.blocks()[1].bytes.clone()], paragraph);
            assert!(structure.contexts(&text).all(|it| it.section == Some("Rules")), "{text}");
        }
    }

    #[test]
    fn a_first_clause_with_a_title_begins_the_numbered_sections() {
        let text = "Rules\n\n1. Terms.\n\nA tool is a thing.\n\n2. Fees. They are due in May.";
        let structure = Structure::inferred(text);
        let sections = Vec::from_iter(structure.contexts(text).filter_map(|it| it.section));
        assert_eq!(sections, ["Rules", "1.", "1.", "2. Fees"]);
    }

    #[test]
    fn headings_items_fields_and_logs_are_not_wrapped() {
        let long = "Pump 4 reported normal pressure during the whole night shift";
        for [line, below] in [
            ["Opening hours", "We open at nine."],
            ["Rules for the Use of Lathes and Saws in the Common Workshop", "Wear goggles."],
            [long, long],
            [long, "\nIt was checked."],
            [long, "(a) It was checked."],
            [long, "Status: It was checked."],
        ] {
            assert!(!is_wrapped(line, below), "{line}\n{below}");
        }
    }
}
