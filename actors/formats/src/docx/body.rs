//! The paragraphs and tables of a DOCX. Only visible text is taken from the tree; the scan gets the rest from there.

use super::notes::{Note, Notes};
use super::numbering::Numbering;
use super::styles::{Look, Styles, is_on, value};
use crate::flow::{self, Flow};
use crate::ooxml::{Objects, chosen, math};
use crate::package::Review;
use crate::symbols::Symbols;
use crate::xml::Element;

/// Most columns of a table in Word, and so the widest cell.
const COLUMNS_MAX: usize = 63;

/// The definitions and counters of a document, which all its entries share.
#[derive(Default)]
pub(super) struct Body {
    pub(super) styles: Styles,
    pub(super) numbering: Numbering,
    pub(super) footnotes: Notes,
    pub(super) endnotes: Notes,
    pub(super) objects: Objects,
    pub(super) review: Review,
    /// The paragraphs that have struck text, without its marks.
    pub(super) unmarked: String,
}

/// A paragraph while its runs are read.
#[derive(Default)]
struct Paragraph {
    flow: Flow,
    has_hidden_runs: bool,
}

impl Body {
    /// A line for each paragraph and table row below an element.
    pub(super) fn lines(&mut self, parent: Element<'_>) -> String {
        let mut lines = String::new();
        self.push_blocks(parent, &mut lines);
        lines
    }

    pub(super) fn note(&mut self, note: Note<'_>) -> String {
        let lines = self.lines(note.element);
        format!("{}\n", format!("{} {}", note.mark, lines.trim()).trim())
    }

    fn push_blocks(&mut self, parent: Element<'_>, lines: &mut String) {
        let mut paragraph = Paragraph::default();
        for element in parent.children() {
            if element.name() == "p" {
                self.push_paragraph(element, &mut paragraph, lines);
                continue;
            }
            if element.children().next().is_some() {
                self.unmarked.extend(paragraph.flush(lines));
            }
            match element.name() {
                "del" | "moveFrom" => {}
                "tr" => self.push_row(element, lines),
                "oMath" => lines.extend([&math::linear(element), "\n"]),
                "AlternateContent" => {
                    chosen(element).into_iter().for_each(|branch| self.push_blocks(branch, lines))
                }
                _ => {
                    self.objects.place(element, lines);
                    self.push_blocks(element, lines);
                }
            }
        }
        self.unmarked.extend(paragraph.flush(lines));
    }

    fn push_row(&mut self, row: Element<'_>, lines: &mut String) {
        let properties = row.child("trPr");
        if properties.is_some_and(is_deleted) {
            return;
        }
        let skipped = properties.and_then(|found| found.child("gridBefore")?.number("val"));
        let mut cells = vec![String::new(); skipped.unwrap_or(0).min(COLUMNS_MAX)];
        self.push_cells(row, &mut cells);
        flow::push_row(&cells, lines);
    }

    /// Collects the cells of a row, also those inside of content controls.
    fn push_cells(&mut self, parent: Element<'_>, cells: &mut Vec<String>) {
        let mut covered = 0;
        for element in parent.children() {
            if element.name() != "tc" {
                self.push_cells(element, cells);
                continue;
            }
            cells.resize(cells.len() + covered, String::new());
            cells.push(self.lines(element));
            let span =
                element.child("tcPr").and_then(|found| found.child("gridSpan")?.number("val"));
            covered = span.unwrap_or(1).clamp(1, COLUMNS_MAX) - 1;
        }
    }

    /// Reads a paragraph. If its end is deleted or hidden, the next paragraph continues it.
    fn push_paragraph(
        &mut self,
        element: Element<'_>,
        paragraph: &mut Paragraph,
        lines: &mut String,
    ) {
        let properties = element.child("pPr");
        let style = properties.and_then(|found| value(found, "pStyle"));
        let look = Look::of_paragraph(properties).over(self.styles.get(style.as_deref()));
        let end = properties.and_then(|found| found.child("rPr"));
        let is_continued = end.is_some_and(is_deleted)
            || self.styles.of_run(end).over(look).is_hidden == Some(true);
        let label = if is_continued { None } else { self.numbering.next(look, style.as_deref()) };
        self.push_runs(element, look, paragraph);
        if std::mem::take(&mut paragraph.has_hidden_runs) {
            // Other programs read hidden words in their sentence, so the scan gets the paragraph as a whole.
            element.put_back();
        }
        if !is_continued {
            self.unmarked
                .extend(std::mem::take(paragraph).flow.end(&label.unwrap_or_default(), lines));
        }
    }

    fn push_runs(&mut self, parent: Element<'_>, look: Look, paragraph: &mut Paragraph) {
        let position = look.position.unwrap_or_default();
        let is_struck = look.is_struck == Some(true) || look.is_struck_twice == Some(true);
        for element in parent.children() {
            let flow = &mut paragraph.flow;
            match element.name() {
                "pPr" | "rPr" | "sdtPr" | "del" | "moveFrom" | "rt" => {}
                "r" => match self.styles.of_run(element.child("rPr")).over(look) {
                    Look { is_hidden: Some(true), .. } => paragraph.has_hidden_runs = true,
                    look => self.push_runs(element, look, paragraph),
                },
                "t" => match look.symbols() {
                    // The letters behind the symbols stay in the tree, since other programs read them as letters.
                    Some(symbols) => {
                        flow.push_at(position, is_struck, &symbols.decode(&element.text()))
                    }
                    None => flow.push_at(position, is_struck, &element.take()),
                },
                "tab" | "ptab" => flow.push("\t"),
                "br" | "cr" => flow.push("\n"),
                "noBreakHyphen" => flow.push_at(position, is_struck, "-"),
                // Word writes an emoji as `symEx`, and as text only in the fallback.
                "sym" | "symEx" => {
                    flow.push_at(position, is_struck, &symbol(element).unwrap_or_default())
                }
                "checkBox" => flow.push(check_box(element)),
                "ddList" => flow.push(&selection(element).unwrap_or_default()),
                "footnoteReference" => flow.push(&self.footnotes.refer(element)),
                "endnoteReference" => flow.push(&self.endnotes.refer(element)),
                "oMath" => flow.push(&math::linear(element)),
                "oMathPara" => {
                    let formulas = element.children().filter(|child| child.name() == "oMath");
                    flow.push(&formulas.map(math::linear).collect::<Vec<_>>().join("\n"));
                }
                "drawing" | "pict" | "object" | "txbxContent" => {
                    self.push_blocks(element, &mut flow.after)
                }
                "AlternateContent" => chosen(element)
                    .into_iter()
                    .for_each(|branch| self.push_runs(branch, look, paragraph)),
                _ => self.push_runs(element, look, paragraph),
            }
        }
    }
}

impl Paragraph {
    /// Ends a paragraph that waits for a continuation, as [`Flow::end`] does.
    fn flush(&mut self, lines: &mut String) -> Option<String> {
        let Self { flow, .. } = std::mem::take(self);
        if flow.is_blank() && flow.after.is_empty() { None } else { flow.end("", lines) }
    }
}

fn is_deleted(properties: Element<'_>) -> bool {
    properties.children().any(|mark| matches!(mark.name(), "del" | "moveFrom"))
}

fn symbol(element: Element<'_>) -> Option<String> {
    let code =
        char::from_u32(u32::from_str_radix(&element.attribute("char")?, 16).ok()?)?.to_string();
    let symbols = element.attribute("font").and_then(|font| Symbols::of_font(&font));
    Some(symbols.map(|symbols| symbols.decode(&code)).unwrap_or(code))
}

fn check_box(field: Element<'_>) -> &'static str {
    let state = field.child("checked").or_else(|| field.child("default"));
    if state.is_some_and(is_on) { "☒" } else { "☐" }
}

fn selection(field: Element<'_>) -> Option<String> {
    let place = field
        .child("result")
        .or_else(|| field.child("default"))
        .and_then(|found| found.number("val"));
    let mut entries = field.children().filter(|child| child.name() == "listEntry");
    Some(entries.nth(place.unwrap_or(0))?.attribute("val")?.into_owned())
}
