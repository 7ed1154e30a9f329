//! Blobs move together with replicas. A node that cannot fetch them does not replace another node, and unreferenced
//! blobs are deleted.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::cluster::{ClusterView, ShardView};
use client::keys::NewKey;
use client::{Client, new_idempotency_key};
use serde_json::json;
use tests::inline::{too_long, wait_packed};
use tests::raw::Request;
use tests::{Cluster, Options, Probe, until};

use crate::cluster::{DONE_WITHIN, node, wait, whole};
use crate::models::{bundle, upload};
use crate::scan_jobs::follow;
use crate::stage::{account, call, on_three_nodes, operator, same, text};

mod full_disks;
mod inline;
mod scrub;

/// Log message of a node that has tried to fetch missing blobs several times.
const STUCK: &str = "missing blobs not fetched yet";
const META: &str = "0";
/// Unreferenced blobs are deleted after two rounds of two seconds; a busy host takes longer.
const SWEPT_WITHIN: Duration = Duration::from_secs(30);

#[tier::faults]
async fn a_replica_waits_for_the_blobs_of_its_jobs() -> Result<()> {
    let mut cluster = Cluster::start(4, Options::default()).await?;
    let key = NewKey { name: "any".to_owned(), ..NewKey::default() };
    let made = cluster.clients()?.create_key(&key, &new_idempotency_key()).await?;
    let index = made.meta.index.context("no Skep-Index")?;
    let shard = index.split(':').next().unwrap_or_default().to_owned();
    let play = Play::begin(&mut cluster, &shard).await?;

    let content = too_long("what only this job says");
    let body = json!({"type": "scan", "documents": [{"id": "a", "content": content}]});
    let key = cluster.tenant()?.api_key.clone();
    call(&cluster, 0, &key, "POST", "/v1/jobs", Some(&body)).await?.ok(202)?;
    play.goes_on(&cluster, content.as_bytes()).await
}

#[tier::faults]
async fn a_voter_of_the_map_waits_for_the_parts_of_models() -> Result<()> {
    let options = Options::default().set("inference.engine=rten").set("inference.slots=1");
    let mut cluster = Cluster::start(4, options).await?;
    let play = Play::begin(&mut cluster, META).await?;
    cluster.admin(0)?.create_model("mood", &new_idempotency_key()).await?;
    same("version", upload(&cluster, 0, "mood", "small.tar").await?, 1)?;
    let (tar, _) = bundle("small.tar")?;
    play.goes_on(&cluster, &tar[..tar.len().min(4096)]).await
}

#[tier::faults]
async fn unreferenced_blobs_are_deleted_from_every_disk() {
    let options = Options::default()
        .set("storage.blob_gc_interval_s=2")
        .set("storage.checkpoint_interval_s=1");
    on_three_nodes(options, async |cluster| {
        let home = account(cluster, "few", json!({"overrides": {"per_month": 3}})).await?;
        let submit = |content: &str| {
            let documents = ["a", "b"].map(|id| json!({"id": id, "content": content}));
            json!({"type": "scan", "documents": documents})
        };
        let job = Some(submit("what the job says"));
        let job = call(cluster, 0, &home.key, "POST", "/v1/jobs", job.as_ref()).await?.ok(202)?;
        let target = text(&job, "status_url")?;
        follow(cluster, &home, &target, 2).await?;
        let vain = "what no job says";
        let refused = call(cluster, 1, &home.key, "POST", "/v1/jobs", Some(&submit(vain))).await?;
        refused.problem(429, "quota_exceeded")?;
        let document = Some(json!({"text": vain}));
        let stored =
            call(cluster, 1, &home.key, "POST", "/v1/documents", document.as_ref()).await?;
        let document = format!("/v1/documents/{}", text(&stored.ok(201)?, "id")?);
        cluster.wait_checkpoints().await?;
        wait_packed(&cluster.data(0), vain).await?;
        call(cluster, 1, &home.key, "DELETE", &document, None).await?.ok(200)?;
        // The documents of the only task, and their results.
        keep(cluster, 2).await?;
        cluster.kill(2).await?;
        cluster.restart(2).await?;
        keep(cluster, 2).await.context("after a start")?;
        for i in 0..cluster.len() {
            let results = format!("{target}/results");
            let results = call(cluster, i, &home.key, "GET", &results, None).await?.ok(200)?;
            same("results", results["data"].as_array().map(Vec::len), Some(2))?;
        }
        operator(cluster, 0, "DELETE", &format!("/v1/tenants/{}", home.id), None).await?.ok(200)?;
        keep(cluster, 0).await.context("of a deleted tenant")?;
        full_disks_are_reported(cluster).await.context("full disks")
    })
    .await;
}

/// A job is refused with the reason if two of three nodes have no disk space for its blobs. These nodes keep no partial
/// blob.
async fn full_disks_are_reported(cluster: &mut Cluster) -> Result<()> {
    let home = account(cluster, "much", json!({})).await?;
    let full = [1, 2];
    for i in full {
        let variable = ("SKEP_FAILPOINTS".to_owned(), "blobs-write=full".to_owned());
        cluster.launcher().set_variables(i, vec![variable]);
        cluster.stop(i).await?;
        cluster.restart(i).await?;
    }
    cluster.wait_whole().await?;
    let packed = full.map(|i| packed(&cluster.data(i).join("blobs")));
    let content = "what no disk has room for ".repeat(700);
    let body = json!({"type": "scan", "documents": [{"id": "a", "content": content}]});
    // Node 0 has disk space, and learns from the other nodes that they have none.
    let refused = call(cluster, 0, &home.key, "POST", "/v1/jobs", Some(&body)).await?;
    let problem = refused.problem(507, "disk_full")?;
    let mut names = full.map(|i| cluster.launcher().name(i));
    names.sort();
    let names = names.join(", ");
    let detail = text(&problem, "detail")?;
    ensure!(detail.starts_with(&format!("no room on the disk of {names}: ")), "{detail}");
    same("outcome", problem["outcome"].as_str(), Some("not-applied"))?;
    for (i, before) in full.into_iter().zip(packed) {
        let now = self::packed(&cluster.data(i).join("blobs"))?;
        ensure!(now <= before?, "a torn part is left on node {i}: {now} bytes");
    }
    Ok(())
}

/// Total size of all pack files in a directory.
pub(crate) fn packed(dir: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "pack") {
            // The node may delete the file at this moment.
            bytes += path.metadata().map_or(0, |found| found.len());
        }
    }
    Ok(bytes)
}

/// Waits until every node has exactly this number of blobs.
async fn keep(cluster: &Cluster, blobs: u64) -> Result<()> {
    let wanted = format!("skep_blobs {blobs}");
    for i in 0..cluster.len() {
        let url = cluster.url(i);
        until("a sweep", SWEPT_WITHIN, async || {
            let page = match Request::get("/metrics").send(&url).await {
                Ok(page) => page.text(),
                Err(error) => return Ok(Probe::NotYet(error.to_string())),
            };
            let text = page.lines().find(|line| line.starts_with("skep_blobs "));
            let not_yet = || Probe::NotYet(format!("{text:?}, not {wanted}"));
            Ok(if text == Some(&wanted) { Probe::Done(()) } else { not_yet() })
        })
        .await?;
    }
    Ok(())
}

/// Four nodes. One of them cannot store blobs, and should replace another one in a Raft group.
struct Play {
    admin: Client,
    /// The node that is removed.
    old: String,
    blobs: PathBuf,
    away: PathBuf,
    log: PathBuf,
}

impl Play {
    async fn begin(cluster: &mut Cluster, group: &str) -> Result<Self> {
        let admin = cluster.admin(0)?;
        let voted = |view: &ClusterView| shard(view, group).is_ok_and(|shard| shard.voters() == 3);
        let view = wait("the start", &admin, |view| whole(view, 3) && voted(view)).await?;
        let shard = shard(&view, group)?;
        let names: Vec<String> = (0..4).map(|i| cluster.launcher().name(i)).collect();
        let votes =
            |name: &String| shard.replicas.iter().any(|at| at.node == *name && at.role == "voter");
        let new = names.iter().position(|name| !votes(name)).context("all four vote")?;
        // Node 0 stays, because the test sends its requests there.
        let old = names.iter().skip(1).find(|name| votes(name)).context("nobody votes")?;
        let data = cluster.data(new);
        let (blobs, away) = (data.join("blobs"), data.join("away"));
        std::fs::rename(&blobs, &away)?;
        let log = data.with_file_name("stderr.log");
        Ok(Self { admin, old: old.clone(), blobs, away, log })
    }

    async fn goes_on(self, cluster: &Cluster, content: &[u8]) -> Result<()> {
        ensure!(!holds(&self.away, content), "it was stored there before");
        self.admin.remove_node(&self.old).await?;
        let stays = until("a node that cannot bring blobs", DONE_WITHIN, async || {
            let seen = match self.admin.cluster().await {
                Ok(seen) => seen.body,
                Err(error) => return Ok(Probe::NotYet(error.to_string())),
            };
            let stays = node(&seen, &self.old).is_ok();
            let text = std::fs::read_to_string(&self.log).is_ok_and(|log| log.contains(STUCK));
            let not_yet = || Probe::NotYet("nothing is said".to_owned());
            Ok(if text || !stays { Probe::Done(stays) } else { not_yet() })
        });
        ensure!(stays.await?, "{} went, and nobody has its blobs instead", self.old);
        std::fs::rename(&self.away, &self.blobs)?;
        wait("the removal", &self.admin, |view| view.nodes.len() == 3 && whole(view, 3)).await?;
        ensure!(holds(&self.blobs, content), "{} went too early", self.old);
        cluster.clients()?.usage().await.map(drop).context("the cluster without it")
    }
}

fn shard<'a>(view: &'a ClusterView, id: &str) -> Result<&'a ShardView> {
    view.shards.iter().find(|shard| shard.id == id).with_context(|| format!("no shard {id}"))
}

/// Whether a blob in the directory contains these bytes.
fn holds(dir: &Path, content: &[u8]) -> bool {
    !tests::disk::blobs_with(dir, content).is_empty()
}
