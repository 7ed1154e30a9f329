//! Tells a tab or a line break that is typed in a cell from one that changes the table. The text has the same
//! characters for both.

use super::atoms::Atom;
use super::blocks::ends_line;
use super::redline::{Fate, Side};
use crate::docx::trace::Kind;

/// Whether a group has a row that stays, but not with the same cells. Word tracks only whole rows.
pub(super) fn are_crossed(groups: &[&[Atom<'_>]], index: usize) -> bool {
    let group = groups[index];
    if !group.iter().any(is_border) || !group.iter().any(|atom| atom.fate.is_in(Side::New)) {
        return false;
    }
    let mut deleted = group.iter().filter(|atom| matches!(atom.fate, Fate::Deleted(_)));
    let has_break = group.iter().any(|atom| atom.is_inserted() && atom.text == "\n");
    let mut neighbours = groups[..index].last().into_iter().chain(groups.get(index + 1));
    let gains_column = gains_tab(group) && neighbours.any(|other| gains_tab(other));
    deleted.any(|atom| is_border(atom) || has_break && ends_line(atom))
        || has_break && has_only_whole_rows(group)
        || gains_column
}

fn is_border(atom: &Atom<'_>) -> bool {
    matches!(atom.kind(), Some(Kind::CellEnd | Kind::RowEnd))
}

fn gains_tab(group: &[Atom<'_>]) -> bool {
    group.iter().any(is_border) && group.iter().any(|it| it.is_inserted() && it.text.contains('\t'))
}

/// Whether each new line has as many cells as the old row.
fn has_only_whole_rows(group: &[Atom<'_>]) -> bool {
    let borders = group.iter().filter(|atom| atom.kind() == Some(Kind::CellEnd)).count();
    let new = group.iter().filter(|atom| atom.fate.is_in(Side::New));
    let text: String = new.map(|atom| &*atom.text).collect();
    text.lines().all(|line| line.matches('\t').count() == borders)
}
