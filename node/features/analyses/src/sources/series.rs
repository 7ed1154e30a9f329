//! Learns the usual values of one number, such as `cpu`, and scores new ones by each [`Basis`]. The constants were
//! chosen on the tuning half of `benches anomalies`. Invariant: storing and loading a series changes no later result.

use api::analyses::{Baseline, Indicator};
use protocol::Time;
use serde::{Deserialize, Serialize};

use super::{History, LEARNING_SAMPLES, rounded};

mod band;
mod block;
mod disturbance;
mod drift;
mod packed;
mod profile;
mod stuck;
#[cfg(test)]
mod tests;
mod week;

use band::{Band, Comparison};
use disturbance::{Disturbance, Reading};
use drift::Drift;
use stuck::Repeats;
use week::Week;

const HOUR_MS: u64 = 3_600_000;
/// A series has a daily rhythm if the variance within its hours is below this share of the whole.
const RHYTHM: f64 = 0.3;
/// Share of a value in the level.
const SMOOTHING: f64 = 0.1;
/// While a series is calm, a narrower band of the level finds the onset of a slow change.
const ONSET_DEVIATIONS: f64 = 3.5;
/// Least reach of that band, in deviations of the values. The level of plain noise stays within it.
const ONSET_FLOOR: f64 = 1.3;
/// Samples before jumps are judged: more than a day at one in five minutes.
const JUMP_SAMPLES_MIN: u16 = 300;
/// Reach of the band of jumps. It is wide, because it adds to the false findings of the others.
const JUMP_DEVIATIONS: f64 = 8.0;
/// A glitch is this many times the size of the values before it.
const GLITCH_FACTOR: f64 = 20.0;
const GLITCH_SAMPLES_MIN: u16 = 5;

/// The baseline of one number of a source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Series {
    history: History,
    overall: Band,
    hours: [Band; 24],
    level: f64,
    levels: Band,
    #[serde(default, with = "packed")]
    patterns: Patterns,
}

/// The course of a series over time. Its stored form has no names, so the fields here and in its parts keep their order
/// and types. New state needs a new field of [`Series`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Patterns {
    /// Distances of the values from the level.
    jumps: Band,
    week: Week,
    drift: Drift,
    repeats: Repeats,
    disturbance: Option<Disturbance>,
    /// A second such value belongs to the series.
    had_glitch: bool,
}

impl Series {
    /// Returns the comparison in which the value is most unusual, or `None` while the series learns.
    pub(super) fn observe(&mut self, name: &str, value: f64, at: Time) -> Option<Indicator> {
        let value = if self.is_early_glitch(value, at) { self.overall.mean } else { value };
        let worst = self.compare_and_learn(value, at);
        let weight = worst.map_or(0.0, |(_, compared)| rounded(compared.weight()));
        self.history.add(at);
        let reading = Reading {
            at: self.history.last,
            weight,
            level: self.level,
            is_periodic: self.patterns.week.has_rhythm()
                || self.history.spans_days(at) && self.has_rhythm(),
            deviation: self.overall.variance.sqrt(),
            mean: self.overall.mean,
            persists: self.patterns.drift.is_likely() || self.patterns.repeats.is_stuck(),
        };
        self.patterns.disturbance = match self.patterns.disturbance {
            Some(disturbance) => disturbance.after(reading),
            None => Disturbance::begun_by(reading),
        };
        let (basis, Comparison { expected, .. }) = worst?;
        Some(Indicator {
            name: name.to_owned(),
            value,
            expected,
            weight,
            basis: basis.name().to_owned(),
        })
    }

    /// True from a finding until the series is calm again.
    pub(super) fn is_disturbed(&self) -> bool {
        self.patterns.disturbance.is_some()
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

    /// While a series learns, no band clips its values, and a single wrong reading would blind it for months.
    fn is_early_glitch(&mut self, value: f64, at: Time) -> bool {
        let Band { samples, mean, variance, .. } = self.overall;
        let is_far =
            variance > 0.0 && (value - mean).abs() > GLITCH_FACTOR * (mean.abs() + variance.sqrt());
        is_far
            && samples >= GLITCH_SAMPLES_MIN
            && !self.history.is_enough(at)
            && !std::mem::replace(&mut self.patterns.had_glitch, true)
    }

    fn compare_and_learn(&mut self, value: f64, at: Time) -> Option<(Basis, Comparison)> {
        let bands = self.observe_bands(value, at);
        let Patterns { week, drift, repeats, .. } = &mut self.patterns;
        let weekly = week.compare(value, at);
        let mut drifted = None;
        let mut stuck = None;
        let mut departed = None;
        // A late or resent value says nothing about the course.
        if at > self.history.last {
            week.learn(value, at);
            drifted = drift.observe(value, at, week);

            let hour = (at.0 / HOUR_MS) as u16;
            departed = repeats.departure(value, hour);
            stuck = repeats.observe(value, self.overall.mean, hour);
        }
        let is_usual_for_week = weekly.is_some_and(|weekly| !weekly.is_outside());
        let bands =
            bands.into_iter().chain([(Basis::Overall, departed)]).filter(|_| !is_usual_for_week);
        let all =
            bands.chain([(Basis::Week, weekly), (Basis::Drift, drifted), (Basis::Stuck, stuck)]);
        let all = all.filter_map(|(basis, compared)| Some((basis, compared?)));
        let (basis, worst) = all.max_by(|(_, a), (_, b)| a.weight().total_cmp(&b.weight()))?;
        // These two are reported once, so they give their name to a heavier finding.
        Some(match (stuck, drifted) {
            (Some(Comparison { expected, .. }), _) => {
                (Basis::Stuck, Comparison { expected, ..worst })
            }
            (None, Some(Comparison { expected, .. })) => {
                (Basis::Drift, Comparison { expected, ..worst })
            }
            (None, None) => (basis, worst),
        })
    }

    fn observe_bands(&mut self, value: f64, at: Time) -> [(Basis, Option<Comparison>); 4] {
        let is_ready = self.history.is_enough(at);
        let has_rhythm = self.history.spans_days(at) && self.has_rhythm();
        let of_hour = &mut self.hours[(at.0 / HOUR_MS % 24) as usize];
        // An hour has few samples, which may be close together by chance.
        let hour =
            of_hour.compare(value, self.overall.variance.sqrt() / 2.0).filter(|_| has_rhythm);
        let overall = self.overall.compare(value, 0.0).filter(|_| is_ready);
        let clipped = self.overall.learn(value, overall);
        of_hour.learn(if hour.is_some() { value } else { clipped }, hour);
        // A daily rhythm has jumps of its own, and its hours judge them.
        let jump = self
            .observe_jump(value)
            .filter(|_| !has_rhythm && !overall.is_some_and(Comparison::is_outside));
        let level = self.observe_level(value, clipped);
        [
            (Basis::Level, jump),
            (Basis::Level, level),
            (Basis::Overall, overall),
            (Basis::Hour, hour),
        ]
    }

    /// Finds a spike that the overall band misses because the level has wandered or shifted.
    fn observe_jump(&mut self, value: f64) -> Option<Comparison> {
        if self.history.samples == 0 {
            return None;
        }
        let jumps = &mut self.patterns.jumps;
        let jump = value - self.level;
        let compared = jumps.compare_within(JUMP_DEVIATIONS, jump, self.overall.resolution());
        let compared = compared.filter(|_| jumps.samples >= JUMP_SAMPLES_MIN);
        // Unclipped, so that a jump that recurs, such as a nightly cleanup, is reported once.
        jumps.learn(jump, None);
        let compared = compared.filter(|compared| compared.is_outside())?;
        Some(Comparison { expected: self.level + compared.expected, ..compared })
    }

    fn observe_level(&mut self, value: f64, clipped: f64) -> Option<Comparison> {
        self.level +=
            (clipped - self.level) * if self.history.samples == 0 { 1.0 } else { SMOOTHING };
        let deviation = self.overall.variance.sqrt();
        let onset =
            self.levels.compare_within(ONSET_DEVIATIONS, self.level, ONSET_FLOOR * deviation);
        let onset = onset.filter(|onset| onset.is_outside() && !self.is_disturbed());
        // The level needs many samples to show its spread, and half a deviation is no shift.
        let level = self.levels.compare(self.level, deviation / 2.0);
        let level = level.filter(|_| self.history.samples >= LEARNING_SAMPLES);
        self.levels.learn(self.level, level);
        let level = level.map(|level| onset.filter(|_| !level.is_outside()).unwrap_or(level));
        // The level trails: a value that is on its way back is no finding.
        level.filter(|level| (value - self.level) * level.offset >= 0.0)
    }

    fn has_rhythm(&self) -> bool {
        let known = self.hours.iter().filter(|hour| hour.samples > 0);
        known.map(|hour| hour.variance - RHYTHM * self.overall.variance).sum::<f64>() < 0.0
    }
}

/// The origin of an expected value.
#[derive(Clone, Copy)]
enum Basis {
    /// All values.
    Overall,
    /// The values of this hour of the day.
    Hour,
    /// The values of this hour of the week.
    Week,
    /// A moving average.
    Level,
    /// The values before a steady rise or fall.
    Drift,
    /// The values before one began to repeat.
    Stuck,
}

impl Basis {
    fn name(self) -> &'static str {
        match self {
            Self::Overall => "overall",
            Self::Hour => "hour",
            Self::Week => "week",
            Self::Level => "level",
            Self::Drift => "drift",
            Self::Stuck => "stuck",
        }
    }
}
