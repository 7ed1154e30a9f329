//! Limits of a key as responses show them: policies that keys with equal limits share, and the tightest limit,
//! which is read without a lock.

use api::limits::policy_field;
use protocol::limits::{Policy, Scope};
use protocol::peer::LimitState;

/// The limits of a key, without their use.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LimitPolicies {
    /// Value of the header `RateLimit-Policy`.
    pub(super) text: Box<str>,
    /// Policy and value of each limit that is not in shadow mode.
    pub(super) limits: Vec<(Policy, u64)>,
    scopes: Vec<Scope>,
}

impl LimitPolicies {
    /// Policies with equal texts are equal: the text names each limit, its value and its scope.
    pub(super) fn of(states: &[LimitState]) -> Self {
        let counted = || states.iter().filter(|state| !state.shadow);
        Self {
            text: policy_field(states).into(),
            limits: counted().map(|state| (state.policy, state.limit)).collect(),
            scopes: counted().map(|state| state.scope).collect(),
        }
    }

    /// Position of a limit in these policies.
    pub(super) fn position(&self, state: &LimitState) -> Option<usize> {
        let is = |(limit, &scope): (&(Policy, u64), &Scope)| {
            *limit == (state.policy, state.limit) && scope == state.scope
        };
        self.limits.iter().zip(&self.scopes).position(is)
    }
}

/// The limit that refuses first, as far as this node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TightestLimit {
    /// Name of the limit.
    pub policy: Policy,
    /// Value of the limit, as in [`LimitState`].
    pub limit: u64,
    /// Remaining part of the limit, on this node and at the owner.
    pub remaining: u64,
    /// Milliseconds until more is available.
    pub reset_ms: u64,
}

/// Estimated wait for a concurrency slot, since the end of the running requests is unknown.
pub const SLOT_WAIT_MS: u64 = 1_000;

impl TightestLimit {
    /// `whole_ms` is the time until the limit is completely unused, if nothing more is spent.
    pub(super) fn new(policy: Policy, limit: u64, remaining: u64, whole_ms: u64) -> Self {
        let reset_ms = match policy {
            // A token bucket gains one token after the other; one with a limit of zero gains none.
            Policy::Rate | Policy::KeyRate | Policy::UserRate if limit > 0 => {
                whole_ms.min(1_000_u64.div_ceil(limit))
            }
            Policy::Concurrency => SLOT_WAIT_MS,
            Policy::Rate
            | Policy::KeyRate
            | Policy::UserRate
            | Policy::PerMinute
            | Policy::PerDay
            | Policy::PerMonth
            | Policy::Budget
            | Policy::StoredBytes => whole_ms,
        };
        Self { policy, limit, remaining, reset_ms }
    }
}

impl From<&LimitState> for TightestLimit {
    fn from(state: &LimitState) -> Self {
        Self::new(state.policy, state.limit, state.remaining, state.reset_ms)
    }
}

/// Bits for the time in a [`PackedTightestLimit`]: microseconds of two thousand years.
const MOMENT_BITS: u32 = 56;

/// The tightest limit, and the time at which it is completely unused. Both are in one word, so that no reader
/// combines the limit of one quota batch with the time of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PackedTightestLimit(pub(super) u64);

impl PackedTightestLimit {
    /// No limit applies.
    pub(super) const NONE: Self = Self(0);

    /// `position` is an index in [`LimitPolicies::limits`], which has few entries.
    pub(super) fn new(position: usize, resets_us: u64) -> Self {
        let latest_us = (1 << MOMENT_BITS) - 1;
        Self((position as u64 + 1) << MOMENT_BITS | resets_us.min(latest_us))
    }

    /// Position and time.
    pub(super) fn read(self) -> Option<(usize, u64)> {
        let position = (self.0 >> MOMENT_BITS).checked_sub(1)?;
        Some((position as usize, self.0 & ((1 << MOMENT_BITS) - 1)))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    #[test]
    fn a_word_holds_a_place_and_a_moment() {
        assert_eq!(PackedTightestLimit::NONE.read(), None);
        for (position, us) in [(0, 0), (6, 1), (13, (1 << MOMENT_BITS) - 1)] {
            assert_eq!(PackedTightestLimit::new(position, us).read(), Some((position, us)));
        }
        assert_eq!(PackedTightestLimit::new(2, u64::MAX).read(), Some((2, (1 << MOMENT_BITS) - 1)));
    }

    pub(in crate::key_cache) fn state(policy: Policy, scope: Scope, limit: u64) -> LimitState {
        LimitState {
            policy,
            scope,
            limit,
            burst: None,
            window_s: None,
            used: 0,
            reserved: 0,
            remaining: limit,
            reset_ms: 0,
            shadow: false,
        }
    }

    #[test]
    fn more_is_there_before_nothing_is_used() {
        let hour = 3_600_000;
        for (policy, limit, reset_ms) in [
            (Policy::Rate, 1, 1_000),
            (Policy::KeyRate, 50, 20),
            (Policy::Rate, 0, hour),
            (Policy::PerDay, 9, hour),
            (Policy::Budget, 9, hour),
            (Policy::Concurrency, 9, SLOT_WAIT_MS),
        ] {
            assert_eq!(TightestLimit::new(policy, limit, 0, hour).reset_ms, reset_ms, "{policy}");
        }
        assert_eq!(TightestLimit::new(Policy::Rate, 1, 9, 0).reset_ms, 0);
    }

    #[test]
    fn a_limit_is_found_by_name_height_and_whose_it_is() {
        let states = [
            state(Policy::PerMinute, Scope::Tenant, 5),
            LimitState { shadow: true, ..state(Policy::PerDay, Scope::Tenant, 9) },
            state(Policy::PerMinute, Scope::Key, 5),
        ];
        let policies = LimitPolicies::of(&states);
        assert_eq!(
            states.each_ref().map(|state| policies.position(state)),
            [Some(0), None, Some(1)]
        );
        assert_eq!(policies.limits, [(Policy::PerMinute, 5), (Policy::PerMinute, 5)]);
    }
}
