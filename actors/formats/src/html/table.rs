//! The rows of a table, with each cell in its column.

use dom_query::NodeRef;

/// Most columns that one cell spans.
const SPAN_MAX: usize = 20;
/// Columns in which a cell may span rows. Each spanned column costs every later row an empty cell.
const SPANNED_COLUMNS_MAX: usize = 64;

/// Whether a table has data. Other tables lay out a page.
pub(crate) fn has_data(table: NodeRef<'_>) -> bool {
    let is_layout =
        |node: NodeRef<'_>| ["table", "pre", "h1", "h2"].iter().any(|name| node.has_name(name));
    let has_columns = |node: NodeRef<'_>| node.has_name("tr") && node.element_children().len() > 1;
    !table.descendants_it().any(is_layout) && table.descendants_it().any(has_columns)
}

pub(crate) fn captions(table: NodeRef<'_>) -> impl Iterator<Item = NodeRef<'_>> {
    table.children_it(false).filter(|child| child.has_name("caption"))
}

/// The rows that have any text. A column that another cell spans has an empty text.
pub(crate) fn rows(
    table: NodeRef<'_>,
    text_of: impl Fn(NodeRef<'_>) -> String,
) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for group in table.children_it(false) {
        // A cell spans only rows of its own group, such as the head.
        let mut covered = Vec::new();
        for row in group.children_it(false).filter(|child| child.has_name("tr")) {
            rows.push(cells(row, &mut covered, &text_of));
        }
    }
    rows.retain(|row| row.iter().any(|cell| !cell.is_empty()));
    rows
}

/// `covered` has for each column the number of rows that a cell above still spans.
fn cells(
    row: NodeRef<'_>,
    covered: &mut Vec<usize>,
    text_of: impl Fn(NodeRef<'_>) -> String,
) -> Vec<String> {
    let mut cells = Vec::new();
    for cell in row.children_it(false).filter(|child| child.has_name("td") || child.has_name("th"))
    {
        let first =
            cells.len() + covered.iter().skip(cells.len()).take_while(|rows| **rows > 0).count();
        cells.resize(first, String::new());
        cells.push(text_of(cell));
        let span =
            |name: &str| cell.attr(name).and_then(|span| span.parse::<usize>().ok()).unwrap_or(1);
        let end = first + span("colspan").clamp(1, SPAN_MAX);
        let rows = span("rowspan");
        cells.resize(end, String::new());
        if rows != 1 && end <= SPANNED_COLUMNS_MAX {
            covered.resize(covered.len().max(end), 0);
            covered[first..end].fill(if rows == 0 { usize::MAX } else { rows });
        }
    }
    for rows in covered {
        *rows = rows.saturating_sub(1);
    }
    cells
}
