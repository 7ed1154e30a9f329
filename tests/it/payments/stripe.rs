//! Checkout sessions, meter events and webhooks, with a stand-in for Stripe, its library and its `OpenAPI` document.

use std::collections::BTreeSet;

use tokio::process::Command;

use super::stand_in::{API_KEY, Fault, StandIn};
use super::*;
use crate::backup;
use crate::python_client::succeeded;
use crate::stage::{Shared, on_nodes, skipped};

/// Names a Python with `stripe` and `jsonschema`.
const PYTHON: &str = "SKEP_CLIENTS_PYTHON";
/// Names the file with the `OpenAPI` document of Stripe.
const DOCUMENT: &str = "SKEP_STRIPE_OPENAPI";
const SIGN: &str = "
import json, sys, time
from stripe import WebhookSignature
for body, secret, age_s in json.loads(sys.argv[1]):
    print(WebhookSignature.generate_signature_header(body, secret, int(time.time()) - age_s))
";

#[tier::programs]
async fn a_checkout_is_retried_by_the_rules_of_stripe() -> Result<()> {
    let stripe = StandIn::start().await?;
    on_nodes(2, options(&stripe).patient(), async |cluster| {
        let home = account(cluster, "home", json!({})).await?;
        let advice = |status, advice| Fault::Header(status, "stripe-should-retry", advice);
        stripe.fail(&[Fault::Header(429, "retry-after", "1"), advice(400, "true")]);
        let payment = begin(cluster, &home, order(1234)).await?;
        let id = text(&payment, "id")?;
        same("page", text(&payment, "url")?, format!("https://checkout.example/{id}"))?;
        let calls = stripe.calls_since(0);
        same("keys", calls.iter().map(|call| call.key()).collect(), vec![Some(&id); 3])?;
        ensure!(calls[1].at - calls[0].at >= Duration::from_secs(1), "Retry-After is ignored");
        let price = |name| calls[2].field(&format!("line_items[0][price_data]{name}"));
        same("amount", &*price("[unit_amount]"), "1234")?;
        same("title", price("[product_data][name]"), text(&payment, "order_id")?)?;

        let before = stripe.fail(&[Fault::Status(500), Fault::Header(429, "retry-after", "60")]);
        create(cluster, 0, &home, &order(500), "busy").await?.problem(503, "not_ready")?;
        for node in [1, 0] {
            let repeated = create(cluster, node, &home, &order(500), "busy").await?.ok(201)?;
            ensure!(repeated["url"].is_string(), "{repeated}");
        }
        same("calls for a repeated request", stripe.calls_since(before).len(), 3)?;

        for fault in [advice(500, "false"), Fault::Status(401)] {
            let before = stripe.fail(&[fault]);
            let key = before.to_string();
            let refused = create(cluster, 0, &home, &order(500), &key).await?;
            refused.problem(409, "conflict")?;
            ensure!(!refused.text().contains(API_KEY), "{}", refused.text());
            same("calls after a refusal", stripe.calls_since(before).len(), 1)?;
        }
        keeps_secrets_out_of_logs(cluster).await?;
        are_valid_by_the_document(&stripe).await
    })
    .await;
    Ok(())
}

#[tier::programs]
async fn each_unit_is_exported_once_through_errors_and_a_failover() -> Result<()> {
    let stripe = StandIn::start().await?;
    on_three_nodes(options(&stripe).set("payments.export_every_s=1"), async |cluster| {
        let home = account(cluster, "home", json!({})).await?;
        let owner = owner(cluster, &home).await?;
        let node = (owner + 1) % NODES;
        let target = format!("/v1/tenants/{}/meter-export", home.id);
        let shows = async |wanted: Value| {
            eventually("the export", WITHIN, async || {
                let export = operator(cluster, node, "GET", &target, None).await?.ok(200)?;
                let units = |name: &str| &export[name]["documents"];
                same("state", &json!([units("sent"), units("unsent"), export["error"]]), &wanted)
            })
            .await
        };
        let counted = || stripe.account().events.values().sum::<u64>();
        scan(cluster, node, &home, 1).await?;
        let link = json!({"customer": "cus_1", "meters": ["documents"]});
        operator(cluster, node, "PUT", &target, Some(&link)).await?.ok(200)?;

        stripe.fail(&[Fault::Status(401); 100]);
        scan(cluster, node, &home, 2).await?;
        let error =
            "documents: Stripe has answered with the status 401 and the code invalid_request_error";
        shows(json!([0, 2, error])).await?;
        // A proxy may answer 200 to anything.
        stripe.fail(&[Fault::Status(200)]);
        shows(json!([2, 0, null])).await?;
        same("units at Stripe", counted(), 2)?;
        keeps_secrets_out_of_logs(cluster).await?;

        let before = stripe.fail(&[Fault::Silence]);
        scan(cluster, node, &home, 4).await?;
        eventually("the event", WITHIN, async || same("units", counted(), 6)).await?;
        scan(cluster, node, &home, 8).await?;
        cluster.kill(owner).await?;
        shows(json!([14, 0, null])).await?;
        same("units at Stripe", counted(), 14)?;
        let calls = stripe.calls_since(before);
        same("the repeated event", &calls[1].body, &calls[0].body)?;
        let of = |name| calls.iter().map(|call| call.field(name)).collect::<BTreeSet<_>>();
        same("meters", of("event_name"), ["skep_documents".to_owned()].into())?;
        same("customers", of("payload[stripe_customer_id]"), ["cus_1".to_owned()].into())?;

        operator(cluster, node, "DELETE", &target, None).await?.ok(200)?;
        operator(cluster, node, "GET", &target, None).await?.ok(404)?;
        are_valid_by_the_document(&stripe).await
    })
    .await;
    Ok(())
}

#[tier::api]
async fn sessions_count_when_their_money_has_arrived() {
    with_stripe(async |cluster| {
        let (home, invoice) = debtor(cluster, "small", 20).await?;
        // Stripe charges at least 50 cents.
        create(cluster, 0, &home, &order(49), "small").await?.ok(422)?;
        let small = begin(cluster, &home, order_for(&invoice, 50)).await?;
        let slow = begin(cluster, &home, order(700)).await?;
        let abroad = begin(cluster, &home, order(1000)).await?;
        let converted = json!({"currency": "eur", "amount_total": 920,
            "currency_conversion": {"source_currency": "usd", "amount_total": 1000}});
        for (payment, kind, fields, answer, wanted) in [
            (&small, "completed", json!({}), 200, "confirmed"),
            (&small, "expired", json!({}), 200, "confirmed"),
            (&slow, "completed", json!({"payment_status": "unpaid"}), 200, "processing"),
            (&slow, "completed", json!({"metadata": {}}), 200, "processing"),
            (&slow, "completed", json!({"metadata": {"skep_payment": "other"}}), 200, "processing"),
            (&slow, "async_payment_failed", json!({}), 200, "failed"),
            (&slow, "async_payment_succeeded", json!({}), 200, "confirmed"),
            (&abroad, "completed", json!({"amount_total": 999}), 422, "pending"),
            (&abroad, "completed", json!({"currency": "jpy"}), 422, "pending"),
            (&abroad, "completed", converted, 200, "confirmed"),
        ] {
            let body = session_event(payment, kind, &fields);
            let now = jiff::Timestamp::now().as_second();
            let [old, new] = ["replaced", SECRET].map(|key| hmac(key, &format!("{now}.{body}")));
            report(cluster, &format!("t={now},v1={old},v1={new}"), &body).await?.ok(answer)?;
            same(&body, &*status(cluster, &home, payment).await?, wanted)?;
        }
        let paid = get(cluster, &home, &format!("/v1/invoices/{invoice}")).await?;
        same("invoice", &paid["status"], &json!("paid"))?;
        same("credits", credits(cluster, &home).await?, vec![30, 700, 1000])
    })
    .await;
}

#[tier::programs]
async fn signatures_of_the_library_verify_unless_they_are_stale_or_changed() {
    let Some(python) = std::env::var_os(PYTHON) else {
        return skipped("the stripe library", &format!("{PYTHON} names no Python"));
    };
    with_stripe(async |cluster| {
        let home = account(cluster, "library", json!({})).await?;
        let payment = begin(cluster, &home, order(900)).await?;
        let body = session_event(&payment, "completed", &json!({"description": "Café"}));
        let rows = json!([
            [body, SECRET, 0],
            [body, SECRET, 310],
            [body, SECRET, -900],
            [body, "whsec_other", 0]
        ]);
        let run = Command::new(python).args(["-c", SIGN, &rows.to_string()]).output().await?;
        let printed = succeeded("stripe", run)?;
        let headers: Vec<&str> = printed.lines().collect();
        let [fresh, stale, early, foreign] = headers[..] else { anyhow::bail!("{printed}") };
        let (time, _) = fresh.split_once(',').context("no time")?;
        let (_, stale_signature) = stale.split_once(',').context("no time")?;
        let redated = format!("{time},{stale_signature}");
        for header in [stale, early, foreign, &redated, &fresh.replace("v1=", "v0="), time] {
            report(cluster, header, &body).await?.problem(401, "unauthenticated")?;
        }
        report(cluster, fresh, &format!("{body} ")).await?.problem(401, "unauthenticated")?;
        same("credits", credits(cluster, &home).await?, Vec::new())?;
        for applied in [true, false] {
            same(
                "receipt",
                report(cluster, fresh, &body).await?.ok(200)?,
                json!({"applied": applied}),
            )?;
        }
        same("credits", credits(cluster, &home).await?, vec![900])
    })
    .await;
}

#[tier::faults]
async fn a_restored_cluster_books_later_payments_and_exports_only_after_its_hold() -> Result<()> {
    let to = tempfile::tempdir()?;
    let stripe = StandIn::start().await?;
    let options = stripe.settings(backup::options(to.path())).set("payments.export_every_s=1");
    let old = Cluster::start(1, options.clone()).await?;
    let home = account(&old, "home", json!({})).await?;
    let target = format!("/v1/tenants/{}/meter-export", home.id);
    let link = json!({"customer": "cus_1", "meters": ["documents"]});
    operator(&old, 0, "PUT", &target, Some(&link)).await?.ok(200)?;
    backup::back_up(&old, 0).await?;
    // The restore comes first, so that not even the journal has the payment.
    let restored = tempfile::tempdir()?;
    backup::skep::restored(to.path(), None, &restored.path().join("node-0/data")).await?;
    let payment = begin(&old, &home, order(700)).await?;
    old.kill_all().await?;

    let cluster = Cluster::revive(restored, old.admin_key()?, old.tenant()?, options).await?;
    for (kind, applied) in [("expired", false), ("completed", true), ("completed", false)] {
        let body = session_event(&payment, kind, &json!({}));
        let now = jiff::Timestamp::now().as_second();
        let signature = format!("t={now},v1={}", hmac(SECRET, &format!("{now}.{body}")));
        let receipt = report(&cluster, &signature, &body).await?.ok(200)?;
        same(kind, receipt, json!({"applied": applied}))?;
    }
    same("credits", credits(&cluster, &home).await?, vec![700])?;

    let counted = || stripe.account().events.values().sum::<u64>();
    scan(&cluster, 0, &home, 3).await?;
    // Several rounds of the export.
    tokio::time::sleep(Duration::from_secs(3)).await;
    same("units during the hold", counted(), 0)?;
    operator(&cluster, 0, "POST", "/admin/v1/cluster/resume", None).await?.ok(200)?;
    eventually("the export", WITHIN, async || same("units", counted(), 3)).await
}

fn options(stripe: &StandIn) -> Options {
    let filter = "log.filter=debug,openraft=error,ractor=error,ractor_cluster=error";
    stripe.settings(Options::default().set(filter))
}

/// Runs a test on one node with a stand-in, which other tests use at the same time.
async fn with_stripe(script: impl AsyncFnOnce(&Cluster) -> Result<()>) {
    static CLUSTER: Shared<Cluster> = Shared::new();
    let start = async || Cluster::start(1, options(&*StandIn::start().await?)).await;
    CLUSTER.run(start, script).await;
}

/// An event about the paid session of a payment, with other values for some fields of the session.
fn session_event(payment: &Value, kind: &str, fields: &Value) -> String {
    let mut session = json!({"object": "checkout.session", "payment_status": "paid", "currency": "usd",
        "amount_total": payment["amount_minor"], "metadata": {"skep_payment": payment["id"]}});
    for (name, value) in fields.as_object().into_iter().flatten() {
        session[name] = value.clone();
    }
    let kind = format!("checkout.session.{kind}");
    json!({"id": "evt_1", "object": "event", "type": kind, "data": {"object": session}}).to_string()
}

async fn report(cluster: &Cluster, signature: &str, body: &str) -> Result<Response> {
    let request = Request::post(WEBHOOK).header("Stripe-Signature", signature);
    let request = request.header("Content-Type", "application/json; charset=utf-8");
    request.body(body).send(&cluster.url(0)).await
}

async fn keeps_secrets_out_of_logs(cluster: &Cluster) -> Result<()> {
    let logs = eventually("the refusal in a log", WITHIN, async || {
        let mut logs = String::new();
        for data in (0..cluster.len()).map(|i| cluster.data(i)) {
            logs += &std::fs::read_to_string(data.with_file_name("stderr.log"))?;
            logs += &std::fs::read_to_string(data.join("log/skep.log"))?;
        }
        ensure!(logs.contains("\"status\":401"), "no line has the status");
        Ok(logs)
    });
    let logs = logs.await?;
    same(
        "a secret",
        logs.lines().find(|line| line.contains(API_KEY) || line.contains(SECRET)),
        None,
    )
}

/// Checks every request that the stand-in got.
pub(super) async fn are_valid_by_the_document(stripe: &StandIn) -> Result<()> {
    let Some((python, document)) = std::env::var_os(PYTHON).zip(std::env::var_os(DOCUMENT)) else {
        skipped("the OpenAPI document of Stripe", &format!("it needs {PYTHON} and {DOCUMENT}"));
        return Ok(());
    };
    let calls = tempfile::NamedTempFile::new()?;
    std::fs::write(&calls, serde_json::to_vec(&stripe.calls_since(0))?)?;
    let script = tests::tree::root().join("tests/fixtures/stripe_requests.py");
    let run = Command::new(python).arg(script).arg(document).arg(calls.path()).output().await?;
    succeeded("stripe_requests.py", run).map(drop)
}
