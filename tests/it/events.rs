//! Event streams of jobs: every node sends the same events, without a gap after disconnects and kills, to slow and fast
//! readers.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::events::{Event, Events};
use tests::raw::Request;
use tests::{Cluster, Probe, until};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::stage::{
    Account, account, call, on_shared_nodes, on_three_nodes, same, slow_slot, text,
};

const WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);
/// Number of documents of the job that is followed while nodes are killed.
const DOCUMENTS: usize = 480;
/// Number of streams that no client reads, and the most memory that each may use.
const STUCK: usize = 40;
const STUCK_BYTES_MAX: u64 = 64 * 1024;

#[tier::faults]
async fn kills_leave_no_gap_in_the_events_on_any_node() {
    on_three_nodes(slow_slot(), async |cluster| {
        let home = account(cluster, "follows", json!({})).await?;
        let job = followed_through_kills(cluster, &home).await.context("kills")?;
        every_node_tells_the_same(cluster, &home, &job).await.context("all nodes")
    })
    .await;
}

async fn submit(cluster: &Cluster, home: &Account, of: &str, count: usize) -> Result<String> {
    let document = |i| json!({"id": format!("d{i}"), "content": format!("{of} {i}")});
    let documents: Vec<Value> = (0..count).map(document).collect();
    let body = json!({"type": "scan", "documents": documents});
    let job = call(cluster, 0, &home.key, "POST", "/v1/jobs", Some(&body)).await?.ok(202)?;
    text(&job, "id")
}

/// Runs a job to its last event, and returns its id.
async fn run_job(cluster: &Cluster, home: &Account, count: usize) -> Result<String> {
    let job = submit(cluster, home, "ended", count).await?;
    check(&Events::open(&cluster.url(0), &home.key, &job, None).await?.rest().await?, count)?;
    Ok(job)
}

/// Checks that event ids are consecutive, that every `progress` event reports more documents, and that `done` comes
/// once, at the end.
fn check(events: &[Event], documents: usize) -> Result<()> {
    let mut seen = 0;
    for (index, event) in events.iter().enumerate() {
        let Event { id, name, data } = event;
        same("number", *id, index as u64 + 1)?;
        same("seq", data["seq"].as_u64(), Some(*id))?;
        let last = index + 1 == events.len();
        same("done comes last", name == "done", last)?;
        let done = data["counts"]["done"].as_u64().context("counts")?;
        ensure!(done >= seen, "{done} after {seen}");
        ensure!(name != "progress" || done > seen, "progress without any: {data}");
        seen = done;
    }
    let last = events.last().context("no events")?;
    same("status", last.data["status"].as_str(), Some("completed"))?;
    same("all are done", seen, documents as u64)
}

/// Cuts the stream after every second event and resumes it at the next node. Meanwhile each node is killed once.
async fn followed_through_kills(cluster: &mut Cluster, home: &Account) -> Result<String> {
    let job = submit(cluster, home, "kills", DOCUMENTS).await?;
    let (began, mut seen, mut at, mut killed) = (Instant::now(), Vec::<Event>::new(), 0, 0);
    while seen.last().is_none_or(|event| event.name != "done") {
        ensure!(began.elapsed() < WITHIN, "the job stands at {:?}", seen.last());
        at = (at + 1) % cluster.len();
        let after = seen.last().map(|event| event.id);
        // Skips a node that was just killed or cannot reach the owner.
        let opened = Events::open(&cluster.url(at), &home.key, &job, after).await;
        let Ok(mut events) = opened else {
            tokio::time::sleep(POLL).await;
            continue;
        };
        for _ in 0..2 {
            let Some(event) = events.next().await? else { break };
            seen.push(event);
        }
        if killed < cluster.len() && seen.len() >= 4 * (killed + 1) {
            // Kills the node that serves the stream.
            cluster.kill(at).await?;
            while let Some(event) = events.next().await? {
                seen.push(event);
            }
            killed += 1;
            if killed == cluster.len() {
                cluster.restart(at).await?;
                continue;
            }
            // The job could end during a slow restart, before the other nodes were killed.
            let nodes = cluster.clients_of(&home.key)?;
            nodes.pause_job(&job, &client::new_idempotency_key()).await?;
            cluster.restart(at).await?;
            nodes.resume_job(&job, &client::new_idempotency_key()).await?;
        }
    }
    same("nodes that were killed", killed, cluster.len())?;
    check(&seen, DOCUMENTS)?;
    cluster.wait_whole().await?;
    Ok(job)
}

async fn every_node_tells_the_same(cluster: &Cluster, home: &Account, job: &str) -> Result<()> {
    let mut first = None;
    for i in 0..cluster.len() {
        let all = Events::open(&cluster.url(i), &home.key, job, None).await?.rest().await?;
        check(&all, DOCUMENTS)?;
        let middle = all.len() as u64 / 2;
        let rest = Events::open(&cluster.url(i), &home.key, job, Some(middle)).await?;
        same("the rest", rest.rest().await?, all[middle as usize..].to_vec())?;
        let target = format!("/v1/jobs/{job}/events");
        let request = Request::get(&target).bearer(&home.key);
        let request = request.header("Last-Event-ID", all.len().to_string());
        same("after the last", request.send(&cluster.url(i)).await?.status, 204)?;
        let first = first.get_or_insert_with(|| all.clone());
        same("events", &all, &*first)?;
    }
    Ok(())
}

#[tier::api]
async fn an_invalid_event_number_is_refused() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "wrong event numbers", json!({})).await?;
        let job = run_job(cluster, home, 1).await?;
        let target = format!("/v1/jobs/{job}/events");
        for i in 0..cluster.len() {
            for wrong in ["100000", "x", "-1", "1.5", ""] {
                let request =
                    Request::get(&target).bearer(&home.key).header("Last-Event-ID", wrong);
                request.send(&cluster.url(i)).await?.problem(400, "malformed").context(wrong)?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn another_tenant_finds_no_events() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "has events", json!({})).await?;
        let other = &account(cluster, "a stranger", json!({})).await?;
        let target = format!("/v1/jobs/{}/events", run_job(cluster, home, 1).await?);
        for i in 0..cluster.len() {
            let request = Request::get(&target).bearer(&other.key);
            request.send(&cluster.url(i)).await?.problem(404, "not_found")?;
        }
        Ok(())
    })
    .await;
}

/// Pauses, resumes and cancels a job. One reader must see each change within a second.
#[tier::faults]
async fn pauses_and_ends_are_reported() {
    on_three_nodes(slow_slot().patient(), async |cluster| {
        let home = &account(cluster, "pauses-and-ends-are-reported", json!({})).await?;
        let job = submit(cluster, home, "holds", 200).await?;
        let mut events = Events::open(&cluster.url(1), &home.key, &job, None).await?;
        for (verb, status) in [("pause", "paused"), ("resume", "running"), ("cancel", "cancelled")]
        {
            let path = format!("/v1/jobs/{job}/{verb}");
            call(cluster, 2, &home.key, "POST", &path, None).await?.ok(200)?;
            let asked = Instant::now();
            loop {
                let event = events.next().await?.context("the stream ended")?;
                if event.data["status"] == status {
                    break;
                }
            }
            ensure!(asked.elapsed() < Duration::from_secs(1), "{verb}: {:?}", asked.elapsed());
        }
        same("after the end", events.next().await?, None)
    })
    .await;
}

/// Opens streams that no client reads, and checks how much memory the node needs for them.
#[tier::faults]
async fn a_client_that_reads_nothing_needs_little_memory() {
    on_three_nodes(slow_slot().patient(), async |cluster| {
        let home = &account(cluster, "stuck", json!({})).await?;
        let job = &run_job(cluster, home, DOCUMENTS).await?;
        let url = cluster.url(0);
        let address = url.strip_prefix("http://").context("a URL of http")?;
        let pid = cluster.pid(0).context("node 0 runs")?;
        let open = async || -> Result<Vec<TcpStream>> {
            let mut streams = Vec::new();
            for _ in 0..STUCK {
                let mut stream = TcpStream::connect(address).await?;
                let head = format!(
                    "GET /v1/jobs/{job}/events HTTP/1.1\r\nHost: skep\r\n\
                     Authorization: Bearer {}\r\n\r\n",
                    home.key
                );
                stream.write_all(head.as_bytes()).await?;
                // The response has begun; the test reads no more of it.
                stream.readable().await?;
                streams.push(stream);
            }
            Ok(streams)
        };
        // Opened once before, because a process keeps some memory after its first connections.
        drop(open().await?);
        let before = resident(pid)?;
        let stuck = open().await?;
        let grown = resident(pid)?.saturating_sub(before);
        let most = STUCK as u64 * STUCK_BYTES_MAX;
        ensure!(grown <= most, "{STUCK} streams cost {grown} bytes");
        drop(stuck);
        // Streams are limited in number, and released when their readers disconnect.
        until("streams are never free", WITHIN, async || {
            let opened = Events::open(&url, &home.key, job, None).await;
            Ok(opened.map_or_else(|error| Probe::NotYet(format!("{error:#}")), |_| Probe::Done(())))
        })
        .await?;
        Ok(())
    })
    .await;
}

/// Resident memory of a process in bytes.
fn resident(pid: u32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib * 1024)
}
