//! Finds anomalies in numbers and threats in events. A source is the system that they come from, such as a server.
//! Invariant: a verdict depends only on the observation and on the records of its source, so tenants and sources
//! cannot influence each other.

use std::collections::BTreeMap;

use api::analyses::{AnalysisSource, Assessment, IgnoredField, Indicator, SourceSettings};
use api::records::{Resource, Versioned};
use protocol::Time;
use protocol::records::{Collection, RecordKey};
use serde::{Deserialize, Serialize};

mod attacks;
mod cadence;
mod event;
mod observation;
mod series;
mod suspects;
#[cfg(test)]
mod tests;
mod threats;
mod windows;

pub(crate) use cadence::Cadence;
pub(crate) use observation::excerpt;
pub use observation::{BadField, Kind, LineReader, Observation};
use series::Series;
pub(crate) use suspects::{BREAK_IN, is_counted};
use threats::Traffic;
pub use threats::combined;
pub(crate) use windows::Windows;

/// From this score on, a verdict is a finding.
pub const FINDING: f64 = 0.5;
/// Most named numbers, such as `cpu`, of one source. More could exceed the size limit of a record.
pub const SERIES_MAX: usize = 20;
/// Most omissions that a result names.
pub(crate) const IGNORED_MAX: usize = 20;
/// A source is `learning` until it has this many samples, or they span [`LEARNING_MS`].
const LEARNING_SAMPLES: u64 = 100;
const LEARNING_MS: u64 = 3 * 86_400_000;

/// The basis of the indicators that no number has caused.
pub(crate) const RULE: &str = "rule";

/// The source has no room for any number of a measurement.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a source has at most {SERIES_MAX} different numbers")]
pub struct TooManySeries;

/// Everything that is learned about one source of a tenant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Source {
    name: RecordKey,
    history: History,
    findings: u64,
    series: BTreeMap<String, Series>,
    traffic: Traffic,
    #[serde(default)]
    pub(crate) settings: SourceSettings,
}

/// An assessment, and the state of the numbers that it has compared.
#[derive(Debug)]
pub(crate) struct Judgement {
    pub(crate) assessment: Assessment,
    pub(crate) readings: Vec<Reading>,
}

/// One number of an observation.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) name: String,
    pub(crate) value: f64,
    /// Whether its series has not calmed down since its last finding.
    pub(crate) is_disturbed: bool,
}

impl Collection for Source {
    const NAME: &'static str = "sources";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 10_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }
}

impl Resource for Source {
    type Shown = AnalysisSource;

    fn show(self, versioned: Versioned) -> AnalysisSource {
        let History { samples, first, last } = self.history;
        AnalysisSource {
            name: self.name.to_string(),
            status: if self.history.is_enough(last) { "ready" } else { "learning" }.to_owned(),
            measurements: samples,
            findings: self.findings,
            first_at: first.to_string(),
            last_at: last.to_string(),
            baselines: self.series.iter().map(|(name, series)| series.shown(name)).collect(),
            settings: self.settings,
            versioned,
        }
    }
}

impl Source {
    /// A source that has learned nothing.
    pub(crate) fn new(name: RecordKey) -> Self {
        Self { name, ..Self::default() }
    }

    /// Judges an observation, then learns from it. A refused one changes nothing.
    pub(crate) fn observe(
        &mut self,
        observation: &Observation,
        windows: &mut Windows,
    ) -> Result<Judgement, TooManySeries> {
        let Observation { kind, at, numbers, event, .. } = observation;
        // Values without times may arrive in one millisecond, and must not count as one that was sent again.
        let learned_at =
            if observation.has_time { *at } else { self.history.last.plus_ms(1).max(*at) };
        let mut ignored = observation.ignored.clone();
        let mut indicators = Vec::new();
        let mut readings = Vec::new();
        for (name, value) in numbers {
            if self.series.len() == SERIES_MAX && !self.series.contains_key(name) {
                ignored
                    .push(IgnoredField { field: name.clone(), reason: TooManySeries.to_string() });
                continue;
            }
            let series = self.series.entry(name.clone()).or_default();
            indicators.extend(series.observe(name, *value, learned_at));
            readings.push(Reading {
                name: name.clone(),
                value: *value,
                is_disturbed: series.is_disturbed(),
            });
        }
        match kind {
            Kind::Anomaly if readings.is_empty() => return Err(TooManySeries),
            Kind::Anomaly => {}
            Kind::Threat => {
                // Usual numbers are no evidence, however many there are. Events often repeat or count up a number.
                indicators.retain(|indicator| {
                    indicator.weight >= FINDING && !is_pattern(&indicator.basis)
                });
                indicators.extend(self.traffic.observe(event, *at, &mut windows.suspects));
                if std::mem::take(&mut windows.suspects.has_overflowed) {
                    let reason = "too many addresses fail at once; those with the fewest failures were forgotten";
                    ignored.push(IgnoredField {
                        field: "src_ip".to_owned(),
                        reason: reason.to_owned(),
                    });
                }
            }
        }
        indicators.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        ignored.truncate(IGNORED_MAX);
        let address = event.address.map(|address| address.to_string());
        let assessment = Assessment { address, ignored, ..self.assess(*kind, *at, indicators) };
        self.findings += u64::from(assessment.score >= FINDING);
        self.history.add(learned_at);
        Ok(Judgement { assessment, readings })
    }

    fn assess(&self, kind: Kind, at: Time, indicators: Vec<Indicator>) -> Assessment {
        let score = match kind {
            Kind::Threat => combined(&indicators),
            Kind::Anomaly => indicators.first().map_or(0.0, |heaviest| heaviest.weight),
        };
        let (verdict, score) = match (score >= FINDING, self.history.is_enough(at)) {
            (true, _) => (kind.name(), score),
            (false, true) => ("normal", score),
            (false, false) => ("learning", 0.0),
        };
        let samples = self.history.samples;
        let learned = samples as f64 / (samples + LEARNING_SAMPLES) as f64;
        // Rules need no history.
        let confidence = rounded(if kind == Kind::Threat { learned.max(score) } else { learned });
        Assessment {
            score,
            verdict: verdict.to_owned(),
            indicators,
            confidence,
            ..Assessment::default()
        }
    }
}

/// The number of samples, and the earliest and latest of their times.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct History {
    samples: u64,
    first: Time,
    last: Time,
}

impl History {
    fn add(&mut self, at: Time) {
        let first = if self.samples == 0 { at } else { self.first.min(at) };
        *self = Self { samples: self.samples + 1, first, last: self.last.max(at) };
    }

    fn spans_days(&self, now: Time) -> bool {
        self.samples > 0 && self.last.max(now).ms_since(self.first) >= LEARNING_MS
    }

    fn is_enough(&self, now: Time) -> bool {
        self.samples >= LEARNING_SAMPLES || self.spans_days(now)
    }
}

/// Whether a basis judges the course of a number and not its size.
pub(crate) fn is_pattern(basis: &str) -> bool {
    matches!(basis, "drift" | "stuck")
}

fn rule(name: &str, value: u64, expected: u64, weight: f64) -> Indicator {
    Indicator {
        name: name.to_owned(),
        value: value as f64,
        expected: expected as f64,
        weight,
        basis: RULE.to_owned(),
    }
}

fn rounded(share: f64) -> f64 {
    (share * 1e4).round() / 1e4
}
