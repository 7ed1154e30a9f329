//! Payments through the signed gateway count once, pay their invoices, and refuse wrong events.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::Sha256;
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::stage::{
    Account, NODES, Profile, account, call, eventually, on_profile, on_shared_nodes,
    on_three_nodes, operator, same, text,
};

mod collection;
mod comparison;
mod facades;
mod kills;
mod meters;
mod pages;
mod reversals;
mod shop;
pub(crate) mod stand_in;
mod stripe;
pub(crate) mod upgrade;
mod year;

const SECRET: &str = "whsec_of_the_tests";
const WEBHOOK: &str = "/v1/payments/webhook";
const WITHIN: Duration = Duration::from_secs(60);

#[tier::faults]
async fn a_hundred_events_in_any_order_through_a_failover_give_one_credit() {
    on_three_nodes(gateway(), async |cluster| {
        let home = account(cluster, "home", json!({})).await?;
        let payment = begin(cluster, &home, order(1234)).await?;
        deliver(cluster, 1, &event(&payment, "expired")).await?.ok(200)?;
        same("status", status(cluster, &home, &payment).await?, "expired".to_owned())?;

        let owner = owner(cluster, &home).await?;
        let (begun, has_begun) = tokio::sync::watch::channel(false);
        let running = &*cluster;
        let copies = stream::iter(0..200).map(async |number: usize| {
            let kinds = ["confirmed", "failed", "confirmed", "expired", "confirmed", "pending"];
            let mut event = event(&payment, kinds[number % kinds.len()]);
            event["event_id"] = json!(format!("event {}", number / 4));
            // The gateway repeats an event at the next node until one has accepted it.
            let node = std::cell::Cell::new(number / 2);
            let receipt = eventually("a receipt", WITHIN, async || {
                deliver(running, node.replace(node.get() + 1) % NODES, &event).await?.ok(200)
            });
            let receipt = receipt.await?;
            begun.send_replace(true);
            anyhow::Ok(usize::from(receipt["applied"] == true))
        });
        let kill = async {
            has_begun.clone().wait_for(|&has_begun| has_begun).await?;
            running.kill(owner).await
        };
        let (applied, ()): (Vec<_>, _) =
            tokio::try_join!(copies.buffer_unordered(24).try_collect(), kill)?;
        // The receipt of the one that counted may have been lost with its node.
        ensure!(applied.iter().sum::<usize>() <= 1, "{applied:?}");

        cluster.restart(owner).await?;
        for kind in ["confirmed", "failed", "expired"] {
            let late = deliver(cluster, owner, &event(&payment, kind)).await?.ok(200)?;
            same("a late event", late, json!({"applied": false}))?;
        }
        same("status", status(cluster, &home, &payment).await?, "confirmed".to_owned())?;
        same("credits", credits(cluster, &home).await?, vec![1234])?;
        cluster.digests().await.map(drop)
    })
    .await;
}

#[tier::api]
async fn a_wrong_event_is_refused_and_changes_nothing() {
    with_gateway(async |cluster| {
        let home = account(cluster, "wrong events", json!({})).await?;
        let payment = begin(cluster, &home, order(500)).await?;
        let right = event(&payment, "confirmed");
        let body = right.to_string();
        let url = cluster.url(0);
        Request::post(WEBHOOK).json(&body).send(&url).await?.problem(401, "unauthenticated")?;
        for hex in [hmac("another secret", &body), hmac(SECRET, "{}"), String::new(), "é".into()] {
            let request =
                Request::post(WEBHOOK).header("X-Webhook-Signature", format!("sha256={hex}"));
            request.json(&body).send(&url).await?.problem(401, "unauthenticated")?;
        }
        for (name, value, status) in [
            ("amount_minor", json!(499), 422),
            ("amount_minor", json!(null), 422),
            ("amount_minor", json!(-500), 422),
            ("status", json!("refunded"), 422),
            ("payment_id", json!("é".repeat(30)), 404),
            ("payment_id", json!(text(&payment, "id")?.replacen('_', "_0", 1)), 404),
        ] {
            let mut wrong = right.clone();
            wrong[name] = value;
            deliver(cluster, 0, &wrong).await?.ok(status).with_context(|| wrong.to_string())?;
        }
        same("status", status(cluster, &home, &payment).await?, "pending".to_owned())?;
        same("credits", credits(cluster, &home).await?, Vec::new())
    })
    .await;
}

#[tier::api]
async fn a_payment_pays_its_invoice_and_a_second_one_becomes_a_credit() {
    with_gateway(async |cluster| {
        let (home, invoice) = debtor(cluster, "debtor", 700).await?;
        let suspend = format!("/v1/tenants/{}/suspend", home.id);
        operator(cluster, 0, "POST", &suspend, None).await?.ok(200)?;
        create(cluster, 0, &home, &order_for(&invoice, 699), "less").await?.ok(422)?;
        let order = order_for(&invoice, 700);
        let first = create(cluster, 0, &home, &order, "first").await?.ok(201)?;
        let second = create(cluster, 0, &home, &order, "second").await?.ok(201)?;
        let page =
            format!("https://pay.example/?payment_id={}&amount_minor=700", text(&first, "id")?);
        same("page", text(&first, "url")?, page)?;
        operator(cluster, 0, "POST", &suspend.replace("suspend", "resume"), None).await?.ok(200)?;

        let other = account(cluster, "other", json!({})).await?;
        let target = format!("/v1/payments/{}", text(&first, "id")?);
        call(cluster, 0, &other.key, "GET", &target, None).await?.problem(404, "not_found")?;
        same(
            "of another tenant",
            &get(cluster, &other, "/v1/payments").await?["data"],
            &json!([]),
        )?;
        create(cluster, 0, &other, &order, "foreign").await?.problem(404, "not_found")?;

        deliver(cluster, 0, &event(&first, "confirmed")).await?.ok(200)?;
        let paid = get(cluster, &home, &format!("/v1/invoices/{invoice}")).await?;
        same("invoice", &paid["status"], &json!("paid"))?;
        same("credits", credits(cluster, &home).await?, Vec::new())?;
        let repeated = create(cluster, 0, &home, &order, "first").await?.ok(201)?;
        same("a repeated request", &repeated["id"], &first["id"])?;
        create(cluster, 0, &home, &order, "third").await?.problem(409, "conflict")?;
        deliver(cluster, 0, &event(&second, "confirmed")).await?.ok(200)?;
        same("credits", credits(cluster, &home).await?, vec![700])
    })
    .await;
}

#[tier::api]
async fn a_tenant_begins_at_most_sixty_payments_in_an_hour() {
    with_gateway(async |cluster| {
        let home = account(cluster, "eager", json!({})).await?;
        for _ in 0..60 {
            begin(cluster, &home, order(1)).await?;
        }
        create(cluster, 0, &home, &order(1), "last").await?.problem(429, "rate_limited").map(drop)
    })
    .await;
}

#[tier::api]
async fn without_a_provider_payments_and_events_are_refused() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "no provider", json!({})).await?;
        let refused =
            create(cluster, 0, &home, &order(500), "one").await?.problem(409, "conflict")?;
        ensure!(text(&refused, "detail")?.contains("payments.provider"), "{refused}");
        deliver(cluster, 1, &json!({})).await?.problem(409, "conflict").map(drop)
    })
    .await;
}

pub(crate) fn gateway() -> Options {
    Options::default()
        .set("payments.provider=signed")
        .set(&format!("payments.webhook_secret={SECRET}"))
        .set("payments.checkout_url=https://pay.example/")
        .set("payments.plans=gold,silver")
}

/// Runs a test on one node with the signed gateway, which other tests use at the same time.
async fn with_gateway(script: impl AsyncFnOnce(&Cluster) -> Result<()>) {
    on_profile(Profile::Public, script).await;
}

/// A tenant with an open invoice of so many cents, and the id of the invoice.
async fn debtor(cluster: &Cluster, name: &str, cents: u64) -> Result<(Account, String)> {
    let plan = json!({"unit_price_micros": cents * 10_000});
    operator(cluster, 0, "PUT", &format!("/v1/plans/{name}"), Some(&plan)).await?.ok(200)?;
    let home = account(cluster, name, json!({"plan": name})).await?;
    scan(cluster, 0, &home, 1).await?;
    let invoice = cluster.admins()?.close_period(&home.id).await?.body;
    same("the invoice", (&*invoice.status, invoice.total.amount_minor), ("open", cents))?;
    Ok((home, invoice.id))
}

async fn scan(cluster: &Cluster, i: usize, home: &Account, documents: usize) -> Result<()> {
    let body = json!({"docs": vec![json!({"content": "It was on time."}); documents]});
    call(cluster, i, &home.key, "POST", "/sentineldf/scan", Some(&body)).await?.ok(200).map(drop)
}

async fn owner(cluster: &Cluster, home: &Account) -> Result<usize> {
    let owner = cluster.clients_of(&home.key)?.usage().await?.meta.owner;
    owner.and_then(|id| cluster.index_of(&id)).context("no owner")
}

fn order(amount_minor: u64) -> Value {
    json!({"amount_minor": amount_minor, "currency": "USD", "order_id": "Café & 1+1=2"})
}

fn order_for(invoice: &str, amount_minor: u64) -> Value {
    let mut order = order(amount_minor);
    order["invoice"] = json!(invoice);
    order
}

async fn create(
    cluster: &Cluster,
    i: usize,
    home: &Account,
    order: &Value,
    idempotency_key: &str,
) -> Result<Response> {
    let request = Request::post("/v1/payments").bearer(&home.key).json(order.to_string());
    request.header("Idempotency-Key", idempotency_key).send(&cluster.url(i)).await
}

async fn begin(cluster: &Cluster, home: &Account, order: Value) -> Result<Value> {
    create(cluster, 0, home, &order, &client::new_idempotency_key()).await?.ok(201)
}

async fn get(cluster: &Cluster, home: &Account, target: &str) -> Result<Value> {
    call(cluster, 0, &home.key, "GET", target, None).await?.ok(200)
}

async fn status(cluster: &Cluster, home: &Account, payment: &Value) -> Result<String> {
    text(&get(cluster, home, &format!("/v1/payments/{}", text(payment, "id")?)).await?, "status")
}

/// The amounts of all credits, in ascending order.
async fn credits(cluster: &Cluster, home: &Account) -> Result<Vec<u64>> {
    let credits = cluster.clients_of(&home.key)?.credits().await?.body;
    let mut amounts: Vec<u64> = credits.data.iter().map(|credit| credit.amount_minor).collect();
    amounts.sort_unstable();
    same("balance", credits.balance_minor, amounts.iter().sum())?;
    Ok(amounts)
}

fn event(payment: &Value, status: &str) -> Value {
    json!({"event_id": "one", "payment_id": payment["id"], "status": status, "amount_minor": payment["amount_minor"]})
}

async fn deliver(cluster: &Cluster, i: usize, event: &Value) -> Result<Response> {
    signed(WEBHOOK, event).send(&cluster.url(i)).await
}

fn signed(path: &str, event: &Value) -> Request {
    let body = event.to_string();
    let signature = format!("sha256={}", hmac(SECRET, &body));
    Request::post(path).header("X-Webhook-Signature", signature).json(body)
}

fn hmac(secret: &str, text: &str) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("any length is a key");
    mac.update(text.as_bytes());
    let mut hex = String::new();
    for byte in mac.finalize().into_bytes() {
        write!(hex, "{byte:02x}").expect("a string takes any text");
    }
    hex
}
