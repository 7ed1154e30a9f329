//! The commands for suggestions and comments.

mod add;
mod decide;
mod list;
mod receive;

use client::Client;

use crate::failure::Failure;
use crate::output::Output;

/// The fields of the result of a write in a table.
const FIELDS: &[&str] = &["version", "ids"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The open suggestions and comments of a document
    Markup(list::Arguments),
    /// Propose a change; the text stays until it is accepted
    Suggest(add::Suggest),
    /// Comment on some words; the comment is internal without --shared
    Comment(add::Comment),
    /// Answer a comment or a suggestion; the reply is internal without --shared
    Reply(add::Reply),
    /// Make suggestions the next version
    Accept(decide::Accept),
    /// Reject suggestions, or withdraw your own
    Reject(decide::Selection),
    /// Mark comments as done
    Resolve(decide::Selection),
    /// Open resolved comments and rejected suggestions again
    Reopen(decide::Named),
    /// Delete comments or replies
    DeleteComment(decide::Named),
    /// Take the Word file of the other side as suggestions and comments
    Receive(receive::Arguments),
}

impl Command {
    /// The argument that names the document.
    pub(super) fn document(&mut self) -> &mut String {
        match self {
            Self::Markup(arguments) => &mut arguments.id,
            Self::Receive(arguments) => &mut arguments.id,
            Self::Suggest(suggest) => &mut suggest.id,
            Self::Comment(comment) => &mut comment.id,
            Self::Reply(reply) => &mut reply.id,
            Self::Accept(accept) => &mut accept.selection.id,
            Self::Reject(selection) | Self::Resolve(selection) => &mut selection.id,
            Self::Reopen(named) | Self::DeleteComment(named) => &mut named.id,
        }
    }
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    let result = match command {
        Command::Markup(arguments) => return list::run(arguments, client, output).await,
        Command::Receive(arguments) => {
            return Box::pin(receive::run(arguments, client, output)).await;
        }
        Command::Suggest(suggest) => suggest.send(client).await?,
        Command::Comment(comment) => comment.send(client).await?,
        Command::Reply(reply) => reply.send(client).await?,
        Command::Accept(accept) => accept.send(client).await?,
        Command::Reject(selection) => selection.reject(client).await?,
        Command::Resolve(selection) => selection.resolve(client).await?,
        Command::Reopen(named) => named.reopen(client).await?,
        Command::DeleteComment(named) => named.delete(client).await?,
    };
    if result.ids.is_empty() {
        output.note("nothing was changed");
    }
    Ok(output.items(&[result], FIELDS)?)
}
