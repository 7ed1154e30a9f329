//! Retries, reminders and suspensions. Invariant: only a review suspends a customer, which its owner proposes after it
//! has asked the provider; every change of the books can end the suspension.

use protocol::Time;
use protocol::billing::entries::{Entry, Kind};
use protocol::billing::payments::{Payment, Source};

use super::Book;

impl Book<'_> {
    pub(super) fn charge_again(&mut self) {
        self.customer.dunning.declines = 0;
        self.customer.dunning.charge_at = Some(self.now);
    }

    pub(super) fn note_decline(&mut self, payment: &Payment) {
        // The failure of an earlier payment method says nothing about the new one.
        if !matches!(&payment.source, Source::Charge(it) if Some(it) == self.customer.method.as_ref())
        {
            return;
        }
        let dunning = &mut self.customer.dunning;
        let is_final = payment.failure.as_ref().is_some_and(|it| it.is_final);
        let pause = self.terms.retry_days.get(usize::from(dunning.declines)).filter(|_| !is_final);
        dunning.charge_at = pause.map(|&days| self.now.plus_days(days));
        dunning.declines = dunning.declines.saturating_add(1);
    }

    pub(super) fn review(&mut self) {
        let Some(tenant) = self.machine.tenants.get(self.id).cloned() else { return };
        if self.has_come(self.customer.notices_trial_at(&self.terms, &tenant)) {
            self.customer.subscription.noticed_trial_end = tenant.trial_ends_at;
            if !self.has_come(tenant.trial_ends_at) {
                self.enter(
                    Kind::TrialEnding.entry(tenant.plan.pricing.base_minor, tenant.plan.name()),
                );
            }
        }
        let owed = self.customer.chargeable_minor();
        let invoice = self.customer.collected().next().map(|(number, _)| number);
        if self.has_come(self.customer.reminds_at(&self.terms)) {
            self.customer.dunning.reminded_at = Some(self.now);
            let overdue =
                self.customer.overdue(&self.terms, self.now).map(|(_, it)| it.amount_minor).sum();
            self.enter(Entry { invoice, ..Kind::Overdue.entry(overdue, "") });
        }
        if self.has_come(self.customer.suspends_at(&self.terms)) && !tenant.standing.is_unpaid {
            self.change_tenant(|tenant| tenant.standing.is_unpaid = true);
            self.enter(Entry { invoice, ..Kind::Suspended.entry(owed, "") });
        }
    }

    /// An operator has resumed the tenant, which gives it a new reminder and a new grace.
    pub(crate) fn pardon(&mut self) {
        self.customer.dunning.reminded_at = None;
    }

    pub(super) fn update_standing(&mut self) {
        let is_collected = self.customer.is_collected(&self.terms);
        if !is_collected || !self.has_come(self.customer.late_from(&self.terms, 0)) {
            self.pardon();
        }
        let Some(tenant) = self.machine.tenants.get(self.id) else { return };
        let standing = tenant.standing;
        let can_pay = is_collected && self.customer.method.is_some();
        // The review that makes this final may be late.
        let has_renewed = standing.renews && self.has_come(tenant.trial_ends_at);
        let renews = (can_pay || has_renewed)
            && !self.customer.subscription.is_cancelled
            && tenant.trial_ends_at.is_some()
            && tenant.plan.is_paid();
        if renews != standing.renews {
            self.change_tenant(|tenant| tenant.standing.renews = renews);
        }
        if standing.is_unpaid && !self.has_come(self.customer.suspends_at(&self.terms)) {
            self.change_tenant(|tenant| tenant.standing.is_unpaid = false);
            self.enter(Kind::Resumed.entry(0, ""));
        }
    }

    pub(super) fn has_come(&self, time: Option<Time>) -> bool {
        time.is_some_and(|time| time <= self.now)
    }
}
