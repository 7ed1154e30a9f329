//! `skep cluster backup` starts a backup of the cluster; `skep cluster backups` lists the backups;
//! `skep cluster resume` ends the hold after a restore or a jump of the clocks.

use std::time::{Duration, Instant};

use client::Client;
use client::backups::Backup;

use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::plain::plain;

/// Interval at which an awaited backup is checked.
const POLL_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Wait until the backup is complete
    #[arg(long, env = "SKEP_WAIT")]
    wait: bool,
    /// Give up waiting after this many seconds
    #[arg(
        long,
        alias = "wait-s",
        env = "SKEP_WAIT_TIMEOUT",
        value_name = "SECONDS",
        default_value_t = 3600
    )]
    wait_timeout: u64,
}

pub(super) async fn begin(args: &Args, client: &Client, output: Output) -> Result<(), Failure> {
    let begun = client.begin_backup(&client::new_idempotency_key()).await?;
    output.detail(&format!("{:?}", begun.meta));
    if !args.wait {
        if output.is_json() {
            return Ok(output.json(&begun.body)?);
        }
        return Ok(output.line(&begun.body.id)?);
    }
    let deadline = Instant::now() + Duration::from_secs(args.wait_timeout);
    loop {
        let backup = client.backup(&begun.body.id).await?.body;
        if backup.is_over() {
            return show(&backup, output);
        }
        if Instant::now() >= deadline {
            let what = format!("{} is not complete after {} s", backup.id, args.wait_timeout);
            return Err(Failure::new(Exit::Unavailable, what));
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}

fn show(backup: &Backup, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        output.json(backup)?;
    } else {
        output.table(&HEADER, vec![row(backup)])?;
        for loss in &backup.lost {
            output.line(&format!("lost: {loss}"))?;
        }
    }
    if backup.state == "complete" {
        return Ok(());
    }
    let reason = backup.reason.as_deref().unwrap_or_default();
    Err(Failure::failed(format!("{} is {}: {reason}", backup.id, backup.state)))
}

pub(super) async fn list(client: &Client, output: Output) -> Result<(), Failure> {
    let backups = client.backups().await?.body;
    if output.is_json() {
        return Ok(output.json(&backups)?);
    }
    Ok(output.table(&HEADER, backups.data.iter().map(row).collect())?)
}

pub(super) async fn resume(client: &Client, output: Output) -> Result<(), Failure> {
    let resumed = client.resume_cluster().await?.body;
    if output.is_json() {
        return Ok(output.json(&resumed)?);
    }
    Ok(output
        .line("webhooks, callbacks, schedules and watches run, and time follows the clocks")?)
}

const HEADER: [&str; 7] = ["BACKUP", "STATE", "STARTED", "BYTES", "BLOBS", "NODE", "REASON"];

fn row(backup: &Backup) -> Vec<String> {
    let number = |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
    vec![
        backup.id.clone(),
        backup.state.clone(),
        backup.started_at.clone(),
        number(backup.bytes),
        number(backup.blobs),
        backup.node.clone().unwrap_or_default(),
        backup.reason.as_deref().map(plain).or_else(|| losses(backup)).unwrap_or_default(),
    ]
}

/// The lost content of a backup in one line.
fn losses(backup: &Backup) -> Option<String> {
    let (first, others) = backup.lost.split_first()?;
    let more = if others.is_empty() { "" } else { " and more" };
    Some(format!("lost blobs: {}, of {first}{more}", backup.lost_blobs))
}
