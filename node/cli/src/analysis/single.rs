//! `skep analysis run`: a request and a stored analysis for each line.

use std::path::Path;

use client::Client;
use client::analyses::{Analysis, IgnoredField, NewAnalysis};
use serde_json::{Deserializer, Value, json};

use crate::failure::Failure;
use crate::incident::escaped;
use crate::input;
use crate::output::Output;

pub(super) const COLUMNS: &[&str] = &["id", "source", "at", "verdict", "score", "indicators"];
const FILE_BYTES_MAX: u64 = 64 << 20;

struct Entry {
    line: usize,
    /// `None` if the line cannot be sent.
    data: Option<Value>,
}

pub(super) async fn run(
    new: NewAnalysis,
    file: &Path,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let text =
        input::text(file, FILE_BYTES_MAX, output).map_err(|why| input::failure(file, why))?;
    let mut done = Vec::new();
    let mut refused = Vec::new();
    let mut ended = Ok(());
    for Entry { line, data } in entries(&text, &new.kind) {
        let Some(data) = data else {
            refused.push(format!("line {line}: not a JSON object"));
            continue;
        };
        match client.create_analysis(&NewAnalysis { data, ..new.clone() }).await {
            Ok(answer) => {
                note_ignored(&answer.body, line, output);
                done.push(answer.body);
            }
            Err(error) if matches!(error.status(), Some(400 | 413 | 422)) => {
                refused.push(escaped(&format!("line {line}: {error}")));
            }
            Err(error) => {
                output.note(&format!("stopped at line {line}"));
                ended = Err(Failure::from(error));
                break;
            }
        }
    }
    // The source has learned the lines before a failure, so they are printed too.
    output.items(&done, COLUMNS)?;
    refused.iter().for_each(|refusal| output.note(refusal));
    ended?;
    let Some(first) = refused.first() else { return Ok(()) };
    let all = refused.len() + done.len();
    Err(input::failure(file, format!("{} of {all} lines refused, first {first}", refused.len())))
}

fn note_ignored(analysis: &Analysis, line: usize, output: Output) {
    for IgnoredField { field, reason } in &analysis.assessment.ignored {
        output.note(&escaped(&format!("line {line}: {field} is ignored: {reason}")));
    }
}

/// An object may span lines or share one with others.
fn entries(text: &str, kind: &str) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut rest = text.trim_start();
    let mut line = 1 + text[..text.len() - rest.len()].matches('\n').count();
    while let Some(first_line) = rest.lines().next() {
        let mut values = Deserializer::from_str(rest).into_iter::<Value>();
        let object = values.next().and_then(Result::ok).filter(Value::is_object);
        let length = if object.is_some() { values.byte_offset() } else { first_line.len() };
        let data = object.or_else(|| (kind == "threat").then(|| json!({"message": first_line})));
        entries.push(Entry { line, data });
        let later = rest[length..].trim_start();
        line += rest[..rest.len() - later.len()].matches('\n').count();
        rest = later;
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_and_plain_lines_keep_their_line_numbers() {
        let found = entries("\n{\n\"a\": 1} {}\r\n404 gone\r\n", "threat");
        let found: Vec<_> = found.iter().map(|entry| json!([entry.line, entry.data])).collect();
        assert_eq!(json!(found), json!([[2, {"a": 1}], [3, {}], [4, {"message": "404 gone"}]]));
    }
}
