//! The changes to the XML of one part of a DOCX, by the indexes of its elements.

use std::collections::BTreeMap;
use std::ops::Range;

use super::original::copied;
use super::redline::Fate;
use crate::xml::{Element, is_among};

/// The position after all of an element.
pub(super) const WHOLE: usize = usize::MAX;

#[derive(Default)]
pub(super) struct Plan {
    /// The edits of a child of a run, of a formula or of an empty paragraph, in their order.
    pub(super) edits: BTreeMap<usize, Vec<Edit>>,
    /// The paragraphs whose end is deleted, and the deleted rows.
    pub(super) deleted: BTreeMap<usize, Fate>,
    pub(super) before: BTreeMap<usize, Vec<Block>>,
    pub(super) after: BTreeMap<usize, Vec<Block>>,
}

pub(super) struct Edit {
    /// Bytes of the text of a `t`. An element that cannot be divided ends at [`WHOLE`].
    pub(super) source: Range<usize>,
    pub(super) fate: Fate,
    pub(super) action: Action,
}

pub(super) enum Action {
    Delete,
    /// The properties and the content of a new run.
    Insert {
        properties: String,
        content: String,
    },
    EndParagraph,
}

/// An inserted paragraph or row.
pub(super) enum Block {
    Paragraph(NewParagraph),
    Row { properties: String, cells: Vec<NewCell>, fate: Fate },
}

pub(super) struct NewCell {
    pub(super) properties: String,
    pub(super) paragraph: NewParagraph,
}

pub(super) struct NewParagraph {
    pub(super) properties: Properties,
    pub(super) run_properties: String,
    pub(super) runs: Vec<(String, Fate)>,
    /// The fate of its end.
    pub(super) fate: Fate,
}

/// The properties of a paragraph, cut where the mark of its end belongs.
#[derive(Clone, Default)]
pub(super) struct Properties {
    layout: String,
    earlier_mark: String,
    /// The properties of the character that ends the paragraph.
    end: String,
    /// The end of a section, and an earlier change of the properties.
    rest: String,
}

impl Plan {
    /// The elements that have a change.
    pub(super) fn indexes(&self) -> impl Iterator<Item = usize> {
        let blocks = self.before.keys().chain(self.after.keys());
        self.edits.keys().chain(self.deleted.keys()).chain(blocks).copied()
    }
}

impl Properties {
    pub(super) fn of(paragraph: Element<'_>) -> Self {
        let properties = paragraph.child("pPr");
        let end = properties.and_then(|found| found.child("rPr"));
        let pick = |parent: Option<Element<'_>>, names: &str, is_wanted: bool| -> String {
            let all = parent.into_iter().flat_map(Element::children);
            all.filter(|it| is_among(names, it.name()) == is_wanted).map(Element::source).collect()
        };
        Self {
            layout: pick(properties, "rPr sectPr pPrChange", false),
            earlier_mark: pick(end, "ins", true),
            end: pick(end, "ins", false),
            rest: pick(properties, "sectPr pPrChange", true),
        }
    }

    /// The properties for a new paragraph that looks like this one.
    pub(super) fn like(paragraph: Element<'_>) -> Self {
        let properties = paragraph.child("pPr");
        let end = copied(properties.and_then(|found| found.child("rPr")), "vanish");
        Self { layout: copied(properties, "rPr sectPr"), end, ..Self::default() }
    }

    /// Whether two paragraphs can exchange their ends without a visible change.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let is_simple = |one: &Self| one.earlier_mark.is_empty() && one.rest.is_empty();
        self.layout == other.layout && is_simple(self) && is_simple(other)
    }

    pub(super) fn xml(&self, mark: &str) -> String {
        let Self { layout, earlier_mark, end, rest } = self;
        format!("<w:pPr>{layout}<w:rPr>{earlier_mark}{mark}{end}</w:rPr>{rest}</w:pPr>")
    }
}
