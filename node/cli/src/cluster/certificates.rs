//! `skep cluster rotate-certificates` replaces the keys of the nodes and their authority; `skep cluster certificates`
//! shows the progress.

use std::time::{Duration, Instant};

use client::Client;
use client::trust::CertificateRotation;

use crate::failure::{Exit, Failure};
use crate::output::Output;

/// Interval at which an awaited rotation is checked.
const POLL_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Wait until the rotation is completed
    #[arg(long, env = "SKEP_WAIT")]
    wait: bool,
    /// Give up waiting after this many seconds; the rotation goes on
    #[arg(long, env = "SKEP_WAIT_TIMEOUT", value_name = "SECONDS", default_value_t = 300)]
    wait_timeout: u64,
}

pub(super) async fn rotate(args: &Args, client: &Client, output: Output) -> Result<(), Failure> {
    if let Err(error) = client.rotate_certificates(&client::new_idempotency_key()).await {
        return Err(explained(error.into(), client).await);
    }
    let began = Instant::now();
    loop {
        let rotation = client.certificate_rotation().await?.body;
        if !args.wait || rotation.step.is_none() {
            return print(&rotation, output);
        }
        if began.elapsed().as_secs() >= args.wait_timeout {
            return Err(Failure::new(Exit::Unavailable, describe(&rotation)));
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}

pub(super) async fn show(client: &Client, output: Output) -> Result<(), Failure> {
    print(&client.certificate_rotation().await?.body, output)
}

/// Names the running rotation that keeps another from beginning.
async fn explained(failure: Failure, client: &Client) -> Failure {
    if failure.exit == Exit::Unavailable {
        return failure;
    }
    match client.certificate_rotation().await {
        Ok(rotation) if rotation.body.step.is_some() => failure.with_hint(describe(&rotation.body)),
        Ok(_) | Err(_) => failure,
    }
}

fn print(rotation: &CertificateRotation, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(rotation)?);
    }
    Ok(output.line(&describe(rotation))?)
}

fn describe(rotation: &CertificateRotation) -> String {
    match (&rotation.step, &rotation.completed_at) {
        (Some(step), _) => {
            let nodes = rotation.waiting_for.join(", ");
            format!("a rotation is running: its step {step} waits for {nodes}")
        }
        (None, Some(at)) => format!("the certificates were rotated at {at}"),
        (None, None) => "the certificates were never rotated".to_owned(),
    }
}
