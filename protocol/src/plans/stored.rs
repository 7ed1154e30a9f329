//! Stored form of limits and overrides. Invariant: values without the limits that were added later are encoded as
//! before these limits existed.

use std::array::from_fn;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{LIMITS, Override};
use crate::features::Features;
use crate::limits::Policies;

/// Limits of the first release. Those with higher numbers are in an [`ExtendedOption`].
const FIRST: usize = 12;
const CLOSED_FEATURES: usize = 18;

/// The limits that are set, by their numbers.
type Values<L> = BTreeMap<usize, L>;

/// An `Option` with the limits from number [`FIRST`] on. Without them, it is encoded like the `Option`. The first
/// variant that has room for them is written, so that earlier releases can read it.
#[derive(Clone, Serialize, Deserialize)]
enum ExtendedOption<T, L> {
    Nothing,
    Just(T),
    Two(Option<T>, [L; 2]),
    Three(Option<T>, [L; 3]),
    Four(Option<T>, [L; 4]),
    Seven(Option<T>, [L; 7]),
    Nine(Option<T>, [L; 9]),
    Numbered(Option<T>, Values<L>),
}

impl<T, L: Copy + Default + PartialEq> ExtendedOption<T, L> {
    fn of(value: Option<T>, mut more: Values<L>) -> Self {
        more.retain(|&number, limit| number >= FIRST && *limit != L::default());
        match more.last_key_value().map(|(last, _)| last - FIRST) {
            None => value.map_or(Self::Nothing, Self::Just),
            Some(0 | 1) => Self::Two(value, row(&more, FIRST)),
            Some(2) => Self::Three(value, row(&more, FIRST)),
            Some(3) => Self::Four(value, row(&more, FIRST)),
            Some(4..=6) => Self::Seven(value, row(&more, FIRST)),
            Some(7 | 8) => Self::Nine(value, row(&more, FIRST)),
            Some(_) => Self::Numbered(value, more),
        }
    }

    fn value(self) -> Option<T> {
        match self {
            Self::Nothing => None,
            Self::Just(value) => Some(value),
            Self::Two(value, _)
            | Self::Three(value, _)
            | Self::Four(value, _)
            | Self::Seven(value, _)
            | Self::Nine(value, _)
            | Self::Numbered(value, _) => value,
        }
    }

    /// The limit with a number from [`FIRST`] on.
    fn limit(&self, number: usize) -> L {
        let more: &[L] = match self {
            Self::Nothing | Self::Just(_) => &[],
            Self::Two(_, more) => more,
            Self::Three(_, more) => more,
            Self::Four(_, more) => more,
            Self::Seven(_, more) => more,
            Self::Nine(_, more) => more,
            Self::Numbered(_, more) => return more.get(&number).copied().unwrap_or_default(),
        };
        more.get(number - FIRST).copied().unwrap_or_default()
    }
}

/// The limits with consecutive numbers.
fn row<L: Copy + Default, const N: usize>(values: &Values<L>, first: usize) -> [L; N] {
    from_fn(|index| values.get(&(first + index)).copied().unwrap_or_default())
}

/// The encoded layout of a tenant's overrides.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Overrides {
    first: [Override; FIRST],
    shadow: ExtendedOption<Policies, Override>,
}

impl From<super::Overrides> for Overrides {
    fn from(mut of: super::Overrides) -> Self {
        let values = LIMITS.iter().map(|it| (it.number, *(it.in_overrides)(&mut of))).collect();
        Self { first: row(&values, 0), shadow: ExtendedOption::of(of.shadow, values) }
    }
}

impl From<Overrides> for super::Overrides {
    fn from(Overrides { first, shadow }: Overrides) -> Self {
        let mut overrides = Self::default();
        for limit in LIMITS {
            *(limit.in_overrides)(&mut overrides) =
                first.get(limit.number).copied().unwrap_or_else(|| shadow.limit(limit.number));
        }
        Self { shadow: shadow.value(), ..overrides }
    }
}

/// The encoded layout of limits. The last limit of the first release carries the later ones.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Limits {
    first: [Option<u64>; FIRST - 1],
    max_backlog: ExtendedOption<u64, Option<u64>>,
    shadow: Policies,
}

impl From<super::Limits> for Limits {
    fn from(mut of: super::Limits) -> Self {
        let closed = (CLOSED_FEATURES, Some(of.disabled_features.0).filter(|&set| set != 0));
        let values = LIMITS.iter().map(|it| (it.number, *(it.in_limits)(&mut of)));
        let values = values.chain([closed]).collect();
        let first = row(&values, 0);
        Self { first, max_backlog: ExtendedOption::of(of.max_backlog, values), shadow: of.shadow }
    }
}

impl From<Limits> for super::Limits {
    fn from(Limits { first, max_backlog, shadow }: Limits) -> Self {
        let disabled_features = Features(max_backlog.limit(CLOSED_FEATURES).unwrap_or_default());
        let mut limits = Self { disabled_features, shadow, ..Self::default() };
        for limit in LIMITS {
            *(limit.in_limits)(&mut limits) = match limit.number {
                FIRST.. => max_backlog.limit(limit.number),
                number => first.get(number).copied().flatten(),
            };
        }
        Self { max_backlog: max_backlog.value(), ..limits }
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

    #[test]
    fn each_limit_has_a_number_of_its_own_and_is_read_as_written() {
        let mut limits = plans::Limits { disabled_features: Features(5), ..Default::default() };
        let mut overrides = plans::Overrides::default();
        for (value, limit) in (100..).zip(plans::LIMITS) {
            *(limit.in_limits)(&mut limits) = Some(value);
            *(limit.in_overrides)(&mut overrides) = Override::Limit(value);
            assert_eq!(codec::decode(&codec::encode(&limits).unwrap()), Ok(limits));
            assert_eq!(codec::decode(&codec::encode(&overrides).unwrap()), Ok(overrides));
        }
    }

    #[test]
    fn a_limit_with_a_new_number_needs_no_new_variant() {
        let values = [(3, Some(1_u64)), (13, Some(2)), (20, None), (40, Some(3))];
        let bytes = codec::encode(&super::ExtendedOption::of(Some(9_u64), values.into())).unwrap();
        let read: super::ExtendedOption<u64, Option<u64>> = codec::decode(&bytes).unwrap();
        assert_eq!([13, 20, 40].map(|number| read.limit(number)), [Some(2), None, Some(3)]);
        assert_eq!(read.value(), Some(9));
    }
}
