//! A redline, cut at each border between the elements of a DOCX.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::ops::Range;

use super::align::Span;
use super::redline::{Fate, Piece, Side};
use crate::docx::trace::{Kind, Token};

/// Text with one fate and one origin. An inserted line break is an atom of its own.
#[derive(Clone)]
pub(super) struct Atom<'a> {
    pub(super) text: Cow<'a, str>,
    pub(super) fate: Fate,
    pub(super) origin: Origin<'a>,
}

#[derive(Clone)]
pub(super) enum Origin<'a> {
    /// These bytes of a token.
    Token(&'a Token, Range<usize>),
    /// An insertion, or something that the reader has added.
    None,
    /// The beginning of a line that is not written, because Word shows the number of its paragraph there.
    Label(Count),
}

/// Whether Word must arrive at the same number as the text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    /// The redline states the number.
    Same,
    /// The redline leaves the number alone, and Word counts on after a change.
    Free,
}

type Item<'a> = (&'a str, Fate);

impl<'a> Atom<'a> {
    pub(super) fn new(text: impl Into<Cow<'a, str>>, fate: Fate) -> Self {
        Self { text: text.into(), fate, origin: Origin::None }
    }

    pub(super) fn token(&self) -> Option<&'a Token> {
        match self.origin {
            Origin::Token(token, _) => Some(token),
            Origin::None | Origin::Label(_) => None,
        }
    }

    pub(super) fn kind(&self) -> Option<Kind> {
        self.token().map(|token| token.kind)
    }

    pub(super) fn is_inserted(&self) -> bool {
        matches!(self.fate, Fate::Inserted(_))
    }

    /// Set if the atom is a whole number, bullet or mark of a note.
    pub(super) fn count(&self) -> Option<Count> {
        match self.origin {
            Origin::Label(count) => Some(count),
            Origin::Token(token, _) => (token.kind.is_counted()
                && token.text.trim_end() == self.text.trim_end())
            .then_some(Count::Free),
            Origin::None => None,
        }
    }

    /// Whether a paragraph, a row or an object ends with it.
    fn ends_block(&self) -> bool {
        let is_inside = match &self.origin {
            Origin::Token(token, source) if token.kind == Kind::Fixed => {
                source.end < token.text.len()
            }
            Origin::Token(token, _) => token.kind.is_in_paragraph(),
            Origin::None | Origin::Label(_) => false,
        };
        self.text.ends_with('\n') && !is_inside
    }
}

/// `old` is the old text of the pieces with a line break after it, and `spans` are those of `old`.
pub(super) fn atoms<'a>(pieces: &'a [Piece], old: &'a str, spans: &[Span<'a>]) -> Vec<Atom<'a>> {
    let is_trimmed_end = |span: &&Span<'_>| {
        span.bytes.is_empty()
            && span.token.is_some_and(|it| it.kind == Kind::ParagraphEnd && !it.is_in_row)
    };
    let is_end = |span: &&Span<'_>| {
        &old[span.bytes.clone()] == "\n" && span.token.is_none_or(|it| !it.kind.is_in_paragraph())
    };
    let ends = spans.iter().filter(is_end).map(|span| span.bytes.start).collect();
    let items = by_lines(pieces, &ends, &between_rows(spans));
    let mut spans = spans.iter().filter(|span| !is_trimmed_end(span)).peekable();
    let mut atoms = Vec::new();
    let mut position = 0;
    for (text, fate) in items {
        if let Fate::Inserted(_) = fate {
            atoms.push(Atom::new(text, fate));
            continue;
        }
        let end = position + text.len();
        while let Some(span) = spans.peek().filter(|_| position < end) {
            let bytes = position..span.bytes.end.min(end);
            let mut source = span.source.clone();
            if source.len() == span.bytes.len() {
                source.start += bytes.start - span.bytes.start;
                source.end = source.start + bytes.len();
            }
            let origin = span.token.map_or(Origin::None, |token| Origin::Token(token, source));
            position = bytes.end;
            atoms.push(Atom { text: old[bytes].into(), fate, origin });
            spans.next_if(|span| span.bytes.end == position);
        }
    }
    atoms
}

/// The positions of the ends of those rows that another row follows.
fn between_rows(spans: &[Span<'_>]) -> HashSet<usize> {
    let is_between = |pair: &&[Span<'_>]| {
        pair[0].token.is_some_and(|it| it.kind == Kind::RowEnd)
            && pair[1].token.is_some_and(|it| it.is_in_row)
    };
    spans.windows(2).filter(is_between).map(|pair| pair[0].bytes.start).collect()
}

/// The pieces and a last line break. A change that stops before the end of a block is shifted to whole lines, so that
/// "a break and a line" becomes a paragraph or a row of its own. `ends` has the positions of those ends in the old text.
fn by_lines<'a>(
    pieces: &'a [Piece],
    ends: &HashSet<usize>,
    between_rows: &HashSet<usize>,
) -> Vec<Item<'a>> {
    let mut items: Vec<Item<'_>> = Vec::new();
    let mut deleted = Vec::new();
    let mut inserted: Vec<Item<'_>> = Vec::new();
    let mut first_deleted_end = None;
    let mut position = 0;
    for (mut text, fate) in pieces.iter().map(|it| (&*it.text, it.fate)).chain([("\n", Fate::Kept)])
    {
        match fate {
            Fate::Inserted(_) => inserted.extend(lines_and_breaks(text).map(|text| (text, fate))),
            Fate::Deleted(_) => {
                if !inserted.is_empty() {
                    items.extend(deleted.drain(..).chain(inserted.drain(..)));
                    first_deleted_end = None;
                }
                for text in lines_and_breaks(text) {
                    first_deleted_end = first_deleted_end
                        .or_else(|| ends.contains(&position).then_some(deleted.len()));
                    deleted.push((text, fate));
                    position += text.len();
                }
            }
            Fate::Kept => {
                let is_whole = [&items, &deleted, &inserted]
                    .iter()
                    .all(|side| side.last().is_none_or(|(text, _)| text.ends_with('\n')));
                let is_in_cell = between_rows.contains(&position)
                    && first_deleted_end.is_none()
                    && !inserted.iter().any(|(text, _)| text.contains('\t'));
                let shifts = ends.contains(&position) && !is_whole && !is_in_cell;
                position += text.len();
                let firsts =
                    [first_deleted_end.take(), inserted.iter().position(|it| it.0 == "\n")];
                if let Some(rest) = text.strip_prefix('\n').filter(|_| shifts) {
                    for (side, first) in [&mut deleted, &mut inserted].into_iter().zip(firsts) {
                        items.extend(side.drain(..first.unwrap_or(side.len())));
                        side.rotate_left(usize::from(first.is_some()));
                    }
                    items.push(("\n", Fate::Kept));
                    text = rest;
                }
                items.extend(deleted.drain(..).chain(inserted.drain(..)));
                items.extend((!text.is_empty()).then_some((text, fate)));
            }
        }
    }
    items
}

fn lines_and_breaks(text: &str) -> impl Iterator<Item = &str> {
    let pairs = text.split_inclusive('\n').map(|it| it.split_at(it.trim_end_matches('\n').len()));
    pairs.flat_map(<[&str; 2]>::from).filter(|text| !text.is_empty())
}

/// Deletes each note whose mark is deleted, as Word does. Returns whether the redline had kept one.
pub(super) fn delete_orphans(atoms: &mut [Atom<'_>]) -> bool {
    let mut deleted = HashMap::new();
    let mut note = None;
    let mut has_orphans = false;
    for atom in atoms {
        if let Some(token) = atom.token() {
            if token.kind == Kind::Reference && atom.fate != Fate::Kept && atom.count().is_some() {
                deleted.insert(&*token.text, atom.fate);
            }
            if token.kind == Kind::NoteMark {
                note = deleted.get(token.text.trim_end()).map(|fate| (token.part, *fate));
            }
            note.take_if(|(part, _)| *part != token.part);
        }
        if let Some((_, fate)) = note.filter(|_| atom.fate == Fate::Kept) {
            has_orphans |= !atom.text.trim().is_empty();
            atom.fate = fate;
        }
    }
    has_orphans
}

/// Cuts the atoms wherever the old text is between two blocks and the new text is between two lines.
pub(super) fn groups<'a, 'b>(atoms: &'b [Atom<'a>]) -> Vec<&'b [Atom<'a>]> {
    let mut is_old_cut = true;
    let mut is_new_cut = true;
    let mut groups = Vec::new();
    let mut start = 0;
    for (index, atom) in atoms.iter().enumerate().filter(|(_, atom)| !atom.text.is_empty()) {
        if atom.fate.is_in(Side::Old) {
            is_old_cut = atom.ends_block();
        }
        if atom.fate.is_in(Side::New) {
            is_new_cut = atom.text.ends_with('\n');
        }
        if is_old_cut && is_new_cut {
            groups.push(&atoms[start..=index]);
            start = index + 1;
        }
    }
    groups.extend((start < atoms.len()).then(|| &atoms[start..]));
    groups
}

/// Deletes all of the old text of some atoms, and inserts all of their new text after it.
pub(super) fn replaced<'a>(atoms: &[Atom<'a>]) -> Vec<Atom<'a>> {
    let Some(by) = atoms.iter().find_map(|atom| atom.fate.revision()) else {
        return atoms.to_vec();
    };
    let or = |atom: &Atom<'_>, fate| if atom.fate == Fate::Kept { fate } else { atom.fate };
    let old = atoms.iter().filter(|atom| atom.fate.is_in(Side::Old));
    let mut all: Vec<_> =
        old.map(|atom| Atom { fate: or(atom, Fate::Deleted(by)), ..atom.clone() }).collect();
    for atom in atoms.iter().filter(|atom| atom.fate.is_in(Side::New)) {
        let fate = or(atom, Fate::Inserted(by));
        for (number, line) in atom.text.split('\n').enumerate() {
            all.extend((number > 0).then(|| Atom::new("\n", fate)));
            all.extend((!line.is_empty()).then(|| Atom::new(line.to_owned(), fate)));
        }
    }
    all
}
