//! Finds the columns of lines from the white space between their segments.

use std::cmp::Reverse;
use std::ops::Range;

use super::Piece;

/// A drawing has more columns than a table.
const COLUMNS_MAX: usize = 100;

/// The extent of each column, from the left.
pub(super) struct Columns(pub(super) Vec<Range<f64>>);

impl Columns {
    /// The lines with the most segments decide, because the others may have cells that span columns.
    pub(super) fn of(lines: &[Vec<Piece<'_>>]) -> Self {
        let mut sorted: Vec<_> = lines.iter().collect();
        sorted.sort_by_key(|line| Reverse(line.len()));
        let mut columns = Self(Vec::new());
        for piece in sorted.into_iter().flatten() {
            let area = piece.segment.area;
            let touched = columns.touched(piece);
            match &mut columns.0[touched.clone()] {
                [] => columns.0.insert(touched.start, area.x0..area.x1),
                [only] => *only = only.start.min(area.x0)..only.end.max(area.x1),
                _ => {}
            }
            if columns.0.len() > COLUMNS_MAX {
                return Self(Vec::new());
            }
        }
        while let Some(left) = columns.weakest_border(lines) {
            let right = columns.0.remove(left + 1);
            columns.0[left].end = right.end;
        }
        columns
    }

    /// The columns that a piece overlaps.
    pub(super) fn touched(&self, piece: &Piece<'_>) -> Range<usize> {
        let area = piece.segment.area;
        let first = self.0.partition_point(|column| column.end <= area.x0);
        first..self.0.partition_point(|column| column.start < area.x1).max(first)
    }

    /// The first of two neighbouring columns that are one: no line has both, as with a centred header above short
    /// numbers, or more lines cross their border than keep it.
    fn weakest_border(&self, lines: &[Vec<Piece<'_>>]) -> Option<usize> {
        let borders = self.0.len().checked_sub(1)?;
        let mut kept = vec![0; borders];
        let mut crossed = vec![0; borders];
        for line in lines {
            let spans: Vec<_> = line.iter().map(|piece| self.touched(piece)).collect();
            for pair in spans.windows(2).filter(|pair| pair[0].end == pair[1].start) {
                pair[0]
                    .clone()
                    .last()
                    .and_then(|left| kept.get_mut(left))
                    .into_iter()
                    .for_each(|count| *count += 1);
            }
            for span in spans.iter().filter(|span| span.len() > 1) {
                crossed[span.start..span.end - 1].iter_mut().for_each(|count| *count += 1);
            }
        }
        let gap = |left: usize| self.0[left + 1].start - self.0[left].end;
        let weak = (0..borders).filter(|&left| kept[left] == 0 || kept[left] < crossed[left]);
        weak.min_by(|&one, &other| gap(one).total_cmp(&gap(other)))
    }
}
