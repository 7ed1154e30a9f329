//! A shard with one customer, whose tests act as the tenant, the operator and the provider.

use std::borrow::Cow;

use protocol::billing::books::{self, Booking, Change, Condition, Statement};
use protocol::billing::customers::Customer;
use protocol::billing::entries::{Entry, Kind};
use protocol::billing::payments::{self, Method, Order, Payment};
use protocol::billing::terms::Terms;
use protocol::billing::{Invoice, Query, Report};
use protocol::id::{InvoiceId, base62_of_u128};
use protocol::jobs::Priority;
use protocol::plans::Plan;
use protocol::prices::Meter;
use protocol::records::{Transaction, Write};
use protocol::tenants::{self, Status, Tenant};
use protocol::{Command, Outcome, Refusal, TenantId, Time};

use super::{Call, DAY_MS, Shard, plan, price, start};
use crate::Direction;

pub(super) const TENANT: TenantId = TenantId(1);

pub(super) struct Shop {
    pub(super) shard: Shard,
    payments: u64,
}

/// A document costs 100 cents.
pub(super) fn metered() -> Plan {
    plan("metered", 0, [(Meter::Documents, price(0, None, &[(0, 1_000_000)]))])
}

pub(super) fn card() -> Method {
    Method { id: "pm_1".to_owned(), kind: "card".to_owned(), label: "visa 4242".to_owned() }
}

impl Shop {
    /// The operator collects invoices.
    pub(super) fn new(plan: &Plan) -> Self {
        let mut shop = Self::without_books(plan);
        shop.set_terms(|terms| terms.collects = true);
        shop
    }

    pub(super) fn without_books(plan: &Plan) -> Self {
        let mut shard = Shard::new(start());
        shard.apply(Command::BeginFeed).unwrap();
        shard.create(plan);
        shard.wait(0);
        Self { shard, payments: 0 }
    }

    pub(super) fn set_terms(&mut self, change: impl FnOnce(&mut Terms)) {
        let mut terms = self.shard.machine.billing.terms().cloned().unwrap_or_default();
        terms.version += 1;
        change(&mut terms);
        self.shard.apply(Command::Terms(Box::new(terms))).unwrap();
    }

    /// Moves the clock, and reviews the customer as its owner does.
    pub(super) fn wait_days(&mut self, days: u64) {
        for _ in 0..days {
            self.shard.wait(DAY_MS);
            let Statement { customer, terms, tenant, now, .. } = self.statement();
            if tenant.and_then(|it| customer.reviews_at(&terms, &it)).is_some_and(|at| at <= now) {
                self.book(Change::Review);
            }
        }
    }

    pub(super) fn transact(&mut self, writes: Vec<Write>) -> Outcome {
        let transaction = Transaction { writes, ..Transaction::default() };
        self.shard.apply(Command::Transact(TENANT, Box::new(transaction)))
    }

    pub(super) fn book(&mut self, change: Change) {
        let condition = Condition::Revision(self.customer().revision);
        self.transact(vec![Write::Book(Booking { condition, changes: vec![change] })]).unwrap();
    }

    pub(super) fn operate(&mut self, command: tenants::Command) {
        self.shard.apply(Command::Tenant(TENANT, command)).unwrap();
    }

    pub(super) fn scan(&mut self, quantity: u64) -> Result<(), Refusal> {
        let priority = Priority::Normal;
        self.shard
            .call(TENANT, Call::Work { meter: Meter::Documents, quantity, cached: 0, priority })
    }

    /// Scans, and closes the period.
    pub(super) fn bill(&mut self, documents: u64) {
        self.scan(documents).unwrap();
        self.shard.call(TENANT, Call::Close).unwrap();
    }

    pub(super) fn grant(&mut self, cents: u64, expires_at: Option<u64>) {
        self.shard.call(TENANT, Call::Credit { cents, expires_at }).unwrap();
    }

    pub(super) fn set_method(&mut self, method: Option<Method>) {
        self.book(Change::Method { method, at: Time(self.shard.now) });
    }

    pub(super) fn choose(&mut self, plan: Plan) {
        self.book(Change::Choose(Box::new(plan)));
    }

    pub(super) fn void(&mut self, invoice: u64) {
        self.book(Change::Void { invoice, reason: String::new() });
    }

    /// A confirmed payment that the books do not have yet.
    pub(super) fn payment(&mut self, amount_minor: u64, invoice: Option<u64>) -> Payment {
        self.payments += 1;
        let invoice = invoice.map(|number| InvoiceId::of(TENANT, number).to_string());
        Payment {
            id: format!("pay_{:04}{}", self.payments, base62_of_u128(TENANT.0)),
            status: payments::Status::Confirmed,
            order: Order { amount_minor, invoice, ..Order::default() },
            created_at: Time(self.shard.now),
            ..Payment::default()
        }
    }

    pub(super) fn pay(&mut self, amount_minor: u64, invoice: Option<u64>) -> Payment {
        let payment = self.payment(amount_minor, invoice);
        self.report(payment.clone());
        payment
    }

    pub(super) fn report(&mut self, payment: Payment) {
        self.book(Change::Payment { payment: Box::new(payment), reason: String::new() });
    }

    pub(super) fn statement(&self) -> Statement {
        let report = self.shard.report(TENANT, &Query::Books(books::Query::Statement));
        let Report::Books(books::Report::Statement(statement)) = report else {
            panic!("no statement")
        };
        *statement
    }

    pub(super) fn customer(&self) -> Customer {
        self.statement().customer
    }

    pub(super) fn tenant(&self) -> &Tenant {
        self.shard.machine.tenants.get(TENANT).unwrap()
    }

    pub(super) fn status(&self) -> Status {
        self.tenant().status(Time(self.shard.now))
    }

    pub(super) fn invoices(&self) -> Vec<Invoice> {
        self.shard.machine.billing.invoices_of(TENANT).map(Cow::into_owned).collect()
    }

    /// The amount of each invoice.
    pub(super) fn billed(&self) -> Vec<u64> {
        self.invoices().iter().map(Invoice::gross_minor).collect()
    }

    /// The debt of each invoice.
    pub(super) fn due(&self) -> Vec<u64> {
        self.invoices().iter().map(Invoice::due_minor).collect()
    }

    pub(super) fn prepaid_minor(&self) -> u64 {
        self.statement().balance.prepaid_minor
    }

    /// The rest of all credits, also of prepaid and expired ones.
    pub(super) fn credits_minor(&self) -> u64 {
        self.shard.machine.billing.credits_of(TENANT).map(|it| it.remaining_minor).sum()
    }

    pub(super) fn entries(&self) -> Vec<Entry> {
        let keys = (TENANT, 0)..=(TENANT, u64::MAX);
        let rows = self.shard.machine.billing.books.entries.range(keys, Direction::Ascending);
        rows.map(|(_, entry)| entry.into_owned()).collect()
    }

    /// The amounts of the entries of a kind.
    pub(super) fn entered(&self, kind: Kind) -> Vec<u64> {
        self.entries().iter().filter(|it| it.kind == kind).map(|it| it.amount_minor).collect()
    }
}
