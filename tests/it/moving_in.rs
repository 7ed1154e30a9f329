//! Tests the API keys that an operator imports from another system.

use anyhow::{Result, ensure};
use protocol::Digest;
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use crate::stage::{call, on_shared_nodes, operator, same, text, unlimited_account};

mod documents;

/// A key that no other test on the shared nodes has.
fn old_key(prefix: &str) -> String {
    format!("{prefix}{}", &Digest::of(client::new_idempotency_key()).to_string()[..43])
}

pub(crate) async fn import(cluster: &Cluster, tenant: &str, mut key: Value) -> Result<Response> {
    key["name"] = json!("old");
    operator(cluster, 0, "POST", &format!("/v1/tenants/{tenant}/keys"), Some(&key)).await
}

async fn on_all_nodes(cluster: &Cluster, key: &str, status: u16) -> Result<()> {
    for node in 0..3 {
        same("status", call(cluster, node, key, "GET", "/v1/me", None).await?.status, status)?;
    }
    Ok(())
}

#[tier::api]
async fn a_key_that_is_imported_by_its_hash_opens_the_doors_and_the_hash_opens_none() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "moves in").await?;
        let key = old_key("sk_live_");
        let hash = Digest::of(&key).to_string();
        import(cluster, &home.id, json!({"sha256": hash.to_uppercase()})).await?.ok(200)?;
        let again = import(cluster, &home.id, json!({"api_key": key})).await?.ok(200)?;
        same("as a plain key", again, json!({"status": "unchanged", "key_id": 2}))?;
        on_all_nodes(cluster, &key, 200).await?;
        on_all_nodes(cluster, &hash, 401).await?;

        for door in ["/sentineldf/v1/keys/me", "/redline/documents", "/apfa/documents"] {
            Request::get(door).header("X-API-Key", &key).send(&cluster.url(1)).await?.ok(200)?;
        }
        for (door, body) in [
            ("/v1/limits/check", json!({})),
            ("/openai/v1/moderations", json!({"input": "Good morning."})),
            ("/anno/v1/semantic/search", json!({"query": "rent"})),
            ("/mcp", json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"})),
        ] {
            call(cluster, 2, &key, "POST", door, Some(&body)).await?.ok(200)?;
        }
        let viewer = json!({"role": "viewer"});
        call(cluster, 0, &key, "PUT", "/v1/users/reader", Some(&viewer)).await?.ok(200)?;
        on_all_nodes(cluster, &token_of_reader(cluster, &key).await?, 200).await?;

        let audit = call(cluster, 0, &home.key, "GET", "/v1/audit", None).await?.text();
        ensure!(audit.contains(&format!("/v1/tenants/{}/keys", home.id)), "{audit}");
        ensure!(audit.contains(&format!("sha256…{}", &hash[60..])), "{audit}");
        ensure!(!audit.contains(&key) && !audit.contains(&hash), "{audit}");
        Ok(())
    })
    .await;
}

async fn token_of_reader(cluster: &Cluster, key: &str) -> Result<String> {
    let issued = call(cluster, 0, key, "POST", "/v1/users/reader/tokens", Some(&json!({}))).await?;
    text(&issued.json()?, "access_token")
}

#[tier::api]
async fn an_imported_key_has_its_limits_and_no_import_undoes_its_rotation() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "rotates").await?;
        let key = old_key("anno_pro_");
        let line = json!({"api_key": key, "scopes": ["scan"], "overrides": {"per_day": 1}});
        import(cluster, &home.id, line.clone()).await?.ok(200)?;
        on_all_nodes(cluster, &key, 200).await?;
        call(cluster, 0, &key, "GET", "/v1/keys", None).await?.problem(403, "scope_missing")?;
        let empty = json!({});
        for status in [200, 429] {
            let checked = call(cluster, 1, &key, "POST", "/v1/limits/check", Some(&empty)).await?;
            same("check", checked.status, status)?;
        }

        let new = call(cluster, 0, &home.key, "POST", "/v1/keys/2/rotate", Some(&empty)).await?;
        let again = import(cluster, &home.id, line).await?.ok(200)?;
        same("again", again, json!({"status": "revoked", "key_id": null}))?;
        on_all_nodes(cluster, &key, 401).await?;
        on_all_nodes(cluster, &text(&new.ok(201)?, "api_key")?, 200).await
    })
    .await;
}

#[tier::api]
async fn a_key_belongs_to_one_tenant_and_ends_with_it() {
    on_shared_nodes(async |cluster| {
        let wrong = unlimited_account(cluster, "wrong").await?;
        let right = unlimited_account(cluster, "right").await?;
        let key = old_key("");
        let line = json!({"api_key": key});
        import(cluster, &wrong.id, line.clone()).await?.ok(200)?;
        on_all_nodes(cluster, &key, 200).await?;
        import(cluster, &right.id, line.clone()).await?.problem(409, "conflict")?;

        call(cluster, 0, &wrong.key, "DELETE", "/v1/keys/2", None).await?.ok(200)?;
        import(cluster, &right.id, line.clone()).await?.ok(200)?;
        let me = call(cluster, 1, &key, "GET", "/v1/me", None).await?.ok(200)?;
        same("tenant", &me["tenant"]["id"], &json!(right.id))?;

        let directory = protocol::TenantId::directory_of(&Digest::of("directory_keys"));
        let entries = format!("/v1/tenants/{directory}/records?limit=1000");
        let is_listed = async || {
            let page = operator(cluster, 0, "GET", &entries, None).await?.ok(200)?;
            anyhow::Ok(page.to_string().contains(&right.id))
        };
        same("entry before", is_listed().await?, true)?;
        operator(cluster, 0, "DELETE", &format!("/v1/tenants/{}", right.id), None)
            .await?
            .ok(200)?;
        same("entry after", is_listed().await?, false)?;
        import(cluster, &right.id, line).await?.problem(404, "not_found")?;
        on_all_nodes(cluster, &key, 401).await
    })
    .await;
}

#[tier::api]
async fn keys_that_could_not_work_are_refused_and_not_quoted() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "refused").await?;
        let salted = old_key("$2b$12$");
        for line in [
            json!({}),
            json!({"api_key": "short"}),
            json!({"api_key": home.key}),
            json!({"api_key": old_key("with a space")}),
            json!({"api_key": salted}),
            json!({"sha256": salted}),
            json!({"api_key": old_key(""), "sha256": "0".repeat(64)}),
        ] {
            let refusal = import(cluster, &home.id, line).await?;
            same("status", refusal.status, 422)?;
            ensure!(!refusal.text().contains(&home.key), "the refusal quotes a key");
        }
        Ok(())
    })
    .await;
}
