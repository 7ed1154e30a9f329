//! Stored form of limits and overrides. Invariant: values without the fields that were added later are
//! encoded as before these fields existed.

use std::array::from_fn;

use serde::{Deserialize, Serialize};

use super::Override;
use crate::features::Features;
use crate::limits::Policies;

/// An `Option` that was later extended by more fields. Without them, it is encoded like the `Option`.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum ExtendedOption<T, L> {
    Nothing,
    Just(T),
    /// With `max_running` and `weight`.
    Two(Option<T>, [L; 2]),
    /// Also with `retention_days`.
    Three(Option<T>, [L; 3]),
    /// Also with `max_stored_bytes`.
    Four(Option<T>, [L; 4]),
    /// Also with `user_rate`, `user_burst` and `disabled_features`, which a tenant cannot override.
    Seven(Option<T>, [L; 7]),
    /// Also with `events_retention_days` and `questions_retention_days`.
    Nine(Option<T>, [L; 9]),
}

impl<T, L: Copy + Default + PartialEq> ExtendedOption<T, L> {
    fn of(value: Option<T>, more: [L; 9]) -> Self {
        let [first, second, third, fourth, ..] = more;
        let [seven @ .., _, _] = more;
        match more.iter().rposition(|&field| field != L::default()) {
            None => value.map_or(Self::Nothing, Self::Just),
            Some(0 | 1) => Self::Two(value, [first, second]),
            Some(2) => Self::Three(value, [first, second, third]),
            Some(3) => Self::Four(value, [first, second, third, fourth]),
            Some(4..=6) => Self::Seven(value, seven),
            Some(_) => Self::Nine(value, more),
        }
    }

    fn parts(self) -> (Option<T>, [L; 9]) {
        let padded = |fields: &[L]| from_fn(|index| fields.get(index).copied().unwrap_or_default());
        match self {
            Self::Nothing => (None, padded(&[])),
            Self::Just(value) => (Some(value), padded(&[])),
            Self::Two(value, more) => (value, padded(&more)),
            Self::Three(value, more) => (value, padded(&more)),
            Self::Four(value, more) => (value, padded(&more)),
            Self::Seven(value, more) => (value, padded(&more)),
            Self::Nine(value, more) => (value, more),
        }
    }
}

/// The encoded layout of a tenant's overrides. `shadow` also carries the field that was added later.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Overrides {
    rate: Override,
    burst: Override,
    key_rate: Override,
    key_burst: Override,
    per_minute: Override,
    per_day: Override,
    per_month: Override,
    concurrency: Override,
    budget: Override,
    max_documents: Override,
    max_bytes: Override,
    max_backlog: Override,
    shadow: ExtendedOption<Policies, Override>,
}

impl From<super::Overrides> for Overrides {
    fn from(of: super::Overrides) -> Self {
        let more = [
            of.max_running,
            of.weight,
            of.retention_days,
            of.max_stored_bytes,
            of.user_rate,
            of.user_burst,
            Override::Plan,
            of.events_retention_days,
            of.questions_retention_days,
        ];
        Self {
            rate: of.rate,
            burst: of.burst,
            key_rate: of.key_rate,
            key_burst: of.key_burst,
            per_minute: of.per_minute,
            per_day: of.per_day,
            per_month: of.per_month,
            concurrency: of.concurrency,
            budget: of.budget,
            max_documents: of.max_documents,
            max_bytes: of.max_bytes,
            max_backlog: of.max_backlog,
            shadow: ExtendedOption::of(of.shadow, more),
        }
    }
}

impl From<Overrides> for super::Overrides {
    fn from(of: Overrides) -> Self {
        let (shadow, more) = of.shadow.parts();
        let [
            max_running,
            weight,
            retention_days,
            max_stored_bytes,
            user_rate,
            user_burst,
            _,
            events_retention_days,
            questions_retention_days,
        ] = more;
        Self {
            rate: of.rate,
            burst: of.burst,
            key_rate: of.key_rate,
            key_burst: of.key_burst,
            per_minute: of.per_minute,
            per_day: of.per_day,
            per_month: of.per_month,
            concurrency: of.concurrency,
            budget: of.budget,
            max_documents: of.max_documents,
            max_bytes: of.max_bytes,
            max_backlog: of.max_backlog,
            max_running,
            weight,
            retention_days,
            max_stored_bytes,
            user_rate,
            user_burst,
            events_retention_days,
            questions_retention_days,
            shadow,
        }
    }
}

/// The encoded layout of limits. `max_backlog` also carries the field that was added later.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Limits {
    rate: Option<u64>,
    burst: Option<u64>,
    key_rate: Option<u64>,
    key_burst: Option<u64>,
    per_minute: Option<u64>,
    per_day: Option<u64>,
    per_month: Option<u64>,
    concurrency: Option<u64>,
    budget: Option<u64>,
    max_documents: Option<u64>,
    max_bytes: Option<u64>,
    max_backlog: ExtendedOption<u64, Option<u64>>,
    shadow: Policies,
}

impl From<super::Limits> for Limits {
    fn from(of: super::Limits) -> Self {
        let disabled = Some(of.disabled_features.0).filter(|&set| set != 0);
        let more = [
            of.max_running,
            of.weight,
            of.retention_days,
            of.max_stored_bytes,
            of.user_rate,
            of.user_burst,
            disabled,
            of.events_retention_days,
            of.questions_retention_days,
        ];
        Self {
            rate: of.rate,
            burst: of.burst,
            key_rate: of.key_rate,
            key_burst: of.key_burst,
            per_minute: of.per_minute,
            per_day: of.per_day,
            per_month: of.per_month,
            concurrency: of.concurrency,
            budget: of.budget,
            max_documents: of.max_documents,
            max_bytes: of.max_bytes,
            max_backlog: ExtendedOption::of(of.max_backlog, more),
            shadow: of.shadow,
        }
    }
}

impl From<Limits> for super::Limits {
    fn from(of: Limits) -> Self {
        let (max_backlog, more) = of.max_backlog.parts();
        let [
            max_running,
            weight,
            retention_days,
            max_stored_bytes,
            user_rate,
            user_burst,
            disabled,
            events_retention_days,
            questions_retention_days,
        ] = more;
        Self {
            rate: of.rate,
            burst: of.burst,
            key_rate: of.key_rate,
            key_burst: of.key_burst,
            per_minute: of.per_minute,
            per_day: of.per_day,
            per_month: of.per_month,
            concurrency: of.concurrency,
            budget: of.budget,
            max_documents: of.max_documents,
            max_bytes: of.max_bytes,
            max_backlog,
            max_running,
            weight,
            retention_days,
            max_stored_bytes,
            user_rate,
            user_burst,
            events_retention_days,
            questions_retention_days,
            disabled_features: Features(disabled.unwrap_or_default()),
            shadow: of.shadow,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::codec;
    use crate::features::Features;
    use crate::limits::Policy;
    use crate::plans::{self, BuiltInPlan, Override};

    /// The earlier form: twelve limits, then the limits in shadow mode.
    type Before<T, S> = ([T; 12], S);

    #[test]
    fn limits_without_additions_keep_their_bytes_and_others_are_read_as_written() {
        let mut limits = BuiltInPlan::Professional.plan().limits;
        limits.shadow = [Policy::Rate].into_iter().collect();
        let bytes = codec::encode(&limits).unwrap();
        let (before, shadow): Before<Option<u64>, u16> = codec::decode(&bytes).unwrap();
        assert_eq!(
            (before[0], before[7], before[11], shadow),
            (Some(100), None, Some(1_000_000), 1)
        );
        for max_backlog in [None, Some(7)] {
            let limits = plans::Limits {
                max_backlog,
                weight: Some(4),
                retention_days: max_backlog,
                disabled_features: Features(max_backlog.unwrap_or_default()),
                ..limits
            };
            assert_eq!(codec::decode(&codec::encode(&limits).unwrap()), Ok(limits));
        }
    }

    #[test]
    fn overrides_without_additions_keep_their_bytes_and_others_are_read_as_written() {
        let mut overrides = plans::Overrides { rate: Override::Limit(3), ..Default::default() };
        for shadow in [None, Some([Policy::Rate].into_iter().collect())] {
            overrides.shadow = shadow;
            let bytes = codec::encode(&overrides).unwrap();
            let (before, tail): Before<Override, Option<u16>> = codec::decode(&bytes).unwrap();
            assert_eq!((before[0], tail), (Override::Limit(3), shadow.map(|_| 1)));
            let more = Override::Unlimited;
            let overrides = plans::Overrides { max_running: more, ..overrides };
            assert_eq!(codec::decode(&codec::encode(&overrides).unwrap()), Ok(overrides));
        }
    }
}
