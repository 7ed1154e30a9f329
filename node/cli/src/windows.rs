//! Splits documents that are longer than the API allows into overlapping windows, and joins their results into
//! one, with positions in the whole document.

use std::cmp::Reverse;

use client::scan::{Document, Finding, Span};
use protocol::windows::{self, CHARACTERS_MAX};

#[cfg(test)]
mod tests;

/// The document itself, or its windows. Their ids are `ID#START-END/ALL`, in characters.
pub(super) fn cut(document: Document) -> Vec<Document> {
    if document.content.chars().nth(CHARACTERS_MAX).is_none() {
        return vec![document];
    }
    let Document { id, content, metadata } = document;
    let all = content.trim_end().chars().count();
    let windows = windows::cut(&content);
    let named = |(start, window): (usize, &str)| {
        let end = start + window.chars().count();
        let id = if end - start == all { id.clone() } else { format!("{id}#{start}-{end}/{all}") };
        Document { id, content: window.to_owned(), metadata: metadata.clone() }
    };
    windows.into_iter().map(named).collect()
}

/// Position of a window in its document.
#[derive(Debug, Clone, Copy)]
struct Place {
    start: u64,
    end: u64,
    all: u64,
}

fn place(id: &str) -> Option<(&str, Place)> {
    let (id, place) = id.rsplit_once('#')?;
    let (range, all) = place.split_once('/')?;
    let (start, end) = range.split_once('-')?;
    Some((id, Place { start: start.parse().ok()?, end: end.parse().ok()?, all: all.parse().ok()? }))
}

/// Collects results in the order of their documents. Results of windows wait for the other windows of their
/// document.
#[derive(Debug)]
pub(super) struct Results<T> {
    id: String,
    windows: Vec<(Place, T)>,
}

/// One or more results that belong together.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Group<T> {
    /// The result of a document, or of a window while others are missing.
    Single(T),
    /// The results of all windows of the document with this id, each with the character that it begins at.
    Windows(String, Vec<(u64, T)>),
}

impl<T> Default for Results<T> {
    fn default() -> Self {
        Self { id: String::new(), windows: Vec::new() }
    }
}

impl<T> Results<T> {
    /// Takes the next result and returns the groups that are complete.
    pub(super) fn push(&mut self, id: &str, result: T) -> Vec<Group<T>> {
        let Some((id, place)) = place(id) else {
            let mut groups = self.end();
            groups.push(Group::Single(result));
            return groups;
        };
        let follows = |(last, _): &(Place, T)| {
            self.id == id && last.all == place.all && (last.start..=last.end).contains(&place.start)
        };
        let mut groups = Vec::new();
        if !self.windows.last().is_some_and(follows) {
            groups = self.end();
            id.clone_into(&mut self.id);
        }
        self.windows.push((place, result));
        if place.end == place.all {
            groups.extend(self.end());
        }
        groups
    }

    /// Returns the windows that still wait, after the last result.
    pub(super) fn end(&mut self) -> Vec<Group<T>> {
        let windows = std::mem::take(&mut self.windows);
        let whole = windows.first().is_some_and(|(place, _)| place.start == 0)
            && windows.last().is_some_and(|(place, _)| place.end == place.all);
        if whole && windows.len() > 1 {
            let windows = windows.into_iter().map(|(place, result)| (place.start, result));
            return vec![Group::Windows(std::mem::take(&mut self.id), windows.collect())];
        }
        windows.into_iter().map(|(_, result)| Group::Single(result)).collect()
    }
}

/// The result of the worst window, with the findings of all; `None` without windows. It has no `sha256`, because
/// that of a window is not the document's.
pub(super) fn join(id: String, mut windows: Vec<(u64, Finding)>) -> Option<Finding> {
    let mut spans = Vec::new();
    for (start, finding) in &mut windows {
        let moved =
            |span: Span| Span { start: span.start + *start, end: span.end + *start, ..span };
        spans.extend(std::mem::take(&mut finding.spans).into_iter().map(moved));
    }
    let cached = windows.iter().all(|(_, finding)| finding.cached);
    // The worst first, and the first of equal ones.
    windows.sort_by_key(|(_, finding)| Reverse((finding.quarantine, finding.risk)));
    let mut findings = windows.into_iter().map(|(_, finding)| finding);
    let mut worst = findings.next()?;
    for reason in findings.flat_map(|finding| finding.reasons) {
        if !worst.reasons.contains(&reason) {
            worst.reasons.push(reason);
        }
    }
    let spans = windows::distinct(spans, |span| (span.start..span.end, &span.reason));
    Some(Finding { doc_id: id, spans, cached, sha256: None, ..worst })
}
