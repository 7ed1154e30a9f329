//! Finds anomalies in numbers and threats in events. A source is the system that they come from, such as a server.
//! Invariant: a verdict depends only on the observation and on the record of its [`Source`], so tenants and sources
//! cannot influence each other.

use std::collections::BTreeMap;

use api::analyses::{AnalysisSource, Assessment, Indicator};
use api::records::{Resource, Versioned};
use protocol::Time;
use protocol::records::{Collection, RecordKey};
use serde::{Deserialize, Serialize};

mod observation;
mod series;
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
            versioned,
        }
    }
}

#[cfg(test)]
mod tests;
mod threats;

pub use observation::{BadField, Kind, Observation};
use series::Series;
use threats::Traffic;
pub use threats::combined;

/// From this score on, a verdict is a finding.
pub const FINDING: f64 = 0.5;
/// Most named numbers, such as `cpu`, of one source. More could exceed the size limit of a record.
pub const SERIES_MAX: usize = 20;
/// A source is `learning` until it has this many samples, or they span [`LEARNING_MS`].
const LEARNING_SAMPLES: u64 = 100;
const LEARNING_MS: u64 = 3 * 86_400_000;

/// The observation would give its source too many numbers.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a source has at most {SERIES_MAX} different numbers")]
pub struct TooManySeries;

/// Everything that is learned about one source of a tenant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Source {
    name: RecordKey,
    history: History,
    findings: u64,
    series: BTreeMap<String, Series>,
    traffic: Traffic,
}

impl Collection for Source {
    const NAME: &'static str = "sources";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 10_000;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }
}

impl Source {
    /// A source that has learned nothing.
    #[must_use]
    pub fn new(name: RecordKey) -> Self {
        Self { name, ..Self::default() }
    }

    /// Judges an observation, then learns from it. A refused one changes nothing.
    pub fn observe(&mut self, observation: &Observation) -> Result<Assessment, TooManySeries> {
        let Observation { kind, at, numbers, event } = observation;
        let new = numbers.iter().filter(|(name, _)| !self.series.contains_key(name));
        if self.series.len() + new.count() > SERIES_MAX {
            return Err(TooManySeries);
        }
        let mut indicators = Vec::new();
        for (name, value) in numbers {
            indicators
                .extend(self.series.entry(name.clone()).or_default().observe(name, *value, *at));
        }
        if *kind == Kind::Threat {
            // Usual numbers are no evidence, however many there are.
            indicators.retain(|indicator| indicator.weight >= FINDING);
            indicators.extend(self.traffic.observe(event, *at));
        }
        indicators.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        let assessment = self.assess(*kind, *at, indicators);
        self.findings += u64::from(assessment.score >= FINDING);
        self.history.add(*at);
        Ok(assessment)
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
        Assessment { score, verdict: verdict.to_owned(), indicators, confidence }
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

fn rounded(share: f64) -> f64 {
    (share * 1e4).round() / 1e4
}
