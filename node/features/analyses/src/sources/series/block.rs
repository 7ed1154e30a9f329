//! Averages the values of a period, so that a rule works alike for every sampling rate.

use serde::{Deserialize, Serialize};

/// The mean of the values in one period.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Block {
    /// Periods since 1970.
    pub(super) period: u64,
    pub(super) mean: f64,
    samples: u16,
}

impl Block {
    /// Adds a value. Returns the finished block if the value begins another period.
    pub(super) fn add(&mut self, value: f64, period: u64) -> Option<Self> {
        let finished = (period != self.period).then(|| std::mem::take(self));
        self.period = period;
        self.samples = self.samples.saturating_add(1);
        self.mean += (value - self.mean) / f64::from(self.samples);
        finished.filter(|block| block.samples > 0)
    }
}
