//! Two texts as one sequence of kept, deleted and inserted pieces, with the revisions that made the changes.

use serde::{Deserialize, Serialize};

/// A longer run of letters is no word, and a change in it stays as narrow as it is.
const WORD_CHARS_MAX: usize = 40;
/// The scripts from Thai to Khmer and those of East Asia put no spaces between words.
pub(super) const UNSPACED: [std::ops::RangeInclusive<char>; 3] =
    ['\u{e00}'..='\u{109f}', '\u{1780}'..='\u{17ff}', '\u{2e80}'..='\u{9fff}'];

/// An old and a new text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Redline {
    pub pieces: Vec<Piece>,
    pub revisions: Vec<Revision>,
}

/// A part of the old text, of the new text, or of both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    pub text: String,
    pub fate: Fate,
}

/// What happens to a piece. A number is an index of [`Redline::revisions`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    Kept,
    Deleted(usize),
    Inserted(usize),
}

/// The origin of some changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    pub author: String,
    /// In the form `2026-01-31T12:00:00Z`.
    pub date: String,
    pub comment: Option<String>,
}

/// One of the two texts of a redline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Old,
    New,
}

/// The changes between two kept pieces.
#[derive(Default)]
struct Change {
    deleted: Vec<Piece>,
    inserted: Vec<Piece>,
}

impl Fate {
    pub(super) fn revision(self) -> Option<usize> {
        match self {
            Self::Kept => None,
            Self::Deleted(revision) | Self::Inserted(revision) => Some(revision),
        }
    }

    pub(super) fn is_in(self, side: Side) -> bool {
        !matches!((self, side), (Self::Deleted(_), Side::New) | (Self::Inserted(_), Side::Old))
    }
}

impl Redline {
    /// Widens the changes to whole words, puts deletions before insertions, and drops changes that cancel out.
    pub fn new<'a>(
        pieces: impl IntoIterator<Item = (&'a str, Fate)>,
        revisions: Vec<Revision>,
    ) -> Self {
        let mut joined = Vec::new();
        pieces.into_iter().for_each(|(text, fate)| push(&mut joined, text, fate));
        let mut pieces = Vec::new();
        let mut change = Change::default();
        let mut rest = joined.iter().peekable();
        while let Some(Piece { text, fate }) = rest.next() {
            match *fate {
                Fate::Deleted(_) => {
                    // New lines stay before the changed beginning of the next line.
                    if change.inserts_lines() && !text.ends_with('\n') {
                        change.widen(&mut pieces, "");
                        std::mem::take(&mut change).end(&mut pieces);
                    }
                    push(&mut change.deleted, text, *fate);
                }
                Fate::Inserted(_) => push(&mut change.inserted, text, *fate),
                Fate::Kept => {
                    let tail = change.widen(&mut pieces, text);
                    if !tail.is_empty() || rest.peek().is_none() {
                        std::mem::take(&mut change).end(&mut pieces);
                        push(&mut pieces, tail, Fate::Kept);
                    }
                }
            }
        }
        change.widen(&mut pieces, "");
        change.end(&mut pieces);
        Self { pieces, revisions }
    }

    pub(super) fn text(&self, side: Side) -> String {
        self.pieces.iter().filter(|piece| piece.fate.is_in(side)).map(|it| &*it.text).collect()
    }

    /// Makes the texts fit for XML. Returns whether a character other than white space had to be replaced.
    pub(super) fn replace_forbidden(&mut self) -> bool {
        let mut has_replaced = false;
        for Piece { text, .. } in &mut self.pieces {
            if text.contains(|next| next == '\r' || is_forbidden(next)) {
                has_replaced |= text.contains(|next| is_forbidden(next) && !next.is_whitespace());
                let lines = text.strip_suffix('\r').unwrap_or(text).replace("\r\n", "\n");
                *text = lines.chars().map(allowed).collect();
            }
        }
        has_replaced
    }
}

impl Change {
    /// Takes the rest of its first word from the end of `before`, and that of its last word from `after`. Returns what
    /// remains of `after`.
    fn widen<'a>(&mut self, before: &mut Vec<Piece>, after: &'a str) -> &'a str {
        let first = self.deleted.iter().chain(&self.inserted).next();
        let Some(revision) = first.and_then(|piece| piece.fate.revision()) else { return after };
        if self.cancels_out() {
            return after;
        }
        let sides = [&self.deleted, &self.inserted];
        let firsts = sides.map(|side| side.first().map_or(after, |it| &it.text).chars().next());
        let kept = before.last().filter(|it| it.fate == Fate::Kept).map_or("", |it| &it.text);
        let lasts = sides.map(|side| side.last().map_or(kept, |it| &it.text).chars().next_back());
        let head_bytes = word_bytes(firsts, kept.chars().rev());
        let head = before.last_mut().map(|it| it.text.split_off(it.text.len() - head_bytes));
        before.pop_if(|piece| piece.text.is_empty());
        let (tail, rest) = after.split_at(word_bytes(lasts, after.chars()));
        for (side, fate) in [
            (&mut self.deleted, Fate::Deleted(revision)),
            (&mut self.inserted, Fate::Inserted(revision)),
        ] {
            if let Some(head) = head.as_ref().filter(|head| !head.is_empty()) {
                match side.first_mut() {
                    Some(first) => first.text.insert_str(0, head),
                    None => push(side, head, fate),
                }
            }
            let last = side.last().map_or(fate, |last| last.fate);
            push(side, tail, last);
        }
        rest
    }

    fn inserts_lines(&self) -> bool {
        let ends_line = |piece: &Piece| piece.text.ends_with('\n');
        self.inserted.last().is_some_and(ends_line) && self.deleted.last().is_none_or(ends_line)
    }

    fn cancels_out(&self) -> bool {
        let [old, new] = [&self.deleted, &self.inserted]
            .map(|side| side.iter().flat_map(|piece| piece.text.bytes()));
        old.eq(new)
    }

    fn end(self, pieces: &mut Vec<Piece>) {
        if self.cancels_out() {
            return self.deleted.iter().for_each(|piece| push(pieces, &piece.text, Fate::Kept));
        }
        pieces.extend(self.deleted.into_iter().chain(self.inserted));
    }
}

fn push(pieces: &mut Vec<Piece>, text: &str, fate: Fate) {
    match pieces.last_mut() {
        _ if text.is_empty() => {}
        Some(last) if last.fate == fate => last.text.push_str(text),
        Some(_) | None => pieces.push(Piece { text: text.to_owned(), fate }),
    }
}

/// The bytes of the characters that continue a word with one of these edges. An amount such as `1,300.50` is a word.
fn word_bytes(edges: [Option<char>; 2], characters: impl Iterator<Item = char>) -> usize {
    let Some(mut last) = edges.into_iter().flatten().find(|edge| is_in_word(*edge)) else {
        return 0;
    };
    let mut characters = characters.peekable();
    let mut bytes = 0;
    for _ in 0..WORD_CHARS_MAX {
        let Some(next) = characters.next() else { return bytes };
        let joins_digits = matches!(next, ',' | '.')
            && last.is_ascii_digit()
            && characters.peek().is_some_and(char::is_ascii_digit);
        if !is_in_word(next) && !joins_digits {
            return bytes;
        }
        bytes += next.len_utf8();
        last = next;
    }
    0
}

/// Raised digits are numeric, but belong to no word.
fn is_in_word(next: char) -> bool {
    (next.is_alphabetic() || next.is_ascii_digit())
        && !UNSPACED.iter().any(|script| script.contains(&next))
}

fn is_forbidden(next: char) -> bool {
    matches!(next, '\0'..='\u{8}' | '\u{b}' | '\u{c}' | '\u{e}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}')
}

/// The character, or its substitute if XML forbids or changes it.
pub(super) fn allowed(next: char) -> char {
    match next {
        '\r' | '\u{b}' | '\u{c}' => ' ',
        _ if is_forbidden(next) => char::REPLACEMENT_CHARACTER,
        _ => next,
    }
}
