//! More nodes and shards give more capacity: every replica answers reads, and a cluster may have more than 16 shards.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::backup::{WITHIN, back_up, options, restored};
use crate::stage::{call, eventually, on_nodes, operator, same, text, unlimited_account};

/// Changes a document through one node, and expects the change at once from every living node.
async fn change_and_read(cluster: &Cluster, id: &str, round: usize) -> Result<()> {
    let key = &cluster.tenant()?.api_key;
    let alive: Vec<_> = (0..cluster.len()).filter(|&i| cluster.is_alive(i)).collect();
    let word = format!("round{round}");
    let body = json!({"text": word});
    let target = format!("/v1/documents/{id}");
    let writer = alive[round % alive.len()];
    call(cluster, writer, key, "PUT", &format!("{target}/text"), Some(&body)).await?.ok(200)?;
    let word = &word;
    let target = &target;
    let reads = alive.into_iter().map(async |i| {
        let document =
            call(cluster, i, key, "GET", &format!("{target}?text=true"), None).await?.ok(200)?;
        same("the text", &document["text"], &json!(word))?;
        let query = json!({"query": word, "mode": "text"});
        let hits = call(cluster, i, key, "POST", "/v1/search", Some(&query)).await?.ok(200)?;
        same("the hit", &hits["data"][0]["text"], &json!(word))
    });
    futures::future::try_join_all(reads).await.map(drop)
}

/// The nodes on which a follower has answered a read.
async fn answering_followers(cluster: &Cluster) -> Result<usize> {
    let mut count = 0;
    for i in 0..cluster.len() {
        let metrics = Request::get("/metrics").send(&cluster.url(i)).await?.text();
        let reads =
            metrics.lines().find_map(|line| line.strip_prefix("skep_follower_reads_total "));
        count += usize::from(reads.context("no metric of followers")? != "0");
    }
    Ok(count)
}

#[tier::faults]
async fn followers_answer_with_every_acknowledged_change_also_after_a_failover() {
    // One of the four nodes has no replica of the tenant's shard.
    on_nodes(4, Options::default(), async |cluster| {
        let key = &cluster.tenant()?.api_key;
        let body = json!({"text": "first"});
        let created = call(cluster, 0, key, "POST", "/v1/documents", Some(&body)).await?;
        let id = text(&created.ok(201)?, "id")?;
        for round in 0..20 {
            change_and_read(cluster, &id, round).await?;
        }
        let followers = answering_followers(cluster).await?;
        ensure!(followers >= 2, "{followers} followers have answered");

        let owner = cluster.clients()?.usage().await?.meta.owner;
        cluster.kill(owner.and_then(|id| cluster.index_of(&id)).context("no owner")?).await?;
        eventually("a new owner", WITHIN, async || change_and_read(cluster, &id, 20).await).await?;
        for round in 21..25 {
            change_and_read(cluster, &id, round).await?;
        }
        Ok(())
    })
    .await;
}

async fn groups(cluster: &Cluster) -> Result<usize> {
    let view = operator(cluster, 0, "GET", "/admin/v1/cluster", None).await?.ok(200)?;
    Ok(view["shards"].as_array().context("no shards")?.len())
}

#[tier::faults]
async fn a_cluster_keeps_its_number_of_shards_through_a_restore() -> Result<()> {
    let to = tempfile::tempdir()?;
    let cluster = Cluster::start(3, options(to.path()).patient().set("cluster.shards=40")).await?;
    same("groups", groups(&cluster).await?, 41)?;
    let mut stored = Vec::new();
    let mut highest = 0;
    while highest <= 16 {
        let key = unlimited_account(&cluster, &format!("tenant {}", stored.len())).await?.key;
        let body = json!({"text": "kept"});
        let created = call(&cluster, 1, &key, "POST", "/v1/documents", Some(&body)).await?;
        let index = created.header("skep-index").and_then(|index| index.split_once(':'));
        highest = highest.max(index.context("no Skep-Index")?.0.parse()?);
        stored.push((key, text(&created.ok(201)?, "id")?));
    }
    let backup = back_up(&cluster, 2).await?;
    let admin = cluster.admin_key()?.to_owned();
    let tenant = cluster.tenant()?.clone();
    drop(cluster);

    let home = tempfile::tempdir()?;
    restored(to.path(), Some(&backup.id), &home.path().join("node-0/data")).await?;
    let cluster = Cluster::revive(home, &admin, &tenant, options(to.path())).await?;
    same("groups without the setting", groups(&cluster).await?, 41)?;
    for (key, id) in stored {
        let read =
            call(&cluster, 0, &key, "GET", &format!("/v1/documents/{id}?text=true"), None).await?;
        same("the text", &read.ok(200)?["text"], &Value::from("kept"))?;
    }
    Ok(())
}

#[tier::faults]
async fn the_idle_nodes_of_a_large_cluster_report_rarely_and_a_silent_one_is_still_noticed() {
    on_nodes(9, Options::default(), async |cluster| {
        let nodes = async |cluster: &Cluster| {
            let view = operator(cluster, 0, "GET", "/admin/v1/cluster", None).await?.ok(200)?;
            view["nodes"].as_array().cloned().context("no nodes")
        };
        // In a small cluster, a report of this age would have expired.
        eventually("an old report that counts", WITHIN, async || {
            let nodes = nodes(cluster).await?;
            ensure!(nodes.iter().all(|node| node["slots"].is_u64()), "a load is unknown");
            let oldest = nodes.iter().filter_map(|node| node["last_seen_ms"].as_u64()).max();
            ensure!(oldest > Some(1_200), "the oldest report has {oldest:?} ms");
            Ok(())
        })
        .await?;
        cluster.launcher().freeze(8);
        eventually("a node that is down", WITHIN, async || {
            let nodes = nodes(cluster).await?;
            let is_frozen =
                |node: &&Value| cluster.index_of(node["id"].as_str().unwrap()) == Some(8);
            same(
                "its state",
                &nodes.iter().find(is_frozen).context("no node")?["state"],
                &json!("down"),
            )
        })
        .await?;
        cluster.launcher().thaw(8);
        cluster.kill(7).await?;
        let is_down = |node: &Value| node["state"] == "down";
        let is_old = |node: &Value| node["last_seen_ms"].as_u64() > Some(1_200);
        let killed = eventually("a killed node", WITHIN, async || {
            let is_killed =
                |node: &Value| cluster.index_of(node["id"].as_str().unwrap()) == Some(7);
            let killed = nodes(cluster).await?.into_iter().find(is_killed).context("no node")?;
            ensure!(is_down(&killed) && is_old(&killed), "{killed}");
            Ok(killed)
        });
        same("the slots of the killed node", &killed.await?["slots"], &Value::Null)
    })
    .await;
}
