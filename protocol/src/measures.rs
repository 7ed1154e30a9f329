//! Counts and durations of requests by day, from which the service level and the figures of models are computed.

use serde::{Deserialize, Serialize};

use crate::records::RecordKey;
use crate::{Digest, TenantId};

/// Days for which measures are kept, enough for the running year and the month before it.
pub const DAYS_KEPT: u32 = 400;
/// Most measures in one command, and in one page.
pub const MEASURES_MAX: usize = 1_000;
/// The upper ends of the buckets of durations, in milliseconds. One more bucket has no end.
pub const BOUNDS_MS: [u64; 14] =
    [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000];
/// The subject of the requests of a tenant.
pub const REQUESTS: &str = "requests";

/// The part of the directory that has the measures of models. Their subjects are `NAME@VERSION`.
#[must_use]
pub fn holder_of_models() -> TenantId {
    TenantId::directory_of(&Digest([0; 32]))
}

/// Counts and durations of one subject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measure {
    /// Requests of a tenant, or calls of a model. Each has a duration.
    pub requests: u64,
    /// The texts that a model got.
    pub texts: u64,
    /// Failed requests of a tenant, or failed texts of a model.
    pub errors: u64,
    pub micros: u64,
    pub buckets: [u64; BOUNDS_MS.len() + 1],
}

impl Measure {
    /// One request.
    #[must_use]
    pub fn of(micros: u64, texts: u64, errors: u64) -> Self {
        let mut measure = Self { requests: 1, texts, errors, micros, ..Self::default() };
        measure.buckets[BOUNDS_MS.partition_point(|&bound| bound * 1_000 < micros)] = 1;
        measure
    }

    /// Adds another measure to this one.
    pub fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.texts += other.texts;
        self.errors += other.errors;
        self.micros = self.micros.saturating_add(other.micros);
        for (sum, count) in self.buckets.iter_mut().zip(other.buckets) {
            *sum += count;
        }
    }

    /// The mean duration; `None` without requests.
    #[must_use]
    pub fn mean_ms(&self) -> Option<f64> {
        (self.requests > 0).then(|| (self.micros / self.requests) as f64 / 1_000.0)
    }

    /// The least bound within which this share of the requests has ended. `None` without requests, and if it is
    /// beyond the last bound.
    #[must_use]
    pub fn within_ms(&self, percent: u64) -> Option<u64> {
        let mut ended = 0;
        let is_enough = |&(_, count): &(u64, u64)| {
            ended += count;
            ended > 0 && ended * 100 >= self.requests * percent
        };
        BOUNDS_MS.into_iter().zip(self.buckets).find(is_enough).map(|(bound, _)| bound)
    }
}

/// A day in UTC, counted from 1970-01-01, and a subject.
pub type RowId = (u32, RecordKey);

/// A measure that a node has taken. It counts for the day of its log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    pub tenant: TenantId,
    pub subject: RecordKey,
    pub measure: Measure,
}

/// Selects at most [`MEASURES_MAX`] rows, in the order of their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    pub days: std::ops::Range<u32>,
    pub after: Option<RowId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_the_bound_of_its_bucket() {
        let mut sum = Measure::default();
        assert_eq!((sum.mean_ms(), sum.within_ms(50)), (None, None));
        for micros in [0, 1_000, 1_001, 70_000, 31_000_000] {
            sum.add(&Measure::of(micros, 0, 0));
        }
        let within = [40, 41, 80, 81].map(|percent| sum.within_ms(percent));
        assert_eq!(within, [Some(1), Some(2), Some(100), None]);
        assert_eq!(sum.mean_ms(), Some(6_214.4));
    }
}
