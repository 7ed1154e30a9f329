//! Joins the edits of many versions into one redline, in which each change has the version that made it. Invariant:
//! its two texts are those of the history, also when a limit is reached.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use formats::export::{Fate, Redline, Revision};
use protocol::documents::Splice;
use protocol::documents::markup::SignedSplice;
use structure::clauses::hunks;

use super::versions::History;
use crate::documents::markup::names::Names;

/// Time for all comparisons of words. After it, a replaced text is one change.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// Each version passes over all pieces. The changes of older versions lose their authors when so many were passed.
const PASSED_MAX: usize = 20_000_000;
/// An edit of several lines is widened to whole lines, if each end lacks at most so much.
const CONTEXT_BYTES_MAX: usize = 8 << 10;
const SEVERAL_AUTHORS: &str = "Several authors";

/// A redline, and the note for a history that was too long.
pub(super) struct Composed {
    pub(super) redline: Redline,
    pub(super) note: Option<String>,
}

type Piece<'a> = (&'a str, Fate);

/// Replaces some bytes by the text that they had before.
struct Undo<'a> {
    bytes: Range<usize>,
    text: &'a str,
    revision: usize,
}

/// The redline from some version to the newest one. It grows backwards, since versions store how to undo them.
struct Pieces<'a> {
    all: Vec<Piece<'a>>,
    deadline: Instant,
}

pub(super) fn redline(history: &History, names: &Names) -> Composed {
    let widened = vec![OnceCell::new(); history.steps.len()];
    let mut pieces = Pieces::of(&history.new);
    let mut revisions: Vec<_> = history.steps.iter().map(|step| step.revision.clone()).collect();
    let mut remaining = history.steps.len();
    let mut passed = 0;
    for (revision, step) in history.steps.iter().enumerate().rev() {
        passed += pieces.all.len();
        let Some(undo) = step.undo.as_ref().filter(|_| passed <= PASSED_MAX) else { break };
        let mut edits = Vec::new();
        for SignedSplice { splice: Splice { start, end, text }, by } in undo {
            revisions.extend(by.iter().map(|by| Revision {
                author: names.author(by),
                date: by.date.clone(),
                comment: None,
            }));
            let revision = if by.is_some() { revisions.len() - 1 } else { revision };
            edits.push(Undo { bytes: *start..*end, text, revision });
        }
        if let [only] = &mut edits[..] {
            pieces.widen(only, &widened[revision]);
        }
        if pieces.undo(&edits).is_none() {
            break;
        }
        remaining = revision;
    }
    let reached: String = pieces.old().collect();
    let mut note = None;
    if reached != history.old {
        let newest = revisions.get(remaining.saturating_sub(1));
        let date = newest.map(|it| it.date.clone()).unwrap_or_default();
        pieces.deadline = pieces.deadline.max(Instant::now() + TIME_LIMIT / 2);
        pieces.undo(&[Undo {
            bytes: 0..reached.len(),
            text: &history.old,
            revision: revisions.len(),
        }]);
        revisions.push(Revision { author: SEVERAL_AUTHORS.to_owned(), date, comment: None });
        note = Some(format!("the oldest changes are joined under the name {SEVERAL_AUTHORS}"));
    }
    Composed { redline: Redline::new(pieces.all, revisions), note }
}

impl<'a> Pieces<'a> {
    fn of(text: &'a str) -> Self {
        Self { all: vec![(text, Fate::Kept)], deadline: Instant::now() + TIME_LIMIT }
    }

    fn old(&self) -> impl Iterator<Item = &'a str> {
        self.all
            .iter()
            .filter(|(_, fate)| !matches!(fate, Fate::Inserted(_)))
            .map(|(text, _)| *text)
    }

    /// A replaced text is stored from its first difference to its last one, which may be inside of numbers of clauses.
    /// `store` keeps the longer text.
    fn widen(&self, edit: &mut Undo<'a>, store: &'a OnceCell<String>) {
        let Range { start, end } = edit.bytes;
        let [before, new, after] = [
            start.saturating_sub(CONTEXT_BYTES_MAX)..start,
            start..end,
            end..end + CONTEXT_BYTES_MAX,
        ]
        .map(|bytes| self.old_bytes(&bytes));
        if new.contains('\n') || edit.text.contains('\n') {
            let before = before.rsplit('\n').next().unwrap_or_default();
            let after = after.split_inclusive('\n').next().unwrap_or_default();
            edit.bytes = start - before.len()..end + after.len();
            edit.text = store.get_or_init(|| [before, edit.text, after].concat());
        }
    }

    /// The whole characters in a range of the old text.
    fn old_bytes(&self, bytes: &Range<usize>) -> String {
        let mut found = String::new();
        let mut position = 0;
        for text in self.old() {
            let start = text.ceil_char_boundary(bytes.start.saturating_sub(position));
            let end = text.floor_char_boundary(bytes.end.saturating_sub(position));
            found += text.get(start..end).unwrap_or_default();
            position += text.len();
        }
        found
    }

    /// Goes back by one version. `None`, and no change, if the edits do not fit the text.
    fn undo(&mut self, edits: &[Undo<'a>]) -> Option<()> {
        let narrow = self.narrowed(edits)?;
        let mut rest = Rest::of(&self.all);
        let mut all = Vec::with_capacity(self.all.len() + 3 * narrow.len());
        for Undo { bytes, text, revision } in narrow {
            rest.take(bytes.start, |piece| all.push(piece))?;
            all.extend((!text.is_empty()).then_some((text, Fate::Deleted(revision))));
            rest.take(bytes.end, |(text, fate)| match fate {
                Fate::Kept => all.push((text, Fate::Inserted(revision))),
                Fate::Inserted(_) => all.push((text, fate)),
                // A later version has deleted this insertion.
                Fate::Deleted(_) => {}
            })?;
        }
        all.extend(rest.pieces);
        self.all = all;
        Some(())
    }

    /// Reduces edits to the words that differ. Two of them with only a space between stay one.
    fn narrowed(&self, edits: &[Undo<'a>]) -> Option<Vec<Undo<'a>>> {
        let mut rest = Rest::of(&self.all);
        let mut narrow = Vec::new();
        for Undo { bytes, text, revision } in edits {
            let mut new = String::new();
            rest.take(bytes.start, drop)?;
            rest.take(bytes.end, |(text, fate)| {
                new.extend((!matches!(fate, Fate::Inserted(_))).then_some(text));
            })?;
            let mut hunks = hunks(text, &new, self.deadline);
            hunks.dedup_by(|next, last| {
                let is_near = text.get(last[0].end..next[0].start) == Some(" ");
                if is_near {
                    *last = [0, 1].map(|side| last[side].start..next[side].end);
                }
                is_near
            });
            narrow.extend(hunks.into_iter().map(|[old, new]| Undo {
                bytes: bytes.start + new.start..bytes.start + new.end,
                text: &text[old],
                revision: *revision,
            }));
        }
        Some(narrow)
    }
}

/// The pieces from a position in their old text on.
struct Rest<'a> {
    pieces: VecDeque<Piece<'a>>,
    position: usize,
}

impl<'a> Rest<'a> {
    fn of(pieces: &[Piece<'a>]) -> Self {
        Self { pieces: pieces.iter().copied().collect(), position: 0 }
    }

    /// Passes on the pieces up to a position.
    fn take(&mut self, end: usize, mut each: impl FnMut(Piece<'a>)) -> Option<()> {
        while self.position < end {
            let (mut text, fate) = self.pieces.pop_front()?;
            if !matches!(fate, Fate::Inserted(_)) {
                let (head, tail) = text.split_at_checked(text.len().min(end - self.position))?;
                if !tail.is_empty() {
                    self.pieces.push_front((tail, fate));
                }
                self.position += head.len();
                text = head;
            }
            each((text, fate));
        }
        (self.position == end).then_some(())
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::super::versions::Step;
    use super::*;

    /// A history in which each version replaces the whole text.
    fn history(texts: &[&str]) -> History {
        let step = |pair: &[&str]| Step {
            revision: Revision::default(),
            undo: Some(vec![
                Splice { start: 0, end: pair[1].len(), text: pair[0].to_owned() }.into(),
            ]),
        };
        let steps = texts.windows(2).map(step).collect();
        History { from: 1, old: texts[0].to_owned(), new: texts[texts.len() - 1].to_owned(), steps }
    }

    fn redline(history: &History) -> Composed {
        super::redline(history, &Names::default())
    }

    fn shown(history: &History) -> String {
        let show = |piece: formats::export::Piece| match piece.fate {
            Fate::Kept => piece.text,
            Fate::Deleted(by) => format!("[{by}-{}]", piece.text),
            Fate::Inserted(by) => format!("[{by}+{}]", piece.text),
        };
        redline(history).redline.pieces.into_iter().map(show).collect()
    }

    #[test]
    fn each_change_has_the_version_that_made_it() {
        let texts =
            ["pay in 30 days net", "pay in 45 days net", "pay in 60 days", "Pay in 60 days"];
        assert_eq!(shown(&history(&texts)), "[2-pay][2+Pay] in [0-30][1+60] days[1- net]");
    }

    #[test]
    fn a_change_that_was_taken_back_is_gone() {
        assert_eq!(shown(&history(&["in 30 days", "in 45 days", "in 30 days"])), "in 30 days");
    }

    #[test]
    fn an_edit_inside_of_a_word_covers_the_word() {
        let mut history = history(&["the Lessor pays", "the Lessee pays"]);
        history.steps[0].undo =
            Some(vec![Splice { start: 8, end: 10, text: "or".to_owned() }.into()]);
        assert_eq!(shown(&history), "the [0-Lessor][0+Lessee] pays");
    }

    #[test]
    fn an_inserted_clause_comes_with_its_own_number() {
        let mut history =
            history(&["1.1 Rent is due.\n1.2 Tax.", "1.1 Fees.\n1.2 Rent is now due.\n1.3 Tax."]);
        let text = "Rent is due.\n1.2".to_owned();
        history.steps[0].undo =
            Some(vec![Splice { start: 4, end: history.new.len() - 5, text }.into()]);
        let wanted = "[0+1.1 Fees.\n][0-1.1][0+1.2] Rent is [0+now ]due.\n[0-1.2][0+1.3] Tax.";
        assert_eq!(shown(&history), wanted);
    }

    #[test]
    fn versions_beyond_the_limit_are_joined_with_a_note() {
        let mut history = history(&["a, b, c", "x, b, c", "x, y, c", "x, y, z"]);
        history.steps[1].undo = None;
        assert_eq!(shown(&history), "[3-a][3+x], [3-b][3+y], [2-c][2+z]");
        assert!(redline(&history).note.is_some());
    }

    #[test]
    fn a_redline_has_the_first_and_the_last_text() {
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..1_000 {
            let texts = [0; 4].map(|_| -> String {
                let length = random.random_range(0..14);
                (0..length)
                    .map(|_| ["a", "ö", " ", "😀", "\n", "1. "][random.random_range(0..6)])
                    .collect()
            });
            let composed = redline(&history(&texts.each_ref().map(String::as_str)));
            let without = |is_absent: fn(Fate) -> bool| -> String {
                let pieces = composed.redline.pieces.iter();
                pieces.filter(|piece| !is_absent(piece.fate)).map(|piece| &*piece.text).collect()
            };
            assert_eq!(without(|fate| matches!(fate, Fate::Inserted(_))), texts[0]);
            assert_eq!(without(|fate| matches!(fate, Fate::Deleted(_))), texts[3]);
            assert_eq!(composed.note, None);
        }
    }
}
