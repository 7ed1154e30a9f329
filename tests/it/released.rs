//! This build opens the data of a released build whole: a cluster of three nodes, and a backup of it.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use client::tenants::Tenant;
use client::{Call, Client};
use flate2::read::GzDecoder;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};
use launch::State;
use protocol::Digest;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tests::{Cluster, Options, free_ports};

use crate::backup::{WITHIN, is_as_backed_up, restored};
use crate::stage::{eventually, same};

mod accounts;
mod enums;
mod surface;
mod teamwork;

/// The word whose occurrences are the hits in the data since 1b3cb46.
const SEARCHED: &str = "deposit";

/// Computes the digest that a fixture has for the results of a job, from their NDJSON.
type ResultsDigest = fn(&[u8]) -> Result<Digest>;

#[tier::faults]
async fn the_data_and_the_backup_of_build_80c2258_open_whole() -> Result<()> {
    opens_whole("80c2258", of_lines).await
}

#[tier::faults]
async fn the_data_and_the_backup_of_build_1b3cb46_open_whole() -> Result<()> {
    opens_whole("1b3cb46", of_lines).await
}

#[tier::faults]
async fn the_data_and_the_backup_of_build_95f610c4_open_whole() -> Result<()> {
    opens_whole("95f610c4", of_statuses).await
}

#[tier::faults(default)]
async fn the_data_and_the_backup_of_build_f48c0cdb_open_whole() -> Result<()> {
    opens_whole("f48c0cdb", of_statuses).await
}

/// The README beside the archives describes them.
async fn opens_whole(commit: &str, digest: ResultsDigest) -> Result<()> {
    let archive =
        File::open(tests::tree::root().join(format!("tests/fixtures/released/{commit}.tar.gz")))?;
    let home = tempfile::tempdir()?;
    tar::Archive::new(GzDecoder::new(archive)).unpack(home.path())?;
    let truth: Value = read(&home.path().join("truth.json"))?;
    let state: State = read(&home.path().join("dev.keys"))?;
    let admin = state.admin_key.context("no operator key")?;
    let tenant = state.tenant.context("no tenant")?;

    let new_home = tempfile::tempdir()?;
    let (backup, data) = (home.path().join("backup"), new_home.path().join("node-0/data"));
    let report = restored(&backup, None, &data).await?;

    let export = home.path().join("tenant.tar");
    let mut command = tokio::process::Command::new(tests::binary()?);
    command.args(["cluster", "restore", "--tenant", &tenant.id, "--from"]).arg(&backup);
    let exported = command.arg("--export").arg(&export).output().await?;
    ensure!(exported.status.success() && export.exists(), "{exported:?}");

    // All nodes get new addresses, so each one is told where the others are.
    let ports = free_ports(3)?;
    let peers: Vec<_> = ports.iter().map(|ports| format!("127.0.0.1:{}", ports.peer)).collect();
    let join = vec!["--join".to_owned(), peers.join(",")];
    let options = Options { ports: Some(ports), arguments: vec![join; 3], ..Options::default() };
    let options = options.set(&format!("backup.location={}", backup.display()));
    let mut cluster = Cluster::revive(home, &admin, &tenant, options).await?;
    is_whole(&cluster, &truth, digest).await.context("the data")?;
    crate::encryption::is_encrypted(&cluster.admins()?).await?;
    // Every checkpoint and every segment of the released log had the id of a request, and every pack a result.
    for (path, bytes) in (0..3).flat_map(|i| tests::disk::files(&cluster.data(i))) {
        let has = |word: &str| memchr::memmem::find(&bytes, word.as_bytes()).is_some();
        let is_log = path.extension().is_some_and(|it| it == "log" || it == "jsonl");
        let found = ["\"risk\"", SEARCHED]
            .into_iter()
            .find(|word| has(word))
            .or_else(|| request_id(&bytes));
        ensure!(is_log || found.is_none(), "{path:?} has {found:?}");
    }
    cluster.kill_all().await?;
    cluster.restart_all().await?;
    is_whole(&cluster, &truth, digest).await.context("the encrypted data")?;
    let backups = cluster.admins()?.backups().await?.body.data;
    is_as_backed_up(&report, backups.first().context("no backup")?)?;
    accounts::are_whole(&cluster, &truth).await.context("the accounts in the data")?;
    teamwork::is_whole(&cluster, &truth).await.context("the teamwork in the data")?;
    drop(cluster);

    let cluster = Cluster::revive(new_home, &admin, &tenant, Options::default()).await?;
    is_whole(&cluster, &truth, digest).await.context("the backup")?;
    accounts::are_whole(&cluster, &truth).await.context("the accounts in the backup")?;
    teamwork::is_whole(&cluster, &truth).await.context("the teamwork in the backup")
}

/// The start of the first id of a request. Its four bytes of prefix alone also occur by chance in encrypted files.
fn request_id(bytes: &[u8]) -> Option<&str> {
    let mut starts =
        memchr::memmem::find_iter(bytes, b"req_").filter_map(|at| bytes.get(at..at + 20));
    str::from_utf8(starts.find(|id| id[4..].iter().all(u8::is_ascii_alphanumeric))?).ok()
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<T> {
    serde_json::from_slice(&std::fs::read(path)?).with_context(|| path.display().to_string())
}

/// Compares what the nodes show with the values in the fixture, and the replicas with each other.
async fn is_whole(cluster: &Cluster, truth: &Value, digest: ResultsDigest) -> Result<()> {
    let admin = cluster.admins()?;
    let tenants = admin.tenants(None, None).await?.body.data;
    let row = |tenant: &Tenant| json!([tenant.id, tenant.name, tenant.plan, tenant.status]);
    let tenants: Vec<Value> = tenants.iter().map(row).collect();
    same("tenants", &json!(tenants), &truth["truth"]["tenants"])?;
    let plans = admin.plans().await?.body.data;
    let plans: Vec<&str> = plans.iter().map(|plan| plan.name.as_str()).collect();
    same("plans", &json!(plans), &truth["truth"]["plans"])?;

    let month = month_of(truth)?;
    let keys = truth["keys"].as_object().context("keys")?;
    same("tenants with a key", keys.len(), 12)?;
    for (number, (tenant, key)) in keys.iter().enumerate() {
        let node = number % cluster.len();
        let client = cluster.client_of(node, key.as_str().context("a key")?)?;
        let mut found = data_of(&client, digest, month)
            .await
            .with_context(|| format!("{tenant} on node {node}"))?;
        let mut wanted = truth["truth"][tenant].clone();
        let released = serde_json::from_value(wanted["audit"].clone())?;
        found["audit"] = json!(audit_records(&client, released).await?);
        if found["usage"].is_null() {
            wanted["usage"] = Value::Null;
        }
        same(tenant, &found, &wanted)?;
        if let Some(workloads) = truth["truth"]["workloads"].get(tenant) {
            let are_equal = async || same(tenant, &workloads_of(&client).await?, workloads);
            eventually("the workloads", WITHIN, are_equal).await?;
        }
    }
    replicas_are_equal(cluster).await
}

/// The first day of the month in which the fixture was made. Those of December 2026 do not state it.
fn month_of(truth: &Value) -> Result<Date> {
    let stated: Option<(i16, i8)> = serde_json::from_value(truth["month"].clone())?;
    let (year, month) = stated.unwrap_or((2026, 12));
    Ok(Date::new(year, month, 1)?)
}

fn today() -> Date {
    Timestamp::now().to_zoned(TimeZone::UTC).date()
}

async fn replicas_are_equal(cluster: &Cluster) -> Result<()> {
    let admin = cluster.admins()?;
    for shard in admin.cluster().await?.body.shards {
        let marker = admin.mark_digest(&shard.id).await?.body.applied;
        let mut digests = BTreeSet::new();
        for node in 0..cluster.len() {
            let digest = cluster.admin(node)?.digest(&shard.id, Some(marker)).await?.body;
            digests.insert(digest.sha256);
        }
        ensure!(digests.len() == 1, "shard {}: {digests:?}", shard.id);
    }
    Ok(())
}

/// The data of a tenant, in the form of the fixture.
async fn data_of(client: &Client, digest: ResultsDigest, month: Date) -> Result<Value> {
    let keys = client.keys(None, None).await?.body.data;
    let keys: Vec<_> = keys.iter().map(|key| json!([key.key_id, key.name])).collect();
    let (mut jobs, mut results) = (Vec::new(), serde_json::Map::new());
    for job in client.jobs(None, None).await?.body.data {
        let mut answer = client.job_results_stream(&job.id).await?;
        let mut lines: Vec<u8> = Vec::new();
        while let Some(line) = answer.body.next_line().await? {
            lines.extend_from_slice(&line);
            lines.push(b'\n');
        }
        jobs.push(json!([job.id, job.status, job.counts.done]));
        results.insert(job.id, json!(digest(&lines)?.to_string()));
    }
    let usage = usage(client, month).await?;
    Ok(json!({"keys": keys, "jobs": jobs, "usage": usage, "results": results}))
}

/// The number of audit records, without this test's reads of restricted documents, which follow the `released` ones.
async fn audit_records(client: &Client, released: usize) -> Result<usize> {
    let export = client.export_audit_with_details().await?;
    let reads = export.lines().skip(released).filter(|line| line.contains(r#""action":"read""#));
    // The last line of an export is its checkpoint.
    Ok(export.lines().count() - reads.count() - 1)
}

fn of_lines(lines: &[u8]) -> Result<Digest> {
    Ok(Digest::of(lines))
}

/// The id, hash and status of each document, as a list that Python's `json.dumps` writes.
fn of_statuses(lines: &[u8]) -> Result<Digest> {
    let mut rows = Vec::new();
    for result in serde_json::Deserializer::from_slice(lines).into_iter::<Value>() {
        let result = result?;
        rows.push(format!("[{}, {}, {}]", result["doc_id"], result["sha256"], result["status"]));
    }
    Ok(Digest::of(format!("[{}]", rows.join(", "))))
}

/// The documents and other records of a tenant, in the form of the fixture.
async fn workloads_of(client: &Client) -> Result<Value> {
    let get = async |call: Call| anyhow::Ok(client.json::<Value>(call).await?.body);
    let rows = async |call: Call, fields: &[&str]| {
        let listed = get(call.query("limit", Some(500))).await?["data"].take();
        let row = |item: &Value| fields.iter().map(|field| item[field].clone()).collect::<Value>();
        anyhow::Ok(listed.as_array().context("no list")?.iter().map(row).collect::<Vec<_>>())
    };
    let list = |path| Call::get(path).query("order", Some("asc"));
    let mut documents = Vec::new();
    for row in rows(list("/v1/documents"), &["id", "title", "version"]).await? {
        let document = || Call::get("/v1/documents").segment(row[0].as_str().unwrap_or_default());
        let mut texts = Vec::new();
        let versions: &[_] = if row[2] == 1 { &[None] } else { &[Some(1), Some(2), None] };
        for &version in versions {
            let shown = get(document().query("text", Some(true)).query("version", version)).await?;
            texts.push(Digest::of(shown["text"].as_str().context("no text")?).to_string());
        }
        documents.push(json!([row[0], row[1], row[2], get(document()).await?["metadata"], texts]));
    }
    let search = Call::get("/v1/documents/search").query("q", Some(SEARCHED));
    let mut hits = rows(search, &["document_id", "start"]).await?;
    hits.sort_by_key(ToString::to_string);
    let sources = rows(list("/v1/sources"), &["name"]).await?;
    Ok(json!({
        "documents": documents,
        "hits": hits,
        "datasets": rows(list("/v1/datasets"), &["name", "description"]).await?,
        "users": rows(list("/v1/users"), &["name", "role"]).await?,
        "webhooks": rows(list("/v1/webhooks"), &["id", "events"]).await?,
        "schedules": rows(list("/v1/schedules"), &["id", "cron"]).await?,
        "sources": sources.iter().map(|row| &row[0]).collect::<Vec<_>>(),
    }))
}

/// Scanned documents of this month and the last one, as long as that includes the month of the fixture. After that,
/// only the digests of the restored shards cover its usage.
async fn usage(client: &Client, month: Date) -> Result<Option<u64>> {
    if today() >= month.checked_add(1.month())?.last_of_month() {
        return Ok(None);
    }
    let mut documents = 0;
    for period in ["current_month", "last_month"] {
        documents += client.usage_of(period).await?.body.documents_scanned;
    }
    Ok(Some(documents))
}
