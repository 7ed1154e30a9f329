//! The state of the limits, for replies and for the API.

use protocol::limits::{Policy, Scope, Span};
use protocol::peer::{LimitState, LimitsView};
use protocol::plans::Limits;
use protocol::prices::CENT_MICROS;
use protocol::{CommandTime, KeyId, TenantId};

use super::super::StateMachine;
use super::counters::{AccountLimits, LimitCounters, TOKEN, Window, ends};
use super::parties;

impl StateMachine {
    /// State of the limits of a tenant, and of an API key if one is given. `None` if the tenant or the key
    /// does not exist.
    #[must_use]
    pub fn limits_view(
        &self,
        tenant: TenantId,
        key: Option<KeyId>,
        now: CommandTime,
    ) -> Option<LimitsView> {
        let row = self.tenants.get(tenant)?;
        let parties = parties(self, row, key).ok()?;
        let limits = &parties.limits;
        let mut states = Vec::new();
        for (name, account_limits) in &parties.of {
            let mut counters = self.limits.ledgers.get(name).copied().unwrap_or_default();
            counters.advance(account_limits, now);
            states.extend(counters.states(account_limits, now));
        }
        let report = self.usage.report(row, protocol::usage::Period::CurrentMonth, now);
        let month_ms = report.resets_at.ms_since(now.time);
        let of_tenant = |policy, limit, used, reserved, reset_ms| LimitState {
            policy,
            scope: Scope::Tenant,
            limit,
            burst: None,
            window_s: None,
            used,
            reserved,
            remaining: limit.saturating_sub(used + reserved),
            reset_ms,
            shadow: false,
        };
        if let (Some(limit), Some(left)) = (report.limit, report.remaining) {
            states.push(of_tenant(Policy::PerMonth, limit, limit - left, 0, month_ms));
        }
        if let Some(limit) = limits.concurrency {
            let running =
                self.limits.of_tenant(tenant).filter(|(_, end)| now.monotonic < *end).count();
            states.push(of_tenant(Policy::Concurrency, limit, running as u64, 0, 0));
        }
        if let Some(limit) = limits.budget {
            let used = self.usage.cost(tenant, now).div_ceil(CENT_MICROS);
            let money = self.reserved(row);
            states.push(of_tenant(
                Policy::Budget,
                limit,
                used,
                money.div_ceil(CENT_MICROS),
                month_ms,
            ));
        }
        if let Some(budget) = key.and_then(|key| self.keys.get(tenant, key)?.overrides.budget) {
            let wallet = self.billing.wallet(tenant, budget);
            let [used, reserved] =
                [wallet.spent, wallet.reserved].map(|it| it.div_ceil(CENT_MICROS));
            let state = of_tenant(Policy::Budget, budget.cents, used, reserved, month_ms);
            states.push(LimitState { scope: Scope::Key, ..state });
        }
        mark_shadows(&mut states, limits);
        Some(LimitsView { states, at: now.time })
    }
}

impl StateMachine {
    /// Like [`Self::limits_view`], for everything but replies in the log: a bucket with rate and burst 0 has
    /// capacity 0 here. Replies in the log report a capacity of 1, as the first release did, because all
    /// replicas must compute equal replies.
    #[must_use]
    pub fn limits_report(
        &self,
        tenant: TenantId,
        key: Option<KeyId>,
        now: CommandTime,
    ) -> Option<LimitsView> {
        let mut view = self.limits_view(tenant, key, now)?;
        let parties = parties(self, self.tenants.get(tenant)?, key).ok()?;
        for (_, limits) in parties.of.iter().filter(|(_, limits)| limits.is_shut()) {
            let is_shut = |state: &&mut LimitState| {
                state.burst.is_some() && limits.scope == Some(state.scope)
            };
            for state in view.states.iter_mut().filter(is_shut) {
                (state.burst, state.used, state.remaining) = (Some(0), 0, 0);
            }
        }
        Some(view)
    }
}

impl StateMachine {
    /// Like [`Self::limits_report`], with the stored bytes. Headers leave them out: they are no rate.
    #[must_use]
    pub fn all_limits(
        &self,
        tenant: TenantId,
        key: Option<KeyId>,
        now: CommandTime,
    ) -> Option<LimitsView> {
        let mut view = self.limits_report(tenant, key, now)?;
        view.states.extend(self.stored_bytes(tenant).map(|stored| LimitState {
            policy: Policy::StoredBytes,
            scope: Scope::Tenant,
            limit: stored.limit,
            burst: None,
            window_s: None,
            used: stored.content,
            reserved: 0,
            remaining: stored.limit.saturating_sub(stored.content),
            reset_ms: 0,
            shadow: self.room(tenant).stored.is_none(),
        }));
        Some(view)
    }
}

fn mark_shadows(states: &mut [LimitState], limits: &Limits) {
    for state in states {
        state.shadow = limits.shadow.has(state.policy);
    }
}

impl LimitCounters {
    /// State of each limit. Call [`Self::advance`] first.
    pub(super) fn states(&self, limits: &AccountLimits, now: CommandTime) -> Vec<LimitState> {
        let scope = limits.scope.unwrap_or(Scope::Tenant);
        let state = |(policy, limit): (Policy, u64)| match policy.span() {
            Some(span) => windowed(policy, scope, limit, self.window(span), span, now),
            None => self.bucket_state(policy, scope, limit, limits),
        };
        limits.policies().map(state).collect()
    }

    fn bucket_state(
        &self,
        policy: Policy,
        scope: Scope,
        rate: u64,
        limits: &AccountLimits,
    ) -> LimitState {
        let burst = limits.burst_requests();
        let remaining = self.tokens(limits);
        let used = burst.saturating_sub(remaining + self.outstanding);
        LimitState {
            policy,
            scope,
            limit: rate,
            burst: Some(burst),
            window_s: None,
            used,
            reserved: self.outstanding,
            remaining,
            reset_ms: (used + self.outstanding)
                .saturating_mul(TOKEN)
                .checked_div(rate)
                .unwrap_or(u64::MAX),
            shadow: false,
        }
    }
}

fn windowed(
    policy: Policy,
    scope: Scope,
    limit: u64,
    window: &Window,
    span: Span,
    now: CommandTime,
) -> LimitState {
    LimitState {
        policy,
        scope,
        limit,
        burst: None,
        window_s: Some(span.ms() / 1_000),
        used: window.used,
        reserved: window.reserved,
        remaining: window.remaining(limit),
        reset_ms: ends(span, now).ms_since(now.time),
        shadow: false,
    }
}
