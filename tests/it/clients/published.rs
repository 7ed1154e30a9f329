//! Runs the snippets of the page "Use skep with …" with the published packages that they name. The checks are in
//! `tests/fixtures/published`. A test is skipped, with a message, if its variable names no Python.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;
use tests::tree::{read, root};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::models::hub::{install, node_with};
use crate::python_client::succeeded;
use crate::stage::{on_shared_nodes, same, skipped, unlimited_account};

/// Names a Python with `mcp`, `openai`, `langchain-core` and `llama-index-core`.
const CLIENTS: &str = "SKEP_CLIENTS_PYTHON";
/// Names a Python with `litellm[proxy]`.
const LITELLM: &str = "SKEP_LITELLM_PYTHON";
/// Names a folder with the `node_modules` of the clients, and with `openai.yml`, the published schema.
const OPENAI: &str = "SKEP_OPENAI_CLIENTS";
/// The node, as the page names it.
const SHOWN_NODE: &str = "http://127.0.0.1:7700";
const CHECK_WITHIN: Duration = Duration::from_secs(240);

#[tier::programs]
async fn the_mcp_client_calls_every_tool_over_http_and_stdio() {
    let Some(python) = python(CLIENTS, "the mcp client") else { return };
    on_shared_nodes(async |cluster| check(cluster, &python, "tools").await).await;
}

#[tier::programs]
async fn the_openai_client_moderates_and_chats_and_the_retrievers_find_passages() {
    let Some(python) = python(CLIENTS, "the openai client and the retrievers") else { return };
    on_shared_nodes(async |cluster| check(cluster, &python, "retrieval").await).await;
}

#[tier::programs]
async fn the_default_calls_of_four_clients_show_a_source_and_fit_the_schema_of_openai() {
    let what = "the default calls of OpenAI's clients";
    let Some(python) = python(CLIENTS, what) else { return };
    if std::env::var_os(OPENAI).is_none() {
        skipped(what, &format!("{OPENAI} names no folder"));
        return;
    }
    on_shared_nodes(async |cluster| check(cluster, &python, "defaults").await).await;
}

#[tier::models]
async fn the_openai_client_embeds_and_texts_are_reranked() -> Result<()> {
    let Some(python) = python(CLIENTS, "embeddings for the openai client") else { return Ok(()) };
    let Some(cluster) = node_with("encoder").await? else { return Ok(()) };
    install(&cluster, "cross-encoder/ms-marco-MiniLM-L6-v2 --task reranker").await?;
    check(&cluster, &python, "vectors").await
}

#[tier::programs]
async fn a_litellm_proxy_blocks_an_attack_and_masks_a_card_number() {
    let Some(python) = python(LITELLM, "the LiteLLM proxy") else { return };
    on_shared_nodes(async |cluster| check(cluster, &python, "gateway").await).await;
}

#[tier::programs]
async fn the_bridge_answers_each_request_once_also_if_it_fails() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "bridged").await?.key;
        let client = json!({"name": "test", "version": "1"});
        let hello =
            json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client});
        let input = format!(
            "{}\n{}\n\nno JSON\n{}",
            json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": hello}),
            json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
            json!({"jsonrpc": "2.0", "id": "last", "method": "tools/list"}),
        );
        let served = bridge(&cluster.url(0), &key, &input).await?;
        same("revision", &served[0]["result"]["protocolVersion"], &hello["protocolVersion"])?;
        same("code for no JSON", &served[1]["error"]["code"], &json!(-32700))?;
        ensure!(served[2]["result"]["tools"].is_array(), "{served:?}");

        let refused = bridge(&cluster.url(0), "sk_live_wrong", &input).await?;
        same("status", &refused[2]["error"]["data"]["status"], &json!(401))?;
        let closed = format!("http://127.0.0.1:{}", tests::free_ports(1)?[0].http);
        let unanswered = bridge(&closed, &key, &input).await?;
        same("code without a node", &unanswered[2]["error"]["code"], &json!(-32603))
    })
    .await;
}

/// The replies of `skep mcp` to the input of the test above.
async fn bridge(node: &str, key: &str, input: &str) -> Result<Vec<Value>> {
    let mut command = Command::new(tests::binary()?);
    command.args(["mcp", "--node", node]).env("SKEP_KEY", key).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn()?;
    process.stdin.take().context("stdin")?.write_all(input.as_bytes()).await?;
    let printed = succeeded("skep mcp", process.wait_with_output().await?)?;
    let replies: Vec<Value> = printed.lines().map(str::parse).collect::<Result<_, _>>()?;
    let ids: Value = replies.iter().map(|reply| reply["id"].clone()).collect();
    same("ids of the replies", ids, json!([1, null, "last"]))?;
    Ok(replies)
}

fn python(variable: &str, what: &str) -> Option<OsString> {
    let python = std::env::var_os(variable);
    if python.is_none() {
        skipped(what, &format!("{variable} names no Python"));
    }
    python
}

/// Runs a script for a new tenant, in a folder that has the page, the SDK and links to programs and packages.
async fn check(cluster: &Cluster, python: &OsString, script: &str) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let home = folder.path();
    let page = read(&root().join("node/docs/use-with.md"));
    fs::write(home.join("page.md"), page.replace(SHOWN_NODE, &cluster.url(0)))?;
    // Python writes its caches beside the sources, so it gets copies.
    let mut copy = Command::new("cp");
    copy.current_dir(root()).args(["-r", "tests/fixtures/published/.", "protocol/sdk/python/skep"]);
    succeeded("cp", copy.arg(home).output().await?)?;
    fs::create_dir(home.join("bin"))?;
    std::os::unix::fs::symlink(tests::binary()?, home.join("bin/skep"))?;
    if let Some(clients) = std::env::var_os(OPENAI) {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let node = std::env::split_paths(&path).map(|it| it.join("node")).find(|it| it.is_file());
        std::os::unix::fs::symlink(node.context("node is not installed")?, home.join("bin/node"))?;
        for name in ["node_modules", "openai.yml"] {
            std::os::unix::fs::symlink(Path::new(&clients).join(name), home.join(name))?;
        }
    }

    let key = unlimited_account(cluster, script).await?.key;
    let mut command = Command::new(python);
    // No key, proxy or tracing service of the caller reaches the packages.
    command.env_clear().env("HOME", home).env("PATH", home.join("bin"));
    command.env("SKEP_KEY", key).env("SKEP_NODE", cluster.url(0));
    command.arg(format!("{script}.py")).current_dir(home).kill_on_drop(true);
    let ended = tokio::time::timeout(CHECK_WITHIN, command.output()).await;
    succeeded(script, ended.context("the script takes too long")??).map(drop)
}
