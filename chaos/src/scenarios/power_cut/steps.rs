//! Cuts the power at each step of a small text from its log entry to its pack. The node is alone, so that no peer can
//! make up for a loss.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use client::documents::NewDocument;
use client::erasures::NewErasure;
use client::{Call, Client};
use launch::{Cluster, Probe, until};
use serde_json::Value;
use tests::disk;
use tests::inline::{is_in_log, wait_checkpoints};

use crate::disks::LoopDisk;
use crate::live::{Live, READY_WITHIN};
use crate::scenarios::Run;

const ERASED: &str = "This text is erased.";
const STEPS: [Step; 4] = [
    Step::Failpoint("inline-applied"),
    Step::Failpoint("inline-synced"),
    Step::Checkpoint,
    Step::Purge,
];

/// The last event before a cut.
#[derive(Debug, Clone, Copy)]
enum Step {
    Failpoint(&'static str),
    Checkpoint,
    /// The erasure of another document has dropped the log and compacted the packs.
    Purge,
}

pub(super) async fn run(run: &Run) -> Result<()> {
    let settings = ["storage.checkpoint_interval_s=1".to_owned()];
    let mount = |cluster: &mut Cluster| LoopDisk::create(&cluster.data(0));
    let (mut live, device) = Live::start_prepared(1, &settings, mount).await?;
    let done = Box::pin(play(run, &mut live, &device)).await;
    drop(device);
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &mut Live, device: &LoopDisk) -> Result<()> {
    let mut written = BTreeSet::new();
    for (number, step) in STEPS.into_iter().enumerate() {
        let text = format!("Text {number} travels in the log.");
        Box::pin(write_until(live, &text, step)).await.with_context(|| format!("{step:?}"))?;
        written.insert(text);
        device.cut_power()?;
        live.cluster.kill(0).await?;
        device.power_on()?;
        live.restart_all().await?;
        let found = texts(&live.cluster.tenant_of(0)?).await;
        let found = found.with_context(|| format!("after a cut at {step:?}"))?;
        ensure!(found == written, "a cut at {step:?} has left {found:?} of {written:?}");
    }
    for (path, bytes) in disk::readable(&live.cluster.data(0)) {
        let has_text = String::from_utf8_lossy(&bytes).contains(ERASED);
        ensure!(!has_text, "{} has the erased text", path.display());
    }
    run.report.summary(&format!("power-cut: one node, at {STEPS:?}: lost 0"));
    Ok(())
}

async fn write_until(live: &mut Live, text: &str, step: Step) -> Result<()> {
    let client = live.cluster.tenant_of(0)?;
    let admin = live.cluster.admin_of(0)?;
    let document = NewDocument::of(text);
    match step {
        Step::Failpoint(name) => {
            // Otherwise an earlier text would reach the failpoint at the start.
            wait_checkpoints(&admin).await?;
            restart_with(live, name).await?;
            let frozen = until("the failpoint", READY_WITHIN, async || {
                Ok(done_if(live.cluster.is_frozen(0)))
            });
            // The node may stop between the commit and its response.
            tokio::select! {
                frozen = frozen => frozen?,
                Err(error) = client.create_document(&document) => return Err(error.into()),
            }
        }
        Step::Checkpoint => {
            client.create_document(&document).await?;
            wait_checkpoints(&admin).await?;
        }
        Step::Purge => {
            client.create_document(&document).await?;
            erase_another(&client).await?;
        }
    }
    let is_logged = is_in_log(&live.cluster.data(0), text);
    ensure!(is_logged != matches!(step, Step::Purge), "the text is in the log: {is_logged}");
    Ok(())
}

/// The failpoint lasts for one start.
async fn restart_with(live: &mut Live, failpoint: &str) -> Result<()> {
    live.cluster.kill(0).await?;
    let armed = ("SKEP_FAILPOINTS".to_owned(), format!("{failpoint}=stop"));
    live.cluster.set_variables(0, vec![armed]);
    live.restart_all().await?;
    live.cluster.set_variables(0, Vec::new());
    Ok(())
}

async fn erase_another(client: &Client) -> Result<()> {
    let documents = vec![client.create_document(&NewDocument::of(ERASED)).await?.body.id];
    let id = client.create_erasure(&NewErasure { documents, user: None }).await?.body.id;
    let ended = until("the erasure", READY_WITHIN, async || {
        Ok(done_if(client.erasure(&id).await?.body.certificate.is_some()))
    });
    Ok(ended.await?)
}

/// The texts of all documents.
async fn texts(client: &Client) -> Result<BTreeSet<String>> {
    let page: Value = client.json(Call::get("/v1/documents")).await?.body;
    let mut texts = BTreeSet::new();
    for row in page["data"].as_array().context("no documents")? {
        let id = row["id"].as_str().context("no id")?;
        texts.insert(client.document(id, None).await?.body.text.context("no text")?);
    }
    Ok(texts)
}

fn done_if(is_done: bool) -> Probe<()> {
    if is_done { Probe::Done(()) } else { Probe::NotYet("not reached".to_owned()) }
}
