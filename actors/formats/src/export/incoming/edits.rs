//! The edits that lead from our text to theirs, as they were made. Invariant: each difference between our text and the
//! [`Base`] is an edit of its own, whatever marks are around it.

use std::collections::HashMap;
use std::ops::Range;

use structure::clauses;
use structure::diff::Hunk;

use super::base::Base;
use super::deadline;
use super::places::{is_spacing, mapped, reversed};
use super::reading::{Action, Mark, Marked, Reading};
use crate::export::{Revision, Unfit};

/// A longer word at the beginning of a line is no number of a clause.
const NUMBER_BYTES_MAX: usize = 12;

#[derive(Default)]
pub(super) struct Edits {
    pub(super) all: Vec<Edit>,
    pub(super) revisions: Vec<Revision>,
}

pub(super) struct Edit {
    /// In our text and in their accepted text.
    pub(super) hunk: Hunk,
    pub(super) cause: Cause,
}

/// Of two edits that are equally near to a change, the one with the lesser cause explains it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Untracked,
    Tracked(usize),
    /// White space or a counted number. It is not tracked, and casts no doubt on its neighbours.
    Layout,
}

impl Edits {
    /// `theirs` is the text of the marked file after its changes were accepted.
    pub(super) fn find(ours: &str, marked: &Marked<'_>, theirs: &str) -> Result<Self, Unfit> {
        let base = Base::find(ours, marked, deadline())?;
        let accepted = marked.accepted()?;
        let to_ours = reversed(&base.hunks);
        let gaps = gaps(&base.reading, &accepted);
        let mut all = Vec::new();
        for hunk @ [old, new] in &base.hunks {
            all.push(Edit {
                hunk: [old.clone(), mapped(&gaps, new)],
                cause: cause(ours, &base.reading, hunk),
            });
        }
        for [old, new] in &gaps {
            let is_deletion = |mark: &Mark| mark.action == Action::Delete;
            for (bytes, cause) in marked_ranges(&base.reading, old, &is_deletion) {
                all.push(Edit { hunk: [mapped(&to_ours, &bytes), new.start..new.start], cause });
            }
            let is_insertion = |mark: &Mark| mark.action == Action::Insert && !base.shows(mark);
            let end = mapped(&to_ours, old).end;
            for (bytes, cause) in marked_ranges(&accepted, new, &is_insertion) {
                all.push(Edit { hunk: [end..end, bytes], cause });
            }
        }
        let to_theirs = clauses::hunks(&accepted.text, theirs, deadline());
        all.iter_mut().for_each(|edit| edit.hunk[1] = mapped(&to_theirs, &edit.hunk[1]));
        Ok(Self { all, revisions: marked.revisions.clone() })
    }
}

/// The cause of a difference between our text and the base.
pub(super) fn cause(ours: &str, base: &Reading, [old, new]: &Hunk) -> Cause {
    let removed = &ours[old.clone()];
    let added = &base.text[new.clone()];
    let around = new.start.saturating_sub(1)..new.end + 1;
    let tracked = |range, action| base.within(range).find_map(|it| it.revision(action));
    let is_number =
        removed.len() <= NUMBER_BYTES_MAX && !removed.trim().contains(char::is_whitespace);
    let is_first = old.start == 0 || ours[..old.start].ends_with(['\n', '\t']);
    let is_word = removed.trim().len() > 1 && removed.trim().chars().all(char::is_alphabetic);
    let next = new.start..new.end + 1;
    if is_number && !is_word && (base.is_counted(new) || is_first && new.is_empty()) {
        if let Some(revision) = tracked(&next, Action::Number) {
            return Cause::Tracked(revision);
        }
        if !new.is_empty() && !old.is_empty() {
            return Cause::Layout;
        }
    }
    if is_spacing(ours, old, added) {
        return Cause::Layout;
    }
    let is_strike = removed.replace("~~", "") == added.replace("~~", "");
    tracked(&around, Action::Format).filter(|_| is_strike).map_or(Cause::Untracked, Cause::Tracked)
}

/// The hunks between two readings of one file. Text is matched by its element, so repeated words cannot mislead.
fn gaps(old: &Reading, new: &Reading) -> Vec<Hunk> {
    let places: HashMap<_, _> =
        new.stretches.iter().filter_map(|it| Some((it.source?, &it.bytes))).collect();
    let mut gaps = Vec::new();
    let mut done = [0, 0];
    for stretch in old.stretches.iter().filter(|it| !it.bytes.is_empty()) {
        let Some(&place) = stretch.source.and_then(|source| places.get(&source)) else { continue };
        if place.start >= done[1] && old.text[stretch.bytes.clone()] == new.text[place.clone()] {
            gaps.push([done[0]..stretch.bytes.start, done[1]..place.start]);
            done = [stretch.bytes.end, place.end];
        }
    }
    gaps.push([done[0]..old.text.len(), done[1]..new.text.len()]);
    gaps.retain(|gap| !gap.iter().all(Range::is_empty));
    gaps
}

fn marked_ranges(
    reading: &Reading,
    gap: &Range<usize>,
    counts: &dyn Fn(&Mark) -> bool,
) -> Vec<(Range<usize>, Cause)> {
    let mut ranges: Vec<(Range<usize>, Cause)> = Vec::new();
    for stretch in reading.within(gap) {
        let Some(mark) = stretch.marks.iter().find(|mark| counts(mark)) else { continue };
        let cause = Cause::Tracked(mark.revision);
        match ranges.last_mut() {
            Some((last, same)) if *same == cause && last.end == stretch.bytes.start => {
                last.end = stretch.bytes.end;
            }
            Some(_) | None => ranges.push((stretch.bytes.clone(), cause)),
        }
    }
    ranges
}
