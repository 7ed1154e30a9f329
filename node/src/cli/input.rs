//! Input of commands from files and stdin: documents for `scan` and `job submit`, and other text.

use std::path::Path;

use client::scan::{Depth, Document};
use encoding_rs::Encoding;
use formats::text::{self, TextError};
use serde::Deserialize;
use serde_json::Value;

use super::failure::{Exit, Failure};
use super::output::Output;

const INPUT_BYTES_MAX: u64 = 256 << 20;
const HINT: &str = "nothing was scanned: unpack the file, or save it as text";

/// Reads the value of `--depth`.
pub(super) fn depth(text: &str) -> Result<Depth, &'static str> {
    match text {
        "fast" => Ok(Depth::Fast),
        "thorough" => Ok(Depth::Thorough),
        _ => Err("must be fast or thorough"),
    }
}

/// The documents of a command.
#[derive(Debug, clap::Args)]
pub(super) struct Files {
    /// Text files to scan, `-` for stdin; `.ndjson` and `.jsonl` hold one document per line
    #[arg(required = true, value_name = "FILE")]
    files: Vec<String>,
    /// Take every input as one JSON document per line: {"id", "content"}, for jobs also "label"
    #[arg(long, env = "SKEP_NDJSON")]
    ndjson: bool,
    /// The encoding of files without a byte order mark, such as windows-1251 [default: by content]
    #[arg(long, env = "SKEP_ENCODING", value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
}

fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label(name.as_bytes())
        .ok_or("must be a name that browsers know, such as windows-1251")
}

/// A document and its label in a data set.
type Labelled = (Document, Option<String>);

#[derive(Deserialize)]
struct Line {
    id: Option<String>,
    #[serde(alias = "text")]
    content: String,
    label: Option<Value>,
}

/// Reads the text of a file, or of stdin for `-`. Prints its encoding on stderr unless it is UTF-8.
pub(super) fn text(path: &Path, bytes_max: u64, output: Output) -> Result<String, TextError> {
    text_in(path, bytes_max, None, output)
}

fn text_in(
    path: &Path,
    bytes_max: u64,
    encoding: Option<&'static Encoding>,
    output: Output,
) -> Result<String, TextError> {
    let text = text::read(path, bytes_max, encoding)?;
    if let Some(encoding) = text.encoding {
        output.note(&format!("{}: read as {encoding}", name(path)));
    }
    Ok(text.content)
}

/// A failure that names the file.
pub(super) fn failure(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::failed(format!("{}: {why}", name(path)))
}

fn name(path: &Path) -> impl std::fmt::Display {
    if path == Path::new("-") { Path::new("stdin").display() } else { path.display() }
}

impl Files {
    /// Reads them all. A `.ndjson` or `.jsonl` file holds one document per line, any other file is one.
    pub(super) fn read(&self, output: Output) -> Result<Vec<Labelled>, Failure> {
        let (mut documents, mut not_text) = (Vec::new(), Vec::new());
        for file in &self.files {
            let path = Path::new(file);
            let name = name(path).to_string();
            let text = match text_in(path, INPUT_BYTES_MAX, self.encoding, output) {
                Ok(text) => text,
                // All such files are reported at once. The others are not scanned either: a file without a verdict
                // looks clean.
                Err(error) if error.is_not_text() => {
                    not_text.push(format!("{name}: {error}"));
                    continue;
                }
                Err(error) => return Err(failure(path, error)),
            };
            if self.ndjson || is_ndjson(path) {
                documents.extend(from_lines(file, &text)?);
            } else if !text.trim().is_empty() {
                documents.push((Document::new(name, text), None));
            }
        }
        if !not_text.is_empty() {
            return Err(Failure::new(Exit::NotText, not_text.join("; ")).with_hint(HINT));
        }
        if documents.is_empty() {
            return Err(Failure::new(Exit::Usage, "there is nothing to scan"));
        }
        Ok(documents)
    }
}

fn is_ndjson(path: &Path) -> bool {
    let is = |name| path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(name));
    is("ndjson") || is("jsonl")
}

fn from_lines(path: &str, text: &str) -> Result<Vec<Labelled>, Failure> {
    let mut documents = Vec::new();
    for (i, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let number = i + 1;
        let line: Line = serde_json::from_str(line)
            .map_err(|error| Failure::failed(format!("{path}:{number}: {error}")))?;
        let id = line.id.unwrap_or_else(|| format!("{path}:{number}"));
        // Many data sets number their classes.
        let label =
            line.label.map(|label| label.as_str().map_or_else(|| label.to_string(), str::to_owned));
        documents.push((Document::new(id, line.content), label.filter(|label| !label.is_empty())));
    }
    Ok(documents)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_keep_their_ids_and_mistakes_name_their_place() {
        let text = "{\"id\":\"a\",\"content\":\"x\"}\n\n{\"text\":\"y\"}\n";
        let ids: Vec<_> = from_lines("f", text).unwrap().into_iter().map(|(d, _)| d.id).collect();
        assert_eq!(ids, ["a", "f:3"]);
        assert!(from_lines("f", "{}").unwrap_err().message.starts_with("f:1: missing field"));
    }
}
