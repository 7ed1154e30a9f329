//! The body, a note, a header or a footer as blocks of units. A unit is the smallest thing that can change.

use std::collections::HashMap;
use std::ops::Range;

use super::source::{Part, hash};
use super::units::Reader;
use crate::xml::Element;

#[derive(Default)]
pub(super) struct Story<'a> {
    pub(super) units: Vec<Unit<'a>>,
    /// The units of each field.
    pub(super) fields: Vec<Range<usize>>,
    /// The units of each paragraph, by the index of its element.
    pub(super) paragraphs: HashMap<usize, Range<usize>>,
}

/// A word, a sign, an object, or the number or the end of a paragraph.
pub(super) struct Unit<'a> {
    pub(super) role: Role,
    /// Units with the same key are no change.
    pub(super) key: String,
    pub(super) element: Element<'a>,
    /// They include the invisible things before it.
    pub(super) atoms: Vec<Atom<'a>>,
    /// Empty if the text does not show it.
    pub(super) bytes: Range<usize>,
    pub(super) field: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Word,
    Sign,
    Space,
    Object,
    /// The mark of a note in the text.
    Reference,
    Label,
    End,
}

/// A piece of the XML of a paragraph.
#[derive(Clone)]
pub(super) struct Atom<'a> {
    pub(super) content: Content<'a>,
    pub(super) run: Option<Element<'a>>,
    /// The links and content controls around it.
    pub(super) wrappers: Vec<Element<'a>>,
    /// The field whose border or instruction it is.
    pub(super) field: Option<usize>,
}

#[derive(Clone)]
pub(super) enum Content<'a> {
    Text(&'a str),
    Element(Element<'a>),
    /// A border of a simple field. Word tracks fields only in their long form.
    Border(&'static str),
    Instruction(String),
}

/// A paragraph, a table, a row or a cell.
pub(super) struct Block<'a> {
    pub(super) element: Element<'a>,
    pub(super) parent: usize,
    pub(super) units: Range<usize>,
    pub(super) children: Vec<Self>,
    /// Only blocks of one shape can be paired.
    pub(super) shape: String,
    pub(super) key: String,
    /// The sorted hashes of its words.
    pub(super) words: Vec<u64>,
    pub(super) is_blank: bool,
}

impl<'a> Story<'a> {
    /// Reads the blocks below an element.
    pub(super) fn read(&mut self, part: &'a Part<'a>, root: Element<'a>) -> Vec<Block<'a>> {
        blocks(&mut Reader::new(part, self), root)
    }
}

impl<'a> Unit<'a> {
    pub(super) fn is_blank(&self) -> bool {
        matches!(self.role, Role::Space | Role::End)
    }

    /// The properties of the section that ends with it.
    pub(super) fn section(&self) -> Option<Element<'a>> {
        (self.role == Role::End).then(|| self.element.child("pPr")?.child("sectPr"))?
    }
}

impl Block<'_> {
    pub(super) fn is_paragraph(&self) -> bool {
        self.shape == "p"
    }
}

fn blocks<'a>(reader: &mut Reader<'a, '_>, parent: Element<'a>) -> Vec<Block<'a>> {
    let mut all = Vec::new();
    for element in parent.children() {
        let start = reader.story.units.len();
        let mut children = Vec::new();
        match element.name() {
            "p" => reader.paragraph(element),
            "tbl" | "tr" | "tc" => children = blocks(reader, element),
            _ => {
                all.extend(blocks(reader, element));
                continue;
            }
        }
        let units = &reader.story.units[start..];
        let words = units.iter().filter(|unit| matches!(unit.role, Role::Word | Role::Object));
        let mut words: Vec<_> = words.map(|unit| hash(unit.key.to_lowercase())).collect();
        words.sort_unstable();
        let shape = shape(element, &children);
        let shown = units.iter().filter(|unit| !unit.is_blank() && unit.role != Role::Label);
        all.push(Block {
            element,
            parent: parent.index(),
            units: start..start + units.len(),
            key: shown.fold(format!("{shape} "), |key, unit| key + &unit.key),
            is_blank: shape == "p" && units.iter().all(Unit::is_blank),
            children,
            shape,
            words,
        });
    }
    all
}

fn shape(element: Element<'_>, children: &[Block<'_>]) -> String {
    if element.name() != "tr" {
        return element.name().to_owned();
    }
    let merges = children.iter().map(|cell| cell.element.child("tcPr")?.child("vMerge"));
    merges
        .map(|merge| if merge.is_some_and(|it| !it.has("val", "restart")) { '^' } else { '|' })
        .collect()
}
