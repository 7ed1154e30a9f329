//! Sends every operation of tenants through each of its doors, with each feature closed and with a suspension, and
//! compares the refusals with `guards.txt`. A write or a tool that is not listed fails the test.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use futures::stream::{self, StreamExt as _};
use protocol::features::Feature;
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Request;

use super::{AT_ONCE, Right, probe};
use crate::openapi::{Operation, all_operations};
use crate::stage::{Account, account, call, on_shared_nodes, operator, same, text};

/// The tools of MCP, each with its operation.
pub(super) const TOOLS: [(&str, &str); 11] = [
    ("anonymize", "scan_anonymize"),
    ("ask", "answers_create"),
    ("comment", "documents_comment"),
    ("extract", "extract_content"),
    ("get_document", "documents_get"),
    ("get_markup", "documents_markup"),
    ("put_document", "documents_create"),
    ("redline", "documents_redline"),
    ("scan", "scan_documents"),
    ("search", "search_passages"),
    ("suggest", "documents_suggest"),
];

/// The ids of operations by their headings.
pub(super) fn stated() -> BTreeMap<&'static str, BTreeSet<&'static str>> {
    let sections = include_str!("guards.txt").split("\n[").filter_map(|it| it.split_once(']'));
    sections.map(|(heading, ids)| (heading, ids.split_whitespace().collect())).collect()
}

/// The operations that the key of a tenant may call, by their ids.
async fn of_tenants(cluster: &Cluster) -> Result<BTreeMap<String, Operation>> {
    let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
    let rights = super::stated()?;
    let mut found = BTreeMap::new();
    for operation in all_operations(&document)? {
        let id = text(&operation.described, "operationId")?;
        let right = rights.get(id.as_str()).with_context(|| format!("{id} has no right"))?;
        if !matches!(right, Right::Open | Right::Signature | Right::Operator) {
            found.insert(id, operation);
        }
    }
    Ok(found)
}

/// The ids of the operations that are refused with a problem of this code.
async fn refused<'a>(
    cluster: &Cluster,
    home: &Account,
    operations: &'a BTreeMap<String, Operation>,
    code: &str,
) -> Result<BTreeSet<&'a str>> {
    let send = async |(id, operation): (&'a String, &Operation)| {
        let request = probe(operation, Right::Tenant(None)).bearer(&home.key);
        let response = request.send(&cluster.url(id.len() % cluster.len())).await?;
        ensure!(response.status < 500, "{id}: {}", response.text());
        Ok(response.json().is_ok_and(|it| it["code"] == code).then_some(id.as_str()))
    };
    let all: Vec<_> = stream::iter(operations).map(send).buffer_unordered(AT_ONCE).collect().await;
    all.into_iter().filter_map(Result::transpose).collect()
}

async fn mcp(cluster: &Cluster, home: &Account, method: &str, params: Value) -> Result<Value> {
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    Ok(call(cluster, 1, &home.key, "POST", "/mcp", Some(&message)).await?.ok(200)?["result"].take())
}

#[tier::api]
async fn a_closed_feature_refuses_its_operations_at_every_door() {
    on_shared_nodes(async |cluster| {
        let operations = of_tenants(cluster).await?;
        let stated = stated();
        let document = crate::documents::create(&cluster.clients()?, "a").await?;
        for (id, _) in operations.iter().filter(|(_, operation)| operation.method != "GET") {
            let mut listed = stated.iter().filter(|(_, ids)| ids.contains(id.as_str()));
            let is_stated = listed.any(|(it, _)| it.starts_with("closed") || *it == "stays open");
            ensure!(is_stated, "{id} is not in guards.txt");
        }
        for feature in Feature::ALL.map(Feature::name) {
            let plan = client::new_idempotency_key();
            let terms = json!({"disabled_features": [feature]});
            operator(cluster, 0, "PUT", &format!("/v1/plans/{plan}"), Some(&terms))
                .await?
                .ok(200)?;
            let home = account(cluster, "lacks a feature", json!({"plan": plan})).await?;
            let closed = stated.get(format!("closed by {feature}").as_str()).context(feature)?;
            same(feature, &refused(cluster, &home, &operations, "plan_limit").await?, closed)?;

            let listed = mcp(cluster, &home, "tools/list", json!({})).await?;
            for tool in listed["tools"].as_array().context("no tools")? {
                let name = text(tool, "name")?;
                let known = TOOLS.iter().find(|(known, _)| *known == name);
                let (_, id) = known.with_context(|| format!("{name} is not in TOOLS"))?;
                let mut params = json!({"name": name});
                if operations[*id].path.contains("{id}") {
                    params["arguments"] = json!({"id": document});
                }
                let result = mcp(cluster, &home, "tools/call", params).await?;
                let is_refused = result["structuredContent"]["code"] == "plan_limit";
                same(&format!("{name} without {feature}"), is_refused, closed.contains(id))?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_suspension_refuses_all_other_operations_than_the_listed_ones() {
    on_shared_nodes(async |cluster| {
        let operations = of_tenants(cluster).await?;
        let home = account(cluster, "is suspended", json!({})).await?;
        let suspend = format!("/v1/tenants/{}/suspend", home.id);
        operator(cluster, 0, "POST", &suspend, None).await?.ok(200)?;
        let refused = refused(cluster, &home, &operations, "tenant_suspended").await?;
        let admitted = operations.keys().map(String::as_str).filter(|id| !refused.contains(id));
        same("admitted", Some(&admitted.collect()), stated().get("while suspended"))
    })
    .await;
}
