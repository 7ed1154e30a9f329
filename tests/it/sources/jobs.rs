//! A scan job keeps its source through failovers, restarts, schedules and retries. Other jobs refuse one.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Call, Client, new_idempotency_key};
use serde_json::{Value, json};
use tests::Options;

use super::{REQUEST, new_key, refused_field, scan};
use crate::shares::WAIT;
use crate::stage::{
    Profile, call, eventually, on_profile, on_shared_nodes, on_three_nodes, same, text,
};

pub(super) fn job_of(kind: &str, options: &Value) -> Value {
    json!({"type": kind, "documents": [{"id": "a", "content": REQUEST}], "options": options})
}

fn as_document() -> Value {
    json!({"source": "document"})
}

async fn post(client: &Client, path: &str, body: &Value) -> Result<client::Answer<Value>> {
    Ok(client.json(Call::post(path).json(body)?.idempotency_key(new_idempotency_key())).await?)
}

/// Waits for the end of a job, and returns the job.
async fn ended(client: &Client, id: &str) -> Result<Value> {
    eventually("the end of the job", WAIT, async || {
        let job = client.json::<Value>(Call::get("/v1/jobs").segment(id)).await?.body;
        ensure!(job["status"] == "completed", "{job}");
        Ok(job)
    })
    .await
}

/// Checks that a job with the request shows the source `document` and has scanned with it.
async fn scans_a_document(client: &Client, id: &str) -> Result<()> {
    same("the source", &ended(client, id).await?["source"], &json!("document"))?;
    same("quarantined", client.job_summary(id).await?.body.quarantined, 1)
}

#[tier::faults]
async fn a_job_keeps_its_source_when_its_owner_is_killed() {
    on_three_nodes(Options::default(), async |cluster| {
        let client = cluster.clients()?;
        let mut job = job_of("scan", &as_document());
        // The job starts after the kill, however fast its task is.
        job["run_at"] = json!((jiff::Timestamp::now() + Duration::from_secs(3)).to_string());
        let submitted = post(&client, "/v1/jobs", &job).await?;
        let owner = submitted.meta.owner.as_ref().and_then(|id| cluster.index_of(id));
        cluster.kill(owner.context("no owner")?).await?;
        scans_a_document(&client, &text(&submitted.body, "id")?).await
    })
    .await;
}

#[tier::faults]
async fn a_schedule_keeps_its_source_when_all_nodes_restart() {
    on_three_nodes(Options::default(), async |cluster| {
        let client = cluster.clients()?;
        let schedule = json!({"cron": "30 2 1 1 *", "job": job_of("scan", &as_document())});
        let id = text(&post(&client, "/v1/schedules", &schedule).await?.body, "id")?;
        cluster.kill_all().await?;
        cluster.restart_all().await?;
        let run = post(&client, &format!("/v1/schedules/{id}/trigger"), &json!({})).await?;
        scans_a_document(&client, &text(&run.body, "job_id")?).await
    })
    .await;
}

/// Submits an uploaded file with the source `document`, and returns the id of the job.
async fn submit_file(client: &Client, name: &str, content: &[u8]) -> Result<String> {
    let upload = crate::uploads::upload(client, &[(name, content.to_vec())]).await?;
    let inputs = [&upload.upload_urls[0].file_id];
    let job = json!({"type": "scan", "inputs": inputs, "options": as_document()});
    text(&post(client, "/v1/jobs", &job).await?.body, "id")
}

#[tier::api]
async fn a_job_scans_its_files_with_its_source() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&new_key(cluster).await?)?;
        let id = submit_file(&client, "a.txt", REQUEST.as_bytes()).await?;
        scans_a_document(&client, &id).await
    })
    .await;
}

#[tier::api]
async fn a_retry_has_the_source_of_its_job() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&new_key(cluster).await?)?;
        let id = submit_file(&client, "damaged.pdf", b"%PDF-1.7 and nothing else").await?;
        ended(&client, &id).await?;
        let retry = post(&client, &format!("/v1/jobs/{id}/retry"), &json!({})).await?;
        let retry = ended(&client, &text(&retry.body, "id")?).await?;
        same("the source", &retry["source"], &json!("document"))
    })
    .await;
}

#[tier::api]
async fn a_job_uses_only_the_cached_verdicts_of_its_source() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        let client = cluster.clients_of(&key)?;
        // Any node may run the task, so each gets the result into its memory.
        for node in 0..cluster.len() {
            scan(cluster, node, &key, as_document()).await?;
        }
        for (source, cached) in [("auto", 0), ("prompt", 0), ("document", 1)] {
            let job =
                post(&client, "/v1/jobs", &job_of("scan", &json!({"source": source}))).await?;
            let job = ended(&client, &text(&job.body, "id")?).await?;
            same(source, &job["counts"]["cached"], &json!(cached))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn only_a_scan_shows_the_default_source() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&new_key(cluster).await?)?;
        for (kind, source) in [("scan", json!("auto")), ("anonymize", json!(null))] {
            let job = post(&client, "/v1/jobs", &job_of(kind, &json!({}))).await?;
            let job = ended(&client, &text(&job.body, "id")?).await?;
            same(kind, job.get("source"), Some(&source))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn types_that_do_not_scan_refuse_a_source() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        for kind in ["embed", "analyze", "extract", "crawl", "anonymize"] {
            let job = job_of(kind, &as_document());
            let response = call(cluster, 1, &key, "POST", "/v1/jobs", Some(&job)).await?;
            let wanted =
                json!([{"pointer": "/options", "detail": "source is only for the type scan"}]);
            same(kind, &response.problem(422, "validation")?["errors"], &wanted)?;
        }
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn models_that_are_no_detectors_refuse_a_source() {
    on_profile(Profile::Models, async |cluster| {
        let key = new_key(cluster).await?;
        for model in ["mood", "encoder"] {
            let mut job = job_of("scan", &as_document());
            job["model"] = json!(model);
            let response = call(cluster, 0, &key, "POST", "/v1/jobs", Some(&job)).await?;
            same(model, refused_field(&response)?, json!("/options/source"))?;
        }
        Ok(())
    })
    .await;
}
