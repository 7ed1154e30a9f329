//! `skep erasure`: erase documents or a user, and get the certificate.

use std::time::{Duration, Instant};

use api::erasures::COMPLETED;
use client::Client;
use client::erasures::{Erasure, ErasurePreview, NewErasure};

use crate::Context;
use crate::failure::{Exit, Failure};
use crate::output::Output;

/// Interval at which an awaited erasure is checked.
const POLL_PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Delete documents or a user, and remove them from the files of all nodes
    Create {
        /// Ids of documents, also of deleted ones
        #[arg(value_name = "DOCUMENT", required_unless_present = "user")]
        documents: Vec<String>,
        /// The name or mail address of a user. The documents that only this user owns are erased too
        #[arg(long, env = "SKEP_ERASED_USER", value_name = "NAME")]
        user: Option<String>,
        /// Only show what would be erased and what would stay
        #[arg(long, env = "SKEP_DRY_RUN")]
        dry_run: bool,
        #[command(flatten)]
        wait: Wait,
    },
    /// One erasure; with -o json it has the certificate for `skep audit verify`
    Get {
        /// The id of the erasure, or for an operator that of a deleted tenant
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// All erasures, the oldest first
    List,
}

#[derive(Debug, clap::Args)]
pub struct Wait {
    /// Wait until every node has reported
    #[arg(long, env = "SKEP_WAIT")]
    wait: bool,
    /// Give up waiting after this many seconds
    #[arg(long, env = "SKEP_WAIT_TIMEOUT", value_name = "SECONDS", default_value_t = 3600)]
    wait_timeout: u64,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let is_of_tenant =
        matches!(&command, Command::Get { id, .. } if protocol::TenantId::parse(id).is_ok());
    let client = if is_of_tenant { context.for_operator().client()? } else { context.client()? };
    let erasures = match command {
        Command::Create { documents, user, dry_run: true, .. } => {
            let preview = client.preview_erasure(&NewErasure { documents, user }).await?.body;
            return print_preview(preview, context.output);
        }
        Command::Create { documents, user, dry_run: false, wait } => {
            let begun = client.create_erasure(&NewErasure { documents, user }).await?.body;
            vec![wait.until_completed(&client, &begun.id.clone(), begun).await?]
        }
        Command::Get { id, wait } => {
            vec![wait.until_completed(&client, &id, fetch(&client, &id).await?).await?]
        }
        Command::List => client::all_pages(async |cursor| client.erasures(cursor).await).await?,
    };
    print(erasures, context.output)
}

impl Wait {
    async fn until_completed(
        &self,
        client: &Client,
        id: &str,
        mut erasure: Erasure,
    ) -> Result<Erasure, Failure> {
        let began = Instant::now();
        while self.wait && erasure.status != COMPLETED {
            if began.elapsed().as_secs() >= self.wait_timeout {
                let mut what =
                    format!("{} is not completed after {} s", erasure.id, self.wait_timeout);
                if !erasure.waiting_for.is_empty() {
                    what = format!("{what}: it waits for {}", erasure.waiting_for.join(", "));
                }
                return Err(Failure::new(Exit::Unavailable, what));
            }
            tokio::time::sleep(POLL_PAUSE).await;
            erasure = fetch(client, id).await?;
        }
        Ok(erasure)
    }
}

async fn fetch(client: &Client, id: &str) -> Result<Erasure, Failure> {
    if protocol::TenantId::parse(id).is_ok() {
        return Ok(client.tenant_erasure(id).await?.body);
    }
    Ok(client.erasure(id).await?.body)
}

fn print_preview(preview: ErasurePreview, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(&preview)?);
    }
    let parts = [
        ("user", Vec::from_iter(preview.user)),
        ("erases", preview.erased.iter().map(|(kind, count)| format!("{kind}: {count}")).collect()),
        ("erases document", preview.documents),
        ("keeps document", preview.kept_documents),
        ("refused by hold", preview.holds),
        ("key keeps working", preview.working_keys.iter().map(u32::to_string).collect()),
        ("remains", preview.remains),
    ];
    let mut rows = Vec::new();
    for (effect, items) in parts {
        rows.extend(items.into_iter().map(|item| vec![effect.to_owned(), item]));
    }
    Ok(output.table(&["EFFECT", "SUBJECT"], rows)?)
}

fn print(erasures: Vec<Erasure>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(erasures.iter().try_for_each(|erasure| output.json(erasure))?);
    }
    let rows = erasures.into_iter().map(|erasure| {
        vec![
            erasure.id,
            erasure.status,
            erasure.documents.len().to_string(),
            erasure.user.unwrap_or_default(),
            erasure.created_at,
            erasure.waiting_for.join(", "),
        ]
    });
    let header = ["ERASURE", "STATUS", "DOCUMENTS", "USER", "CREATED", "WAITING FOR"];
    Ok(output.list_table(&header, rows.collect())?)
}
