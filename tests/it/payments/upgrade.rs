//! Invoices, credits and payments during a rolling upgrade: a tenant owes afterwards what it owed before.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;

use super::{WITHIN, begin, debtor, deliver, event, get, order, order_for, scan};
use crate::stage::{Account, call, eventually, operator, same};

const INVOICE_MINOR: u64 = 700;

/// A tenant of the release before.
pub(crate) struct Debtor {
    home: Account,
    /// A payment of its first invoice, which is confirmed only after the upgrade.
    pending: Value,
    steps: u64,
}

impl Debtor {
    pub(crate) async fn new(cluster: &Cluster) -> Result<Self> {
        let (home, invoice) = debtor(cluster, "debtor", INVOICE_MINOR).await?;
        let pending = begin(cluster, &home, order_for(&invoice, INVOICE_MINOR)).await?;
        let debtor = Self { home, pending, steps: 0 };
        debtor.add_credits(cluster, 0).await?;
        Ok(debtor)
    }

    /// Closes an invoice, of which credits pay 300 and a payment the rest. Some node must have the release before.
    pub(crate) async fn step(&mut self, cluster: &Cluster) -> Result<()> {
        let node = self.steps as usize % cluster.len();
        scan(cluster, node, &self.home, 1).await?;
        let invoice = cluster.admins()?.close_period(&self.home.id).await?.body;
        let payment = begin(cluster, &self.home, order_for(&invoice.id, 400)).await?;
        deliver(cluster, node, &event(&payment, "confirmed")).await?.ok(200)?;
        self.add_credits(cluster, node).await?;
        self.steps += 1;
        self.is_shown_everywhere(cluster, "open").await
    }

    /// Checks the books after the upgrade, and confirms the payment of the release before.
    pub(crate) async fn owes_what_it_owed(&self, cluster: &Cluster) -> Result<()> {
        let money = async || {
            let account = get(cluster, &self.home, "/v1/account").await?;
            anyhow::Ok(json!([
                account["open_minor"],
                account["overdue_minor"],
                account["prepaid_minor"]
            ]))
        };
        same(
            "the books",
            eventually("the books", WITHIN, &money).await?,
            json!([INVOICE_MINOR, 0, 200]),
        )?;
        self.is_shown_everywhere(cluster, "open").await?;

        let payments = get(cluster, &self.home, "/v1/payments").await?;
        for payment in payments["data"].as_array().context("no payments")? {
            let receipt = deliver(cluster, 1, &event(payment, "confirmed")).await?.ok(200)?;
            ensure!(
                receipt["applied"] == (payment["id"] == self.pending["id"]),
                "{receipt}: {payment}"
            );
        }
        same("the books after the payment", money().await?, json!([0, 0, 200]))?;
        self.is_shown_everywhere(cluster, "paid").await
    }

    /// 100 of the operator, and 200 that are paid for.
    async fn add_credits(&self, cluster: &Cluster, node: usize) -> Result<()> {
        let target = format!("/v1/tenants/{}/credits", self.home.id);
        let credit = json!({"amount_minor": 100, "reason": "goodwill"});
        operator(cluster, node, "POST", &target, Some(&credit)).await?.ok(201)?;
        let payment = begin(cluster, &self.home, order(200)).await?;
        deliver(cluster, node, &event(&payment, "confirmed")).await?.ok(200).map(drop)
    }

    async fn is_shown_everywhere(&self, cluster: &Cluster, first_status: &str) -> Result<()> {
        let mut wanted = vec![json!([first_status, 0, INVOICE_MINOR])];
        wanted.extend((0..self.steps).map(|_| json!(["paid", 300, 400])));
        let row =
            |it: &Value| json!([it["status"], it["credit_minor"], it["total"]["amount_minor"]]);
        for node in 0..cluster.len() {
            let key = &self.home.key;
            let listed =
                call(cluster, node, key, "GET", "/v1/invoices?order=asc", None).await?.ok(200)?;
            let rows: Vec<_> =
                listed["data"].as_array().context("no invoices")?.iter().map(row).collect();
            same("the invoices", &rows, &wanted)?;
            let credits = call(cluster, node, key, "GET", "/v1/credits", None).await?.ok(200)?;
            same("the balance", &credits["balance_minor"], &json!(300))?;
        }
        Ok(())
    }
}
