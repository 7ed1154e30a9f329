//! Review of the quarantined documents of a job. A decision is a record beside the result, which never changes.

use std::collections::BTreeMap;

use api::List;
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use inference::QUARANTINE_AT;
use protocol::jobs::Blob;
use protocol::records::timers::Timer;
use protocol::records::{self, Collection, IndexEntry, RecordId, RecordKey, Write};
use protocol::{Digest, JobId, Reply, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::error::{Code, HttpResult, Problem, unstored};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::query::{FromQuery, Order, Page, Parameters, Query, Segments};
use web::reads::{self, Fetched};
use web::served::Served;

use super::result_lines::{Ended, Outline, Reader, ended, lines};
use super::{Named, kept_until, unread};
use crate::copies;

const LIST: &str = "/v1/jobs/{id}/quarantine";
const PENDING: &str = "pending";
const RELEASED: &str = "released";
const CONFIRMED: &str = "confirmed";
const NOTE_CHARACTERS_MAX: usize = 500;
/// Distance between two thresholds of the summary.
const THRESHOLD_STEP: usize = 5;

/// The ids of the job and the document in the request path.
type NamedDocument = Result<Segments<(JobId, String)>, Problem>;

/// A decision as it is stored.
#[derive(Serialize, Deserialize)]
pub(crate) struct Review {
    job: RecordKey,
    doc_id: String,
    decision: String,
    by: String,
    note: Option<String>,
    expires_at: Option<Time>,
}

impl Review {
    fn show(self, at: Time, document: &mut api::quarantine::QuarantinedDocument) {
        (document.review, document.note) = (self.decision, self.note);
        (document.reviewed_by, document.reviewed_at) = (Some(self.by), Some(at.to_string()));
    }
}

impl Collection for Review {
    const NAME: &'static str = "reviews";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 1_000_000;

    /// The id of a document may be longer than a key.
    fn key(&self) -> RecordKey {
        RecordKey::parse(&format!("{}/{}", self.job, Digest::of(&self.doc_id))).unwrap_or_default()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![by_job(self.job.clone())]
    }

    fn blobs(&self) -> Vec<Blob> {
        Vec::new()
    }

    fn timer(&self) -> Option<Timer> {
        self.expires_at.map(|at| RecordId::of::<Self>(self.key()).expiry(at))
    }
}

fn by_job(value: RecordKey) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("job"), value }
}

/// Query of the list.
pub(super) struct QuarantineQuery(Option<&'static str>, Page);

impl FromQuery for QuarantineQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let review =
            parameters.one_of("review", &[PENDING, RELEASED, CONFIRMED].map(|word| (word, word)));
        Some(Self(review, Page::read(parameters)))
    }
}

/// Quarantined documents of a job with their reviews, in the order of the job
#[utoipa::path(get, path = LIST, tag = "quarantine",
    operation_id = "quarantine_list",
    params(("id" = String, Path, description = "The job"), Query<QuarantineQuery>),
    responses((status = 200, description = "A page", body = List<api::quarantine::QuarantinedDocument>)))]
pub(super) async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(QuarantineQuery(review, page)): Query<QuarantineQuery>,
) -> HttpResult {
    let Segments((job,)) = path?;
    copies::check_read(&app, &caller, job).await?;
    let (mut rows, served) = reviewed(&app, caller.tenant, job).await?;
    let cursors = app.cursors()?;
    let scope = format!("{} {job}", caller.tenant);
    let after = page
        .after(&cursors, &scope, LIST)?
        .and_then(|bytes| bytes.try_into().ok())
        .map(u32::from_be_bytes);
    if page.order == Order::Descending {
        rows.reverse();
    }
    rows.drain(..rows.iter().position(|(number, _)| Some(*number) == after).map_or(0, |at| at + 1));
    rows.retain(|(_, document)| review.is_none_or(|review| document.review == review));
    let last = (rows.len() > page.limit).then(|| rows[page.limit - 1].0);
    let next = last.map(|number| page.next(&cursors, &scope, LIST, &number.to_be_bytes()));
    let data = rows.into_iter().take(page.limit).map(|(_, document)| document).collect();
    Ok((Extension(served), axum::Json(List::new(data, next))).into_response())
}

/// How many released and confirmed documents each threshold would keep in quarantine
#[utoipa::path(get, path = "/v1/jobs/{id}/quarantine/summary", tag = "quarantine",
    operation_id = "quarantine_summary",
    params(("id" = String, Path, description = "The job")),
    responses((status = 200, description = "The totals so far", body = api::quarantine::ReviewSummary)))]
pub(super) async fn summary(app: App, caller: Caller<JOBS_READ>, path: Named) -> HttpResult {
    let Segments((job,)) = path?;
    copies::check_read(&app, &caller, job).await?;
    let (rows, served) = reviewed(&app, caller.tenant, job).await?;
    let thresholds = (QUARANTINE_AT..=100).step_by(THRESHOLD_STEP).map(|risk_from| {
        let count = |review| {
            rows.iter().filter(|(_, row)| row.risk >= risk_from && row.review == review).count()
        };
        let [pending, released, confirmed] =
            [PENDING, RELEASED, CONFIRMED].map(|review| count(review) as u32);
        api::quarantine::ReviewThreshold { risk_from, pending, released, confirmed }
    });
    let body =
        api::quarantine::ReviewSummary { id: job.to_string(), thresholds: thresholds.collect() };
    Ok((Extension(served), axum::Json(body)).into_response())
}

/// Body of a decision.
#[derive(Debug)]
pub(super) struct Note(Option<String>);

request_schemas!(Note = "ReviewDocument");

impl FromShape for Note {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self(object.optional("note", |note| note.text(1..=NOTE_CHARACTERS_MAX))))
    }
}

/// Release a quarantined document as harmless
#[utoipa::path(post, path = "/v1/jobs/{id}/documents/{doc_id}/release", tag = "quarantine",
    operation_id = "quarantine_release",
    params(("id" = String, Path, description = "The job"), ("doc_id" = String, Path, description = "The document")),
    responses((status = 200, description = "It is released", body = api::quarantine::QuarantinedDocument),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn release(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: NamedDocument,
    body: Json<Note>,
) -> HttpResult {
    decide(&app, &caller, path, body, RELEASED).await
}

/// Confirm that a quarantined document is dangerous
#[utoipa::path(post, path = "/v1/jobs/{id}/documents/{doc_id}/confirm", tag = "quarantine",
    operation_id = "quarantine_confirm",
    params(("id" = String, Path, description = "The job"), ("doc_id" = String, Path, description = "The document")),
    responses((status = 200, description = "It is confirmed", body = api::quarantine::QuarantinedDocument),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn confirm(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: NamedDocument,
    body: Json<Note>,
) -> HttpResult {
    decide(&app, &caller, path, body, CONFIRMED).await
}

async fn decide(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    path: NamedDocument,
    body: Json<Note>,
    decision: &str,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((job, doc_id)) = path?;
    copies::check_read(app, caller, job).await?;
    let (mut found, _) = results(app, caller.tenant, job, |result| result.doc_id == doc_id).await?;
    let (_, mut document) = found.pop().ok_or_else(Problem::not_found)?;
    if document.risk < QUARANTINE_AT {
        return Err(Problem::new(Code::Conflict).detail("the document is not in quarantine"));
    }
    let review = Review {
        job: RecordKey::parse(&job.to_string()).map_err(unread)?,
        doc_id,
        decision: decision.to_owned(),
        by: write.request_info().actor.clone(),
        note: body.value.0,
        expires_at: kept_until(caller),
    };
    let written = app
        .transact(caller, Vec::new(), vec![Write::put(&review).map_err(unread)?], &write)
        .await?;
    let Reply::Transacted(versions) = &written.reply else { return Err(Code::Internal.into()) };
    review.show(versions.first().ok_or(Code::Internal)?.updated_at, &mut document);
    Ok(written.respond(StatusCode::OK, &document))
}

/// Documents, each with its number in the job.
type Rows = Vec<(u32, api::quarantine::QuarantinedDocument)>;

/// All quarantined documents of a job with their reviews.
async fn reviewed(app: &App, tenant: TenantId, job: JobId) -> Result<(Rows, Served), Problem> {
    let (mut rows, served) =
        results(app, tenant, job, |result| result.quarantine == Some(true)).await?;
    let mut by_id: BTreeMap<_, _> =
        rows.iter_mut().map(|(_, row)| (row.doc_id.clone(), row)).collect();
    let index = Some(by_job(RecordKey::parse(&job.to_string()).map_err(unread)?));
    let collection = Some(RecordKey::constant(Review::NAME));
    let mut query =
        records::Query { collection, index, after: None, limit: 1_000, ascending: true };
    loop {
        let page = app.fetch(reads::records(tenant, query.clone())).await?.value;
        for (id, record) in page.records {
            let review: Review = record.value().map_err(unread)?;
            if let Some(document) = by_id.get_mut(&review.doc_id) {
                review.show(record.updated_at, document);
            }
            query.after = Some(id);
        }
        if !page.has_more {
            return Ok((rows, served));
        }
    }
}

/// Some results of a job, as if none had a review.
async fn results(
    app: &App,
    tenant: TenantId,
    job: JobId,
    is_wanted: impl Fn(&Outline<'_>) -> bool,
) -> Result<(Rows, Served), Problem> {
    let Fetched { value: job, group, served } = app.fetch(reads::job(tenant, job)).await?;
    let reader = Reader::new(app, group, tenant, &job);
    let mut rows = Rows::new();
    for (first, _, task) in ended(&job) {
        let Ended::Done(output) = task else { continue };
        let content = reader.blob(output).await.map_err(|error| unstored(&error))?;
        for (number, line) in (first..).zip(lines(&content)) {
            let result = Outline::read(line).map_err(unread)?;
            if is_wanted(&result) {
                let document = api::quarantine::QuarantinedDocument {
                    doc_id: result.doc_id.into_owned(),
                    risk: result.risk.unwrap_or_default(),
                    reasons: result.reasons,
                    review: PENDING.to_owned(),
                    reviewed_by: None,
                    reviewed_at: None,
                    note: None,
                };
                rows.push((number, document));
            }
        }
    }
    Ok((rows, served))
}
