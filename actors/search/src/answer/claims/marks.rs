//! Finds the marks by which a language model cites passages, such as `[1]`, `[^1]`, `[1, 2]` or `【1】`.

use std::ops::Range;

/// A longer number in brackets is part of the claim.
const MARK_DIGITS_MAX: usize = 2;

/// An answer in which spaces replace the marks and the numbers of a list, so that all offsets stay.
pub(super) struct Unmarked {
    pub(super) text: String,
    marks: Vec<Mark>,
}

struct Mark {
    at: usize,
    number: usize,
}

impl Unmarked {
    pub(super) fn new(answer: &str) -> Self {
        let mut unmarked = Self { text: answer.to_owned(), marks: Vec::new() };
        for (at, bracket) in answer.match_indices(['[', '【']) {
            let inside = &answer[at + bracket.len()..];
            let rest =
                inside.trim_start_matches(|sign| matches!(sign, '0'..='9' | '^' | ',' | ' ' | '-'));
            let Some(after) = rest.strip_prefix([']', '】']) else { continue };
            let numbers = inside[..inside.len() - rest.len()].split(['^', ',', ' ', '-']);
            if numbers.clone().all(|number| number.len() <= MARK_DIGITS_MAX) {
                let numbers = numbers.filter_map(|number| number.parse().ok());
                unmarked.marks.extend(numbers.map(|number| Mark { at, number }));
                unmarked.blank(at..answer.len() - after.len());
            }
        }
        let mut start = 0;
        let mut item = 1;
        for line in answer.split_inclusive('\n') {
            let number = format!("{item}. ");
            if line.starts_with(&number) {
                // As a bullet, the item still begins a sentence.
                let bullet = format!("{:<1$}", "-", number.len());
                unmarked.text.replace_range(start..start + number.len(), &bullet);
                item += 1;
            }
            start += line.len();
        }
        unmarked
    }

    /// The numbers of the marks in a sentence, and directly before or after it.
    pub(super) fn marks_around(&self, sentence: &Range<usize>) -> Vec<usize> {
        let start = self.text[..sentence.start].trim_end().len();
        let end = self.text.len() - self.text[sentence.end..].trim_start().len();
        let first = self.marks.partition_point(|mark| mark.at < start);
        let near = self.marks[first..].iter().take_while(|mark| mark.at < end);
        near.map(|mark| mark.number).collect()
    }

    fn blank(&mut self, bytes: Range<usize>) {
        self.text.replace_range(bytes.clone(), &" ".repeat(bytes.len()));
    }
}
