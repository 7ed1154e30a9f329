//! Client calls for anomaly analyses of measurements and events, and for their sources.

pub use api::analyses::{
    Analysis, AnalysisSource, AnalyzedBatch, Assessment, Baseline, IgnoredField, IgnoredInBatch,
    Indicator, SourceSettings,
};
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

/// The body of `POST /v1/analyses/batch`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewBatch {
    /// `threat` or `anomaly`.
    #[serde(rename = "type")]
    pub kind: String,
    pub source: String,
    /// At most 5,000 strings or objects.
    pub lines: Vec<serde_json::Value>,
    /// With a position, the source skips the lines that it already has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogPosition>,
    /// For times without a zone: an IANA name, or an offset such as `+02:00`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

/// The place of a batch in its log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct LogPosition {
    pub id: String,
    /// The number of lines of the log before the batch.
    pub offset: u64,
}

impl Client {
    /// Judges the data; its source learns from it once.
    pub async fn create_analysis(
        &self,
        new: &NewAnalysis,
    ) -> Result<Answer<Analysis>, ClientError> {
        self.json(Call::post(ANALYSES).json(new)?.idempotency_key(new_idempotency_key())).await
    }

    /// Judges the lines in order, all or none.
    pub async fn analyze_batch(
        &self,
        new: &NewBatch,
    ) -> Result<Answer<AnalyzedBatch>, ClientError> {
        let call = Call::post(ANALYSES).segment("batch").json(new)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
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

    /// Replaces all settings, and creates the source if needed.
    pub async fn put_source_settings(
        &self,
        name: &str,
        settings: &SourceSettings,
    ) -> Result<Answer<AnalysisSource>, ClientError> {
        let call = Call::put(SOURCES).segment(name).segment("settings").json(settings)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_source(&self, name: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(SOURCES).segment(name).idempotency_key(new_idempotency_key())).await
    }
}
