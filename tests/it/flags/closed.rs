//! Tests that plans and flags close features, also for the work that runs without a request. `rights/guards.rs` has the
//! routes.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Request;

use super::{OFF, ON};
use crate::backup::site::Site;
use crate::stage::{Account, account, call, eventually, on_shared_nodes, operator, same, text};

const WITHIN: Duration = Duration::from_secs(30);

/// A tenant on a plan of its own that closes some features.
async fn without(cluster: &Cluster, features: &[&str]) -> Result<Account> {
    let plan = client::new_idempotency_key();
    let terms = json!({"disabled_features": features});
    let shown = operator(cluster, 0, "PUT", &format!("/v1/plans/{plan}"), Some(&terms)).await?;
    same("the plan", &shown.ok(200)?["disabled_features"], &terms["disabled_features"])?;
    account(cluster, "lacks features", json!({"plan": plan})).await
}

async fn post(cluster: &Cluster, home: &Account, target: &str, body: &Value) -> Result<u16> {
    Ok(call(cluster, 0, &home.key, "POST", target, Some(body)).await?.status)
}

fn job(kind: &str) -> Value {
    let content = json!({"type": "anomaly", "source": "db", "data": {"cpu": 1}}).to_string();
    json!({"type": kind, "documents": [{"id": "a", "content": content}]})
}

#[tier::api]
async fn a_flag_overrides_the_plan_in_both_directions() {
    on_shared_nodes(async |cluster| {
        let home = without(cluster, &["jobs"]).await?;
        let statuses = async || {
            let document = post(cluster, &home, "/v1/documents", &json!({"text": "a"})).await?;
            anyhow::Ok([post(cluster, &home, "/v1/jobs", &job("scan")).await?, document])
        };
        same("by the plan", statuses().await?, [402, 201])?;
        cluster.admins()?.put_tenant_flag(&home.id, "jobs", ON, None).await?;
        cluster.admins()?.put_tenant_flag(&home.id, "documents", OFF, None).await?;
        same("by the flags", statuses().await?, [202, 402])
    })
    .await;
}

#[tier::api]
async fn an_operator_works_in_a_closed_feature() {
    on_shared_nodes(async |cluster| {
        let home = without(cluster, &["jobs", "analyses"]).await?;
        let request = Request::post("/v1/jobs").bearer(cluster.admin_key()?);
        let request = request.header("X-Tenant-Id", &home.id).json(job("analyze").to_string());
        request.send(&cluster.url(2)).await?.ok(202).map(drop)
    })
    .await;
}

#[tier::api]
async fn a_job_cannot_do_the_work_of_a_closed_feature() {
    let site = Site::start().await.unwrap();
    on_shared_nodes(async |cluster| {
        let home = without(cluster, &["extract", "analyses", "webhooks"]).await?;
        let mut calls_back = job("scan");
        calls_back["callback_url"] = site.url("/callback").into();
        let extract =
            json!({"type": "extract", "documents": [{"id": "a", "content": site.url("/")}]});
        for job in [job("analyze"), extract, calls_back] {
            let schedule = json!({"every_s": 3600, "job": job});
            same(&job.to_string(), post(cluster, &home, "/v1/jobs", &job).await?, 402)?;
            same("its schedule", post(cluster, &home, "/v1/schedules", &schedule).await?, 402)?;
        }
        same("a scan", post(cluster, &home, "/v1/jobs", &job("scan")).await?, 202)
    })
    .await;
}

#[tier::api]
async fn a_schedule_submits_no_job_while_its_feature_is_closed() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "has a schedule", json!({})).await?;
        let new = json!({"every_s": 1, "job": job("analyze")});
        let made = call(cluster, 0, &home.key, "POST", "/v1/schedules", Some(&new)).await?;
        let schedule = format!("/v1/schedules/{}", text(&made.ok(201)?, "id")?);
        let last_run = async |member: &str, wanted: &str| {
            let target = format!("{schedule}/runs?order=desc&limit=1");
            let runs = call(cluster, 0, &home.key, "GET", &target, None).await?.ok(200)?;
            same(member, runs["data"][0][member].as_str(), Some(wanted))
        };
        cluster.admins()?.put_tenant_flag(&home.id, "analyses", OFF, None).await?;
        let error = "the feature analyses is closed to this tenant";
        eventually("a refused run", WITHIN, async || last_run("error", error).await).await?;
        same(
            "trigger",
            post(cluster, &home, &format!("{schedule}/trigger"), &json!({})).await?,
            402,
        )?;
        cluster.admins()?.delete_tenant_flag(&home.id, "analyses").await?;
        eventually("a job", WITHIN, async || last_run("status", "submitted").await).await?;
        call(cluster, 0, &home.key, "DELETE", &schedule, None).await?.ok(200).map(drop)
    })
    .await;
}

#[tier::api]
async fn a_watch_fetches_nothing_while_a_feature_that_it_needs_is_closed() {
    let site = Site::start().await.unwrap();
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "has a watch", json!({})).await?;
        let new =
            json!({"url": site.url("/page"), "every_s": 3600, "callback_url": site.url("/to")});
        let made = call(cluster, 0, &home.key, "POST", "/v1/watches", Some(&new)).await?;
        let watch = format!("/v1/watches/{}", text(&made.ok(201)?, "id")?);
        let shows = async |wanted: Value| {
            let shown = call(cluster, 0, &home.key, "GET", &watch, None).await?.ok(200)?;
            same("checks and error", json!([shown["checks"], shown["error"]]), wanted)
        };
        eventually("a check", WITHIN, async || shows(json!([1, null])).await).await?;
        cluster.admins()?.put_tenant_flag(&home.id, "webhooks", OFF, None).await?;
        // A resumed watch checks at once.
        for step in ["pause", "resume"] {
            same(step, post(cluster, &home, &format!("{watch}/{step}"), &json!({})).await?, 200)?;
        }
        let error = "the feature webhooks is closed to this tenant";
        eventually("a refusal", WITHIN, async || shows(json!([2, error])).await).await?;
        same("fetches", site.requests("/page"), 1)
    })
    .await;
}
