//! The plan of a customer over time: trials, upgrades at once, and downgrades, cancellations and new prices when a month
//! begins.

use std::collections::BTreeMap;

use protocol::billing::customers::{Next, Purchase, Row, Subscription};
use protocol::billing::entries::Kind;
use protocol::plans::Plan;
use protocol::tenants::{Status, Tenant};
use protocol::time::Month;
use protocol::{TenantId, Time};

use super::Book;
use crate::billing::Tables;
use crate::{StateMachine, tenants};

/// The effect of a new plan on a running trial.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trial {
    GoesOn,
    Ends,
}

/// Tells the books of a change of a tenant. One that has nothing to do with money yet stays out of them.
pub(crate) fn follow_tenant(
    machine: &mut StateMachine,
    tenant: TenantId,
    change: impl FnOnce(&mut Book<'_>),
) {
    let collects = machine.billing.terms().is_some_and(|terms| terms.collects);
    if collects || machine.billing.books.customers.get(&tenant).is_some() {
        Book::change(machine, tenant, |book| {
            book.changed(Row::Customer);
            change(book);
        });
    }
}

/// Whether a tenant gets new prices of its plan only after a notice.
pub(crate) fn holds_prices(machine: &StateMachine, tenant: &Tenant) -> bool {
    let subscription = machine.billing.books.customers.get(&tenant.id).map(|it| &it.subscription);
    let has_terms = machine.billing.terms().is_some_and(|terms| terms.collects)
        || subscription.is_some_and(|it| it.purchase.is_some() || it.new_prices_from.is_some());
    has_terms && tenant.plan_status(machine.time) != Status::Expired
}

/// The plan of a tenant after an operator's choice.
pub(crate) struct Assignment {
    pub(crate) plan: Plan,
    pub(crate) trial_ends_at: Option<Time>,
    /// Only the overrides are new. They take back no purchase, no cancellation and no held prices.
    pub(crate) keeps_subscription: bool,
}

impl Assignment {
    pub(crate) fn new(
        tables: &Tables,
        tenant: &Tenant,
        plan: Plan,
        has_overrides: bool,
        now: Time,
    ) -> Self {
        let keeps_subscription = has_overrides && plan.name == tenant.plan.name;
        let kept = tables
            .books
            .customers
            .get(&tenant.id)
            .map(|it| &it.subscription)
            .filter(|_| keeps_subscription);
        let trial_ends_at = if kept.is_some_and(|it| it.is_cancelled || it.purchase.is_some()) {
            tenant.trial_ends_at
        } else {
            // A return to the trial plan does not start a second trial: it ends when the first one did.
            // Nor does a plan with a fee lock out a customer that pays one.
            let pays = tables.terms().is_some()
                && tenant.plan_status(now) == Status::Active
                && [&tenant.plan, &plan].iter().all(|it| it.pricing.base_minor > 0);
            plan.trial_ends(tenant.created_at).filter(|_| !pays)
        };
        let is_held = kept.is_some_and(|it| it.new_prices_from.is_some());
        let plan = if is_held { plan.priced_as(&tenant.plan) } else { plan };
        Self { plan, trial_ends_at, keeps_subscription }
    }
}

impl Book<'_> {
    pub(super) fn choose(&mut self, plan: Plan, trial: Trial) {
        let plan = self.machine.tenants.newest(plan);
        let Some(tenant) = self.machine.tenants.get(self.id) else { return };
        if !tenant.is_upgrade(&plan, self.now) {
            let next = (plan.name != tenant.plan.name).then(|| Next::Plan(Box::new(plan)));
            return self.schedule(next);
        }
        let goes_on = trial == Trial::GoesOn && tenant.plan_status(self.now) == Status::Trial;
        // It needs no payment method to stay in its trial, so that choice must not end the trial.
        let trial_end = if goes_on && plan.name == tenant.plan.name {
            tenant.trial_ends_at
        } else {
            let may_try = trial == Trial::GoesOn && self.customer.subscription.purchase.is_none();
            plan.trial_ends(tenant.created_at)
                .filter(|&end| !plan.is_paid() || may_try && end > self.now)
        };
        self.reset_subscription();
        if trial_end.is_none() {
            self.note_purchase();
        }
        self.set_plan(plan, trial_end);
    }

    pub(super) fn cancel(&mut self) {
        let Some(tenant) = self.machine.tenants.get(self.id) else { return };
        if tenant.plan_status(self.now) == Status::Active {
            self.schedule(Some(Next::End));
        } else if !self.customer.subscription.is_cancelled {
            self.note_cancellation();
        }
    }

    /// Drops all that waits for the end of the month, because the tenant has a new plan.
    pub(crate) fn reset_subscription(&mut self) {
        let old = std::mem::take(&mut self.customer.subscription);
        self.customer.subscription =
            Subscription { next: None, new_prices_from: None, is_cancelled: false, ..old };
    }

    /// Gives the tenant back the prices that it had before its plan changed, and tells it of the new ones.
    pub(crate) fn hold_prices(&mut self, held: &Plan, are_news: bool) {
        let Some(plan) = self.machine.tenants.get(self.id).map(|it| it.plan.clone()) else {
            return;
        };
        let Some(day) = self.machine.billing.accounts.get(&self.id).map(|it| it.day) else {
            return;
        };
        let own = plan.priced_as(held);
        let month = Time::of_day(day).plus_days(self.terms.notice_days).month().next();
        let from = &mut self.customer.subscription.new_prices_from;
        if own == plan {
            *from = None;
        } else if are_news || from.is_none() {
            *from = Some(month);
            self.enter(Kind::Repriced.entry(plan.pricing.base_minor, plan.name()));
        }
        self.change_tenant(|tenant| tenant.plan = own);
    }

    pub(in crate::billing) fn begin_month(&mut self, month: Month, start: Time) {
        let Some(tenant) = self.machine.tenants.get(self.id) else { return };
        let created_at = tenant.created_at;
        let current = self.machine.tenants.plans.get(&tenant.plan.name).cloned();
        if self.customer.subscription.new_prices_from.take_if(|from| *from <= month).is_some()
            && let Some(plan) = current
        {
            self.change_tenant(|tenant| tenant.plan = plan);
        }
        match self.customer.subscription.next.take() {
            Some(Next::Plan(chosen)) => {
                let plan = self.machine.tenants.newest((*chosen).clone());
                let trial_end = plan.trial_ends(created_at).filter(|_| !plan.is_paid());
                self.set_plan(plan.priced_as(&chosen), trial_end);
                self.change_tenant(|tenant| tenant.plan = plan);
                self.hold_prices(&chosen, true);
            }
            Some(Next::End) => {
                self.change_tenant(|tenant| tenant.trial_ends_at = Some(start));
                self.note_cancellation();
            }
            None => {}
        }
    }

    /// Makes the end of a trial final, so that the plan goes on also without its payment method. The days before that
    /// end must have been billed as free ones.
    pub(super) fn end_renewed_trial(&mut self) {
        let Some(tenant) = self.machine.tenants.get(self.id) else { return };
        if tenant.standing.renews && self.has_come(tenant.trial_ends_at) {
            self.note_purchase();
            self.change_tenant(|tenant| tenant.trial_ends_at = None);
        }
    }

    pub(super) fn change_tenant(&mut self, change: impl FnOnce(&mut Tenant)) {
        tenants::change(self.machine, self.id, change);
        self.changed(Row::Customer);
    }

    fn schedule(&mut self, next: Option<Next>) {
        let Some(tenant) = self.machine.tenants.get(self.id) else { return };
        let plan = match &next {
            Some(Next::Plan(plan)) => Some(&**plan),
            Some(Next::End) => None,
            None => Some(&tenant.plan),
        };
        let entry = Kind::Scheduled
            .entry(plan.map_or(0, |it| it.pricing.base_minor), plan.map_or("", Plan::name));
        if self.customer.subscription.next != next {
            self.customer.subscription.next = next;
            self.enter(entry);
        }
    }

    fn set_plan(&mut self, plan: Plan, trial_end: Option<Time>) {
        self.enter(Kind::PlanChanged.entry(plan.pricing.base_minor, plan.name()));
        self.publish(Kind::PlanChanged, &BTreeMap::from([("name", plan.name())]));
        self.change_tenant(|tenant| {
            tenant.plan = plan;
            tenant.trial_ends_at = trial_end;
        });
    }

    fn note_purchase(&mut self) {
        let tables = &self.machine.billing;
        let Some(account) = tables.accounts.get(&self.id) else { return };
        let month = tables.months.get(&(self.id, account.period.month));
        let used = month.map(|it| it.figures.meters.clone()).unwrap_or_default();
        let tenant = self.machine.tenants.get(self.id);
        let carried_minor = tenant.and_then(|it| tables.excess_minor(it, account.day)).unwrap_or(0);
        self.customer.subscription.purchase =
            Some(Purchase { day: account.day, used, carried_minor });
    }

    fn note_cancellation(&mut self) {
        self.customer.subscription.is_cancelled = true;
        let plan = self.machine.tenants.get(self.id).map_or("", |it| it.plan.name());
        self.enter(Kind::Cancelled.entry(0, plan));
    }
}
