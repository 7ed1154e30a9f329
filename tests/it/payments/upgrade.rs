//! Invoices, credits and payments during a rolling upgrade: a tenant owes afterwards what it owed before.

use anyhow::{Context, Result, ensure};
use protocol::versions::ProtocolRange;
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
    /// Set if the release before keeps books. A credit then pays open invoices at once, so the credits come after the first
    /// invoice is paid, and this other tenant has the open invoice and the pending payment.
    other: Option<Account>,
    steps: u64,
}

impl Debtor {
    pub(crate) async fn new(cluster: &Cluster, protocol_version: u16) -> Result<Self> {
        let (home, invoice) = debtor(cluster, "debtor", INVOICE_MINOR).await?;
        let mut pending = begin(cluster, &home, order_for(&invoice, INVOICE_MINOR)).await?;
        let mut other = None;
        if protocol_version >= ProtocolRange::BOOKS {
            deliver(cluster, 0, &event(&pending, "confirmed")).await?.ok(200)?;
            let (late, invoice) = debtor(cluster, "late", INVOICE_MINOR).await?;
            pending = begin(cluster, &late, order_for(&invoice, INVOICE_MINOR)).await?;
            other = Some(late);
        }
        let debtor = Self { home, pending, other, steps: 0 };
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
            let mut sums = [0; 3];
            for tenant in self.tenants() {
                let account = get(cluster, tenant, "/v1/account").await?;
                for (sum, name) in
                    sums.iter_mut().zip(["open_minor", "overdue_minor", "prepaid_minor"])
                {
                    *sum += account[name].as_u64().context(name)?;
                }
            }
            anyhow::Ok(json!(sums))
        };
        same(
            "the books",
            eventually("the books", WITHIN, &money).await?,
            json!([INVOICE_MINOR, 0, 200]),
        )?;
        self.is_shown_everywhere(cluster, "open").await?;

        for tenant in self.tenants() {
            let payments = get(cluster, tenant, "/v1/payments").await?;
            for payment in payments["data"].as_array().context("no payments")? {
                let receipt = deliver(cluster, 1, &event(payment, "confirmed")).await?.ok(200)?;
                ensure!(
                    receipt["applied"] == (payment["id"] == self.pending["id"]),
                    "{receipt}: {payment}"
                );
            }
        }
        same("the books after the payment", money().await?, json!([0, 0, 200]))?;
        self.is_shown_everywhere(cluster, "paid").await
    }

    fn tenants(&self) -> Vec<&Account> {
        self.other.iter().chain([&self.home]).collect()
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
        if self.other.is_some() {
            wanted.push(json!(["paid", 0, INVOICE_MINOR]));
        }
        wanted.extend((0..self.steps).map(|_| json!(["paid", 300, 400])));
        let row =
            |it: &Value| json!([it["status"], it["credit_minor"], it["total"]["amount_minor"]]);
        for node in 0..cluster.len() {
            let mut rows = Vec::new();
            for Account { key, .. } in self.tenants() {
                let listed = call(cluster, node, key, "GET", "/v1/invoices?order=asc", None)
                    .await?
                    .ok(200)?;
                rows.extend(listed["data"].as_array().context("no invoices")?.iter().map(row));
            }
            same("the invoices", &rows, &wanted)?;
            let key = &self.home.key;
            let credits = call(cluster, node, key, "GET", "/v1/credits", None).await?.ok(200)?;
            same("the balance", &credits["balance_minor"], &json!(300))?;
        }
        Ok(())
    }
}
