//! Analyses and the baselines of their sources in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Assessment {
    /// 0 to 1; from 0.5 on it is a finding.
    pub score: f64,
    /// `normal`, `anomaly`, `threat` or `learning`.
    pub verdict: String,
    /// The heaviest first.
    pub indicators: Vec<Indicator>,
    /// The amount of history behind the verdict, 0 to 1. It is not a probability.
    pub confidence: f64,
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
    /// The origin of `expected`: `overall`, `hour`, `level` or `rule`.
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
