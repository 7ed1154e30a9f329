//! Tests that lost content and unusual JSON fail nothing but their own document, and who may write a conversation.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::damage::flip_bit_in_blobs;
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::shares::{rows, send, send_as, store};
use crate::stage::{NODES, call, on_shared_nodes, operator, same, shared_nodes, text};

#[tier::faults]
async fn a_document_with_lost_content_fails_alone_with_the_old_index_and_with_a_new_one()
-> Result<()> {
    let mut cluster =
        Cluster::start(1, Options::default().set("storage.checkpoint_interval_s=1")).await?;
    let no_text =
        store(&cluster, json!({"text": "The rent of Walnut House is due weekly."})).await?;
    let no_metadata =
        store(&cluster, json!({"text": "No rent.", "metadata": {"tree": "Walnut"}})).await?;
    let whole = store(&cluster, json!({"text": "The rent of Oak House is due monthly."})).await?;
    cluster.wait_checkpoints().await?;
    // Later blobs keep the damage from looking like a torn end of the pack.
    store(&cluster, json!({"text": "last"})).await?;
    send(&cluster, "GET /v1/indexes", Value::Null).await?.ok(200)?;
    cluster.wait_checkpoints().await?;
    for keeps_index in [true, false] {
        cluster.stop(0).await?;
        flip_bit_in_blobs(&cluster.data(0), "Walnut")?;
        if !keeps_index {
            std::fs::remove_dir_all(cluster.data(0).join("index"))?;
        }
        cluster.restart(0).await?;
        for (line, body) in [
            ("GET /v1/documents/search?q=rent", Value::Null),
            ("POST /v1/search", json!({"query": "rent"})),
        ] {
            let page = send(&cluster, line, body).await?.ok(200)?;
            let mut found = Vec::from_iter(rows(&page).iter().map(|hit| &hit["document_id"]));
            // Occurrences show no metadata, so a text that the old index has committed is still a right hit.
            if keeps_index && line.starts_with("GET") {
                found.retain(|&id| *id != no_metadata);
            }
            same(line, found, vec![&json!(whole)])?;
        }
        let question = json!({"question": "When is the rent of Oak House due?"});
        let answer = send(&cluster, "POST /v1/answers", question).await?.ok(200)?;
        same("the citation", &answer["citations"][0]["document_id"], &json!(whole))?;
        same(
            "the list",
            rows(&send(&cluster, "GET /v1/documents", Value::Null).await?.ok(200)?).len(),
            4,
        )?;
        for (id, target) in [
            (&no_text, format!("/v1/documents/{no_text}?text=true")),
            (&no_text, format!("/v1/documents/{no_text}/diff")),
            (&no_text, format!("/v1/documents/{no_text}/search?q=rent")),
            (&no_text, format!("/redline/documents/{no_text}")),
            (&no_text, format!("/apfa/documents/{no_text}/similar")),
            (&no_metadata, format!("/v1/documents/{no_metadata}")),
        ] {
            let response = send(&cluster, &format!("GET {target}"), Value::Null).await?;
            same(&target, &response.problem(410, "content_lost")?["document_id"], &json!(id))?;
        }
    }
    same("lost", cluster.clients()?.indexes().await?.data[0].lost, 2)
}

#[tier::api]
async fn a_key_that_only_reads_may_ask_but_writes_no_conversation() -> Result<()> {
    let cluster = shared_nodes().await?;
    let key = json!({"name": "reader", "scopes": ["jobs:read"]});
    let key = text(&send(&cluster, "POST /v1/keys", key).await?.ok(201)?, "api_key")?;
    for (line, question, name) in [
        ("POST /v1/answers", "question", "conversation_id"),
        ("POST /anno/v1/semantic/rag", "query", "sessionId"),
        ("POST /apfa/generate-advice", "query", "conversation_id"),
        ("POST /apfa/generate-advice/async", "query", "conversation_id"),
    ] {
        send_as(&cluster, &key, line, json!({question: "Who pays?"})).await?.ok(200)?;
        let body = json!({question: "Who pays?", name: "chat"});
        send_as(&cluster, &key, line, body).await?.problem(403, "scope_missing")?;
    }
    send(&cluster, "GET /v1/conversations/chat", Value::Null)
        .await?
        .problem(404, "not_found")
        .map(drop)
}

#[tier::api]
async fn a_name_that_the_json_library_reserves_breaks_no_read() -> Result<()> {
    const NAME: &str = "$serde_json::private::RawValue";
    let cluster = shared_nodes().await?;
    let analysis = json!({"type": "anomaly", "source": "web", "data": {NAME: 1}});
    for _ in 0..2 {
        let status = send(&cluster, "POST /v1/analyses", analysis.clone()).await?.status;
        ensure!(status < 300, "the analysis is {status}");
    }
    same("the list", send(&cluster, "GET /v1/analyses", Value::Null).await?.status, 200)?;
    let export = format!("/v1/tenants/{}/records", cluster.tenant()?.id);
    let export = operator(&cluster, 0, "GET", &export, None).await?;
    same("the export", (export.status, export.text().contains(NAME)), (200, true))
}

#[tier::api]
async fn metadata_and_titles_that_would_not_come_back_as_sent_are_refused() -> Result<()> {
    let cluster = shared_nodes().await?;
    let id =
        store(&cluster, json!({"text": "x", "metadata": {"n": u64::MAX, "mass": 1e30}})).await?;
    let one = format!("/v1/documents/{id}");
    for (method, target, body) in [
        ("POST", "/v1/documents", r#"{"text":"x","metadata":LONG}"#),
        ("PATCH", one.as_str(), r#"{"metadata":LONG}"#),
        ("POST", "/redline/documents", r#"{"text":"x","metadata":LONG}"#),
        (
            "POST",
            "/anno/v1/semantic/index",
            r#"{"documents":[{"id":"a","text":"x","metadata":LONG}]}"#,
        ),
        ("POST", "/anno/v1/semantic/index", r#"{"documents":[{"id":"a\n\u001b[31m","text":"x"}]}"#),
        ("POST", "/v1/search", r#"{"query":"x","filter":LONG}"#),
    ] {
        let body = body.replace("LONG", r#"{"n":[123456789012345678901234567890]}"#);
        let request = Request::new(method, target).bearer(&cluster.tenant()?.api_key).json(&body);
        same(&body, request.send(&cluster.url(0)).await?.status, 422)?;
    }
    let kept = send(&cluster, &format!("GET {one}"), Value::Null).await?.ok(200)?;
    same("the metadata", &kept["metadata"], &json!({"n": u64::MAX, "mass": 1e30}))
}

#[tier::api]
async fn a_hit_in_a_long_text_has_its_place_on_every_node_and_after_an_edit() {
    on_shared_nodes(async |cluster| {
        let filler = "Die Tür 🚪 bleibt zu. ".repeat(500);
        let mut whole = format!("# Doors\n\n{filler}\n\n# Rent\n\nThe rent is due weekly.\n");
        let id = store(cluster, json!({"text": whole})).await?;
        let key = &cluster.tenant()?.api_key;
        let query = json!({"query": "weekly"});
        for node in 0..NODES {
            let page =
                call(cluster, node, key, "POST", "/v1/search", Some(&query)).await?.ok(200)?;
            let hit = &page["data"][0];
            let characters = |span: &Value| {
                let [start, end] = ["start", "end"].map(|it| span[it].as_u64().unwrap() as usize);
                String::from_iter(whole.chars().take(end).skip(start))
            };
            same("the passage", characters(hit), text(hit, "text")?)?;
            same("the word", characters(&hit["matches"][0]).as_str(), "weekly")?;
            same("the section", text(hit, "section")?.as_str(), "Rent")?;

            let change = json!({"range": {"start": 2, "end": 2}, "replacement": "Große "});
            let redline = json!({"documents": [{"id": id, "changes": [change]}]});
            send(cluster, "POST /v1/documents/redline", redline).await?.ok(200)?;
            whole.insert_str(2, "Große ");
        }
        Ok(())
    })
    .await;
}
