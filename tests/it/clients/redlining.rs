//! Requests in the form of the clients of the Document Redlining API.

use serde_json::json;
use tests::raw::Request;

use crate::stage::{account, call, on_shared_nodes, same, text};

#[tier::api]
async fn the_probes_answer_without_a_credential() {
    on_shared_nodes(async |cluster| {
        let url = cluster.url(0);
        let root = Request::get("/redline/").send(&url).await?.ok(200)?;
        same("message", &root["message"], &json!("Document Redlining API"))?;
        let docs = Request::get("/redline/docs").send(&url).await?;
        same("location", docs.header("location"), Some("/docs/"))
    })
    .await;
}

#[tier::api]
async fn a_write_by_external_id_refuses_a_condition() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "redlining", json!({})).await?.key;
        let request = Request::post("/redline/documents").bearer(key).header("If-None-Match", "*");
        let body = json!({"external_id": "x", "text": "Two."}).to_string();
        request.json(body).send(&cluster.url(0)).await?.problem(400, "malformed").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_key_that_cannot_read_gets_no_text_from_a_dry_run() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "redlining", json!({})).await?.key;
        let post =
            async |key: &str, path, body| call(cluster, 0, key, "POST", path, Some(&body)).await;
        let writer = post(key, "/v1/keys", json!({"name": "w", "scopes": ["jobs:write"]})).await?;
        let writer = &text(&writer.ok(201)?, "api_key")?;
        let stored = post(writer, "/v1/documents", json!({"text": "Salary."})).await?.ok(201)?;
        let change = json!({"range": {"start": 0, "end": 7}, "replacement": ""});
        let body =
            json!({"dry_run": true, "documents": [{"id": stored["id"], "changes": [change]}]});
        post(writer, "/v1/documents/redline", body).await?.problem(403, "scope_missing").map(drop)
    })
    .await;
}

#[tier::api]
async fn writes_searches_and_questions_report_what_is_left_of_the_limits() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "redlining", json!({"plan": "starter"})).await?.key;
        for (target, body) in [
            ("/redline/documents", json!({"text": "The rent is due."})),
            ("/v1/search", json!({"query": "rent"})),
            ("/v1/answers", json!({"question": "What is due?"})),
            ("/anno/v1/semantic/index", json!({"documents": [{"id": "a", "text": "A note."}]})),
        ] {
            let response = call(cluster, 0, key, "POST", target, Some(&body)).await?;
            same(
                target,
                (response.status < 300, response.header("ratelimit").is_some()),
                (true, true),
            )?;
        }
        Ok(())
    })
    .await;
}
