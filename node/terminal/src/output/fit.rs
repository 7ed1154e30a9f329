//! Lays out a table that is wider than the terminal: with wrapped columns if they have room, else as one block per row.
//!
//! Invariant: a cell of the first column and a word of ASCII characters are never cut, because they may be ids, keys or
//! URLs that a person copies. Only these can be wider than the terminal, which then continues them on its next line.

use unicode_segmentation::UnicodeSegmentation as _;
use unicode_width::UnicodeWidthStr as _;

/// Space between two columns.
const GAP: &str = "  ";
/// Space between two fields of a block.
const FIELD_GAP: &str = "   ";
const INDENT: &str = "  ";
/// Text in a narrower column is hard to read.
const WRAPPED_WIDTH_MIN: usize = 14;
/// A column is wide enough for its longest text in about this many lines, or has [`PROSE_WIDTH`].
const WRAPPED_LINES: usize = 6;
const PROSE_WIDTH: usize = 40;

struct Column<'a> {
    name: &'a str,
    cells: Vec<&'a str>,
    /// The widest line of its cells.
    widest: usize,
}

/// The lines of a table for a terminal of this width. Columns without any value are left out.
pub(super) fn lines(header: &[&str], rows: &[Vec<String>], width: usize) -> Vec<String> {
    let columns = header.iter().enumerate().map(|(i, name)| Column::of(name, rows, i));
    let columns: Vec<_> = columns.filter(|column| column.widest > 0).collect();
    if columns.is_empty() {
        return vec!["none".to_owned()];
    }
    let body = match widths(&columns, width) {
        Some(widths) => grid(&columns, &widths, width),
        None => blocks(&columns, width),
    };
    let rule = "─".repeat(widest(body.iter().map(String::as_str)).min(width));
    [vec![rule.clone()], body, vec![rule]].concat()
}

impl<'a> Column<'a> {
    fn of(name: &'a str, rows: &'a [Vec<String>], index: usize) -> Self {
        let cells: Vec<_> =
            rows.iter().map(|row| row.get(index).map_or("", String::as_str)).collect();
        let widest = widest(cells.iter().flat_map(|cell| cell.lines()));
        Self { name, cells, widest }
    }

    fn full_width(&self) -> usize {
        self.widest.max(self.name.width())
    }

    fn least_width(&self) -> usize {
        let words = self.cells.iter().chain([&self.name]).flat_map(|cell| cell.split_whitespace());
        let longest = widest(self.cells.iter().copied());
        let readable = (longest / WRAPPED_LINES).clamp(WRAPPED_WIDTH_MIN, PROSE_WIDTH);
        widest(words.filter(|word| word.is_ascii())).max(self.widest.min(readable))
    }
}

fn widest<'a>(texts: impl Iterator<Item = &'a str>) -> usize {
    texts.map(|text| text.width()).max().unwrap_or(0)
}

/// The width of each column; `None` if they have no room side by side.
fn widths(columns: &[Column<'_>], width: usize) -> Option<Vec<usize>> {
    let (first, others) = columns.split_first()?;
    let mut widths = vec![first.full_width()];
    widths.extend(others.iter().map(Column::least_width));
    let room = width.saturating_sub(GAP.len() * others.len());
    if let [name, value] = &mut widths[..] {
        // A block would have no more room for a single value.
        *value = (*value).min(room.saturating_sub(*name).max(WRAPPED_WIDTH_MIN));
    }
    let spare = room.checked_sub(widths.iter().sum())?;
    for _ in 0..spare {
        let wrapped = widths.iter_mut().zip(columns).filter(|(now, of)| **now < of.full_width());
        let Some((narrowest, _)) = wrapped.min_by_key(|(now, _)| **now) else { break };
        *narrowest += 1;
    }
    Some(widths)
}

fn grid(columns: &[Column<'_>], widths: &[usize], width: usize) -> Vec<String> {
    let mut lines = side_by_side(columns.iter().map(|column| column.name), widths);
    let total = widths.iter().sum::<usize>() + GAP.len() * (widths.len() - 1);
    lines.push("═".repeat(total.min(width)));
    for row in 0..columns[0].cells.len() {
        lines.extend(side_by_side(columns.iter().map(|column| column.cells[row]), widths));
    }
    lines
}

fn side_by_side<'a>(cells: impl Iterator<Item = &'a str>, widths: &[usize]) -> Vec<String> {
    let cells: Vec<_> = cells.zip(widths).map(|(cell, width)| wrap(cell, *width)).collect();
    let height = cells.iter().map(Vec::len).max().unwrap_or(0);
    let line = |i: usize| {
        let parts = cells.iter().map(|cell| cell.get(i).map_or("", String::as_str));
        let parts: Vec<_> = parts.zip(widths).map(|(part, width)| padded(part, *width)).collect();
        parts.join(GAP).trim_end().to_owned()
    };
    (0..height).map(line).collect()
}

/// Each row as its first cell, and below it the others with their names. A field has the same place in all blocks.
fn blocks(columns: &[Column<'_>], width: usize) -> Vec<String> {
    let Some((first, others)) = columns.split_first() else { return Vec::new() };
    let room = width.saturating_sub(INDENT.len());
    let groups = groups(others, room);
    let mut lines = Vec::new();
    for (row, id) in first.cells.iter().enumerate() {
        if row > 0 {
            lines.push(String::new());
        }
        lines.push(format!("{} {id}", first.name));
        for group in &groups {
            let fields = fields(group, row, room);
            lines.extend(fields.iter().map(|line| format!("{INDENT}{line}").trim_end().to_owned()));
        }
    }
    lines
}

/// The columns that share a line of a block.
fn groups<'a>(columns: &'a [Column<'a>], room: usize) -> Vec<Vec<&'a Column<'a>>> {
    let mut groups: Vec<Vec<_>> = Vec::new();
    let mut left = 0;
    for column in columns {
        let has_lines = column.cells.iter().any(|cell| cell.contains('\n'));
        let needed = if has_lines { room } else { field_width(column) };
        match groups.last_mut() {
            Some(group) if FIELD_GAP.len() + needed <= left => {
                group.push(column);
                left -= FIELD_GAP.len() + needed;
            }
            Some(_) | None => {
                groups.push(vec![column]);
                left = room.saturating_sub(needed);
            }
        }
    }
    groups
}

fn field_width(column: &Column<'_>) -> usize {
    column.name.width() + 1 + column.widest
}

fn fields(group: &[&Column<'_>], row: usize, room: usize) -> Vec<String> {
    if group.iter().all(|column| column.cells[row].is_empty()) {
        return Vec::new();
    }
    let field = |column: &Column<'_>| match column.cells[row] {
        "" => String::new(),
        cell => format!("{} {cell}", column.name),
    };
    if let [column] = group {
        return wrap(&field(column), room);
    }
    let fields = group.iter().map(|column| padded(&field(column), field_width(column)));
    vec![fields.collect::<Vec<_>>().join(FIELD_GAP)]
}

fn padded(text: &str, width: usize) -> String {
    format!("{text}{}", " ".repeat(width.saturating_sub(text.width())))
}

/// Breaks lines at spaces, and inside long words of other scripts, many of which have no spaces.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for paragraph in text.split('\n') {
        let mut line = String::new();
        let mut used = 0;
        for piece in paragraph.split_inclusive(' ').flat_map(|word| pieces(word, width)) {
            let needed = piece.trim_end().width();
            if needed > 0 && used > 0 && used + needed > width {
                lines.push(line.trim_end().to_owned());
                line.clear();
                used = 0;
            }
            line.push_str(piece);
            used += piece.width();
        }
        lines.push(line.trim_end().to_owned());
    }
    lines
}

fn pieces(word: &str, width: usize) -> Vec<&str> {
    if word.is_ascii() || word.trim_end().width() <= width {
        return vec![word];
    }
    word.graphemes(true).collect()
}

#[cfg(test)]
mod tests;
