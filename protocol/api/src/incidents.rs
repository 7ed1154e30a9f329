//! Incidents in the HTTP API. An incident has the findings about one subject of a source.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// An incident with its evidence.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Incident {
    #[serde(flatten)]
    pub summary: IncidentSummary,
    /// Of a threat: the first line of each reason, and the latest lines.
    pub lines: Vec<IncidentLine>,
    /// Of an anomaly: values before and during it. Those of a long incident are thinned out.
    pub points: Vec<IncidentPoint>,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// An incident without its evidence, as events have it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentSummary {
    pub id: String,
    #[serde(rename = "type")]
    pub kind: IncidentType,
    pub source: String,
    /// An address, `unknown` or `others` for a threat; the name of a number for an anomaly; the source for a silence.
    pub subject: String,
    pub status: IncidentStatus,
    /// The weight of its gravest reason, 0.5 to 1. An unusual number weighs at most 0.9.
    pub score: f64,
    /// The rules of a threat, or the bases of an anomaly, in the order in which they were found.
    pub reasons: Vec<String>,
    pub findings: u64,
    /// The time of the first finding, by the data.
    pub first_at: String,
    pub last_at: String,
    /// The remark of the person who has set the status.
    pub note: Option<String>,
}

/// The type of an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum IncidentType {
    Threat,
    Anomaly,
    Silence,
}

/// The state of an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum IncidentStatus {
    Open,
    /// A person has seen it. A graver reason opens it again.
    Acknowledged,
    /// It never closes, and takes later findings of the same kind without an event.
    Expected,
    Closed,
}

impl IncidentStatus {
    /// Every status with its name in the API, in order.
    pub const NAMES: [(&str, Self); 4] = [
        ("open", Self::Open),
        ("acknowledged", Self::Acknowledged),
        ("expected", Self::Expected),
        ("closed", Self::Closed),
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].0
    }
}

/// A line of a log, or an event, that was a finding.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentLine {
    pub at: String,
    /// At most 500 bytes, without the values of passwords and tokens.
    pub text: String,
}

/// A measurement in the chart of an incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentPoint {
    pub at: String,
    pub value: f64,
    /// `null` before the incident.
    pub expected: Option<f64>,
    pub finding: bool,
}
