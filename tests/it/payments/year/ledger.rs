//! The expected debts and payments of a customer, by the rules of the manual. It reads nothing from skep.

use std::collections::BTreeMap;

use jiff::civil::Date;
use serde_json::{Value, json};

use crate::payments::shop::{Plan, SMALL, TRIAL_DAYS};
use crate::payments::stand_in::Bank;

const CHARGE_MIN: u64 = 50;

/// All amounts are cents.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// `None` after its end.
    pub(super) plan: Option<Plan>,
    /// The plan after this month, or after the trial.
    pub(super) next: Option<Plan>,
    pub(super) is_in_trial: bool,
    pub(super) is_suspended: bool,
    pub(super) bank: Option<Bank>,
    pub(super) tax_percent: u64,
    /// The monthly fee, added up over the days of this month.
    fee_days: u64,
    pub(super) usage: u64,
    /// With tax, by month.
    pub(super) invoices: BTreeMap<String, u64>,
    /// The amount of each intent that Stripe should have, also of failed ones.
    pub(super) attempts: Vec<u64>,
    pub(super) processing: u64,
    received: u64,
    pub(super) refunded: u64,
    pub(super) lost: u64,
}

impl Ledger {
    pub(super) fn new(plan: Plan, tax_percent: u64) -> Self {
        Self {
            plan: Some(plan),
            next: Some(plan),
            is_in_trial: plan == SMALL,
            tax_percent,
            ..Self::default()
        }
    }

    /// A day costs the fee of the plan that the customer can use in its evening.
    pub(super) fn end_day(&mut self, day: Date) {
        if self.is_in_trial && day.day() > TRIAL_DAYS {
            self.is_in_trial = false;
            self.next = self.next.filter(|_| self.bank.is_some());
            self.plan = self.next;
        }
        if !self.is_in_trial && !self.is_suspended {
            self.fee_days += self.plan.map_or(0, |plan| plan.fee);
        }
        if day == day.last_of_month() {
            let days = day.day() as u64;
            let net = (std::mem::take(&mut self.fee_days) + days / 2) / days
                + std::mem::take(&mut self.usage);
            if net > 0 {
                self.invoices.insert(
                    day.strftime("%Y-%m").to_string(),
                    net + (net * self.tax_percent + 50) / 100,
                );
            }
            self.plan = self.next;
        }
    }

    pub(super) fn choose(&mut self, plan: Plan) {
        self.next = Some(plan);
        if self.plan.is_none_or(|own| plan.fee > own.fee) {
            self.plan = self.next;
        }
    }

    /// skep charges the saved payment method, if the debt is worth it.
    pub(super) fn charge(&mut self) {
        if let Some(bank) = self.bank.filter(|_| self.is_behind()) {
            self.pay(self.open() - self.processing, bank);
        }
    }

    pub(super) fn pay(&mut self, amount: u64, bank: Bank) {
        self.attempts.push(amount);
        match bank {
            Bank::Pays => self.received += amount,
            Bank::Debits => self.processing += amount,
            Bank::Declines | Bank::Authenticates => {}
        }
        self.is_suspended &= self.is_behind();
    }

    pub(super) fn clear(&mut self) {
        self.received += std::mem::take(&mut self.processing);
    }

    pub(super) fn is_behind(&self) -> bool {
        self.open() >= self.processing + CHARGE_MIN
    }

    /// A lost dispute is owed again, and a refund is not.
    pub(super) fn open(&self) -> u64 {
        (self.invoiced() + self.lost).saturating_sub(self.received)
    }

    /// The customer's row in the operator's list.
    pub(super) fn row(&self) -> Value {
        let prepaid = self.received.saturating_sub(self.invoiced() + self.lost);
        let returned = self.refunded + self.lost;
        json!({"invoiced_minor": self.invoiced(), "open_minor": self.open(), "prepaid_minor": prepaid,
            "received_minor": self.received, "returned_minor": returned,
            "paid_minor": self.received - returned - prepaid, "credited_minor": self.refunded,
            "processing_minor": self.processing, "suspended": self.is_suspended})
    }

    fn invoiced(&self) -> u64 {
        self.invoices.values().sum()
    }
}
