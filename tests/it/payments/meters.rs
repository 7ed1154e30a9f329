//! The export to Stripe's meters keeps dates and priorities, and shows the errors that Stripe reports later.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing;
use jiff::{Timestamp, ToSpan as _};
use tokio::net::TcpListener;

use super::*;

const THIN_SECRET: &str = "whsec_of_thin_events";
const DAY: Duration = Duration::from_hours(24);

/// Stripe's meters. Its report `evt_named` is about the first event, and it knows no other report.
#[derive(Clone, Default)]
struct Meters(Arc<Mutex<Received>>);

#[derive(Default)]
struct Received {
    is_down: bool,
    /// The forms, by identifier.
    events: BTreeMap<String, BTreeMap<String, String>>,
    first_key: Option<String>,
}

#[tier::faults]
async fn usage_keeps_its_day_through_outages_of_stripe_and_of_skep() -> Result<()> {
    let meters = Meters::default();
    let mut cluster = Cluster::start(1, meters.serve().await?.with_test_clock()).await?;
    let now = Timestamp::now().in_tz("Asia/Tokyo")?;
    let last = now.date().checked_add(3.days())?.last_of_month();
    let start = last.yesterday()?.at(23, 30, 0, 0).in_tz("Asia/Tokyo")?;
    cluster.advance_clock(now.duration_until(&start).unsigned_abs())?;
    let home = account(&cluster, "home", json!({"time_zone": "Asia/Tokyo"})).await?;
    scan(&cluster, 0, &home, 16).await?;
    link(&cluster, &home, &["documents"]).await?.ok(200)?;

    meters.received().is_down = true;
    scan(&cluster, 0, &home, 1).await?;
    eventually("the failure", WITHIN, async || text(&export(&cluster, &home).await?, "error"))
        .await?;
    scan(&cluster, 0, &home, 2).await?;
    cluster.advance_clock(DAY)?;
    eventually("a scan", WITHIN, async || scan(&cluster, 0, &home, 4).await).await?;
    cluster.kill(0).await?;
    cluster.advance_clock(2 * DAY)?;
    meters.received().is_down = false;
    cluster.restart(0).await?;
    eventually("a scan", WITHIN, async || scan(&cluster, 0, &home, 8).await).await?;

    let wanted = BTreeMap::from([(start.date(), 3), (last, 4), (last.checked_add(2.days())?, 8)]);
    eventually("the events", WITHIN, async || {
        let days = meters.sums(|event| {
            Ok(Timestamp::from_second(event["timestamp"].parse()?)?.in_tz("Asia/Tokyo")?.date())
        })?;
        same("units by day", &days, &wanted)
    })
    .await
}

#[tier::faults]
async fn priorities_reach_stripe_and_its_reports_reach_the_export() -> Result<()> {
    let meters = Meters::default();
    let cluster = Cluster::start(1, meters.serve().await?).await?;
    let home = account(&cluster, "home", json!({"plan": "enterprise"})).await?;
    link(&cluster, &home, &["documents_urgent"]).await?.ok(422)?;
    link(&cluster, &home, &["documents", "documents_urgent"]).await?.ok(200)?;
    for (priority, count) in [("urgent", 1), ("high", 2), ("low", 4)] {
        let documents: Value =
            (0..count).map(|i| json!({"id": format!("d{i}"), "content": "On time."})).collect();
        let job = json!({"type": "scan", "priority": priority, "documents": documents});
        call(&cluster, 0, &home.key, "POST", "/v1/jobs", Some(&job)).await?.ok(202)?;
    }
    await_sent(&cluster, &home, 7).await?;
    let sums = meters.sums(|it| Ok(format!("{} {}", it["event_name"], it["payload[priority]"])))?;
    let wanted = json!({"skep_documents_urgent urgent": 1, "skep_documents high": 2, "skep_documents normal": 4});
    same("units", json!(sums), wanted)?;
    shows_reports(&cluster, &home).await
}

async fn shows_reports(cluster: &Cluster, home: &Account) -> Result<()> {
    let error = async |of: &Account| anyhow::Ok(export(cluster, of).await?["error"].clone());
    let other = account(cluster, "other", json!({})).await?;
    link(cluster, &other, &["documents"]).await?.ok(200)?;
    scan(cluster, 0, &other, 1).await?;
    await_sent(cluster, &other, 1).await?;
    for secret in ["", "whsec_other"] {
        report(cluster, secret, "evt_named").await?.ok(401)?;
    }
    for applied in [true, false] {
        let receipt = report(cluster, THIN_SECRET, "evt_named").await?.ok(200)?;
        same("receipt", receipt, json!({"applied": applied}))?;
    }
    same("another export", error(&other).await?, Value::Null)?;

    report(cluster, SECRET, "evt_bare").await?.ok(200)?;
    let vague = "Stripe has dropped sent units, perhaps of this export: see its event evt_bare";
    same("without details", error(&other).await?, json!(vague))?;
    scan(cluster, 0, home, 1).await?;
    await_sent(cluster, home, 8).await?;
    let named = "Stripe has dropped sent units with the code no_meter: see its event evt_named";
    same("after a further round", error(home).await?, json!(named))?;
    link(cluster, home, &["documents"]).await?.ok(200)?;
    same("after a new link", error(home).await?, Value::Null)
}

async fn link(cluster: &Cluster, home: &Account, meters: &[&str]) -> Result<Response> {
    let link = json!({"customer": "cus_1", "meters": meters});
    operator(cluster, 0, "PUT", &format!("/v1/tenants/{}/meter-export", home.id), Some(&link)).await
}

async fn export(cluster: &Cluster, home: &Account) -> Result<Value> {
    operator(cluster, 0, "GET", &format!("/v1/tenants/{}/meter-export", home.id), None)
        .await?
        .ok(200)
}

async fn await_sent(cluster: &Cluster, home: &Account, documents: u64) -> Result<()> {
    eventually("the export", WITHIN, async || {
        same("sent", export(cluster, home).await?["sent"]["documents"].as_u64(), Some(documents))
    })
    .await
}

async fn report(cluster: &Cluster, secret: &str, id: &str) -> Result<Response> {
    let body = json!({"id": id, "type": "v1.billing.meter.error_report_triggered"}).to_string();
    let now = Timestamp::now().as_second();
    let signature = format!("t={now},v1={}", hmac(secret, &format!("{now}.{body}")));
    Request::post(WEBHOOK)
        .header("Stripe-Signature", signature)
        .json(body)
        .send(&cluster.url(0))
        .await
}

impl Meters {
    /// Returns the settings of a cluster that exports to it.
    async fn serve(&self) -> Result<Options> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let router = axum::Router::new()
            .route("/v1/billing/meter_events", routing::post(count))
            .route("/v2/core/events/evt_named", routing::get(details))
            .with_state(self.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(Options::default()
            .set("payments.provider=stripe")
            .set("payments.api_key=sk_test_of_the_meters")
            .set("payments.export_every_s=1")
            .set(&format!("payments.api_base=http://{address}"))
            .set(&format!("payments.webhook_secret={SECRET}, {THIN_SECRET},")))
    }

    fn received(&self) -> MutexGuard<'_, Received> {
        self.0.lock().expect("no panic")
    }

    fn sums<K: Ord>(
        &self,
        key: impl Fn(&BTreeMap<String, String>) -> Result<K>,
    ) -> Result<BTreeMap<K, u64>> {
        let mut sums = BTreeMap::<K, u64>::new();
        for event in self.received().events.values() {
            *sums.entry(key(event)?).or_default() += event["payload[value]"].parse::<u64>()?;
        }
        Ok(sums)
    }
}

async fn count(
    State(meters): State<Meters>,
    headers: HeaderMap,
    body: String,
) -> Result<Json<Value>, StatusCode> {
    let mut received = meters.received();
    if received.is_down {
        return Err(StatusCode::SERVICE_UNAVAILABLE);
    }
    let form: BTreeMap<String, String> =
        url::form_urlencoded::parse(body.as_bytes()).into_owned().collect();
    let identifier = form["identifier"].clone();
    let key = headers["idempotency-key"].to_str().expect("a key");
    received.first_key.get_or_insert_with(|| key.to_owned());
    received.events.entry(identifier.clone()).or_insert(form);
    Ok(Json(json!({"identifier": identifier})))
}

async fn details(State(meters): State<Meters>) -> Json<Value> {
    let key = meters.received().first_key.clone();
    let kind = json!({"code": "no_meter", "sample_errors": [{"request": {"identifier": key}}]});
    Json(json!({"data": {"reason": {"error_count": 1, "error_types": [kind]}}}))
}
