//! Small content travels in its log entry, and a small job is leased in the entry of its submission.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::cluster::ClusterView;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::inline::{by_group, is_in_log, too_long, wait_packed};
use tests::raw::Response;
use tests::{Cluster, Options};

use crate::backup::{WITHIN, job_ends};
use crate::cluster::{node, wait};
use crate::shares::{send_as, store};
use crate::stage::{
    NODES, account, call, eventually, listen, on_shared_nodes, on_three_nodes, same, text,
};

const BATCH: &str = "/v1/documents/batch";
/// A busy host may spoil some tries, so only most of them must succeed.
const TRIES: usize = 9;
const HALF_A_HEARTBEAT: Duration = Duration::from_millis(100);

/// The place of a write in the logs.
struct Position {
    shard: u32,
    index: u64,
}

#[tier::faults]
async fn small_writes_take_one_round_and_reach_every_replica() {
    let options =
        Options::default().set("storage.checkpoint_interval_s=1").set("fetch.allow=127.0.0.2");
    on_three_nodes(options, async |cluster| {
        eventually("jobs of two entries", WITHIN, async || jobs_take_two_entries(cluster).await)
            .await?;
        eventually("prompt commits", WITHIN, async || commits_need_no_heartbeat(cluster).await)
            .await?;
        a_job_obeys_max_running(cluster).await.context("max_running")?;
        a_large_batch_is_stored_once(cluster).await.context("a large batch")?;
        a_full_follower_keeps_its_log(cluster).await.context("a full follower")?;
        a_drained_owner_gets_no_job(cluster).await.context("a drain")
    })
    .await;
}

#[tier::api]
async fn texts_around_the_limits_of_an_entry_are_read_at_once_on_every_node() {
    // An entry takes blobs of up to this size, and four of the largest.
    const MOST: usize = 16 << 10;
    on_shared_nodes(async |cluster| {
        let key = &cluster.tenant()?.api_key;
        let batches = [
            vec![MOST - 1],
            vec![MOST],
            vec![MOST + 1],
            vec![MOST; 4],
            vec![MOST, MOST + 1, MOST, MOST, MOST, 3],
        ];
        for (batch, sizes) in batches.into_iter().enumerate() {
            let mut documents = Vec::new();
            for (number, size) in sizes.into_iter().enumerate() {
                let content = format!("{batch}{}{number}", " ".repeat(size - 2));
                documents.push(json!({"text": content}));
            }
            let body = json!({"documents": documents});
            let stored = post(cluster, batch % NODES, BATCH, body).await?.ok(200)?;
            let results = stored["documents"].as_array().context("no results")?;
            same("results", results.len(), documents.len())?;
            for (row, document) in results.iter().zip(&documents) {
                let target = format!("/v1/documents/{}?text=true", text(row, "id")?);
                for i in 0..NODES {
                    let read = call(cluster, i, key, "GET", &target, None).await?.ok(200)?;
                    ensure!(read["text"] == document["text"], "batch {batch} differs on node {i}");
                }
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_text_that_outgrows_its_entry_and_shrinks_again_is_read_on_every_node() {
    on_shared_nodes(async |cluster| {
        let key = &cluster.tenant()?.api_key;
        let target = format!("/v1/documents/{}", store(cluster, json!({"text": "Short."})).await?);
        let texts = [too_long("longer"), "Short.".to_owned(), too_long("again"), "End.".to_owned()];
        for (step, content) in texts.into_iter().enumerate() {
            let body = json!({"text": content});
            call(cluster, step % NODES, key, "PUT", &format!("{target}/text"), Some(&body))
                .await?
                .ok(200)?;
            for i in 0..NODES {
                let read =
                    call(cluster, i, key, "GET", &format!("{target}?text=true"), None).await?;
                ensure!(read.ok(200)?["text"] == content, "step {step} differs on node {i}");
            }
        }
        Ok(())
    })
    .await;
}

async fn jobs_take_two_entries(cluster: &Cluster) -> Result<()> {
    let mut indexes = Vec::new();
    for number in 0..=TRIES {
        let submitted = post(cluster, number % NODES, "/v1/jobs", small_job()).await?;
        job_ends(cluster, &text(&submitted.ok(202)?, "id")?).await?;
        indexes.push(position(&submitted)?.index);
    }
    let short = indexes.windows(2).filter(|pair| pair[1] <= pair[0] + 2).count();
    ensure!(short > TRIES / 2, "the submissions have the entries {indexes:?}");
    Ok(())
}

async fn commits_need_no_heartbeat(cluster: &Cluster) -> Result<()> {
    let follower = (owner(cluster).await? + 1) % NODES;
    let mut times = Vec::new();
    for _ in 0..TRIES {
        let id = store(cluster, json!({"text": "Silence follows."})).await?;
        let written = Instant::now();
        while read_replica(cluster, follower, &id).await?.status != 200 {
            ensure!(written.elapsed() < WITHIN, "the follower lacks {id}");
        }
        times.push(written.elapsed());
    }
    times.sort_unstable();
    ensure!(times[TRIES / 2] < HALF_A_HEARTBEAT, "the follower was behind for {times:?}");
    Ok(())
}

/// The running task waits for a page, so the inference slots are free and no task is queued.
async fn a_job_obeys_max_running(cluster: &Cluster) -> Result<()> {
    let home = account(cluster, "capped", json!({"overrides": {"max_running": 1}})).await?;
    let client = cluster.clients_of(&home.key)?;
    let submit = async |job: Value| {
        text(&send_as(cluster, &home.key, "POST /v1/jobs", job).await?.ok(202)?, "id")
    };
    let site = listen().await?;
    let url = format!("http://{}/", site.local_addr()?);
    let running =
        submit(json!({"type": "extract", "documents": [{"id": "a", "content": url}]})).await?;
    let _unanswered = tokio::time::timeout(WITHIN, site.accept()).await??;
    let small = submit(small_job()).await?;
    let has_status =
        async |wanted: &str| same("status", client.job(&small).await?.body.status.as_str(), wanted);
    has_status("queued").await?;
    client.cancel_job(&running, "cancel").await?;
    eventually("the small job", WITHIN, async || has_status("completed").await).await
}

async fn a_large_batch_is_stored_once(cluster: &Cluster) -> Result<()> {
    let follower = (owner(cluster).await? + 1) % NODES;
    let documents = ["marzipan", "nougat", "toffee"].map(|word| json!({"text": too_long(word)}));
    post(cluster, follower, BATCH, json!({"documents": documents})).await?.ok(200)?;
    // Spaces tell the text from a title or a term.
    let content = "marzipan    ";
    for i in 0..NODES {
        same("blobs", wait_packed(&cluster.data(i), content).await?, 1)?;
        same("in the log", is_in_log(&cluster.data(i), content), false)?;
    }
    Ok(())
}

/// The follower has also missed more content than a frame of 8 MiB holds.
async fn a_full_follower_keeps_its_log(cluster: &mut Cluster) -> Result<()> {
    const LAST: &str = "The last text is in the log alone.";
    let owner = owner(cluster).await?;
    let full = (owner + 1) % NODES;
    cluster.stop(full).await?;
    fill_log(cluster, owner).await?;
    let stored = post(cluster, owner, "/v1/documents", json!({"text": LAST})).await?;
    let id = text(&stored.ok(201)?, "id")?;
    let Position { shard, index } = position(&stored)?;

    let failpoint = ("SKEP_FAILPOINTS".to_owned(), "blobs-write=full".to_owned());
    cluster.launcher().set_variables(full, vec![failpoint]);
    cluster.restart(full).await?;
    let data = cluster.data(full);
    let admin = cluster.admin(full)?;
    let figure = async |name: &str| -> Result<u64> {
        by_group(&admin.metrics().await?.body, name).remove(&shard).context("no such metric")
    };
    eventually("a checkpoint that waits for blobs", WITHIN, async || {
        same("applied", figure("raft_applied_index").await? >= index, true)?;
        let log = std::fs::read_to_string(data.join("log/skep.log"))?;
        same("reported", log.contains("blobs of the log are not synced"), true)?;
        same("text", &read_replica(cluster, full, &id).await?.ok(200)?["text"], &json!(LAST))
    })
    .await?;
    same("in a checkpoint", figure("checkpoint_index").await? >= index, false)?;
    cluster.kill(full).await?;
    same("in the log", is_in_log(&data, LAST), true)?;

    cluster.launcher().set_variables(full, Vec::new());
    cluster.restart_all().await?;
    cluster.wait_checkpoints().await?;
    same("in a pack", super::holds(&data.join("blobs"), LAST.as_bytes()), true)
}

/// Writes 8.6 MB in entries. The texts are equal, so they take little time in the packs.
async fn fill_log(cluster: &Cluster, i: usize) -> Result<()> {
    let document = json!({"text": format!("a{}z", " ".repeat(15_000))});
    let batch = json!({"documents": vec![document; 4]});
    for _ in 0..18 {
        let writes = (0..8).map(|_| post(cluster, i, BATCH, batch.clone()));
        for response in try_join_all(writes).await? {
            response.ok(200)?;
        }
    }
    Ok(())
}

async fn a_drained_owner_gets_no_job(cluster: &mut Cluster) -> Result<()> {
    let drained = owner(cluster).await?;
    let name = cluster.launcher().name(drained);
    let admin = cluster.admin(drained)?;
    admin.drain_node(&name).await?;
    let is_drained = |view: &ClusterView| node(view, &name).is_ok_and(|it| it.state == "drained");
    wait("the drain", &admin, is_drained).await?;
    let id = text(&post(cluster, drained, "/v1/jobs", small_job()).await?.ok(202)?, "id")?;
    job_ends(cluster, &id).await?;
    let tasks = cluster.clients()?.job_tasks(&id, None, None).await?.body.data;
    ensure!(tasks[0].node.as_ref().is_some_and(|worker| *worker != name), "{tasks:?}");
    Ok(())
}

fn small_job() -> Value {
    json!({"type": "scan", "documents": [{"id": "a", "content": client::new_idempotency_key()}]})
}

async fn post(cluster: &Cluster, i: usize, target: &str, body: Value) -> Result<Response> {
    call(cluster, i, &cluster.tenant()?.api_key, "POST", target, Some(&body)).await
}

async fn read_replica(cluster: &Cluster, i: usize, id: &str) -> Result<Response> {
    let target = format!("/v1/documents/{id}?text=true&consistency=stale");
    call(cluster, i, &cluster.tenant()?.api_key, "GET", &target, None).await
}

async fn owner(cluster: &Cluster) -> Result<usize> {
    let owner = cluster.clients()?.usage().await?.meta.owner;
    owner.and_then(|id| cluster.index_of(&id)).context("no owner")
}

fn position(response: &Response) -> Result<Position> {
    let header = response.header("skep-index").and_then(|it| it.split_once(':'));
    let (shard, index) = header.context("no Skep-Index")?;
    Ok(Position { shard: shard.parse()?, index: index.parse()? })
}
