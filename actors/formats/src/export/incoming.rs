//! Reads the other side's file as changes to our text. Invariant: the changes come from a comparison, and their marks
//! only say who made them, so an edit without tracking can neither hide nor pass as tracked.

mod attribution;
mod base;
mod edits;
mod places;
mod proposals;
mod reading;
mod unseen;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use structure::clauses;

use self::base::Base;
use self::edits::{Cause, Edits};
pub(super) use self::places::is_spacing;
use self::proposals::Differences;
use self::reading::{Marked, Reading, Stretch};
use super::compare::{self, Change, Credits};
use super::original::Original;
use super::pack::FORMAT;
use super::{Part, Receive, Received, Thread, Unfit, basis, check, comments, references, resolve};
use crate::docx::trace::Trace;
use crate::error::ReadError;

const NOTES_MAX: usize = 50;
const NOTE_CHARS_MAX: usize = 300;
const QUOTE_BYTES_MAX: usize = 40;
/// Time for one comparison of texts. After it the result is coarser, and more counts as untracked.
const COMPARISON_TIME: Duration = Duration::from_secs(3);

/// The changes and comments of their file, which follows ours in `files`. Like the other functions here, it has no
/// limits on memory and time: files of users go through a [`Parser`](crate::process::Parser).
pub fn receive(files: &[u8], request: &Receive) -> Result<Received, ReadError> {
    let (ours, theirs) = files
        .split_at_checked(request.ours.bytes)
        .ok_or_else(|| ReadError::damaged(FORMAT, "the file is incomplete"))?;
    let mut notes = Vec::new();
    let threads = comments::read(theirs).unwrap_or_else(|unfit| {
        notes.push(format!("the comments of their file cannot be read: {unfit}"));
        Vec::new()
    });
    let mut received = Received { threads, notes, ..Received::default() };
    if let Err(unfit) = compare_files(ours, theirs, request, &mut received) {
        let note = format!(
            "only the texts were compared, so accepted changes lack their formatting: {unfit}"
        );
        received.notes.insert(0, note);
        compare_texts(&request.text, theirs, &mut received)?;
    }
    bound(&mut received.notes);
    Ok(received)
}

/// The text of a [`Received::comparison`] with these changes accepted and all others rejected.
pub fn settled_text(comparison: &[u8], accepted: &BTreeSet<u32>) -> Result<String, ReadError> {
    check::text(&compare::settle(comparison, accepted).map_err(unreadable)?, &mut Trace::default())
}

/// The edits of our text that a file with tracked changes does not mark. A file without any hides nothing.
pub fn untracked(our_text: &str, theirs: &[u8]) -> Result<Vec<Part>, ReadError> {
    let original = Original::read(theirs).map_err(unreadable)?;
    let marked = Marked::new(&original);
    if marked.marks.is_empty() {
        return Ok(Vec::new());
    }
    let Base { reading, mut hunks, .. } =
        Base::find(our_text, &marked, deadline()).map_err(unreadable)?;
    hunks.retain(|hunk| edits::cause(our_text, &reading, hunk) == Cause::Untracked);
    Ok(hunks
        .into_iter()
        .map(|[range, new]| Part { range, replacement: reading.text[new].to_owned() })
        .collect())
}

/// The authors and dates of the differences between our text and the text of their file with its changes accepted.
pub(super) fn credits(our_text: &str, theirs: &[u8]) -> Result<Credits, Unfit> {
    let original = Original::read(theirs)?;
    let text = match resolve::accepted(&original)? {
        Some(accepted) => check::text(&accepted, &mut Trace::default())?,
        None => original.text.clone(),
    };
    Ok(Edits::find(our_text, &Marked::new(&original), &text)?.credits([our_text, &text]))
}

/// If it fails, it has only added notes.
fn compare_files(
    ours: &[u8],
    theirs: &[u8],
    request: &Receive,
    received: &mut Received,
) -> Result<(), Unfit> {
    let ours = basis::materialize(ours, &request.ours, &request.text)?;
    let old = Original::read(&ours.bytes)?;
    let marked = Original::read(theirs)?;
    let accepted = resolve::accepted(&marked)?;
    let new = Original::read(accepted.as_deref().unwrap_or(theirs))?;
    received.notes.extend(unseen::notes(&old, &new).unwrap_or_else(|unfit| {
        vec![format!("links, fields, pictures and hidden text were not compared: {unfit}")]
    }));
    received.notes.extend(references::note(old.file, new.file));
    let edits = Edits::find(&old.text, &Marked::new(&marked), &new.text)?;
    let compared = compare::compare(old.file, new.file, &edits.credits([&old.text, &new.text]))?;
    let mut reading = Marked::new(&new).accepted()?;
    let [_, margins_start] = compared.margins_start;
    reading.stretches.retain(|it| it.bytes.end <= margins_start);
    reading.text = compared.text;
    let textless = textless_notes(&old.text, &reading.text, &compared.changes);
    let differences =
        Differences::of_files(&old.text, &reading, compared.changes, compared.margins_start)
            .ok_or(Unfit::Unusual)?;
    let to_text = clauses::hunks(&old.text, &request.text, deadline());
    realign(&mut received.threads, &marked.text, &reading.text);
    differences.place(&mut received.threads, &to_text);
    received.changes = differences.proposals(&edits, &to_text);
    received.comparison = compared.bytes;
    received.notes.extend(textless.into_iter().chain(compared.notes));
    Ok(())
}

fn compare_texts(ours: &str, theirs: &[u8], received: &mut Received) -> Result<(), ReadError> {
    let traced = Original::read(theirs).and_then(|original| {
        let marked = Marked::new(&original);
        Ok((marked.accepted()?, Edits::find(ours, &marked, &original.text)?))
    });
    let (reading, edits) = match traced {
        Ok(traced) => traced,
        Err(unfit) => {
            let note = format!(
                "all changes count as untracked, and links and hidden text may differ: {unfit}"
            );
            received.notes.insert(1, note);
            let text = check::text(theirs, &mut Trace::default())?;
            let whole = Stretch { bytes: 0..text.len(), source: None, marks: Vec::new() };
            (Reading { text, stretches: vec![whole] }, Edits::default())
        }
    };
    let differences = Differences::of_texts(ours, &reading);
    differences.place(&mut received.threads, &[]);
    received.changes = differences.proposals(&edits, &[]);
    Ok(())
}

/// Names the changes that cannot become proposals, because a proposal replaces text.
fn textless_notes(old: &str, new: &str, changes: &[Change]) -> Vec<String> {
    let is_textless = |change: &&Change| {
        change.parts.iter().all(|[from, to]| old.get(from.clone()) == new.get(to.clone()))
    };
    let note = |change: &Change| {
        let before = old.get(..change.parts.first()?[0].start)?.trim_end();
        let start = before.ceil_char_boundary(before.len().saturating_sub(QUOTE_BYTES_MAX));
        let words = before[start..].lines().next_back();
        let place =
            words.map_or_else(|| "at the beginning".to_owned(), |it| format!("after {it:?}"));
        Some(format!(
            "no suggestion has their change of a picture, a section break or a list {place}"
        ))
    };
    changes.iter().filter(is_textless).filter_map(note).collect()
}

/// Accepting the changes of a file can leave other empty lines than reading over them.
fn realign(threads: &mut [Thread], read: &str, accepted: &str) {
    let hunks = clauses::hunks(read, accepted, deadline());
    threads.iter_mut().for_each(|thread| thread.range = places::mapped(&hunks, &thread.range));
}

fn bound(notes: &mut Vec<String>) {
    if notes.len() > NOTES_MAX {
        let more = notes.drain(NOTES_MAX - 1..).count();
        notes.push(format!("{more} more differences are not listed"));
    }
    notes.iter_mut().for_each(|note| *note = note.chars().take(NOTE_CHARS_MAX).collect());
}

fn deadline() -> Instant {
    Instant::now() + COMPARISON_TIME
}

fn unreadable(unfit: Unfit) -> ReadError {
    if let Unfit::Damaged(error) = unfit { error } else { ReadError::damaged(FORMAT, unfit) }
}
