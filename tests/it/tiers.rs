//! Tests the means of the other tests: the selection of tiers, the shared nodes, the test clock and the verdicts of CI.

use std::process::Output;
use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tests::tree::root;
use tests::{Cluster, Options};
use tokio::process::Command;

use crate::stage::{NODES, account, call, on_three_nodes, operator, same, shared_nodes, text};

/// A quick test on the shared nodes.
const ON_SHARED_NODES: &str =
    "api::tiers::a_test_on_the_shared_nodes_has_its_own_tenant_and_stops_none";

/// Runs this test program with a `skep` that ends at once.
async fn run_tests(arguments: &[&str]) -> Result<Output> {
    let mut program = Command::new(std::env::current_exe()?);
    Ok(program.args(arguments).env("SKEP_BIN", "/bin/false").output().await?)
}

async fn listed(arguments: &[&str]) -> Result<Vec<String>> {
    let output = run_tests(&[&["--list"], arguments].concat()).await?;
    let names =
        str::from_utf8(&output.stdout)?.lines().filter_map(|line| line.strip_suffix(": test"));
    Ok(names.map(str::to_owned).collect())
}

#[tier::api]
async fn the_default_tests_and_the_tiers_of_ci_are_all_tests_once() -> Result<()> {
    let mut run = listed(&[]).await?;
    same("default faults", run.iter().filter(|name| !name.starts_with("api::")).count(), 10)?;
    run.extend(listed(&["--ignored", "faults::"]).await?);
    for tier in ["programs::", "models::", "browser::"] {
        run.extend(listed(&[tier]).await?);
    }
    let mut all = listed(&["--include-ignored"]).await?;
    run.sort();
    all.sort();
    same("tests", run, all)?;
    same("by name", listed(&["--exact", ON_SHARED_NODES]).await?, vec![ON_SHARED_NODES.to_owned()])
}

#[tier::api]
async fn a_run_fails_with_the_cause_if_the_shared_nodes_do_not_start() -> Result<()> {
    let output = run_tests(&["--exact", ON_SHARED_NODES]).await?;
    let report = String::from_utf8(output.stdout)?;
    ensure!(!output.status.success() && report.contains("0 passed; 1 failed"), "{report}");
    ensure!(report.contains("the shared nodes did not start: node 0"), "{report}");
    Ok(())
}

#[tier::api]
async fn a_test_on_the_shared_nodes_has_its_own_tenant_and_stops_none() -> Result<()> {
    let one = shared_nodes().await?;
    let other = shared_nodes().await?;
    same("the node", one.pid(0), other.pid(0))?;
    ensure!(one.tenant()?.id != other.tenant()?.id, "two tests have one tenant");
    ensure!(one.kill(0).await.is_err() && one.stop_all().await.is_err(), "a node was stopped");
    one.check_alive()
}

#[tier::faults]
async fn a_new_cluster_keeps_its_leaders_also_when_its_clock_advances() {
    on_three_nodes(Options::default().with_test_clock(), async |cluster| {
        let at_start = owners(cluster, 0).await?;
        let home = account(cluster, "early", json!({})).await?;
        cluster.advance_clock(Duration::from_hours(3))?;
        for node in 0..NODES {
            let body = json!({"name": "late"});
            let key =
                call(cluster, node, &home.key, "POST", "/v1/keys", Some(&body)).await?.ok(201)?;
            let ahead =
                text(&key, "created_at")?.parse::<Timestamp>()?.duration_since(Timestamp::now());
            let error = (ahead - SignedDuration::from_hours(3)).abs();
            ensure!(error < SignedDuration::from_mins(1), "node {node} is {ahead} ahead");
            same("the owners", &owners(cluster, node).await?, &at_start)?;
        }
        cluster.kill(1).await?;
        ensure!(cluster.share().await.is_err(), "a test got nodes of which one has ended");
        Ok(())
    })
    .await;
}

/// The leader of each group as a node sees it. Fails unless it is the preferred one.
async fn owners(cluster: &Cluster, node: usize) -> Result<Vec<Value>> {
    let view = operator(cluster, node, "GET", "/admin/v1/cluster", None).await?.ok(200)?;
    let mut owners = Vec::new();
    for shard in view["shards"].as_array().into_iter().flatten() {
        same("the leader", &shard["leader"], &shard["preferred_leader"])?;
        owners.push(shard["leader"].clone());
    }
    same("groups", owners.len(), cluster.shards() + 1).map(|()| owners)
}

#[tier::api]
async fn ci_goes_on_after_a_failed_tier_and_fails_at_its_end() -> Result<()> {
    for (middle, code, verdict) in [("true", 0, "passed"), ("false", 1, "FAILED")] {
        let script = format!(
            "set -euo pipefail; source .ci/tiers; selected=(first second); check() {{ {middle}; true; }}
            tier first check; tier unselected false; tier second true; summary"
        );
        let output =
            Command::new("bash").args(["-c", &script]).current_dir(root()).output().await?;
        let report = String::from_utf8(output.stdout)?;
        same(&report, output.status.code(), Some(code))?;
        let summary = report.rsplit_once("s in all\n").map_or("", |(_, summary)| summary);
        let verdicts = summary.lines().take(2).filter_map(|line| line.rsplit(' ').next());
        same(&report, verdicts.collect(), vec![verdict, "passed"])?;
    }
    Ok(())
}

#[tier::api]
async fn the_complete_run_fails_on_a_skip_that_is_not_listed() -> Result<()> {
    const LIST: &str = ".ci/allowed-skips.txt";
    for (list, what, code) in [("", "OCR", 0), (LIST, "OCR", 1), (LIST, "advisories", 0)] {
        let script = format!(
            "set -euo pipefail; source .ci/tiers; selected=(one); allowed_skips={list}
            tier one echo 'test a ... SKIPPED: {what}: a reason'; summary"
        );
        let output =
            Command::new("bash").args(["-c", &script]).current_dir(root()).output().await?;
        let report = String::from_utf8(output.stdout)?;
        same(&report, output.status.code(), Some(code))?;
        ensure!(report.contains(&format!(": {what}: a reason\n\n== ")), "{report}");
    }
    Ok(())
}
