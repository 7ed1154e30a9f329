//! Learns the usual values of one number, such as `cpu`, and scores new ones. A band is a range of usual values. A
//! value is compared with three bands: of all values, of its hour of the day, and of the level, which is a moving
//! average. The constants were chosen on the tuning half of `benches anomalies`.

use api::analyses::{Baseline, Indicator};
use protocol::Time;
use serde::{Deserialize, Serialize};

use super::{History, rounded};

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
/// A series has a daily rhythm if the variance within its hours is below this share of the whole.
const RHYTHM: f64 = 0.3;
/// Share of a value in the level.
const SMOOTHING: f64 = 0.1;
/// Samples of a band before it judges.
const SAMPLES_MIN: u16 = 3;

/// The baseline of one number of a source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Series {
    history: History,
    overall: Band,
    hours: [Band; 24],
    level: f64,
    levels: Band,
}

impl Series {
    /// Returns the comparison in which the value is most unusual, or `None` while the series learns.
    pub(super) fn observe(&mut self, name: &str, value: f64, at: Time) -> Option<Indicator> {
        let is_ready = self.history.is_enough(at);
        let has_rhythm = self.history.spans_days(at) && self.has_rhythm();
        let of_hour = &mut self.hours[(at.0 / 3_600_000 % 24) as usize];
        // An hour has few samples, which may be close together by chance.
        let hour =
            of_hour.compare(value, self.overall.variance.sqrt() / 2.0).filter(|_| has_rhythm);
        let overall = self.overall.compare(value, 0.0).filter(|_| is_ready);
        let clipped = self.overall.learn(value, overall);
        of_hour.learn(if hour.is_some() { value } else { clipped }, hour);

        self.level +=
            (clipped - self.level) * if self.history.samples == 0 { 1.0 } else { SMOOTHING };
        // The level needs many samples to show its spread, and half a deviation is no shift.
        let level = self.levels.compare(self.level, self.overall.variance.sqrt() / 2.0);
        let level = level.filter(|_| self.history.samples >= super::LEARNING_SAMPLES);
        self.levels.learn(self.level, level);
        // The level trails: a value that is on its way back is no finding.
        let level = level.filter(|level| (value - self.level) * level.offset >= 0.0);
        self.history.add(at);

        let all = [("level", level), ("overall", overall), ("hour", hour)];
        let all = all.into_iter().filter_map(|(basis, compared)| Some((basis, compared?)));
        let (basis, worst) = all.max_by(|(_, a), (_, b)| a.weight().total_cmp(&b.weight()))?;
        let (name, basis) = (name.to_owned(), basis.to_owned());
        Some(Indicator {
            name,
            value,
            expected: worst.expected,
            weight: rounded(worst.weight()),
            basis,
        })
    }

    pub(super) fn shown(&self, name: &str) -> Baseline {
        Baseline {
            name: name.to_owned(),
            samples: self.history.samples,
            mean: self.overall.mean,
            deviation: self.overall.variance.sqrt(),
            hourly_means: self
                .hours
                .iter()
                .map(|hour| (hour.samples > 0).then_some(hour.mean))
                .collect(),
        }
    }

    fn has_rhythm(&self) -> bool {
        let known = self.hours.iter().filter(|hour| hour.samples > 0);
        known.map(|hour| hour.variance - RHYTHM * self.overall.variance).sum::<f64>() < 0.0
    }
}

/// The place of a value in a band.
#[derive(Clone, Copy)]
struct Comparison {
    expected: f64,
    offset: f64,
    tolerance: f64,
}

impl Comparison {
    /// 0 at the mean, 0.5 at the edge of the band, and 0.8 twice as far.
    fn weight(self) -> f64 {
        1.0 - 1.0 / (1.0 + (self.offset / self.tolerance).powi(2))
    }
}

/// Moving mean, variance and extremes.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(from = "StoredBand", into = "StoredBand")]
struct Band {
    samples: u16,
    mean: f64,
    variance: f64,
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
    fn compare(&self, value: f64, tolerance_min: f64) -> Option<Comparison> {
        if self.samples < SAMPLES_MIN {
            return None;
        }
        // Few samples often underestimate the variance.
        let spread = DEVIATIONS * (1.0 + 4.0 / f64::from(self.samples)) * self.variance.sqrt();
        let tolerance =
            spread.max(MARGIN * self.reach(value)).max(tolerance_min).max(self.resolution());
        Some(Comparison { expected: self.mean, offset: value - self.mean, tolerance })
    }

    /// Learns a value, clipped to the band so that a finding moves the baseline little. Returns the clipped value.
    fn learn(&mut self, value: f64, compared: Option<Comparison>) -> f64 {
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
        mean + offset
    }

    /// Distance from the mean to the extreme on the side of the value.
    fn reach(&self, value: f64) -> f64 {
        if value > self.mean { self.high - self.mean } else { self.mean - self.low }
    }

    /// The smallest difference that counts.
    fn resolution(&self) -> f64 {
        (self.mean.abs() / 1000.0).max(1e-9)
    }
}
