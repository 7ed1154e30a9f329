//! Reads their file with any choice of its tracked text. Invariant: marks are only renamed, so an element has the same
//! [`Node`] in all readings.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use crate::docx::trace::{Kind, Token};
use crate::export::original::Original;
use crate::export::pack::Draft;
use crate::export::{Revision, Unfit, align};
use crate::xml::{Element, Tree, is_among};

const MARKS: &str = "ins del moveFrom moveTo";
const AUTHOR_CHARS_MAX: usize = 200;
/// The revision of all changes that were not tracked.
pub(super) const UNTRACKED: usize = 0;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Node {
    part: usize,
    index: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Insert,
    Delete,
    /// Gives a paragraph another list or style, and so perhaps another number.
    Number,
    Format,
}

/// An element that records a tracked change.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    pub(super) node: Node,
    pub(super) action: Action,
    pub(super) revision: usize,
}

/// A file and its tracked changes.
pub(super) struct Marked<'a> {
    original: &'a Original<'a>,
    pub(super) marks: BTreeMap<Node, Mark>,
    pub(super) revisions: Vec<Revision>,
}

/// A text whose stretches follow each other without gaps.
pub(super) struct Reading {
    pub(super) text: String,
    pub(super) stretches: Vec<Stretch>,
}

pub(super) struct Stretch {
    pub(super) bytes: Range<usize>,
    /// `None` for notation and white space that the reader has added.
    pub(super) source: Option<Source>,
    /// From the innermost on.
    pub(super) marks: Vec<Mark>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Source {
    node: Node,
    offset: usize,
    pub(super) is_counted: bool,
}

impl<'a> Marked<'a> {
    pub(super) fn new(original: &'a Original<'a>) -> Self {
        let mut revisions = vec![Revision::default()];
        let mut known = HashMap::new();
        let mut marks = BTreeMap::new();
        for (part, tree) in original.trees.iter().enumerate() {
            for element in tree.top().descendants() {
                let Some(action) = action(element) else { continue };
                let origin = ["author", "date"].map(|it| element.attribute(it).unwrap_or_default());
                let revision = *known.entry(origin).or_insert_with_key(|[author, date]| {
                    revisions.push(revision(author, date));
                    revisions.len() - 1
                });
                let node = Node { part, index: element.index() };
                marks.insert(node, Mark { node, action, revision });
            }
        }
        Self { original, marks, revisions }
    }

    pub(super) fn accepted(&self) -> Result<Reading, Unfit> {
        self.reading(self.original)
    }

    /// The text that has the content of exactly these insertions and deletions.
    pub(super) fn showing(&self, is_shown: &dyn Fn(&Mark) -> bool) -> Result<Reading, Unfit> {
        if self.marks.is_empty() {
            return self.accepted();
        }
        let mut draft = Draft { original: self.original.file, ..Draft::default() };
        for (part, tree) in self.original.trees.iter().enumerate() {
            let xml = renamed(tree, &|index| self.marks.get(&Node { part, index }).map(is_shown));
            draft.entries.insert(self.original.trace.parts[part].entry.clone(), xml);
        }
        self.reading(&Original::read(&draft.pack()?)?)
    }

    fn reading(&self, file: &Original<'_>) -> Result<Reading, Unfit> {
        let mut stretches: Vec<Stretch> = Vec::new();
        let mut notes = HashMap::new();
        for span in align::spans(&file.trace.tokens, &file.text).ok_or(Unfit::Unusual)? {
            let Some(token) = span.token else {
                let marks = stretches.last().map(|last| last.marks.clone()).unwrap_or_default();
                stretches.push(Stretch { bytes: span.bytes, source: None, marks });
                continue;
            };
            let mut marks = self.marks_of(file, token);
            // A note comes and goes with its reference, whether or not its own text is marked.
            if token.kind == Kind::Reference {
                notes.insert(note_name(file.element(token)), marks.clone());
            } else if let Some(note) =
                path(file, token).find(|it| is_among("footnote endnote", it.name()))
            {
                marks.extend(notes.get(&note_name(note)).into_iter().flatten());
            }
            let node = Node { part: token.part, index: token.node };
            let source =
                Source { node, offset: span.source.start, is_counted: token.kind.is_counted() };
            stretches.push(Stretch { bytes: span.bytes, source: Some(source), marks });
        }
        Ok(Reading { text: file.text.clone(), stretches })
    }

    fn marks_of(&self, file: &Original<'_>, token: &Token) -> Vec<Mark> {
        let mut elements = Vec::new();
        for element in path(file, token) {
            elements.push(element);
            let properties =
                element.children().take(2).find(|it| is_among("pPr trPr rPr", it.name()));
            let Some(properties) = properties else { continue };
            if element.name() != "p" {
                elements.extend(properties.children());
                continue;
            }
            elements.extend(properties.child("pPrChange").filter(|it| renumbers(properties, *it)));
            if element.index() == token.node {
                elements.extend(properties.child("rPr").into_iter().flat_map(Element::children));
            }
        }
        let node = |element: Element<'_>| Node { part: token.part, index: element.index() };
        elements.into_iter().filter_map(|it| self.marks.get(&node(it)).copied()).collect()
    }
}

impl Reading {
    /// The stretches that share a byte with a range.
    pub(super) fn within(&self, range: &Range<usize>) -> impl Iterator<Item = &Stretch> + use<'_> {
        let Range { start, end } = *range;
        let first = self.stretches.partition_point(|it| it.bytes.end <= start);
        let begun =
            self.stretches[first..].iter().take_while(move |it| it.bytes.start.max(start) < end);
        begun.filter(|it| !it.bytes.is_empty())
    }

    /// Whether a range has text, and Word computes all of it by counting.
    pub(super) fn is_counted(&self, range: &Range<usize>) -> bool {
        !range.is_empty() && self.within(range).all(|it| it.source.is_some_and(|it| it.is_counted))
    }
}

impl Stretch {
    pub(super) fn revision(&self, action: Action) -> Option<usize> {
        self.marks.iter().find(|mark| mark.action == action).map(|mark| mark.revision)
    }
}

fn action(element: Element<'_>) -> Option<Action> {
    match element.name() {
        "ins" | "moveTo" => Some(Action::Insert),
        "del" | "moveFrom" => Some(Action::Delete),
        "pPrChange" => Some(Action::Number),
        "rPrChange" => Some(Action::Format),
        _ => None,
    }
}

/// Word writes the local time and calls it UTC, so a zone or a fraction after the seconds says little.
fn revision(author: &str, date: &str) -> Revision {
    const FORM: &str = "0000-00-00T00:00:00";
    let date = date
        .get(..FORM.len())
        .filter(|it| it.replace(|next: char| next.is_ascii_digit(), "0") == FORM);
    Revision {
        author: author
            .trim()
            .chars()
            .filter(|it| !it.is_control())
            .take(AUTHOR_CHARS_MAX)
            .collect(),
        date: date.map(|date| format!("{date}Z")).unwrap_or_default(),
        comment: None,
    }
}

fn path<'a>(file: &'a Original<'_>, token: &Token) -> impl Iterator<Item = Element<'a>> + use<'a> {
    std::iter::once(file.element(token)).chain(file.ancestors(token))
}

fn note_name(element: Element<'_>) -> String {
    let kind = element.name().trim_end_matches("Reference");
    format!("{kind} {}", element.attribute("id").unwrap_or_default())
}

fn renumbers(properties: Element<'_>, change: Element<'_>) -> bool {
    ["numPr", "pStyle"].into_iter().any(|name| {
        properties.child(name).map(Element::source) != change.all(name).next().map(Element::source)
    })
}

/// The XML in which each shown mark is an insertion and each other one a deletion, for the reader to accept.
fn renamed(tree: &Tree, is_shown: &dyn Fn(usize) -> Option<bool>) -> String {
    tree.renamed(&|element| match element.name() {
        "delText" => Some("w:t"),
        name if is_among(MARKS, name) => {
            Some(if is_shown(element.index())? { "w:ins" } else { "w:del" })
        }
        _ => None,
    })
}
