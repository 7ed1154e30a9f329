//! An upgrade that lacks its last node. Two nodes of this build run on the data of a released cluster. The third is off
//! and still registered with its old build, so the protocol version stays.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use flate2::read::GzDecoder;
use launch::{Cluster, Spec, State};
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{DIGESTS_WITHIN, READY_WITHIN, free_ports};

use super::{UPGRADED_WITHIN, active_version};
use crate::openapi::all_operations;
use crate::stage::{eventually, same, text};

/// The operations that work at every version, besides the probes and pages whose ids begin with `operations_`.
const OF_UPGRADES: &str = "backups_create backups_get backups_list cluster_get \
    cluster_get_certificate_rotation cluster_init cluster_plan cluster_rebalance join_tokens_create \
    nodes_drain nodes_remove nodes_restart nodes_undrain regions_list shards_create_digest \
    shards_get_digest shards_transfer";

#[tier::faults]
async fn below_version_16_tenants_get_503_until_the_last_node_is_upgraded() -> Result<()> {
    const REASON: &str = "8 is active: this node serves once all nodes are upgraded";
    let home = tempfile::tempdir()?;
    let mut cluster = start_two_nodes("1b3cb46", home.path()).await?;
    let url = cluster.url(0);
    same("the version", active_version(&url).await?, 8)?;

    let document = Request::get("/openapi.json").send(&url).await?.ok(200)?;
    for operation in all_operations(&document)? {
        let id = text(&operation.described, "operationId")?;
        let request = Request::new(&operation.method, &operation.path.replace(['{', '}'], ""));
        let response = request.bearer(key_of(&cluster)?).send(&url).await?;
        let is_refused = response.status == 503 && response.text().contains(REASON);
        let is_probe = id.starts_with("operations_") && id != "operations_sentineldf_pricing";
        let works = is_probe || OF_UPGRADES.split(' ').any(|open| open == id);
        ensure!(is_refused != works, "{id}: {} {}", response.status, response.text());
    }
    // The routes of operators have put the key into the key cache, where the fast path looks for it.
    let client = cluster.tenant_of(0)?.with_retry(client::Retry::NO_RETRY);
    let check = client::Call::post("/v1/limits/check").json(&json!({}))?;
    ensure!(client.json::<Value>(check).await.is_err(), "the fast path admits a request");
    post(&cluster, "/v1/limits/check", &json!({})).await?.problem(503, "not_ready")?;

    // A rolling restart waits for the probes, and operators can read and write.
    eventually("the probes", UPGRADED_WITHIN, async || {
        for path in ["/readyz", "/trafficz", "/metrics"] {
            same(path, Request::get(path).send(&url).await?.status, 200)?;
        }
        Ok(())
    })
    .await?;
    cluster.admin_of(0)?.cluster().await?;
    cluster.admin_of(0)?.create_join_token(60).await?;

    cluster.start(2)?;
    cluster.wait_ready(2, READY_WITHIN).await?;
    ensure!(active_version(&cluster.url(2)).await? >= 16, "the last node is ready too early");
    eventually("the service", UPGRADED_WITHIN, async || {
        post(&cluster, "/v1/limits/check", &json!({})).await?.ok(200)
    })
    .await?;
    cluster.wait_formed(READY_WITHIN).await?;
    cluster.digests(DIGESTS_WITHIN).await?;
    Ok(())
}

#[tier::faults]
async fn at_version_16_tenants_are_served_and_newer_operations_wait_at_every_door() -> Result<()> {
    const REASON: &str = "protocol version 17 is needed, 16 is active";
    let home = tempfile::tempdir()?;
    let mut cluster = start_two_nodes("95f610c4", home.path()).await?;
    let id = crate::documents::create(&cluster.tenant_of(0)?, "a").await?;

    // The bodies are incomplete, so a request that passes the guards is 422.
    let paths = [format!("/v1/documents/{id}/suggestions"), "/v1/second-factor".to_owned()];
    for path in &paths {
        let problem = post(&cluster, path, &json!({})).await?.problem(503, "not_ready")?;
        ensure!(text(&problem, "detail")?.contains(REASON), "{path}: {problem}");
    }
    let params = json!({"name": "suggest", "arguments": {"id": id}});
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
    let result = post(&cluster, "/mcp", &message).await?.ok(200)?;
    ensure!(result.to_string().contains(REASON), "the tool: {result}");

    cluster.start(2)?;
    for path in &paths {
        eventually(path, UPGRADED_WITHIN, async || post(&cluster, path, &json!({})).await?.ok(422))
            .await?;
    }
    Ok(())
}

/// Unpacks the cluster of a released build, and waits until its first two nodes are ready on new ports.
async fn start_two_nodes(commit: &str, home: &Path) -> Result<Cluster> {
    let archive = tests::tree::root().join(format!("tests/fixtures/released/{commit}.tar.gz"));
    tar::Archive::new(GzDecoder::new(File::open(archive)?)).unpack(home)?;
    let binary = tests::binary()?;
    let ports = free_ports(3)?;
    let mut state: State = serde_json::from_slice(&std::fs::read(home.join("dev.keys"))?)?;
    let mut peers = Vec::new();
    for (node, ports) in state.nodes.iter_mut().zip(&ports) {
        node.ports = *ports;
        peers.push(format!("{}=127.0.0.1:{}", node.id.as_ref().context("no id")?, ports.peer));
    }
    for (i, node) in state.nodes.iter_mut().enumerate() {
        node.command = vec![
            binary.display().to_string(),
            "serve".to_owned(),
            "--data".to_owned(),
            home.canonicalize()?.join(format!("node-{i}/data")).display().to_string(),
            format!("--http=127.0.0.1:{}", node.ports.http),
            format!("--peer=127.0.0.1:{}", node.ports.peer),
            format!("--peer-dial={}", peers.join(",")),
        ];
    }
    launch::write_private(&home.join("dev.keys"), &state)?;

    let mut cluster = Cluster::open(Spec {
        binary,
        directory: home.to_owned(),
        ports,
        settings: Vec::new(),
        arguments: Vec::new(),
        hosts: Vec::new(),
        flag_variables: BTreeSet::new(),
        own_groups: false,
        outlive: false,
    })?;
    cluster.start(0)?;
    cluster.start(1)?;
    cluster.wait_ready(0, READY_WITHIN).await?;
    cluster.wait_ready(1, READY_WITHIN).await?;
    Ok(cluster)
}

fn key_of(cluster: &Cluster) -> Result<&str> {
    Ok(&cluster.state().tenant.as_ref().context("no tenant")?.api_key)
}

async fn post(cluster: &Cluster, path: &str, body: &Value) -> Result<Response> {
    Request::post(path).bearer(key_of(cluster)?).json(body.to_string()).send(&cluster.url(0)).await
}
