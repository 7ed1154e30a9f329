//! Finds the tables of a page: first those with a lattice of lines, then those that only alignment makes.

mod aligned;
mod columns;
mod rows;
mod ruled;

use std::collections::BTreeMap;

use hayro_font::kurbo::Rect;
use structure::Label;

use super::page::{Page, Segment, TextLine};

/// In points.
const FOLLOWER_DISTANCE_MAX: f64 = 50.0;

/// A table or a line outside of any.
pub(super) enum Item {
    Line(TextLine),
    Table(Table),
}

/// At least two rows with the same number of cells.
pub(super) struct Table {
    pub(super) rows: Vec<Row>,
    /// The first row, which may be on an earlier page.
    pub(super) header: Vec<String>,
}

pub(super) struct Row {
    pub(super) cells: Vec<String>,
    pub(super) area: Rect,
}

/// A segment with its position in the lines of the page.
#[derive(Clone, Copy)]
struct Piece<'a> {
    line: usize,
    number: usize,
    segment: &'a Segment,
}

/// The meaning of some pieces.
enum Found<'a> {
    Table(Table, Vec<Piece<'a>>),
    /// Running text in columns, which was drawn across them.
    Columns(Vec<Vec<Piece<'a>>>),
}

/// The tables and the other lines of a page, each at the place where the page begins to draw it.
pub(super) fn items(page: &mut Page) -> Vec<Item> {
    let mut lines = std::mem::take(&mut page.lines);
    lines.iter_mut().for_each(join_signs);
    let pieces = lines.iter().enumerate().flat_map(|(line, own)| {
        own.segments.iter().enumerate().map(move |(number, segment)| Piece {
            line,
            number,
            segment,
        })
    });
    let mut free: Vec<Piece<'_>> = pieces.collect();
    let mut found = ruled::take(&mut free, &page.rules);
    free.retain(|piece| !lines[piece.line].is_turned);
    found.extend(aligned::find(&free, &page.rules));
    let mut is_taken: Vec<Vec<bool>> =
        lines.iter().map(|line| vec![false; line.segments.len()]).collect();
    let mut placed = BTreeMap::<usize, Vec<Item>>::new();
    for one in found {
        let (items, pieces) = match one {
            Found::Table(table, pieces) => (vec![Item::Table(table)], pieces),
            Found::Columns(lines) => {
                let line = |pieces: &Vec<Piece<'_>>| {
                    let segments = pieces.iter().map(|piece| piece.segment.clone()).collect();
                    Item::Line(TextLine { segments, is_turned: false })
                };
                (lines.iter().map(line).collect(), lines.concat())
            }
        };
        pieces.iter().for_each(|piece| is_taken[piece.line][piece.number] = true);
        placed.entry(place(&pieces, &lines)).or_default().extend(items);
    }
    let mut items = Vec::new();
    for (number, (mut line, is_taken)) in lines.into_iter().zip(is_taken).enumerate() {
        let mut is_taken = is_taken.into_iter();
        line.segments.retain(|_| is_taken.next() != Some(true));
        items.extend((!line.segments.is_empty()).then_some(Item::Line(line)));
        items.extend(placed.remove(&number).into_iter().flatten());
    }
    items
}

/// The line after which some pieces are read. A program may draw a table after the text that stands right below it.
fn place(pieces: &[Piece<'_>], lines: &[TextLine]) -> usize {
    let drawn = pieces.iter().map(|piece| piece.line).min().unwrap_or(0);
    let area = area_of(pieces);
    let below = Rect::new(area.x0, area.y1 + 3.0, area.x1, area.y1 + FOLLOWER_DISTANCE_MAX);
    let follower = lines[..drawn].iter().position(|line| {
        !line.is_turned && line.area().overlaps(below) && line.area().y0 > area.y1
    });
    follower.and_then(|line| line.checked_sub(1)).unwrap_or(drawn)
}

/// Joins a bullet or the sign of a currency with the words after it, which it stands apart from.
fn join_signs(line: &mut TextLine) {
    let mut at = 0;
    while let [sign, next, ..] = &line.segments[at..] {
        let is_currency = matches!(&*sign.text, "$" | "€" | "£" | "¥") && is_value(&next.text);
        let is_bullet = matches!(&*sign.text, "•" | "◦" | "▪" | "●" | "\u{fffd}");
        let is_label = line.segments.len() == 2
            && Label::depth_of(&sign.text).is_some()
            && !is_value(&next.text);
        let is_caption = line.segments.len() == 2 && at == 0 && structure::is_caption(&sign.text);
        if is_currency
            || is_caption
            || (is_bullet || is_label) && next.area.x0 - sign.area.x1 < 4.0 * next.size
        {
            let both =
                TextLine { segments: line.segments.drain(at..at + 2).collect(), is_turned: false };
            line.segments.insert(at, both.whole());
        }
        at += 1;
    }
}

/// Whether a text is a number, a date or a sign for a missing one.
fn is_value(text: &str) -> bool {
    let count = |is: fn(char) -> bool| text.chars().filter(|&sign| is(sign)).count();
    let digits = count(char::is_numeric);
    digits > count(char::is_alphabetic)
        || matches!(text, "-" | "–" | "—" | ".." | ":" | "n/a" | "N/A")
}

/// Divides pieces by their baseline, from the top. Each line is ordered from the left.
fn by_baseline<'a>(pieces: &[Piece<'a>]) -> Vec<Vec<Piece<'a>>> {
    let mut pieces = pieces.to_vec();
    pieces.sort_by(|one, other| one.segment.baseline.total_cmp(&other.segment.baseline));
    let mut lines: Vec<Vec<Piece<'a>>> = Vec::new();
    for piece in pieces {
        let is_level = |line: &&mut Vec<Piece<'_>>| {
            let first = line[0].segment;
            piece.segment.baseline - first.baseline < 0.45 * first.size.max(piece.segment.size)
        };
        match lines.last_mut().filter(is_level) {
            Some(line) => line.push(piece),
            None => lines.push(vec![piece]),
        }
    }
    for line in &mut lines {
        line.sort_by(|one, other| one.segment.area.x0.total_cmp(&other.segment.area.x0));
    }
    lines
}

fn area_of<'a, 'b: 'a>(pieces: impl IntoIterator<Item = &'a Piece<'b>>) -> Rect {
    pieces
        .into_iter()
        .map(|piece| piece.segment.area)
        .reduce(|all, next| all.union(next))
        .unwrap_or_default()
}

impl Table {
    /// Leaves out empty columns. `None` unless two rows have two cells each.
    fn new(mut rows: Vec<Row>) -> Option<Self> {
        let columns = rows.first()?.cells.len();
        let is_used: Vec<bool> =
            (0..columns).map(|at| rows.iter().any(|row| !row.cells[at].is_empty())).collect();
        for row in &mut rows {
            let mut is_used = is_used.iter();
            row.cells.retain(|_| is_used.next() == Some(&true));
        }
        rows.iter().filter(|row| row.filled() > 1).nth(1)?;
        Some(Self { header: rows[0].cells.clone(), rows })
    }

    /// Whether a table at the top of the next page has the same columns.
    pub(super) fn leads_to(&self, next: &Self) -> bool {
        let left = |table: &Self| table.rows.iter().map(|row| row.area.x0).fold(f64::MAX, f64::min);
        let values = |row: &Row| row.cells.iter().any(|cell| is_value(cell));
        let has_other_header = next.header != self.header
            && !values(&next.rows[0])
            && self.rows.last().is_some_and(values);
        self.header.len() == next.header.len()
            && (left(self) - left(next)).abs() < 40.0
            && !has_other_header
    }
}

impl Row {
    fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.is_empty()).count()
    }
}
