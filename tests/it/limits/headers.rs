//! Headers of admitted requests: `RateLimit-Policy`, `RateLimit`, and their equivalents for older clients.

use std::collections::BTreeMap;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::Cluster;
use tests::raw::Response;

use super::{CHECK, ROUTES, admitted, limited_to, says_quota_of_periods_only, spend};
use crate::stage::same;

/// An item of a header: a quoted name and its parameters.
pub(super) type Item = (String, BTreeMap<String, String>);

/// Parses the items of a header in the syntax of draft-ietf-httpapi-ratelimit-headers-10.
pub(super) fn items(answer: &Response, header: &str) -> Result<Vec<Item>> {
    let text =
        answer.header(header).with_context(|| format!("no {header}: {:?}", answer.headers))?;
    let item = |item: &str| -> Option<Item> {
        let mut parts = item.trim().split(';');
        let name = parts.next()?.strip_prefix('"')?.strip_suffix('"')?.to_owned();
        let parameter = |part: &str| {
            let (name, value) = part.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        };
        Some((name, parts.map(parameter).collect::<Option<_>>()?))
    };
    let read: Option<Vec<_>> = text.split(',').map(item).collect();
    read.with_context(|| format!("{header} is not in the syntax of the draft: {text}"))
}

/// A parameter that is a number.
pub(super) fn number(item: &Item, name: &str) -> Result<u64> {
    let value = item.1.get(name).and_then(|value| value.parse().ok());
    value.with_context(|| format!("no number {name} in {item:?}"))
}

/// The single item of `RateLimit`: its policy, what is left, and the seconds until more is available. The policy must
/// be listed in `RateLimit-Policy`.
pub(super) fn state(answer: &Response) -> Result<(String, u64, u64)> {
    let policies = items(answer, "ratelimit-policy")?;
    for policy in &policies {
        number(policy, "q")?;
    }
    let states = items(answer, "ratelimit")?;
    let [state] = states.as_slice() else { anyhow::bail!("not one state: {states:?}") };
    ensure!(policies.iter().any(|(name, _)| *name == state.0), "{state:?} is of no {policies:?}");
    older(answer, &policies, state)?;
    Ok((state.0.clone(), number(state, "r")?, number(state, "t")?))
}

/// Checks that the headers for older clients have the same values. They give the reset as seconds since 1970.
fn older(answer: &Response, policies: &[Item], state: &Item) -> Result<()> {
    let reported = |name: &str| {
        let text = answer.header(name).with_context(|| format!("no {name}"))?;
        text.parse::<u64>().with_context(|| format!("{name}: {text}"))
    };
    let policy = policies.iter().find(|policy| policy.0 == state.0).context("no policy")?;
    same("limit", reported("x-ratelimit-limit")?, number(policy, "q")?)?;
    same("remaining", reported("x-ratelimit-remaining")?, number(state, "r")?)?;
    let now_s = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_secs();
    let (at, wanted) = (reported("x-ratelimit-reset")?, now_s + number(state, "t")?);
    // Allows for the time of the response, and for clocks that are read in full seconds.
    ensure!(at.abs_diff(wanted) <= 5, "reset at {at}, not about {wanted}");
    Ok(())
}

/// Sends one request on each of the four routes, each through another node. The policies are those of the tenant, and
/// each request reduces what is left by exactly its cost.
pub(super) async fn every_route_reports_the_remaining_quota(cluster: &Cluster) -> Result<()> {
    // A rate of 0 never refills, so what is left is exact.
    let limits = json!({"rate": 0, "burst": 13, "key_rate": 7, "key_burst": 30, "per_minute": 240,
        "per_day": 5000, "per_month": 900, "concurrency": 40, "budget": 7000});
    let home = limited_to(cluster, "told", limits).await?;
    let wanted = [
        ("rate", 0, Some(1), None),
        ("key_rate", 7, Some(1), None),
        ("per_minute", 240, Some(60), None),
        ("per_day", 5000, Some(86_400), None),
        ("per_month", 900, None, Some("\"documents\"")),
        ("concurrency", 40, None, Some("\"concurrent-requests\"")),
        ("budget", 7000, None, Some("\"cents\"")),
    ];
    let mut left = 13;
    for (n, route) in ROUTES.into_iter().cycle().take(12).enumerate() {
        let node = (n + n / ROUTES.len()) % cluster.len();
        let answer = spend(cluster, node, &home.key, route, 1).await?;
        admitted(&answer).with_context(|| format!("{route} on node {node}"))?;
        let policies = items(&answer, "ratelimit-policy").context(route)?;
        same(route, policies.len(), wanted.len())?;
        for (name, most, window, unit) in wanted {
            let found = policies.iter().find(|policy| policy.0 == name);
            let found = found.with_context(|| format!("{route}: no {name} in {policies:?}"))?;
            same(name, number(found, "q")?, most)?;
            same(name, found.1.get("w").and_then(|w| w.parse().ok()), window)?;
            same(name, found.1.get("qu").map(String::as_str), unit)?;
        }
        left -= 1;
        let (name, now, reset_s) = state(&answer).context(route)?;
        same(route, (name.as_str(), now), ("rate", left))?;
        says_quota_of_periods_only(&answer)?;
        if route == CHECK {
            let body = answer.json()?;
            let said = (body["policy"].as_str(), body["remaining"].as_u64());
            same("the body", said, (Some("rate"), Some(left)))?;
            same("reset_s", body["reset_s"].as_u64(), Some(reset_s))?;
        }
    }
    Ok(())
}

/// The reset is the time until the next request is possible, within a second, and not until the bucket is full.
pub(super) async fn more_is_there_before_all_is(cluster: &Cluster) -> Result<()> {
    for burst in [20, 900] {
        let limits = json!({"rate": 1, "burst": burst});
        let home = limited_to(cluster, "gains", limits).await?;
        for n in 0..10 {
            let answer = spend(cluster, n % cluster.len(), &home.key, CHECK, 1).await?;
            let body = admitted(&answer)?;
            let (name, _, reset_s) = state(&answer)?;
            same("until there is more", (name.as_str(), reset_s), ("rate", 1))?;
            same("the body", body["reset_s"].as_u64(), Some(1))?;
        }
    }
    Ok(())
}

/// A node that holds a quota batch of a limit reports the same limit as the owner.
pub(super) async fn a_node_with_a_quota_batch_reports_the_same(cluster: &Cluster) -> Result<()> {
    for node in 0..cluster.len() {
        let home = limited_to(cluster, "batches", json!({"rate": 0, "burst": 600})).await?;
        let mut before = u64::MAX;
        for n in 0..20 {
            let answer = spend(cluster, node, &home.key, CHECK, 1).await?;
            let body = admitted(&answer).with_context(|| format!("{n} on node {node}"))?;
            let policies = items(&answer, "ratelimit-policy")?;
            let found = policies.iter().find(|policy| policy.0 == "rate").context("no rate")?;
            same("policy", (number(found, "q")?, number(found, "w")?), (0, 1))?;
            let (name, left, _) = state(&answer)?;
            same("state", (name.as_str(), body["remaining"].as_u64()), ("rate", Some(left)))?;
            same("limit", body["limit"].as_u64(), Some(0))?;
            ensure!(left < before && left < 600, "{left} are left after {before}");
            before = left;
        }
    }
    Ok(())
}
