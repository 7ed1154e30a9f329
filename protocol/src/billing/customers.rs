//! A tenant as the books know it. Invariant: its money received less its money returned is the money in its invoices
//! plus that in its prepaid credits.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::payments::Method;
use super::terms::{Party, Terms};
use super::{Invoice, Status};
use crate::Time;
use crate::plans::Plan;
use crate::prices::Counts;
use crate::tenants::Tenant;
use crate::time::Month;

/// A customer is told so long before its trial ends.
const TRIAL_NOTICE_MS: u64 = 3 * 86_400_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Customer {
    /// Rises with each change.
    pub revision: u64,
    /// The last name of its tenant.
    pub name: String,
    pub details: Details,
    /// Its id at Stripe.
    pub provider_id: Option<String>,
    pub method: Option<Method>,
    /// When the customer began to save that method, or removed it. Older reports change nothing.
    pub method_at: Time,
    pub subscription: Subscription,
    /// Its open invoices, by their periods.
    pub debts: BTreeMap<u64, Debt>,
    /// The ids of its payments that are pending or processing.
    pub live: BTreeSet<String>,
    /// The sum of those that are processing.
    pub processing_minor: u64,
    /// The rest of each credit that was paid for, by its number.
    pub prepaid: BTreeMap<u64, u64>,
    pub dunning: Dunning,
    pub months: BTreeMap<Month, Sums>,
    /// The numbers of its last invoice and its last entry.
    pub invoices: u64,
    pub entries: u64,
    /// The last entry whose mails and events are sent.
    pub announced: u64,
    /// The rows that the journal lacks.
    pub unsaved: BTreeSet<Row>,
}

/// The settings for the next invoices of a customer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    pub buyer: Party,
    /// In millionths.
    pub tax_rate: u32,
    /// Stands beside the tax, for example the reason of an exemption.
    pub tax_note: String,
    /// It is neither charged nor suspended.
    pub is_exempt: bool,
}

/// The future of a customer's plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// It takes effect when the running month ends.
    pub next: Option<Next>,
    /// The first month with the prices that the plan has for new customers.
    pub new_prices_from: Option<Month>,
    pub purchase: Option<Purchase>,
    pub is_cancelled: bool,
    /// The end of the trial of which the customer was told.
    pub noticed_trial_end: Option<Time>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Next {
    Plan(Box<Plan>),
    End,
}

/// The moment at which a customer has moved to its plan by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purchase {
    /// The tenant's calendar day.
    pub day: u64,
    /// The meters of that month until then.
    pub used: Counts,
    /// The included units of the plans that it bought earlier in that month were worth so much more than their days.
    pub carried_minor: u64,
}

/// The unpaid part of an invoice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Debt {
    pub amount_minor: u64,
    pub due_at: Option<Time>,
    pub is_collected: bool,
}

/// The progress of collecting a customer's debts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dunning {
    /// The declined charges since the last invoice or payment method.
    pub declines: u16,
    /// `None` while no charge is to be tried.
    pub charge_at: Option<Time>,
    /// The grace counts from the reminder, so that an outage of skep shortens it for nobody.
    pub reminded_at: Option<Time>,
}

/// Names a row of a customer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Row {
    Customer,
    Invoice(u64),
    /// The usage behind an invoice.
    Period(u64),
    Credit(u64),
    Payment(String),
    Entry(u64),
}

/// The money of a month. Invoices count for their period unless they are void, and payments for their day in UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sums {
    /// With tax. It is the sum of the next three.
    pub invoiced_minor: u64,
    pub paid_minor: u64,
    /// By the operator's credits and by refunds.
    pub credited_minor: u64,
    pub open_minor: u64,
    /// The part of `paid_minor` and `open_minor` that is no tax.
    pub revenue_minor: u64,
    pub received_minor: u64,
    /// By refunds and lost disputes.
    pub returned_minor: u64,
}

impl Customer {
    /// Whether skep charges and suspends it.
    #[must_use]
    pub fn is_collected(&self, terms: &Terms) -> bool {
        terms.collects && !self.details.is_exempt
    }

    /// The debts that skep collects, oldest first.
    pub fn collected(&self) -> impl Iterator<Item = (u64, Debt)> {
        self.debts
            .iter()
            .filter(|(_, debt)| debt.is_collected)
            .map(|(&number, &debt)| (number, debt))
    }

    /// The sum of the collected debts for which no money is on its way.
    #[must_use]
    pub fn chargeable_minor(&self) -> u64 {
        let all: u64 = self.collected().map(|(_, debt)| debt.amount_minor).sum();
        all.saturating_sub(self.processing_minor)
    }

    /// The time of the next charge.
    #[must_use]
    pub fn charges_at(&self, terms: &Terms) -> Option<Time> {
        let is_worth_it = self.chargeable_minor() >= terms.collected_minor_min();
        self.dunning
            .charge_at
            .filter(|_| self.is_collected(terms) && self.method.is_some() && is_worth_it)
    }

    /// The time from which it is late with more than a small amount, if `expected_minor` arrive.
    #[must_use]
    pub fn late_from(&self, terms: &Terms, expected_minor: u64) -> Option<Time> {
        let mut debts: Vec<_> = self.collected().map(|(_, debt)| debt).collect();
        debts.sort_by_key(|debt| debt.due_at);
        let mut sum = 0;
        let is_enough = |debt: &Debt| {
            sum += debt.amount_minor;
            sum >= expected_minor + terms.collected_minor_min()
        };
        debts.into_iter().find(is_enough)?.due_at
    }

    /// The debts that are past their due date. Those that are carried forward or being debited are not.
    pub fn overdue(&self, terms: &Terms, now: Time) -> impl Iterator<Item = (u64, Debt)> {
        let is_late = self.late_from(terms, self.processing_minor).is_some_and(|at| at <= now);
        let debts = self.debts.iter().map(|(&number, &debt)| (number, debt));
        debts.filter(move |(_, debt)| {
            debt.due_at.is_some_and(|at| at <= now) && (is_late || !debt.is_collected)
        })
    }

    /// The time of the reminder, unless it is sent.
    #[must_use]
    pub fn reminds_at(&self, terms: &Terms) -> Option<Time> {
        let is_wanted = self.is_collected(terms) && self.dunning.reminded_at.is_none();
        self.late_from(terms, self.processing_minor).filter(|_| is_wanted)
    }

    /// The time from which it is suspended, once it has its reminder.
    #[must_use]
    pub fn suspends_at(&self, terms: &Terms) -> Option<Time> {
        let late =
            self.late_from(terms, self.processing_minor).filter(|_| self.is_collected(terms))?;
        Some(self.dunning.reminded_at?.max(late).plus_days(terms.grace_days))
    }

    /// The time of the notice that its trial ends, unless it is sent.
    #[must_use]
    pub fn notices_trial_at(&self, terms: &Terms, tenant: &Tenant) -> Option<Time> {
        let Subscription { is_cancelled, noticed_trial_end, .. } = self.subscription;
        let is_wanted =
            self.is_collected(terms) && !is_cancelled && noticed_trial_end != tenant.trial_ends_at;
        tenant
            .trial_ends_at
            .filter(|_| is_wanted)
            .map(|end| Time(end.0.saturating_sub(TRIAL_NOTICE_MS)))
    }

    /// The next time at which a review changes something.
    #[must_use]
    pub fn reviews_at(&self, terms: &Terms, tenant: &Tenant) -> Option<Time> {
        let times = [
            self.reminds_at(terms),
            self.suspends_at(terms).filter(|_| !tenant.standing.is_unpaid),
            self.notices_trial_at(terms, tenant),
            tenant.trial_ends_at.filter(|_| tenant.standing.renews),
        ];
        times.into_iter().flatten().min()
    }
}

impl Sums {
    /// The share of an invoice in its month.
    #[must_use]
    pub fn of(invoice: &Invoice) -> Self {
        let Some(booked) = invoice.booked.as_ref().filter(|_| invoice.status != Status::Void)
        else {
            return Self::default();
        };
        let invoiced_minor = invoice.gross_minor();
        let credited_minor = booked.granted_minor + booked.refunded_minor;
        let net =
            u128::from(invoiced_minor - credited_minor) * u128::from(invoice.subtotal_minor());
        Self {
            invoiced_minor,
            paid_minor: booked.paid_minor,
            credited_minor,
            open_minor: invoice.due_minor(),
            revenue_minor: (net / u128::from(invoiced_minor.max(1))) as u64,
            ..Self::default()
        }
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        self.with(other, u64::saturating_add)
    }

    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        self.with(other, u64::saturating_sub)
    }

    fn with(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            invoiced_minor: combine(self.invoiced_minor, other.invoiced_minor),
            paid_minor: combine(self.paid_minor, other.paid_minor),
            credited_minor: combine(self.credited_minor, other.credited_minor),
            open_minor: combine(self.open_minor, other.open_minor),
            revenue_minor: combine(self.revenue_minor, other.revenue_minor),
            received_minor: combine(self.received_minor, other.received_minor),
            returned_minor: combine(self.returned_minor, other.returned_minor),
        }
    }
}
