//! `skep documents`: import, read, change and delete a tenant's documents.

mod access;
mod calls;
mod diff;
mod export;
mod files;
mod import;
mod limit;
mod lookup;
mod markup;
mod put;
mod releases;
mod replace;
pub(crate) mod scope;

use std::io::{IsTerminal as _, Write as _};

use client::all_pages;
use client::documents::Remark;

use crate::Context;
use crate::failure::Failure;

/// The fields of a document in a table.
const FIELDS: &[&str] = &["id", "version", "characters", "collection", "title"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Store files; a file that was imported before gets a new version if it differs
    Import(import::Import),
    /// List the documents
    List {
        #[command(flatten)]
        scope: scope::Scope,
        /// Only documents whose title contains this, in any case
        #[arg(long, env = "SKEP_TITLE", value_name = "TEXT")]
        title: Option<String>,
        #[command(flatten)]
        limit: limit::Limit,
    },
    /// The documents that were made from a file, or have its text
    Duplicates {
        /// The SHA-256 of the file, as sha256sum prints it
        sha256: String,
    },
    /// Print the text of a document exactly; a terminal gets no control characters
    Text {
        /// The document: its id, title or path
        id: String,
        /// An earlier version
        #[arg(value_name = "VERSION")]
        number: Option<u64>,
    },
    /// Replace one occurrence of a text, or all
    Replace(replace::Replace),
    /// Make a file the next version of a document
    Put(put::Put),
    /// The versions of a document
    Versions {
        /// The document: its id, title or path
        id: String,
    },
    /// The source of a document, and the steps that made its text
    Lineage {
        /// The document: its id, title or path
        id: String,
    },
    /// The changes between two versions [default: the last change]
    Diff {
        /// The document: its id, title or path
        id: String,
        /// The old version
        from: Option<u64>,
        /// The new version
        to: Option<u64>,
        /// Leave out the clauses and notes that only get another number
        #[arg(long, env = "SKEP_IGNORE_RENUMBERING")]
        ignore_renumbering: bool,
    },
    /// Make the text of an earlier version the next version
    Restore {
        /// The document: its id, title or path
        id: String,
        /// The earlier version
        #[arg(value_name = "VERSION")]
        number: u64,
    },
    /// Find each occurrence of words, "phrases", prefix* and fuzzy~1
    Search {
        /// All of these must occur in a document
        query: String,
        /// Take `OR` as a choice between words, and `-word` as a word that a document must lack
        #[arg(long, env = "SKEP_BOOLEAN")]
        boolean: bool,
        #[command(flatten)]
        limit: limit::Limit,
        #[command(flatten)]
        scope: scope::Scope,
    },
    /// Move a document into another collection
    Move {
        /// The document: its id, title or path
        id: String,
        /// The collection; '' takes the document out of its own
        collection: String,
    },
    /// Save the changes between two versions as tracked changes for Word or as a page, Markdown, or the original file
    Export(export::Arguments),
    #[command(flatten)]
    Markup(markup::Command),
    #[command(flatten)]
    Files(files::Command),
    #[command(flatten)]
    Access(access::Command),
    #[command(flatten)]
    Releases(releases::Command),
    /// Delete a document with all its versions
    Delete {
        /// The document: its id, title or path
        id: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct Within {
    /// The collection of the documents
    #[arg(long, env = "SKEP_COLLECTION", value_name = "NAME")]
    pub(super) collection: Option<String>,
}

#[derive(Debug, Clone, clap::Args)]
struct Remarks {
    /// The reason for the new version; exports show it
    #[arg(long, env = "SKEP_COMMENT", value_name = "TEXT")]
    comment: Option<String>,
    /// The name that exports show for the new version
    #[arg(long, env = "SKEP_AUTHOR", value_name = "NAME")]
    author: Option<String>,
}

impl From<Remarks> for Remark {
    fn from(Remarks { comment, author }: Remarks) -> Self {
        Self { comment, author }
    }
}

impl Command {
    /// The argument that names the document.
    fn document(&mut self) -> Option<&mut String> {
        match self {
            Self::Versions { id }
            | Self::Lineage { id }
            | Self::Delete { id }
            | Self::Text { id, .. }
            | Self::Diff { id, .. }
            | Self::Restore { id, .. }
            | Self::Move { id, .. } => Some(id),
            Self::Replace(replace) => Some(&mut replace.id),
            Self::Put(put) => Some(&mut put.id),
            Self::Export(arguments) => Some(&mut arguments.id),
            Self::Markup(command) => Some(command.document()),
            Self::Access(command) => Some(command.document()),
            Self::Files(command) => command.document(),
            Self::Releases(command) => command.document(),
            Self::Import(_) | Self::List { .. } | Self::Duplicates { .. } | Self::Search { .. } => {
                None
            }
        }
    }
}

pub async fn run(mut command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    if let Some(name) = command.document() {
        *name = lookup::id_of(&client, name, None).await?;
    }
    match command {
        Command::Import(import) => Box::pin(import::run(import, &client, output)).await?,
        Command::List { scope, title, limit } => {
            let scope = scope.resolve(&client).await?;
            let all = limit
                .read(output, async |cursor| {
                    client.documents_within(&scope, title.as_deref(), cursor).await
                })
                .await?;
            if all.is_empty() {
                scope::explain_empty(&client, &scope, output).await;
            }
            limit.print(output, &all, FIELDS)?;
        }
        Command::Duplicates { sha256 } => {
            let all = all_pages(async |cursor| client.documents_with_source(&sha256, cursor).await)
                .await?;
            output.list(&all, FIELDS)?;
        }
        Command::Move { id, collection } => {
            let collection = Some(collection.as_str()).filter(|name| !name.is_empty());
            output.items(&[client.move_document(&id, collection).await?.body], FIELDS)?;
        }
        Command::Text { id, number } => {
            let text = client.document(&id, number).await?.body.text.unwrap_or_default();
            if text.trim().is_empty() {
                output.note(
                    "the text is empty; `skep documents unread` lists scans that wait for OCR",
                );
            }
            let mut stdout = std::io::stdout();
            let text =
                if stdout.is_terminal() { printable(&text.replace("\r\n", "\n")) } else { text };
            stdout.write_all(text.as_bytes())?;
        }
        Command::Replace(replace) => Box::pin(replace::run(replace, &client, output)).await?,
        Command::Put(put) => Box::pin(put::run(put, &client, output)).await?,
        Command::Versions { id } => {
            let all = all_pages(async |cursor| client.document_versions(&id, cursor).await).await?;
            output.list(
                &all,
                &[
                    "version",
                    "author",
                    "created_at",
                    "author_name",
                    "comment",
                    "author_display_name",
                ],
            )?;
        }
        Command::Lineage { id } => {
            let lineage = client.document_lineage(&id).await?.body;
            output.items(&[&lineage], &["source", "pipeline", "run_id"])?;
            if !output.is_json() {
                output.items(&lineage.steps, &["type", "job_id", "model", "output_sha256"])?;
            }
        }
        Command::Diff { id, from, to, ignore_renumbering } => {
            Box::pin(diff::run(&client, &id, from, to, ignore_renumbering, output)).await?
        }
        Command::Restore { id, number } => {
            output.items(&[client.restore_document(&id, number).await?.body], FIELDS)?;
        }
        Command::Search { query, boolean, limit, scope } => {
            let scope = scope.resolve(&client).await?;
            let all = limit
                .read(output, async |cursor| {
                    client.find_words_within(&scope, &query, boolean, cursor).await
                })
                .await
                .map_err(|error| {
                    calls::needing(if boolean { "boolean search" } else { "filters" }, error)
                })?;
            if all.is_empty() {
                scope::explain_empty(&client, &scope, output).await;
            }
            limit.print(output, &all, &["document_id", "start", "context"])?;
        }
        Command::Export(arguments) => export::run(&client, arguments, output).await?,
        Command::Markup(command) => Box::pin(markup::run(command, &client, output)).await?,
        Command::Files(command) => Box::pin(files::run(command, &client, output)).await?,
        Command::Access(command) => Box::pin(access::run(command, &client, output)).await?,
        Command::Releases(command) => Box::pin(releases::run(command, &client, output)).await?,
        Command::Delete { id } => {
            client.delete_document(&id, None).await?;
            output.note("the document is deleted");
        }
    }
    Ok(())
}

/// A text for a terminal. Apart from tabs and line feeds, it has no control characters, and none that reverse the order
/// of the signs after them.
fn printable(text: &str) -> String {
    let is_command = |sign: char| {
        sign.is_control() && !matches!(sign, '\n' | '\t')
            || matches!(sign, '\u{202A}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
    };
    text.replace(is_command, "\u{FFFD}")
}
