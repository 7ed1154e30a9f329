//! Changes and reads of the operator's books. Each shard has those of its tenants, also of deleted ones.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Invoice;
use super::customers::{Customer, Details, Sums};
use super::entries::Entry;
use super::payments::{self, Method, Payment};
use super::terms::Terms;
use crate::plans::Plan;
use crate::tenants::Tenant;
use crate::time::Month;
use crate::{TenantId, Time};

/// Changes of one customer. Their proposer has checked them against a [`Statement`], so none is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Booking {
    pub condition: Condition,
    pub changes: Vec<Change>,
}

/// The value that a field of the [`Customer`] must still have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    Revision(u64),
    Announced(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Stores the new state of a payment, and books its difference from the old one.
    Payment {
        payment: Box<Payment>,
        reason: String,
    },
    /// Drops a payment whose page has expired. Its record stays, for a late report.
    Forget(String),
    Void {
        invoice: u64,
        reason: String,
    },
    /// Lowers the debt of an open invoice.
    Credit {
        invoice: u64,
        amount_minor: u64,
        reason: String,
    },
    Details(Box<Details>),
    Cap(Option<u64>),
    ProviderId(String),
    Method {
        method: Option<Method>,
        at: Time,
    },
    /// An upgrade at once, and any other plan when the month ends.
    Choose(Box<Plan>),
    /// The same after a payment, which also ends a trial.
    Buy(Box<Plan>),
    Cancel,
    /// Reminds, suspends, or gives notice of the end of a trial, if it is time.
    Review,
    /// The entries up to `announced` have their mails, and the journal has the rows of the revision `saved`.
    Filed {
        announced: u64,
        saved: Option<u64>,
    },
    /// The collector leaves the customer until then, unless it changes.
    Rest {
        until: Option<Time>,
    },
    /// Puts back rows from the journal.
    Restore(Vec<u8>),
}

/// A read of the books. The first two are about the tenant of the request, and the others about its shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    Statement,
    Payment(String),
    /// The payment of a payment intent.
    Intent(String),
    List(Listing),
    Summary,
}

/// Selects a page of rows, in the order of their customers and then of their own numbers or ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    pub of: Listed,
    pub customer: Option<TenantId>,
    /// Bounds the time of an entry, the creation of a payment, or the beginning of an invoice's month in UTC.
    pub since: Option<Time>,
    pub before: Option<Time>,
    pub after: Option<Position>,
    pub limit: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Listed {
    Invoices(Option<InvoiceFilter>),
    Payments(Option<payments::Status>),
    Entries,
    Balances,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvoiceFilter {
    Open,
    Overdue,
    Paid,
    Void,
}

/// The place of a row in its list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub customer: TenantId,
    /// Of an invoice or an entry.
    pub number: u64,
    /// Of a payment.
    pub id: String,
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    Statement(Box<Statement>),
    Payment(Option<Box<Payment>>),
    Page(Page),
    Summary(Summary),
}

/// All that a decision about a customer needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    pub id: TenantId,
    pub customer: Customer,
    /// `None` if it is deleted.
    pub tenant: Option<Tenant>,
    pub terms: Terms,
    /// The payments of [`Customer::live`].
    pub live: Vec<Payment>,
    pub balance: Balance,
    pub now: Time,
    pub month_ends_at: Time,
}

/// It can have fewer rows than were asked for, or none, although it has a successor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub rows: Vec<ListedRow>,
    pub next: Option<Position>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedRow {
    pub customer: TenantId,
    pub name: String,
    pub value: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value {
    Invoice { invoice: Invoice, is_overdue: bool },
    Payment(Box<Payment>),
    Entry(Entry),
    Balance(Balance),
}

/// The money of one customer, or of several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    /// Of all months.
    pub sums: Sums,
    pub overdue_minor: u64,
    pub processing_minor: u64,
    pub prepaid_minor: u64,
    pub overdue_invoices: u64,
    pub customers: u64,
    /// The customers that are suspended for their debts, and those whose tenants are deleted.
    pub suspended: u64,
    pub deleted: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub balance: Balance,
    pub months: BTreeMap<Month, Sums>,
    /// Whether any amount is stored, whose currency must then stay.
    pub has_money: bool,
}

impl Summary {
    /// Adds that of other customers.
    pub fn add(&mut self, other: &Self) {
        let balance = &mut self.balance;
        balance.sums = balance.sums.plus(other.balance.sums);
        balance.overdue_minor += other.balance.overdue_minor;
        balance.processing_minor += other.balance.processing_minor;
        balance.prepaid_minor += other.balance.prepaid_minor;
        balance.overdue_invoices += other.balance.overdue_invoices;
        balance.customers += other.balance.customers;
        balance.suspended += other.balance.suspended;
        balance.deleted += other.balance.deleted;
        self.has_money |= other.has_money;
        for (&month, &sums) in &other.months {
            let own = self.months.entry(month).or_default();
            *own = own.plus(sums);
        }
    }
}

impl ListedRow {
    #[must_use]
    pub fn position(&self) -> Position {
        let first = Position { customer: self.customer, number: 0, id: String::new() };
        match &self.value {
            Value::Invoice { invoice, .. } => Position { number: invoice.number, ..first },
            Value::Entry(entry) => Position { number: entry.number, ..first },
            Value::Payment(payment) => Position { id: payment.id.clone(), ..first },
            Value::Balance(_) => first,
        }
    }
}
