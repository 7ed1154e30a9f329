//! `skep documents export`: saves the changes of a document for Word or a browser, its Markdown, or its
//! original file.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use client::export::{Export, ExportComments, ExportFormat, ExportOptions};
use client::{Client, ClientError};
use serde_json::json;

use super::calls::needing;
use crate::failure::{Exit, Failure};
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The document: its id, title or path
    pub(super) id: String,
    /// The file to write; - for standard output
    #[arg(long, env = "SKEP_OUT", value_name = "FILE")]
    out: PathBuf,
    /// The kind of file [default: by the extension of FILE, and docx without one]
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
    /// Leave out the open suggestions, as --to does
    #[arg(long, env = "SKEP_NO_SUGGESTIONS")]
    no_suggestions: bool,
    /// The comments in the file; it never has an internal one
    #[arg(long, env = "SKEP_COMMENTS", value_name = "WHICH", default_value = "all")]
    comments: Comments,
    /// Save the file that the other side sent in this round
    #[arg(long, env = "SKEP_ROUND", value_name = "N", conflicts_with_all = ["from", "to"])]
    round: Option<u32>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Comments {
    /// Also those of the kept files and of versions
    All,
    /// Only the shared ones of `skep documents markup`
    Shared,
    /// No comments
    None,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Format {
    /// A Word file with tracked changes and comments
    Docx,
    /// A page for a browser
    Html,
    /// The file as it was imported
    Original,
    /// The text with its headings and tables
    Markdown,
}

pub(super) async fn run(
    client: &Client,
    Arguments { id, out, format, from, to, no_suggestions, comments, round }: Arguments,
    output: Output,
) -> Result<(), Failure> {
    let mut options = ExportOptions::default();
    options.without_suggestions = no_suggestions;
    options.round = round;
    options.comments = match comments {
        Comments::All => ExportComments::All,
        Comments::Shared => ExportComments::Shared,
        Comments::None => ExportComments::None,
    };
    let format = format.or_else(|| round.map(|_| Format::Original));
    let format = match format.map_or_else(|| format_of(&out), Ok)? {
        Format::Docx => ExportFormat::Docx,
        Format::Html => ExportFormat::Html,
        Format::Original => ExportFormat::Original,
        Format::Markdown => ExportFormat::Markdown,
    };
    let export = Export { format, from, to };
    let file = match client.export_document_with(&id, export, options).await {
        Ok(file) => file.body,
        Err(error) => return Err(Box::pin(failure(client, &id, export, round, error)).await),
    };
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

fn format_of(out: &Path) -> Result<Format, Failure> {
    let extension = out.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    match extension.as_str() {
        "" | "docx" => Ok(Format::Docx),
        "html" | "htm" => Ok(Format::Html),
        "md" => Ok(Format::Markdown),
        _ => Err(Failure::new(Exit::Usage, format!("an export cannot be a .{extension} file"))
            .with_hint("end the name with .docx, .html or .md, or give --format")),
    }
}

/// Every 404 of a node has the same body, so the command finds the reason in the document.
async fn failure(
    client: &Client,
    id: &str,
    export: Export,
    round: Option<u32>,
    error: ClientError,
) -> Failure {
    if error.code() != Some("not_found") {
        return needing("suggestions and comments", error);
    }
    let Ok(document) = client.document_head(id).await else { return error.into() };
    let newest = document.version;
    let why = if let Some(round) = round {
        format!("no file is kept for round {round}")
    } else if export.from.max(export.to) > Some(newest) {
        format!("the newest version is {newest}")
    } else if export.format == ExportFormat::Original {
        format!("no file is kept for version {}", export.to.unwrap_or(newest))
    } else if export.from.or(export.to).is_some() {
        "this version is no longer kept".to_owned()
    } else {
        return error.into();
    };
    Failure::new(Exit::NotFound, why)
}
