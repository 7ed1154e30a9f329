//! Moves blocks through the changes of their text. Invariant: a word that stays keeps the kind and the place of its
//! block, and every new word is in a block.

use std::collections::HashMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::diff::{self, Hunk};
use crate::{Block, Kind, Structure, infer};

/// After this time, the replacements are taken as they are and no longer narrowed to words.
const TIME_LIMIT: Duration = Duration::from_secs(1);
/// A text that keeps less of the shorter of the two is another text. Its few equal words are chance.
const KEPT_PERCENT_MIN: usize = 40;

impl Structure {
    /// The structure of `new`, which results from `old` by replacements that are in order. `None` if the new text has
    /// too little in common with the old one.
    #[must_use]
    pub fn followed(&self, old: &str, new: &str, replaced: Vec<Hunk>) -> Option<Self> {
        let deadline = Instant::now() + TIME_LIMIT;
        let narrow = |hunk| diff::narrowed([old, new], hunk, deadline);
        let hunks: Vec<Hunk> = replaced.into_iter().flat_map(narrow).collect();
        let kept = old.len() - hunks.iter().map(|[from, _]| from.len()).sum::<usize>();
        if 100 * kept < KEPT_PERCENT_MIN * old.len().min(new.len()) {
            return None;
        }
        let mut blocks = Vec::new();
        let mut gone = HashMap::new();
        for block in &self.blocks {
            let count = blocks.len();
            let pieces = pieces(new, &hunks, &block.bytes);
            blocks.extend(pieces.into_iter().map(|bytes| Block { bytes, ..block.clone() }));
            if blocks.len() == count {
                gone.insert(&old[block.bytes.clone()], block);
            }
        }
        let mut blocks = completed(new, blocks);
        // A diff sees a moved paragraph as a deleted and a new one.
        for block in &mut blocks {
            if let Some(moved) = gone.remove(&new[block.bytes.clone()]) {
                *block = Block { bytes: block.bytes.clone(), ..moved.clone() };
            }
        }
        Some(Self { source: self.source.clone(), ..Self::bounded(new, blocks) })
    }
}

/// The ranges that a block has in the new text. A line break that is inserted into it divides it.
fn pieces(new: &str, hunks: &[Hunk], bytes: &Range<usize>) -> Vec<Range<usize>> {
    let before =
        hunks.partition_point(|[from, _]| from.start < bytes.start || from.end <= bytes.start);
    if hunks[..before].last().is_some_and(|[from, _]| from.end > bytes.end) {
        return Vec::new();
    }
    let within = hunks.partition_point(|[from, _]| from.start < bytes.end);
    let mut start = hunks[..before]
        .last()
        .map_or(bytes.start, |[from, to]| to.end + bytes.start.saturating_sub(from.end));
    let end = hunks[..within].last().map_or(bytes.end, |[from, to]| {
        let first_line = || new[to.clone()].split('\n').next().unwrap_or_default();
        if from.end > bytes.end {
            to.start + first_line().len()
        } else {
            to.end + bytes.end - from.end
        }
    });
    let inserted = hunks.get(before..within).unwrap_or_default().iter();
    let breaks = inserted
        .flat_map(|[_, to]| new[to.clone()].match_indices('\n').map(|(at, _)| to.start + at))
        .filter(|&at| at < end);
    let mut pieces = Vec::new();
    for cut in breaks.chain([end]) {
        let piece = new.get(start..cut).unwrap_or_default().trim_end();
        if !piece.is_empty() {
            pieces.push(start + piece.len() - piece.trim_start().len()..start + piece.len());
        }
        start = cut;
    }
    pieces
}

/// Extends blocks to the ends of their lines, and infers blocks for the lines between them. Those get the place of
/// their neighbour.
pub(crate) fn completed(text: &str, known: Vec<Block>) -> Vec<Block> {
    let mut all: Vec<Block> = Vec::with_capacity(known.len());
    for mut next in known.into_iter().map(Some).chain([None]) {
        let mut gap = 0..next.as_ref().map_or(text.len(), |next| next.bytes.start);
        if let Some(last) = all.last_mut() {
            let rest = text[last.bytes.end..gap.end].split('\n').next().unwrap_or_default();
            gap.start = last.bytes.end + rest.len();
            // The tabs at the end of a row are its empty cells.
            let is_blank =
                |sign: char| sign.is_whitespace() && (sign != '\t' || last.kind != Kind::Row);
            last.bytes.end += rest.trim_end_matches(is_blank).len();
        }
        if let Some(next) = &mut next {
            let line = text[gap.clone()].rsplit('\n').next().unwrap_or_default();
            gap.end -= line.len();
            next.bytes.start = gap.end;
        }
        let place = all.last().or(next.as_ref()).and_then(|block| block.place.clone());
        let inferred = infer::blocks(text, gap, false).into_iter();
        all.extend(inferred.map(|block| Block { place: place.clone(), ..block }));
        all.extend(next);
    }
    all
}
