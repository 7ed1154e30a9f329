//! Tests that the facades find documents by the ids that they had in another system.

use serde_json::{Value, json};
use tests::raw::Request;

use super::token_of_reader;
use crate::stage::{call, on_shared_nodes, same, text, unlimited_account};

const OLD: &str = "3f2b8c1e-5a47-4d09-9c63-7e1d20b4a8f5";

fn change(id: &str, target: &str) -> Value {
    json!({"document_id": id, "target_text": target, "replacement": "X"})
}

#[tier::api]
async fn the_facades_take_and_show_an_old_id() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "old ids").await?.key;
        let get = async |target: &str| call(cluster, 1, &key, "GET", target, None).await?.ok(200);
        let patch = async |target: &str, body: Value| {
            call(cluster, 2, &key, "PATCH", target, Some(&body)).await?.ok(200)
        };
        let lease = json!({"external_id": format!("old-id:{OLD}"), "text": "The rent is due."});
        let new = call(cluster, 0, &key, "POST", "/v1/documents", Some(&lease)).await?.ok(201)?;
        let url = format!("/redline/documents/{OLD}");
        let shown = json!([
            get(&url).await?["id"],
            get("/redline/documents").await?[0],
            get(&format!("{url}/search?q=rent")).await?["results"][0]["document_id"],
            get(&format!("/apfa/documents/{OLD}/status")).await?["document_id"],
            get("/apfa/documents").await?["documents"][0]["id"],
            get("/apfa/admin/knowledge-base/documents").await?["documents"][0]["document_id"],
            get("/apfa/documents/search?query=rent&similarity_threshold=0").await?["results"][0]["document_id"],
            patch(&format!("{url}/append"), json!({"text": " Pay."})).await?["id"],
        ]);
        same("ids", shown, Value::from(vec![OLD; 8]))?;
        get(&format!("{url}/changes")).await?;

        let changes = [change(&text(&new, "id")?, "rent"), change(OLD, "due"), change("none", "a")];
        let done =
            patch("/redline/documents/redline/target", json!({"documents": changes})).await?;
        same("changed", &done["documents"], &json!([{"id": OLD, "version": 3}]))?;
        same("skipped", &done["skipped"], &json!([{"document": "none", "reason": "not_found"}]))?;
        same("text", &get(&url).await?["text"], &json!("The X is X. Pay."))?;

        for _ in 0..2 {
            let delete = Request::new("DELETE", &url).header("Idempotency-Key", "once");
            delete.bearer(&key).send(&cluster.url(0)).await?.ok(200)?;
        }
        call(cluster, 0, &key, "DELETE", &url, None).await?.problem(404, "not_found").map(drop)
    })
    .await;
}

#[tier::api]
async fn an_old_id_names_no_hidden_document_and_none_of_another_tenant() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "hides").await?.key;
        let other = unlimited_account(cluster, "other").await?.key;
        let lease = json!({"external_id": format!("old-id:{OLD}"), "text": "The rent is due.", "restricted": true});
        call(cluster, 0, &key, "POST", "/v1/documents", Some(&lease)).await?.ok(201)?;
        let viewer = json!({"role": "viewer"});
        call(cluster, 0, &key, "PUT", "/v1/users/reader", Some(&viewer)).await?.ok(200)?;
        let url = format!("/redline/documents/{OLD}");
        for caller in [other, token_of_reader(cluster, &key).await?] {
            call(cluster, 1, &caller, "GET", &url, None).await?.problem(404, "not_found")?;
        }
        call(cluster, 1, &key, "GET", &url, None).await?.ok(200).map(drop)
    })
    .await;
}

#[tier::api]
async fn an_external_id_without_the_mark_is_no_old_id() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "unmarked").await?.key;
        let lease = json!({"external_id": OLD, "text": "The rent is due."});
        let new = call(cluster, 0, &key, "POST", "/v1/documents", Some(&lease)).await?.ok(201)?;
        let listed = call(cluster, 1, &key, "GET", "/redline/documents", None).await?.ok(200)?;
        same("ids", listed, json!([new["id"]]))
    })
    .await;
}
