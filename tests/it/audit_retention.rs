//! Tests what the audit leaves out: records that are older than its retention, and the content of queries.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::cli::Shell;
use crate::openapi::operations;
use crate::stage::{
    Account, call, eventually, on_nodes, on_three_nodes, operator, same, unlimited_account,
};

const WITHIN: Duration = Duration::from_secs(30);
const PLANTED: &str = "zebrafinch";
/// More than a page of the chain.
const OLD_CALLS: usize = 70;

async fn send(cluster: &Cluster, home: &Account, line: &str, body: Value) -> Result<Value> {
    let (method, target) = line.split_once(' ').context("no target")?;
    let body = Some(&body).filter(|body| !body.is_null());
    call(cluster, 0, &home.key, method, target, body).await?.ok(200)
}

async fn found(cluster: &Cluster, home: &Account, query: &str) -> Result<usize> {
    let page =
        send(cluster, home, &format!("GET /v1/audit?limit=500&{query}"), Value::Null).await?;
    page["data"].as_array().map(Vec::len).context("no list")
}

/// Restarts all nodes with clocks that are two days ahead.
async fn pass_two_days(cluster: &mut Cluster) -> Result<()> {
    cluster.kill_all().await?;
    cluster.advance_clock(Duration::from_hours(48))?;
    cluster.restart_all().await
}

#[tier::faults]
async fn old_records_are_dropped_after_a_hold_and_the_rest_verifies() {
    on_three_nodes(Options::default().with_test_clock(), async |cluster| {
        let home = &unlimited_account(cluster, "forgets").await?;
        let held = &unlimited_account(cluster, "is held").await?;
        for _ in 0..OLD_CALLS {
            send(cluster, home, "PUT /v1/datasets/ancient", json!({})).await?;
        }
        send(cluster, held, "PUT /v1/collections/ancient", json!({"legal_hold": true})).await?;
        let day = json!({"retention_days": 1});
        for tenant in [home, held] {
            send(cluster, tenant, "PUT /v1/audit/retention", day.clone()).await?;
        }
        let export = async |cluster: &Cluster| {
            anyhow::Ok(call(cluster, 1, &home.key, "GET", "/v1/audit/export", None).await?.text())
        };
        ensure!(export(cluster).await?.starts_with(r#"{"seq":1,"#), "a whole chain has a start");
        same("young records", found(cluster, home, "q=ancient").await?, OLD_CALLS)?;

        pass_two_days(cluster).await?;
        eventually("the retention", WITHIN, async || {
            same("old records", found(cluster, home, "q=ancient").await?, 0)
        })
        .await?;
        same("old records by path", found(cluster, home, "path=/v1/datasets").await?, 0)?;
        for _ in 0..3 {
            send(cluster, home, "PUT /v1/datasets/recent", json!({})).await?;
        }
        same("new records", found(cluster, home, "q=recent&order=desc").await?, 3)?;
        let trust = operator(cluster, 0, "GET", "/admin/v1/trust", None).await?.text();
        verify(cluster, home, &export(cluster).await?, &trust).await?;

        same("held records", found(cluster, held, "q=ancient").await?, 1)?;
        send(cluster, held, "PUT /v1/collections/ancient", json!({"legal_hold": false})).await?;
        send(cluster, held, "PUT /v1/audit/retention", day).await?;
        eventually("the end of the hold", WITHIN, async || {
            same("records of the collection", found(cluster, held, "q=ancient").await?, 1)?;
            let first = send(cluster, held, "GET /v1/audit?limit=1", Value::Null).await?;
            ensure!(first["data"][0]["seq"].as_u64() > Some(3), "{first}");
            Ok(())
        })
        .await?;
        cluster.digests().await.map(drop)
    })
    .await;
}

/// Verifies an export that was cut, and copies of it without its first record.
async fn verify(cluster: &Cluster, home: &Account, export: &str, trust: &str) -> Result<()> {
    let lines: Vec<&str> = export.lines().collect();
    let first: Value = serde_json::from_str(lines[1])?;
    let moved = json!({"type": "start", "seq": first["seq"], "head": first["hash"]});
    let rest = lines[2..].join("\n");
    let directory = tempfile::tempdir()?;
    for (name, content) in [
        ("trust", trust.to_owned()),
        ("whole", export.to_owned()),
        ("headless", lines[1..].join("\n")),
        ("shorter", format!("{}\n{rest}", lines[0])),
        ("moved", format!("{moved}\n{rest}")),
    ] {
        std::fs::write(directory.path().join(name), content)?;
    }
    let shell = Shell { node: &cluster.url(0), key: &home.key, directory: directory.path() };
    shell
        .says(&[
            ("audit verify whole --trust trust", 0, "dropped ones, 3 records are whole, signed by"),
            ("audit verify headless --trust trust", 1, "seq 1: missing"),
            ("audit verify shorter --trust trust", 1, "missing"),
            ("audit verify moved --trust trust", 1, "is false"),
            ("audit retention", 0, r#""retention_days":1"#),
            ("audit retention --off", 0, r#""retention_days":null"#),
        ])
        .await
}

#[tier::faults]
async fn no_text_parameter_reaches_the_audit_or_the_log() {
    /// Parameters that are texts and name no content.
    const SHOWN: [&str; 13] = [
        "user",
        "plan",
        "kind",
        "month",
        "since",
        "until",
        "include",
        "status",
        "date_from",
        "date_to",
        "from",
        "to",
        "period",
    ];
    let options = Options::default().set("audit.reads_per_mille=1000");
    on_nodes(1, options, async |cluster| {
        let home = &unlimited_account(cluster, "asks in queries").await?;
        let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
        let mut names = std::collections::BTreeSet::new();
        for operation in operations(&document)? {
            let parameters = operation.described["parameters"].as_array().into_iter().flatten();
            let is_text = |it: &&Value| {
                it["in"] == "query"
                    && it["schema"]["type"] == "string"
                    && it["schema"]["enum"].is_null()
            };
            names.extend(
                parameters.filter(is_text).filter_map(|it| it["name"].as_str()).map(str::to_owned),
            );
        }
        names.retain(|name| {
            !SHOWN.contains(&name.as_str())
                && !["tenant", "similarity_threshold"].contains(&name.as_str())
        });
        ensure!(
            ["q", "query", "search", "title"].iter().all(|&name| names.contains(name)),
            "{names:?}"
        );
        for name in &names {
            let target = format!("/v1/documents?{name}={PLANTED}");
            call(cluster, 0, &home.key, "GET", &target, None).await?;
            eventually(name, WITHIN, async || {
                let audit =
                    send(cluster, home, "GET /v1/audit?path=/v1/documents&limit=500", Value::Null)
                        .await?
                        .to_string();
                ensure!(audit.contains(&format!("/v1/documents?{name}=…")), "{audit}");
                Ok(())
            })
            .await?;
        }
        cluster.stop_all().await?;
        for file in std::fs::read_dir(cluster.data(0).join("log"))? {
            let log = std::fs::read_to_string(file?.path())?;
            ensure!(!log.is_empty() && !log.contains(PLANTED), "the log has a query");
        }
        Ok(())
    })
    .await;
}
