//! A year of a business on three nodes. After its first day the operator only backs up, restores and resumes. Three
//! times a month, the books of each customer must equal a ledger that the test keeps itself.
//!
//! `YEAR_CUSTOMERS` and `YEAR_SEED` in the environment choose another year.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::shop::Shop;
use super::*;
use crate::backup;

mod customer;
mod ledger;

use customer::Customer;

const CUSTOMERS: u64 = 100;
const REQUESTS_AT_ONCE: usize = 16;
/// The number of different things that a [`Customer::story`] can have.
const STORY_KINDS: usize = 17;
const BACKUP_MONTH: usize = 5;
const RESTORE_MONTH: usize = 7;
const KILL_MONTHS: [usize; NODES] = [2, 5, 10];

/// A day on which the clock stops. Each is further from the last than any pause between two charges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// The 1st.
    Invoice,
    /// The 10th, after the due date.
    Reminder,
    /// The 19th, after the grace.
    Suspension,
}

/// Whether each event arrives at least once on its day.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Delivery {
    Sure,
    Lossy,
}

struct Year<'a> {
    shop: &'a mut Shop,
    customers: Vec<Customer>,
    late_events: Vec<Value>,
    dice: StdRng,
}

#[tier::faults]
async fn a_hundred_customers_pay_for_a_year_without_an_operator() {
    Shop::run(NODES, "USD", async |shop| {
        let seed = variable("YEAR_SEED", 1)?;
        let numbers = stream::iter(0..variable("YEAR_CUSTOMERS", CUSTOMERS)?);
        let open = &*shop;
        let customers = numbers.map(|number| Customer::sign_up(open, seed, number));
        let customers = customers.buffered(REQUESTS_AT_ONCE).try_collect().await?;
        let mut year =
            Year { shop, customers, late_events: Vec::new(), dice: StdRng::seed_from_u64(seed) };
        year.deliver(Delivery::Sure).await?;
        for month in 1..=12 {
            for stop in [Stop::Reminder, Stop::Suspension, Stop::Invoice] {
                Box::pin(year.live_until(month, stop)).await?;
            }
        }
        year.audit().await
    })
    .await;
}

impl Year<'_> {
    async fn live_until(&mut self, month: usize, stop: Stop) -> Result<()> {
        self.each(async |it, shop| it.before(shop, stop).await).await?;
        match (month, stop) {
            (BACKUP_MONTH, Stop::Suspension) => drop(backup::back_up(&self.shop.cluster, 0).await?),
            (RESTORE_MONTH, Stop::Reminder) => self.restore().await.context("restore")?,
            _ => {}
        }
        match KILL_MONTHS.iter().position(|&it| it == month && stop == Stop::Invoice) {
            Some(node) => self.kill_while_charging(node).await?,
            None => self.go_to(stop)?,
        }
        self.deliver(Delivery::Lossy).await?;
        self.settle().await?;
        self.deliver(Delivery::Lossy).await?;
        if stop != Stop::Invoice {
            self.each(async |it, shop| it.at(shop, stop).await).await?;
            self.deliver(Delivery::Sure).await?;
            self.settle().await?;
        }
        Ok(())
    }

    fn go_to(&mut self, stop: Stop) -> Result<()> {
        let today = self.shop.today();
        let then = match stop {
            Stop::Invoice => self.shop.next_month()?,
            Stop::Reminder => today.with().day(10).build()?,
            Stop::Suspension => today.with().day(19).build()?,
        };
        for Customer { ledger, .. } in &mut self.customers {
            for day in today.series(jiff::Span::new().days(1)).take_while(|&day| day < then) {
                ledger.end_day(day);
            }
            ledger.charge();
            ledger.is_suspended |= stop == Stop::Suspension && ledger.is_behind();
        }
        self.shop.go_to(then)
    }

    async fn kill_while_charging(&mut self, node: usize) -> Result<()> {
        self.shop.stripe.hold("POST /v1/payment_intents");
        self.go_to(Stop::Invoice)?;
        self.shop.stripe.held().await?;
        self.shop.cluster.kill(node).await?;
        self.shop.stripe.release();
        self.shop.cluster.restart(node).await
    }

    /// Two months have been closed since the backup.
    async fn restore(&mut self) -> Result<()> {
        // The journal is a moment behind the books, and a change of the account waits for it. Stripe knows the rest.
        self.each(async |it, shop| {
            if it.ledger.open() > it.ledger.processing {
                shop.ask(&it.home.key, "PATCH /v1/account", json!({})).await?;
            }
            Ok(())
        })
        .await?;
        let mut before = Vec::new();
        for customer in &self.customers {
            before.push(self.invoices(customer).await?);
        }
        self.shop.restore().await?;
        for (customer, before) in self.customers.iter().zip(before) {
            same("closed invoices", self.invoices(customer).await?, before)?;
        }
        Ok(())
    }

    /// Delivers the new events and some old ones in any order, a few of them twice.
    async fn deliver(&mut self, delivery: Delivery) -> Result<()> {
        let mut events: Vec<_> =
            self.late_events.extract_if(.., |_| self.dice.random_bool(0.2)).collect();
        for event in self.shop.take_events() {
            if self.dice.random_bool(0.2) {
                self.late_events.push(event.clone());
            }
            if delivery == Delivery::Sure || self.dice.random_bool(0.5) {
                events.extend(self.dice.random_bool(0.2).then(|| event.clone()));
                events.push(event);
            }
        }
        events.shuffle(&mut self.dice);
        let deliveries = stream::iter(&events).map(|event| self.shop.deliver(event));
        deliveries.buffer_unordered(REQUESTS_AT_ONCE).try_collect().await
    }

    /// Waits until the books equal the ledgers.
    async fn settle(&self) -> Result<()> {
        eventually("the books", WITHIN, async || {
            let list = self.shop.operate("GET /v1/books/customers?limit=1000", Value::Null).await?;
            let rows = list["data"].as_array().context("no rows")?;
            for customer in &self.customers {
                let row =
                    rows.iter().find(|it| it["tenant_id"] == customer.home.id).context("no row")?;
                customer.check(self.shop, row).await.with_context(|| customer.describe())?;
            }
            Ok(())
        })
        .await
    }

    #[expect(clippy::print_stderr, reason = "the manual quotes these figures")]
    async fn audit(&mut self) -> Result<()> {
        for event in &self.late_events {
            self.shop.deliver(event).await?;
        }
        self.settle().await?;
        self.each(async |it, shop| it.work(shop).await).await?;
        let mut stories = BTreeMap::<&str, usize>::new();
        for customer in &self.customers {
            self.audit_customer(customer).await.with_context(|| customer.describe())?;
            customer.story.iter().for_each(|&it| *stories.entry(it).or_default() += 1);
        }
        ensure!(
            stories.len() == STORY_KINDS || self.customers.len() < CUSTOMERS as usize,
            "the year had only {stories:?}"
        );
        self.shop.is_balanced().await?;
        let invoices: usize = self.customers.iter().map(|it| it.ledger.invoices.len()).sum();
        let cents = self.shop.stripe.account().objects.balance();
        eprintln!("{invoices} invoices, {cents} cents, {stories:?}");
        self.shop.cluster.digests().await.map(drop)
    }

    async fn audit_customer(&self, customer: &Customer) -> Result<()> {
        let intents = self.shop.intents(&customer.home);
        let attempts = Value::from_iter(intents.iter().map(|it| it["amount"].clone()));
        same("the attempts at Stripe", attempts, json!(customer.ledger.attempts))?;
        let mut amounts = Vec::new();
        for (at, invoice) in self.invoices(customer).await?.iter().enumerate() {
            ensure!(
                text(invoice, "number")?.ends_with(&format!("-{:04}", at + 1)),
                "a gap before {invoice}"
            );
            let parts =
                ["subtotal_minor", "tax_minor"].map(|name| invoice[name].as_u64().unwrap_or(0));
            amounts.push((text(invoice, "period")?, parts.iter().sum::<u64>()));
        }
        same("invoices", amounts, Vec::from_iter(customer.ledger.invoices.clone()))
    }

    /// The closed invoices of a customer, oldest first, without the fields that a payment changes.
    async fn invoices(&self, customer: &Customer) -> Result<Vec<Value>> {
        let list = self.shop.ask(&customer.home.key, "GET /v1/invoices", Value::Null).await?;
        let mut invoices = list["data"].as_array().context("no invoices")?.clone();
        for invoice in &mut invoices {
            for name in ["status", "paid_at", "paid_minor", "due_minor"] {
                invoice[name] = Value::Null;
            }
        }
        invoices.sort_by_key(|it| it["period"].to_string());
        Ok(invoices)
    }

    async fn each(&mut self, act: impl AsyncFn(&mut Customer, &Shop) -> Result<()>) -> Result<()> {
        let shop = &*self.shop;
        let act = &act;
        let acts = stream::iter(&mut self.customers)
            .map(|it| async move { act(it, shop).await.with_context(|| it.describe()) });
        acts.buffer_unordered(REQUESTS_AT_ONCE).try_collect().await
    }
}

fn variable(name: &str, default: u64) -> Result<u64> {
    Ok(std::env::var(name).map_or(Ok(default), |text| text.parse())?)
}
