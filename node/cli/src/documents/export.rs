//! `skep documents export`: saves the changes of a document for Word or a browser, or its original file.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use client::Client;
use client::export::{Export, ExportFormat};
use serde_json::json;

use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The document
    id: String,
    /// The file to write; - for standard output
    #[arg(long, env = "SKEP_OUT", value_name = "FILE")]
    out: PathBuf,
    /// The kind of file [default: html if FILE ends with .html, else docx]
    #[arg(
        long = "format",
        id = "export_format",
        env = "SKEP_EXPORT_FORMAT",
        value_name = "FORMAT"
    )]
    format: Option<Format>,
    /// The old version [default: the oldest one]
    #[arg(long, env = "SKEP_FROM_VERSION", value_name = "VERSION")]
    from: Option<u64>,
    /// The new version [default: the current one]
    #[arg(long, env = "SKEP_TO_VERSION", value_name = "VERSION")]
    to: Option<u64>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Format {
    /// A Word file with tracked changes and comments
    Docx,
    /// A page for a browser
    Html,
    /// The Word file as it was imported
    Original,
}

pub(super) async fn run(
    client: &Client,
    Arguments { id, out, format, from, to }: Arguments,
    output: Output,
) -> Result<(), Failure> {
    let is_page = out.extension().is_some_and(|it| it.eq_ignore_ascii_case("html") || it == "htm");
    let format = match format.unwrap_or(if is_page { Format::Html } else { Format::Docx }) {
        Format::Docx => ExportFormat::Docx,
        Format::Html => ExportFormat::Html,
        Format::Original => ExportFormat::Original,
    };
    let file = client.export_document(&id, Export { format, from, to }).await?.body;
    if let Some(note) = &file.note {
        output.note(&format!("note: {note}"));
    }
    if out == Path::new("-") {
        return Ok(std::io::stdout().write_all(&file.content)?);
    }
    let name = out.display().to_string();
    std::fs::write(&out, &file.content)
        .map_err(|error| Failure::failed(format!("cannot write {name}: {error}")))?;
    let saved = json!({"file": name, "bytes": file.content.len(), "formatting": file.formatting,
        "note": file.note});
    Ok(output.items(&[saved], &["file", "bytes", "formatting"])?)
}
