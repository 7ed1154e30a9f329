//! Compares two DOCX files, and writes the older one with the differences as tracked changes. Invariant: a result is
//! returned only after it read as the newer file with its changes accepted, and as the older one with them rejected.

mod definitions;
mod ledger;
mod looks;
mod margins;
mod moves;
mod notes;
mod output;
mod package;
mod pairs;
mod places;
mod reading;
mod runs;
mod script;
mod settle;
mod source;
mod story;
#[cfg(test)]
mod tests;
mod units;
mod words;
mod write;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Instant;

use structure::diff::Hunk;

use self::output::{Output, Written};
use self::reading::Reading;
pub(super) use self::settle::settle;
use self::source::Source;
use super::basis::TIME_LIMIT;
use super::original::Original;
use super::{Formatting, Revision, Unfit};

/// The index of the older file in each pair, as in a [`Hunk`].
const OLD: usize = 0;
const NEW: usize = 1;
const SIDES: [usize; 2] = [OLD, NEW];
const ATTEMPTS_MAX: usize = 6;

/// The authors of the changes. Each number is an index of `revisions`.
#[derive(Clone, Debug, Default)]
pub(super) struct Credits {
    pub(super) revisions: Vec<Revision>,
    /// Bytes of the text of the old file.
    pub(super) deleted: Vec<(Range<usize>, usize)>,
    /// Bytes of the text of the new file.
    pub(super) inserted: Vec<(Range<usize>, usize)>,
    pub(super) otherwise: usize,
}

/// The old file with tracked changes, and without comments.
pub(super) struct Compared {
    pub(super) bytes: Vec<u8>,
    pub(super) formatting: Formatting,
    pub(super) notes: Vec<String>,
    pub(super) changes: Vec<Change>,
    /// Where the headers and footers begin in the two texts.
    pub(super) margins_start: [usize; 2],
    /// The new text of the changes: that of the new file, with the headers and footers that accepting them gives.
    pub(super) text: String,
}

/// One thing for a person to decide.
#[derive(Clone, Debug, Default)]
pub(super) struct Change {
    pub(super) id: u32,
    pub(super) revisions: Vec<usize>,
    pub(super) is_move: bool,
    /// Its bytes in the two texts. Both ranges are empty for a change that no text shows, such as a new picture.
    pub(super) parts: Vec<Hunk>,
}

/// The differences that a comparison tracks beyond the words. They grow until the result passes its check.
#[derive(Default)]
struct Attempt {
    /// Whether each end of a section must be where the new file has it. Programs shift them when they save.
    tracks_sections: bool,
    /// The definitions of the new file whose paragraphs count differently in the lists of the old one.
    new_lists: BTreeSet<u32>,
}

/// Compares files that have no tracked changes.
pub(super) fn compare(old: &[u8], new: &[u8], credits: &Credits) -> Result<Compared, Unfit> {
    let old = super::comments::replace(old, &[])?;
    let files = [Original::read(&old)?, Original::read(new)?];
    if files[OLD].namespace != files[NEW].namespace {
        return Err(Unfit::Unusual);
    }
    let sources = [Source::read(&files[OLD])?, Source::read(&files[NEW])?];
    let has_even_pages = sources.iter().any(|source| source.has_even_pages);
    let old = Reading::of(&files[OLD], has_even_pages)?;
    let new = Reading::of(&files[NEW], has_even_pages)?;
    let credits = credits.sorted();
    let mut attempt =
        Attempt { tracks_sections: old.sections != new.sections, ..Attempt::default() };
    for _ in 0..ATTEMPTS_MAX {
        let Written { mut compared, margin_changes } =
            Output::write(sources.each_ref(), &credits, &attempt)?;
        let result = Original::read(&compared.bytes)?;
        let file = settle::settled(&result, &compared.changes.iter().map(|it| it.id).collect())?;
        let file = Original::read(&file)?;
        let accepted = Reading::of(&file, has_even_pages)?;
        if !new.has_words_of(&accepted) || new.sections != accepted.sections {
            if std::mem::replace(&mut attempt.tracks_sections, true) {
                break;
            }
            continue;
        }
        let miscounted = new.miscounted(&accepted);
        if miscounted.is_empty() {
            let rejected = settle::settled(&result, &BTreeSet::new())?;
            let rejected = Reading::of(&Original::read(&rejected)?, has_even_pages)?;
            let is_old = old.has_words_of(&rejected) && old.miscounted(&rejected).is_empty();
            compared.place_margins(margin_changes, &sources[OLD], &file)?;
            return if is_old { Ok(compared) } else { Err(Unfit::Unreachable) };
        }
        if miscounted.is_subset(&attempt.new_lists) {
            break;
        }
        attempt.new_lists.extend(miscounted);
    }
    Err(Unfit::Unreachable)
}

impl Compared {
    /// Gives the changes of the headers and of the footers their parts. The new file cannot tell them: it has other
    /// numbers of pages, and repeats a footer for each of them.
    fn place_margins(
        &mut self,
        ids: [u32; 2],
        old: &Source<'_>,
        accepted: &Original<'_>,
    ) -> Result<(), Unfit> {
        let [.., old_headers, old_footers] = old.regions();
        let [.., headers, footers] = Source::read(accepted)?.regions();
        for (id, [from, to]) in
            ids.into_iter().zip([[old_headers, headers], [old_footers, footers]])
        {
            let region = [from, self.text.len()..self.text.len() + to.len()];
            self.text += &accepted.text[to];
            if let Some(change) = self.changes.iter_mut().find(|it| it.id == id) {
                let texts = [&*old.original.text, &self.text];
                change.parts = places::differences(texts, &region, Instant::now() + TIME_LIMIT);
            }
        }
        let end = [old.original.text.len(), self.text.len()].map(|at| at..at);
        for change in self.changes.iter_mut().filter(|it| it.parts.is_empty()) {
            change.parts.push(end.clone());
        }
        self.changes.sort_by_key(|change| change.parts[0].clone().map(|range| range.start));
        Ok(())
    }
}

impl Credits {
    fn sorted(&self) -> Self {
        let mut sorted = self.clone();
        for ranges in [&mut sorted.deleted, &mut sorted.inserted] {
            ranges.retain(|(range, _)| !range.is_empty());
            ranges.sort_by_key(|(range, _)| range.start);
        }
        sorted
    }
}
