//! Exports a redline whose texts have a file each: compares the files, and credits each change to its author.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use structure::clauses::{self, Alignment};

use super::basis::{TIME_LIMIT, materialize};
use super::compare::{Credits, compare};
use super::redline::{Fate, Redline, Revision, Side};
use super::{Basis, Exported, Unfit, check, formatted, incoming, references};
use crate::docx::trace::Trace;

/// Bytes of a text, and the index of the revision that changed them.
type Credit = (Range<usize>, usize);

/// A file of the request.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) file: &'a [u8],
    pub(super) basis: &'a Basis,
}

/// The texts of the two files that are compared.
struct Texts {
    old: String,
    new: String,
}

/// The result has no comments.
pub(super) fn write(
    old: Source<'_>,
    new: Source<'_>,
    redline: &Redline,
) -> Result<Exported, Unfit> {
    let ours = materialize(old.file, old.basis, &redline.text(Side::Old))?;
    let mut theirs = materialize(new.file, new.basis, &redline.text(Side::New))?;
    // The comparison shows those changes again.
    theirs.notes.retain(|note| note != formatted::ACCEPTED);
    let texts = Texts { old: text(&ours.bytes)?, new: text(&theirs.bytes)? };
    let mut credits = of_redline(redline, &texts);
    let tracked = if new.basis.accepted.is_none() { of_file(new.file, &texts)? } else { None };
    let has_tracked = tracked.is_some();
    if let Some(tracked) = tracked {
        prefer(&mut credits, tracked);
    }
    let compared = compare(&ours.bytes, &theirs.bytes, &credits)?;
    let mut notes = compared.notes;
    for note in ours.notes.into_iter().chain(theirs.notes) {
        if !notes.contains(&note) {
            notes.push(note);
        }
    }
    notes.extend(references::note(&ours.bytes, &theirs.bytes));
    let untracked =
        compared.changes.iter().filter(|it| it.revisions.contains(&credits.otherwise)).count();
    if has_tracked && untracked > 0 {
        notes.push(format!(
            "the newer file has untracked edits beside its tracked changes (places: {untracked})"
        ));
    }
    let formatting = compared.formatting.max(ours.formatting).max(theirs.formatting);
    Ok(Exported { bytes: compared.bytes, formatting, notes })
}

fn text(file: &[u8]) -> Result<String, Unfit> {
    Ok(check::text(file, &mut Trace::default())?)
}

fn of_redline(redline: &Redline, texts: &Texts) -> Credits {
    let deleted = changed(redline, Side::Old, &texts.old);
    let inserted = changed(redline, Side::New, &texts.new);
    let mut revisions = redline.revisions.clone();
    revisions.resize_with(revisions.len().max(1), Revision::default);
    let otherwise = largest(deleted.iter().chain(&inserted)).unwrap_or(revisions.len() - 1);
    Credits { revisions, deleted, inserted, otherwise }
}

/// The changes of one side of a redline, in the text of its file.
fn changed(redline: &Redline, side: Side, text: &str) -> Vec<Credit> {
    let alignment = Alignment::new(&redline.text(side), text);
    let mut credits = Vec::new();
    let mut at = 0;
    for piece in redline.pieces.iter().filter(|piece| piece.fate.is_in(side)) {
        if let Fate::Deleted(revision) | Fate::Inserted(revision) = piece.fate {
            credits.push((alignment.map(at..at + piece.text.len()), revision));
        }
        at += piece.text.len();
    }
    credits
}

/// The tracked changes of an uploaded file, if it has any.
fn of_file(file: &[u8], texts: &Texts) -> Result<Option<Credits>, Unfit> {
    let mut credits = incoming::credits(&texts.old, file)?;
    let Credits { revisions, deleted, inserted, .. } = &mut credits;
    if revisions.iter().all(|revision| revision.author.is_empty()) {
        return Ok(None);
    }
    for side in [&mut *deleted, &mut *inserted] {
        side.retain(|(_, revision)| !revisions[*revision].author.is_empty());
        side.sort_by_key(|(bytes, _)| bytes.start);
    }
    let uploaded = text(file)?;
    let alignment = Alignment::new(&uploaded, &texts.new);
    inserted.iter_mut().for_each(|(bytes, _)| *bytes = alignment.map(bytes.clone()));
    // Words that a later version wrote into their insertion are not theirs.
    let later = clauses::hunks(&uploaded, &texts.new, Instant::now() + TIME_LIMIT);
    *inserted = outside(inserted, &later.into_iter().map(|[_, new]| new).collect::<Vec<_>>());
    Ok(Some(credits))
}

/// Lets the tracked changes of a file take precedence. The revision that brought the file is the one that made the same
/// changes; it becomes `otherwise`, and so stands for the untracked edits.
fn prefer(credits: &mut Credits, tracked: Credits) {
    let shared = overlapping(&credits.deleted, &tracked.deleted)
        .chain(overlapping(&credits.inserted, &tracked.inserted));
    let upload = largest(shared).unwrap_or(credits.otherwise);
    let first = credits.revisions.len();
    for (ours, theirs) in
        [(&mut credits.deleted, tracked.deleted), (&mut credits.inserted, tracked.inserted)]
    {
        ours.retain(|(_, revision)| *revision != upload);
        *ours = outside(ours, &theirs.iter().map(|(bytes, _)| bytes.clone()).collect::<Vec<_>>());
        ours.extend(theirs.into_iter().map(|(bytes, revision)| (bytes, first + revision)));
        ours.sort_by_key(|(bytes, _)| bytes.start);
    }
    credits.revisions.extend(tracked.revisions);
    credits.otherwise = upload;
}

fn overlapping<'a>(
    credits: &'a [Credit],
    sorted: &'a [Credit],
) -> impl Iterator<Item = &'a Credit> {
    credits.iter().filter(|(bytes, _)| {
        let next = sorted.get(sorted.partition_point(|(other, _)| other.end <= bytes.start));
        next.is_some_and(|(other, _)| other.start < bytes.end)
    })
}

/// The parts of some credits that lie in none of the sorted holes.
fn outside(credits: &[Credit], holes: &[Range<usize>]) -> Vec<Credit> {
    let mut rest = Vec::new();
    for (bytes, revision) in credits {
        let mut start = bytes.start;
        let later = &holes[holes.partition_point(|hole| hole.end <= start)..];
        for hole in later.iter().take_while(|hole| hole.start < bytes.end) {
            rest.push((start..hole.start, *revision));
            start = hole.end;
        }
        rest.push((start..bytes.end, *revision));
    }
    rest.retain(|(bytes, _)| !bytes.is_empty());
    rest
}

/// The revision with the most bytes.
fn largest<'a>(credits: impl Iterator<Item = &'a Credit>) -> Option<usize> {
    let mut sums = BTreeMap::<usize, usize>::new();
    credits.for_each(|(bytes, revision)| *sums.entry(*revision).or_default() += bytes.len());
    sums.into_iter().max_by_key(|(_, sum)| *sum).map(|(revision, _)| revision)
}
