//! Turns the changes between the texts of two files into proposals on the text of a version. Invariant: the parts do
//! not overlap, and insertions at one place are in the order of their proposals.

use std::ops::Range;

use structure::clauses;
use structure::diff::Hunk;

use super::deadline;
use super::edits::Edits;
use super::places::{is_spacing, mapped, reversed, widened};
use super::reading::{Reading, UNTRACKED};
use crate::export::compare::Change;
use crate::export::{Part, Proposal, Thread};

/// The differences between the text of our file and theirs.
pub(super) struct Differences<'a> {
    old: &'a str,
    new: &'a Reading,
    margins_start: [usize; 2],
    /// Without parts and authors.
    proposals: Vec<Proposal>,
    /// In the order of the text.
    pieces: Vec<Piece>,
}

struct Piece {
    hunk: Hunk,
    proposal: usize,
}

/// The old text with all pieces applied.
struct Applied {
    text: String,
    /// From this text to the old one.
    hunks: Vec<Hunk>,
}

impl<'a> Differences<'a> {
    pub(super) fn of_texts(old: &'a str, new: &'a Reading) -> Self {
        let margins_start = [old.len(), new.text.len()];
        let mut all = Self { old, new, margins_start, proposals: Vec::new(), pieces: Vec::new() };
        changed(old, new).into_iter().for_each(|hunk| all.push(Proposal::default(), vec![hunk]));
        all
    }

    /// Adds the differences that Word cannot track, such as those in a chart. `None` if the changes contradict the texts.
    pub(super) fn of_files(
        old: &'a str,
        new: &'a Reading,
        changes: Vec<Change>,
        margins_start: [usize; 2],
    ) -> Option<Self> {
        let mut all = Self { old, new, margins_start, proposals: Vec::new(), pieces: Vec::new() };
        for Change { id, is_move, mut parts, .. } in changes {
            parts.retain(|[from, to]| old.get(from.clone()) != new.text.get(to.clone()));
            all.push(Proposal { ids: vec![id], is_move, ..Proposal::default() }, parts);
        }
        all.sort();
        let missed = |applied: Applied| {
            let hunks = remaining(&applied.text, new).into_iter();
            hunks
                .map(move |[from, to]| [mapped(&applied.hunks, &from), to])
                .filter(|[from, to]| from.start < margins_start[0] || to.start < margins_start[1])
        };
        for hunk in missed(all.applied()?) {
            all.push(Proposal::default(), vec![hunk]);
        }
        all.sort();
        missed(all.applied()?).next().is_none().then_some(all)
    }

    /// `to_text` leads from the old text to that of the version.
    pub(super) fn proposals(mut self, edits: &Edits, to_text: &[Hunk]) -> Vec<Proposal> {
        self.attribute(edits);
        let places = self.join(to_text);
        let mut order = Vec::new();
        for pieces in places {
            let pieces = &self.pieces[pieces];
            let part = self.part(pieces, to_text);
            let parts = &mut self.proposals[pieces[0].proposal].parts;
            order.extend(parts.is_empty().then_some(pieces[0].proposal));
            parts.push(part);
        }
        order.into_iter().map(|index| std::mem::take(&mut self.proposals[index])).collect()
    }

    /// Moves threads from their text to that of the version. New words lead to the words that they replace.
    pub(super) fn place(&self, threads: &mut [Thread], to_text: &[Hunk]) {
        let Some(applied) = self.applied() else { return };
        let to_applied = reversed(&clauses::hunks(&applied.text, &self.new.text, deadline()));
        for Thread { range, .. } in threads {
            *range = mapped(to_text, &mapped(&applied.hunks, &mapped(&to_applied, range)));
        }
    }

    fn push(&mut self, proposal: Proposal, hunks: Vec<Hunk>) {
        self.pieces
            .extend(hunks.into_iter().map(|hunk| Piece { hunk, proposal: self.proposals.len() }));
        self.proposals.push(proposal);
    }

    fn sort(&mut self) {
        self.pieces.sort_by_key(|Piece { hunk: [old, new], .. }| [old.start, old.end, new.start]);
    }

    fn applied(&self) -> Option<Applied> {
        let mut text = String::new();
        let mut hunks = Vec::new();
        let mut done = 0;
        for Piece { hunk: [old, new], .. } in &self.pieces {
            text += self.old.get(done..old.start)?;
            hunks.push([text.len()..text.len() + new.len(), old.clone()]);
            text += self.new.text.get(new.clone())?;
            done = old.end;
        }
        Some(Applied { text: text + self.old.get(done..)?, hunks })
    }

    fn attribute(&mut self, edits: &Edits) {
        let hunks: Vec<_> = self.pieces.iter().map(|piece| piece.hunk.clone()).collect();
        for (piece, revision) in
            self.pieces.iter().zip(edits.revisions_of(&hunks, self.margins_start))
        {
            let proposal = &mut self.proposals[piece.proposal];
            if revision == UNTRACKED {
                disown(proposal);
            } else if !proposal.is_untracked && proposal.author.is_empty() {
                proposal.author.clone_from(&edits.revisions[revision].author);
                proposal.date.clone_from(&edits.revisions[revision].date);
            }
        }
    }

    /// The pieces of each part. Proposals that cannot be applied apart become one.
    fn join(&mut self, to_text: &[Hunk]) -> Vec<Range<usize>> {
        let mut places: Vec<Range<usize>> = Vec::new();
        let mut is_begun = vec![false; self.proposals.len()];
        let mut before = 0..0;
        for index in 0..self.pieces.len() {
            let proposal = self.pieces[index].proposal;
            let range = mapped(to_text, &self.pieces[index].hunk[0]);
            let is_late = std::mem::replace(&mut is_begun[proposal], true) && range == before;
            let is_joined = range.start < before.end || is_late || self.continues_phrase(index);
            match places.last_mut().filter(|_| is_joined) {
                Some(last) => {
                    last.end = index + 1;
                    self.merge(proposal, self.pieces[index - 1].proposal);
                }
                None => places.push(index..index + 1),
            }
            before = range;
        }
        places
    }

    /// Whether a piece and the one before it replace one phrase, whoever made them. Accepting `10` without the
    /// removal of `300` would give `30010`.
    fn continues_phrase(&self, index: usize) -> bool {
        let [.., last, next] = &self.pieces[..=index] else { return false };
        let is_inline = |Piece { hunk: [old, new], .. }: &Piece| {
            !self.old[old.clone()].contains('\n') && !self.new.text[new.clone()].contains('\n')
        };
        let is_untracked = |piece: &Piece| self.proposals[piece.proposal].is_untracked;
        let is_number = |piece: &Piece| self.new.is_counted(&piece.hunk[1]);
        let are_apart =
            is_number(last) || is_number(next) || self.adds_words(last) && self.adds_words(next);
        last.hunk[0].end == next.hunk[0].start
            && is_inline(last)
            && is_inline(next)
            && (last.proposal == next.proposal
                || is_untracked(last) != is_untracked(next)
                || !are_apart)
    }

    /// Whether a piece only inserts whole words, with the space that they need.
    fn adds_words(&self, Piece { hunk: [old, new], .. }: &Piece) -> bool {
        let words = &self.new.text[new.clone()];
        let (before, after) = self.old.split_at(old.start);
        old.is_empty()
            && (words.starts_with(' ') && !after.starts_with(char::is_alphanumeric)
                || words.ends_with(' ') && !before.ends_with(char::is_alphanumeric))
    }

    fn merge(&mut self, from: usize, into: usize) {
        if from == into {
            return;
        }
        let merged = std::mem::take(&mut self.proposals[from]);
        let proposal = &mut self.proposals[into];
        proposal.ids.extend(merged.ids);
        proposal.is_move &= merged.is_move;
        if merged.is_untracked {
            disown(proposal);
        } else if !proposal.is_untracked && merged.date >= proposal.date {
            proposal.author = merged.author;
            proposal.date = merged.date;
        }
        self.pieces.iter_mut().filter(|it| it.proposal == from).for_each(|it| it.proposal = into);
    }

    fn part(&self, pieces: &[Piece], to_text: &[Hunk]) -> Part {
        let whole =
            widened(to_text, &(pieces[0].hunk[0].start..pieces[pieces.len() - 1].hunk[0].end));
        let mut replacement = String::new();
        let mut done = whole.start;
        for Piece { hunk: [old, new], .. } in pieces {
            replacement.extend([&self.old[done..old.start], &self.new.text[new.clone()]]);
            done = old.end;
        }
        Part {
            range: mapped(to_text, &whole),
            replacement: replacement + &self.old[done..whole.end],
        }
    }
}

fn disown(proposal: &mut Proposal) {
    proposal.is_untracked = true;
    proposal.author.clear();
    proposal.date.clear();
}

/// The differences that a comparison of files has left. It has seen every number that Word counts.
fn remaining(applied: &str, new: &Reading) -> Vec<Hunk> {
    let mut hunks = changed(applied, new);
    if !hunks.is_empty() {
        let numbers = clauses::relabelled(applied, &new.text, deadline());
        hunks.retain(|hunk| !(new.is_counted(&hunk[1]) && numbers.contains(hunk)));
    }
    hunks
}

/// The differences of two texts, without spacing and renumbering. A typed number counts, because it may be an amount.
fn changed(old: &str, new: &Reading) -> Vec<Hunk> {
    let mut hunks = clauses::changes(old, &new.text, deadline());
    let numbers = clauses::renumbered(old, &new.text, deadline());
    hunks.extend(numbers.into_iter().filter(|[_, number]| !new.is_counted(number)));
    hunks.sort_by_key(|[old, new]| [old.start, old.end, new.start]);
    // A phrase is one change, and spacing beside a hunk may separate the words or lines of that one.
    let is_blank = |[from, to]: &Hunk| {
        old[from.clone()].trim().is_empty() && new.text[to.clone()].trim().is_empty()
    };
    hunks.dedup_by(|next, last| {
        let gap = old.get(last[0].end..next[0].start).unwrap_or_default();
        let is_joined = gap == " " || gap.trim().is_empty() && (is_blank(last) || is_blank(next));
        if is_joined {
            *last = [0, 1].map(|side| last[side].start..next[side].end);
        }
        is_joined
    });
    hunks.retain(|[from, to]| !is_spacing(old, from, &new.text[to.clone()]));
    hunks
}
