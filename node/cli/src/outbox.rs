//! `skep outbox`: callbacks that have not been delivered.

use crate::Context;
use crate::failure::Failure;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Messages that wait for their next attempt
    Pending,
    /// Messages that are no longer tried
    Dead,
    /// Queue a dead letter again, or try a pending message now
    Retry {
        /// The message's id
        id: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let list =
        async |status| client::all_pages(async |cursor| client.outbox(status, cursor).await).await;
    let messages = match command {
        Command::Pending => list("pending").await?,
        Command::Dead => list("dead").await?,
        Command::Retry { id } => vec![client.retry_message(&id).await?.body],
    };
    if output.is_json() {
        return Ok(messages.iter().try_for_each(|message| output.json(message))?);
    }
    let rows = messages.into_iter().map(|message| {
        let [next, error] = [message.next_attempt_at, message.error].map(Option::unwrap_or_default);
        vec![message.id, message.event, message.url, message.attempts.to_string(), next, error]
    });
    Ok(output
        .list_table(&["MESSAGE", "EVENT", "URL", "ATTEMPTS", "NEXT", "ERROR"], rows.collect())?)
}
