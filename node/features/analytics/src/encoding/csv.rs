//! Writes rows as CSV by RFC 4180. Invariant: no text begins like a formula.

use crate::table::{Cell, Columns, Row};

/// The first line. Excel reads UTF-8 only after a byte order mark.
pub(super) fn header(columns: Columns) -> Vec<u8> {
    let names: Vec<_> = columns.iter().map(|&(name, _)| name).collect();
    format!("\u{feff}{}\r\n", names.join(",")).into_bytes()
}

pub(super) fn lines(rows: &[Row]) -> Vec<u8> {
    let mut out = String::new();
    for row in rows {
        let fields: Vec<_> = row.iter().map(field).collect();
        out.push_str(&fields.join(","));
        out.push_str("\r\n");
    }
    out.into_bytes()
}

fn field(cell: &Cell) -> String {
    match cell {
        Cell::Null => String::new(),
        Cell::Integer(value) => value.to_string(),
        Cell::Number(value) => value.to_string(),
        Cell::Boolean(value) => value.to_string(),
        Cell::Time(value) => value.to_string(),
        Cell::Date(day) => protocol::time::date((*day).into()),
        Cell::Text(text) => api::csv::quoted(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_formula_stays_text_and_a_negative_number_a_number() {
        for text in ["=1+1", "+1", "-1", "@A1", " =1", "\u{200b}=1", "＝1", "\tx"] {
            assert_eq!(field(&Cell::from(text)), format!("\"'{text}\""));
        }
        assert_eq!(field(&Cell::from("a,=1")), "\"a,=1\"");
        assert_eq!(field(&Cell::Number(-1.5)), "-1.5");
    }
}
