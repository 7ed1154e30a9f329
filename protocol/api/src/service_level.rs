//! The service level of a tenant in the HTTP API.

use protocol::measures::Measure;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Availability and latency of some requests.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ServiceFigures {
    pub requests: u64,
    /// Responses with a status from 500 on.
    pub errors: u64,
    /// The share of the requests without such a response, from 0 to 1; `null` without requests.
    pub availability: Option<f64>,
    pub latency_ms: Latency,
}

/// Milliseconds until the head of a response. A percentile is the upper end of its bucket, and `null` above 30 s.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Latency {
    pub mean: Option<f64>,
    pub p50: Option<u64>,
    pub p95: Option<u64>,
    pub p99: Option<u64>,
}

impl From<&Measure> for ServiceFigures {
    fn from(measure: &Measure) -> Self {
        let &Measure { requests, errors, .. } = measure;
        let [p50, p95, p99] = [50, 95, 99].map(|percent| measure.within_ms(percent));
        Self {
            requests,
            errors,
            availability: (requests > 0).then(|| (requests - errors) as f64 / requests as f64),
            latency_ms: Latency { mean: measure.mean_ms(), p50, p95, p99 },
        }
    }
}

/// The figures of one day in UTC.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ServiceDay {
    pub date: String,
    #[serde(flatten)]
    pub figures: ServiceFigures,
}

/// Response of `GET /v1/service-level`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ServiceLevel {
    pub period: String,
    #[serde(flatten)]
    pub figures: ServiceFigures,
    /// The days with requests.
    pub days: Vec<ServiceDay>,
}
