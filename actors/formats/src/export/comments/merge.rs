//! Chooses the comments of an export among those of its request, its files and its revisions.

use std::collections::HashMap;
use std::ops::Range;

use structure::clauses::Alignment;

use super::read::{linked_tree, threads};
use super::write::replace;
use crate::export::original::Original;
use crate::export::redline::{Fate, Redline, Side};
use crate::export::{Comments, Export, Exported, Message, Thread, Unfit};

/// The comments that an export adds. Their ranges are in `text`.
pub(in crate::export) struct Selection {
    text: String,
    given: Vec<Thread>,
    of_revisions: Vec<Thread>,
    comments: Comments,
}

impl Selection {
    /// Takes the comments out of an export. `None` if those of its revisions only join those of its one file, which
    /// then stay byte for byte.
    pub(in crate::export) fn take(export: &mut Export) -> Option<Self> {
        if export.comments == Comments::All && export.threads.is_empty() && export.new.is_none() {
            return None;
        }
        Some(Self {
            text: export.redline.text(Side::New),
            given: std::mem::take(&mut export.threads),
            of_revisions: take_from_revisions(&mut export.redline),
            comments: export.comments,
        })
    }

    /// Replaces the comments of an export. `files` have further ones, the newest file first.
    pub(in crate::export) fn write(
        &self,
        mut exported: Exported,
        files: &[&[u8]],
    ) -> Result<Exported, Unfit> {
        let target = Original::read(&exported.bytes)?;
        let mut all = mapped(self.given.clone(), &self.text, &target.text);
        if self.comments == Comments::All {
            for file in files.iter().filter(|file| !file.is_empty()) {
                let source = Original::read(file)?;
                join(&mut all, mapped(threads(&source)?, &source.text, &target.text));
            }
            join(&mut all, threads(&target)?);
            exported.notes.extend(note(messages(&all) - messages(&self.given)));
            join(&mut all, mapped(self.of_revisions.clone(), &self.text, &target.text));
        }
        drop(target);
        all.sort_by_key(|thread| thread.range.start);
        exported.bytes = replace(&exported.bytes, &all)?;
        Ok(exported)
    }
}

/// The note for an export that copies the comments of a file. Those without an anchor leave with it too.
pub(in crate::export) fn note_on_copies(file: &[u8]) -> Result<Option<String>, Unfit> {
    let tree = linked_tree(&Original::read(file)?, "comments")?;
    Ok(tree.and_then(|tree| note(tree.top().all("comment").count())))
}

fn messages(threads: &[Thread]) -> usize {
    threads.iter().map(|thread| thread.messages.len()).sum()
}

fn note(count: usize) -> Option<String> {
    (count > 0)
        .then(|| format!("comments of uploaded files stay in the export (comments: {count})"))
}

/// The comment of each revision, on its first change.
fn take_from_revisions(redline: &mut Redline) -> Vec<Thread> {
    let mut firsts: HashMap<usize, Range<usize>> = HashMap::new();
    let mut at = 0;
    for piece in &redline.pieces {
        let start = at;
        at += if matches!(piece.fate, Fate::Deleted(_)) { 0 } else { piece.text.len() };
        let Some(revision) = piece.fate.revision() else { continue };
        let first = firsts.entry(revision).or_insert(start..at);
        if first.end == start {
            first.end = at;
        }
    }
    let mut threads = Vec::new();
    for (index, revision) in redline.revisions.iter_mut().enumerate() {
        let Some(text) = revision.comment.take() else { continue };
        let message =
            Message { author: revision.author.clone(), date: revision.date.clone(), text };
        let range = firsts.remove(&index).unwrap_or(at..at);
        threads.push(Thread { range, messages: vec![message], ..Thread::default() });
    }
    threads
}

fn mapped(mut threads: Vec<Thread>, from: &str, to: &str) -> Vec<Thread> {
    if !threads.is_empty() {
        let alignment = Alignment::new(from, to);
        threads.iter_mut().for_each(|thread| thread.range = alignment.map(thread.range.clone()));
    }
    threads
}

/// Adds the threads and replies that are not there yet. An author may say the same at several places, so each known
/// thread stands only for the nearest one.
fn join(known: &mut Vec<Thread>, mut more: Vec<Thread>) {
    for thread in &mut *known {
        let same = more.iter().enumerate().filter(|(_, other)| begin_alike(thread, other));
        let nearest = same.min_by_key(|(_, other)| other.range.start.abs_diff(thread.range.start));
        if let Some((index, _)) = nearest {
            let mut replies = more.remove(index).messages;
            replies.retain(|reply| !thread.messages.iter().any(|it| is_same(it, reply)));
            thread.messages.append(&mut replies);
        }
    }
    known.append(&mut more);
}

fn begin_alike(one: &Thread, other: &Thread) -> bool {
    one.messages.first().zip(other.messages.first()).is_some_and(|(one, other)| is_same(one, other))
}

fn is_same(one: &Message, other: &Message) -> bool {
    one.author == other.author && one.text.split_whitespace().eq(other.text.split_whitespace())
}
