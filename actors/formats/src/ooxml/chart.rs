//! A chart as text: its titles, then a table with a row of categories and a row for each series.

use super::{Objects, drawing};
use crate::flow;
use crate::lines::Lines;
use crate::xml::Element;

/// Most points that a series may skip. The index of a point is a number in the file, so it could be huge.
const GAP_MAX: usize = 16;

pub(super) fn lines(top: Element<'_>) -> String {
    let mut lines = drawing::lines(top, &mut Objects::default()).into_parts().0;
    let mut last_categories = Vec::new();
    for series in outermost(top, "ser") {
        let cells = |names: [&str; 2]| names.iter().find_map(|name| series.child(name)).map(points);
        let categories = cells(["cat", "xVal"]).unwrap_or_default();
        if categories != last_categories {
            push_row(String::new(), &categories, &mut lines);
            last_categories = categories;
        }
        let name: Vec<_> = series
            .child("tx")
            .iter()
            .flat_map(|name| outermost(*name, "v"))
            .map(Element::take)
            .collect();
        push_row(name.join(" "), &cells(["val", "yVal"]).unwrap_or_default(), &mut lines);
    }
    lines
}

fn push_row(name: String, values: &[String], lines: &mut String) {
    let cells: Vec<_> =
        std::iter::once(name + "\n").chain(values.iter().cloned()).map(Lines::from).collect();
    let mut row = Lines::default();
    flow::push_row(&cells, &mut row);
    lines.push_str(&row);
}

fn points(data: Element<'_>) -> Vec<String> {
    let mut cells = Vec::new();
    for point in outermost(data, "pt") {
        let gap = point.number("idx").unwrap_or(0_usize).saturating_sub(cells.len());
        cells.resize(cells.len() + gap.min(GAP_MAX), String::new());
        cells.push(shortest(point.take().trim()));
    }
    cells
}

/// Office stores 4.4 as `4.4000000000000004`.
fn shortest(value: &str) -> String {
    let number = value.parse::<f64>().ok().filter(|_| value.contains('.') && value.len() > 15);
    number
        .map(|number| number.to_string())
        .filter(|short| short.len() < value.len())
        .unwrap_or_else(|| value.to_owned())
}

/// The descendants with this name that are not inside of another one, so that each text is read once.
fn outermost<'a>(parent: Element<'a>, name: &str) -> Vec<Element<'a>> {
    let found = |child: Element<'a>| {
        if child.name() == name { vec![child] } else { outermost(child, name) }
    };
    parent.children().flat_map(found).collect()
}
