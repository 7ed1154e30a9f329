//! Raft groups that have lost the majority of their voters for good are recovered from one replica.

use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Result, ensure};
use client::keys::NewKey;
use client::{Client, new_idempotency_key};
use tests::{Cluster, Options, binary};

use crate::cluster::{node, wait};
use crate::stage::same;

/// The node whose replicas are kept, the one that gives up its replicas, and the one that is lost.
const SURVIVOR: usize = 0;
const OTHER: usize = 1;
const GONE: usize = 2;

#[tier::faults]
async fn a_cluster_without_a_majority_goes_on_from_one_copy() -> Result<()> {
    let mut cluster = Cluster::start(3, Options::default()).await?;
    let before = key(&cluster.client(OTHER)?, "before").await?;
    cluster.digests().await?;
    cluster.stop_all().await?;
    let gone = cluster.launcher().name(GONE);
    std::fs::remove_dir_all(cluster.data(GONE))?;
    let (survivor, other) = (cluster.data(SURVIVOR), cluster.data(OTHER));

    let listed = recover(&survivor, &[])?;
    let listed: serde_json::Value = serde_json::from_slice(&listed.stdout)?;
    let shards = listed["shards"].as_array().map_or(0, Vec::len);
    let groups = cluster.shards() + 1;
    same("copies", shards, groups)?;
    let all: Vec<String> = (0..groups).map(|shard| shard.to_string()).collect();
    let all = all.join(",");
    let unasked = recover(&survivor, &["--shard", &all])?;
    same("exit code without an answer", unasked.status.code(), Some(2))?;
    succeeded(&recover(&survivor, &["--shard", &all, "--yes"])?)?;
    succeeded(&recover(&other, &["--shard", &all, "--give-up", "--yes"])?)?;

    cluster.launcher().start(SURVIVOR)?;
    cluster.launcher().start(OTHER)?;
    cluster.wait_ready(SURVIVOR).await?;
    cluster.wait_ready(OTHER).await?;
    let used = recover(&survivor, &[])?;
    same("exit code while the node runs", used.status.code(), Some(5))?;

    // The lost node has no replicas any more, so it can be removed.
    let admin = cluster.admin(SURVIVOR)?;
    wait("two voters in every group", &admin, |view| {
        let whole = |shard: &client::cluster::ShardView| {
            shard.voters() == 2 && shard.replicas.iter().all(|replica| replica.node != gone)
        };
        view.shards.len() == groups && view.shards.iter().all(whole)
    })
    .await?;
    admin.remove_node(&gone).await?;
    wait("the removal", &admin, |view| node(view, &gone).is_err()).await?;

    let after = key(&cluster.client(OTHER)?, "after").await?;
    cluster.kill(SURVIVOR).await?;
    cluster.restart(SURVIVOR).await?;
    let keys = cluster.client(SURVIVOR)?.keys(None, None).await?.body.data;
    for id in [before, after] {
        ensure!(keys.iter().any(|key| key.key_id == id), "key {id} is lost: {keys:?}");
    }
    Ok(())
}

async fn key(client: &Client, name: &str) -> Result<u64> {
    let key = NewKey { name: name.to_owned(), ..NewKey::default() };
    Ok(client.create_key(&key, &new_idempotency_key()).await?.body.key_id)
}

fn recover(data: &Path, arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(binary()?);
    command.args(["--output", "json", "cluster", "recover", "--data"]).arg(data).args(arguments);
    Ok(command.stdin(std::process::Stdio::null()).output()?)
}

fn succeeded(output: &Output) -> Result<()> {
    let words = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "it ended with {}: {words}", output.status);
    Ok(())
}
