//! The users, rights, bills and pipelines in the data since 95f610c4.

use anyhow::{Context, Result};
use client::Call;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Request;

use crate::backup::WITHIN;
use crate::stage::{call, eventually, same, text};

const PASSWORD: &str = "a released password 1";

/// Compares the accounts with the fixture, if it has any. The sign-ins add records to the audit.
pub(super) async fn are_whole(cluster: &Cluster, truth: &Value) -> Result<()> {
    let accounts = truth["truth"]["accounts"].as_object().into_iter().flatten();
    // Invoices have had a due date since 1.0.0, the first fixture with teamwork.
    let term = truth["truth"].get("teamwork").map(|_| SignedDuration::from_hours(14 * 24));
    for (tenant, wanted) in accounts.filter(|(_, wanted)| !wanted.is_null()) {
        let key = text(&truth["keys"], tenant)?;
        same(tenant, &account_of(cluster, tenant, &key).await?, wanted)?;
        eventually("the books", WITHIN, async || owes_what_it_owed(cluster, &key, term).await)
            .await?;
    }
    Ok(())
}

/// A credit of the operator has paid the released invoice. The books find no debt and no money in that.
async fn owes_what_it_owed(
    cluster: &Cluster,
    key: &str,
    term: Option<SignedDuration>,
) -> Result<()> {
    let get = async |path: &str| call(cluster, 0, key, "GET", path, None).await?.ok(200);
    let account = get("/v1/account").await?;
    let money = json!([account["collect"], account["open_minor"], account["prepaid_minor"]]);
    same("the account", money, json!([false, 0, 0]))?;
    let invoices = get("/v1/invoices?order=asc").await?["data"].take();
    let first = &invoices[0];
    let settled = json!([first["status"], first["paid_minor"], first["granted_minor"]]);
    same("the released invoice", settled, json!(["paid", 0, first["credit_minor"]]))?;
    let time = |name| text(first, name).ok()?.parse::<Timestamp>().ok();
    let due_at = term.map(|term| time("issued_at").map(|at| at + term).context("not issued"));
    same("its due date", time("due_at"), due_at.transpose()?)?;
    let spent: u64 = column(&invoices, "credit_minor").iter().filter_map(Value::as_u64).sum();
    let credits = get("/v1/credits").await?;
    let given = credits["balance_minor"].as_u64().map(|left| left + spent);
    same("the credit", given, credits["data"][0]["amount_minor"].as_u64())
}

/// The account of a tenant, in the form of the fixture.
async fn account_of(cluster: &Cluster, tenant: &str, key: &str) -> Result<Value> {
    let client = cluster.clients_of(key)?;
    let get = async |path: &str| anyhow::Ok(client.json::<Value>(Call::get(path)).await?.body);
    let list = async |path: &str| anyhow::Ok(get(path).await?["data"].take());

    let restricted = find(&list("/v1/documents").await?, "title", "Restricted")?;
    let access = get(&format!("/v1/documents/{}/access", text(&restricted, "id")?)).await?;
    let pipelines = list("/v1/pipelines").await?;
    same("runs", json!(column(&list("/v1/runs").await?, "status")), json!(["completed"]))?;
    let invoices = list("/v1/invoices").await?;
    // The end of each month since then adds one.
    let first_invoice = items(&invoices).next().context("no invoice")?;
    let mut roles = column(&list("/v1/roles").await?, "name");
    roles.sort_by_key(ToString::to_string);
    let author = find(&list("/v1/users").await?, "name", "author")?;
    sign_in(cluster, tenant, &text(&author, "email")?).await?;
    Ok(json!({
        "sign_in": ["ok"],
        "roles": roles,
        "grants": pairs(&access["grants"], "user", "role"),
        "hold": column(&list("/v1/collections").await?, "legal_hold").contains(&json!(true)),
        "config": get("/v1/config").await?["values"],
        "flag": get("/v1/features").await?["features"]["new-editor"],
        "credits": pairs(&list("/v1/credits").await?, "amount_minor", "reason"),
        "first_invoice": [first_invoice["id"], first_invoice["total"]["amount_minor"]],
        "steps": column(&pipelines[0]["steps"], "name"),
        "consumers": column(&list("/v1/events/consumers").await?, "name"),
    }))
}

async fn sign_in(cluster: &Cluster, tenant: &str, email: &str) -> Result<()> {
    let body = json!({"tenant": tenant, "email": email, "password": PASSWORD}).to_string();
    let session = Request::post("/v1/sessions").json(body).send(&cluster.url(0)).await?.ok(201)?;
    let me = call(cluster, 0, &text(&session, "access_token")?, "GET", "/v1/me", None).await?;
    same("the signed-in user", &me.ok(200)?["user"]["email"], &json!(email))
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn find(list: &Value, field: &str, value: &str) -> Result<Value> {
    let found = items(list).find(|item| item[field] == value);
    found.cloned().with_context(|| format!("no {value} in {list}"))
}

pub(super) fn column(list: &Value, field: &str) -> Vec<Value> {
    items(list).map(|item| item[field].clone()).collect()
}

pub(super) fn pairs(list: &Value, first: &str, second: &str) -> Vec<Value> {
    items(list).map(|item| json!([item[first], item[second]])).collect()
}
