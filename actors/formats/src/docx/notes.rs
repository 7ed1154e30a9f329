//! The footnotes or the endnotes of a DOCX, which are numbered in the order of their references.

use std::collections::HashMap;

use super::styles::value;
use crate::xml::Element;
use crate::{flow, numerals};

#[derive(Default)]
pub(super) struct Notes {
    notation: String,
    next: u32,
    references: Vec<Reference>,
}

struct Reference {
    id: String,
    mark: String,
}

/// A note that the text refers to.
pub(super) struct Note<'a> {
    /// Empty if the author typed a mark, which is then a part of the text.
    pub(super) mark: String,
    pub(super) element: Element<'a>,
}

impl Notes {
    /// Takes the settings of a section, and the notation that applies without them.
    pub(super) fn new(settings: Option<Element<'_>>, notation: &str) -> Self {
        let chosen = settings.and_then(|found| value(found, "numFmt"));
        Self {
            notation: chosen.as_deref().unwrap_or(notation).to_owned(),
            next: settings.and_then(|found| found.child("numStart")?.number("val")).unwrap_or(1),
            references: Vec::new(),
        }
    }

    /// Counts a reference and returns its mark.
    pub(super) fn refer(&mut self, reference: Element<'_>) -> String {
        let mut mark = String::new();
        if !matches!(reference.attribute("customMarkFollows").as_deref(), Some("1" | "true" | "on"))
        {
            mark = flow::mark(&numerals::written(self.next, &self.notation));
            self.next = self.next.saturating_add(1);
        }
        let id = reference.attribute("id").unwrap_or_default().into_owned();
        self.references.push(Reference { id, mark: mark.clone() });
        mark
    }

    /// The notes of an entry that have a reference, each once.
    pub(super) fn cited<'a>(&mut self, top: Element<'a>) -> Vec<Note<'a>> {
        let notes = top.children().flat_map(Element::children);
        let mut by_id: HashMap<_, _> =
            notes.filter_map(|note| Some((note.attribute("id")?, note))).collect();
        let note =
            |Reference { id, mark }| Some(Note { mark, element: by_id.remove(id.as_str())? });
        self.references.drain(..).filter_map(note).collect()
    }
}
