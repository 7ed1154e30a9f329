//! Metrics of the operator's books. Only the owner of a shard counts it, so the sum over all nodes is that of the cluster.

use actors::System;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGauge, IntGaugeVec, Opts};
use protocol::billing::books::{self, Summary};
use protocol::billing::{Query, Report};
use protocol::{CommandTime, TenantId};

/// Adds up the books at each scrape.
#[derive(Debug)]
pub struct BooksState {
    system: System,
    /// Describes the metrics to the registry; it is never filled.
    described: Figures,
}

#[derive(Debug)]
struct Figures {
    amounts: IntGaugeVec,
    customers: IntGauge,
    suspended: IntGauge,
    overdue: IntGauge,
}

impl BooksState {
    pub fn new(system: System) -> Result<Self, prometheus::Error> {
        Ok(Self { system, described: Figures::new()? })
    }
}

impl Collector for BooksState {
    fn desc(&self) -> Vec<&Desc> {
        self.described.all().into_iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        // The names are constants, and `described` was made with the same ones.
        let figures =
            Figures::new().unwrap_or_else(|error| unreachable!("invalid metric: {error}"));
        figures.fill(&self.system);
        figures.all().into_iter().flat_map(Collector::collect).collect()
    }
}

impl Figures {
    fn new() -> Result<Self, prometheus::Error> {
        let amounts = Opts::new("books_amount_minor", "Sums of the books of owned shards");
        Ok(Self {
            amounts: IntGaugeVec::new(amounts, &["kind", "currency"])?,
            customers: IntGauge::new("books_customers", "Customers in the books of owned shards")?,
            suspended: IntGauge::new(
                "books_suspended_customers",
                "Customers of owned shards that are suspended for their debts",
            )?,
            overdue: IntGauge::new("books_overdue_invoices", "Overdue invoices of owned shards")?,
        })
    }

    fn all(&self) -> [&dyn Collector; 4] {
        [&self.amounts, &self.customers, &self.suspended, &self.overdue]
    }

    fn fill(&self, system: &System) {
        let balance = of_owned_shards(system).balance;
        let currency = system.router.terms().currency;
        let set = |kind: &str, minor: u64| {
            self.amounts.with_label_values(&[kind, currency.as_str()]).set(minor as i64);
        };
        set("invoiced", balance.sums.invoiced_minor);
        set("paid", balance.sums.paid_minor);
        set("credited", balance.sums.credited_minor);
        set("open", balance.sums.open_minor);
        set("revenue", balance.sums.revenue_minor);
        set("received", balance.sums.received_minor);
        set("returned", balance.sums.returned_minor);
        set("overdue", balance.overdue_minor);
        set("processing", balance.processing_minor);
        set("prepaid", balance.prepaid_minor);
        self.customers.set(balance.customers as i64);
        self.suspended.set(balance.suspended as i64);
        self.overdue.set(balance.overdue_invoices as i64);
    }
}

fn of_owned_shards(system: &System) -> Summary {
    let now = CommandTime::at(base::clock::now());
    let query = Query::Books(books::Query::Summary);
    let mut all = Summary::default();
    for group in system.host.groups() {
        if group.id().is_meta() || group.leadership().borrow().owned.is_none() {
            continue;
        }
        let report = group.view().billing_report(TenantId::CLUSTER, &query, now);
        if let Some(Report::Books(books::Report::Summary(summary))) = report {
            all.add(&summary);
        }
    }
    all
}
