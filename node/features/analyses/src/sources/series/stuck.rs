//! Finds a sensor that repeats one value although its values usually vary, and the end of a value that was constant
//! for days.

use serde::{Deserialize, Serialize};

use super::band::Comparison;

/// Changes of the value before the rule judges.
const CHANGES_MIN: u8 = 100;
/// Fewest repeats that are a finding.
const REPEATS_MIN: f32 = 12.0;
/// A finding has this many times the repeats of the longest usual run.
const RUN_FACTOR: f32 = 4.0;
/// A series is often constant if its values repeat more than this on average.
const USUAL_REPEATS_MAX: f32 = 1.0;
/// After this many repeats the value is the new baseline, as it is for the bands.
const REPEATS_LEARNED: u16 = 2000;

/// Hours that outlast a weekend. An outage or a rest that returns only after them is news again.
const RARE_HOURS: u16 = 80;
/// Share by which a constant value must change. A smaller step may be the rounding of a slow change.
const DEPARTURE: f64 = 0.25;

/// The runs of equal values in a series.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Repeats {
    value: f64,
    repeats: u16,
    changes: u8,
    /// Moving mean of the repeats of a run.
    usual: f32,
    /// Fading maximum of the repeats of a run.
    longest: f32,
    /// The value of the last long run. A series may rest there again, as at zero every night.
    rest_value: f32,
    rest_repeats: f32,
    /// The hours, which wrap around, in which this run began and the last long one ended.
    began_hour: u16,
    rest_hour: u16,
}

impl Repeats {
    /// The bands of a constant series have no scale, so they would take its first outage for its usual range.
    pub(super) fn departure(&self, value: f64, hour: u16) -> Option<Comparison> {
        let was_constant = f32::from(self.repeats) >= REPEATS_MIN
            && hour.wrapping_sub(self.began_hour) >= RARE_HOURS
            && !self.is_stuck();
        (was_constant && (value - self.value).abs() > DEPARTURE * self.value.abs())
            .then(|| Comparison::finding(self.value))
    }

    /// Returns a finding once for each run that is too long.
    pub(super) fn observe(&mut self, value: f64, mean: f64, hour: u16) -> Option<Comparison> {
        if self.repeats == 0 {
            self.began_hour = hour;
        }
        if value != self.value {
            self.learn_run(hour);
            self.value = value;
            self.repeats = 0;
            return None;
        }
        let was_stuck = self.is_stuck();
        self.repeats = self.repeats.saturating_add(1);
        (self.is_stuck() && !was_stuck).then(|| Comparison::finding(mean))
    }

    pub(super) fn is_stuck(&self) -> bool {
        let varies = self.changes >= CHANGES_MIN && self.usual <= USUAL_REPEATS_MAX;
        let limit = self.limit().max(RUN_FACTOR * self.usual_rest());
        varies && f32::from(self.repeats) >= limit && self.repeats < REPEATS_LEARNED
    }

    fn learn_run(&mut self, hour: u16) {
        let mut repeats = f32::from(self.repeats);
        if repeats >= REPEATS_MIN {
            self.rest_repeats = repeats.max(self.usual_rest());
            self.rest_value = self.value as f32;
            self.rest_hour = hour;
        }
        // One fault must not hide the next.
        if self.changes >= CHANGES_MIN {
            repeats = if repeats > 2.0 * self.limit() {
                self.longest
            } else {
                repeats.min(self.limit() / 2.0)
            };
        }
        self.changes = self.changes.saturating_add(1);
        self.usual += (repeats - self.usual) / f32::from(self.changes);
        self.longest = repeats.max(self.longest * 0.9998);
    }

    fn limit(&self) -> f32 {
        REPEATS_MIN.max(RUN_FACTOR * self.longest)
    }

    fn usual_rest(&self) -> f32 {
        let is_regular =
            self.value == 0.0 || self.began_hour.wrapping_sub(self.rest_hour) < RARE_HOURS;
        if self.value as f32 == self.rest_value && is_regular { self.rest_repeats } else { 0.0 }
    }
}
