//! Failed starts do not lock a node out, one that is locked out can be let in again, and an old state is reported.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tests::{Cluster, Options};
use tokio::process::Command;

use super::{copy, run};
use crate::backup::{job_ends, submit};
use crate::paged::is_reported;
use crate::stage::{eventually, on_nodes, on_three_nodes, same, skipped};

const WITHIN: Duration = Duration::from_secs(30);
/// More than `node.json` lists.
const FAILED_STARTS: u64 = 66;

fn node_file(cluster: &Cluster, node: usize) -> Result<Value> {
    Ok(serde_json::from_slice(&std::fs::read(cluster.data(node).join("node.json"))?)?)
}

/// Restarts a node, and waits until its file lists no earlier start.
async fn confirmed_restart(cluster: &mut Cluster, node: usize) -> Result<()> {
    cluster.kill(node).await?;
    cluster.restart(node).await?;
    eventually("a confirmed start", WITHIN, async || {
        let file = node_file(cluster, node)?;
        ensure!(file["before"].as_array().is_none_or(Vec::is_empty), "{file}");
        Ok(())
    })
    .await
}

/// Stops a node, and writes the file that 95f610c4 has after many failed starts.
async fn lock_out(cluster: &Cluster, node: usize) -> Result<()> {
    cluster.kill(node).await?;
    let mut file = node_file(cluster, node)?;
    let start = |number| protocol::nodes::StartId(number).to_string();
    file["incarnation"] = json!(file["incarnation"].as_u64().context("none")? + FAILED_STARTS);
    file["life"] = json!(start(64));
    file["before"] = (0..64).map(start).collect();
    Ok(std::fs::write(cluster.data(node).join("node.json"), file.to_string())?)
}

async fn readmit(cluster: &Cluster, node: usize) -> Result<Option<i32>> {
    let mut command = Command::new(tests::binary()?);
    command.args(["cluster", "readmit", "--yes", "--data"]).arg(cluster.data(node));
    Ok(command.output().await?.status.code())
}

async fn is_let_in_again(cluster: &mut Cluster, node: usize) -> Result<()> {
    lock_out(cluster, node).await?;
    run(&cluster.data(node), &[]).await?.is_refusal(5, "a copy, or an old state")?;
    same("readmit", readmit(cluster, node).await?, Some(0))?;
    confirmed_restart(cluster, node).await?;
    job_ends(cluster, &submit(cluster, 1).await?).await
}

#[tier::faults]
async fn a_single_node_outlasts_failed_starts_and_is_let_in_again_after_a_lock_out() {
    on_nodes(1, Options::default(), async |cluster| {
        confirmed_restart(cluster, 0).await?;
        cluster.kill(0).await?;
        for _ in 0..FAILED_STARTS {
            let wrong = ["--set=inference.engine=ort", "--set=inference.library=/none"];
            same("a failed start", run(&cluster.data(0), &wrong).await?.code, Some(1))?;
        }
        same("readmit without a need", readmit(cluster, 0).await?, Some(5))?;
        confirmed_restart(cluster, 0).await?;
        is_let_in_again(cluster, 0).await
    })
    .await;
}

#[tier::faults]
async fn one_of_three_nodes_is_let_in_again_after_a_lock_out() {
    on_three_nodes(Options::default(), async |cluster| is_let_in_again(cluster, 2).await).await;
}

#[tier::faults]
async fn a_node_whose_disk_is_set_back_to_a_snapshot_is_reported() {
    if tests::binary().is_ok_and(|path| path.ends_with("debug/skep")) {
        return skipped("a disk that is set back", "it fails a debug assertion of openraft");
    }
    on_three_nodes(Options::default(), async |cluster| {
        let snapshot = tempfile::tempdir()?;
        cluster.launcher().freeze(2);
        copy(&cluster.data(2), snapshot.path())?;
        cluster.launcher().thaw(2);
        // Every group gets entries that the node acknowledges, and that the snapshot lacks.
        cluster.wait_whole().await?;
        cluster.digests().await?;
        cluster.kill(2).await?;
        std::fs::remove_dir_all(cluster.data(2))?;
        copy(snapshot.path(), &cluster.data(2))?;
        cluster.launcher().start(2)?;
        let words = format!("{}: it applies no entries of group", cluster.launcher().name(2));
        is_reported(cluster, 2, "replica_stuck", &words).await
    })
    .await;
}
