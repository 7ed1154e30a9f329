//! `skep events`: the feed of a tenant, and the positions of its readers.

use client::all_pages;
use client::feed::{FeedEvent, FeedFilter};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;

const CONSUMER: &[&str] = &["name", "seq", "updated_at"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Print events, oldest first
    List {
        /// Only those after this number
        #[arg(long, env = "SKEP_AFTER_SEQ", value_name = "SEQ", default_value_t = 0)]
        after: u64,
        /// Only these types, separated by commas
        #[arg(long, env = "SKEP_EVENT_TYPES", value_name = "TYPE", value_delimiter = ',')]
        types: Vec<String>,
        /// Only those from this time on, such as 2027-01-31T12:00:00Z
        #[arg(long, env = "SKEP_SINCE", value_name = "TIME")]
        since: Option<String>,
        /// Keep printing new events
        #[arg(long, env = "SKEP_FOLLOW")]
        follow: bool,
    },
    /// The stored positions of all readers
    Consumers,
    /// Store the position of a reader
    Commit {
        /// The reader
        name: String,
        /// The last event that it has handled
        seq: u64,
    },
    /// Delete the position of a reader
    Forget {
        /// The reader
        name: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::List { after, types, since, follow: true } => {
            let mut feed = client.follow_feed(FeedFilter { types, since }, after);
            loop {
                print(&feed.next().await?, output)?;
            }
        }
        Command::List { mut after, types, since, follow: false } => {
            let filter = FeedFilter { types, since };
            loop {
                let page = client.feed_page(&filter, after).await?.body;
                page.data.iter().try_for_each(|event| print(event, output))?;
                if !page.has_more {
                    break;
                }
                after = page.position;
            }
        }
        Command::Consumers => output
            .list(&all_pages(async |cursor| client.consumers(cursor).await).await?, CONSUMER)?,
        Command::Commit { name, seq } => {
            output.items(&[client.put_consumer(&name, seq).await?.body], CONSUMER)?
        }
        Command::Forget { name } => {
            client.delete_consumer(&name).await?;
            output.note("the position is deleted");
        }
    }
    Ok(())
}

/// The columns have fixed widths, because the later events are not known yet.
fn print(event: &FeedEvent, output: Output) -> std::io::Result<()> {
    if output.is_json() {
        return output.json(event);
    }
    let FeedEvent { seq, kind, timestamp, data } = event;
    output.line(&format!(
        "{seq:>8}  {timestamp:<24}  {kind:<18}  {}",
        data["id"].as_str().unwrap_or_default()
    ))
}
