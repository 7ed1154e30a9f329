//! Plans whole new lines: as paragraphs or rows that look like their neighbours.

use super::atoms::{Atom, Count};
use super::labels;
use super::original::{Original, copied};
use super::plan::{Block, NewCell, NewParagraph, Plan, Properties};
use super::redline::Fate;
use crate::docx::trace::{Kind, Token};
use crate::xml::Element;

/// The lines on each side among which a new paragraph looks for its model.
const MODELS_MAX: usize = 40;
/// Most columns of a table in Word.
const COLUMNS_MAX: usize = 63;
/// Parts of the ids of styles that are no model for running text.
const TITLES: [&str; 6] = ["heading", "titl", "titre", "berschrift", "caption", "toc"];

/// A paragraph or a row of the old text.
pub(super) struct Line<'a> {
    end: &'a Token,
    label: Option<&'a Token>,
    /// Its longest piece of ordinary text.
    text: Option<&'a Token>,
    begins_note: bool,
}

/// Places new lines between the lines of the old text.
pub(super) struct Blocks<'a> {
    pub(super) original: &'a Original<'a>,
    pub(super) lines: &'a [Line<'a>],
    pub(super) plans: &'a mut [Plan],
    /// The number of old lines before the new ones.
    pub(super) position: usize,
    /// Whether the new lines replace the line before them.
    pub(super) replaces: bool,
}

/// The old line beside which a new one is placed.
#[derive(Clone, Copy)]
enum Place<'a> {
    After(&'a Token),
    Before(&'a Token),
}

pub(super) fn ends_line(atom: &Atom<'_>) -> bool {
    atom.text == "\n" && matches!(atom.kind(), Some(Kind::ParagraphEnd | Kind::RowEnd))
}

pub(super) fn lines<'a>(atoms: &[Atom<'a>]) -> Vec<Line<'a>> {
    let line = |atoms: &[Atom<'a>]| {
        let of_kind = |kind| atoms.iter().filter_map(Atom::token).filter(move |it| it.kind == kind);
        Some(Line {
            end: atoms.last().filter(|last| ends_line(last))?.token()?,
            label: of_kind(Kind::Label).next(),
            text: of_kind(Kind::Text).max_by_key(|token| token.text.len()),
            begins_note: of_kind(Kind::NoteMark).next().is_some(),
        })
    };
    atoms.split_inclusive(ends_line).filter_map(line).collect()
}

impl<'a> Blocks<'a> {
    /// Plans one inserted line, and returns its atoms. With `count`, Word numbers it if it begins as a neighbour does.
    pub(super) fn insert<'b>(&mut self, line: &[Atom<'b>], count: Option<Count>) -> Vec<Atom<'b>> {
        let mut line = line.to_vec();
        if let Some(place) = self.row_place(line.iter().any(|atom| atom.text.contains('\t'))) {
            let block = self.row(place.token(), &line);
            self.push(place, place.token().node, block);
            return line;
        }
        let Some(place) = self.paragraph_place() else { return line };
        let anchor = place.token();
        let numbered = self
            .models(anchor)
            .find_map(|model| Some((model, labels::head(&line, &model.label?.text)?, count?)));
        let mut model = self.models(anchor).enumerate().find_map(|(number, model)| {
            let is_own = self.replaces && number == 0;
            (model.label.is_none() && (is_own || self.is_running_text(model))).then_some(model)
        });
        if let Some((numbered, head, count)) = numbered {
            line = labels::take(line, head, count);
            model = Some(numbered);
        }
        let element = model.map(|model| self.original.element(model.end));
        let run_properties =
            model.and_then(|it| it.text).map(|it| self.original.run_properties(it));
        let mut paragraph = paragraph(element, run_properties.unwrap_or_default(), &line);
        paragraph.runs = runs(&line).map(|(text, fate)| (text.to_owned(), fate)).collect();
        let table = self.table(anchor).filter(|_| anchor.kind == Kind::RowEnd);
        self.push(place, table.unwrap_or(anchor.node), Block::Paragraph(paragraph));
        line
    }

    fn neighbours(&self) -> [Option<&'a Line<'a>>; 2] {
        [self.lines[..self.position].last(), self.lines.get(self.position)]
    }

    /// A line becomes a row between two rows, and if it has tabs also at the end or the beginning of a table.
    fn row_place(&self, has_tabs: bool) -> Option<Place<'a>> {
        let [before, after] = self
            .neighbours()
            .map(|line| line.map(|line| line.end).filter(|end| end.kind == Kind::RowEnd));
        let Some(before) = before else { return after.filter(|_| has_tabs).map(Place::Before) };
        let table = self.table(before)?;
        let is_inside =
            after.is_some_and(|it| it.part == before.part && self.table(it) == Some(table));
        let has_ended = self.plans[before.part].after.contains_key(&table);
        (is_inside || has_tabs && !has_ended).then_some(Place::After(before))
    }

    /// After the line before, unless that would put the line into or behind a text box, or into a frame.
    fn paragraph_place(&self) -> Option<Place<'a>> {
        let [before, after] = self.neighbours();
        let Some(before) = before.map(|line| line.end) else {
            return after.map(|line| Place::Before(line.end));
        };
        let has_box = before.kind == Kind::ParagraphEnd
            && self.original.element(before).all("txbxContent").next().is_some();
        if has_box && self.replaces {
            return Some(Place::Before(before));
        }
        let is_better = |line: &&Line<'_>| {
            let is_outside = !self.replaces && self.depth(line.end) < self.depth(before);
            line.end.part == before.part && !line.begins_note && (has_box || is_outside)
        };
        Some(after.filter(is_better).map_or(Place::After(before), |line| Place::Before(line.end)))
    }

    /// The paragraphs with text on the level of `anchor`, nearest first.
    fn models(&self, anchor: &'a Token) -> impl Iterator<Item = &'a Line<'a>> + use<'a, '_> {
        let (before, after) = self.lines.split_at(self.position);
        let near = (0..MODELS_MAX).flat_map(|step| [before.iter().nth_back(step), after.get(step)]);
        let depth = self.depth(anchor);
        near.flatten().filter(move |Line { end, text, .. }| {
            end.kind == Kind::ParagraphEnd
                && end.part == anchor.part
                && text.is_some()
                && self.depth(end) == depth
        })
    }

    fn is_running_text(&self, line: &Line<'_>) -> bool {
        let Some(properties) = self.original.element(line.end).child("pPr") else { return true };
        let style = properties.child("pStyle").and_then(|style| style.attribute("val"));
        let style = style.unwrap_or_default().to_lowercase();
        properties.child("outlineLvl").is_none() && !TITLES.iter().any(|it| style.contains(it))
    }

    /// The number of cells and text boxes around a line.
    fn depth(&self, end: &Token) -> usize {
        self.original.ancestors(end).filter(|it| matches!(it.name(), "tc" | "txbxContent")).count()
    }

    fn table(&self, row: &Token) -> Option<usize> {
        self.original.ancestor(row, "tbl").map(Element::index)
    }

    /// A row like `model`. Its cells span no columns, since the text has a tab for each column; a single one spans all.
    fn row(&self, model: &Token, line: &[Atom<'_>]) -> Block {
        let row = self.original.element(model);
        let models: Vec<_> = row.children().filter(|child| child.name() == "tc").collect();
        let new_cell = |number: usize| {
            let model = models.get(number).or_else(|| models.last());
            let first = model.and_then(|cell| cell.child("p"));
            let first = first.filter(|it| it.all("numPr").next().is_none());
            let look = first.and_then(|it| it.child("r")?.child("rPr"));
            let look =
                format!("<w:rPr>{}</w:rPr>", copied(look, "strike dstrike vertAlign vanish"));
            let properties = model.and_then(|cell| cell.child("tcPr"));
            let properties = copied(properties, "gridSpan vMerge hMerge");
            NewCell { properties, paragraph: paragraph(first, look, line) }
        };
        let mut cells = Vec::new();
        let mut cell = new_cell(0);
        for (text, fate) in runs(line) {
            for (number, text) in text.split('\t').enumerate() {
                if number > 0 && cells.len() + 1 < COLUMNS_MAX {
                    let next = new_cell(cells.len() + 1);
                    cells.push(std::mem::replace(&mut cell, next));
                }
                cell.paragraph.runs.extend((!text.is_empty()).then(|| (text.to_owned(), fate)));
            }
        }
        if cells.is_empty() {
            let grid = self.original.ancestor(model, "tbl").and_then(|it| it.child("tblGrid"));
            let columns = grid.map_or(0, |grid| grid.all("gridCol").count()).max(models.len());
            cell.properties = format!(r#"<w:gridSpan w:val="{}"/>"#, columns.max(1));
        }
        let fate = cell.paragraph.fate;
        cells.push(cell);
        let properties = copied(row.child("trPr"), "gridBefore gridAfter wBefore wAfter tblHeader");
        Block::Row { properties, cells, fate }
    }

    fn push(&mut self, place: Place<'_>, node: usize, block: Block) {
        let plan = &mut self.plans[place.token().part];
        let side = match place {
            Place::After(_) => &mut plan.after,
            Place::Before(_) => &mut plan.before,
        };
        side.entry(node).or_default().push(block);
    }
}

impl<'a> Place<'a> {
    fn token(self) -> &'a Token {
        let (Self::After(token) | Self::Before(token)) = self;
        token
    }
}

/// An empty paragraph that ends as `line` does.
fn paragraph(
    model: Option<Element<'_>>,
    run_properties: String,
    line: &[Atom<'_>],
) -> NewParagraph {
    let properties = model.map(Properties::like).unwrap_or_default();
    let fate = line.last().map_or(Fate::Kept, |last| last.fate);
    NewParagraph { properties, run_properties, runs: Vec::new(), fate }
}

fn runs<'a>(line: &'a [Atom<'_>]) -> impl Iterator<Item = (&'a str, Fate)> {
    let written = line.iter().filter(|atom| atom.is_inserted() && atom.text != "\n");
    written.map(|atom| (&*atom.text, atom.fate))
}
