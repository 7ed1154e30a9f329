//! The commands about the files behind documents: their blocks, their pages, and what was not read.

use std::path::PathBuf;

use client::documents::StoredDocument;
use client::{Client, Unread, all_pages};
use serde::Serialize;
use serde_json::json;

use super::Within;
use super::calls::needing;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The headings, paragraphs and rows of a document, with their pages
    Blocks {
        /// The document: its id, title or path
        id: String,
        /// An earlier version
        #[arg(value_name = "VERSION")]
        number: Option<u64>,
    },
    /// Save a page of the PDF or the picture that a document comes from, as a PNG
    Page {
        /// The document: its id, title or path
        id: String,
        /// Counts from 1
        page: u32,
        /// An earlier version
        #[arg(value_name = "VERSION")]
        number: Option<u64>,
        /// The file to write
        #[arg(long, env = "SKEP_OUT", value_name = "FILE")]
        out: PathBuf,
    },
    /// The files that were refused, were read in part, or wait for OCR
    Unread {
        #[command(flatten)]
        within: Within,
    },
}

/// A file of which a collection lacks something.
#[derive(Serialize)]
struct Lack {
    /// `refused`, `partial` or `pending`.
    status: &'static str,
    id: Option<String>,
    collection: Option<String>,
    /// Its external id, or else its title.
    file: Option<String>,
    reason: String,
}

impl Command {
    /// The argument that names the document.
    pub(super) fn document(&mut self) -> Option<&mut String> {
        match self {
            Self::Blocks { id, .. } | Self::Page { id, .. } => Some(id),
            Self::Unread { .. } => None,
        }
    }
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    match command {
        Command::Blocks { id, number } => blocks(client, &id, number, output).await,
        Command::Page { id, page, number, out } => {
            let png = client.document_page(&id, page, number).await.map_err(|error| match error
                .status()
            {
                Some(404) => Failure::from(error)
                    .with_hint("the document needs a kept PDF or picture with this page"),
                _ => error.into(),
            })?;
            let name = out.display().to_string();
            std::fs::write(&out, &png.body)
                .map_err(|error| Failure::failed(format!("cannot write {name}: {error}")))?;
            Ok(output
                .items(&[json!({"file": name, "bytes": png.body.len()})], &["file", "bytes"])?)
        }
        Command::Unread { within } => unread(client, within.collection.as_deref(), output).await,
    }
}

pub(super) fn is_pending(document: &StoredDocument) -> bool {
    document.ocr.as_deref() == Some("pending")
}

async fn blocks(
    client: &Client,
    id: &str,
    version: Option<u64>,
    output: Output,
) -> Result<(), Failure> {
    let document = client.document(id, version).await?.body;
    let text: Vec<char> = document.text.unwrap_or_default().chars().collect();
    let mut rows = Vec::new();
    let mut start = Some(0);
    while start.is_some() {
        let found = client.document_blocks(id, Some(document.version), start).await?.body;
        start = found.next_start;
        for block in found.blocks {
            let mut row = json!(block);
            row["text"] =
                String::from_iter(text.get(block.start..block.end).unwrap_or_default()).into();
            rows.push(row);
        }
    }
    Ok(output.items(&rows, &["kind", "level", "page", "start", "text"])?)
}

async fn unread(client: &Client, collection: Option<&str>, output: Output) -> Result<(), Failure> {
    let documents =
        all_pages(async |cursor| client.unread_documents(collection, cursor).await).await;
    let documents = documents.map_err(|error| needing("lists of unread files", error))?;
    let refused = all_pages(async |cursor| client.refused_files(collection, cursor).await).await?;
    let of_document = |document: StoredDocument| {
        let parts = document
            .unread
            .iter()
            .flatten()
            .map(|Unread { part, reason }| format!("{part}: {reason}"));
        Lack {
            status: if is_pending(&document) { "pending" } else { "partial" },
            reason: Vec::from_iter(parts).join("; "),
            id: Some(document.id),
            collection: document.collection,
            file: document.external_id.or(document.title),
        }
    };
    let refused = refused.into_iter().map(|it| Lack {
        status: "refused",
        id: None,
        collection: it.collection,
        file: Some(it.external_id),
        reason: it.reason,
    });
    let mut all: Vec<Lack> = refused.chain(documents.into_iter().map(of_document)).collect();
    all.sort_by(|one, other| (&one.collection, &one.file).cmp(&(&other.collection, &other.file)));
    Ok(output.list(&all, &["status", "file", "reason"])?)
}
