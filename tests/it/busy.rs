//! Nodes under load share their work and score equal texts once. A node that is drained finishes its tasks.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::cluster::ClusterView;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::{Cluster, Probe, until};

use crate::cluster::{node, wait};
use crate::stage::{Account, account, call, on_three_nodes, same, slow_slot, text};

const WITHIN: Duration = Duration::from_secs(60);
/// Number of documents that keep one slot busy for 1.5 s.
const SCANNED: usize = 72;
const AT_ONCE: usize = 8;
const ROUNDS_MAX: usize = 20;
/// Number of documents of a job that takes several seconds.
const DOCUMENTS: usize = 480;
const DRAINED: usize = 2;

fn texts(of: &str, count: usize) -> Vec<String> {
    (0..count).map(|i| format!("{of} {i}: the shipment arrived on time")).collect()
}

async fn scan(cluster: &Cluster, i: usize, home: &Account, texts: &[String]) -> Result<Scan> {
    let body = json!({"texts": texts});
    let answer = call(cluster, i, &home.key, "POST", "/v1/analyze", Some(&body)).await?;
    let nodes = answer.header("skep-scored-by").unwrap_or_default();
    let nodes = nodes.split(", ").filter(|node| !node.is_empty()).map(str::to_owned).collect();
    let results = answer.ok(200)?["results"].take();
    let results = results.as_array().context("results")?;
    same("results", results.len(), texts.len())?;
    let cached = results.iter().filter(|result| result["cached"] == true).count();
    Ok(Scan { nodes, cached })
}

/// The nodes that scored a scan, and the number of texts from the result cache.
struct Scan {
    nodes: BTreeSet<String>,
    cached: usize,
}

#[tier::faults]
async fn a_scan_goes_to_several_nodes() {
    on_three_nodes(slow_slot().patient(), async |cluster| {
        let home = &account(cluster, "busy", json!({})).await?;
        // The node estimates the time per document from earlier ones.
        scan(cluster, 0, home, &texts("first", 1)).await?;
        let scanned = scan(cluster, 0, home, &texts("large", SCANNED)).await?;
        same("hits of new texts", scanned.cached, 0)?;
        ensure!(scanned.nodes.len() > 1, "{:?} scored it alone", scanned.nodes);
        let text = cluster.admin(0)?.cluster().await?.body.nodes;
        let text: u64 = text
            .iter()
            .filter(|node| scanned.nodes.contains(&node.id))
            .map(|node| node.scanned)
            .sum();
        same("documents that the status tells of", text, SCANNED as u64 + 1)
    })
    .await;
}

/// Scans the same texts through all nodes at the same time. Nodes do not wait long for each other, so on a busy host a
/// round may score some texts twice.
#[tier::faults]
async fn equal_texts_at_once_are_scored_once() {
    on_three_nodes(slow_slot().patient(), async |cluster| {
        let home = &account(cluster, "busy", json!({})).await?;
        for round in 0..ROUNDS_MAX {
            let texts = texts(&format!("at once {round}"), AT_ONCE);
            let scans = (0..cluster.len()).map(|i| scan(cluster, i, home, &texts));
            let cached: usize = try_join_all(scans).await?.iter().map(|scan| scan.cached).sum();
            ensure!(cached <= (cluster.len() - 1) * AT_ONCE, "{cached} were scored by nobody");
            if cached == (cluster.len() - 1) * AT_ONCE {
                return Ok(());
            }
        }
        anyhow::bail!("in {ROUNDS_MAX} rounds equal texts were always scored more than once")
    })
    .await;
}

/// Drains a node while it runs tasks. They must end there, at the first attempt.
#[tier::faults]
async fn a_drained_node_ends_its_tasks() {
    on_three_nodes(slow_slot().patient(), async |cluster| {
        let home = &account(cluster, "busy", json!({})).await?;
        let documents = texts("drain", DOCUMENTS).into_iter().enumerate();
        let documents: Vec<Value> =
            documents.map(|(i, text)| json!({"id": format!("d{i}"), "content": text})).collect();
        let body = json!({"type": "scan", "documents": documents});
        let job = call(cluster, 0, &home.key, "POST", "/v1/jobs", Some(&body)).await?.ok(202)?;
        let path = text(&job, "status_url")?;
        let admin = cluster.admin(0)?;
        let name = cluster.launcher().name(DRAINED);
        let works =
            |view: &ClusterView| node(view, &name).is_ok_and(|node| node.documents > Some(0));
        wait("work on the node", &admin, works).await?;
        admin.drain_node(&name).await?;
        until("the job does not end", WITHIN, async || {
            let job = call(cluster, 1, &home.key, "GET", &path, None).await;
            Ok(match job.and_then(|job| job.ok(200)) {
                Ok(job) if job["status"] == "completed" => Probe::Done(()),
                other => Probe::NotYet(format!("{other:?}")),
            })
        })
        .await?;
        let results = format!("{path}/results?limit=1000");
        let results = call(cluster, 1, &home.key, "GET", &results, None).await?.ok(200)?;
        let results = results["data"].as_array().context("results")?;
        same("results", results.len(), DOCUMENTS)?;
        let again = results.iter().find(|result| result["attempt"] != 1);
        ensure!(again.is_none(), "a task was begun anew: {again:?}");
        let is_drained =
            |view: &ClusterView| node(view, &name).is_ok_and(|node| node.state == "drained");
        wait("the node drained", &admin, is_drained).await?;
        admin.undrain_node(&name).await?;
        Ok(())
    })
    .await;
}
