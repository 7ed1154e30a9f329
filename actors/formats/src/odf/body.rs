//! The paragraphs, lists and tables of `OpenDocument`. Only visible text is taken from the tree; the scan gets the
//! rest from there.

use std::collections::HashMap;
use std::rc::Rc;

use structure::Kind;

use super::lists::ListStyle;
use super::styles::{Look, Styles};
use crate::flow::{self, Flow};
use crate::lines::Lines;
use crate::numerals::Counters;
use crate::slides::{self, Frame};
use crate::xml::{Child, Element, is_among};

/// Most repetitions of a space, a cell or a row. The file gives only their number, which could be huge.
const REPEATS_MAX: usize = 64;
/// Most bytes that the repetitions of cells and rows add to a document. Nested tables would multiply them.
const REPEATED_BYTES_MAX: usize = 1 << 20;
/// Elements whose text is not on the page.
const UNSEEN: &str = "annotation label-separator notes number ruby-text script tracked-changes";

/// The styles and counters of a document.
#[derive(Default)]
pub(super) struct Body {
    pub(super) styles: Styles,
    /// The lines of embedded objects by their link, until their place is reached.
    pub(super) objects: HashMap<String, String>,
    /// The lines of the footnotes and endnotes so far.
    pub(super) notes: String,
    /// The paragraphs that have struck text, without its marks.
    pub(super) unmarked: String,
    headings: Counters,
    /// The counters of all lists. A list that continues another one shares them.
    counters: Vec<Counters>,
    counters_by_id: HashMap<String, usize>,
    counters_by_style: HashMap<String, usize>,
    repeated_bytes: usize,
}

/// The place of an item in a list.
#[derive(Clone)]
struct Nesting {
    style: Option<Rc<ListStyle>>,
    counters: usize,
    depth: usize,
}

/// A paragraph while its spans are read.
#[derive(Default)]
struct Paragraph {
    flow: Flow,
    /// Whether white space in the XML counts here. It is dropped at the start and after other white space.
    takes_space: bool,
    has_hidden_spans: bool,
}

impl Body {
    pub(super) fn new(styles: Styles, objects: HashMap<String, String>) -> Self {
        Self { styles, objects, ..Self::default() }
    }

    /// A line for each paragraph and table row below an element.
    pub(super) fn lines(&mut self, parent: Element<'_>) -> Lines {
        let mut lines = Lines::default();
        let mut children: Vec<_> = parent.children().collect();
        if parent.name() == "page" {
            children = slides::in_reading_order(children, frame);
        }
        children.into_iter().for_each(|child| self.push_block(child, &mut lines));
        lines
    }

    fn push_block(&mut self, element: Element<'_>, lines: &mut Lines) {
        match element.name() {
            name if is_among(UNSEEN, name) || element.has("display", "none") => {}
            "p" => self.push_paragraph(element, "", lines),
            "h" => {
                let label = self.heading_label(element);
                self.push_paragraph(element, &label, lines);
            }
            "list" => {
                let counters = self.counters_of(element);
                self.push_list(element, Nesting { style: None, counters, depth: 0 }, lines);
            }
            "frame" if element.has("class", "title") => {
                lines.append(self.lines(element).with_kind(Kind::Heading(2)));
            }
            "table-row" => self.push_row(element, lines),
            "object" | "object-ole" => {
                let object = element.attribute("href").and_then(|link| self.objects.remove(&*link));
                lines.push_str(&object.unwrap_or_default());
            }
            _ => element.children().for_each(|child| self.push_block(child, lines)),
        }
    }

    fn heading_label(&mut self, heading: Element<'_>) -> String {
        if heading.has("is-list-header", "true") || self.styles.list_name(heading) == Some("") {
            return String::new();
        }
        let depth = heading.number("outline-level").unwrap_or(1_usize).saturating_sub(1);
        let restart = heading
            .has("restart-numbering", "true")
            .then(|| heading.number("start-value").unwrap_or(1));
        self.styles.outline.next(&mut self.headings, depth, restart)
    }

    /// The index of the counters of an outermost list.
    fn counters_of(&mut self, list: Element<'_>) -> usize {
        let style = list.attribute("style-name").unwrap_or_default().into_owned();
        let named = list.attribute("continue-list").and_then(|id| self.counters_by_id.get(&*id));
        let last =
            self.counters_by_style.get(&style).filter(|_| list.has("continue-numbering", "true"));
        let index = named.or(last).copied().unwrap_or(self.counters.len());
        if index == self.counters.len() {
            self.counters.push(Counters::default());
        }
        self.counters_by_style.insert(style, index);
        self.counters_by_id.extend(list.attribute("id").map(|id| (id.into_owned(), index)));
        index
    }

    fn push_list(&mut self, list: Element<'_>, mut nesting: Nesting, lines: &mut Lines) {
        nesting.style =
            list.attribute("style-name").and_then(|name| self.styles.list(&name)).or(nesting.style);
        for item in list.children() {
            let mut is_first = item.name() == "list-item";
            for element in item.children() {
                match element.name() {
                    "list" => self.push_list(
                        element,
                        Nesting { depth: nesting.depth + 1, ..nesting.clone() },
                        lines,
                    ),
                    "p" | "h" => {
                        let is_labelled = std::mem::take(&mut is_first);
                        let label = if is_labelled {
                            self.item_label(item, element, &nesting)
                        } else {
                            None
                        };
                        self.push_paragraph(element, &label.unwrap_or_default(), lines);
                    }
                    _ => self.push_block(element, lines),
                }
            }
        }
    }

    fn item_label(
        &mut self,
        item: Element<'_>,
        paragraph: Element<'_>,
        nesting: &Nesting,
    ) -> Option<String> {
        let style = nesting
            .style
            .clone()
            .or_else(|| self.styles.list(self.styles.list_name(paragraph)?))?;
        let label = style.next(
            &mut self.counters[nesting.counters],
            nesting.depth,
            item.number("start-value"),
        );
        // An empty placeholder of a slide is a list with one empty item.
        paragraph.content().next().map(|_| label)
    }

    fn push_row(&mut self, row: Element<'_>, lines: &mut Lines) {
        let mut cells = Vec::new();
        for cell in row.children() {
            let text = self.lines(cell);
            let count = self.repeats(cell.number("number-columns-repeated"), &text);
            cells.extend(std::iter::repeat_n(text, count));
        }
        let mut line = Lines::default();
        flow::push_row(&cells, &mut line);
        let count = self.repeats(row.number("number-rows-repeated"), &line);
        lines.append(std::iter::repeat_n(line, count).collect());
    }

    fn repeats(&mut self, wanted: Option<usize>, text: &str) -> usize {
        let bytes = text.len() + 1;
        let room = (REPEATED_BYTES_MAX - self.repeated_bytes) / bytes;
        let more = (wanted.unwrap_or(1).clamp(1, REPEATS_MAX) - 1).min(room);
        self.repeated_bytes += more * bytes;
        more + 1
    }

    fn push_paragraph(&mut self, element: Element<'_>, label: &str, lines: &mut Lines) {
        let look = self.styles.look(element, Look::default());
        let mut paragraph = Paragraph::default();
        let level = || element.number("outline-level").unwrap_or(1_usize).saturating_sub(1);
        paragraph.flow.kind = flow::kind_of_outline((element.name() == "h").then(level));
        self.push_spans(element, look, &mut paragraph);
        if paragraph.has_hidden_spans {
            // Other programs read hidden words in their sentence, so the scan gets the paragraph as a whole.
            element.put_back();
        }
        if look.is_hidden != Some(true) || !paragraph.flow.is_blank() {
            self.unmarked.extend(paragraph.flow.end(label, lines));
        }
    }

    fn push_spans(&mut self, parent: Element<'_>, look: Look, paragraph: &mut Paragraph) {
        for child in parent.content() {
            match child {
                Child::Element(span)
                    if matches!(
                        span.name(),
                        "span" | "a" | "meta" | "meta-field" | "ruby" | "ruby-base"
                    ) =>
                {
                    self.push_spans(span, self.styles.look(span, look), paragraph);
                }
                Child::Element(_) | Child::Text(_) if look.is_hidden == Some(true) => {
                    paragraph.has_hidden_spans = true
                }
                Child::Element(element) => self.push_inline(element, look, paragraph),
                Child::Text(text) => paragraph.push_words(&text.take(), look),
            }
        }
    }

    fn push_inline(&mut self, element: Element<'_>, look: Look, paragraph: &mut Paragraph) {
        match element.name() {
            name if is_among(UNSEEN, name) => {}
            "hidden-text" if !element.has("is-hidden", "false") => {
                paragraph.has_hidden_spans = true
            }
            "s" => paragraph.push(&" ".repeat(element.number("c").unwrap_or(1).min(REPEATS_MAX))),
            "tab" => paragraph.push("\t"),
            "line-break" => paragraph.push("\n"),
            "note" => {
                let mark = flow::mark(
                    element.child("note-citation").map(Element::take).unwrap_or_default().trim(),
                );
                let lines =
                    element.child("note-body").map(|note| self.lines(note)).unwrap_or_default();
                self.notes.extend([&mark, " ", lines.trim(), "\n"]);
                paragraph.push(&mark);
            }
            // A field, such as a date or a reference, holds the text that it shows.
            _ if element.children().next().is_none() => self.push_spans(element, look, paragraph),
            _ if element.has("anchor-type", "as-char") && element.child("object").is_some() => {
                let lines = self.lines(element);
                match lines.trim() {
                    formula if !formula.contains('\n') => paragraph.push(formula),
                    _ => paragraph.flow.after.push_str(&lines),
                }
            }
            _ => self.push_block(element, &mut paragraph.flow.after),
        }
    }
}

fn frame(shape: Element<'_>) -> Frame {
    let length = |name| {
        let length = shape.attribute(name)?;
        let (number, unit) = length.split_at_checked(length.len().checked_sub(2)?)?;
        let units = [("cm", 10.0), ("mm", 1.0), ("in", 25.4), ("pt", 25.4 / 72.0)];
        Some(number.parse::<f64>().ok()? * units.iter().find(|(name, _)| *name == unit)?.1)
    };
    let area =
        || Some(Frame::at([length("x")?, length("y")?, length("width")?, length("height")?]));
    if shape.has("class", "title") { Frame::Title } else { area().unwrap_or(Frame::Unknown) }
}

impl Paragraph {
    fn push(&mut self, text: &str) {
        self.flow.push(text);
        self.takes_space = true;
    }

    fn push_words(&mut self, text: &str, look: Look) {
        let mut words = String::with_capacity(text.len());
        for next in text.chars() {
            let is_space = next.is_ascii_whitespace();
            if !is_space || self.takes_space {
                words.push(if is_space { ' ' } else { next });
            }
            self.takes_space = !is_space;
        }
        let words = look.symbols.map(|symbols| symbols.decode_private(&words)).unwrap_or(words);
        self.flow.push_at(look.position.unwrap_or_default(), look.is_struck == Some(true), &words);
    }
}
