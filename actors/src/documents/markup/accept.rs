//! Applies suggestions to a text, and counts its clauses anew.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use protocol::documents::markup::{Markup, Part, Signature, SignedSplice};
use protocol::documents::{Splice, TEXT_CHARS_MAX, Unit};
use structure::clauses;
use structure::diff::Hunk;
use structure::ranges::{Edits, moved};

use super::Misfit;
use super::follow::{follow_comment, follow_part, renumber};

const COUNT_TIME: Duration = Duration::from_secs(2);

/// A text with accepted suggestions.
#[derive(Debug)]
pub struct Accepted {
    pub text: String,
    pub undo: Vec<SignedSplice>,
}

/// The order of the parts in a text. Insertions at one place follow their ids, whichever is accepted first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    start: usize,
    end: usize,
    id: u32,
    part: usize,
}

impl Position {
    fn of(id: u32, (part, Part { anchor, .. }): (usize, &Part)) -> Self {
        Self { start: anchor.range.start, end: anchor.range.end, id, part }
    }
}

/// An accepted part.
struct Applied {
    hunk: Hunk,
    round: Option<u32>,
    by: Signature,
}

/// Those of some suggestions that overlap no earlier one.
#[must_use]
pub fn compatible(markup: &Markup, ids: &BTreeSet<u32>) -> BTreeSet<u32> {
    let mut taken = BTreeSet::<Position>::new();
    let mut chosen = BTreeSet::new();
    for suggestion in markup.suggestions.iter().filter(|it| ids.contains(&it.id)) {
        let own = suggestion.parts.iter().enumerate().map(|it| Position::of(suggestion.id, it));
        let fits = own.clone().all(|at| {
            taken.range(..at).next_back().is_none_or(|before| before.end <= at.start)
                && taken.range(at..).next().is_none_or(|after| at.end <= after.start)
                && taken.insert(at)
        });
        if fits {
            chosen.insert(suggestion.id);
        } else {
            own.for_each(|at| _ = taken.remove(&at));
        }
    }
    chosen
}

/// Applies suggestions as `version`, and moves all other marks. The clauses get the numbers that they have in `counted`.
pub fn accept(
    markup: &mut Markup,
    old: &str,
    ids: &BTreeSet<u32>,
    version: u64,
    counted: Option<&str>,
) -> Result<Accepted, Misfit> {
    if let Some(&id) = ids.difference(&compatible(markup, ids)).next() {
        return Err(Misfit::Suggestion(
            id,
            "changes the same words as another one: accept only one of them",
        ));
    }
    let mut parts = BTreeMap::new();
    for suggestion in markup.suggestions.iter().filter(|it| ids.contains(&it.id)) {
        for (index, part) in suggestion.parts.iter().enumerate() {
            parts.insert(Position::of(suggestion.id, (index, part)), (suggestion, part));
        }
        let round = markup.rounds.iter_mut().find(|it| Some(it.number) == suggestion.round());
        if let Some((round, source)) = round.zip(suggestion.source.as_ref()) {
            round.accepted.extend(source.changes.iter().map(|&change| (change, version)));
        }
    }
    let (middle, hunks) =
        replaced(old, parts.iter().map(|(at, (_, part))| (at.start..at.end, &*part.replacement)));
    let mut applied = BTreeMap::new();
    for ((at, (suggestion, _)), hunk) in parts.into_iter().zip(hunks.clone()) {
        applied.insert(at, Applied { hunk, round: suggestion.round(), by: suggestion.by.clone() });
    }
    let edges: BTreeSet<_> = hunks.iter().flat_map(|[_, to]| [to.start, to.end]).collect();
    follow_accepted(markup, &applied, &Edits::new(old, &middle, hunks), &middle);

    let numbers = counted.into_iter().flat_map(|counted| {
        let all = clauses::recounted(&middle, counted, Instant::now() + COUNT_TIME);
        all.into_iter().map(move |[from, to]| (from, &counted[to]))
    });
    // A number stays as it was typed if a suggestion has changed a part of it, or one of our own begins with it.
    let own = applied.values().filter(|it| it.round.is_none() && !it.hunk[1].is_empty());
    let typed: BTreeSet<_> = own.map(|it| it.hunk[1].start).collect();
    let is_uncut = |(number, _): &(Range<usize>, &str)| {
        edges.range(number.start + 1..).next().is_none_or(|&edge| number.end <= edge)
            && !number.is_empty()
            && !typed.contains(&number.start)
    };
    let (text, numbers) = replaced(&middle, numbers.filter(is_uncut));
    if Unit::Char.count(&text) > TEXT_CHARS_MAX {
        return Err(Misfit::TooLong);
    }
    renumber(markup, &numbers, &text);
    Ok(Accepted { undo: undo(old, applied.into_values().collect(), &numbers), text })
}

/// A text after replacements that are in order, and their places.
fn replaced<'a>(
    old: &str,
    all: impl Iterator<Item = (Range<usize>, &'a str)>,
) -> (String, Vec<Hunk>) {
    let mut new = String::new();
    let mut hunks = Vec::new();
    let mut done = 0;
    for (range, words) in all {
        new.extend([&old[done..range.start], words]);
        done = range.end;
        hunks.push([range, new.len() - words.len()..new.len()]);
    }
    (new + &old[done..], hunks)
}

/// The changes of one round belong together, so none outdates its neighbour.
fn follow_accepted(
    markup: &mut Markup,
    applied: &BTreeMap<Position, Applied>,
    edits: &Edits<'_>,
    new: &str,
) {
    for suggestion in &mut markup.suggestions {
        let round = suggestion.round();
        let is_sibling = |other: &Applied| round.is_some() && other.round == round;
        for (index, part) in suggestion.parts.iter_mut().enumerate() {
            let at = Position::of(suggestion.id, (index, part));
            let before = applied.range(..at).next_back().map(|(_, it)| it);
            let after = applied.range(at..).next().map(|(_, it)| it);
            let is_free = before
                .is_none_or(|it| it.hunk[0].end + usize::from(!is_sibling(it)) <= at.start)
                && after.is_none_or(|it| at.end + usize::from(!is_sibling(it)) <= it.hunk[0].start);
            if let Some(own) = applied.get(&at) {
                part.anchor.range = own.hunk[1].clone();
                part.anchor.is_gone = true;
            } else if is_free {
                let start =
                    before.map_or(at.start, |it| it.hunk[1].end + at.start - it.hunk[0].end);
                part.anchor.range = start..start + at.end - at.start;
            } else {
                follow_part(part, edits);
            }
        }
    }
    for comment in &mut markup.comments {
        follow_comment(comment, edits, new);
    }
}

/// The splices that undo the parts and the new numbers. Where the two overlap, they are one splice.
fn undo(old: &str, applied: Vec<Applied>, numbers: &[Hunk]) -> Vec<SignedSplice> {
    let backwards: Vec<Hunk> =
        applied.iter().map(|it| [it.hunk[1].clone(), it.hunk[0].clone()]).collect();
    let counts = numbers.iter().map(|[from, to]| ([moved(&backwards, from), to.clone()], None));
    let parts = applied
        .into_iter()
        .map(|Applied { hunk: [from, to], by, .. }| ([from, moved(numbers, &to)], Some(by)));
    let mut all: Vec<(Hunk, Option<Signature>)> = parts.chain(counts).collect();
    all.sort_by_key(|([from, to], _)| (to.start, to.end, from.start));
    all.dedup_by(|(next, by), (last, first_by)| {
        let overlaps = next[1].start < last[1].end;
        if overlaps {
            *last =
                [0, 1].map(|it| last[it].start.min(next[it].start)..last[it].end.max(next[it].end));
            *first_by = first_by.take().or_else(|| by.take());
        }
        overlaps
    });
    let signed = |([from, to], by): (Hunk, _)| SignedSplice {
        splice: Splice { start: to.start, end: to.end, text: old[from].to_owned() },
        by,
    };
    all.into_iter().map(signed).collect()
}
