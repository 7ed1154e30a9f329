//! Incidents on three nodes: through every door, under a person's decisions, over time, and through a failover.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use client::analyses::{LogPosition, NewBatch, SourceSettings};
use client::incidents::{Incident, IncidentStatus};
use client::{Call, Client, all_pages};
use serde_json::{Value, json};
use tests::Options;
use tests::raw::Request;

use super::WITHIN;
use crate::stage::{
    account, call, eventually, on_shared_nodes, on_three_nodes, restart_owner, same, text,
};

/// A line of sshd, so many seconds into a day.
fn sshd(second: usize, outcome: &str, host: usize) -> String {
    let time = format!("{:02}:{:02}:{:02}", second / 3600, second / 60 % 60, second % 60);
    format!(
        "2026-03-02T{time}Z gate sshd[410]: {outcome} password for root from 203.0.113.{host} port 50122 ssh2"
    )
}

fn guesses(count: usize) -> Vec<String> {
    (0..count).map(|second| sshd(second, "Failed", 7)).collect()
}

fn batch(source: &str, lines: &[String], offset: Option<usize>) -> NewBatch {
    NewBatch {
        kind: "threat".to_owned(),
        source: source.to_owned(),
        lines: lines.iter().map(|line| json!(line)).collect(),
        log: offset.map(|offset| LogPosition { id: "auth".to_owned(), offset: offset as u64 }),
        time_zone: None,
    }
}

async fn post(client: &Client, path: &str, body: Value) -> Result<Value> {
    Ok(client.json(Call::post(path).json(&body)?).await?.body)
}

async fn run_job(client: &Client, source: &str, lines: &[String]) -> Result<Value> {
    let content =
        |line| json!({"type": "threat", "source": source, "data": {"message": line}}).to_string();
    let documents: Value = lines
        .iter()
        .enumerate()
        .map(|(id, line)| json!({"id": id.to_string(), "content": content(line)}))
        .collect();
    let job = post(client, "/v1/jobs", json!({"type": "analyze", "documents": documents})).await?;
    let url = text(&job, "status_url")?;
    eventually("the job", WITHIN, async || {
        let job: Value = client.json(Call::get(&url)).await?.body;
        same("done", &job["counts"]["done"], &json!(lines.len()))
    })
    .await?;
    Ok(client.json(Call::get(&url).segment("results").query("limit", Some(1000))).await?.body)
}

async fn incidents(client: &Client, source: &str) -> Result<Vec<Incident>> {
    Ok(all_pages(async |cursor| client.incidents(None, Some(source), cursor).await).await?)
}

/// The incidents of a source, without the fields that differ between sources.
async fn contents(client: &Client, source: &str) -> Result<Vec<Value>> {
    let content = |Incident { summary: it, lines, .. }| {
        json!([
            it.subject,
            it.status,
            it.reasons,
            it.findings,
            it.first_at,
            it.last_at,
            lines.len()
        ])
    };
    Ok(incidents(client, source).await?.into_iter().map(content).collect())
}

/// The types of the events about a source.
async fn events(client: &Client, source: &str) -> Result<String> {
    let page: Value = client.json(Call::get("/v1/events").query("limit", Some(1000))).await?.body;
    let all = page["data"]
        .as_array()
        .context("no events")?
        .iter()
        .filter(|event| event["data"]["source"] == source);
    Ok(Vec::from_iter(all.filter_map(|event| event["type"].as_str())).join(" "))
}

#[tier::api]
async fn failed_logins_are_one_incident_through_every_door() {
    on_shared_nodes(async |cluster| {
        let client = &cluster.clients()?;
        let lines = guesses(14);
        client
            .put_source_settings(
                "loud",
                &SourceSettings { every_finding: true, silence_after_s: None },
            )
            .await?;
        for line in &lines {
            let data = json!({"message": line});
            for source in ["single", "loud"] {
                post(
                    client,
                    "/v1/analyses",
                    json!({"type": "threat", "source": source, "data": data}),
                )
                .await?;
            }
            post(
                client,
                "/smartcompute/analyze",
                json!({"id": "a", "type": "threat_analysis", "data": data}),
            )
            .await?;
        }
        client.analyze_batch(&batch("batch", &lines, None)).await?;
        run_job(client, "job", &lines).await?;
        let wanted = json!([
            "203.0.113.7",
            "open",
            ["failed_logins"],
            5,
            "2026-03-02T00:00:09.000Z",
            "2026-03-02T00:00:13.000Z",
            5
        ]);
        for (source, findings) in [
            ("single", 1),
            ("loud", 5),
            ("smartcompute:threat_analysis:default", 1),
            ("batch", 0),
            ("job", 0),
        ] {
            same(source, contents(client, source).await?, vec![wanted.clone()])?;
            same(
                source,
                events(client, source).await?,
                format!("incident.opened{}", " analysis.finding".repeat(findings)),
            )?;
        }
        let status: Value = client.json(Call::get("/smartcompute/status/a")).await?.body;
        same("the facade", &status["result"]["indicators"], &json!(["failed_logins"]))
    })
    .await;
}

#[tier::api]
async fn only_its_tenant_decides_about_an_incident() {
    on_shared_nodes(async |cluster| {
        let client = &cluster.clients()?;
        let id = client
            .analyze_batch(&batch("gate", &guesses(10), None))
            .await?
            .body
            .incidents
            .remove(0)
            .id;
        let path = format!("/v1/incidents/{id}");
        let other = account(cluster, "other", json!({})).await?.key;
        let seen = json!({"status": "acknowledged"});
        for (method, body) in [("GET", None), ("PATCH", Some(&seen)), ("DELETE", None)] {
            call(cluster, 1, &other, method, &path, body).await?.problem(404, "not_found")?;
        }
        same("of another tenant", incidents(&cluster.clients_of(&other)?, "gate").await?.len(), 0)?;

        let key = &cluster.tenant()?.api_key;
        let acknowledge = || Request::new("PATCH", &path).bearer(key).json(seen.to_string());
        acknowledge()
            .header("If-Match", "\"999\"")
            .send(&cluster.url(0))
            .await?
            .problem(412, "precondition_failed")?;
        let once = acknowledge().header("Idempotency-Key", "a");
        let first = once.send(&cluster.url(0)).await?.ok(200)?;
        client.set_incident_status(&id, IncidentStatus::Expected, Some("our own check")).await?;
        same("repeated", once.send(&cluster.url(1)).await?.ok(200)?, first)?;
        acknowledge().send(&cluster.url(2)).await?.problem(409, "conflict")?;

        client.delete_source("gate").await?;
        let again = client
            .analyze_batch(&batch("gate", &guesses(10), None))
            .await?
            .body
            .incidents
            .remove(0);
        same(
            "remembered",
            (&again.id, again.findings, again.note.as_deref()),
            (&id, 2, Some("our own check")),
        )?;
        client.delete_incident(&id).await?;
        client.analyze_batch(&batch("gate", &guesses(10), None)).await?;
        client.delete_source("gate").await?;
        eventually("the timer", WITHIN, async || {
            same(
                "events",
                &*events(client, "gate").await?.replace("incident.", ""),
                "opened acknowledged expected closed opened closed",
            )
        })
        .await
    })
    .await;
}

#[tier::api]
async fn a_log_counts_once_and_an_odd_line_costs_only_itself() {
    on_shared_nodes(async |cluster| {
        let client = &cluster.clients()?;
        let lines = guesses(12);
        client.analyze_batch(&batch("gate", &lines[..9], Some(0))).await?;
        let beyond = client.analyze_batch(&batch("gate", &lines[10..], Some(10))).await;
        same("after a gap", beyond.err().and_then(|error| error.status()), Some(409))?;
        let mut grown = batch("gate", &lines[4..], Some(4));
        grown.lines.extend([
            json!(null),
            json!(""),
            json!({"src_ip": "gate", "payload": "1' OR '1'='1"}),
        ]);
        let done = client.analyze_batch(&grown).await?.body;
        same(
            "counts",
            (done.repeated, done.analyzed, done.findings, done.offset),
            (5, 4, 4, Some(15)),
        )?;
        let ignored =
            Vec::from_iter(done.ignored.iter().map(|it| (it.field.as_deref(), it.first_line)));
        same("ignored", ignored, vec![(None, 13), (Some("src_ip"), 15)])?;
        same("again", client.analyze_batch(&grown).await?.body.analyzed, 0)
    })
    .await;
}

#[tier::api]
async fn incidents_beyond_one_write_refuse_a_batch_and_divide_a_task() {
    on_shared_nodes(async |cluster| {
        let client = &cluster.clients()?;
        let source = &"w".repeat(200);
        let line = |day: i64| {
            let at = jiff::Timestamp::constant(1_700_000_000 + day * 86_400, 0)
                .strftime("%d/%b/%Y:%T %z");
            format!(
                r#"203.0.113.7 - - [{at}] "GET /?f=../../etc/passwd&a={} HTTP/1.1" 400 0"#,
                "a".repeat(500)
            )
        };
        let lines = Vec::from_iter((0..256).map(line));
        let refused = client.analyze_batch(&batch(source, &lines, None)).await;
        same("the batch", refused.err().and_then(|error| error.status()), Some(413))?;
        let results = run_job(client, source, &lines).await?;
        same("the last result", &results["data"][255]["doc_id"], &json!("255"))?;
        same("measurements", client.source(source).await?.body.measurements, 256)?;
        same("incidents", incidents(client, source).await?.len(), 256)
    })
    .await;
}

#[tier::faults]
async fn incidents_are_the_same_after_a_kill_and_follow_the_clock() {
    on_three_nodes(Options::default().with_test_clock(), async |cluster| {
        let client = &cluster.clients()?;
        let lines = Vec::from_iter((0..1500).map(|step| {
            sshd(step * 10, if step % 400 == 399 { "Accepted" } else { "Failed" }, step / 100)
        }));
        client.analyze_batch(&batch("calm", &lines, Some(0))).await?;
        let send = async {
            for (number, some) in lines.chunks(25).enumerate() {
                eventually("a batch", WITHIN, async || {
                    Ok(client.analyze_batch(&batch("killed", some, Some(number * 25))).await?)
                })
                .await?;
            }
            anyhow::Ok(())
        };
        let kill = async {
            eventually("the first batch", WITHIN, async || Ok(client.source("killed").await?))
                .await?;
            restart_owner(cluster, client).await
        };
        tokio::try_join!(send, kill)?;
        let wanted = contents(client, "calm").await?;
        same("incidents", wanted.len(), 15)?;
        same("after a kill", contents(client, "killed").await?, wanted)?;
        same("events", events(client, "killed").await?, events(client, "calm").await?)?;

        client
            .put_source_settings(
                "killed",
                &SourceSettings { silence_after_s: Some(600), every_finding: false },
            )
            .await?;
        cluster.advance_clock(Duration::from_secs(3_700))?;
        let open = async || {
            anyhow::Ok(client.incidents(Some(IncidentStatus::Open), None, None).await?.body.data)
        };
        eventually("only the silence", WITHIN, async || {
            let open = Vec::from_iter(
                open().await?.into_iter().map(|it| json!([it.summary.kind, it.summary.subject])),
            );
            same("open", open, vec![json!(["silence", "killed"])])
        })
        .await?;
        client.analyze_batch(&batch("killed", &[sshd(20_000, "Accepted", 99)], None)).await?;
        ensure!(open().await?.is_empty(), "the silence lasts");
        cluster.digests().await.map(drop)
    })
    .await;
}
