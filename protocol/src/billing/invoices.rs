//! Invoices. Invariant: after its closing, only the status of an invoice and the sums that settle it change.

use serde::{Deserialize, Serialize};

use super::customers::Details;
use super::terms::Party;
use super::{CURRENCY, Item, Line};
use crate::time::Month;
use crate::{Digest, TenantId, Time};

/// The state of an invoice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// Its period is still running.
    Draft,
    Open,
    Paid(Time),
    Void,
}

/// The bill for a month or a part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Invoice {
    /// The number of its period, from 1. A month without a line has a number and no invoice.
    pub number: u64,
    pub month: Month,
    pub starts_at: Time,
    pub ends_at: Time,
    pub status: Status,
    pub lines: Vec<Line>,
    /// The part that credits have paid at its closing.
    pub credit_minor: u64,
    /// `None` until the shard keeps books.
    pub booked: Option<Box<Booked>>,
}

/// The particulars of an invoice at its closing, and the sums that settle it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Booked {
    /// Counts the invoices of the customer without a gap. A draft has 0.
    pub sequence: u64,
    pub currency: String,
    pub seller: Party,
    pub details: Details,
    pub footer: String,
    /// An invoice of an earlier release lacks the plan, the rates and the due date.
    pub plan: Option<String>,
    pub rates: Vec<UnitPrice>,
    pub issued_at: Time,
    pub due_at: Option<Time>,
    pub tax_minor: u64,
    pub is_collected: bool,
    /// By money, also from prepaid credits.
    pub paid_minor: u64,
    /// By credits of the operator.
    pub granted_minor: u64,
    /// The part of those that was given for this invoice alone. A void gives back the rest.
    pub waived_minor: u64,
    /// Paid and given back. It is not due again.
    pub refunded_minor: u64,
}

/// The units of a line that have one price.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitPrice {
    pub item: Item,
    pub quantity: u64,
    /// For the base fee, that of a whole month.
    pub unit_micros: u64,
    /// The units were priced under an earlier plan, or capped by a budget.
    pub is_average: bool,
}

impl Status {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Open => "open",
            Self::Paid(_) => "paid",
            Self::Void => "void",
        }
    }
}

impl Invoice {
    /// The sum of the lines.
    #[must_use]
    pub fn subtotal_minor(&self) -> u64 {
        self.lines.iter().map(|line| line.amount_minor).sum()
    }

    /// The sum of the lines and the tax.
    #[must_use]
    pub fn gross_minor(&self) -> u64 {
        self.subtotal_minor() + self.booked.as_ref().map_or(0, |booked| booked.tax_minor)
    }

    /// The amount that was left to pay at its closing.
    #[must_use]
    pub fn total_minor(&self) -> u64 {
        self.gross_minor() - self.credit_minor
    }

    /// The amount that is left to pay now.
    #[must_use]
    pub fn due_minor(&self) -> u64 {
        match (self.status, &self.booked) {
            (Status::Paid(_) | Status::Void, _) => 0,
            (Status::Open, Some(it)) => self
                .gross_minor()
                .saturating_sub(it.paid_minor + it.granted_minor + it.refunded_minor),
            (Status::Draft | Status::Open, _) => self.total_minor(),
        }
    }

    #[must_use]
    pub fn currency(&self) -> &str {
        self.booked.as_ref().map_or(CURRENCY, |booked| &booked.currency)
    }

    /// The number that people see: ten digits for the customer, and the sequence.
    #[must_use]
    pub fn reference(&self, tenant: TenantId) -> Option<String> {
        let sequence = self.booked.as_ref()?.sequence;
        let customer = Digest::of(tenant.0.to_be_bytes()).prefix() >> 24;
        (sequence > 0).then(|| format!("{customer:010X}-{sequence:04}"))
    }
}

/// The released layout. It has no `Option`, so its status carries the addition.
#[derive(Serialize, Deserialize)]
struct Stored(u64, Month, Time, Time, StoredStatus, Vec<Line>, u64);

#[derive(Serialize, Deserialize)]
enum StoredStatus {
    Draft,
    Open,
    Paid(Time),
    With(Status, Option<Box<Booked>>),
}

impl From<Invoice> for Stored {
    fn from(it: Invoice) -> Self {
        let status = match (it.status, it.booked) {
            (Status::Draft, None) => StoredStatus::Draft,
            (Status::Open, None) => StoredStatus::Open,
            (Status::Paid(at), None) => StoredStatus::Paid(at),
            (status, booked) => StoredStatus::With(status, booked),
        };
        Self(it.number, it.month, it.starts_at, it.ends_at, status, it.lines, it.credit_minor)
    }
}

impl From<Stored> for Invoice {
    fn from(
        Stored(number, month, starts_at, ends_at, status, lines, credit_minor): Stored,
    ) -> Self {
        let (status, booked) = match status {
            StoredStatus::Draft => (Status::Draft, None),
            StoredStatus::Open => (Status::Open, None),
            StoredStatus::Paid(at) => (Status::Paid(at), None),
            StoredStatus::With(status, booked) => (status, booked),
        };
        Self { number, month, starts_at, ends_at, status, lines, credit_minor, booked }
    }
}
