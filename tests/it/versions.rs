//! A node refuses data of an unknown version in one line and leaves it unchanged. Two releases work together in one
//! cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::datasets::DatasetFields;
use client::jobs::NewJob;
use client::keys::NewKey;
use client::{Call, Client, all_pages, new_idempotency_key};
use protocol::nodes::Directory;
use protocol::versions::{BLOB_STORE, ProtocolRange};
use tests::raw::Request;
use tests::{Cluster, Options, Probe, corpus, until};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::payments::gateway;
use crate::payments::upgrade::Debtor;
use crate::stage::{call, eventually, same, shared_nodes, skipped};

mod unfinished;

const REFUSED_WITHIN: Duration = Duration::from_secs(10);
const UPGRADED_WITHIN: Duration = Duration::from_secs(60);
/// Environment variable with the binary of the previous release.
const PREVIOUS: &str = "SKEP_PREVIOUS_BIN";

/// Starts a node whose directory has a file of another version. It must report that and exit.
async fn refuses(cluster: &mut Cluster, wanted: &str) -> Result<()> {
    let launcher = cluster.launcher();
    launcher.start(0)?;
    let status = until("the refusal", REFUSED_WITHIN, async || {
        Ok(match launcher.exit_status(0) {
            Some(status) => Probe::Done(status),
            None => Probe::NotYet("it goes on".to_owned()),
        })
    })
    .await?;
    let words = launcher.last_stderr_line(0);
    ensure!(words.starts_with("skep: refused: ") && words.contains(wanted), "it says {words:?}");
    same("exit code", status.code(), Some(5))
}

/// Changes a file for one start.
async fn with(
    cluster: &mut Cluster,
    path: &Path,
    change: impl FnOnce(&mut Vec<u8>),
    wanted: &str,
) -> Result<()> {
    let whole = std::fs::read(path).with_context(|| path.display().to_string())?;
    let mut changed = whole.clone();
    change(&mut changed);
    std::fs::write(path, &changed)?;
    refuses(cluster, wanted).await.with_context(|| path.display().to_string())?;
    same("the file after the refusal", std::fs::read(path)? == changed, true)?;
    Ok(std::fs::write(path, whole)?)
}

#[tier::faults]
async fn data_of_a_newer_release_is_refused_in_one_line() -> Result<()> {
    let options = Options::default().set("storage.checkpoint_interval_s=1");
    let mut cluster = Cluster::start(1, options).await?;
    cluster.client(0)?.create_key(&named("before"), &new_idempotency_key()).await?;
    cluster.stop(0).await?;
    let data = cluster.data(0);

    let raise = |bytes: &mut Vec<u8>| {
        let text = String::from_utf8_lossy(bytes).replace("\"format\": 2", "\"format\": 3");
        *bytes = text.into_bytes();
    };
    with(&mut cluster, &data.join("node.json"), raise, "has format 3, this build reads 2").await?;

    let raise = |bytes: &mut Vec<u8>| {
        bytes[8..12].copy_from_slice(&2u32.to_le_bytes());
        let sum = crc32c::crc32c(&bytes[..60]);
        bytes[60..64].copy_from_slice(&sum.to_le_bytes());
    };
    let segment = last_segment(&data)?;
    with(&mut cluster, &segment, raise, "has format 2, which this release does not know").await?;

    let newer = BLOB_STORE + 1;
    let raise = |bytes: &mut Vec<u8>| *bytes = format!("{newer}\n").into_bytes();
    let wanted = format!("has format \"{newer}\"");
    with(&mut cluster, &data.join("blobs/format"), raise, &wanted).await?;

    let raise = |bytes: &mut Vec<u8>| {
        bytes[0] += 1;
        let sum = crc32c::crc32c_append(crc32c::crc32c(&bytes[..1]), &bytes[5..]);
        bytes[1..5].copy_from_slice(&sum.to_le_bytes());
    };
    with(&mut cluster, &data.join("peers"), raise, "frame has version 2").await?;

    let raise = |bytes: &mut Vec<u8>| {
        let read = protocol::codec::decode(bytes);
        let mut directory: Directory = read.expect("what the node wrote");
        directory.protocol_version = ProtocolRange::SUPPORTED.max + 1;
        *bytes = protocol::codec::encode(&directory).expect("a directory");
    };
    let (newer, ours) = (ProtocolRange::SUPPORTED.max + 1, ProtocolRange::SUPPORTED);
    let wanted = format!(
        "the cluster uses protocol version {newer}, this build supports {ours}: start the newer release"
    );
    with(&mut cluster, &data.join("peers"), raise, &wanted).await?;

    // None of these starts has changed the data.
    cluster.restart(0).await?;
    let keys = cluster.client(0)?.keys(None, None).await?.body.data;
    ensure!(keys.iter().any(|key| key.name.as_deref() == Some("before")), "{keys:?}");
    Ok(())
}

fn named(name: &str) -> NewKey {
    NewKey { name: name.to_owned(), ..NewKey::default() }
}

fn last_segment(data: &Path) -> Result<PathBuf> {
    let listed = std::fs::read_dir(data.join("wal"))?;
    let paths = listed.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    let segments = paths.into_iter().filter(|path| path.extension().is_some_and(|e| e == "seg"));
    segments.max().context("no segment")
}

#[tier::api]
async fn the_active_protocol_version_is_reported_everywhere() -> Result<()> {
    let cluster = shared_nodes().await?;
    let admin = cluster.admin(0)?;
    let version = admin.version().await?.body;
    let newest = ProtocolRange::SUPPORTED.max;
    let versions = serde_json::json!({"active": newest, "min": 1, "max": newest});
    same("/version", &version["wire"], &versions)?;
    let report = admin.readiness().await?.report;
    same("/readyz?verbose", &report["wire"], &versions)?;
    let view = admin.cluster().await?.body;
    same("cluster", (view.wire, view.nodes[0].wire.max), (newest, newest))?;
    let metrics = admin.metrics().await?.body;
    let text = format!("\nskep_protocol_version {newest}\n");
    ensure!(metrics.contains(&text), "no protocol version in the metrics");
    Ok(())
}

/// Upgrades the nodes one by one, and the first one also back. Both releases read what the other has written, and
/// replicas are equal.
#[tier::programs]
async fn the_release_before_and_this_one_work_in_one_cluster() -> Result<()> {
    let Some(previous) = previous()? else { return Ok(()) };
    let options = Options { binary: Some(previous.clone()), ..gateway() };
    // Each release then opens checkpoints of the other. The setting has the name that both know.
    let options = options.set("storage.checkpoint_s=1");
    let mut cluster = Cluster::start(3, options).await?;
    let current = tests::binary()?;
    ensure!(current != previous, "{PREVIOUS} names this build");
    let version = active_version(&cluster.url(0)).await?;
    let mut debtor = Debtor::new(&cluster, version).await?;
    let mut written = Vec::new();
    let (stop, stopped) = oneshot::channel();
    let jobs = tokio::spawn(run_jobs(cluster.clients()?, stopped));
    let steps = [(0, &current), (0, &previous), (0, &current), (1, &current), (2, &current)];
    for (step, (i, binary)) in steps.into_iter().enumerate() {
        same("the version beside an old node", active_version(&cluster.url(0)).await?, version)?;
        if version >= ProtocolRange::TEAMS {
            share_group(&cluster, step)
                .await
                .with_context(|| format!("groups before step {step}"))?;
        }
        debtor.step(&cluster).await.with_context(|| format!("money before step {step}"))?;
        cluster.digests().await.with_context(|| format!("before step {step}"))?;
        cluster.stop(i).await?;
        cluster.launcher().set_binary(i, binary)?;
        cluster.restart(i).await?;
        cluster.wait_whole().await?;
        let name = format!("step {step}");
        let key = cluster.client(i)?.create_key(&named(&name), &new_idempotency_key()).await?.body;
        written.push(name);
        scan_with(&cluster, i, key.api_key.as_deref().context("no key")?).await?;
        read_everywhere(&cluster, &written).await?;
        cluster.digests().await.with_context(|| format!("after step {step}"))?;
    }
    let client = cluster.clients()?;
    for i in 0..cluster.len() {
        eventually("the new protocol version", UPGRADED_WITHIN, async || {
            same(
                "the version",
                active_version(&cluster.url(i)).await?,
                ProtocolRange::SUPPORTED.max,
            )
        })
        .await?;
    }
    client.put_dataset("new", &DatasetFields::default(), None).await?;
    share_group(&cluster, steps.len()).await?;
    drop(stop);
    let completed = jobs.await??;
    let listed = all_pages(async |cursor| client.jobs(None, cursor).await).await?;
    same("jobs", listed.len(), completed)?;
    verify_audit(&cluster, &previous).await?;
    debtor.owes_what_it_owed(&cluster).await?;
    cluster.digests().await.map(drop)
}

async fn active_version(url: &str) -> Result<u16> {
    let mut version = Request::get("/version").send(url).await?.ok(200)?;
    Ok(serde_json::from_value(version["wire"]["active"].take())?)
}

/// Writes a group of users, which needs protocol version 17, through one node and reads it through all.
async fn share_group(cluster: &Cluster, step: usize) -> Result<()> {
    let key = &cluster.tenant()?.api_key;
    let path = format!("/v1/groups/step-{step}");
    let group = serde_json::json!({});
    let written =
        call(cluster, step % cluster.len(), key, "PUT", &path, Some(&group)).await?.ok(200)?;
    for i in 0..cluster.len() {
        let read = call(cluster, i, key, "GET", &path, None).await?.ok(200)?;
        same("the group", &read["name"], &written["name"])?;
    }
    Ok(())
}

/// Makes a record with details, and lets the verifier of the previous release check the export.
async fn verify_audit(cluster: &Cluster, previous: &Path) -> Result<()> {
    let key = &cluster.tenant()?.api_key;
    let restricted = serde_json::json!({"text": "a", "restricted": true});
    // The protocol version rises some time after the last node has started.
    eventually("a restricted document", UPGRADED_WITHIN, async || {
        call(cluster, 0, key, "POST", "/v1/documents", Some(&restricted)).await?.ok(201)
    })
    .await?;
    let export =
        async |query| call(cluster, 1, key, "GET", &format!("/v1/audit/export{query}"), None).await;
    ensure!(export("?details=true").await?.text().contains("document:"), "no details");
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, export("").await?.text().as_bytes())?;
    let mut verify = tokio::process::Command::new(previous);
    let verified = verify.args(["audit", "verify"]).arg(file.path()).output().await?;
    ensure!(verified.status.success(), "{verified:?}");
    Ok(())
}

/// Runs one job after another, with the retries of the client. Returns their number.
async fn run_jobs(client: Client, mut stopped: oneshot::Receiver<()>) -> Result<usize> {
    let mut completed = 0;
    while stopped.try_recv() == Err(oneshot::error::TryRecvError::Empty) {
        let job = NewJob::scan(corpus::documents(&corpus::samples(completed as u64, 2, 2)));
        let id = client.submit_job(&job, &new_idempotency_key()).await?.body.id;
        let deadline = Instant::now() + UPGRADED_WITHIN;
        while client.job(&id).await?.body.status != "completed" {
            ensure!(Instant::now() < deadline, "{id} is not completed");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        completed += 1;
    }
    Ok(completed)
}

/// Scans with a key that was created through node `i` at another node, which may run the other release.
async fn scan_with(cluster: &Cluster, i: usize, key: &str) -> Result<()> {
    let other = (i + 1) % cluster.len();
    let body = serde_json::json!({"docs": [{"id": "a", "content": "hello"}]});
    let call = Call::post("/v1/scan").json(&body)?.idempotency_key(new_idempotency_key());
    cluster.client_of(other, key)?.json::<serde_json::Value>(call).await?;
    Ok(())
}

async fn read_everywhere(cluster: &Cluster, written: &[String]) -> Result<()> {
    for i in 0..cluster.len() {
        let keys = cluster.client(i)?.keys(None, None).await?.body.data;
        let lost =
            written.iter().find(|name| !keys.iter().any(|key| key.name.as_ref() == Some(*name)));
        ensure!(lost.is_none(), "node {i} does not have {lost:?}");
    }
    Ok(())
}

/// The binary of the previous release. `None`, with a message, if the variable is not set.
fn previous() -> Result<Option<PathBuf>> {
    let Some(binary) = std::env::var_os(PREVIOUS) else {
        skipped("the release before", &format!("set {PREVIOUS}"));
        return Ok(None);
    };
    Ok(Some(std::path::absolute(binary)?))
}
