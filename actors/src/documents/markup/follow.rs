//! Moves the anchors of suggestions and comments through a change of the text.

use std::ops::Range;

use protocol::documents::markup::{Anchor, Comment, Markup, Part};
use structure::diff::Hunk;
use structure::ranges::{Edits, moved};

pub(in crate::documents) fn follow(markup: &mut Markup, edits: &Edits<'_>, new: &str) {
    for part in markup.suggestions.iter_mut().flat_map(|it| &mut it.parts) {
        follow_part(part, edits);
    }
    for comment in &mut markup.comments {
        follow_comment(comment, edits, new);
    }
}

/// A suggestion that is outdated stays so, also if its words come back.
pub(super) fn follow_part(Part { anchor, replacement }: &mut Part, edits: &Edits<'_>) {
    let kept = if anchor.is_gone {
        None
    } else if anchor.range.is_empty() {
        // New lines need one of their neighbours, and new words both.
        let at = match edits.point(anchor.range.start) {
            [before, after] if replacement.ends_with('\n') => before.or(after),
            [before, after] if replacement.starts_with('\n') => after.or(before),
            [before, after] => before.filter(|_| before == after),
        };
        at.map(|at| at..at)
    } else {
        edits.kept(&anchor.range)
    };
    anchor.is_gone = kept.is_none();
    anchor.range = kept.unwrap_or_else(|| edits.place(&anchor.range));
}

pub(super) fn follow_comment(comment: &mut Comment, edits: &Edits<'_>, new: &str) {
    let anchor = &mut comment.anchor;
    let kept = edits.kept(&anchor.range);
    let is_kept = kept.is_some();
    // With the insertions at its edges.
    let around = edits.place(&(anchor.range.start.saturating_sub(1)..anchor.range.end + 1));
    let around = if anchor.range.start == 0 { 0..around.end } else { around };
    anchor.range = kept.unwrap_or_else(|| edits.place(&anchor.range));
    anchor.is_gone |= !is_kept;
    find_awaited(comment, new, &around);
}

/// Puts a comment of the other side on its own words, once they stand at its place.
fn find_awaited(comment: &mut Comment, text: &str, around: &Range<usize>) {
    let Some(words) = &comment.awaited else { return };
    let start = text.floor_char_boundary(around.start);
    let end = text.ceil_char_boundary(around.end);
    if let Some(at) = text[start..end].find(words.as_str()) {
        comment.anchor = Anchor::at(text, start + at..start + at + words.len());
        comment.awaited = None;
    }
}

/// Follows new numbers of clauses, which change no words.
pub(super) fn renumber(markup: &mut Markup, hunks: &[Hunk], new: &str) {
    for anchor in anchors(markup) {
        anchor.range = moved(hunks, &anchor.range);
        if !anchor.is_gone {
            *anchor = Anchor::at(new, anchor.range.clone());
        }
    }
}

/// Makes stored anchors safe to use. They miss their words only after a faulty import or the loss of a text.
pub fn fit(markup: &mut Markup, text: &str) {
    for anchor in anchors(markup) {
        anchor.is_gone |= text.get(anchor.range.clone()) != Some(anchor.words.as_str());
        let end = text.floor_char_boundary(anchor.range.end);
        anchor.range = text.floor_char_boundary(anchor.range.start).min(end)..end;
    }
}

fn anchors(markup: &mut Markup) -> impl Iterator<Item = &mut Anchor> {
    let parts = markup.suggestions.iter_mut().flat_map(|it| &mut it.parts);
    parts.map(|it| &mut it.anchor).chain(markup.comments.iter_mut().map(|it| &mut it.anchor))
}
