//! Analyses on three nodes: by request, as a job and through `/smartcompute`.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::analyses::{Analysis, NewAnalysis};
use client::{Call, Client};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::stage::{
    account, call, eventually, on_shared_nodes, on_three_nodes, restart_owner, same, text,
};

mod commands;
mod incidents;

const WITHIN: Duration = Duration::from_secs(120);

fn measurement(source: &str, cpu: usize) -> Value {
    json!({"type": "anomaly", "source": source, "data": {"cpu": cpu}})
}

async fn measure(client: &Client, source: &str, cpu: usize) -> Result<Analysis> {
    let (kind, source, data) = ("anomaly".to_owned(), source.to_owned(), json!({"cpu": cpu}));
    Ok(client.create_analysis(&NewAnalysis { kind, source, data, priority: None }).await?.body)
}

/// Sends 100 values around a mean through all nodes at once.
async fn teach(cluster: &Cluster, key: &str, source: &str, mean: usize) -> Result<()> {
    let sent = stream::iter(0..100).map(async |step| {
        let body = measurement(source, mean - 2 + step % 5);
        let analysis =
            call(cluster, step % 3, key, "POST", "/v1/analyses", Some(&body)).await?.ok(201)?;
        same("at first", json!([analysis["verdict"], analysis["score"]]), json!(["learning", 0.0]))
    });
    sent.buffered(6).try_collect().await
}

#[tier::faults]
async fn baselines_are_separate_learn_each_value_once_and_survive_crashes() {
    on_three_nodes(Options::default().set("storage.checkpoint_interval_s=2"), async |cluster| {
        let home =
            account(cluster, "home", json!({"overrides": client::tenants::unlimited()})).await?;
        let (client, other) = (cluster.clients_of(&home.key)?, cluster.clients()?);
        teach(cluster, &home.key, "web", 20).await?;
        let before = client.source("web").await?.body;
        same("measurements", before.measurements, 100)?;
        teach(cluster, &cluster.tenant()?.api_key, "web", 80).await?;
        a_job_teaches_once_through_a_failover(cluster, &client).await?;
        same("after a failover", &client.source("web").await?.body, &before)?;
        cluster.kill_all().await?;
        cluster.restart_all().await?;
        same("after a restart", client.source("web").await?.body, before)?;

        for (client, source, usual, unusual) in
            [(&client, "web", 20, 80), (&client, "db", 80, 20), (&other, "web", 80, 20)]
        {
            same(source, &*measure(client, source, usual).await?.assessment.verdict, "normal")?;
            let found = measure(client, source, unusual).await?.assessment;
            let reason =
                (&*found.indicators[0].name, found.indicators[0].expected.round() as usize);
            same(source, (&*found.verdict, reason), ("anomaly", ("cpu", usual)))?;
        }
        let findings = client.analyses(Some("anomaly"), None).await?.body.data;
        same("findings", findings.len(), 2)?;
        same("by id", &client.analysis(&findings[0].id).await?.body, &findings[0])?;
        ensure!(
            other.analysis(&findings[0].id).await.is_err() && other.source("db").await.is_err(),
            "another tenant"
        );

        let once = Request::post("/v1/analyses").bearer(&home.key).header("Idempotency-Key", "a");
        let once = once.json(measurement("web", 25).to_string());
        let first = once.send(&cluster.url(0)).await?.ok(201)?;
        same("repeated", once.send(&cluster.url(1)).await?.ok(201)?, first)?;
        same("measurements", client.source("web").await?.body.measurements, 103)?;
        cluster.digests().await.map(drop)
    })
    .await;
}

async fn a_job_teaches_once_through_a_failover(
    cluster: &mut Cluster,
    client: &Client,
) -> Result<()> {
    let values =
        (0..5000).map(|step| measurement("db", if step == 900 { 200 } else { 78 + step % 5 }));
    let documents = [json!("no analysis")].into_iter().chain(values).enumerate();
    let documents: Value = documents
        .map(|(id, content)| json!({"id": id.to_string(), "content": content.to_string()}))
        .collect();
    let submit =
        Call::post("/v1/jobs").json(&json!({"type": "analyze", "documents": documents}))?;
    let url = text(&client.json(submit).await?.body, "status_url")?;
    eventually("the first task", WITHIN, async || Ok(client.source("db").await?)).await?;
    restart_owner(cluster, client).await?;
    eventually("the job", WITHIN, async || {
        let job: Value = client.json(Call::get(&url)).await?.body;
        same("counts", json!([job["counts"]["done"], job["counts"]["failed"]]), json!([5000, 1]))
    })
    .await?;
    let results: Value =
        client.json(Call::get(&url).segment("results").query("limit", Some(1000))).await?.body;
    let found = json!([results["data"][0]["status"], results["data"][901]["analysis"]["verdict"]]);
    same("results", found, json!(["failed", "anomaly"]))?;
    same("measurements", client.source("db").await?.body.measurements, 5000)
}

#[tier::api]
async fn the_facade_has_its_shapes() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "smartcompute", json!({})).await?.key;
        let ask = async |method, path: &str| {
            call(cluster, 1, key, method, &format!("/smartcompute/{path}"), None).await
        };
        let data = json!({"src_ip": "192.0.2.1", "dst_port": 445, "payload": "an EXPLOIT"});
        let request =
            json!({"id": "r1", "type": "threat_analysis", "data": data, "priority": "critical"});
        let queued =
            call(cluster, 0, key, "POST", "/smartcompute/analyze", Some(&request)).await?.ok(200)?;
        same("queued", json!([queued["request_id"], queued["status"]]), json!(["r1", "queued"]))?;
        let status = ask("GET", "status/r1").await?.ok(200)?;
        let result = &status["result"];
        same(
            "the status",
            json!([
                status["type"],
                result["threat_detected"],
                result["threat_score"],
                result["indicators"]
            ]),
            json!(["threat_analysis", true, 0.88, ["exploit_payload", "suspicious_port"]]),
        )?;
        ask("DELETE", "jobs/r1").await?.ok(200)?;
        ask("GET", "status/r1").await?.problem(404, "not_found")?;

        let later = (jiff::Timestamp::now() + Duration::from_secs(3600)).to_string();
        let job =
            json!({"type": "analyze", "documents": [{"id": "a", "content": "{}"}], "run_at": later});
        let job = call(cluster, 0, key, "POST", "/v1/jobs", Some(&job)).await?.ok(202)?;
        let queue = json!({"queue_size": 1, "processing_jobs": 0, "next_jobs": [{"id": job["id"], "type": "analyze"}]});
        same("the queue", ask("GET", "queue/status").await?.ok(200)?, queue)
    })
    .await;
}
