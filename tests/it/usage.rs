//! Usage by day adds up to the usage of the month on every node, also after the owner was killed, and shows nothing of
//! other tenants.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::jobs::NewJob;
use client::new_idempotency_key;
use client::scan::Document;
use serde_json::{Value, json};
use tests::{Cluster, Options, Probe, until};

use crate::stage::{Account, account, call, on_shared_nodes, on_three_nodes, same, text};

const JOB_WITHIN: Duration = Duration::from_secs(60);
/// An owner is replaced within seconds; a busy host takes longer.
const OWNED_WITHIN: Duration = Duration::from_secs(20);
/// Refused requests are counted when their audit records are written.
const REFUSED_WITHIN: Duration = Duration::from_secs(5);
/// Figures of a day, and those of the month that they add up to.
const FIGURES: [(&str, &str); 4] = [
    ("calls", "total_calls"),
    ("documents", "documents_scanned"),
    ("cached", "documents_cached"),
    ("tokens", "tokens_processed"),
];

#[tier::api]
async fn days_add_up_to_the_month_on_every_node() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "by day", json!({})).await?;
        use_two_keys(cluster, home).await?;
        for node in 0..3 {
            adds_up(cluster, node, home).await.with_context(|| format!("node {node}"))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn days_show_nothing_of_another_tenant() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "has days", json!({})).await?;
        let other = &account(cluster, "has no days", json!({})).await?;
        use_two_keys(cluster, home).await?;
        for node in 0..3 {
            let nothing = days(cluster, node, other, "").await?;
            same("days of another tenant", &nothing["data"], &json!([]))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn days_are_divided_by_key_and_by_route() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "divided days", json!({})).await?;
        let second_id = use_two_keys(cluster, home).await?;
        let by_key = days(cluster, 0, home, "?by=key").await?;
        let of_second = rows(&by_key)?.iter().filter(|row| row["key_id"] == second_id);
        same("documents of the job", sum(of_second, "documents"), 5)?;
        let by_route = days(cluster, 1, home, "?by=route").await?;
        let of_scans = rows(&by_route)?.iter().filter(|row| row["route"] == "scan");
        same("documents of scans", sum(of_scans, "documents"), 6)
    })
    .await;
}

/// Scans six documents with the first key, and five in a job with a second key. Returns the id of the second key.
async fn use_two_keys(cluster: &Cluster, home: &Account) -> Result<Value> {
    let second = json!({"name": "second"});
    let second = call(cluster, 1, &home.key, "POST", "/v1/keys", Some(&second)).await?.ok(201)?;
    for node in 0..3 {
        scan(cluster, node, &home.key, 2).await?;
    }
    run_a_job(cluster, &text(&second, "api_key")?, 5).await?;
    Ok(second["key_id"].clone())
}

async fn scan(cluster: &Cluster, node: usize, key: &str, documents: usize) -> Result<()> {
    let document = |n| json!({"id": format!("{n}"), "content": format!("document {n} of {node}")});
    let body = json!({"docs": (0..documents).map(document).collect::<Vec<_>>()});
    call(cluster, node, key, "POST", "/v1/scan", Some(&body)).await?.ok(200)?;
    Ok(())
}

async fn run_a_job(cluster: &Cluster, key: &str, documents: usize) -> Result<()> {
    let document = |n| Document::new(format!("{n}"), format!("document {n} of a job"));
    let client = cluster.clients_of(key)?;
    let job = NewJob::scan((0..documents).map(document).collect());
    let job = client.submit_job(&job, &new_idempotency_key()).await?.body.id;
    until("the end of the job", JOB_WITHIN, async || {
        let job = client.job(&job).await?.body;
        Ok(if job.is_over() { Probe::Done(()) } else { Probe::NotYet(job.status) })
    })
    .await?;
    Ok(())
}

async fn days(cluster: &Cluster, node: usize, of: &Account, query: &str) -> Result<Value> {
    call(cluster, node, &of.key, "GET", &format!("/v1/usage/days{query}"), None).await?.ok(200)
}

fn rows(days: &Value) -> Result<&Vec<Value>> {
    days["data"].as_array().with_context(|| format!("no rows: {days}"))
}

fn sum<'r>(rows: impl Iterator<Item = &'r Value>, figure: &str) -> u64 {
    rows.filter_map(|row| row[figure].as_u64()).sum()
}

/// Compares the days in every division with the month.
async fn adds_up(cluster: &Cluster, node: usize, of: &Account) -> Result<()> {
    let month = call(cluster, node, &of.key, "GET", "/v1/usage", None).await?.ok(200)?;
    ensure!(month["total_calls"].as_u64() > Some(0), "nothing was used: {month}");
    for query in ["", "?by=key", "?by=route"] {
        let days = days(cluster, node, of, query).await?;
        let rows = rows(&days)?;
        for (figure, of_month) in FIGURES {
            let wanted = month[of_month].as_u64().with_context(|| format!("no {of_month}"))?;
            same(&format!("{figure} {query}"), sum(rows.iter(), figure), wanted)?;
        }
        let cents = sum(rows.iter(), "cost_micros").div_ceil(10_000);
        same("cost", Some(cents), month["cost"]["amount_minor"].as_u64())?;
    }
    Ok(())
}

#[tier::api]
async fn a_named_month_has_only_its_own_days() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "by month", json!({})).await?;
        use_two_keys(cluster, home).await?;
        let earlier = days(cluster, 2, home, "?month=2020-02").await?;
        same(
            "an earlier month",
            (&earlier["month"], &earlier["data"]),
            (&json!("2020-02"), &json!([])),
        )?;
        let current = days(cluster, 0, home, "").await?;
        let named = days(cluster, 1, home, &format!("?month={}", text(&current, "month")?)).await?;
        same("the current month by its name", &named, &current)
    })
    .await;
}

#[tier::api]
async fn a_wrong_query_is_refused() {
    on_shared_nodes(async |cluster| {
        let home = &account(cluster, "wrong days", json!({})).await?;
        for (wrong, pointer) in [
            ("month=2026-13", "?month"),
            ("month=2026-1", "?month"),
            ("month=", "?month"),
            ("month=1969-12", "?month"),
            ("by=day", "?by"),
            ("by=", "?by"),
            ("period=ytd", "?period"),
        ] {
            let target = format!("/v1/usage/days?{wrong}");
            let refused = call(cluster, 0, &home.key, "GET", &target, None).await?;
            let refused = refused.problem(400, "malformed")?;
            same(wrong, refused["errors"][0]["pointer"].as_str(), Some(pointer))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn refused_requests_are_counted() {
    on_shared_nodes(async |cluster| {
        let small =
            account(cluster, "refused days", json!({"overrides": {"per_month": 1}})).await?;
        scan(cluster, 0, &small.key, 1).await?;
        let body = json!({"docs": [{"id": "a", "content": "one too many"}]});
        for node in 0..3 {
            let refused = call(cluster, node, &small.key, "POST", "/v1/scan", Some(&body)).await?;
            refused.problem(429, "quota_exceeded")?;
        }
        until("the count of refused requests", REFUSED_WITHIN, async || {
            let days = match days(cluster, 1, &small, "?by=route").await {
                Ok(days) => days,
                Err(error) => return Ok(Probe::NotYet(error.to_string())),
            };
            let row = &days["data"][0];
            let is_counted = (&row["calls"], &row["refused"]) == (&json!(1), &json!(3));
            Ok(if is_counted { Probe::Done(()) } else { Probe::NotYet(days.to_string()) })
        })
        .await?;
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn usage_by_day_survives_the_owner() {
    on_three_nodes(Options::default(), async |cluster| {
        let home = &account(cluster, "by day", json!({})).await?;
        use_two_keys(cluster, home).await?;
        let owner = cluster.clients_of(&home.key)?.usage().await?.meta.owner.context("no owner")?;
        let owner = cluster.index_of(&owner).context("an owner that is no node")?;
        cluster.kill(owner).await?;
        let survivor = (owner + 1) % cluster.len();
        until("a scan without the owner", OWNED_WITHIN, async || {
            Ok(match scan(cluster, survivor, &home.key, 3).await {
                Ok(()) => Probe::Done(()),
                Err(error) => Probe::NotYet(format!("{error:#}")),
            })
        })
        .await?;
        adds_up(cluster, survivor, home).await.context("without the owner")?;
        cluster.restart(owner).await?;
        cluster.digests().await.context("digests after the restart")?;
        adds_up(cluster, owner, home).await.context("after the restart")
    })
    .await;
}
