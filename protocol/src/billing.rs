//! Invoices, credits and the ledger that explains them. Invariant: an invoice follows from the rows of its period and
//! from the credits alone.

use serde::{Deserialize, Serialize};

use crate::id::InvoiceId;
use crate::prices::{CENT_MICROS, Counts, Meter, Rounding, Unit};
use crate::time::Month;
use crate::{KeyId, TenantId, Time};

pub mod books;
pub mod customers;
pub mod entries;
mod invoices;
pub mod payments;
pub mod terms;

pub use invoices::{Booked, Invoice, Status, UnitPrice};

/// The currency of a cluster whose operator has chosen none.
pub const CURRENCY: &str = "USD";
/// Most credits that an operator can give to one tenant. Payments are never refused.
pub const CREDITS_MAX: u64 = 10_000;
/// Most rows of one meter and day that name their API key. Further keys are counted together.
pub const DAY_ROWS_MAX: usize = 64;
/// Most tallies in one command.
pub const TALLIES_MAX: usize = 2_048;

/// The subject of a line of an invoice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Item {
    /// The base fee; its quantity is days.
    Base,
    Usage(Meter),
    /// The rest of the fee of a plan that was bought, used up and left within one month.
    Allowance,
}

impl Item {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Base => "base",
            Self::Allowance => "allowance",
            Self::Usage(meter) => meter.name(),
        }
    }

    /// The number by which the `micros` of its rows are still to be divided. A day's row has the fee of the whole month,
    /// so that nothing is rounded before the line.
    #[must_use]
    pub fn divisor(self, month: Month) -> u64 {
        match self {
            Self::Base => month.days().count() as u64,
            Self::Usage(_) | Self::Allowance => 1,
        }
    }
}

/// Names a row of the ledger of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RowId {
    /// The number of its invoice.
    pub period: u64,
    pub item: Item,
    /// The tenant's calendar day, counted from 1970-01-01.
    pub day: u32,
    /// `None` for usage that belongs to no single API key.
    pub key: Option<KeyId>,
    /// `None` for the base fee.
    pub unit: Option<Unit>,
    /// Whether the plan had a price for it. Other rows are on no invoice.
    pub is_billed: bool,
}

impl RowId {
    /// No row of the period is before this one.
    #[must_use]
    pub fn first_of(period: u64) -> Self {
        Self { period, item: Item::Base, day: 0, key: None, unit: None, is_billed: false }
    }
}

/// Units and their price.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amount {
    pub quantity: u64,
    /// The documents among them that the result cache answered.
    pub cached: u64,
    /// See [`Item::divisor`].
    pub micros: u64,
}

impl Amount {
    /// Adds another amount to this one.
    pub fn add(&mut self, other: Self) {
        self.quantity = self.quantity.saturating_add(other.quantity);
        self.cached = self.cached.saturating_add(other.cached);
        self.micros = self.micros.saturating_add(other.micros);
    }
}

/// A line of an invoice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    pub item: Item,
    pub quantity: u64,
    pub amount_minor: u64,
}

impl Rounding {
    /// The lines of these sums.
    pub fn lines(self, month: Month, sums: impl IntoIterator<Item = (Item, Amount)>) -> Vec<Line> {
        let mut usage_micros = 0_u64;
        let line = |(item, Amount { quantity, micros, .. }): (Item, Amount)| {
            let amount_minor = if self == Self::SumUp && item != Item::Base {
                let before = usage_micros.div_ceil(CENT_MICROS);
                usage_micros = usage_micros.saturating_add(micros);
                usage_micros.div_ceil(CENT_MICROS) - before
            } else {
                let cent = CENT_MICROS * item.divisor(month);
                micros.saturating_add(cent / 2) / cent
            };
            Line { item, quantity, amount_minor }
        };
        sums.into_iter().map(line).collect()
    }
}

impl InvoiceId {
    /// The id of an invoice. Those of two tenants differ, because the ids of tenants have random bits.
    #[must_use]
    pub fn of(tenant: TenantId, number: u64) -> Self {
        Self(tenant.0 ^ u128::from(number))
    }

    /// The number of the invoice among those of the tenant.
    #[must_use]
    pub fn number(self, tenant: TenantId) -> Option<u64> {
        u64::try_from(self.0 ^ tenant.0).ok()
    }
}

/// Money that pays for invoices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credit {
    /// Counted from 1 for each tenant.
    pub number: u64,
    pub amount_minor: u64,
    pub remaining_minor: u64,
    pub reason: String,
    pub created_at: Time,
    pub expires_at: Option<Time>,
}

impl Credit {
    /// The amount that it can pay of a period that ends at this time.
    #[must_use]
    pub fn available_minor(&self, at: Time) -> u64 {
        if self.expires_at.is_some_and(|end| end < at) { 0 } else { self.remaining_minor }
    }
}

/// The resources that a tenant has taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    pub cpu_us: u64,
    pub request_bytes: u64,
    pub response_bytes: u64,
}

impl Resources {
    /// Adds other resources to these.
    pub fn add(&mut self, other: Self) {
        self.cpu_us += other.cpu_us;
        self.request_bytes += other.request_bytes;
        self.response_bytes += other.response_bytes;
    }
}

/// Work without a price that a node has counted by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub requests: u64,
    pub searches: u64,
    pub resources: Resources,
}

impl Tally {
    /// Adds another tally to this one.
    pub fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.searches += other.searches;
        self.resources.add(other.resources);
    }
}

/// The tenant and the API key of a [`Tally`].
pub type Tallied = (TenantId, Option<KeyId>);

/// A command for the account of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Charges a search that no limit on requests counts.
    Search {
        key: KeyId,
        is_request: bool,
    },
    /// Ends the running period with an invoice.
    Close,
    Credit {
        amount_minor: u64,
        expires_at: Option<Time>,
        reason: String,
    },
}

/// The figures of a month besides those of [`crate::usage::Usage`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Figures {
    pub meters: Counts,
    pub resources: Resources,
    /// The lines of its invoices, before credits.
    pub invoiced_minor: u64,
    /// The payments that were confirmed in it.
    pub paid_minor: u64,
}

/// A read of the account of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    Figures(crate::usage::Period),
    /// The meters since the account was opened.
    Totals,
    /// The invoice that closing the period now would give, or its usage at the prices of another plan.
    Upcoming(Option<Box<crate::plans::Plan>>),
    /// An invoice, also the running one.
    Invoice(u64),
    /// Like [`Self::Invoice`], with the rows of its period.
    Explained(u64),
    Invoices {
        after: Option<u64>,
        limit: u32,
        ascending: bool,
    },
    Credits,
    /// The usage of the newest months, up to this one of the tenant.
    Months(u16),
    /// The rows of all periods in the order of their ids, with the base fee of today.
    Ledger {
        after: Option<RowId>,
        limit: u32,
    },
    Books(books::Query),
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    Figures(Figures),
    Invoice(Invoice, Vec<(RowId, Amount)>),
    Invoices(Vec<Invoice>),
    /// The credits with money left come first, and the newest among them.
    Credits {
        balance_minor: u64,
        credits: Vec<Credit>,
        has_more: bool,
        at: Time,
    },
    /// The newest month first.
    Months(Vec<(Month, crate::usage::Usage)>),
    Ledger(Vec<(RowId, Amount)>),
    Books(books::Report),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_rounded_half_up_or_their_sum_up() {
        let month = Month { year: 2027, month: 2 };
        let sums = [
            (Item::Base, 14 * CENT_MICROS),
            (Item::Usage(Meter::Documents), 14_999),
            (Item::Usage(Meter::Pages), 5_000),
        ];
        let sums = sums.map(|(item, micros)| (item, Amount { micros, ..Amount::default() }));
        let cents = |rounding: Rounding| -> Vec<_> {
            rounding.lines(month, sums).iter().map(|line| line.amount_minor).collect()
        };
        assert_eq!(cents(Rounding::LinesHalfUp), [1, 1, 1]);
        assert_eq!(cents(Rounding::SumUp), [1, 2, 0]);
    }
}
