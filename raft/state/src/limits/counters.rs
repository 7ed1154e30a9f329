//! Counters of one tenant or API key: a token bucket, two windows, and what is reserved of them.

use protocol::keys::Key;
use protocol::limits::{Policy, Scope, Span};
use protocol::plans::Limits;
use protocol::time::Offset;
use protocol::{CommandTime, MonotonicTime, Refusal, Time};
use serde::{Deserialize, Serialize};

/// One request in the unit of token buckets, thousandths of a request. So a rate per second is the same
/// number of units per millisecond.
pub(super) const TOKEN: u64 = 1_000;
/// Retry time if nodes hold the missing requests in quota batches: they return unused ones by then.
const HELD_MS: u64 = 3_000;
/// Retry time for a bucket with rate 0, which is never refilled.
const NEVER_MS: u64 = 3_600_000;

/// Limits of one tenant or API key.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct AccountLimits {
    pub(super) scope: Option<Scope>,
    pub(super) rate: Option<u64>,
    burst: Option<u64>,
    pub(super) per_minute: Option<u64>,
    pub(super) per_day: Option<u64>,
}

impl AccountLimits {
    pub(super) fn of_tenant(limits: &Limits) -> Self {
        let Limits { rate, burst, per_minute, per_day, .. } = *limits;
        Self { scope: Some(Scope::Tenant), rate, burst, per_minute, per_day }
    }

    pub(super) fn of_key(limits: &Limits, key: &Key) -> Self {
        let own = key.limits(limits);
        Self {
            scope: Some(Scope::Key),
            rate: own.rate,
            burst: own.burst,
            per_minute: own.per_minute,
            per_day: own.per_day,
        }
    }

    pub(super) fn of_user(limits: &Limits) -> Self {
        let Limits { user_rate: rate, user_burst: burst, .. } = *limits;
        Self { scope: Some(Scope::User), rate, burst, ..Self::default() }
    }

    /// Capacity of the bucket in thousandths of a request.
    pub(super) fn full(&self) -> u64 {
        self.burst_requests().saturating_mul(TOKEN)
    }

    /// Capacity of the bucket in requests, at least 1.
    pub(super) fn burst_requests(&self) -> u64 {
        self.burst.or(self.rate).unwrap_or(0).max(1)
    }

    /// Whether the rate and the burst are both 0.
    pub(super) fn is_shut(&self) -> bool {
        self.rate == Some(0) && self.burst.unwrap_or(0) == 0
    }

    /// The limits on requests that are set, with their values.
    pub(super) fn policies(&self) -> impl Iterator<Item = (Policy, u64)> {
        let bucket = match self.scope {
            Some(Scope::Key) => Policy::KeyRate,
            Some(Scope::User) => Policy::UserRate,
            Some(Scope::Tenant) | None => Policy::Rate,
        };
        let all = [
            (bucket, self.rate),
            (Policy::PerMinute, self.per_minute),
            (Policy::PerDay, self.per_day),
        ];
        all.into_iter().filter_map(|(policy, limit)| Some((policy, limit?)))
    }
}

/// Counter of requests in one minute or day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Window {
    /// Number of the minute since 1970, or of the day in the tenant's time zone. Never decreases.
    pub(super) number: u64,
    pub(super) used: u64,
    /// In quota batches, and not yet reported as used or returned.
    pub(super) reserved: u64,
}

impl Window {
    fn advance(&mut self, number: u64) {
        if number > self.number {
            *self = Self { number, used: 0, reserved: 0 };
        }
    }

    pub(super) fn remaining(&self, limit: u64) -> u64 {
        limit.saturating_sub(self.used + self.reserved)
    }

    /// Releases reserved requests of window `number`: `spent` were used and `back` were returned.
    pub(super) fn settle(&mut self, number: u64, spent: u64, back: u64) {
        if number == self.number {
            self.reserved = self.reserved.saturating_sub(spent + back);
            self.used += spent;
        }
    }
}

/// End of the current window.
pub(super) fn ends(span: Span, now: CommandTime) -> Time {
    match span {
        Span::Minute => now.minute_ends(),
        Span::Day => now.day_ends(),
    }
}

/// Counters of one tenant or API key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LimitCounters {
    /// Content of the token bucket at time `at`, in thousandths of a request. `None` is full.
    level: Option<u64>,
    at: MonotonicTime,
    pub(super) minute: Window,
    pub(super) day: Window,
    /// Requests in quota batches of nodes.
    pub(super) outstanding: u64,
    /// Money that is reserved for documents without a result, in millionths of a US dollar.
    pub(super) money: u64,
}

impl LimitCounters {
    /// Refills the bucket and starts new windows, up to `now`.
    pub(super) fn advance(&mut self, limits: &AccountLimits, now: CommandTime) {
        self.refill(limits, now);
        self.minute.advance(now.minute());
        self.day.advance(now.day());
    }

    /// Refills the bucket up to `now`. The room of outstanding requests stays empty until they are returned.
    pub(super) fn refill(&mut self, limits: &AccountLimits, now: CommandTime) {
        self.level = limits.rate.map(|rate| {
            let cap = limits.full().saturating_sub(self.outstanding.saturating_mul(TOKEN));
            let gained = now.monotonic.ms_since(self.at).saturating_mul(rate);
            self.level.map_or(cap, |level| level.saturating_add(gained).min(cap))
        });
        self.at = self.at.max(now.monotonic);
    }

    pub(super) fn window(&self, span: Span) -> &Window {
        match span {
            Span::Minute => &self.minute,
            Span::Day => &self.day,
        }
    }

    /// Requests in the bucket.
    pub(super) fn tokens(&self, limits: &AccountLimits) -> u64 {
        self.level.unwrap_or_else(|| limits.full()) / TOKEN
    }

    /// Remaining requests of each limit.
    pub(super) fn remaining_by_policy(
        &self,
        limits: &AccountLimits,
    ) -> impl Iterator<Item = (u64, Policy)> {
        limits.policies().map(|(policy, limit)| {
            let room = match policy.span() {
                Some(span) => self.window(span).remaining(limit),
                None => self.tokens(limits),
            };
            (room, policy)
        })
    }

    /// Checks whether a limit admits `amount` requests. Call [`Self::advance`] first.
    pub(super) fn check(
        &self,
        limits: &AccountLimits,
        policy: Policy,
        amount: u64,
        now: CommandTime,
    ) -> Result<(), Refusal> {
        let Some(span) = policy.span() else {
            return self.check_bucket(limits, policy, amount);
        };
        let limit = match span {
            Span::Minute => limits.per_minute,
            Span::Day => limits.per_day,
        };
        let window = self.window(span);
        let Some(limit) = limit.filter(|&limit| window.remaining(limit) < amount) else {
            return Ok(());
        };
        let resets_at = ends(span, now);
        let used = window.used + window.reserved;
        let end_ms = resets_at.ms_since(now.time);
        // Unused requests in quota batches are returned before the window ends.
        let lent = window.reserved.min(self.outstanding);
        let enough = used - lent + amount <= limit;
        let retry_after_ms = if enough { end_ms.min(HELD_MS) } else { end_ms };
        Err(Refusal::Quota { policy, limit, used, requested: amount, resets_at, retry_after_ms })
    }

    fn check_bucket(
        &self,
        limits: &AccountLimits,
        policy: Policy,
        amount: u64,
    ) -> Result<(), Refusal> {
        let Some(rate) = limits.rate else { return Ok(()) };
        let level = self.level.unwrap_or_else(|| limits.full());
        let wanted = amount.saturating_mul(TOKEN);
        if level >= wanted {
            return Ok(());
        }
        let cap = limits.full().saturating_sub(self.outstanding.saturating_mul(TOKEN));
        let retry_after_ms = match (wanted - level).checked_div(rate) {
            None => NEVER_MS,
            Some(_) if cap < wanted => HELD_MS,
            Some(_) => (wanted - level).div_ceil(rate),
        };
        Err(Refusal::Rate { policy, limit: rate, remaining: level / TOKEN, retry_after_ms })
    }

    /// Counts requests for one limit. In shadow mode, they may exceed it.
    pub(super) fn spend(&mut self, policy: Policy, amount: u64) {
        match policy.span() {
            Some(Span::Minute) => self.minute.used += amount,
            Some(Span::Day) => self.day.used += amount,
            None => self.take(amount),
        }
    }

    /// Removes requests from the bucket.
    pub(super) fn take(&mut self, amount: u64) {
        self.level = self.level.map(|level| level.saturating_sub(amount.saturating_mul(TOKEN)));
    }

    /// Returns outstanding requests to the bucket. The caller has already reduced `outstanding`.
    pub(super) fn put(&mut self, limits: &AccountLimits, amount: u64) {
        let cap = limits.full().saturating_sub(self.outstanding.saturating_mul(TOKEN));
        let put = |level: u64| level.saturating_add(amount.saturating_mul(TOKEN)).min(cap);
        self.level = self.level.map(put);
    }

    /// Whether the counters equal a missing row. Windows are kept for up to a day longer, because the
    /// tenant's time zone is not known here.
    pub(super) fn is_default(&self, limits: &AccountLimits, now: CommandTime) -> bool {
        let mut at_now = *self;
        let utc = CommandTime { offset: Offset::default(), ..now };
        at_now.advance(limits, utc);
        let full = at_now.level.is_none_or(|level| level == limits.full());
        let minute =
            self.minute.used + self.minute.reserved == 0 || self.minute.number < utc.minute();
        let day = self.day.used + self.day.reserved == 0 || self.day.number + 2 < utc.day();
        full && minute && day && self.outstanding == 0 && self.money == 0
    }
}
