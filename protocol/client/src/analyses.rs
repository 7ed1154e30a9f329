//! Client calls for anomaly analyses of measurements and events, and for their sources.

pub use api::analyses::{Analysis, AnalysisSource, Assessment, Baseline, Indicator};
use api::records::DeletedRecord;
use serde::Serialize;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const ANALYSES: &str = "/v1/analyses";
const SOURCES: &str = "/v1/sources";

/// The body of `POST /v1/analyses`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewAnalysis {
    /// `threat` or `anomaly`.
    #[serde(rename = "type")]
    pub kind: String,
    pub source: String,
    pub data: serde_json::Value,
    pub priority: Option<String>,
}

impl Client {
    /// Judges the data; its source learns from it once.
    pub async fn create_analysis(
        &self,
        new: &NewAnalysis,
    ) -> Result<Answer<Analysis>, ClientError> {
        self.json(Call::post(ANALYSES).json(new)?.idempotency_key(new_idempotency_key())).await
    }

    pub async fn analysis(&self, id: &str) -> Result<Answer<Analysis>, ClientError> {
        self.json(Call::get(ANALYSES).segment(id)).await
    }

    /// A page of the analyses, oldest first.
    pub async fn analyses(
        &self,
        verdict: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Analysis>>, ClientError> {
        self.json(Call::get(ANALYSES).query("verdict", verdict).query("cursor", cursor)).await
    }

    /// A page of the sources, by name.
    pub async fn sources(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<AnalysisSource>>, ClientError> {
        self.json(Call::get(SOURCES).query("cursor", cursor)).await
    }

    pub async fn source(&self, name: &str) -> Result<Answer<AnalysisSource>, ClientError> {
        self.json(Call::get(SOURCES).segment(name)).await
    }

    pub async fn delete_source(&self, name: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(SOURCES).segment(name).idempotency_key(new_idempotency_key())).await
    }
}
