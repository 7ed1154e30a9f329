//! Finds the spots in the XML between which a comment on some bytes of the text stands.

use std::ops::Range;

use super::places::{self, Place};
use super::splice::{Edge, Spot};
use crate::docx::trace::Kind;
use crate::export::Unfit;
use crate::export::original::Original;
use crate::xml::{Element, Tree, is_among};

const DELETIONS: &str = "del moveFrom";
const CHANGES: &str = "ins del moveFrom moveTo";
/// Content controls that hold nothing but characters.
const PLAIN_CONTROLS: &str = "text date dropDownList comboBox checkbox";

#[derive(Clone, Copy)]
pub(super) struct Anchor {
    pub(super) part: usize,
    pub(super) start: Spot,
    pub(super) end: Spot,
}

pub(super) struct Anchors<'a> {
    original: &'a Original<'a>,
    text: &'a str,
    /// Without trimmed spaces.
    places: Vec<Place<'a>>,
    parents: Vec<Vec<u32>>,
    /// The indexes of the deleted runs of each part.
    deleted: Vec<Vec<usize>>,
}

impl<'a> Anchors<'a> {
    /// `text` is that of the file and a line break.
    pub(super) fn new(original: &'a Original<'a>, text: &'a str) -> Result<Self, Unfit> {
        let mut places = places::of(original, text)?;
        places.retain(|place| !place.bytes.is_empty() || place.token.kind == Kind::ParagraphEnd);
        let parents = original.trees.iter().map(Tree::parents).collect();
        let deleted = original.trees.iter().map(deleted_runs).collect();
        Ok(Self { original, text, places, parents, deleted })
    }

    /// `None` outside of the body: Word allows no comment in a header or a footer, and one in a note can crash
    /// `LibreOffice` 7.4.
    pub(super) fn of(&self, range: &Range<usize>) -> Option<Anchor> {
        let Anchor { part, start, end } = self.find(range).filter(|it| it.part == 0)?;
        let is_point = start == end;
        let start = self.outside_change(part, self.allowed(part, start, Edge::Before));
        let end = self.outside_change(part, self.allowed(part, end, Edge::After));
        Some(Anchor {
            part,
            start: if is_point { end } else { self.with_replaced(part, start) },
            end,
        })
    }

    /// The spot after the mark of the note that a range is in, or else the end of the first paragraph of the body.
    pub(super) fn substitute(&self, range: &Range<usize>) -> Option<Anchor> {
        let spot = match self.mark_of_note(range) {
            Some(mark) => {
                self.outside_change(0, self.allowed(0, Edge::After.of(mark), Edge::After))
            }
            None => Edge::Last.of(self.original.trees[0].top().all("p").next()?),
        };
        Some(Anchor { part: 0, start: spot, end: spot })
    }

    /// Whether a decision can remove a paragraph in which the anchor begins or ends. `LibreOffice` would keep a range
    /// there, and give the style and number of that paragraph to the next one.
    pub(super) fn is_in_tracked_paragraph(&self, anchor: Anchor) -> bool {
        [anchor.start, anchor.end].into_iter().any(|spot| {
            let paragraph = self.ancestors(anchor.part, spot.node).find(|it| it.name() == "p");
            paragraph.is_some_and(|it| has_tracked_end(it) && it.child("r").is_none())
        })
    }

    fn mark_of_note(&self, range: &Range<usize>) -> Option<Element<'_>> {
        let Anchor { part, start, .. } = self.find(range)?;
        let note = self.original.trees[part].element(self.story(part, start.node)?);
        let name = format!("{}Reference", note.name());
        let mut elements = self.original.trees[0].top().descendants();
        elements.find(|it| it.name() == name && it.attribute("id") == note.attribute("id"))
    }

    fn find(&self, range: &Range<usize>) -> Option<Anchor> {
        let around = self.around_words(range).or_else(|| self.around_deletion(range));
        around.or_else(|| self.point(range.start))
    }

    fn around_words(&self, range: &Range<usize>) -> Option<Anchor> {
        let inside = self.after(range.start).iter().take_while(|it| it.bytes.start < range.end);
        let mut words = inside.filter(|it| !range.is_empty() && it.token.kind.is_in_paragraph());
        let first = words.next()?;
        let part = first.token.part;
        let story = |place: &Place<'_>| self.story(place.token.part, place.token.node);
        let mut start = self.spot(first, range.start);
        let mut end = self.spot(first, range.end);
        for place in words.take_while(|it| it.token.part == part && story(it) == story(first)) {
            start = start.min(self.spot(place, range.start));
            end = end.max(self.spot(place, range.end));
        }
        Some(Anchor { part, start, end })
    }

    /// The deleted runs at a range without words. The file may have them beyond a space, a line break or a number.
    fn around_deletion(&self, range: &Range<usize>) -> Option<Anchor> {
        self.deletion_in(range.clone()).or_else(|| {
            let is_label = |place: &&Place<'_>| place.token.kind == Kind::Label;
            let before = self.before(range.start).last().filter(is_label);
            let after = self.after(range.end).first().filter(is_label);
            let head = &self.text[..before.map_or(range.start, |label| label.bytes.start)];
            let tail = &self.text[after.map_or(range.end, |label| label.bytes.end)..];
            self.deletion_in(head.trim_end().len()..self.text.len() - tail.trim_start().len())
        })
    }

    fn deletion_in(&self, bytes: Range<usize>) -> Option<Anchor> {
        let before = self.before(bytes.start).last();
        let part = before.map_or(0, |place| place.token.part);
        let after = self.after(bytes.end).first().filter(|place| place.token.part == part);
        let node = |place: &Place<'_>| {
            let is_end =
                matches!(place.token.kind, Kind::ParagraphEnd | Kind::CellEnd | Kind::RowEnd);
            if is_end {
                places::nodes(self.original.element(place.token)).end
            } else {
                place.token.node
            }
        };
        let runs = &self.deleted[part];
        let position = |node| runs.partition_point(|run| *run < node);
        let runs =
            runs.get(position(before.map_or(0, node))..position(after.map_or(usize::MAX, node)))?;
        let first = *runs.first()?;
        let last = *runs.iter().rfind(|run| self.story(part, **run) == self.story(part, first))?;
        let start = Spot { node: first, edge: Edge::Before };
        Some(Anchor { part, start, end: Spot { node: last, edge: Edge::After } })
    }

    fn point(&self, at: usize) -> Option<Anchor> {
        let is_words = |place: &&Place<'_>| place.token.kind.is_in_paragraph();
        let is_fit = |place: &&Place<'_>| is_words(place) || place.token.kind == Kind::ParagraphEnd;
        let before = self.before(at).last().filter(is_words);
        let place = before.or_else(|| self.after(at).iter().find(is_fit))?;
        let spot = self.spot(place, at);
        Some(Anchor { part: place.token.part, start: spot, end: spot })
    }

    /// The spot of a place that is nearest to a byte of the text.
    fn spot(&self, place: &Place<'_>, at: usize) -> Spot {
        let Place { token, bytes, source } = place;
        let offset = if at >= bytes.end {
            source.end
        } else {
            source.start + at.saturating_sub(bytes.start)
        };
        let is_divisible = matches!(token.kind, Kind::Text | Kind::Styled);
        let edge = match offset {
            _ if token.kind == Kind::ParagraphEnd => Edge::Last,
            0 => Edge::Before,
            _ if is_divisible && offset < token.text.len() => Edge::Byte(offset),
            _ => Edge::After,
        };
        edge.of(self.original.element(token))
    }

    /// Moves a spot to an edge of the text box, ruby or plain content control that it is in.
    fn allowed(&self, part: usize, spot: Spot, edge: Edge) -> Spot {
        let is_closed = |it: &Element<'_>| it.name() == "r" || is_plain_control(*it);
        let outermost = self.ancestors(part, spot.node).skip(1).filter(is_closed).last();
        outermost.map_or(spot, |element| edge.of(element))
    }

    /// Moves a spot at the edge of a tracked change out of it, so that the comment outlasts the decision. In a tracked
    /// paragraph it stays, or it would keep that paragraph from going away.
    fn outside_change(&self, part: usize, spot: Spot) -> Spot {
        let paragraph = self.ancestors(part, spot.node).find(|it| it.name() == "p");
        let is_tracked = paragraph.is_some_and(has_tracked_end);
        let mut outer = spot;
        for parent in self.ancestors(part, spot.node) {
            let mut content = parent.children().filter(|child| child.name() != "rPr");
            let at_edge = match spot.edge {
                Edge::Before => content.next(),
                Edge::After => content.last(),
                Edge::Byte(_) | Edge::Last => None,
            };
            let can_leave = parent.name() == "r" || !is_tracked && is_among(CHANGES, parent.name());
            if !can_leave || at_edge.map(Element::index) != Some(outer.node) {
                break;
            }
            outer.node = parent.index();
        }
        outer
    }

    /// Moves a start from an insertion to the text that it replaces.
    fn with_replaced(&self, part: usize, start: Spot) -> Spot {
        if start.edge != Edge::Before
            || self.original.trees[part].element(start.node).name() != "ins"
        {
            return start;
        }
        let siblings = self.ancestors(part, start.node).take(1).flat_map(Element::children);
        let earlier: Vec<_> = siblings.take_while(|it| it.index() < start.node).collect();
        let first = earlier.into_iter().rev().take_while(|it| it.name() == "del").last();
        first.map_or(start, |deletion| Edge::Before.of(deletion))
    }

    /// The note that an element is in. A comment cannot leave it.
    fn story(&self, part: usize, node: usize) -> Option<usize> {
        let note =
            self.ancestors(part, node).find(|it| matches!(it.name(), "footnote" | "endnote"));
        note.map(Element::index)
    }

    fn ancestors(&self, part: usize, node: usize) -> impl Iterator<Item = Element<'_>> {
        places::ancestors(&self.original.trees[part], &self.parents[part], node)
    }

    fn before(&self, at: usize) -> &[Place<'a>] {
        &self.places[..self.places.partition_point(|place| place.bytes.start < at)]
    }

    fn after(&self, at: usize) -> &[Place<'a>] {
        let is_past = |place: &Place<'_>| place.bytes.start < at && place.bytes.end <= at;
        &self.places[self.places.partition_point(is_past)..]
    }
}

fn has_tracked_end(paragraph: Element<'_>) -> bool {
    let end = paragraph.child("pPr").and_then(|it| it.child("rPr"));
    end.is_some_and(|it| it.children().any(|it| is_among(CHANGES, it.name())))
}

fn deleted_runs(tree: &Tree) -> Vec<usize> {
    let deletions = tree.top().descendants().filter(|it| is_among(DELETIONS, it.name()));
    let runs = deletions.flat_map(Element::children).filter(|it| it.full_name() == "w:r");
    let mut runs: Vec<_> = runs.map(Element::index).collect();
    runs.sort_unstable();
    runs
}

fn is_plain_control(element: Element<'_>) -> bool {
    element.name() == "sdt"
        && element.all("p").next().is_none()
        && element
            .child("sdtPr")
            .is_some_and(|it| it.children().any(|it| is_among(PLAIN_CONTROLS, it.name())))
}
