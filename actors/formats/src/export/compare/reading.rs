//! The lines and numbers that check a comparison. They come from the reader of imports, not from its own units.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::margins::is_shown;
use super::package::links;
use super::source::page_numbers;
use crate::docx::trace::Kind;
use crate::error::ReadError;
use crate::export::original::Original;

#[derive(Default)]
pub(super) struct Reading {
    /// The paragraphs of the body and the notes, without empty ones and with single spaces.
    lines: Vec<String>,
    /// Those of the headers and footers, which sections repeat.
    margins: BTreeSet<String>,
    /// Those among `margins` that a page can show.
    shown: BTreeSet<String>,
    labels: Vec<Label>,
    pub(super) sections: usize,
}

struct Label {
    text: String,
    definition: Option<u32>,
}

impl Reading {
    pub(super) fn of(file: &Original<'_>, has_even_pages: bool) -> Result<Self, ReadError> {
        let shown = shown_parts(file, has_even_pages)?;
        let sections =
            file.trees[0].top().all("pPr").filter(|it| it.child("sectPr").is_some()).count();
        let mut reading = Self { sections, ..Self::default() };
        for tokens in file.trace.tokens.chunk_by(|one, other| one.part == other.part) {
            let top = file.trees[tokens[0].part].top();
            let is_margin = top.children().any(|root| matches!(root.name(), "hdr" | "ftr"));
            let pages = page_numbers(top);
            let mut text = String::new();
            for token in tokens.iter().filter(|token| !pages.contains(&token.node)) {
                if token.kind == Kind::Label && !is_margin {
                    let definition = file.trace.parts[token.part]
                        .items
                        .get(&token.node)
                        .map(|item| item.definition);
                    reading.labels.push(Label { text: token.text.clone(), definition });
                    text += "# ";
                } else {
                    text += &token.text;
                }
            }
            let lines = text
                .lines()
                .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
                .filter(|line| !line.is_empty());
            if is_margin {
                reading.shown.extend(lines.clone().filter(|_| shown.contains(&tokens[0].part)));
                reading.margins.extend(lines);
            } else {
                reading.lines.extend(lines);
            }
        }
        Ok(reading)
    }

    pub(super) fn has_words_of(&self, other: &Self) -> bool {
        self.lines == other.lines
            && self.shown.is_subset(&other.margins)
            && other.shown.is_subset(&self.margins)
    }

    /// The definitions of the lists whose numbers differ in another reading with the same words.
    pub(super) fn miscounted(&self, other: &Self) -> BTreeSet<u32> {
        let pairs = self.labels.iter().zip(&other.labels);
        pairs
            .filter(|(own, other)| own.text != other.text)
            .map(|(own, _)| own.definition.unwrap_or(0))
            .collect()
    }
}

/// The indexes of the parts with the tokens of the headers and footers that a page can show.
fn shown_parts(file: &Original<'_>, has_even_pages: bool) -> Result<HashSet<usize>, ReadError> {
    let parts = &file.trace.parts;
    let links = links(file.file, &parts[0].entry)?;
    let part = |id: &str| {
        let entry = links.get(id)?.entry.as_ref()?;
        let index = parts.iter().position(|part| part.entry == *entry)?;
        Some(parts[index].repeats.unwrap_or(index))
    };
    let mut slots = HashMap::new();
    let mut shown = HashSet::new();
    for section in file.trees[0].top().all("sectPr") {
        for reference in section.children() {
            let Some(part) = reference.attribute("id").and_then(|id| part(&id)) else { continue };
            slots.insert((reference.name(), reference.attribute("type").unwrap_or_default()), part);
        }
        let used =
            slots.iter().filter(|((_, pages), _)| is_shown(pages, Some(section), has_even_pages));
        shown.extend(used.map(|(_, part)| *part));
    }
    Ok(shown)
}
