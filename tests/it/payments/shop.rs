//! A cluster that collects its invoices, with Stripe, a mail server and a backup location, all on one test clock.

use std::cell::Cell;

use jiff::civil::Date;
use jiff::tz::TimeZone;

use super::stand_in::{Bank, StandIn};
use super::*;
use crate::backup;
use crate::stage::inbox::Inbox;

const ORIGIN: &str = "https://skep.example";
pub(super) const TRIAL_DAYS: i8 = 14;
pub(super) const METERED: Plan = Plan { name: "metered", fee: 0, per_document: 19 };
/// The only plan with a trial.
pub(super) const SMALL: Plan = Plan { name: "small", fee: 2_900, per_document: 5 };
pub(super) const LARGE: Plan = Plan { name: "large", fee: 9_900, per_document: 2 };
pub(super) const PLANS: [Plan; 3] = [METERED, SMALL, LARGE];

/// A plan on offer, with its prices in cents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) name: &'static str,
    pub(super) fee: u64,
    pub(super) per_document: u64,
}

pub(super) struct Shop {
    pub(super) cluster: Cluster,
    pub(super) stripe: std::sync::Arc<StandIn>,
    inbox: Inbox,
    options: Options,
    backups: tempfile::TempDir,
    requests: Cell<usize>,
}

impl Shop {
    /// Runs a test from the first day of a month. Invoices are due after a week, and the grace is another.
    pub(super) async fn run(
        nodes: usize,
        currency: &str,
        script: impl AsyncFnOnce(&mut Self) -> Result<()>,
    ) {
        let mut shop = Box::pin(Self::open(nodes)).await.expect("a cluster");
        shop.offer(currency).await.expect("terms and plans");
        if let Err(error) = Box::pin(script(&mut shop)).await {
            panic!("on {}: {error:#}", shop.today());
        }
        stripe::are_valid_by_the_document(&shop.stripe).await.expect("valid requests");
    }

    async fn open(nodes: usize) -> Result<Self> {
        let stripe = StandIn::start().await?;
        let inbox = Inbox::start().await?;
        let backups = tempfile::tempdir()?;
        let options = stripe
            .settings(Options::default().with_test_clock())
            .set(&format!("backup.location={}", backups.path().display()))
            .set(&format!("mail.url={}", inbox.url))
            .set("mail.from=billing@skep.example")
            .set(&format!("http.public_url={ORIGIN}"))
            .set("payments.plans=metered,small,large");
        let now = jiff::Timestamp::now();
        let clock_ahead =
            time_until(now.to_zoned(TimeZone::UTC).date().last_of_month().tomorrow()?, now)?;
        stripe.account().objects.advance(clock_ahead);
        let cluster = Cluster::start(nodes, Options { clock_ahead, ..options.clone() }).await?;
        Ok(Self { cluster, stripe, inbox, options, backups, requests: Cell::new(0) })
    }

    async fn offer(&self, currency: &str) -> Result<()> {
        let terms = json!({"collect": true, "currency": currency, "due_days": 7, "grace_days": 7,
            "seller": {"name": "Example Ltd"}});
        self.operate("PATCH /v1/books/terms", terms).await?;
        for plan in PLANS {
            let mut body =
                json!({"base_minor": plan.fee, "unit_price_micros": plan.per_document * 10_000});
            if plan == SMALL {
                body["trial_days"] = json!(TRIAL_DAYS);
            }
            self.operate(&format!("PUT /v1/plans/{}", plan.name), body).await?;
        }
        Ok(())
    }

    /// Loses all nodes, and goes on with as many new ones from the last backup.
    pub(super) async fn restore(&mut self) -> Result<()> {
        let old = &self.cluster;
        old.kill_all().await?;
        let home = tempfile::tempdir()?;
        backup::skep::restored(self.backups.path(), None, &home.path().join("node-0/data")).await?;
        let clock_ahead = self.stripe.account().objects.ahead;
        let options = Options {
            ports: Some(tests::free_ports(old.len())?),
            clock_ahead,
            ..self.options.clone()
        };
        self.cluster = Cluster::revive(home, old.admin_key()?, old.tenant()?, options).await?;
        self.operate("POST /admin/v1/cluster/resume", Value::Null).await.map(drop)
    }

    pub(super) fn now(&self) -> jiff::Timestamp {
        self.stripe.account().objects.now()
    }

    pub(super) fn today(&self) -> Date {
        self.now().to_zoned(TimeZone::UTC).date()
    }

    pub(super) fn next_month(&self) -> Result<Date> {
        Ok(self.today().last_of_month().tomorrow()?)
    }

    pub(super) fn go_to(&self, day: Date) -> Result<()> {
        self.pass(time_until(day, self.now())?)
    }

    pub(super) fn pass_days(&self, days: u64) -> Result<()> {
        self.pass(Duration::from_hours(24 * days))
    }

    pub(super) fn pass(&self, time: Duration) -> Result<()> {
        self.stripe.account().objects.advance(time);
        self.cluster.advance_clock(time)
    }

    /// Sends a request to the nodes in turn, until one of them answers without a 5xx.
    pub(super) async fn send(&self, request: &Request) -> Result<Response> {
        eventually("a response", WITHIN, async || {
            let node = self.requests.replace(self.requests.get() + 1) % self.cluster.len();
            let response = request.send(&self.cluster.url(node)).await?;
            ensure!(response.status < 500, "{}", response.text());
            Ok(response)
        })
        .await
    }

    /// Sends a [`request`] that must succeed.
    pub(super) async fn ask(&self, key: &str, line: &str, body: Value) -> Result<Value> {
        let response = self.send(&request(key, line, &body)).await?;
        ensure!(response.status < 300, "{line}: {}", response.text());
        response.json()
    }

    pub(super) async fn operate(&self, line: &str, body: Value) -> Result<Value> {
        self.ask(self.cluster.admin_key()?, line, body).await
    }

    pub(super) async fn account(&self, home: &Account) -> Result<Value> {
        self.ask(&home.key, "GET /v1/account", Value::Null).await
    }

    /// Waits until the account of a tenant has these fields.
    pub(super) async fn shows(&self, home: &Account, fields: Value) -> Result<()> {
        eventually("the account", WITHIN, async || has(&self.account(home).await?, &fields)).await
    }

    /// Scans a document that no cache has.
    pub(super) async fn work(&self, home: &Account) -> Result<Response> {
        let body = json!({"docs": [{"content": format!("Parcel {} was on time.", self.now())}]});
        self.send(&request(&home.key, "POST /sentineldf/scan", &body)).await
    }

    /// A tenant with a mail address and an open invoice, and the id of that. Each document costs it as much again.
    pub(super) async fn debtor(&self, cents: u64) -> Result<(Account, String)> {
        let plan = format!("at{cents}");
        self.operate(
            &format!("PUT /v1/plans/{plan}"),
            json!({"unit_price_micros": cents * 10_000}),
        )
        .await?;
        let home = self.tenant(&plan).await?;
        self.set_address(&home).await?;
        let invoice = self.bill(&home).await?;
        Ok((home, invoice))
    }

    pub(super) async fn tenant(&self, plan: &str) -> Result<Account> {
        let made = self.operate("POST /v1/tenants", json!({"name": "buyer", "plan": plan})).await?;
        Ok(Account { id: text(&made, "id")?, key: text(&made, "api_key")? })
    }

    pub(super) async fn set_address(&self, home: &Account) -> Result<()> {
        self.ask(&home.key, "PATCH /v1/account", json!({"buyer": {"email": address(home)}}))
            .await
            .map(drop)
    }

    /// Closes an invoice for one document, and returns its id.
    pub(super) async fn bill(&self, home: &Account) -> Result<String> {
        self.work(home).await?.ok(200)?;
        Ok(self.cluster.admins()?.close_period(&home.id).await?.body.id)
    }

    /// Saves a payment method on a page. Its events are not delivered yet.
    pub(super) async fn enter_method(&self, home: &Account, bank: Bank, body: Value) -> Result<()> {
        let page = self.ask(&home.key, "POST /v1/account/payment-method", body).await?;
        self.complete(&text(&page, "url")?, bank).map(drop)
    }

    pub(super) async fn save_method(&self, home: &Account, bank: Bank) -> Result<()> {
        self.enter_method(home, bank, json!({})).await?;
        self.deliver_all().await
    }

    /// Begins a payment, and returns its page.
    pub(super) async fn page(&self, home: &Account, order: Value) -> Result<String> {
        text(&self.ask(&home.key, "POST /v1/payments", order).await?, "url")
    }

    /// Fills in a page, and returns the id of its intent.
    pub(super) fn complete(&self, page: &str, bank: Bank) -> Result<Value> {
        self.stripe.account().objects.complete(page, bank, None)
    }

    pub(super) async fn mail(&self, home: &Account, words: &str) -> Result<String> {
        self.inbox.take(&address(home), words).await
    }

    /// The path and the query of the link in the mail with these words.
    pub(super) async fn link(&self, home: &Account, words: &str) -> Result<String> {
        let mail = self.mail(home, words).await?;
        let link =
            mail.lines().filter_map(|it| it.strip_prefix(ORIGIN)).find(|it| it.starts_with("/v1/"));
        link.map(str::to_owned).with_context(|| format!("no link in {mail}"))
    }

    /// The page to which a link leads.
    pub(super) async fn follow(&self, link: &str) -> Result<String> {
        let response = self.send(&Request::get(link)).await?;
        response.header("location").map(str::to_owned).with_context(|| response.text())
    }

    /// Takes Stripe's new events. They are lost unless the caller delivers them.
    pub(super) fn take_events(&self) -> Vec<Value> {
        std::mem::take(&mut self.stripe.account().objects.unsent)
    }

    /// Delivers the new events backwards, and then once more in their order.
    pub(super) async fn deliver_all(&self) -> Result<()> {
        let events = self.take_events();
        for event in events.iter().rev().chain(&events) {
            self.deliver(event).await?;
        }
        Ok(())
    }

    /// Stripe repeats an event until it is accepted.
    pub(super) async fn deliver(&self, event: &Value) -> Result<()> {
        let attempt = async || self.send(&self.signed(event)).await?.ok(200).map(drop);
        eventually("a receipt", WITHIN, attempt).await.with_context(|| event.to_string())
    }

    pub(super) fn signed(&self, event: &Value) -> Request {
        let now = self.now().as_second();
        let signature = format!("t={now},v1={}", hmac(SECRET, &format!("{now}.{event}")));
        Request::post(WEBHOOK).header("Stripe-Signature", signature).json(event.to_string())
    }

    pub(super) fn intents(&self, home: &Account) -> Vec<Value> {
        self.stripe.account().objects.intents(&home.id)
    }

    /// Waits until a tenant owes nothing, and checks the money of each of its intents. That of a failed one is 0.
    pub(super) async fn has_paid(&self, home: &Account, amounts: &[u64]) -> Result<()> {
        self.shows(home, json!({"open_minor": 0, "processing_minor": 0, "prepaid_minor": 0}))
            .await?;
        let taken =
            Value::from_iter(self.intents(home).iter().map(|it| it["amount_received"].clone()));
        same("the money at Stripe", taken, json!(amounts))
    }

    /// Fails unless the books have the money that Stripe has, in invoices and in prepaid credits.
    pub(super) async fn is_balanced(&self) -> Result<()> {
        let books = self.operate("GET /v1/books", Value::Null).await?;
        let sum = |name: &str| books[name].as_u64().with_context(|| books.to_string());
        let kept = sum("received_minor")? - sum("returned_minor")?;
        same("invoices and balances", sum("paid_minor")? + sum("prepaid_minor")?, kept)?;
        same("the balance at Stripe", self.stripe.account().objects.balance(), kept)?;
        let comparison = self
            .operate("GET /v1/books/comparison?since=2020-01-01T00:00:00Z", Value::Null)
            .await?;
        has(&comparison, &json!({"differences": [], "books_minor": kept, "provider_minor": kept}))
    }
}

/// A request such as `POST /v1/payments`, which can be repeated. `null` is no body.
pub(super) fn request(key: &str, line: &str, body: &Value) -> Request {
    let (method, target) = line.split_once(' ').expect("a method and a target");
    let mut request = Request::new(method, target).bearer(key);
    if method != "GET" {
        request = request.header("Idempotency-Key", client::new_idempotency_key());
    }
    if body.is_null() { request } else { request.json(body.to_string()) }
}

/// Fails unless an object has these fields.
pub(super) fn has(object: &Value, fields: &Value) -> Result<()> {
    for (name, value) in fields.as_object().context("no fields")? {
        ensure!(object[name] == *value, "{name} is not {value} in {object}");
    }
    Ok(())
}

/// The line of the request for a correction.
pub(super) fn correction(home: &Account) -> String {
    format!("POST /v1/books/customers/{}/corrections", home.id)
}

pub(super) fn order_of_plan(plan: Plan) -> Value {
    let mut order = order(plan.fee);
    order["plan"] = json!(plan.name);
    order
}

pub(super) fn address(home: &Account) -> String {
    format!("{}@example.com", home.id.to_lowercase())
}

/// The clocks stop late on a day. A peer's report of its clock that is under way during a jump can leave a shard behind by
/// a twentieth of the jump, and the shard must have the same date.
fn time_until(day: Date, now: jiff::Timestamp) -> Result<Duration> {
    let evening = day.at(23, 0, 0, 0).to_zoned(TimeZone::UTC)?.timestamp();
    Ok(evening.duration_since(now).try_into()?)
}
