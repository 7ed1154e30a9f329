//! Translates between the elements of a DOCX and the bytes of its text.

use std::ops::Range;

use crate::docx::trace::Token;
use crate::export::original::Original;
use crate::export::{Unfit, align};
use crate::xml::{Element, Tree};

/// Bytes of the text that come from one token.
pub(super) struct Place<'a> {
    pub(super) token: &'a Token,
    pub(super) bytes: Range<usize>,
    /// The bytes of the token. If their number differs from that of `bytes`, they are one character.
    pub(super) source: Range<usize>,
}

/// The places of a file in the order of its text. `text` is that text and a line break.
pub(super) fn of<'a>(original: &'a Original<'_>, text: &'a str) -> Result<Vec<Place<'a>>, Unfit> {
    let spans = align::spans(&original.trace.tokens, text).ok_or(Unfit::Unusual)?;
    let place = |span: align::Span<'a>| {
        Some(Place { token: span.token?, bytes: span.bytes, source: span.source })
    };
    Ok(spans.into_iter().filter_map(place).collect())
}

/// The indexes of an element and its descendants.
pub(super) fn nodes(element: Element<'_>) -> Range<usize> {
    element.index()..element.descendants().last().unwrap_or(element).index() + 1
}

/// The elements around one, from its parent on.
pub(super) fn ancestors<'a>(
    tree: &'a Tree,
    parents: &'a [u32],
    node: usize,
) -> impl Iterator<Item = Element<'a>> {
    let parent = |node: &usize| Some(parents[*node] as usize).filter(|parent| *parent > 0);
    std::iter::successors(parent(&node), parent).map(|node| tree.element(node))
}
