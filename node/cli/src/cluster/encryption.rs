//! `skep cluster encryption` shows how the files of the nodes are encrypted; `skep cluster rotate-keys` changes keys.

use std::time::{Duration, Instant};

use client::Client;
use client::encryption::{KeyRotation, KeyRotationStatus, NodeEncryption};

use crate::failure::{Exit, Failure};
use crate::output::Output;

/// Interval at which an awaited rotation is checked.
const POLL_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Encrypt the data of this tenant with a new key; without it, all keys are wrapped again
    #[arg(value_name = "TENANT")]
    of: Option<String>,
    /// Wait until the rotation is completed
    #[arg(long, env = "SKEP_WAIT")]
    wait: bool,
    /// Give up waiting after this many seconds; the rotation goes on
    #[arg(long, env = "SKEP_WAIT_TIMEOUT", value_name = "SECONDS", default_value_t = 3600)]
    wait_timeout: u64,
}

pub(super) async fn show(client: &Client, output: Output) -> Result<(), Failure> {
    let state = client.encryption().await?.body;
    if output.is_json() {
        return Ok(output.json(&state)?);
    }
    let row = |node: NodeEncryption| {
        let bytes = node.unencrypted_bytes.map(|bytes| bytes.to_string());
        let cells = [Some(node.node), node.root_key, bytes, node.erased_until, node.failure];
        cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())).to_vec()
    };
    let header = ["NODE", "ROOT KEY", "UNENCRYPTED BYTES", "ERASED UNTIL", "FAILURE"];
    output.table(&header, state.nodes.into_iter().map(row).collect())?;
    Ok(state.rotations.iter().try_for_each(|rotation| output.line(&describe(rotation)))?)
}

pub(super) async fn rotate(args: &Args, client: &Client, output: Output) -> Result<(), Failure> {
    let key = client::new_idempotency_key();
    let mut rotation = client.rotate_keys(args.of.as_deref(), &key).await?.body;
    let began = Instant::now();
    while args.wait && rotation.status == KeyRotationStatus::Running {
        if began.elapsed().as_secs() >= args.wait_timeout {
            let failure = Failure::new(Exit::Unavailable, describe(&rotation));
            return Err(failure.with_hint("skep cluster encryption shows the state of each node"));
        }
        tokio::time::sleep(POLL_PAUSE).await;
        let all = client.encryption().await?.body.rotations;
        rotation = all.into_iter().find(|it| it.tenant == rotation.tenant).unwrap_or(rotation);
    }
    if output.is_json() {
        return Ok(output.json(&rotation)?);
    }
    Ok(output.line(&describe(&rotation))?)
}

fn describe(rotation: &KeyRotation) -> String {
    let of = rotation.tenant.as_deref().unwrap_or("the cluster");
    match &rotation.completed_at {
        Some(at) => format!("the keys of {of} were rotated at {at}"),
        None => format!("the keys of {of} are being rotated since {}", rotation.started_at),
    }
}
