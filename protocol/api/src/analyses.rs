//! Analyses and the baselines of their sources in the HTTP API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::incidents::IncidentSummary;
use crate::records::Versioned;

/// The analysis of one measurement or event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Analysis {
    pub id: String,
    /// `completed`: an analysis runs while the client waits.
    pub status: String,
    /// `threat` or `anomaly`; `optimization` only from `/smartcompute`.
    #[serde(rename = "type")]
    pub kind: String,
    pub source: String,
    pub priority: String,
    /// When the data was measured.
    pub at: String,
    #[serde(flatten)]
    pub assessment: Assessment,
    pub created_at: String,
}

/// A verdict and its reasons.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Assessment {
    /// 0 to 1; from 0.5 on it is a finding.
    pub score: f64,
    /// `normal`, `anomaly`, `threat` or `learning`.
    pub verdict: String,
    /// The heaviest first.
    pub indicators: Vec<Indicator>,
    /// The amount of history behind the verdict, 0 to 1. It is not a probability.
    pub confidence: f64,
    /// The address that the event came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The incidents to which a finding belongs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<String>,
    /// The fields that the verdict leaves out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<IgnoredField>,
}

/// A field that could not be used.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IgnoredField {
    pub field: String,
    pub reason: String,
}

/// The result of a batch of lines.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AnalyzedBatch {
    /// Lines that were judged and billed.
    pub analyzed: u64,
    /// Lines that the source had already got from this log.
    pub repeated: u64,
    pub findings: u64,
    /// The analysed lines by their format. Those of the format `text` were not recognised.
    pub formats: BTreeMap<String, u64>,
    /// The first 20 kinds of omissions.
    pub ignored: Vec<IgnoredInBatch>,
    /// The incidents that the batch has opened, added to or closed.
    pub incidents: Vec<IncidentSummary>,
    /// The number of lines that the source has got from the log, if the request names one.
    pub offset: Option<u64>,
}

/// A field, or a whole line, that was left out for the same reason.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IgnoredInBatch {
    /// `null` for whole lines.
    pub field: Option<String>,
    pub reason: String,
    pub count: u64,
    /// Counts from 1 at the start of the log, or else of the batch.
    pub first_line: u64,
}

/// The settings of a source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceSettings {
    /// Seconds without data that open an incident. 0 switches this off; `null` learns the time.
    pub silence_after_s: Option<u64>,
    /// Whether `analysis.finding` is also sent for a finding that repeats the one before.
    pub every_finding: bool,
}

/// One reason of a verdict.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Indicator {
    /// The name of a number in the data, or of a rule.
    pub name: String,
    pub value: f64,
    pub expected: f64,
    /// The score of this indicator alone.
    pub weight: f64,
    /// The origin of `expected`: `overall`, `hour`, `week`, `level`, `drift`, `stuck` or `rule`.
    pub basis: String,
}

/// The baselines that a source has learned.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AnalysisSource {
    pub name: String,
    /// `learning` or `ready`.
    pub status: String,
    pub measurements: u64,
    pub findings: u64,
    pub first_at: String,
    pub last_at: String,
    pub baselines: Vec<Baseline>,
    #[serde(default)]
    pub settings: SourceSettings,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// The usual values of one number.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Baseline {
    pub name: String,
    pub samples: u64,
    pub mean: f64,
    pub deviation: f64,
    /// The mean for each hour of the day in UTC; `null` without a sample.
    pub hourly_means: Vec<Option<f64>>,
}
