//! What the check of a comparison looks at. It comes from the reader of imports, and not from the comparison's units.

use std::collections::BTreeSet;

use super::source::page_numbers;
use crate::docx::trace::Kind;
use crate::export::original::Original;

#[derive(Default)]
pub(super) struct Reading {
    /// The paragraphs of the body and the notes, without empty ones and with single spaces.
    lines: Vec<String>,
    /// Those of the headers and footers, which sections repeat.
    margins: BTreeSet<String>,
    labels: Vec<Label>,
    pub(super) sections: usize,
}

struct Label {
    text: String,
    definition: Option<u32>,
}

impl Reading {
    pub(super) fn of(file: &Original<'_>) -> Self {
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
                reading.margins.extend(lines);
            } else {
                reading.lines.extend(lines);
            }
        }
        reading
    }

    pub(super) fn has_words_of(&self, other: &Self) -> bool {
        self.lines == other.lines && self.margins == other.margins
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
