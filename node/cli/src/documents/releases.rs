//! `skep documents quarantine` and `release`: the stored passages that answers withhold.

use client::Client;
use client::search::ReleasedPassage;

use super::Within;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the stored passages that a scan has marked, also the released ones
    Quarantine(Within),
    /// Release a marked passage as harmless, so that answers quote it
    Release {
        /// The document: its id, title or path
        id: String,
        /// The version that you have read
        #[arg(value_name = "VERSION")]
        number: u64,
        /// The first character
        start: usize,
        /// The character after the last
        end: usize,
        /// Take the release back
        #[arg(long, env = "SKEP_UNDO_RELEASE")]
        undo: bool,
    },
}

impl Command {
    /// The argument that names the document.
    pub(super) fn document(&mut self) -> Option<&mut String> {
        match self {
            Self::Release { id, .. } => Some(id),
            Self::Quarantine(_) => None,
        }
    }
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    match command {
        Command::Quarantine(Within { collection }) => {
            let mut page = client.marked_passages(collection.as_deref(), None).await?.body;
            if let Some(notice) = &page.notice {
                output.note(&notice.detail);
            }
            let mut all = std::mem::take(&mut page.data);
            while let Some(cursor) = page.next_cursor {
                page = client.marked_passages(collection.as_deref(), Some(&cursor)).await?.body;
                all.append(&mut page.data);
            }
            output.list(
                &all,
                &[
                    "document_id",
                    "version",
                    "start",
                    "end",
                    "title",
                    "verdict",
                    "quarantined",
                    "text",
                ],
            )?;
        }
        Command::Release { id: document_id, number: version, start, end, undo } => {
            let passage = ReleasedPassage { document_id, version, start, end, released: !undo };
            let done = client.release_passage(&passage).await?.body;
            output.items(&[done], &["document_id", "start", "end", "released"])?;
        }
    }
    Ok(())
}
