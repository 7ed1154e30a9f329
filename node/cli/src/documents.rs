//! `skep documents`: import, read, change and delete a tenant's documents.

use std::io::Write as _;

use client::documents::{NewDocument, Redline, Replacement, StoredDocument};
use client::{Client, all_pages};
use formats::title_of;
use futures::future::join_all;
use protocol::documents::TEXT_CHARS_MAX;
use serde_json::json;

use crate::Context;
use crate::failure::{Exit, Failure};
use crate::input::{Files, Read};
use crate::output::Output;

const IMPORTS_AT_ONCE: usize = 4;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Store the texts of files; their names become the titles
    Import {
        #[command(flatten)]
        files: Files,
        #[command(flatten)]
        within: Within,
    },
    /// All documents
    List(Within),
    /// Print the text of a document exactly
    Text {
        /// The document
        id: String,
        /// An earlier version
        #[arg(value_name = "VERSION")]
        number: Option<u64>,
    },
    /// Replace one occurrence of a text
    Replace {
        /// The document
        id: String,
        /// The text to replace
        target: String,
        /// The new text
        replacement: String,
        /// The number of the occurrence
        #[arg(long, env = "SKEP_OCCURRENCE", default_value_t = 1)]
        occurrence: usize,
    },
    /// The versions of a document
    Versions {
        /// The document
        id: String,
    },
    /// The changes between two versions [default: the last change]
    Diff {
        /// The document
        id: String,
        /// The old version
        from: Option<u64>,
        /// The new version
        to: Option<u64>,
    },
    /// Make the text of an earlier version the next version
    Restore {
        /// The document
        id: String,
        /// The earlier version
        #[arg(value_name = "VERSION")]
        number: u64,
    },
    /// Find each occurrence of words, "phrases", prefix* and fuzzy~1
    Search {
        /// All of these must occur in a document
        query: String,
        #[command(flatten)]
        within: Within,
    },
    /// Delete a document with all its versions
    Delete {
        /// The document
        id: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct Within {
    /// The collection of the documents
    #[arg(long, env = "SKEP_COLLECTION", value_name = "NAME")]
    pub(super) collection: Option<String>,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Import { files, within } => import(&client, &files, within, output).await?,
        Command::List(Within { collection }) => {
            print(
                all_pages(async |cursor| client.documents(collection.as_deref(), cursor).await)
                    .await?,
                output,
            )?;
        }
        Command::Text { id, number } => {
            let text = client.document(&id, number).await?.body.text.unwrap_or_default();
            std::io::stdout().write_all(text.as_bytes())?;
        }
        Command::Replace { id, target, replacement, occurrence } => {
            let results = client
                .redline(&[Redline::replace(&id, &target, occurrence, &replacement)])
                .await?
                .body
                .documents;
            if let Some(reason) = results.iter().find_map(|result| result.reason.as_ref()) {
                return Err(Failure::new(Exit::NotFound, format!("nothing was changed: {reason}")));
            }
            output.items(&results, &["id", "status", "version"])?;
        }
        Command::Versions { id } => {
            let all = all_pages(async |cursor| client.document_versions(&id, cursor).await).await?;
            output.items(&all, &["version", "author", "created_at"])?;
        }
        Command::Diff { id, from, to } => {
            let changes = client.document_diff(&id, from, to).await?.body.changes;
            let flat = |it: &Replacement| json!({"start": it.range.start, "end": it.range.end, "text": it.replacement});
            output
                .items(&changes.iter().map(flat).collect::<Vec<_>>(), &["start", "end", "text"])?;
        }
        Command::Restore { id, number } => {
            print(vec![client.restore_document(&id, number).await?.body], output)?
        }
        Command::Search { query, within } => {
            let all = all_pages(async |cursor| {
                client.find_words(&query, within.collection.as_deref(), cursor).await
            })
            .await?;
            output.items(&all, &["document_id", "start", "context"])?;
        }
        Command::Delete { id } => {
            client.delete_document(&id, None).await?;
            output.note("the document is deleted");
        }
    }
    Ok(())
}

/// Prints the stored documents also after a failure, so that the user knows where to go on.
async fn import(
    client: &Client,
    files: &Files,
    within: Within,
    output: Output,
) -> Result<(), Failure> {
    let mut all = Vec::new();
    let mut accounts = Vec::new();
    for Read { document: read, unread, .. } in files.read(output)? {
        accounts.push(unread);
        if read.content.chars().count() > TEXT_CHARS_MAX {
            return Err(Failure::failed(format!(
                "{} has more than {TEXT_CHARS_MAX} characters; nothing was stored",
                read.id
            )));
        }
        all.push(NewDocument {
            title: Some(title_of(&read.id)),
            collection: within.collection.clone(),
            ..NewDocument::of(read.content)
        });
    }
    let bar = output.bar(all.len() as u64, "documents");
    let mut stored = Vec::new();
    let mut failure = None;
    let mut accounts = accounts.into_iter();
    for some in all.chunks(IMPORTS_AT_ONCE) {
        for created in join_all(some.iter().map(|new| client.create_document(new))).await {
            let unread = accounts.next();
            match created {
                Ok(created) => stored.push(StoredDocument { unread, ..created.body }),
                Err(error) => failure = Some(error),
            }
        }
        bar.set_position(stored.len() as u64);
        if failure.is_some() {
            break;
        }
    }
    bar.finish_and_clear();
    output.note(&format!("{} of {} documents are stored", stored.len(), all.len()));
    print(stored, output)?;
    failure.map_or(Ok(()), |error| Err(error.into()))
}

fn print(documents: Vec<StoredDocument>, output: Output) -> std::io::Result<()> {
    output.items(&documents, &["id", "version", "characters", "collection", "title"])
}
