//! Turns lines into the values of a batch: objects for JSON and for the rows of CSV, else strings.

use serde_json::{Map, Number, Value};

const TIME_COLUMNS: [&str; 5] = ["at", "date", "datetime", "time", "timestamp"];
/// Deeper JSON would make the node refuse the whole batch.
const BRACKETS_MAX: usize = 100;

pub(super) enum Rows {
    /// The first line may be the header of a table.
    Undecided,
    Log,
    Table {
        delimiter: u8,
        columns: Vec<String>,
    },
}

impl Rows {
    pub(super) fn new(kind: &str) -> Self {
        if kind == "anomaly" { Self::Undecided } else { Self::Log }
    }

    /// A header becomes a blank line, which keeps the numbers of the lines and is not billed.
    pub(super) fn value(&mut self, line: &str) -> Value {
        if line.trim().is_empty() {
            return Value::from("");
        }
        match self {
            Self::Undecided | Self::Table { .. } if line.starts_with('#') => Value::from(""),
            Self::Undecided => {
                *self = table(line).unwrap_or(Self::Log);
                if matches!(self, Self::Log) { log_line(line) } else { Value::from("") }
            }
            Self::Log => log_line(line),
            Self::Table { delimiter, columns } => row(columns, line, *delimiter),
        }
    }
}

fn log_line(line: &str) -> Value {
    let may_be_object = line.starts_with('{') && line.matches(['{', '[']).count() <= BRACKETS_MAX;
    if may_be_object && let Ok(object) = serde_json::from_str::<Value>(line) {
        return object;
    }
    Value::from(line)
}

fn table(header: &str) -> Option<Rows> {
    let delimiter = header.bytes().find(|byte| b",;\t".contains(byte)).unwrap_or(b',');
    let mut columns: Vec<String> = cells(header, delimiter).iter().map(str::to_owned).collect();
    let has_number = columns.iter().any(|name| name.parse::<f64>().is_ok());
    let is_sentence = columns.len() == 1 && header.contains(' ');
    if has_number || is_sentence || header.contains(['{', '=', ':']) {
        return None;
    }
    let time = columns.iter().position(|name| TIME_COLUMNS.contains(&name.to_lowercase().as_str()));
    if let Some(time) = time {
        if columns[time].eq_ignore_ascii_case("date")
            && let Some(next) =
                columns.get_mut(time + 1).filter(|next| next.eq_ignore_ascii_case("time"))
        {
            *next = "at".to_owned();
        }
        columns[time] = "at".to_owned();
    }
    Some(Rows::Table { delimiter, columns })
}

fn row(columns: &[String], line: &str, delimiter: u8) -> Value {
    let mut object = Map::new();
    for (name, cell) in columns.iter().zip(&cells(line, delimiter)) {
        if name == "at"
            && let Some(Value::String(date)) = object.get_mut(name)
        {
            date.extend([" ", cell]);
        } else if !name.is_empty() && !cell.is_empty() {
            object.insert(
                name.clone(),
                number(cell, delimiter).map_or_else(|| Value::from(cell), Value::Number),
            );
        }
    }
    Value::Object(object)
}

/// Spreadsheets separate by semicolons where the comma is the decimal sign.
fn number(cell: &str, delimiter: u8) -> Option<Number> {
    let digits = cell.trim_end_matches(['%', ' ']);
    if delimiter == b';' { digits.replace(',', ".").parse().ok() } else { digits.parse().ok() }
}

fn cells(line: &str, delimiter: u8) -> csv::StringRecord {
    // Building a reader costs far more than splitting a line.
    if !line.contains('"') {
        return line.split(char::from(delimiter)).map(str::trim).collect();
    }
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).delimiter(delimiter).trim(csv::Trim::All);
    builder
        .from_reader(line.as_bytes())
        .into_records()
        .next()
        .and_then(Result::ok)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_spreadsheet_keeps_its_times_and_numbers() {
        let mut rows = Rows::new("anomaly");
        rows.value("Date;Time;disk");
        assert_eq!(
            rows.value("2026-03-02;10:00;45,5 %"),
            json!({"at": "2026-03-02 10:00", "disk": 45.5})
        );
    }

    #[test]
    fn a_header_names_the_cells_of_later_rows() {
        let mut rows = Rows::new("anomaly");
        assert_eq!(rows.value("Timestamp;\"cpu\";disk"), "");
        assert_eq!(rows.value("1700000000; 1.5;"), json!({"at": 1_700_000_000, "cpu": 1.5}));
        assert_eq!(Rows::new("anomaly").value(r#"{"a":1,"b":2}"#), json!({"a": 1, "b": 2}));
    }
}
