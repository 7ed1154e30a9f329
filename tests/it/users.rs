//! Users have the scopes of their role, pay like API keys, and lose their rights at once.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::stage::{account, call, eventually, on_shared_nodes, on_three_nodes, same, text};

#[tier::faults]
async fn users_are_metered_and_only_operators_are_not() {
    on_three_nodes(Options::default(), async |cluster| {
        let home = account(cluster, "home", json!({"overrides": {"per_month": 2}})).await?;
        let client = cluster.clients_of(&home.key)?;
        // The longest name makes the longest token.
        let name = "u".repeat(200);
        let owner = client.put_user(&name, "editor").await?.meta.owner;
        let token = client.user_token(&name).await?.body.access_token;
        let dead = owner.and_then(|id| cluster.index_of(&id)).context("no owner")?;
        cluster.kill(dead).await?;
        let caller = cluster.clients_of(&token)?.whoami().await?.body;
        same("the caller", (caller.kind.as_str(), &caller.name), ("user", &name))?;
        cluster.restart(dead).await?;
        cluster.wait_whole().await?;

        let scan = || Request::post("/v1/scan").json(r#"{"docs":[{"id":"a","content":"hello"}]}"#);
        for key in [&token, &home.key] {
            scan().bearer(key).send(&cluster.url(1)).await?.ok(200)?;
        }
        scan().bearer(&token).send(&cluster.url(2)).await?.problem(429, "quota_exceeded")?;
        scan()
            .bearer(cluster.admin_key()?)
            .header("X-Tenant-Id", &home.id)
            .send(&cluster.url(0))
            .await?
            .ok(200)?;
        same("metered", client.usage().await?.body.documents_scanned, 2)?;
        ensure!(client.export_audit().await?.contains(&format!("user:{name}")), "not in the audit");

        client.put_user(&name, "viewer").await?;
        scan().bearer(&token).send(&cluster.url(2)).await?.problem(403, "scope_missing")?;
        client.delete_user(&name).await?;
        client.put_user(&name, "viewer").await?;
        same("of an earlier user", status(cluster, &token, "/v1/jobs").await?, 401)
    })
    .await;
}

#[tier::api]
async fn tokens_are_bound_to_their_key_and_time() {
    on_shared_nodes(async |cluster| {
        const TOKENS: &str = "/v1/users/admin/tokens";
        let key = account(cluster, "user tokens", json!({})).await?.key;
        let key = key.as_str();
        cluster.clients_of(key)?.put_user("admin", "admin").await?;
        let post = async |key: &str, target: &str, body: Value| {
            call(cluster, 0, key, "POST", target, Some(&body)).await
        };
        let narrow = json!({"name": "narrow", "scopes": ["keys:write", "jobs:read"]});
        let narrow = text(&post(key, "/v1/keys", narrow).await?.ok(201)?, "api_key")?;
        let token = text(&post(&narrow, TOKENS, json!({})).await?.ok(201)?, "access_token")?;
        same("within the key", status(cluster, &token, "/v1/jobs").await?, 200)?;
        same("beyond the key", status(cluster, &token, "/v1/usage").await?, 403)?;
        same("altered", status(cluster, &token[..token.len() - 4], "/v1/jobs").await?, 401)?;
        post(&token, TOKENS, json!({})).await?.problem(403, "scope_missing")?;
        let once = |key| {
            Request::post(TOKENS).bearer(key).header("Idempotency-Key", "k").json(r#"{"ttl_s":1}"#)
        };
        let brief = once(key).send(&cluster.url(0)).await?.ok(201)?;
        same("repeated", &once(key).send(&cluster.url(1)).await?.ok(201)?, &brief)?;
        same("repeated with another key", once(&narrow).send(&cluster.url(1)).await?.status, 422)?;
        call(cluster, 0, key, "DELETE", "/v1/keys/2", None).await?.ok(200)?;
        same("of a revoked key", status(cluster, &token, "/v1/jobs").await?, 401)?;
        eventually("the expiry", Duration::from_secs(10), async || {
            let status = status(cluster, &text(&brief, "access_token")?, "/v1/jobs").await?;
            same("status", status, 401)
        })
        .await
    })
    .await;
}

async fn status(cluster: &Cluster, token: &str, target: &str) -> Result<u16> {
    Ok(call(cluster, 2, token, "GET", target, None).await?.status)
}
