//! Callers: operator keys with rights, `whoami`, and when an API key was last used. `bad_input` sends a request of every
//! kind of caller to every route.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options, Probe, until};

use crate::stage::{
    account, call, on_nodes, on_shared_nodes, on_three_nodes, operator, same, text,
};

mod monitor;

const KEYS: &str = "/admin/v1/keys";
/// A node reports the first use of a key within a second, and the shard may need a new owner.
const REPORTED_WITHIN: Duration = Duration::from_secs(20);

#[tier::api]
async fn every_node_tells_who_calls() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "caller", json!({})).await?;
        for i in 0..cluster.len() {
            let me = operator(cluster, i, "GET", "/v1/whoami", None).await?.ok(200)?;
            let wanted = json!({"kind": "operator", "key_id": 1, "name": "first", "rights": ["all"],
                "expires_at": null});
            same("the operator", me, wanted)?;
            let me = call(cluster, i, &home.key, "GET", "/v1/whoami", None).await?.ok(200)?;
            same("kind", (&me["kind"], &me["key_id"]), (&json!("api_key"), &json!(1)))?;
            same("tenant", &me["tenant"], &json!({"id": home.id, "name": "caller"}))?;
            same("scopes", me["scopes"].as_array().map(Vec::len), Some(7))?;
        }
        Ok(())
    })
    .await;
}

/// Makes an operator key through node `i`: its number and its text.
async fn make(cluster: &Cluster, i: usize, body: Value) -> Result<(u64, String)> {
    let made = operator(cluster, i, "POST", KEYS, Some(&body)).await?.ok(201)?;
    Ok((made["key_id"].as_u64().context("a key_id")?, text(&made, "api_key")?))
}

#[tier::api]
async fn keys_do_what_their_rights_allow_until_they_are_revoked() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "helped", json!({})).await?;
        let plan = json!({"rate": 5});
        let key = json!({"name": "more", "rights": ["all"]});
        let calls = [
            ("GET", "/v1/tenants", None, "read"),
            ("GET", KEYS, None, "read"),
            ("GET", "/v1/jobs", None, "read"),
            ("PUT", "/v1/plans/rights", Some(&plan), "tenants"),
            ("POST", "/v1/keys/create?name=helped", None, "tenants"),
            ("POST", "/admin/v1/join-tokens", None, "cluster"),
            ("POST", KEYS, Some(&key), "all"),
        ];
        for (i, rights) in
            [&["read"][..], &["tenants"], &["cluster"], &["all"]].into_iter().enumerate()
        {
            let node = i % cluster.len();
            let (id, key) = make(cluster, node, json!({"name": "some", "rights": rights})).await?;
            let shown =
                call(cluster, node, &key, "GET", &format!("{KEYS}/{id}"), None).await?.ok(200)?;
            ensure!(shown.get("api_key").is_none(), "a key is shown once only: {shown}");
            for (n, (method, target, body, right)) in calls.into_iter().enumerate() {
                let request =
                    Request::new(method, target).bearer(&key).header("X-Tenant-Id", &home.id);
                let request = match body {
                    Some(body) => request.json(body.to_string()),
                    None => request,
                };
                let answer = request.send(&cluster.url(n % cluster.len())).await?;
                let claim = format!("{rights:?}: {method} {target}");
                if right == "read" || rights.contains(&right) || rights.contains(&"all") {
                    ensure!(answer.status < 300, "{claim}: {} {}", answer.status, answer.text());
                } else {
                    let detail =
                        text(&answer.problem(403, "scope_missing").context(claim)?, "detail")?;
                    ensure!(detail.contains(right), "{detail:?} does not name {right}");
                }
            }
            operator(cluster, 2, "DELETE", &format!("{KEYS}/{id}"), None).await?.ok(200)?;
            for i in 0..cluster.len() {
                let late = call(cluster, i, &key, "GET", "/v1/whoami", None).await?;
                late.problem(401, "unauthenticated").context("a revoked key")?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn operators_must_name_the_tenant_whose_keys_they_list() {
    on_shared_nodes(async |cluster| {
        let made = operator(cluster, 0, "GET", "/v1/keys?limit=1000", None).await?;
        made.problem(400, "malformed").map(drop)
    })
    .await;
}

#[tier::faults]
async fn the_last_operator_key_cannot_be_revoked() {
    on_nodes(1, Options::default(), async |cluster| {
        make(cluster, 0, json!({"name": "more", "rights": ["all"]})).await?;
        let listed = operator(cluster, 0, "GET", KEYS, None).await?.ok(200)?;
        let others =
            listed["data"].as_array().into_iter().flatten().filter(|key| key["key_id"] != 1);
        for key in others {
            let target = format!("{KEYS}/{}", key["key_id"]);
            operator(cluster, 0, "DELETE", &target, None).await?.ok(200)?;
            operator(cluster, 0, "GET", &target, None).await?.problem(404, "not_found")?;
        }
        operator(cluster, 0, "DELETE", &format!("{KEYS}/1"), None)
            .await?
            .problem(409, "conflict")
            .map(drop)
    })
    .await;
}

#[tier::api]
async fn keys_with_wrong_rights_or_a_past_expiry_are_refused() {
    on_shared_nodes(async |cluster| {
        for (body, pointer) in [
            (json!({"name": "none"}), "/rights"),
            (json!({"name": "none", "rights": []}), "/rights"),
            (json!({"name": "none", "rights": ["write"]}), "/rights/0"),
            (
                json!({"name": "none", "rights": ["all"], "expires_at": "2020-01-01T00:00:00Z"}),
                "/expires_at",
            ),
        ] {
            let refused = operator(cluster, 0, "POST", KEYS, Some(&body)).await?;
            let problem = refused.problem(422, "validation")?;
            same("the mistake", problem["errors"][0]["pointer"].as_str(), Some(pointer))?;
        }
        Ok(())
    })
    .await;
}

/// A node that was suspended during a revocation asks a majority before it accepts the key again.
#[tier::faults(default)]
async fn a_frozen_node_rejects_a_revoked_key() {
    on_three_nodes(Options::default(), async |cluster| {
        let view = cluster.admin(0)?.cluster().await?.body;
        let meta = view.shards.iter().find(|shard| shard.id == "0").context("no meta group")?;
        let leader = meta.leader.as_deref().and_then(|leader| cluster.index_of(leader));
        let leader = leader.context("the meta group has no leader")?;
        let frozen = (leader + 1) % cluster.len();
        let (id, key) = make(cluster, leader, json!({"name": "brief", "rights": ["read"]})).await?;
        call(cluster, frozen, &key, "GET", "/v1/tenants", None).await?.ok(200)?;
        cluster.launcher().freeze(frozen);
        let revoked = operator(cluster, leader, "DELETE", &format!("{KEYS}/{id}"), None).await;
        cluster.launcher().thaw(frozen);
        revoked?.ok(200)?;
        let late = call(cluster, frozen, &key, "GET", "/v1/tenants", None).await?;
        late.problem(401, "unauthenticated").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_repeated_call_shows_the_same_key() {
    on_shared_nodes(async |cluster| {
        let mut shown = Vec::new();
        for i in 0..cluster.len() {
            let request = Request::post(KEYS).json(r#"{"name":"once","rights":["read"]}"#);
            let request =
                request.bearer(cluster.admin_key()?).header("Idempotency-Key", "operator-key");
            shown.push(request.send(&cluster.url(i)).await?.ok(201)?);
        }
        ensure!(shown.iter().all(|key| *key == shown[0]), "several keys: {shown:?}");
        let key = text(&shown[0], "api_key")?;
        let me = call(cluster, 1, &key, "GET", "/v1/whoami", None).await?.ok(200)?;
        same("name", text(&me, "name")?, "once".to_owned())
    })
    .await;
}

/// The owner knows from reports of the nodes when a key was last used, and its successor knows it too.
#[tier::faults]
async fn the_last_use_of_a_key_is_replicated() {
    on_three_nodes(Options::default(), async |cluster| {
        let home = &account(cluster, "home", json!({})).await?;
        let body = json!({"name": "seen", "scopes": ["usage:read"]});
        let made = call(cluster, 0, &home.key, "POST", "/v1/keys", Some(&body)).await?.ok(201)?;
        same("a key that was not used", &made["last_used_at"], &Value::Null)?;
        let target = format!("/v1/keys/{}", made["key_id"]);
        let key = text(&made, "api_key")?;
        let began = base::clock::wall().to_minute().to_string();
        call(cluster, 1, &key, "GET", "/v1/usage", None).await?.ok(200)?;
        let mut owner = None;
        let seen = until("the last use", REPORTED_WITHIN, async || {
            let answer = call(cluster, 2, &home.key, "GET", &target, None).await;
            let Ok(answer) = answer else { return Ok(Probe::NotYet("no answer".to_owned())) };
            owner = answer.header("skep-owner").map(str::to_owned);
            let shown = answer.ok(200).unwrap_or_default();
            Ok(match shown["last_used_at"].as_str() {
                Some(at) => Probe::Done(at.to_owned()),
                None => Probe::NotYet(shown.to_string()),
            })
        })
        .await?;
        ensure!(seen >= began, "last used at {seen}, but after {began}");
        let owner = cluster.index_of(&owner.context("no owner")?).context("an unknown owner")?;
        cluster.kill(owner).await?;
        let survivor = (owner + 1) % cluster.len();
        let after = until("the next owner", REPORTED_WITHIN, async || {
            let answer = call(cluster, survivor, &home.key, "GET", &target, None).await;
            Ok(match answer.and_then(|answer| answer.ok(200)) {
                Ok(shown) => Probe::Done(shown),
                Err(error) => Probe::NotYet(format!("{error:#}")),
            })
        })
        .await?;
        same("after the owner was killed", after["last_used_at"].as_str(), Some(seen.as_str()))?;
        // The meta group may have lost its leader too; operators go on after its election.
        until("an operator", REPORTED_WITHIN, async || {
            let answer = operator(cluster, survivor, "GET", KEYS, None).await;
            Ok(match answer.and_then(|answer| answer.ok(200)) {
                Ok(_) => Probe::Done(()),
                Err(error) => Probe::NotYet(format!("{error:#}")),
            })
        })
        .await?;
        Ok(())
    })
    .await;
}
