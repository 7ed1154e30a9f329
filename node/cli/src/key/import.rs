//! `skep key import`: the API keys of another system, from a file.

use std::path::Path;

use client::Client;
use client::keys::ImportedKey;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::failure::Failure;
use crate::input;
use crate::output::Output;

/// Statuses that refuse one line. Any other error would also hit the lines after it.
const OF_ONE_LINE: [u16; 4] = [404, 409, 413, 422];

#[derive(Deserialize)]
struct Line {
    #[serde(skip)]
    number: usize,
    tenant: String,
    /// The body of the request, which the node checks.
    #[serde(flatten)]
    key: Map<String, Value>,
}

#[derive(Serialize)]
struct Row {
    line: usize,
    tenant: String,
    #[serde(flatten)]
    result: ImportedKey,
}

pub(super) async fn run(client: &Client, file: &Path, output: Output) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut refusals = Vec::new();
    for Line { number, tenant, key } in read(file)? {
        match client.import_key(&tenant, &key).await {
            Ok(answer) => rows.push(Row { line: number, tenant, result: answer.body }),
            Err(error) if error.status().is_some_and(|status| OF_ONE_LINE.contains(&status)) => {
                refusals.push(format!("line {number}: {error}"));
            }
            Err(error) => return Err(error.into()),
        }
    }
    output.items(&rows, &["line", "tenant", "key_id", "status"])?;
    if refusals.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(input::listed(refusals))
        .with_hint("correct them and import the file again"))
}

fn read(file: &Path) -> Result<Vec<Line>, Failure> {
    let text = String::from_utf8(input::bytes(file)?).map_err(|why| input::failure(file, why))?;
    let numbered = (1..).zip(text.trim_start_matches('\u{feff}').lines());
    let mut lines = Vec::new();
    for (number, text) in numbered.filter(|(_, text)| !text.trim().is_empty()) {
        // The parser's message could quote a key.
        let line: Line = serde_json::from_str(text).map_err(|_| {
            input::failure(file, format!("line {number} is not a JSON object with a `tenant`"))
        })?;
        lines.push(Line { number, ..line });
    }
    Ok(lines)
}
