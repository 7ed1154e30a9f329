//! A range of usual values. Invariant: a band in memory equals its stored form.

use serde::{Deserialize, Serialize};

/// A band reaches this many standard deviations from its mean.
const DEVIATIONS: f64 = 5.0;
/// A band reaches this far beyond the extremes that it has learned.
const MARGIN: f64 = 1.1;
/// Samples that mean and variance remember. Extremes fade ten times slower.
const MEMORY: f64 = 2000.0;
/// A series has bursts if its usual values have been this many deviations away. Only then do findings widen its
/// extremes, so a steady series reports the same spike every time.
const BURST_DEVIATIONS: f64 = 4.0;
/// One finding widens the extremes to at most this many times the band.
const GROWTH_MAX: f64 = 3.0;
/// Samples of a band before it judges.
const SAMPLES_MIN: u16 = 3;

/// The place of a value in a band.
#[derive(Clone, Copy)]
pub(super) struct Comparison {
    pub(super) expected: f64,
    pub(super) offset: f64,
    pub(super) tolerance: f64,
}

impl Comparison {
    /// A finding of a rule that measures no distance. Its weight is about 0.7.
    pub(super) fn finding(expected: f64) -> Self {
        Self { expected, offset: 1.5, tolerance: 1.0 }
    }

    /// 0 at the mean, 0.5 at the edge of the band, and 0.8 twice as far.
    pub(super) fn weight(self) -> f64 {
        1.0 - 1.0 / (1.0 + (self.offset / self.tolerance).powi(2))
    }

    pub(super) fn is_outside(self) -> bool {
        self.offset.abs() >= self.tolerance
    }
}

/// Moving mean, variance and extremes.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(from = "StoredBand", into = "StoredBand")]
pub(super) struct Band {
    pub(super) samples: u16,
    pub(super) mean: f64,
    pub(super) variance: f64,
    low: f64,
    high: f64,
}

/// Every analysis writes all bands of its source to the log, so their form is short.
type StoredBand = (u16, [f32; 4]);

impl From<Band> for StoredBand {
    fn from(Band { samples, mean, variance, low, high }: Band) -> Self {
        (samples, [mean, variance, low, high].map(|number| number as f32))
    }
}

impl From<StoredBand> for Band {
    fn from((samples, numbers): StoredBand) -> Self {
        let [mean, variance, low, high] = numbers.map(f64::from);
        Self { samples, mean, variance, low, high }
    }
}

impl Band {
    pub(super) fn compare(&self, value: f64, tolerance_min: f64) -> Option<Comparison> {
        self.compare_within(DEVIATIONS, value, tolerance_min)
    }

    /// Compares with a band that reaches so many standard deviations from its mean.
    pub(super) fn compare_within(
        &self,
        deviations: f64,
        value: f64,
        tolerance_min: f64,
    ) -> Option<Comparison> {
        if self.samples < SAMPLES_MIN {
            return None;
        }
        // Few samples often underestimate the variance.
        let spread = deviations * (1.0 + 4.0 / f64::from(self.samples)) * self.variance.sqrt();
        let tolerance =
            spread.max(MARGIN * self.reach(value)).max(tolerance_min).max(self.resolution());
        Some(Comparison { expected: self.mean, offset: value - self.mean, tolerance })
    }

    /// Learns a value, clipped to the band so that a finding moves the baseline little. Returns the clipped value.
    pub(super) fn learn(&mut self, value: f64, compared: Option<Comparison>) -> f64 {
        if self.samples == 0 {
            (self.mean, self.low, self.high) = (value, value, value);
        }
        let (mean, deviation) = (self.mean, self.variance.sqrt());
        let (mut offset, mut extreme) = (value - mean, value);
        // A constant series has no scale to clip to.
        let has_scale = deviation > self.resolution() / 1000.0;
        if let Some(Comparison { tolerance, .. }) = compared
            && has_scale
            && offset.abs() > tolerance
        {
            let has_bursts = self.reach(value) > BURST_DEVIATIONS * deviation;
            let most = if has_bursts { GROWTH_MAX * tolerance } else { 0.0 };
            extreme = mean + offset.clamp(-most, most);
            offset = tolerance.copysign(offset);
        }
        self.samples = self.samples.saturating_add(1);
        let share = 1.0 / f64::from(self.samples).min(MEMORY);
        self.mean += share * offset;
        self.variance = (1.0 - share) * (self.variance + share * offset * offset);
        let faded = |edge: f64| edge + (mean - edge) / (10.0 * MEMORY);
        (self.low, self.high) = (faded(self.low).min(extreme), faded(self.high).max(extreme));
        // A batch keeps the band in memory, and must get the scores of single requests.
        *self = StoredBand::from(*self).into();
        mean + offset
    }

    /// Distance from the mean to the extreme on the side of the value.
    fn reach(&self, value: f64) -> f64 {
        if value > self.mean { self.high - self.mean } else { self.mean - self.low }
    }

    /// The smallest difference that counts.
    pub(super) fn resolution(&self) -> f64 {
        (self.mean.abs() / 1000.0).max(1e-9)
    }
}
