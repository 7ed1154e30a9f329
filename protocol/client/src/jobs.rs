//! Jobs: submit them, read their status, and read the results as pages or as a stream of lines.

pub use api::jobs::{Counts, Failure};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::lines::Lines;
use crate::scan::Document;
use crate::{Answer, Call, Client, ClientError, List};

mod details;

pub use details::{
    JobDetails, JobDocument, JobReport, Poisoning, ReasonCount, ResultFilter, ResultSummary,
    RiskBand, Submission, Task,
};

const NDJSON: &str = "application/x-ndjson";
const JOBS: &str = "/v1/jobs";

/// A new job.
#[derive(Debug, Clone, Serialize)]
pub struct NewJob {
    #[serde(rename = "type")]
    pub kind: String,
    pub documents: Vec<Document>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<String>,
    /// Name of the model; `None` is the default of the tenant or its plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// Earliest start in RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_at: Option<String>,
    /// Time limit in seconds, counted from when the job may start. After it, the job is neither run nor billed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub options: Option<JobOptions>,
}

/// Options of a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct JobOptions {
    /// Attempts of each task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_attempts: Option<u32>,
}

impl NewJob {
    /// A job that scans `documents`.
    pub fn scan(documents: Vec<Document>) -> NewJob {
        NewJob {
            kind: "scan".to_owned(),
            documents,
            priority: None,
            model: None,
            run_at: None,
            deadline_s: None,
            options: None,
        }
    }
}

/// Filter of a job list. An empty or missing field is no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JobFilter {
    /// `queued`, `running`, `paused`, `completed`, `failed`, `cancelled`.
    pub statuses: Vec<String>,
    pub priority: Option<String>,
    /// Submitted at this time or later, in RFC 3339.
    pub since: Option<String>,
    /// Submitted before this time, in RFC 3339.
    pub until: Option<String>,
    /// Text that the failure of the job contains, ignoring case.
    pub error: Option<String>,
    /// Words, `"phrases"`, `prefix*` and `fuzzy~1` in any field.
    pub query: Option<String>,
}

/// Backlog and recent queue times of the tenant.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Queue {
    pub documents_waiting: u64,
    pub tasks_waiting: u64,
    pub tasks_running: u64,
    pub weight: u64,
    pub max_running: Option<u64>,
    pub max_backlog: Option<u64>,
    pub wait_p50_ms: Option<u64>,
    pub wait_p95_ms: Option<u64>,
}

/// Response to a submission.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Submitted {
    pub id: String,
    pub status: String,
    #[serde(default)]
    pub status_url: String,
    #[serde(default)]
    pub documents: u64,
    #[serde(default)]
    pub tasks: u64,
    /// The job whose failed documents this one retries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_of: Option<String>,
}

/// The state of a job.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Job {
    pub id: String,
    #[serde(rename = "type", default)]
    pub kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    pub status: String,
    pub progress: f64,
    pub counts: Counts,
    /// Number of tasks, as far as known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<u64>,
    #[serde(default)]
    pub priority: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<String>,
    /// Why the job failed, or the last failure of one of its tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Failure>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_of: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retried_as: Option<String>,
    #[serde(deserialize_with = "crate::lenient::text")]
    pub shard: String,
    #[serde(default)]
    pub created_at: String,
    #[serde(default)]
    pub updated_at: String,
}

impl Job {
    /// Whether the status is final: `completed`, `failed` or `cancelled`.
    pub fn is_over(&self) -> bool {
        matches!(self.status.as_str(), "completed" | "failed" | "cancelled")
    }
}

/// Result of one document of a job.
#[derive(Debug, Clone, PartialEq, Deserialize, Serialize)]
pub struct JobResult {
    pub doc_id: String,
    pub status: String,
    #[serde(default)]
    pub risk: u8,
    #[serde(default)]
    pub quarantine: bool,
    #[serde(default)]
    pub attempt: u64,
    #[serde(default)]
    pub cached: bool,
    #[serde(default)]
    pub error: Option<Value>,
    /// All other fields: reasons, signals, spans, model and more.
    #[serde(flatten)]
    pub more: serde_json::Map<String, Value>,
}

impl Client {
    /// Submits a job. `idempotency_key` makes it safe to repeat.
    pub async fn submit_job(
        &self,
        job: &NewJob,
        idempotency_key: &str,
    ) -> Result<Answer<Submitted>, ClientError> {
        self.json(Call::post(JOBS).json(job)?.idempotency_key(idempotency_key)).await
    }

    pub async fn jobs(
        &self,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Job>>, ClientError> {
        self.json(Call::get(JOBS).query("limit", limit).query("cursor", cursor)).await
    }

    /// Lists jobs that match the filter. A page may have fewer jobs than `limit` although `next_cursor` leads
    /// to more.
    pub async fn find_jobs(
        &self,
        filter: &JobFilter,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Job>>, ClientError> {
        self.find_jobs_by_name(None, filter, limit, cursor).await
    }

    /// Like [`Client::find_jobs`], for jobs whose name contains `name`, ignoring case.
    pub async fn find_jobs_by_name(
        &self,
        name: Option<&str>,
        filter: &JobFilter,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Job>>, ClientError> {
        let statuses = Some(filter.statuses.join(",")).filter(|statuses| !statuses.is_empty());
        let call = Call::get(JOBS).query("limit", limit).query("cursor", cursor);
        let call = call.query("name", name).query("q", filter.query.as_ref());
        let call = call.query("status", statuses).query("priority", filter.priority.as_ref());
        let call = call.query("since", filter.since.as_ref()).query("until", filter.until.as_ref());
        self.json(call.query("error", filter.error.as_ref())).await
    }

    /// Cancels a job. Repeating it changes nothing.
    pub async fn cancel_job(
        &self,
        id: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Job>, ClientError> {
        self.verb(id, "cancel", idempotency_key).await
    }

    /// Deletes a job that has ended, with its documents and results.
    pub async fn delete_job(
        &self,
        id: &str,
        idempotency_key: &str,
    ) -> Result<Answer<api::records::DeletedRecord>, ClientError> {
        self.json(Call::delete("/v1/jobs").segment(id).idempotency_key(idempotency_key)).await
    }

    /// Pauses a job: running tasks finish, and no others start until the job is resumed.
    pub async fn pause_job(
        &self,
        id: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Job>, ClientError> {
        self.verb(id, "pause", idempotency_key).await
    }

    /// Resumes a paused job.
    pub async fn resume_job(
        &self,
        id: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Job>, ClientError> {
        self.verb(id, "resume", idempotency_key).await
    }

    /// Submits the failed documents of a job as a new job.
    pub async fn retry_job(
        &self,
        id: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Submitted>, ClientError> {
        self.verb(id, "retry", idempotency_key).await
    }

    async fn verb<T: serde::de::DeserializeOwned>(
        &self,
        id: &str,
        verb: &str,
        idempotency_key: &str,
    ) -> Result<Answer<T>, ClientError> {
        let call = Call::post(JOBS).segment(id).segment(verb);
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Reads the backlog of the tenant.
    pub async fn queue(&self) -> Result<Answer<Queue>, ClientError> {
        self.json(Call::get("/v1/queue")).await
    }

    /// Reads a job. [`Meta::owner`](crate::Meta) names the leader of its shard.
    pub async fn job(&self, id: &str) -> Result<Answer<Job>, ClientError> {
        self.json(Call::get(JOBS).segment(id)).await
    }

    /// Reads one page of results, in the order of the submitted documents.
    pub async fn job_results_page(
        &self,
        id: &str,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<JobResult>>, ClientError> {
        self.find_results(id, &ResultFilter::default(), limit, cursor).await
    }

    /// Reads all results as a stream, in the order of the submitted documents.
    pub async fn job_results_stream(&self, id: &str) -> Result<Answer<Results>, ClientError> {
        self.find_results_stream(id, &ResultFilter::default()).await
    }

    /// Reads all results at once, in the order of the submitted documents.
    pub async fn job_results(&self, id: &str) -> Result<Answer<Vec<JobResult>>, ClientError> {
        let call = Call::get(JOBS).segment(id).segment("results").accept(NDJSON);
        let answer = self.fetch(call).await?;
        let lines = answer.body.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let results = lines.map(parse).collect::<Result<Vec<_>, _>>()?;
        Ok(answer.map(|_| results))
    }
}

/// A stream of results, one per line.
#[derive(Debug)]
pub struct Results(Lines);

impl Results {
    /// The next result, or `None` after the last.
    pub async fn next(&mut self) -> Result<Option<JobResult>, ClientError> {
        self.next_line().await?.map(|line| parse(&line)).transpose()
    }

    /// The next line as it was received, without its newline.
    pub async fn next_line(&mut self) -> Result<Option<Bytes>, ClientError> {
        self.0.next().await
    }
}

fn parse(line: &[u8]) -> Result<JobResult, ClientError> {
    serde_json::from_slice(line)
        .map_err(|source| ClientError::Decode { what: "a result".to_owned(), source })
}
