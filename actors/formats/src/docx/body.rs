//! The paragraphs and tables of a DOCX. Only visible text is taken from the tree; the scan gets the rest from there.

use std::ops::Range;

use super::notes::{Note, Notes};
use super::numbering::Numbering;
use super::styles::{Look, Styles, is_on, value};
use super::trace::{Kind, Token, Trace};
use crate::flow::{self, Flow, Position};
use crate::lines::Lines;
use crate::ooxml::{Objects, chosen, math};
use crate::package::Review;
use crate::symbols::Symbols;
use crate::xml::Element;

/// Most columns of a table in Word, and so the widest cell.
const COLUMNS_MAX: usize = 63;

/// A longer cell that spans rows is their content and not their name, so it stands only in the first.
const REPEATED_BYTES_MAX: usize = 100;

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
    pub(super) trace: Trace,
}

/// A paragraph while its runs are read.
#[derive(Default)]
struct Paragraph {
    flow: Flow,
    has_hidden_runs: bool,
    /// The label of a run-in heading, whose paragraph goes on after its hidden end.
    label: Option<String>,
    /// The position of its first token in the trace.
    start: Option<usize>,
    /// The tokens of [`Flow::after`].
    after: Vec<Token>,
}

/// The cells of a row while it is read.
#[derive(Default)]
struct Cells {
    texts: Vec<Lines>,
    /// The cells of the row above.
    above: Vec<Lines>,
    /// The positions of the tokens of each cell in the trace.
    tokens: Vec<Range<usize>>,
}

impl Body {
    /// A line for each paragraph and table row below an element.
    pub(super) fn lines(&mut self, parent: Element<'_>) -> Lines {
        let mut lines = Lines::default();
        self.push_blocks(parent, &mut lines);
        lines
    }

    pub(super) fn note(&mut self, note: Note<'_>) -> String {
        self.trace.mark(self.trace.position(), Kind::NoteMark, note.element, &note.mark);
        let lines = self.lines(note.element);
        format!("{}\n", format!("{} {}", note.mark, lines.trim()).trim())
    }

    fn push_blocks(&mut self, parent: Element<'_>, lines: &mut Lines) {
        let mut paragraph = Paragraph::default();
        let mut above = Vec::new();
        for element in parent.children() {
            if element.name() == "p" {
                self.push_paragraph(element, &mut paragraph, lines);
                continue;
            }
            if element.children().next().is_some() {
                self.flush(&mut paragraph, lines);
            }
            match element.name() {
                "del" | "moveFrom" => {}
                "tr" => self.push_row(element, &mut above, lines),
                "oMath" => {
                    let line = math::linear(element) + "\n";
                    self.trace.push(Kind::Fixed, element, &line);
                    lines.push_str(&line);
                }
                "AlternateContent" => {
                    chosen(element).into_iter().for_each(|branch| self.push_blocks(branch, lines))
                }
                _ => {
                    let start = lines.len();
                    self.objects.place(element, lines);
                    self.trace.push(Kind::Fixed, element, &lines[start..]);
                    self.push_blocks(element, lines);
                }
            }
        }
        self.flush(&mut paragraph, lines);
    }

    /// Ends a paragraph that waits for a continuation.
    fn flush(&mut self, paragraph: &mut Paragraph, lines: &mut Lines) {
        let Paragraph { flow, after, label, .. } = std::mem::take(paragraph);
        if !flow.is_blank() || !flow.after.is_empty() {
            self.unmarked.extend(flow.end(&label.unwrap_or_default(), lines));
            self.trace.tokens.extend(after);
        }
    }

    fn push_row(&mut self, row: Element<'_>, above: &mut Vec<Lines>, lines: &mut Lines) {
        let properties = row.child("trPr");
        if properties.is_some_and(is_deleted) {
            return;
        }
        let skipped = properties.and_then(|found| found.child("gridBefore")?.number("val"));
        let start = self.trace.position();
        let mut cells = Cells { above: std::mem::take(above), ..Cells::default() };
        self.skip_cells(row, skipped.unwrap_or(0).min(COLUMNS_MAX), &mut cells);
        self.push_cells(row, &mut cells);
        flow::push_row(&cells.texts, lines);
        if cells.texts.len() > 1 {
            cells.tokens.into_iter().for_each(|cell| self.trace.flatten(cell));
        }
        self.trace.end_row(start, row, &cells.texts);
        *above = cells.texts;
    }

    fn skip_cells(&mut self, parent: Element<'_>, count: usize, cells: &mut Cells) {
        cells.texts.resize(cells.texts.len() + count, Lines::default());
        (0..count).for_each(|_| self.trace.push(Kind::CellEnd, parent, "\t"));
    }

    /// Collects the cells of a row, also those inside of content controls.
    fn push_cells(&mut self, parent: Element<'_>, cells: &mut Cells) {
        let mut covered = 0;
        for element in parent.children() {
            if element.name() != "tc" {
                self.push_cells(element, cells);
                continue;
            }
            self.skip_cells(parent, covered, cells);
            let start = self.trace.position();
            let mut text = self.lines(element);
            let merge = element.child("tcPr").and_then(|found| found.child("vMerge"));
            let is_merged =
                merge.is_some_and(|merge| !merge.has("val", "restart")) && text.trim().is_empty();
            let above = cells
                .above
                .get(cells.texts.len())
                .filter(|above| above.len() <= REPEATED_BYTES_MAX);
            if let Some(above) = above.filter(|_| is_merged && parent.all("tc").nth(1).is_some()) {
                self.trace.push(Kind::Fixed, element, above);
                text = above.clone();
            }
            cells.texts.push(text);
            cells.tokens.push(start..self.trace.position());
            self.trace.push(Kind::CellEnd, element, "\t");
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
        lines: &mut Lines,
    ) {
        let properties = element.child("pPr");
        let style = properties.and_then(|found| value(found, "pStyle"));
        let look = Look::of_paragraph(properties).over(self.styles.get(style.as_deref()));
        let end = properties.and_then(|found| found.child("rPr"));
        let is_deleted = end.is_some_and(is_deleted);
        let is_continued = is_deleted || self.styles.of_run(end).over(look).is_hidden == Some(true);
        let start = *paragraph.start.get_or_insert_with(|| self.trace.position());
        self.push_runs(element, look, paragraph);
        // An empty paragraph that only hides its end or ends a section takes no number.
        let ends_section = properties.is_some_and(|found| found.child("sectPr").is_some());
        let is_counted =
            !is_deleted && !((is_continued || ends_section) && paragraph.flow.is_blank());
        let label = if is_counted { self.numbering.next(look, style.as_deref()) } else { None };
        self.trace.count(element, self.numbering.counted.take());
        if let Some(label) = label.filter(|_| paragraph.label.is_none()) {
            self.trace.mark(start, Kind::Label, element, &label);
            paragraph.label = Some(label);
        }
        if std::mem::take(&mut paragraph.has_hidden_runs) {
            // Other programs read hidden words in their sentence, so the scan gets the paragraph as a whole.
            element.put_back();
        }
        if !is_continued {
            let Paragraph { mut flow, after, label, .. } = std::mem::take(paragraph);
            flow.kind = flow::kind_of_outline(look.outline);
            self.unmarked.extend(flow.end(&label.unwrap_or_default(), lines));
            self.trace.push(Kind::ParagraphEnd, element, "\n");
            self.trace.tokens.extend(after);
        }
    }

    fn push_runs(&mut self, parent: Element<'_>, look: Look, paragraph: &mut Paragraph) {
        for element in parent.children() {
            match element.name() {
                "pPr" | "rPr" | "sdtPr" | "del" | "moveFrom" | "rt" => {}
                "r" => match self.styles.of_run(element.child("rPr")).over(look) {
                    Look { is_hidden: Some(true), .. } => {
                        paragraph.has_hidden_runs = true;
                        let has_words = element.all("t").any(|it| !it.text().trim().is_empty());
                        self.review.hidden_runs += usize::from(has_words);
                    }
                    look => self.push_runs(element, look, paragraph),
                },
                "drawing" | "pict" | "object" | "txbxContent" => {
                    let start = self.trace.position();
                    self.push_blocks(element, &mut paragraph.flow.after);
                    paragraph.after.extend(self.trace.tokens.drain(start..));
                }
                "AlternateContent" => chosen(element)
                    .into_iter()
                    .for_each(|branch| self.push_runs(branch, look, paragraph)),
                _ if self.push_text(element, look, &mut paragraph.flow).is_some() => {}
                _ => self.push_runs(element, look, paragraph),
            }
        }
    }

    /// Reads an element that stands for text. `None` for any other.
    fn push_text(&mut self, element: Element<'_>, look: Look, flow: &mut Flow) -> Option<()> {
        let position = look.position.unwrap_or_default();
        let is_struck = look.is_struck == Some(true) || look.is_struck_twice == Some(true);
        let (kind, text) = match element.name() {
            "t" => match look.symbols() {
                // The letters behind the symbols stay in the tree, since other programs read them as letters.
                Some(symbols) => (Kind::Whole, symbols.decode(&element.text())),
                None if is_struck || position != Position::Normal => (Kind::Styled, element.take()),
                None => (Kind::Text, element.take()),
            },
            "tab" | "ptab" => (Kind::Whole, "\t".to_owned()),
            "br" | "cr" => (Kind::Whole, "\n".to_owned()),
            "noBreakHyphen" => (Kind::Whole, "-".to_owned()),
            // Word writes an emoji as `symEx`, and as text only in the fallback.
            "sym" | "symEx" => (Kind::Whole, symbol(element).unwrap_or_default()),
            "checkBox" => (Kind::Fixed, check_box(element).to_owned()),
            "ddList" => (Kind::Fixed, selection(element).unwrap_or_default()),
            "footnoteReference" => (Kind::Reference, self.footnotes.refer(element)),
            "endnoteReference" => (Kind::Reference, self.endnotes.refer(element)),
            "oMath" => (Kind::Formula, math::linear(element)),
            "oMathPara" => {
                let formulas = element.children().filter(|child| child.name() == "oMath");
                (Kind::Formula, formulas.map(math::linear).collect::<Vec<_>>().join("\n"))
            }
            _ => return None,
        };
        match element.name() {
            "t" | "noBreakHyphen" | "sym" | "symEx" => flow.push_at(position, is_struck, &text),
            _ => flow.push(&text),
        }
        self.trace.push(kind, element, &text);
        Some(())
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
