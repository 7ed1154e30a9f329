//! Tests the rate limit that the sessions of one user share.

use anyhow::Result;
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Response;

use super::{sign_in, user};
use crate::stage::{NODES, account, call, on_shared_nodes, same};

async fn check(cluster: &Cluster, node: usize, key: &str, body: Value) -> Result<Response> {
    call(cluster, node, key, "POST", "/v1/limits/check", Some(&body)).await
}

#[tier::api]
async fn two_sessions_share_the_rate_of_their_user_while_others_go_on() {
    on_shared_nodes(async |cluster| {
        let limits = json!({"overrides": {"user_rate": 0, "user_burst": 4}});
        let home = account(cluster, "limits its users", limits).await?;
        let analyst = user(cluster, &home, "analyst").await?;
        let sessions = [sign_in(cluster, &analyst).await?, sign_in(cluster, &analyst).await?];
        let mut statuses = Vec::new();
        for turn in 0..6 {
            statuses
                .push(check(cluster, turn % NODES, &sessions[turn % 2], json!({})).await?.status);
        }
        same("statuses", &statuses[..], &[200, 200, 200, 200, 429, 429])?;
        let refused = check(cluster, 0, &sessions[0], json!({})).await?;
        same(
            "policy",
            refused.problem(429, "rate_limited")?["policy"].as_str(),
            Some("user_rate"),
        )?;
        same("header", refused.header("ratelimit-policy"), Some("\"user_rate\";q=0;w=1"))?;

        let colleague = sign_in(cluster, &user(cluster, &home, "colleague").await?).await?;
        let spent =
            check(cluster, 1, &colleague, json!({"policy": "user_rate", "units": 3})).await?;
        same("left to another user", spent.ok(200)?["remaining"].as_u64(), Some(1))?;
        check(cluster, 2, &home.key, json!({"units": 5})).await?.ok(200).map(drop)
    })
    .await;
}

#[tier::api]
async fn the_rate_of_a_user_counts_and_admits_in_shadow_mode() {
    on_shared_nodes(async |cluster| {
        let limits = json!({"user_rate": 0, "user_burst": 1, "shadow": ["user_rate"]});
        let home = account(cluster, "tries a rate", json!({"overrides": limits})).await?;
        let token = sign_in(cluster, &user(cluster, &home, "analyst").await?).await?;
        for node in 0..NODES {
            check(cluster, node, &token, json!({"policy": "user_rate"})).await?.ok(200)?;
        }
        let client = cluster.client_of(0, &token)?;
        let rules = client.explain_limits("/v1/scan", 1).await?.body.rules;
        let own = rules.iter().map(|rule| &rule.limit).filter(|limit| limit.scope == "user");
        let own = own.map(|limit| json!([limit.policy, limit.remaining, limit.shadow]));
        same("limits of the user", own.collect(), json!([["user_rate", 0, true]]))
    })
    .await;
}

#[tier::api]
async fn a_key_cannot_override_the_rate_of_users() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "overrides a rate", json!({})).await?;
        let new = json!({"name": "fast", "overrides": {"user_rate": 100}});
        let refused = call(cluster, 0, &home.key, "POST", "/v1/keys", Some(&new)).await?;
        let problem = refused.problem(422, "validation")?;
        same("pointer", problem["errors"][0]["pointer"].as_str(), Some("/overrides/user_rate"))
    })
    .await;
}
