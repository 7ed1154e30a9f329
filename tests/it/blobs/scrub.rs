//! Damaged blobs are healed without a read, and lost ones are named.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::damage::flip_bit_in_blobs;
use tests::raw::Request;
use tests::{Cluster, Options};

use super::holds;
use crate::stage::{NODES, call, eventually, on_three_nodes, same, text};

const WITHIN: Duration = Duration::from_secs(60);
const TEXT: &str = "The rent of the second flat is due monthly.";

fn options() -> Options {
    Options::default().set("storage.blob_scrub_interval_s=1").set("storage.checkpoint_interval_s=1")
}

#[tier::faults]
async fn a_flipped_byte_on_one_node_is_healed_without_a_read() {
    on_three_nodes(options().patient(), async |cluster| {
        store(cluster).await?;
        flip(cluster, 1)?;
        eventually("a sound copy", WITHIN, async || same("healed", has_text(cluster, 1), true))
            .await?;
        let metrics = Request::get("/metrics").send(&cluster.url(1)).await?.text();
        ensure!(!metrics.contains("\nskep_storage_corruptions_total 0"), "it is not counted");
        same("lost", disk(cluster).await?["lost_content"].as_u64(), Some(0))
    })
    .await;
}

#[tier::faults]
async fn a_text_that_is_lost_everywhere_is_named_until_its_document_is_deleted() {
    on_three_nodes(options(), async |cluster| {
        let id = store(cluster).await?;
        cluster.stop_all().await?;
        (0..NODES).try_for_each(|i| flip(cluster, i))?;
        cluster.restart_all().await?;
        let lost =
            async |count| same("lost", disk(cluster).await?["lost_content"].as_u64(), Some(count));
        eventually("a report", WITHIN, async || lost(1).await).await?;
        // Another task than the one that reports the loss counts the damage.
        let damaged =
            async || same("damaged", disk(cluster).await?["damaged_blobs"].as_u64(), Some(1));
        eventually("the count", WITHIN, damaged).await?;
        let mut doctor = std::process::Command::new(tests::binary()?);
        doctor.args(["--node", &cluster.url(0), "doctor"]).env("SKEP_KEY", cluster.admin_key()?);
        let said = String::from_utf8(doctor.output()?.stdout)?;
        ensure!(said.contains(&format!("document {id} of tenant")), "{said}");
        let key = &cluster.tenant()?.api_key;
        call(cluster, 0, key, "DELETE", &format!("/v1/documents/{id}"), None).await?;
        eventually("no report", WITHIN, async || lost(0).await).await
    })
    .await;
}

#[tier::faults]
async fn a_lost_text_is_refused_by_redlines_and_can_be_replaced() {
    on_three_nodes(options(), async |cluster| {
        let id = store(cluster).await?;
        cluster.stop_all().await?;
        (0..NODES).try_for_each(|i| flip(cluster, i))?;
        cluster.restart_all().await?;
        let send = async |line: &str, body| crate::shares::send(cluster, line, body).await;
        let change = json!({"range": {"start": 0, "end": 0}, "replacement": "x"});
        let redline = json!({"documents": [{"id": id, "changes": [change]}]});
        let refused = send("POST /v1/documents/redline", redline).await?.ok(200)?;
        same("reason", &refused["documents"][0]["reason"], &json!("content_lost"))?;
        send(&format!("PUT /v1/documents/{id}/text"), json!({"text": "new"})).await?.ok(200)?;
        let read =
            send(&format!("GET /v1/documents/{id}?text=true"), Value::Null).await?.ok(200)?;
        same("text", &read["text"], &json!("new"))?;
        let old = send(&format!("GET /v1/documents/{id}?text=true&version=1"), Value::Null).await?;
        old.problem(404, "not_found").map(drop)
    })
    .await;
}

/// Stores the text, waits until every node has it, and returns the id of its document.
async fn store(cluster: &Cluster) -> Result<String> {
    let key = &cluster.tenant()?.api_key;
    let body = json!({"text": TEXT});
    let made = call(cluster, 0, key, "POST", "/v1/documents", Some(&body)).await?.ok(201)?;
    for i in 0..NODES {
        eventually("a copy", WITHIN, async || same("copied", has_text(cluster, i), true)).await?;
    }
    // Otherwise a start would heal the text from the log.
    cluster.wait_checkpoints().await?;
    text(&made, "id")
}

fn has_text(cluster: &Cluster, i: usize) -> bool {
    holds(&cluster.data(i).join("blobs"), TEXT.as_bytes())
}

fn flip(cluster: &Cluster, i: usize) -> Result<()> {
    same("damaged blobs", flip_bit_in_blobs(&cluster.data(i), TEXT)?, 1)
}

/// The disk in the report of node 0, which must be ready and name no document.
async fn disk(cluster: &Cluster) -> Result<Value> {
    let ready = async || Request::get("/readyz?verbose").send(&cluster.url(0)).await?.ok(200);
    let report = eventually("a ready node", WITHIN, ready).await?;
    ensure!(!report.to_string().contains("doc_"), "{report}");
    Ok(report["disk"].clone())
}
