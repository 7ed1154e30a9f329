//! Plan changes apply on every node as soon as they are acknowledged, also after owners were killed. API keys are
//! rotated and expire, and days and months follow the time zone of the tenant.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use client::{Call, Client, ClientError};
use serde_json::{Value, json};
use tests::{Cluster, Options, Probe, until};

use crate::stage::{on_shared_nodes, on_three_nodes};

/// Time limit until a killed owner has a successor.
const RESUMED_WITHIN: Duration = Duration::from_secs(20);

async fn put(client: &Client, name: &str, body: &Value) -> Result<Value> {
    let call = Call::put("/v1/plans").segment(name).json(body)?;
    // Without the key, a repeated request would make another version.
    let call = call.idempotency_key(client::new_idempotency_key());
    Ok(client.json(call).await?.body)
}

async fn hire(cluster: &Cluster, body: &Value) -> Result<(String, String)> {
    let call = Call::post("/v1/tenants").json(body)?.idempotency_key(client::new_idempotency_key());
    let made: Value = cluster.admins()?.json(call).await?.body;
    let text =
        |name: &str| Ok::<_, anyhow::Error>(made[name].as_str().context("no text")?.to_owned());
    Ok((text("id")?, text("api_key")?))
}

fn refused<T>(answer: Result<T, ClientError>, status: u16, code: &str) -> Result<()> {
    match answer {
        Err(ClientError::Problem(problem))
            if (problem.status, problem.code.as_str()) == (status, code) =>
        {
            Ok(())
        }
        Err(error) => Err(error).context(format!("instead of {status} {code}")),
        Ok(_) => anyhow::bail!("allowed instead of {status} {code}"),
    }
}

#[tier::faults]
async fn a_plan_is_in_force_everywhere_when_it_is_acknowledged() {
    on_three_nodes(Options::default(), async |cluster| {
        let shipped: Value = cluster.admin(1)?.json(Call::get("/v1/plans/starter")).await?.body;
        ensure!(
            shipped["per_month"] == 10_000 && shipped["unit_price_micros"] == 10_000,
            "{shipped}"
        );

        let made = put(&cluster.admin(0)?, "gold", &json!({"rate": 1000, "per_month": 5})).await?;
        ensure!(made["version"] == 1 && made["burst"].is_null(), "{made}");
        let (id, key) = hire(cluster, &json!({"name": "golden", "plan": "gold"})).await?;
        for node in 0..3 {
            let me: Value = cluster.client_of(node, &key)?.json(Call::get("/v1/me")).await?.body;
            ensure!(me["plan"] == "gold", "node {node}: {me}");
        }
        let owner = cluster.client_of(0, &key)?.usage().await?.meta.owner.context("no owner")?;
        let owner = cluster.index_of(&owner).context("an owner that is no node")?;
        let through = (owner + 1) % 3;
        cluster.kill(owner).await?;
        let admin = cluster.admin(through)?;
        let now = until("a plan without an owner", RESUMED_WITHIN, async || {
            Ok(match put(&admin, "gold", &json!({"rate": 1000, "per_month": 7})).await {
                Ok(plan) => Probe::Done(plan),
                Err(error) => Probe::NotYet(error.to_string()),
            })
        })
        .await?;
        for node in (0..3).filter(|&node| node != owner) {
            let usage = cluster.client_of(node, &key)?.usage().await?.body;
            ensure!(usage.quota_limit == Some(7), "node {node} after {now}: {usage:?}");
            let limits = cluster.client_of(node, &key)?.limits().await?.body.data;
            let month = limits.iter().find(|limit| limit.policy == "per_month");
            ensure!(month.is_some_and(|limit| limit.limit == 7), "node {node}: {limits:?}");
        }
        let stale = Call::put("/v1/plans/gold").json(&json!({}))?;
        let stale = cluster.admin(through)?.json::<Value>(stale.if_match("\"1\"")).await;
        refused(stale, 412, "precondition_failed")?;
        let unknown = Call::put("/v1/tenants").segment(&id).segment("plan");
        let unknown = unknown.json(&json!({"plan": "platinum"}))?;
        refused(cluster.admin(through)?.json::<Value>(unknown).await, 422, "validation")?;
        cluster.restart(owner).await
    })
    .await;
}

/// A tenant whose trial has ended can still read its plan and usage. After the upgrade, every node admits its next
/// request, also nodes that refused it before.
#[tier::api]
async fn a_trial_ends_and_another_plan_is_in_force_at_once() {
    on_shared_nodes(async |cluster| {
        put(&cluster.admin(0)?, "over", &json!({"trial_days": 0})).await?;
        let (id, key) = hire(cluster, &json!({"name": "late", "plan": "over"})).await?;
        let work = || Call::post("/v1/analyze").json(&json!({"texts": ["hello"]}));
        for node in 0..3 {
            let client = cluster.client_of(node, &key)?;
            refused(client.json::<Value>(work()?).await, 403, "trial_expired")?;
            let check = Call::post("/v1/limits/check").json(&json!({}))?;
            refused(client.json::<Value>(check).await, 403, "trial_expired")?;
            let me: Value = client.json(Call::get("/v1/me")).await?.body;
            ensure!(me["plan"] == "over", "{me}");
            let used = client.usage().await?.body;
            ensure!(used.total_calls == 0, "a refusal was metered: {used:?}");
        }
        let upgrade = Call::put("/v1/tenants").segment(&id).segment("plan");
        let _: Value =
            cluster.admin(1)?.json(upgrade.json(&json!({"plan": "starter"}))?).await?.body;
        for node in 0..3 {
            let _: Value = cluster.client_of(node, &key)?.json(work()?).await?.body;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_key_is_rotated_and_ends() {
    on_shared_nodes(async |cluster| {
        let (_, key) = hire(cluster, &json!({"name": "rotating", "plan": "enterprise"})).await?;
        let first = cluster.client_of(0, &key)?;
        let reads = json!({"name": "reader", "scopes": ["keys:write"]});
        let reader: Value = first.json(Call::post("/v1/keys").json(&reads)?).await?.body;
        let reader = reader["api_key"].as_str().context("no key")?;
        let greedy = Call::post("/v1/keys/1/rotate").json(&json!({}))?;
        let greedy = cluster.client_of(1, reader)?.json::<Value>(greedy).await;
        refused(greedy, 403, "scope_missing").context("more scopes by rotation")?;

        let idempotency_key = client::new_idempotency_key();
        let rotate = Call::post("/v1/keys/1/rotate").json(&json!({"overlap_s": 3600}))?;
        let rotate = rotate.idempotency_key(&idempotency_key);
        let new: Value = first.json(rotate.clone()).await?.body;
        let again: Value = cluster.client_of(2, &key)?.json(rotate).await?.body;
        ensure!(new == again, "{new} and {again}");
        let new = new["api_key"].as_str().context("no key")?;
        for node in 0..3 {
            for key in [key.as_str(), new] {
                let _: Value = cluster.client_of(node, key)?.json(Call::get("/v1/me")).await?.body;
            }
        }
        let at_once = Call::post("/v1/keys/1/rotate").json(&json!({"overlap_s": 0}))?;
        let _: Value = cluster.client_of(1, new)?.json(at_once).await?.body;
        for node in 0..3 {
            let old = cluster.client_of(node, &key)?.json::<Value>(Call::get("/v1/me")).await;
            refused(old, 401, "unauthenticated").with_context(|| format!("node {node}"))?;
        }
        a_key_ends_when_it_was_to(cluster, new).await?;
        let past = json!({"name": "late", "expires_at": "2020-01-01T00:00:00Z"});
        let past =
            cluster.client_of(1, new)?.json::<Value>(Call::post("/v1/keys").json(&past)?).await;
        refused(past, 422, "validation")
    })
    .await;
}

async fn a_key_ends_when_it_was_to(cluster: &Cluster, maker: &str) -> Result<()> {
    const LASTS: Duration = Duration::from_secs(2);
    /// Allowed for the difference between shard time and the test's clock, and for the time of a response.
    const SLACK: Duration = Duration::from_secs(1);
    let (began, now) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH)?);
    let end = protocol::Time((now + LASTS).as_millis() as u64).to_string();
    let wanted = Call::post("/v1/keys").json(&json!({"name": "short", "expires_at": end}))?;
    let made: Value = cluster.client_of(0, maker)?.json(wanted).await?.body;
    let key = made["api_key"].as_str().context("no key")?;
    for node in 0..3 {
        let client = cluster.client_of(node, key)?;
        until("the end of a key", LASTS + SLACK, async || {
            let asked = began.elapsed();
            Ok(match client.json::<Value>(Call::get("/v1/me")).await {
                Ok(_) => Probe::NotYet(format!("accepted {asked:?} after it was made")),
                Err(_) => Probe::Done(()),
            })
        })
        .await?;
        let me = client.json::<Value>(Call::get("/v1/me")).await;
        refused(me, 401, "unauthenticated").with_context(|| format!("node {node}"))?;
        ensure!(began.elapsed() + SLACK >= LASTS, "node {node} refused it too early");
    }
    Ok(())
}

#[tier::api]
async fn months_end_with_the_zone() {
    on_shared_nodes(async |cluster| {
        let wrong = json!({"name": "nowhere", "time_zone": "Mars/Base"});
        let wrong = cluster.admin(0)?.json::<Value>(Call::post("/v1/tenants").json(&wrong)?).await;
        refused(wrong, 422, "validation")?;
        // Kiritimati is 14 hours ahead of UTC, all year.
        let wanted =
            json!({"name": "far east", "time_zone": "Pacific/Kiritimati", "plan": "starter"});
        let (_, key) = hire(cluster, &wanted).await?;
        for node in 0..3 {
            let limits = cluster.client_of(node, &key)?.limits().await?.body.data;
            let month =
                limits.iter().find(|limit| limit.policy == "per_month").context("no month")?;
            ensure!(month.reset_at.contains("T10:00:00"), "node {node}: {month:?}");
        }
        Ok(())
    })
    .await;
}
