//! `GET /v1/jobs/{id}/report`: signs that the documents of a job are poisoned training data. The report depends only on
//! the job's inputs, so any node computes and caches it when a client first asks. It is not replicated.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use actors::task_lines::{self, Document};
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use base::shares::Pool;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use inference::dataset::{self, Example, Finding, Kind};
use protocol::jobs::{Job, Status};
use protocol::{JobId, TenantId};
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::error::{Code, HttpResult, Problem, unstored};
use web::openapi::ProblemResponse;
use web::query::{Query, Read, Segments};
use web::reads::{self, Fetched};

use super::result_lines::Reader;
use super::{BLOBS_AT_ONCE, Named, unread};
use crate::copies;

/// Bytes of the reports that a node keeps.
const KEPT_BYTES: u64 = 32 << 20;
/// Longest wait while the node computes other reports.
const TURN_WITHIN: Duration = Duration::from_secs(10);

/// Backdoors, flipped labels and floods of near copies among the documents of a job
#[utoipa::path(get, path = "/v1/jobs/{id}/report", tag = "jobs",
    operation_id = "jobs_report",
    params(("id" = String, Path, description = "A job that has completed or failed"), Query<Read<()>>),
    responses((status = 200, description = "The findings", body = api::jobs::JobReport),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn report(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let Segments((id,)) = path?;
    copies::check_read(&app, &caller, id).await?;
    let Fetched { value: job, group, served } =
        app.fetch_with(reads::job(caller.tenant, id), consistency).await?;
    if !matches!(job.status, Status::Completed | Status::Failed) {
        let detail =
            format!("the job is {}; a completed or failed job has a report", job.status.name());
        return Err(Problem::new(Code::Conflict).detail(detail));
    }
    let reader = Reader::new(&app, group, caller.tenant, &job);
    let json = app.feature::<Reports>()?.of(&reader, caller.tenant, &job).await?;
    let mut response = ([(CONTENT_TYPE, "application/json")], json).into_response();
    response.extensions_mut().insert(served);
    Ok(response)
}

/// The reports that this node has computed, as JSON.
#[derive(Debug)]
pub struct Reports {
    kept: Arc<Cache<(TenantId, JobId), Bytes, ByLength>>,
    /// One report of a tenant at a time, and two in all: the largest takes a core for seconds, and all documents of its job are in memory.
    turn: Pool,
}

#[derive(Clone)]
struct ByLength;

impl<K> Weighter<K, Bytes> for ByLength {
    fn weight(&self, _: &K, json: &Bytes) -> u64 {
        (json.len() as u64).max(1 << 10)
    }
}

impl Default for Reports {
    fn default() -> Self {
        Self {
            kept: Arc::new(Cache::with_weighter(32, KEPT_BYTES, ByLength)),
            turn: Pool::new("reports", 2, 1),
        }
    }
}

impl Reports {
    async fn of(&self, reader: &Reader, tenant: TenantId, job: &Job) -> Result<Bytes, Problem> {
        let key = (tenant, job.id);
        if let Some(json) = self.kept.get(&key) {
            return Ok(json);
        }
        let turn = self.turn.take(tenant, 1, TURN_WITHIN).await?;
        if let Some(json) = self.kept.get(&key) {
            return Ok(json);
        }
        let reads: Vec<_> = job.tasks.iter().map(|task| reader.blob(task.input)).collect();
        let inputs = futures::stream::iter(reads).buffered(BLOBS_AT_ONCE).try_collect().await;
        let inputs = inputs.map_err(|error| unstored(&error))?;
        let kept = Arc::clone(&self.kept);
        // The thread holds the permit and caches the result, even if the client stops waiting.
        let computed = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            compute(key.1, inputs).inspect(|json| kept.insert(key, json.clone()))
        });
        computed.await.map_err(unread)?.map_err(unread)
    }
}

fn compute(job: JobId, inputs: Vec<Bytes>) -> io::Result<Bytes> {
    let mut all = Vec::new();
    for input in inputs {
        all.extend(task_lines::read(&input).map_err(io::Error::other)?);
    }
    let examples: Vec<_> =
        all.iter().map(|one| Example { text: &one.content, label: one.label.as_deref() }).collect();
    let report = api::jobs::JobReport {
        id: job.to_string(),
        documents: all.len() as u32,
        labelled: all.iter().filter(|one| one.label.is_some()).count() as u32,
        findings: dataset::inspect(&examples).into_iter().map(|found| shown(found, &all)).collect(),
    };
    Ok(serde_json::to_vec(&report)?.into())
}

fn shown(finding: Finding<'_>, all: &[Document]) -> api::jobs::Poisoning {
    let (kind, phrase, label, expected) = match finding.kind {
        Kind::Backdoor { phrase, label } => ("backdoor", Some(phrase), Some(label), None),
        Kind::FlippedLabels { label, expected } => {
            ("flipped_labels", None, Some(label), Some(expected))
        }
        Kind::Flood => ("flood", None, None, None),
    };
    api::jobs::Poisoning {
        kind: kind.to_owned(),
        phrase,
        label: label.map(str::to_owned),
        expected_label: expected.map(str::to_owned),
        doc_ids: finding.documents.iter().map(|&position| all[position].id.clone()).collect(),
    }
}
