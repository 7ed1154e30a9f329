//! Collects the text of an RTF file by destination.

use std::collections::{BTreeMap, HashSet};

use super::words::{Destination, HIDDEN};
use crate::content::Content;
use crate::flow::{self, Flow, Position};
use crate::lines::Lines;

/// Text of one destination, with the paragraph and the table row that are open.
#[derive(Default)]
pub(super) struct Story {
    lines: Lines,
    flow: Flow,
    cell: Lines,
    cells: Vec<Lines>,
    /// The paragraph with its hidden words in their places, as other programs read it.
    whole: String,
    has_hidden_words: bool,
    /// The paragraphs that have hidden words, and those with struck text without its marks.
    hidden: String,
}

#[derive(Default)]
pub(super) struct Output {
    body: Story,
    text_box: Story,
    notes: Story,
    margins: Story,
    hidden: BTreeMap<&'static str, String>,
}

impl Output {
    /// The story of a visible destination.
    pub(super) fn story(&mut self, destination: Destination) -> Option<&mut Story> {
        match destination {
            Destination::Body => Some(&mut self.body),
            Destination::TextBox => Some(&mut self.text_box),
            Destination::Note => Some(&mut self.notes),
            Destination::Margin => Some(&mut self.margins),
            Destination::Hidden(_)
            | Destination::Fonts
            | Destination::Styles
            | Destination::Nowhere => None,
        }
    }

    pub(super) fn hide(&mut self, part: &'static str, text: &str) {
        let hidden = self.hidden.entry(part).or_default();
        if text != "\n" || !hidden.is_empty() && !hidden.ends_with('\n') {
            hidden.push_str(text);
        }
    }

    /// Begins a destination. Hidden text gets a new line, so that two properties stay apart.
    pub(super) fn begin(&mut self, destination: Destination) {
        if let Destination::Hidden(part) = destination {
            self.hide(part, "\n");
        }
    }

    /// Ends a group that has another destination than the group around it.
    pub(super) fn leave(&mut self, destination: Destination) {
        if let Some(story) = self.story(destination) {
            story.flush();
        }
        if destination == Destination::TextBox {
            self.body.flow.after.append(std::mem::take(&mut self.text_box.lines));
        }
    }

    pub(super) fn into_content(mut self) -> Content {
        self.leave(Destination::TextBox);
        let mut content = Content::default();
        for story in [&mut self.body, &mut self.text_box, &mut self.notes, &mut self.margins] {
            story.flush();
            content.hide(HIDDEN, flow::trimmed(&story.hidden));
        }
        let mut seen = HashSet::new();
        let margins: String =
            self.margins.lines.split_inclusive('\n').filter(|line| seen.insert(*line)).collect();
        content.show("body", self.body.lines.trimmed());
        content.show("notes", self.notes.lines.trimmed());
        content.show("headers and footers", flow::trimmed(&margins));
        self.hidden.into_iter().for_each(|(part, text)| content.hide(part, flow::trimmed(&text)));
        content
    }
}

impl Story {
    pub(super) fn show(&mut self, position: Position, is_struck: bool, text: &str) {
        self.flow.push_at(position, is_struck, text);
        self.whole.push_str(text);
    }

    pub(super) fn hide(&mut self, text: &str) {
        self.whole.push_str(text);
        self.has_hidden_words = true;
    }

    pub(super) fn end_paragraph(&mut self, is_in_table: bool) {
        if !is_in_table {
            self.end_row();
        }
        let unmarked = std::mem::take(&mut self.flow)
            .end("", if is_in_table { &mut self.cell } else { &mut self.lines });
        self.hidden.extend(unmarked);
        if std::mem::take(&mut self.has_hidden_words) {
            self.hidden.extend([&self.whole, "\n"]);
        }
        self.whole.clear();
    }

    /// Sets the outline level of the open paragraph.
    pub(super) fn set_outline(&mut self, level: Option<usize>) {
        self.flow.kind = flow::kind_of_outline(level);
    }

    pub(super) fn end_cell(&mut self) {
        self.end_paragraph(true);
        self.cells.push(std::mem::take(&mut self.cell));
    }

    pub(super) fn end_row(&mut self) {
        self.cells.extend(Some(std::mem::take(&mut self.cell)).filter(|cell| !cell.is_empty()));
        flow::push_row(&std::mem::take(&mut self.cells), &mut self.lines);
    }

    fn flush(&mut self) {
        self.end_row();
        if !self.whole.is_empty() || !self.flow.after.is_empty() {
            self.end_paragraph(false);
        }
    }
}
