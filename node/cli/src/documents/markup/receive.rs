//! `skep documents receive`: the file of the other side becomes suggestions and comments.

use std::path::PathBuf;

use bytes::Bytes;
use client::Client;
use client::documents::{MarkupState, NewRound, Unit};

use super::{FIELDS, list};
use crate::documents::calls::{unreadable, with_upload};
use crate::documents::printable;
use crate::failure::{Exit, Failure};
use crate::input;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The document: its id, title or path
    pub(super) id: String,
    /// Their DOCX, `-` for stdin; it is kept with the document
    file: PathBuf,
    /// The name for changes that they did not track [default: The other side]
    #[arg(long, env = "SKEP_THEIR_NAME", value_name = "NAME")]
    their_name: Option<String>,
    /// The version that they got [default: the current one]
    #[arg(long, env = "SKEP_BASE_VERSION", value_name = "VERSION")]
    base_version: Option<u64>,
}

pub(super) async fn run(
    arguments: Arguments,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let Arguments { id, file, their_name, base_version } = arguments;
    let content = Bytes::from(input::bytes(&file)?);
    let receive = async |file_id: &str| {
        let mut round = NewRound::of(file_id);
        round.author = their_name;
        round.base_version = base_version;
        client.receive_round(&id, &round).await
    };
    let received = Box::pin(with_upload(client, output, &file, content, receive)).await;
    let received = received.map_err(|error| match unreadable(&error) {
        Some(why) => {
            Failure::new(Exit::NotText, printable(&format!("{}: {why}", input::name(&file))))
        }
        None => error.into(),
    })?;
    warn(client, &id, &received.body.ids, output).await;
    Ok(output.items(&[received.body], FIELDS)?)
}

/// Names what a reader of their file would overlook. The round is stored, so a failed read is only a remark.
async fn warn(client: &Client, id: &str, added: &[u32], output: Output) {
    if added.is_empty() {
        output.note("the file has no new changes or comments");
    }
    let markup = match client.document_markup(id, MarkupState::Open, Unit::Char).await {
        Ok(markup) => markup.body,
        Err(error) => return output.note(&format!("cannot list the untracked changes: {error}")),
    };
    for suggestion in markup.suggestions.iter().filter(|it| it.untracked && added.contains(&it.id))
    {
        output.note(&format!("warning: change {} was not tracked", suggestion.id));
    }
    if let Some(round) = markup.rounds.last() {
        list::print_notes(round, output);
    }
}
