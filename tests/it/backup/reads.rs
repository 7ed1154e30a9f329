//! Every read of the API document, for a comparison of two clusters.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Request;

use super::{WITHIN, send};
use crate::openapi::operations;
use crate::stage::{eventually, same};

/// Reads that describe the nodes or the moment, and not the stored data. The digests of the restore cover the audits.
const NOT_STORED: [&str; 15] = [
    "/v1/books/comparison",
    "/v1/service-level",
    "/v1/jobs/{id}/estimate",
    "/v1/exports/models",
    "/v1/exports/usage",
    "/v1/tenants/{id}/costs",
    "/v1/export",
    "/admin/v1/",
    "/apfa/admin/audit-logs",
    "/v1/audit",
    "/v1/queue",
    "/v1/jobs/{id}/events",
    "/anno/v1/jobs/{id}/stream",
    "/v1/limits",
    "/v1/mbom/key",
];
/// Members of responses that depend on the request or the node.
const OF_THE_MOMENT: [&str; 7] = [
    "request_id",
    "instance",
    "last_used_at",
    "result_url",
    "remaining",
    "query_time_ms",
    "search_time_ms",
];

/// The value for a parameter of a path, by the segment before it.
pub(super) type Ids = BTreeMap<&'static str, String>;

/// The responses by their targets.
pub(super) type Reads = BTreeMap<String, Value>;

/// The reads of a cluster whose background work has ended.
pub(super) async fn at_rest(cluster: &Cluster, ids: &Ids) -> Result<Reads> {
    eventually("a cluster at rest", WITHIN, async || {
        let first = reads(cluster, ids).await?;
        differences(&first, &reads(cluster, ids).await?).map(|()| first)
    })
    .await
}

/// Waits until a restored cluster has built its indexes, and every read is as before.
pub(super) async fn are_equal(cluster: &Cluster, ids: &Ids, before: &Reads) -> Result<()> {
    eventually("equal reads", WITHIN, async || differences(before, &reads(cluster, ids).await?))
        .await
}

/// The response of every `GET` that needs a key, and of a search by vectors.
async fn reads(cluster: &Cluster, ids: &Ids) -> Result<Reads> {
    let url = cluster.url(0);
    let document = Request::get("/openapi.json").send(&url).await?.ok(200)?;
    let mut reads = BTreeMap::new();
    for operation in operations(&document)? {
        let is_stored = !NOT_STORED.iter().any(|start| operation.path.starts_with(start));
        let needs_a_key = operation.described["x-operator-right"].is_string();
        if operation.method != "GET" || !needs_a_key || !is_stored {
            continue;
        }
        let is_of_tenants = operation.parameters("header").contains(&"X-Tenant-Id");
        let key = if is_of_tenants { &cluster.tenant()?.api_key } else { cluster.admin_key()? };
        let target = target(&operation.path, ids)?;
        let response = Request::get(&target).bearer(key).send(&url).await?;
        ensure!(response.status < 500, "{target}: {}", response.text());
        ensure!(
            response.status == 200 || !target.starts_with("/v1/"),
            "{target}: {}",
            response.text()
        );
        reads.insert(target, response.json().unwrap_or_else(|_| response.text().into()));
    }
    let search = json!({"query": "notice period", "mode": "vector"});
    reads.insert("search".to_owned(), send(cluster, "POST /v1/search", search).await?);
    // The verdicts follow a search.
    let indexes = reads["/v1/indexes"]["data"].as_array().context("no indexes")?;
    ensure!(indexes.len() == 3 && indexes.iter().all(|it| it["pending"] == 0), "{indexes:?}");
    same("judged documents", &indexes[2]["documents"], &indexes[0]["documents"])?;
    // A restore adds one event.
    let mut events = reads["/v1/events"]["data"].as_array().context("no events")?.clone();
    events.retain(|event| event["type"] != "cluster.restored");
    reads.insert("/v1/events".to_owned(), events.into());
    reads.values_mut().for_each(forget_the_moment);
    Ok(reads)
}

fn target(path: &str, ids: &Ids) -> Result<String> {
    if path == "/v1/tenants/{id}/erasure" {
        return Ok(path.replace("{id}", &ids["deleted"]));
    }
    if path.ends_with("/pages/{page}") {
        return Ok(format!("/v1/documents/{}/pages/1", ids["pages"]));
    }
    let mut segments: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        let kind = match segments.last().copied().unwrap_or_default() {
            "customers" => "tenants",
            "status" if path.starts_with("/apfa/") => "advice",
            "status" if path.starts_with("/smartcompute/") => "analyses",
            "watch" => "watches",
            "payment" => "payments",
            before => before,
        };
        segments.push(match segment {
            "{doc_id}" => "a",
            "{year}" | "{month}" => &ids[segment],
            _ if segment.starts_with('{') => {
                ids.get(kind).with_context(|| format!("`fill` stores nothing for {path}"))?
            }
            _ => segment,
        });
    }
    let query = match path {
        "/apfa/documents/search" => "?query=rent",
        "/v1/documents/{id}" => "?text=true",
        "/v1/tenants/{id}/records" => "?limit=500",
        _ if path.ends_with("/search") => "?q=rent",
        _ if path.ends_with("/diff") => "?from=1&to=3",
        _ => "",
    };
    Ok(segments.join("/") + query)
}

fn forget_the_moment(value: &mut Value) {
    if let Some(members) = value.as_object_mut() {
        members.retain(|name, _| !OF_THE_MOMENT.contains(&name.as_str()));
        if members.get("status").is_some_and(|status| status == "draft") {
            members.remove("ends_at");
        }
        if members.contains_key("status_breakdown") {
            members.remove("timestamp");
        }
        // The reads themselves count as requests and searches.
        if let Some(meters) = members.get_mut("meters").and_then(Value::as_object_mut) {
            meters.retain(|name, _| name != "requests" && name != "searches");
        }
        members.values_mut().for_each(forget_the_moment);
    }
    value.as_array_mut().into_iter().flatten().for_each(forget_the_moment);
}

fn differences(before: &Reads, after: &Reads) -> Result<()> {
    let differing = before.iter().filter(|(target, value)| after.get(*target) != Some(value));
    let lines =
        differing.map(|(target, value)| format!("{target}\n  {value}\n  {}", after[target]));
    let lines: Vec<String> = lines.collect();
    ensure!(lines.is_empty(), "{}", lines.join("\n"));
    Ok(())
}
