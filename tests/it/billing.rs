//! Meters count all work once, limits and budgets hold to the unit, and invoices explain themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use crate::stage::{Account, account, call, eventually, operator, same, text};

mod books;
mod commands;
mod failover;
mod invoices;
mod meters;
mod searches;
mod site;

const WITHIN: Duration = Duration::from_secs(90);

/// Counts by the name of their meter.
type Counts = BTreeMap<String, u64>;

/// Stores a plan and creates a tenant on it. Both get this name.
async fn tenant_on(cluster: &Cluster, name: &str, plan: Value) -> Result<Account> {
    put_plan(cluster, name, plan).await?;
    account(cluster, name, json!({"plan": name, "time_zone": zone_at_noon()})).await
}

async fn put_plan(cluster: &Cluster, name: &str, plan: Value) -> Result<()> {
    let put = operator(cluster, 0, "PUT", &format!("/v1/plans/{name}"), Some(&plan)).await?;
    ensure!(put.status < 300, "plan {name}: {}", put.text());
    Ok(())
}

/// A time zone in which no day ends during a test.
fn zone_at_noon() -> String {
    let hour = jiff::Timestamp::now().as_second() / 3600 % 24;
    format!("Etc/GMT{:+}", hour - 12)
}

/// The date of the tenants of [`tenant_on`].
fn today() -> Result<jiff::civil::Date> {
    Ok(jiff::Timestamp::now().in_tz(&zone_at_noon())?.date())
}

/// A price without tiers.
fn each(unit_micros: u64) -> Value {
    json!({"tiers": [{"unit_micros": unit_micros}]})
}

/// A request like `POST /v1/scan`. `null` is no body.
fn request(key: &str, line: &str, body: &Value) -> Result<Request> {
    let (method, target) = line.split_once(' ').context("no request line")?;
    let request = Request::new(method, target).bearer(key);
    Ok(if body.is_null() { request } else { request.json(body.to_string()) })
}

/// Sends a request to one node after the other, from `first` on, until one gives a final response.
async fn settle(cluster: &Cluster, first: usize, request: &Request) -> Result<Response> {
    eventually("a final response", WITHIN, async || {
        for node in first..first + cluster.len() {
            match request.send(&cluster.url(node % cluster.len())).await {
                Ok(response) if response.status < 500 => return Ok(response),
                Ok(_) | Err(_) => {}
            }
        }
        bail!("every node has failed")
    })
    .await
}

async fn get(cluster: &Cluster, home: &Account, target: &str) -> Result<Value> {
    settle(cluster, 1, &Request::get(target).bearer(&home.key)).await?.ok(200)
}

/// The meters of the month that are not 0.
async fn meters(cluster: &Cluster, home: &Account) -> Result<Counts> {
    let mut all: Counts =
        serde_json::from_value(get(cluster, home, "/v1/usage").await?["meters"].take())?;
    all.retain(|_, count| *count > 0);
    Ok(all)
}

fn counts(of: &[(&str, u64)]) -> Counts {
    of.iter().map(|&(meter, count)| (meter.to_owned(), count)).collect()
}

/// Closes the running period, with a request that is sent twice.
async fn close(cluster: &Cluster, home: &Account) -> Result<Value> {
    let line = format!("POST /v1/tenants/{}/invoices", home.id);
    let once = request(cluster.admin_key()?, &line, &json!({}))?
        .header("Idempotency-Key", client::new_idempotency_key());
    let invoice = settle(cluster, 0, &once).await?.ok(201)?;
    same("the repeated closing", &settle(cluster, 1, &once).await?.ok(201)?, &invoice)?;
    Ok(invoice)
}

/// The meter, the quantity and the cents of each line.
fn lines(invoice: &Value) -> Result<Vec<(&str, u64, u64)>> {
    let all = invoice["lines"].as_array().with_context(|| format!("no lines: {invoice}"))?;
    let read = all.iter().map(|it| {
        Some((it["meter"].as_str()?, it["quantity"].as_u64()?, it["amount_minor"].as_u64()?))
    });
    read.collect::<Option<_>>().with_context(|| format!("a wrong line: {invoice}"))
}

/// Documents whose texts differ for each `number`, so that none is cached.
fn documents(number: u64, count: u64) -> Value {
    (0..count)
        .map(|n| json!({"id": n.to_string(), "content": format!("text {n} of {number}")}))
        .collect()
}

async fn scan(cluster: &Cluster, home: &Account, number: u64, count: u64) -> Result<()> {
    let body = json!({"docs": documents(number, count)});
    call(cluster, 0, &home.key, "POST", "/v1/scan", Some(&body)).await?.ok(200).map(drop)
}

/// Stores a document in one request, and returns its id.
async fn store_lease(cluster: &Cluster, home: &Account) -> Result<String> {
    let body = json!({"title": "Lease", "text": "A lease. The rent is due on Monday."});
    text(&call(cluster, 0, &home.key, "POST", "/v1/documents", Some(&body)).await?.ok(201)?, "id")
}

fn redline(id: &str, replacement: &str) -> Value {
    let change = json!({"range": {"start": 0, "end": 1}, "replacement": replacement});
    json!({"documents": [{"id": id, "changes": [change]}]})
}

fn measurement(number: u64) -> Value {
    json!({"type": "anomaly", "source": format!("host-{number}"), "data": {"cpu": number}})
}

/// Waits until no job of the tenant runs.
async fn jobs_end(cluster: &Cluster, home: &Account) -> Result<()> {
    eventually("the end of the jobs", WITHIN, async || {
        let jobs = get(cluster, home, "/v1/jobs?limit=100").await?;
        let is_over = |job: &Value| job["status"] == "completed" || job["status"] == "failed";
        ensure!(jobs["data"].as_array().is_some_and(|all| all.iter().all(is_over)), "{jobs}");
        Ok(())
    })
    .await
}
