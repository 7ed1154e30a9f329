//! Tests the metrics of limits and of the key cache, summed over all nodes.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use super::{CHECK, admitted, limited_to, soon, spend};
use crate::stage::{Account, NODES, call, same};

const ADMITTED: &str = "skep_limit_decisions_total{outcome=\"admitted\",policy=";
const DENIED: &str = "skep_limit_decisions_total{outcome=\"denied\",policy=";
const REQUESTS: &str = "skep_commands_proposed_total{of=\"request\",origin=\"request\"}";
const QUOTA_OUTSTANDING: &str = "skep_limit_quota_outstanding";

/// All metrics by name, summed over all nodes.
struct Metrics(BTreeMap<String, f64>);

impl Metrics {
    async fn read(cluster: &Cluster) -> Result<Metrics> {
        let mut all = BTreeMap::new();
        for node in 0..NODES {
            let page = Request::get("/metrics").send(&cluster.url(node)).await?.text();
            let lines = page.lines().filter(|line| !line.starts_with('#'));
            for (name, value) in lines.filter_map(|line| line.rsplit_once(' ')) {
                *all.entry(name.to_owned()).or_default() += value.parse::<f64>()?;
            }
        }
        Ok(Metrics(all))
    }

    /// The value of a metric; 0 if it is missing, because a counter appears only after its first increment.
    fn of(&self, name: &str) -> u64 {
        self.0.get(name).map_or(0, |value| *value as u64)
    }

    fn since(&self, before: &Metrics, name: &str) -> u64 {
        self.of(name) - before.of(name)
    }
}

/// Runs a step and compares the increase of the counters.
async fn counts(
    cluster: &Cluster,
    wanted: &[(&str, u64)],
    step: impl AsyncFnOnce() -> Result<()>,
) -> Result<()> {
    let before = Metrics::read(cluster).await?;
    step().await?;
    let after = Metrics::read(cluster).await?;
    for (name, count) in wanted {
        same(name, after.since(&before, name), *count)?;
    }
    Ok(())
}

fn of(outcome: &str, policy: &str) -> String {
    format!("{outcome}\"{policy}\"}}")
}

async fn check(cluster: &Cluster, home: &Account, body: &Value) -> Result<Response> {
    call(cluster, 1, &home.key, "POST", CHECK, Some(body)).await
}

/// Each decision is counted once, whichever node makes it: for the policy that refused the request, or that would have
/// refused it first.
pub(super) async fn each_decision_counts_once(cluster: &Cluster) -> Result<()> {
    // A rate of 0 never refills.
    let home = limited_to(cluster, "counted", json!({"rate": 0, "burst": 5})).await?;
    let (let_in, kept_out) = (of(ADMITTED, "rate"), of(DENIED, "rate"));
    let hits = "skep_rate_limit_hits_total{policy=\"rate\"}";
    counts(cluster, &[(&let_in, 5), (&kept_out, 2), (hits, 2)], async || {
        for number in 0..7 {
            let answer = check(cluster, &home, &json!({})).await?;
            same("status", answer.status, if number < 5 { 200 } else { 429 })?;
        }
        Ok(())
    })
    .await
    .context("a bucket")?;

    let home = limited_to(cluster, "by month", json!({"per_month": 10})).await?;
    let (let_in, kept_out) = (of(ADMITTED, "per_month"), of(DENIED, "per_month"));
    counts(cluster, &[(&let_in, 2), (&kept_out, 1), (REQUESTS, 4)], async || {
        let seven = json!({"units": 7, "policy": "per_month"});
        let idempotency_key =
            Request::post(CHECK).bearer(&home.key).header("idempotency-key", "seven");
        for node in 0..2 {
            // The second time it gets the stored response.
            admitted(
                &idempotency_key.clone().json(seven.to_string()).send(&cluster.url(node)).await?,
            )?;
        }
        admitted(&spend(cluster, 2, &home.key, "/v1/scan", 3).await?)?;
        same("status", check(cluster, &home, &seven).await?.status, 429)
    })
    .await
    .context("a month")?;

    let home = limited_to(cluster, "free", json!({})).await?;
    let let_in = of(ADMITTED, "none");
    counts(cluster, &[(&let_in, 2)], async || {
        admitted(&check(cluster, &home, &json!({})).await?)?;
        admitted(&spend(cluster, 0, &home.key, "/v1/jobs", 1).await?).map(drop)
    })
    .await
    .context("no limit")
}

/// Checks the metrics of the key cache: hits, misses, quota batches and the time of invalidations.
pub(super) async fn quota_batches_are_counted(cluster: &Cluster) -> Result<()> {
    let home = limited_to(cluster, "granted", json!({"rate": 1_000, "burst": 1_000})).await?;
    let before = Metrics::read(cluster).await?;
    for _ in 0..20 {
        admitted(&check(cluster, &home, &json!({})).await?)?;
    }
    let after = Metrics::read(cluster).await?;
    // A lease may end between two requests, and then the node asks the owner again.
    let [hits, misses, local] = [
        "skep_key_cache_hits_total",
        "skep_key_cache_misses_total",
        "skep_limit_local_admissions_total",
    ]
    .map(|name| after.since(&before, name));
    ensure!(misses >= 1 && hits >= 10, "{hits} hits, {misses} misses");
    ensure!((10..=20).contains(&local), "{local} of 20 admitted from quota batches");
    soon("outstanding quota in the metrics", async || {
        admitted(&check(cluster, &home, &json!({})).await?)?;
        let held = Metrics::read(cluster).await?.of(QUOTA_OUTSTANDING);
        ensure!(held > 0, "no quota is outstanding");
        Ok(())
    })
    .await?;
    let invalidations = "skep_invalidation_duration_seconds_count";
    let before = Metrics::read(cluster).await?;
    call(cluster, 2, &home.key, "DELETE", "/v1/keys/1", None).await?.ok(200)?;
    let counted = Metrics::read(cluster).await?.since(&before, invalidations);
    ensure!(counted >= 1, "no invalidation was timed");
    Ok(())
}
