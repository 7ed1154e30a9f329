//! `skep watch`: pages whose text is compared at an interval.

use client::all_pages;
use client::watches::NewWatch;

use crate::Context;
use crate::failure::Failure;

const WATCH: &[&str] = &["id", "status", "url", "every_s", "checked_at", "error", "owner"];
const EVENT: &[&str] = &["created_at", "type", "change", "diff", "error"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Watch a page
    Create {
        /// The URL of the page
        url: String,
        /// Seconds between two checks, at least 60
        #[arg(long, env = "SKEP_EVERY_S", value_name = "SECONDS", default_value_t = 3600)]
        every_s: u64,
        /// Gets a signed message for each change
        #[arg(long, env = "SKEP_WATCH_CALLBACK_URL", value_name = "URL")]
        callback_url: Option<String>,
        /// Least share of changed words, 0 to 1 [default: any change]
        #[arg(long, env = "SKEP_WATCH_THRESHOLD", value_name = "SHARE")]
        threshold: Option<f64>,
    },
    /// All watches
    List,
    /// One watch
    Get {
        /// The watch
        id: String,
    },
    /// The events of a watch
    Events {
        /// The watch
        id: String,
    },
    /// Pause a watch
    Pause {
        /// The watch
        id: String,
    },
    /// Resume a watch
    Resume {
        /// The watch
        id: String,
    },
    /// Delete a watch
    Delete {
        /// The watch
        id: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Create { url, every_s, callback_url, threshold } => {
            let new = NewWatch { url, every_s, callback_url, threshold };
            output.items(&[client.create_watch(&new).await?.body], &["id", "callback_secret"])?;
        }
        Command::List => {
            output.list(&all_pages(async |cursor| client.watches(cursor).await).await?, WATCH)?
        }
        Command::Get { id } => output.items(&[client.watch(&id).await?.body], WATCH)?,
        Command::Events { id } => {
            let all = all_pages(async |cursor| client.watch_events(&id, cursor).await);
            output.list(&all.await?, EVENT)?;
        }
        Command::Pause { id } => output.items(&[client.pause_watch(&id).await?.body], WATCH)?,
        Command::Resume { id } => output.items(&[client.resume_watch(&id).await?.body], WATCH)?,
        Command::Delete { id } => {
            client.delete_watch(&id).await?;
            output.note("the watch is deleted");
        }
    }
    Ok(())
}
