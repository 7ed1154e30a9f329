//! Finds the targets of redlines. Text and target are brought into one form in which a search for bytes does the
//! comparison, so the time is linear in both.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use protocol::documents::Comparison;
use search::words::words;

/// Marks of the edges of a word. UTF-8 has neither byte.
const WORD_START: u8 = 0xFE;
const WORD_END: u8 = 0xFF;

/// A text in the form in which it is compared.
pub(super) struct Form<'a> {
    text: &'a str,
    comparison: Comparison,
    bytes: Cow<'a, [u8]>,
    /// The hyphens inside of words, which a loose form leaves out of `bytes`.
    hyphens: Vec<Hyphen>,
}

struct Hyphen {
    at: usize,
    /// At the end of a line, a hyphen may belong to the word or not.
    ends_line: bool,
}

/// A step of the way through a text.
enum Piece<'a> {
    Sign(&'a [u8]),
    Hyphen { ends_line: bool },
}

impl<'a> Form<'a> {
    pub(super) fn of(text: &'a str, comparison: Comparison) -> Self {
        let mut hyphens = Vec::new();
        if comparison == Comparison::default() {
            return Self { text, comparison, bytes: text.as_bytes().into(), hyphens };
        }
        let mut bytes = Vec::with_capacity(text.len());
        walk(text, comparison, &mut |piece, _| match piece {
            Piece::Sign(sign) => bytes.extend_from_slice(sign),
            Piece::Hyphen { ends_line } => hyphens.push(Hyphen { at: bytes.len(), ends_line }),
        });
        Self { text, comparison, bytes: bytes.into(), hyphens }
    }

    /// The occurrences of a target, from the left and without overlap, as places in this form.
    pub(super) fn find<'b>(&'b self, target: &'b Form<'_>) -> impl Iterator<Item = Range<usize>> {
        let length = target.bytes.len();
        let starts = memchr::memmem::find_iter(&self.bytes, &*target.bytes);
        let starts = starts.take_while(move |_| length > 0);
        starts.map(move |at| at..at + length).filter(|at| self.has_hyphens_of(target, at))
    }

    /// Turns places in this form into bytes of the text.
    pub(super) fn in_text<'r>(&self, places: impl IntoIterator<Item = &'r mut Range<usize>>) {
        if self.comparison == Comparison::default() {
            return;
        }
        let places: Vec<_> = places.into_iter().collect();
        let mut starts: BTreeMap<_, _> = places.iter().map(|place| (place.start, 0)).collect();
        let mut ends: BTreeMap<_, _> = places.iter().map(|place| (place.end, 0)).collect();
        let mut next_starts = starts.iter_mut().peekable();
        let mut next_ends = ends.iter_mut().peekable();
        let mut at = 0;
        walk(self.text, self.comparison, &mut |piece, bytes| {
            let Piece::Sign(sign) = piece else { return };
            if let Some((_, start)) = next_starts.next_if(|(start, _)| **start == at) {
                *start = bytes.start;
            }
            at += sign.len();
            if let Some((_, end)) = next_ends.next_if(|(end, _)| **end == at) {
                *end = bytes.end;
            }
        });
        for place in places {
            *place = starts[&place.start]..ends[&place.end];
        }
    }

    /// Whether both have the same hyphens, apart from those that end a line: "resign" is not "re-sign".
    fn has_hyphens_of(&self, target: &Form<'_>, place: &Range<usize>) -> bool {
        let first = self.hyphens.partition_point(|hyphen| hyphen.at <= place.start);
        let end = self.hyphens.partition_point(|hyphen| hyphen.at < place.end);
        let own = &self.hyphens[first..end];
        let has = |all: &[Hyphen], at| all.binary_search_by_key(&at, |hyphen| hyphen.at).is_ok();
        own.iter().all(|it| it.ends_line || has(&target.hyphens, it.at - place.start))
            && target.hyphens.iter().all(|it| it.ends_line || has(own, it.at + place.start))
    }
}

/// Calls `each` with the pieces of the form of a text, and with the bytes of the text that they stand for.
fn walk(text: &str, comparison: Comparison, each: &mut dyn FnMut(Piece<'_>, Range<usize>)) {
    let mut edges = comparison.whole_words.then(|| edges(text, comparison.loose).peekable());
    let mut at = 0;
    loop {
        while let Some((_, mark)) = edges.as_mut().and_then(|all| all.next_if(|it| it.0 <= at)) {
            each(Piece::Sign(&[mark]), at..at);
        }
        let rest = &text[at..];
        let Some(sign) = rest.chars().next() else { return };
        let mut end = at + sign.len_utf8();
        if !comparison.loose {
            each(Piece::Sign(&text.as_bytes()[at..end]), at..end);
        } else if let Some(length) = joint(text, at) {
            end = at + length;
            each(
                Piece::Hyphen { ends_line: length > sign.len_utf8() || sign == '\u{AD}' },
                at..end,
            );
        } else if sign.is_whitespace() {
            end = text.len() - rest.trim_start().len();
            each(Piece::Sign(b" "), at..end);
        } else if let Some(plain) = plain(sign) {
            each(Piece::Sign(plain.encode_utf8(&mut [0; 4]).as_bytes()), at..end);
        }
        at = end;
    }
}

/// The starts and ends of words, with their marks. A number such as `1,300.50` is one word.
fn edges(text: &str, is_loose: bool) -> impl Iterator<Item = (usize, u8)> {
    let is_inner = move |end: usize, start: usize| {
        let is_number = matches!(&text[end..start], "." | ",")
            && text[..end].ends_with(|sign: char| sign.is_ascii_digit())
            && text[start..].starts_with(|sign: char| sign.is_ascii_digit());
        is_number || is_loose && joint(text, end) == Some(start - end)
    };
    let mut all = words(text).peekable();
    let joined = std::iter::from_fn(move || {
        let mut word = all.next()?;
        while let Some(next) = all.next_if(|next| is_inner(word.end, next.start)) {
            word.end = next.end;
        }
        Some([(word.start, WORD_START), (word.end, WORD_END)])
    });
    joined.flatten()
}

/// The length of a hyphen between two letters at this place, with the end of the line that follows it.
fn joint(text: &str, at: usize) -> Option<usize> {
    let after = text[at..].strip_prefix(['-', '\u{AD}', '\u{2010}', '\u{2011}'])?;
    let next = after.trim_start();
    let blank = &after[..after.len() - next.len()];
    let is_joint = text[..at].ends_with(char::is_alphanumeric)
        && next.starts_with(char::is_alphanumeric)
        && (blank.is_empty() || blank.contains(['\n', '\r', '\u{C}']));
    is_joint.then_some(text.len() - next.len() - at)
}

/// The sign that a keyboard has for this one; `None` if it is invisible.
fn plain(sign: char) -> Option<char> {
    match sign {
        '\u{AD}' | '\u{200B}' | '\u{2060}' | '\u{FEFF}' => None,
        '‘' | '’' | '‚' | '‛' => Some('\''),
        '“' | '”' | '„' | '‟' | '«' | '»' => Some('"'),
        '\u{2010}' | '\u{2011}' => Some('-'),
        _ => Some(sign),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: Comparison = Comparison { whole_words: true, loose: false };
    const LOOSE: Comparison = Comparison { whole_words: false, loose: true };
    const BOTH: Comparison = Comparison { whole_words: true, loose: true };

    /// The text with brackets around the occurrences.
    fn marked(text: &str, target: &str, comparison: Comparison) -> String {
        let form = Form::of(text, comparison);
        let mut places: Vec<_> = form.find(&Form::of(target, comparison)).collect();
        form.in_text(&mut places);
        let mut marked = text.to_owned();
        for place in places.into_iter().rev() {
            marked.insert(place.end, ']');
            marked.insert(place.start, '[');
        }
        marked
    }

    #[track_caller]
    fn check(comparison: Comparison, cases: &[(&str, &str)]) {
        for (target, wanted) in cases {
            assert_eq!(marked(&wanted.replace(['[', ']'], ""), target, comparison), *wanted);
        }
    }

    #[test]
    fn whole_words_end_neither_in_a_word_nor_in_a_number() {
        check(
            WHOLE,
            &[
                ("30 days", "130 days, 1.30 days, 30 daysx or [30 days]."),
                ("300", "1,300 or 300.50 or [300], [300]."),
                ("a a", "ba [a a]"),
                ("Käufer", "Verkäufer, Käuferin, [Käufer]’s, [Käufer]¹"),
                ("契約", "本[契約][契約]は"),
                ("(a)", "x[(a)]y"),
            ],
        );
    }

    #[test]
    fn a_loose_target_crosses_white_space_quotes_and_broken_words() {
        check(
            LOOSE,
            &[
                ("30 days", "[30\u{A0}days], [30 \r\n days], 30days"),
                ("\"Buyer's\"", "the [“Buyer’s”] and the [\"Buyer's\"]"),
                ("“Buyer”", "the [\"Buyer\"]"),
                ("termination", "[termi-\nnation], [termi\u{AD}nation], termi- nation"),
                ("third-party", "[third-\nparty], [third\u{2011}party], thirdparty"),
                ("resign", "re-sign or [resign]"),
                ("\u{200B}", "no\u{200B}thing"),
            ],
        );
    }

    #[test]
    fn half_of_a_broken_word_is_no_whole_word() {
        check(
            BOTH,
            &[("nation", "termi-\nnation of a [nation]"), ("a nation", "[a\n\tna-\ntion]")],
        );
    }
}
