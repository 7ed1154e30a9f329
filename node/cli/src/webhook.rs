//! `skep webhook`: webhooks and their deliveries.

use std::collections::BTreeMap;

use client::all_pages;
use client::webhooks::{NewWebhook, Rotation};

use crate::Context;
use crate::failure::Failure;

const WEBHOOK: &[&str] = &["id", "status", "url", "events", "pause_reason", "owner"];
const DELIVERY: &[&str] = &["id", "event", "status", "attempts", "created_at", "error"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a webhook and print its secret, once
    Create {
        /// The URL that gets the events
        url: String,
        /// The events, separated by commas
        #[arg(
            long,
            env = "SKEP_WEBHOOK_EVENTS",
            value_name = "EVENT",
            value_delimiter = ',',
            default_value = "job.completed,job.failed,job.cancelled"
        )]
        events: Vec<String>,
    },
    /// All webhooks
    List,
    /// One webhook
    Get {
        /// The webhook
        id: u32,
    },
    /// The deliveries of a webhook
    Deliveries {
        /// The webhook
        id: u32,
    },
    /// Pause a webhook
    Pause {
        /// The webhook
        id: u32,
    },
    /// Resume a webhook
    Resume {
        /// The webhook
        id: u32,
    },
    /// Replace the secret of a webhook and print the new one, once
    Rotate {
        /// The webhook
        id: u32,
        /// How long the old secret signs beside the new one, in seconds; 0 ends it now [default: 86400]
        #[arg(long, env = "SKEP_WEBHOOK_OVERLAP", value_name = "SECONDS")]
        overlap: Option<u64>,
    },
    /// Replace the secret headers of a webhook
    Headers {
        /// The webhook
        id: u32,
        /// A JSON file with an object of names and values
        #[arg(value_name = "FILE", value_parser = read_headers)]
        headers: BTreeMap<String, String>,
    },
    /// Delete a webhook
    Delete {
        /// The webhook
        id: u32,
    },
    /// Send a delivery again
    Retry {
        /// The delivery
        id: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Create { url, events } => {
            let created = client.create_webhook(&NewWebhook { url, events, secret: None }).await?;
            output.items(&[created.body], &["id", "events", "secret"])?;
        }
        Command::List => {
            output.list(&all_pages(async |cursor| client.webhooks(cursor).await).await?, WEBHOOK)?
        }
        Command::Get { id } => output.items(&[client.webhook(id).await?.body], WEBHOOK)?,
        Command::Deliveries { id } => {
            let all = all_pages(async |cursor| client.webhook_deliveries(id, cursor).await);
            output.list(&all.await?, DELIVERY)?;
        }
        Command::Pause { id } => output.items(&[client.pause_webhook(id).await?.body], WEBHOOK)?,
        Command::Resume { id } => {
            output.items(&[client.resume_webhook(id).await?.body], WEBHOOK)?
        }
        Command::Rotate { id, overlap } => {
            let rotation = Rotation { overlap_s: overlap, secret: None };
            let rotated = client.rotate_webhook(id, &rotation).await?;
            output.items(&[rotated.body], &["id", "secret", "previous_secret_expires_at"])?;
        }
        Command::Headers { id, headers } => {
            client.put_webhook_headers(id, &headers).await?;
            output.note("the headers are replaced");
        }
        Command::Delete { id } => {
            client.delete_webhook(id).await?;
            output.note("the webhook is deleted");
        }
        Command::Retry { id } => {
            output.items(&[client.retry_delivery(&id).await?.body], DELIVERY)?
        }
    }
    Ok(())
}

/// Secrets come from a file, because other users of the machine can read arguments.
fn read_headers(path: &str) -> Result<BTreeMap<String, String>, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    serde_json::from_slice(&bytes).map_err(|_| "must have a JSON object of texts".to_owned())
}
