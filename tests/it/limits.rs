//! Limits as clients see them: what responses report, which requests are refused and for how long. Every node must
//! behave the same on every route, also after a node was killed.

mod admission;
mod counted;
mod headers;
mod lane;
mod never;
mod once;
mod policies;
mod refusals;
mod slots;
mod stored;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Response;
use tests::{Cluster, Options, Probe, until};

use crate::stage::{Account, account, call, on_three_nodes};

const CHECK: &str = "/v1/limits/check";
/// All routes that spend limits.
const ROUTES: [&str; 4] = [CHECK, "/v1/scan", "/v1/analyze", "/v1/jobs"];
/// Time limit for changes that are visible a moment later, on a busy host.
const SOON: Duration = Duration::from_secs(20);

#[tier::faults]
async fn limits_are_reported_and_enforced_alike_on_every_node_and_survive_its_loss() {
    // Documents are slow enough that the tests can look at running requests.
    let options = Options::default()
        .set("inference.slots=2")
        .set("inference.delay_ms=10")
        .set("cache.memory_mib=0");
    on_three_nodes(options, async |cluster| {
        headers::every_route_reports_the_remaining_quota(cluster).await.context("headers")?;
        headers::a_node_with_a_quota_batch_reports_the_same(cluster)
            .await
            .context("headers with a quota batch")?;
        headers::more_is_there_before_all_is(cluster).await.context("until there is more")?;
        refusals::a_bucket_admits_when_it_said(cluster).await.context("rates")?;
        refusals::periods_end_with_the_calendar(cluster).await.context("periods")?;
        refusals::size_limits_are_reported(cluster).await.context("sizes")?;
        never::more_than_a_month_has_is_refused_for_good(cluster).await.context("too large")?;
        never::a_limit_of_nothing_admits_nothing(cluster).await.context("nothing")?;
        policies::each_is_explained_refuses_alone_and_spends_nothing(cluster)
            .await
            .context("policies")?;
        policies::keys_of_a_tenant_share_its_rate_and_not_their_own(cluster)
            .await
            .context("two keys")?;
        policies::requests_of_operators_for_a_tenant_spend_nothing(cluster)
            .await
            .context("operators")?;
        policies::in_shadow_mode_none_refuses_and_all_count(cluster).await.context("shadow")?;
        counted::each_decision_counts_once(cluster).await.context("figures of decisions")?;
        counted::quota_batches_are_counted(cluster).await.context("figures of grants")?;
        lane::both_ways_into_a_node_answer_alike(cluster).await.context("two ways")?;
        lane::a_suspension_holds_when_it_is_acknowledged(cluster).await.context("suspension")?;
        once::fifty_at_once_are_one(cluster).await.context("duplicates")?;
        once::a_refusal_for_want_of_money_is_remembered(cluster).await.context("no money")?;
        slots::two_run_and_the_third_is_refused(cluster).await.context("slots")?;
        slots::a_disconnected_client_holds_no_slot_after_the_work(cluster)
            .await
            .context("hanging up")?;
        once::a_unit_of_a_month_is_spent_once_through_a_kill(cluster).await.context("a month")?;
        once::an_operators_key_is_for_one_request(cluster).await.context("operators' keys")?;
        slots::a_live_node_keeps_its_slots_when_the_owner_dies(cluster)
            .await
            .context("slots of a node that lives")?;
        slots::a_killed_node_holds_no_slot(cluster).await.context("slots of a killed node")
    })
    .await;
}

#[tier::faults]
async fn a_used_up_minute_refuses_on_every_node_until_the_reported_time() {
    on_three_nodes(Options::default().patient().with_test_clock(), async |cluster| {
        let minute = refusals::a_minute_is_used_up(cluster).await?;
        refusals::a_new_minute_admits(cluster, &minute).await
    })
    .await;
}

/// Creates a tenant with these limits and no others.
async fn limited_to(cluster: &Cluster, name: &str, limits: Value) -> Result<Account> {
    let mut overrides = json!({"rate": null, "burst": null, "key_rate": null, "key_burst": null, "per_month": null,
        "max_stored_bytes": null});
    let fields = overrides.as_object_mut().context("an object")?;
    fields.extend(limits.as_object().cloned().unwrap_or_default());
    account(cluster, name, json!({"overrides": overrides})).await
}

/// Body of a request with this number of documents. On the limit check it is one unit.
fn work(route: &str, documents: usize) -> Value {
    let contents = (0..documents).map(|i| format!("the delivery of week {i} was on time"));
    let listed = || -> Vec<Value> {
        let document = |(i, content)| json!({"id": format!("d{i}"), "content": content});
        contents.clone().enumerate().map(document).collect()
    };
    match route {
        CHECK => json!({}),
        "/v1/scan" => json!({"docs": listed()}),
        "/v1/analyze" => json!({"texts": contents.collect::<Vec<_>>()}),
        _ => json!({"type": "scan", "documents": listed()}),
    }
}

/// Sends a request with this number of documents through node `i`.
async fn spend(
    cluster: &Cluster,
    i: usize,
    key: &str,
    route: &str,
    documents: usize,
) -> Result<Response> {
    call(cluster, i, key, "POST", route, Some(&work(route, documents))).await
}

/// Checks that the request was admitted, and returns its body.
fn admitted(answer: &Response) -> Result<Value> {
    answer.ok(if answer.status == 202 { 202 } else { 200 })
}

/// Use of a limit: used, reserved and remaining.
type Spent = (u64, u64, u64);

/// Use of every limit by policy, as node `i` reports it.
async fn spent(cluster: &Cluster, i: usize, key: &str) -> Result<BTreeMap<String, Spent>> {
    let listed = call(cluster, i, key, "GET", "/v1/limits", None).await?.ok(200)?;
    let rows = listed["data"].as_array().context("a list")?.iter();
    let figure = |row: &Value, name: &str| row[name].as_u64().with_context(|| format!("{row}"));
    rows.map(|row| {
        let policy = row["policy"].as_str().context("a policy")?.to_owned();
        Ok((policy, (figure(row, "used")?, figure(row, "reserved")?, figure(row, "remaining")?)))
    })
    .collect()
}

/// Use of one limit.
async fn spent_of(cluster: &Cluster, i: usize, key: &str, policy: &str) -> Result<Spent> {
    let all = spent(cluster, i, key).await?;
    all.get(policy).copied().with_context(|| format!("no {policy} in {all:?}"))
}

/// Checks that the response contains "quota" only if a quota for a period is used up.
fn says_quota_of_periods_only(answer: &Response) -> Result<()> {
    let period = answer.status == 429 && answer.json()?["code"] == "quota_exceeded";
    let mut said = answer.text();
    for (name, value) in &answer.headers {
        said.push_str(&format!("\n{name}: {value}"));
    }
    let says = said.to_lowercase().contains("quota");
    ensure!(says == period, "it says quota: {says}; it is of a period: {period}: {said}");
    Ok(())
}

/// Repeats a check until it passes, for at most [`SOON`].
async fn soon(what: &str, mut look: impl AsyncFnMut() -> Result<()>) -> Result<()> {
    Ok(until(what, SOON, async || {
        Ok(match look().await {
            Ok(()) => Probe::Done(()),
            Err(error) => Probe::NotYet(format!("{error:#}")),
        })
    })
    .await?)
}
