//! Finds a steady rise or fall, which the bands would follow without a finding. A step is the change of the mean from
//! one period to the next. A drift is a run of similar steps: a wave turns sooner, and a random walk has uneven ones.

use protocol::Time;
use serde::{Deserialize, Serialize};

use super::HOUR_MS;
use super::band::Comparison;
use super::block::Block;
use super::week::Week;

/// The short period. The long one is a day, which averages out noise and a daily wave.
const SHORT_MS: u64 = 3 * HOUR_MS;
/// So many short periods outlast a day, and so many days outlast a week.
const STEPS_MIN: u8 = 9;
/// The mean step of a drift is this many standard errors away from zero.
const STEADINESS: f64 = 10.0;
/// A run of this many steps may become a drift.
const STEPS_LIKELY: u8 = 3;
/// A drift ends after this many steps in a row with less than a quarter of its rate.
const STALLS_MAX: u8 = 3;

/// The trends of a series over hours and over days.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Drift {
    short: Trend,
    long: Trend,
}

impl Drift {
    /// Returns a finding once for each drift.
    pub(super) fn observe(&mut self, value: f64, at: Time, week: &Week) -> Option<Comparison> {
        let is_known = self.short.run.is_reported || self.long.run.is_reported;
        let short = self.short.observe(value, at.0 / SHORT_MS);
        let long = self.long.observe(value, at.0 / (24 * HOUR_MS));
        // A rise over some days may be part of the week.
        if week.has_rhythm() {
            self.short.run = Run::default();
        }
        short.or(long).filter(|_| !is_known)
    }

    /// True during a drift, and while one seems to begin. An earlier finding and the drift then form one incident.
    pub(super) fn is_likely(&self) -> bool {
        self.short.run.is_likely() || self.long.run.is_likely()
    }
}

/// The steps for one length of period. Means have double precision, for a large disk that fills slowly.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Trend {
    current: Block,
    previous: Option<Block>,
    run: Run,
}

impl Trend {
    fn observe(&mut self, value: f64, period: u64) -> Option<Comparison> {
        let finished = self.current.add(value, period)?;
        let previous = self.previous.replace(finished)?;
        let periods = finished.period.saturating_sub(previous.period).max(1) as f64;
        self.run.add(((finished.mean - previous.mean) / periods) as f32);
        if self.run.is_reported || self.run.steps < STEPS_MIN || !self.run.is_steady(STEADINESS) {
            return None;
        }
        self.run.is_reported = true;
        let change = f64::from(self.run.rate) * f64::from(self.run.steps) * periods;
        Some(Comparison::finding(finished.mean - change))
    }
}

/// The latest steps in one direction.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Run {
    steps: u8,
    rate: f32,
    variance: f32,
    stalls: u8,
    is_reported: bool,
}

impl Run {
    fn add(&mut self, step: f32) {
        let ratio = if self.rate == 0.0 { 0.0 } else { step / self.rate };
        if self.is_reported {
            self.stalls = if ratio < 0.25 { self.stalls + 1 } else { 0 };
            if self.stalls >= STALLS_MAX {
                *self = Self::default();
            }
        } else if ratio > 0.0 && ratio < 8.0 {
            self.steps = self.steps.saturating_add(1);
            // A short memory lets the run forget a jump.
            let share = 1.0 / f32::from(self.steps.min(30));
            let offset = step - self.rate;
            self.rate += share * offset;
            self.variance = (1.0 - share) * (self.variance + share * offset * offset);
        } else {
            *self = Self { steps: 1, rate: step, ..Self::default() };
        }
    }

    fn is_likely(&self) -> bool {
        self.is_reported || self.steps >= STEPS_LIKELY && self.is_steady(STEADINESS / 3.0)
    }

    fn is_steady(&self, errors: f64) -> bool {
        let error = (f64::from(self.variance) / f64::from(self.steps - 1)).sqrt();
        f64::from(self.rate).abs() > errors * error
    }
}
