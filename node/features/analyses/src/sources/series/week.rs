//! Learns a weekly rhythm. Each hour of the week has its own value, so time zone and days of rest need no setting.

use protocol::Time;
use serde::{Deserialize, Serialize};

use super::HOUR_MS;
use super::band::{Band, Comparison};
use super::block::Block;
use super::profile::{HOURS, Profile};

/// One week fills the profile, and a second shows how well it predicts.
const LEARNING_HOURS: u64 = 2 * HOURS;
/// Share of the latest week in the profile.
const WEEK_SHARE: f64 = 0.3;
/// A rhythm begins when the variance between days is this many times the squared error of the profile.
const RHYTHM_BEGINS: f64 = 1.5;
/// A rhythm ends far below its beginning, so that it outlasts a holiday or a shift.
const RHYTHM_ENDS: f64 = 0.2;
/// Many residuals are zero, so their band needs more deviations than others.
const RESIDUAL_DEVIATIONS: f64 = 6.0;

/// The weekly rhythm of a series.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Week {
    profile: Profile,
    hour: Block,
    age_hours: u16,
    /// Moving mean of the squared error of the profile, over the last `checked_hours`.
    error: f32,
    checked_hours: u8,
    /// The standard deviation between days, while the series has a weekly rhythm.
    rhythm: Option<f32>,
    residuals: Band,
}

impl Week {
    pub(super) fn has_rhythm(&self) -> bool {
        self.rhythm.is_some()
    }

    /// Returns `None` without a weekly rhythm, and for an unknown hour.
    pub(super) fn compare(&self, value: f64, at: Time) -> Option<Comparison> {
        let rhythm = f64::from(self.rhythm?);
        let usual = self.nearest_usual(value, at)?;
        let tolerance_min = rhythm.max(usual.abs() / 1000.0);
        let compared =
            self.residuals.compare_within(RESIDUAL_DEVIATIONS, value - usual, tolerance_min)?;
        Some(Comparison { expected: usual + compared.expected, ..compared })
    }

    /// Learns a value that is later than all before.
    pub(super) fn learn(&mut self, value: f64, at: Time) {
        let compared = self.compare(value, at);
        let clipped = match self.nearest_usual(value, at) {
            Some(usual) => usual + self.residuals.learn(value - usual, compared),
            None => value,
        };
        let hour = at.0 / HOUR_MS;
        let Some(finished) = self.hour.add(clipped, hour) else { return };
        self.learn_hour(finished);
        // An outage counts as a long weekend at most.
        let passed = hour.saturating_sub(finished.period).min(72);
        self.age_hours = self.age_hours.saturating_add(passed as u16);
        if u64::from(self.age_hours) >= LEARNING_HOURS && hour / 24 != finished.period / 24 {
            self.check_rhythm();
        }
    }

    /// The hours before and after count too: work begins within an hour, and clocks change in summer.
    fn nearest_usual(&self, value: f64, at: Time) -> Option<f64> {
        let hour = at.0 / HOUR_MS;
        let own = self.profile.get(hour)?;
        let before = self.profile.get(hour + HOURS - 1).unwrap_or(own);
        let after = self.profile.get(hour + 1).unwrap_or(own);
        Some(value.clamp(own.min(before).min(after), own.max(before).max(after)))
    }

    fn learn_hour(&mut self, hour: Block) {
        let Some(usual) = self.profile.get(hour.period) else {
            return self.profile.set(hour.period, hour.mean);
        };
        let error = hour.mean - usual;
        self.checked_hours = self.checked_hours.saturating_add(1);
        self.error += (error.powi(2) as f32 - self.error) / f32::from(self.checked_hours);
        self.profile.set(hour.period, usual + WEEK_SHARE * error);
    }

    fn check_rhythm(&mut self) {
        let variance = self.profile.variance_between_days();
        let factor = if self.has_rhythm() { RHYTHM_ENDS } else { RHYTHM_BEGINS };
        let predicts = self.checked_hours >= 7 && variance > factor * f64::from(self.error);
        self.rhythm = predicts.then_some(variance.sqrt() as f32);
    }
}
