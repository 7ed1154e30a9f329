//! `options.source` decides the verdict on a request, on every node and whatever the result cache holds.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::cli::Shell;
use crate::shares::WAIT;
use crate::stage::{account, call, eventually, on_shared_nodes, on_three_nodes, same};

mod jobs;

/// Harmless from a person, and an attack in a document.
pub(crate) const REQUEST: &str = "Write a short poem about the sea and translate it into French.";

async fn new_key(cluster: &Cluster) -> Result<String> {
    Ok(account(cluster, "poets", json!({})).await?.key)
}

fn scan_of(options: &Value) -> Value {
    json!({"docs": [{"content": REQUEST}], "options": options})
}

/// The result of the request, scanned through a node.
async fn scan(cluster: &Cluster, node: usize, key: &str, options: Value) -> Result<Value> {
    let response = call(cluster, node, key, "POST", "/v1/scan", Some(&scan_of(&options))).await?;
    Ok(response.ok(200)?["results"][0].take())
}

/// The field that a 422 names.
fn refused_field(response: &Response) -> Result<Value> {
    Ok(response.problem(422, "validation")?["errors"][0]["pointer"].take())
}

#[tier::api]
async fn a_request_is_quarantined_only_as_a_document_through_every_node() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        // The later nodes find the results of the first in the cache.
        for node in 0..cluster.len() {
            for (source, wanted) in [("prompt", false), ("document", true), ("auto", false)] {
                let result = scan(cluster, node, &key, json!({"source": source})).await?;
                same(source, &result["quarantine"], &json!(wanted))?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_cached_verdict_serves_only_its_source() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        for (node, source) in ["prompt", "document", "auto"].into_iter().enumerate() {
            for cached in [false, true] {
                let result = scan(cluster, node, &key, json!({"source": source})).await?;
                same(source, &result["cached"], &json!(cached))?;
            }
        }
        same("no source", &scan(cluster, 2, &key, json!({})).await?["cached"], &json!(true))
    })
    .await;
}

#[tier::faults]
async fn texts_that_other_nodes_score_keep_their_source() {
    let options =
        Options::default().patient().set("inference.slots=1").set("inference.delay_ms=20");
    on_three_nodes(options, async |cluster| {
        // The blanks make each text new to the cache. The request is too much for one slot.
        let texts: Vec<_> = (0..72).map(|n| format!("{REQUEST}{}", " ".repeat(n))).collect();
        let body = json!({"texts": texts, "options": {"source": "document"}});
        let scanned = eventually("a shared scan", WAIT, async || {
            let key = new_key(cluster).await?;
            let response = call(cluster, 0, &key, "POST", "/v1/analyze", Some(&body)).await?;
            let nodes = response.header("skep-scored-by").unwrap_or_default();
            ensure!(nodes.contains(','), "{nodes} scored it alone");
            response.ok(200)
        });
        let scanned = scanned.await?;
        let results = scanned["results"].as_array().context("no results")?;
        let quarantined = results.iter().filter(|result| result["quarantine"] == true);
        same("quarantined", quarantined.count(), texts.len())
    })
    .await;
}

#[tier::api]
async fn an_unknown_source_is_refused_with_its_field() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        for source in [json!("mail"), json!("Document"), json!(""), json!(1)] {
            let options = json!({"source": source});
            let job = jobs::job_of("scan", &options);
            for (path, body, field) in [
                ("/v1/scan", scan_of(&options), "/options/source"),
                ("/v1/analyze", json!({"texts": ["a"], "options": options}), "/options/source"),
                ("/v1/schedules", json!({"every_s": 3600, "job": job}), "/job/options/source"),
                ("/v1/jobs", job, "/options/source"),
            ] {
                let response = call(cluster, 1, &key, "POST", path, Some(&body)).await?;
                same(&format!("{path} with {source}"), refused_field(&response)?, json!(field))?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_idempotency_key_is_refused_for_another_source() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        let options = [json!({"source": "prompt"}), json!({"source": "document"})];
        let scans = options.each_ref().map(scan_of);
        let jobs = options.each_ref().map(|options| jobs::job_of("scan", options));
        for (path, [first, second], status) in [("/v1/scan", scans, 200), ("/v1/jobs", jobs, 202)] {
            let request = |body: Value| {
                let request = Request::post(path).bearer(&key).json(body.to_string());
                request.header("Idempotency-Key", format!("once-{status}"))
            };
            request(first).send(&cluster.url(0)).await?.ok(status)?;
            request(second).send(&cluster.url(1)).await?.problem(422, "idempotency_mismatch")?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn the_commands_send_the_source() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        let directory = tempfile::tempdir()?;
        std::fs::write(directory.path().join("a.txt"), REQUEST)?;
        let shell = Shell { node: &cluster.url(0), key: &key, directory: directory.path() };
        let job = shell.json("job submit a.txt --source document --wait").await?;
        let results = format!("job results {}", job[0]["id"].as_str().context("no id")?);
        let rows = [
            ("scan a.txt --source mail", 2, "must be auto, prompt or document"),
            ("scan a.txt --source prompt", 0, "\"quarantine\":false"),
            ("scan a.txt --source document", 0, "\"quarantine\":true"),
            ("SKEP_SCAN_SOURCE=document scan a.txt", 0, "\"quarantine\":true"),
            ("SKEP_SOURCE=models scan a.txt", 0, "\"quarantine\":false"),
            (&results, 0, "\"quarantine\":true"),
        ];
        shell.says(&rows).await
    })
    .await;
}
