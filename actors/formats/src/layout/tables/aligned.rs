//! Finds tables without a lattice: runs of lines whose segments stand in the same columns.

use hayro_font::kurbo::Rect;

use super::columns::Columns;
use super::rows::{self, Entry, Line};
use super::{Found, Piece, Table, area_of, by_baseline, is_value};
use crate::layout::rules::Rules;

/// Largest step between two lines of a table, in units of the font size.
const STEP_MAX: f64 = 3.6;
/// Most lines of one segment between two rows, such as the name of a group or the rest of a cell.
const SINGLE_LINES_MAX: usize = 4;

pub(super) fn find<'a>(pieces: &[Piece<'a>], rules: &Rules) -> Vec<Found<'a>> {
    let drawn: Vec<&[Piece<'a>]> = pieces.chunk_by(|one, next| one.line == next.line).collect();
    let is_prose = prose(&drawn);
    let mut found = Vec::new();
    let mut first = 0;
    for end in flow_ends(&drawn, &is_prose) {
        let flow = || std::iter::zip(&drawn[first..end], &is_prose[first..end]);
        let free: Vec<_> = flow()
            .filter(|(_, is_prose)| !**is_prose)
            .flat_map(|(line, _)| line.iter().copied())
            .collect();
        let barriers: Vec<_> =
            flow().filter(|(_, is_prose)| **is_prose).map(|(line, _)| area_of(*line)).collect();
        let lines = by_baseline(&free);
        let mut rest = &lines[..];
        while let Some(start) = rest.iter().position(|line| line.len() > 1) {
            let (region, after) = rest[start..].split_at(region_length(&rest[start..], &barriers));
            found.extend(read(region, rules));
            rest = after;
        }
        first = end;
    }
    found
}

/// Which of the drawn lines belong to paragraphs: long lines below each other, and the line that ends them.
fn prose(drawn: &[&[Piece<'_>]]) -> Vec<bool> {
    // Justified text has wide spaces, all of about the same width.
    let is_text = |line: &[Piece<'_>]| {
        let gaps = || {
            line.windows(2).map(|pair| {
                (pair[1].segment.area.x0 - pair[0].segment.area.x1) / pair[0].segment.size
            })
        };
        let words = line.iter().filter(|piece| !is_value(&piece.segment.text)).count();
        gaps().all(|gap| gap < 1.3) && 3 * words > 2 * line.len()
    };
    let is_long = |line: &[Piece<'_>]| {
        let words: usize = line.iter().map(|piece| piece.segment.text.split(' ').count()).sum();
        line.iter().any(|piece| piece.segment.is_long())
            || words > 4 && area_of(line).width() > 12.0 * line[0].segment.size
    };
    let mut is_prose = vec![false; drawn.len()];
    for (at, pair) in drawn.windows(2).enumerate() {
        let [above, below] = [area_of(pair[0]), area_of(pair[1])];
        let size = pair[0][0].segment.size;
        let is_below = (-0.5 * size..1.6 * size).contains(&(below.y0 - above.y1))
            && (below.x0 - above.x0).abs() < 4.0 * size;
        let is_alike = is_long(pair[1]) && (below.x1 - above.x1).abs() < 0.2 * above.width();
        let is_last = is_prose[at] && pair[1].len() == 1;
        if is_below
            && is_long(pair[0])
            && is_text(pair[0])
            && is_text(pair[1])
            && (is_alike || is_last)
        {
            is_prose[at..at + 2].fill(true);
        }
    }
    is_prose
}

/// The positions at which the text goes on in the next column of the page, and the end of the last one.
fn flow_ends(drawn: &[&[Piece<'_>]], is_prose: &[bool]) -> Vec<usize> {
    let mut ends = Vec::new();
    let mut edge: Option<f64> = None;
    for at in 1..drawn.len() {
        let last = area_of(drawn[at - 1]);
        let next = area_of(drawn[at]);
        edge = is_prose[at - 1].then_some(last.x1).or(edge);
        if next.y1 < last.y0 - 2.0 * next.height() && edge.take_if(|edge| next.x0 > *edge).is_some()
        {
            ends.push(at);
        }
    }
    ends.push(drawn.len());
    ends
}

/// The number of lines that may be one table. The first has several segments.
fn region_length(lines: &[Vec<Piece<'_>>], barriers: &[Rect]) -> usize {
    let mut length = 1;
    let mut area = area_of(&lines[0]);
    let mut last_row = &lines[0];
    let mut is_attached = true;
    for (at, line) in lines.iter().enumerate().skip(1) {
        let above = lines[at - 1][0].segment;
        let own = line[0].segment;
        let step = (own.baseline - above.baseline) / own.size.max(above.size);
        let between =
            Rect::new(area.x0 + own.size, above.baseline, area.x1 - own.size, own.area.y0);
        let is_barrier = |it: &Rect| {
            it.x0 < between.x1
                && between.x0 < it.x1
                && (between.y0..between.y1).contains(&it.center().y)
        };
        let crossed = last_row
            .iter()
            .filter(|it| it.segment.area.x0 < own.area.x1 && own.area.x0 < it.segment.area.x1)
            .count();
        let is_caption = line.len() == 1
            && crossed > 1
            && (step > 1.6 && own.is_long() || own.area.width() > 0.8 * area.width());
        if step > STEP_MAX
            || at - length > SINGLE_LINES_MAX
            || is_caption
            || barriers.iter().any(is_barrier)
        {
            break;
        }
        if line.len() > 1 {
            area = area.union(area_of(line));
            last_row = line;
        }
        let is_rest_of_cell = crossed == 1
            && step < 1.5
            && (own.text.starts_with(char::is_lowercase)
                || own.area.x0 > last_row[0].segment.area.x1);
        is_attached = line.len() > 1 || is_attached && is_rest_of_cell;
        if is_attached {
            length = at + 1;
        }
    }
    length
}

fn read<'a>(region: &[Vec<Piece<'a>>], rules: &Rules) -> Option<Found<'a>> {
    let wide = region.iter().filter(|line| line.len() > 1).count();
    let columns = (wide > 1).then(|| Columns::of(region)).filter(|columns| columns.0.len() > 1)?;
    let count = columns.0.len();
    let entry = |piece: &Piece<'a>| {
        let touched = columns.touched(piece);
        let first = touched.start.min(count - 1);
        Entry { piece: *piece, columns: first..touched.end.max(first + 1) }
    };
    let lines: Vec<Line<'a>> = region.iter().map(|line| line.iter().map(entry).collect()).collect();
    let entries = || lines.iter().flatten();
    let is_running_text = |column: usize| {
        let own = || entries().filter(|entry| entry.columns.start == column);
        3 * own().filter(|entry| entry.piece.segment.is_long()).count() > 2 * own().count()
    };
    if (0..count).all(is_running_text) {
        let is_drawn_across =
            region.iter().any(|line| line.len() > 1 && line[0].line == line[1].line);
        let cell = |line: &Line<'a>, column| {
            Vec::from_iter(line.iter().filter(|it| it.columns.start == column).map(|it| it.piece))
        };
        let cells = (0..count).flat_map(|column| lines.iter().map(move |line| cell(line, column)));
        return (is_drawn_across && wide > 2)
            .then(|| Found::Columns(cells.filter(|cell| !cell.is_empty()).collect()));
    }
    let size = region[0][0].segment.size;
    let narrowest =
        columns.0.windows(2).map(|pair| pair[1].start - pair[0].end).fold(f64::MAX, f64::min);
    let values = entries().filter(|entry| is_value(&entry.piece.segment.text)).count();
    let is_clear = wide > 3 || narrowest > 1.2 * size || 2 * values > entries().count();
    let spans = entries().filter(|entry| entry.columns.len() > 1).count();
    if !is_clear || wide + count < 5 || 3 * spans > entries().count() {
        return None;
    }
    let area = area_of(region.iter().flatten());
    let borders = rules
        .horizontal
        .iter()
        .filter(|rule| rule.to.min(area.x1) - rule.from.max(area.x0) > 0.6 * area.width());
    let band = |line: &Line<'_>| {
        borders.clone().filter(|rule| rule.at < line[0].piece.segment.middle().y).count()
    };
    let bands: Vec<_> = lines.chunk_by(|one, next| band(one) == band(next)).collect();
    let is_ruled = bands.len() > 3 && 3 * bands.len() >= lines.len();
    let rows = bands
        .iter()
        .enumerate()
        .flat_map(|(number, band)| rows::of_band(band, is_ruled && number > 0, number == 0));
    let table = Table::new(rows.map(|lines| rows::row(lines, count)).collect())?;
    Some(Found::Table(table, region.concat()))
}
