//! Nodes on small disks: a full disk refuses new content, and the node goes on and recovers.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use tests::disks::SmallDisk;
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::paged::is_reported;
use crate::stage::{NODES, call, eventually, on_three_nodes, same, skipped, text};

const DISK_MIB: u64 = 128;
const WITHIN: Duration = Duration::from_secs(90);

async fn on_small_disks(script: impl AsyncFnOnce(&mut Cluster) -> Result<()>) {
    if let Err(error) = SmallDisk::check_allowed() {
        return skipped("full disks", &error.to_string());
    }
    let options = Options { disk_mib: Some(DISK_MIB), ..Options::default() };
    on_three_nodes(options.set("storage.blob_gc_interval_s=5"), script).await;
}

#[tier::faults]
async fn three_full_nodes_restart_and_are_emptied_without_a_loss() {
    on_small_disks(async |cluster| {
        let mut ids = Vec::new();
        while let Some(id) = store_unless_full(cluster, ids.len()).await? {
            ids.push(id);
            ensure!(ids.len() < 1_000, "the disks never fill");
        }
        ensure!(ids.len() > 50, "only {} documents fit", ids.len());
        cluster.disks().iter().try_for_each(SmallDisk::fill)?;
        cluster.kill_all().await?;
        cluster.restart_all().await?;
        for i in 0..NODES {
            same("full", is_full(cluster, i).await?, true)?;
        }
        ensure!(store_unless_full(cluster, 1_000).await?.is_none(), "a full disk took a text");
        for (number, id) in ids.iter().enumerate() {
            let target = format!("/v1/documents/{id}?text=true");
            let read = async || {
                let found = send(cluster, number % NODES, "GET", &target).await?;
                ensure!(found.text().contains(&format!("text {number} ends")), "{}", found.status);
                Ok(())
            };
            eventually("an acknowledged text", WITHIN, read).await?;
        }
        for id in &ids {
            let delete = async || {
                let status =
                    send(cluster, 0, "DELETE", &format!("/v1/documents/{id}")).await?.status;
                ensure!([200, 204, 404].contains(&status), "{status}");
                Ok(())
            };
            eventually("a deletion", WITHIN, delete).await?;
        }
        // The files of the other program are still there.
        for i in 0..NODES {
            eventually("room", WITHIN, async || same("full", is_full(cluster, i).await?, false))
                .await?;
        }
        ensure!(store_unless_full(cluster, 1_001).await?.is_some(), "no room after the deletions");
        cluster.digests().await.map(drop)
    })
    .await;
}

#[tier::faults]
async fn a_cluster_takes_writes_while_the_disk_of_an_owner_is_full() {
    on_small_disks(async |cluster| {
        let owner = async || {
            let owner = cluster.clients()?.usage().await?.meta.owner;
            owner.and_then(|id| cluster.index_of(&id)).ok_or_else(|| anyhow::anyhow!("no owner"))
        };
        let full = owner().await?;
        let large = cluster.data(full).join("large");
        std::fs::write(&large, vec![0; 80 << 20])?;
        is_reported(cluster, full, "disk_filling", "MiB free, and is full at").await?;
        cluster.disks()[full].fill()?;
        eventually("another owner", WITHIN, async || same("moved", owner().await? != full, true))
            .await?;
        let stored = async || store(cluster, (full + 1) % NODES, 0).await?.ok(201);
        eventually("a write", WITHIN, stored).await?;
        same("full", is_full(cluster, full).await?, true)?;
        eventually("the full node in the view of another", WITHIN, async || {
            let view = cluster.admin((full + 1) % NODES)?.cluster().await?.body;
            let named: Vec<_> = view.full_nodes.iter().map(|id| cluster.index_of(id)).collect();
            same("full nodes", named, vec![Some(full)])
        })
        .await?;
        cluster.disks()[full].free()?;
        std::fs::remove_file(large)?;
        eventually("the missed text", WITHIN, async || {
            same("held", super::packed(&cluster.data(full).join("blobs"))? > 500_000, true)
        })
        .await
    })
    .await;
}

/// Stores a document through node 0 and returns its id; `None` after a 507.
async fn store_unless_full(cluster: &Cluster, number: usize) -> Result<Option<String>> {
    eventually("a write or a 507", WITHIN, async || {
        let response = store(cluster, 0, number).await?;
        if response.status == 507 {
            return Ok(None);
        }
        text(&response.ok(201)?, "id").map(Some)
    })
    .await
}

/// The text has few words, so that indexing it is cheap.
async fn store(cluster: &Cluster, i: usize, number: usize) -> Result<Response> {
    let body = json!({"text": format!("{} text {number} ends", "-".repeat(900_000))});
    call(cluster, i, &cluster.tenant()?.api_key, "POST", "/v1/documents", Some(&body)).await
}

async fn send(cluster: &Cluster, i: usize, method: &str, target: &str) -> Result<Response> {
    call(cluster, i, &cluster.tenant()?.api_key, method, target, None).await
}

/// Whether a node says that its disk is full. It must be ready, and its metric must agree.
async fn is_full(cluster: &Cluster, i: usize) -> Result<bool> {
    eventually("a report", WITHIN, async || {
        let report = Request::get("/readyz?verbose").send(&cluster.url(i)).await?.ok(200)?;
        let is_full = report["disk"]["full"] == true;
        let metrics = Request::get("/metrics").send(&cluster.url(i)).await?.text();
        ensure!(
            metrics.contains(&format!("\nskep_storage_full {}", u8::from(is_full))),
            "no metric"
        );
        Ok(is_full)
    })
    .await
}
