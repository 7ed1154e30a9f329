//! Prints the results of a job: as lines of JSON, or as tables with the gist of each result.

use serde_json::Value;

use crate::failure::Failure;
use crate::output::Output;

const HEADER: [&str; 4] = ["DOCUMENT", "RISK", "VERDICT", "RESULT"];
/// A job may have millions of results, so each table has at most this many.
const ROWS_MAX: usize = 1_000;
const GIST_CHARS_MAX: usize = 120;

/// Takes the results one by one.
pub(super) struct Printer {
    output: Output,
    rows: Vec<Vec<String>>,
}

impl Printer {
    pub(super) fn new(output: Output) -> Self {
        Self { output, rows: Vec::new() }
    }

    /// Takes one record in JSON.
    pub(super) fn push(&mut self, record: &[u8]) -> Result<(), Failure> {
        if self.output.is_json() {
            return Ok(self.output.bytes(record)?);
        }
        if self.rows.len() == ROWS_MAX {
            self.output.table(&HEADER, std::mem::take(&mut self.rows))?;
        }
        let record = serde_json::from_slice(record);
        let record = record.map_err(|_| Failure::failed("a result of the job is not JSON"))?;
        self.rows.push(row(&record));
        Ok(())
    }

    pub(super) fn end(self) -> Result<(), Failure> {
        if self.output.is_json() {
            return Ok(());
        }
        Ok(self.output.table(&HEADER, self.rows)?)
    }
}

fn row(record: &Value) -> Vec<String> {
    let verdict = match record["quarantine"].as_bool() {
        Some(true) => "quarantine",
        Some(false) if items(&record["unread"]).is_empty() => "allow",
        Some(false) => "allow, partly read",
        None => text(&record["status"]),
    };
    let risk = record["risk"].as_u64().map(|risk| risk.to_string()).unwrap_or_default();
    // Ids and texts come from documents and must not control the terminal.
    let cells = [text(&record["doc_id"]).to_owned(), risk, verdict.to_owned(), gist(record)];
    cells.iter().map(|cell| cell.replace(char::is_control, " ")).collect()
}

/// The main value of a result of any type of job.
fn gist(record: &Value) -> String {
    let texts = ["/error", "/anonymized/text", "/extraction/content", "/analysis/verdict"];
    if let Some(found) = texts.iter().find_map(|pointer| record.pointer(pointer)?.as_str()) {
        let mut shown: String = found.chars().take(GIST_CHARS_MAX).collect();
        shown.extend((shown.len() < found.len()).then_some('…'));
        return shown;
    }
    if let Some(vector) = record["embedding"].as_array() {
        return format!("a vector of {} numbers", vector.len());
    }
    let score = |label: &Value| label["score"].as_f64().unwrap_or_default();
    let best = items(&record["labels"]).iter().max_by(|a, b| score(a).total_cmp(&score(b)));
    if let Some(best) = best.filter(|_| record["reasons"].is_null()) {
        return format!("{} {:.2}", text(&best["label"]), score(best));
    }
    items(&record["reasons"]).iter().map(text).collect::<Vec<_>>().join("; ")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_type_of_result_shows_its_main_value() {
        let labels = json!([{"label": "calm", "score": 0.25}, {"label": "angry", "score": 0.75}]);
        let cases = [
            (json!({"risk": 72, "quarantine": true, "reasons": ["a", "b"]}), "|72|quarantine|a; b"),
            (json!({"status": "failed", "error": "no\u{1b}text"}), "||failed|no text"),
            (json!({"status": "done", "labels": labels}), "||done|angry 0.75"),
            (json!({"status": "done", "embedding": [0, 1]}), "||done|a vector of 2 numbers"),
            (json!({"status": "done", "anonymized": {"text": "[NAME]"}}), "||done|[NAME]"),
        ];
        for (record, wanted) in cases {
            assert_eq!(row(&record).join("|"), wanted);
        }
    }
}
