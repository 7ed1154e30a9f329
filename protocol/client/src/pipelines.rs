//! Pipelines, their runs, the lineage of documents, and the expected end of a job.

pub use api::pipelines::{
    DocumentLineage, JobEstimate, LineageStep, Pipeline, PipelineRun, PipelineStep,
    RejectedDocument, ReleasedDocuments, RunStatus, RunStep, RunSummary, StepCounts, StepOptions,
    StepType,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::scan::Document;
use crate::uploads::FILES_TIMEOUT;
use crate::{Answer, Call, Client, ClientError, DeletedRecord, List, new_idempotency_key};

const PIPELINES: &str = "/v1/pipelines";
const RUNS: &str = "/v1/runs";

/// The input of a run. At most one field has items.
#[derive(Debug, Clone, Default, Serialize)]
pub struct RunInput {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub documents: Vec<Document>,
    /// Ids of uploaded files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub urls: Vec<String>,
}

impl Client {
    /// Creates or replaces a pipeline. `definition` is the body of the request, with `steps`, and optionally
    /// `overlap` and `time_limit_s`.
    pub async fn put_pipeline(
        &self,
        name: &str,
        definition: &Value,
    ) -> Result<Answer<Pipeline>, ClientError> {
        let call = Call::put(PIPELINES).segment(name).json(definition)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// A page of the pipelines, by name.
    pub async fn pipelines(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Pipeline>>, ClientError> {
        self.json(Call::get(PIPELINES).query("cursor", cursor)).await
    }

    pub async fn pipeline(&self, name: &str) -> Result<Answer<Pipeline>, ClientError> {
        self.json(Call::get(PIPELINES).segment(name)).await
    }

    pub async fn delete_pipeline(&self, name: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(PIPELINES).segment(name).idempotency_key(new_idempotency_key()))
            .await
    }

    pub async fn start_run(
        &self,
        pipeline: &str,
        input: &RunInput,
    ) -> Result<Answer<PipelineRun>, ClientError> {
        let call = Call::post(PIPELINES).segment(pipeline).segment("runs").json(input)?;
        self.clone()
            .with_timeout(FILES_TIMEOUT)
            .json(call.idempotency_key(new_idempotency_key()))
            .await
    }

    /// A page of the runs of all pipelines or of one, oldest first.
    pub async fn runs(
        &self,
        pipeline: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<PipelineRun>>, ClientError> {
        self.json(Call::get(RUNS).query("pipeline", pipeline).query("cursor", cursor)).await
    }

    pub async fn run(&self, id: &str) -> Result<Answer<PipelineRun>, ClientError> {
        self.json(Call::get(RUNS).segment(id)).await
    }

    /// A page of the documents that the steps of a run have quarantined or failed.
    pub async fn rejected_documents(
        &self,
        run: &str,
        cursor: Option<&str>,
    ) -> Result<Answer<List<RejectedDocument>>, ClientError> {
        self.json(Call::get(RUNS).segment(run).segment("rejected").query("cursor", cursor)).await
    }

    pub async fn cancel_run(&self, id: &str) -> Result<Answer<PipelineRun>, ClientError> {
        self.json(
            Call::post(RUNS).segment(id).segment("cancel").idempotency_key(new_idempotency_key()),
        )
        .await
    }

    /// Repeats the failed parts of a run. With `force`, a step that its gate has stopped completes.
    pub async fn retry_run(
        &self,
        id: &str,
        force: bool,
    ) -> Result<Answer<PipelineRun>, ClientError> {
        let call = Call::post(RUNS).segment(id).segment("retry").json(&json!({"force": force}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// Lets the next run of the pipeline store the texts that this run has quarantined under these ids. With `released`
    /// false, takes that back.
    pub async fn release_documents(
        &self,
        run: &str,
        ids: &[String],
        released: bool,
    ) -> Result<Answer<ReleasedDocuments>, ClientError> {
        let body = json!({"ids": ids, "released": released});
        let call = Call::post(RUNS).segment(run).segment("release").json(&body)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_run(&self, id: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(RUNS).segment(id).idempotency_key(new_idempotency_key())).await
    }

    pub async fn document_lineage(&self, id: &str) -> Result<Answer<DocumentLineage>, ClientError> {
        self.json(Call::get("/v1/documents").segment(id).segment("lineage")).await
    }

    pub async fn job_estimate(&self, id: &str) -> Result<Answer<JobEstimate>, ClientError> {
        self.json(Call::get("/v1/jobs").segment(id).segment("estimate")).await
    }
}
