//! The Model Context Protocol over HTTP, in the cases that the published client does not send.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::stage::{account, call, eventually, on_shared_nodes, on_three_nodes, same, text};

async fn send(
    cluster: &Cluster,
    node: usize,
    key: &str,
    method: &str,
    params: Value,
) -> Result<Value> {
    let message = json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params});
    Ok(call(cluster, node, key, "POST", "/mcp", Some(&message)).await?.ok(200)?["result"].take())
}

async fn tool(
    cluster: &Cluster,
    node: usize,
    key: &str,
    name: &str,
    arguments: Value,
) -> Result<Value> {
    send(cluster, node, key, "tools/call", json!({"name": name, "arguments": arguments})).await
}

#[tier::api]
async fn tools_go_as_far_as_the_scopes_and_the_tenant() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "agent", json!({})).await?.key;
        let new_key = json!({"name": "reader", "scopes": ["jobs:read"]});
        let reader = call(cluster, 0, key, "POST", "/v1/keys", Some(&new_key)).await?.ok(201)?;
        let reader = &text(&reader, "api_key")?;
        let listed = send(cluster, 1, reader, "tools/list", json!({})).await?;
        let tools = listed["tools"].as_array().context("tools")?;
        let names: Vec<_> = tools.iter().filter_map(|tool| tool["name"].as_str()).collect();
        same("tools", names, vec!["search", "ask", "get_document", "get_markup"])?;
        ensure!(!listed.to_string().contains("$ref"), "{listed}");

        let refused = tool(cluster, 1, reader, "put_document", json!({"text": "a"})).await?;
        same("error", &refused["isError"], &json!(true))?;
        same("code", &refused["structuredContent"]["code"], &json!("scope_missing"))?;

        let stored = tool(cluster, 2, key, "put_document", json!({"text": "a"})).await?;
        let id = text(&stored["structuredContent"], "id")?;
        let other = &account(cluster, "other agent", json!({})).await?.key;
        let hidden = tool(cluster, 2, other, "get_document", json!({"id": id})).await?;
        same("code", &hidden["structuredContent"]["code"], &json!("not_found"))?;
        let astray = tool(cluster, 2, key, "get_document", json!({"id": "../jobs"})).await?;
        ensure!(astray["isError"] == true && astray["structuredContent"].is_null(), "{astray}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_client_learns_the_revisions_from_an_error_in_json_rpc() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "revisions", json!({})).await?.key;
        let meta = json!({
            "io.modelcontextprotocol/protocolVersion": "2099-01-01",
            "io.modelcontextprotocol/clientCapabilities": {},
        });
        let message =
            json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list", "params": {"_meta": meta}});
        let request = Request::post("/mcp")
            .bearer(key)
            .header("mcp-protocol-version", "2099-01-01")
            .header("mcp-method", "tools/list");
        let response = request.json(message.to_string()).send(&cluster.url(0)).await?;
        let supported = response.json()?["error"]["data"]["supported"].to_string();
        ensure!(
            supported.contains("2026-07-28") && supported.contains("2025-11-25"),
            "{}",
            response.text()
        );
        same("status", response.status, 400)
    })
    .await;
}

#[tier::api]
async fn a_long_document_comes_in_parts_that_give_its_text() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "parts", json!({})).await?.key;
        let whole = "Der \"Hof\" wird wöchentlich gekehrt.\n".repeat(2_200);
        let stored = tool(cluster, 0, key, "put_document", json!({"text": whole})).await?;
        let id = text(&stored["structuredContent"], "id")?;
        let mut joined = String::new();
        let mut next = Value::Null;
        for node in 0..3 {
            let read =
                tool(cluster, node, key, "get_document", json!({"id": id, "part": next})).await?;
            ensure!(text(&read["content"][0], "text")?.len() < 41_000, "a part is too long");
            joined += &text(&read["structuredContent"], "text")?;
            next = read["structuredContent"]["part"]["next"].clone();
        }
        ensure!(next.is_null() && joined == whole, "{} bytes before part {next}", joined.len());
        for (name, arguments) in [
            ("get_document", json!({"id": id, "part": 4})),
            ("get_document", json!({"id": id, "part": 0})),
            ("put_document", json!({"text": "a", "part": 2})),
        ] {
            same(name, &tool(cluster, 0, key, name, arguments).await?["isError"], &json!(true))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_empty_string_is_no_argument_and_a_refused_redline_is_an_error() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "blanks", json!({})).await?.key;
        let new =
            json!({"id": "", "file_id": "", "text": "The old gate.", "metadata": {"note": ""}});
        let id =
            text(&tool(cluster, 0, key, "put_document", new).await?["structuredContent"], "id")?;
        let change = json!({"target": {"text": "old "}, "replacement": ""});
        for is_error in [false, true] {
            let redline = json!({"documents": [{"id": id, "changes": [change]}]});
            let result = tool(cluster, 0, key, "redline", redline).await?;
            same("the error", &result["isError"], &json!(is_error))?;
        }
        let found =
            tool(cluster, 0, key, "search", json!({"query": "gate", "collection": ""})).await?;
        let hit = &found["structuredContent"]["data"][0];
        same("the hit", json!([hit["text"], hit["metadata"]]), json!(["The gate.", {"note": ""}]))
    })
    .await;
}

#[tier::api]
async fn a_page_of_a_foreign_origin_is_refused() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "origins", json!({})).await?.key;
        let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"});
        for (origin, status) in
            [("http://skep", 200), ("https://other.example", 403), ("null", 403)]
        {
            let request = Request::post("/mcp").bearer(key).header("origin", origin);
            same(
                origin,
                request.json(message.to_string()).send(&cluster.url(0)).await?.status,
                status,
            )?;
        }
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn an_agent_goes_on_at_another_node_after_the_owner_is_killed() {
    on_three_nodes(Options::default(), async |cluster| {
        let key = &account(cluster, "agent", json!({})).await?.key;
        let owner = cluster.client_of(0, key)?.usage().await?.meta.owner;
        let owner = owner.and_then(|id| cluster.index_of(&id)).context("no owner")?;
        let stored = tool(cluster, owner, key, "put_document", json!({"text": "First."})).await?;
        let id = text(&stored["structuredContent"], "id")?;
        tool(cluster, owner, key, "put_document", json!({"id": id, "text": "Second."})).await?;
        cluster.kill(owner).await?;
        eventually("the versions", std::time::Duration::from_secs(30), async || {
            for (version, wanted) in [(Value::Null, "Second."), (json!(1), "First.")] {
                let asked = json!({"id": id, "version": version});
                let read = tool(cluster, (owner + 1) % 3, key, "get_document", asked).await?;
                same("text", &read["structuredContent"]["text"], &json!(wanted))?;
            }
            Ok(())
        })
        .await
    })
    .await;
}
