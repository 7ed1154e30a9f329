//! Reads tables whose lines cross each other. A cell that spans rows is repeated in each, and one that spans columns
//! stands in the first.

use std::collections::BTreeMap;
use std::ops::Range;

use super::columns::Columns;
use super::rows::{self, Entry, Line};
use super::{Found, Piece, Row, Table, by_baseline, is_value};
use crate::layout::rules::{Rule, Rules, TOLERANCE};

/// The grid of a chart has fewer cells with text.
const FILLED_PERCENT_MIN: usize = 20;

/// Takes the pieces of the tables out of `free`.
pub(super) fn take<'a>(free: &mut Vec<Piece<'a>>, rules: &Rules) -> Vec<Found<'a>> {
    let mut lattices = rules.lattices();
    // A table may lie inside of a frame.
    lattices.sort_by(|one, other| one.bounds().area().total_cmp(&other.bounds().area()));
    let mut found = Vec::new();
    for lattice in lattices {
        let bounds = lattice.bounds();
        let is_inside = |piece: &Piece<'_>| bounds.contains(piece.segment.middle());
        let pieces: Vec<_> = free.iter().copied().filter(is_inside).collect();
        if let Some(table) = Grid::new(&lattice, &pieces).and_then(|grid| grid.table(&pieces)) {
            free.retain(|piece| !is_inside(piece));
            found.push(Found::Table(table, pieces));
        }
    }
    found
}

/// The borders between the columns, and those between the bands. A band has one row or several.
struct Grid<'r> {
    lattice: &'r Rules,
    xs: Vec<f64>,
    ys: Vec<f64>,
}

impl<'r> Grid<'r> {
    fn new(lattice: &'r Rules, pieces: &[Piece<'_>]) -> Option<Self> {
        let bounds = lattice.bounds();
        let inner = |rules: &[Rule], from: f64, to: f64| {
            let mut all: Vec<f64> = rules.iter().map(|rule| rule.at).collect();
            all.dedup();
            all.retain(|at| (from + TOLERANCE..to - TOLERANCE).contains(at));
            all
        };
        let xs = inner(&lattice.vertical, bounds.x0, bounds.x1);
        let ys = inner(&lattice.horizontal, bounds.y0, bounds.y1);
        let mut grid = (!xs.is_empty() && pieces.len() >= 4).then_some(Self { lattice, xs, ys })?;
        grid.add_unruled_borders(pieces);
        Some(grid)
    }

    /// Several columns of numbers may stand between two lines.
    fn add_unruled_borders(&mut self, pieces: &[Piece<'_>]) {
        let mut by_column = BTreeMap::<usize, Vec<Piece<'_>>>::new();
        for piece in pieces {
            let area = piece.segment.area;
            let column = self.column_at(area.x0 + 1.0);
            if column == self.column_at(area.x1 - 1.0) {
                by_column.entry(column).or_default().push(*piece);
            }
        }
        for own in by_column.values() {
            let lines = by_baseline(own);
            let has_values =
                |line: &&Vec<Piece<'_>>| line[1..].iter().any(|it| is_value(&it.segment.text));
            if lines.iter().filter(has_values).count() >= (lines.len() / 2).max(2) {
                let Columns(columns) = Columns::of(&lines);
                self.xs.extend(columns.windows(2).map(|pair| pair[0].end.midpoint(pair[1].start)));
            }
        }
        self.xs.sort_by(f64::total_cmp);
    }

    fn column_at(&self, x: f64) -> usize {
        self.xs.partition_point(|&border| border < x)
    }

    fn band_of(&self, piece: &Piece<'_>) -> usize {
        self.ys.partition_point(|&border| border < piece.segment.middle().y)
    }

    /// The columns between the lines at the left and at the right of a piece.
    fn span_of(&self, piece: &Piece<'_>) -> Range<usize> {
        let middle = piece.segment.middle();
        let beside =
            self.lattice.vertical.iter().filter(|rule| (rule.from..rule.to).contains(&middle.y));
        let left = beside.clone().rfind(|rule| rule.at < middle.x);
        let right = beside.clone().find(|rule| rule.at >= middle.x);
        left.map_or(0, |rule| self.column_at(rule.at + 0.01))
            ..right.map_or(self.xs.len(), |rule| self.column_at(rule.at - 0.01)) + 1
    }

    /// The bands between the lines above and below a piece.
    fn bands_of(&self, piece: &Piece<'_>) -> Range<usize> {
        let middle = piece.segment.middle();
        let beside =
            self.lattice.horizontal.iter().filter(|rule| (rule.from..rule.to).contains(&middle.x));
        let band = |y: f64| self.ys.partition_point(|&border| border < y);
        let above = beside.clone().rfind(|rule| rule.at < middle.y);
        let below = beside.clone().find(|rule| rule.at >= middle.y);
        above.map_or(0, |rule| band(rule.at + 0.01))
            ..below.map_or(self.ys.len(), |rule| band(rule.at - 0.01)) + 1
    }

    fn line<'a>(&self, pieces: &[Piece<'a>]) -> Line<'a> {
        let spans: Vec<_> = pieces.iter().map(|piece| self.span_of(piece)).collect();
        let entry = |(piece, span): (&Piece<'a>, &Range<usize>)| {
            let area = piece.segment.area;
            let own = self.column_at(area.x0 + 1.0)..self.column_at(area.x1 - 1.0) + 1;
            let is_alone = spans.iter().filter(|other| *other == span).count() == 1;
            let is_plain_value =
                own.len() == 1 && is_value(&piece.segment.text) && self.band_of(piece) > 1;
            let middle = self.column_at(area.center().x);
            let columns = if is_alone && !is_plain_value {
                span.clone()
            } else if own.len() > 2 {
                own
            } else {
                middle..middle + 1
            };
            Entry { piece: *piece, columns }
        };
        pieces.iter().zip(&spans).map(entry).collect()
    }

    fn table(&self, pieces: &[Piece<'_>]) -> Option<Table> {
        let columns = self.xs.len() + 1;
        let mut bands = BTreeMap::<usize, Vec<Piece<'_>>>::new();
        let mut tall = BTreeMap::<(usize, usize, usize), Vec<Piece<'_>>>::new();
        for piece in pieces {
            match self.bands_of(piece) {
                own if own.len() > 1 => tall
                    .entry((own.start, own.end, self.span_of(piece).start))
                    .or_default()
                    .push(*piece),
                _ => bands.entry(self.band_of(piece)).or_default().push(*piece),
            }
        }
        // A column may lack its lines and still have a value for each band.
        let is_unruled = |&(first, end, _): &(usize, usize, usize), own: &mut Vec<Piece<'_>>| {
            let mut used: Vec<_> = own.iter().map(|piece| self.band_of(piece)).collect();
            used.sort_unstable();
            used.dedup();
            let is_entry = |it: &&Piece<'_>| {
                is_value(&it.segment.text) || it.segment.text.starts_with(char::is_uppercase)
            };
            let values = own.iter().filter(|piece| is_value(&piece.segment.text)).count();
            used.len() > 1 && values == own.len()
                || values > 3 && 3 * values > own.len()
                || used.len() > 2
                    && 3 * used.len() >= 2 * (end - first)
                    && own.iter().filter(is_entry).count() >= used.len()
        };
        for piece in tall.extract_if(.., is_unruled).flat_map(|(_, own)| own) {
            bands.entry(self.band_of(&piece)).or_default().push(piece);
        }
        let is_ruled = bands.len() > 2;
        let mut rows = BTreeMap::<(usize, usize), Row>::new();
        for (number, (&band, own)) in bands.iter().enumerate() {
            let lines: Vec<_> = by_baseline(own).iter().map(|line| self.line(line)).collect();
            let own =
                rows::of_band(&lines, is_ruled || number == 0 && bands.len() > 1, number == 0);
            rows.extend(
                own.into_iter()
                    .enumerate()
                    .map(|(at, lines)| ((band, at), rows::row(lines, columns))),
            );
        }
        for ((first, end, column), own) in tall {
            let mut text = String::new();
            by_baseline(&own)
                .iter()
                .flatten()
                .for_each(|piece| rows::append(&mut text, &piece.segment.text));
            if rows.range((first, 0)..(end, 0)).next().is_none() {
                rows.insert(
                    (first, 0),
                    Row { cells: vec![String::new(); columns], area: super::area_of(&own) },
                );
            }
            rows.range_mut((first, 0)..(end, 0))
                .for_each(|(_, row)| rows::append(&mut row.cells[column], &text));
        }
        let table = Table::new(rows.into_values().collect())?;
        let filled: usize = table.rows.iter().map(Row::filled).sum();
        (100 * filled >= FILLED_PERCENT_MIN * table.rows.len() * table.header.len())
            .then_some(table)
    }
}
