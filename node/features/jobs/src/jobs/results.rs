//! Committed results of jobs, as pages or as a stream of lines.

use api::List;
use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, VARY};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use blobs::BlobError;
use bytes::Bytes;
use futures::stream::{BoxStream, iter};
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::jobs::Job;
use serde_json::value::RawValue;
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::boxed;
use web::error::{HttpResult, InvalidField, Problem, unstored};
use web::headers::prefers;
use web::memory::{self, PAGE_BYTES_MAX};
use web::openapi::ProblemResponse;
use web::query::{FromQuery, Order, Page, Parameters, Query, Read, Segments};
use web::reads::{self, Fetched};
use web::signed::Signed;

use super::result_lines::{self, Ended, Reader, ResultFilter, ended};
use super::{BLOBS_AT_ONCE, Named, unread};
use crate::copies;

pub const SIGNED: &str = "/signed/results/{id}";
const NDJSON: &str = "application/x-ndjson";
const SKEP_COMPLETE: HeaderName = HeaderName::from_static("skep-complete");
/// Bytes of lines that stay in memory between their check and their sending; later lines are read again.
const HELD_BYTES_MAX: usize = 4 << 20;

/// Query of `GET /v1/jobs/{id}/results`: a filter and the parameters of every list.
#[derive(Debug)]
pub struct ResultsQuery {
    page: Page,
    filter: ResultFilter,
}

impl FromQuery for ResultsQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let page = Page::read(parameters);
        Some(Self { page, filter: ResultFilter::read(parameters) })
    }
}

/// Results of a job, in the order of its documents
#[utoipa::path(get, path = "/v1/jobs/{id}/results", tag = "jobs",
    operation_id = "jobs_results",
    params(("id" = String, Path, description = "The job"), Query<Read<ResultsQuery>>),
    responses((status = 200,
        content((List<api::jobs::Record> = "application/json"), (String = "application/x-ndjson")),
        description = "A page; as NDJSON all, one `DocumentResult` per line")))]
#[boxed]
pub async fn results(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Named,
    Query(Read { query: ResultsQuery { page, filter }, consistency }): Query<Read<ResultsQuery>>,
    headers: HeaderMap,
) -> HttpResult {
    let Segments((id,)) = path?;
    let Fetched { value: job, group, served } =
        app.fetch_with(reads::job(caller.tenant, id), consistency).await?;
    copies::check_read(&app, &caller, id).await?;
    let complete = if job.status.is_terminal() { "true" } else { "false" };
    let reader = Reader::new(&app, group, caller.tenant, &job);
    let _memory = memory::for_read(caller.tenant, bytes_held(&job)).await?;
    let mut response = if prefers(&headers, NDJSON) {
        let (length, lines) = lines(reader, &job, filter).await?;
        streamed(NDJSON, length, lines)
    } else {
        let scope = format!("{} {}", caller.tenant, job.id);
        list(&app, &reader, &job, &scope, &page, &filter).await?
    };
    response.headers_mut().insert(SKEP_COMPLETE, HeaderValue::from_static(complete));
    response.headers_mut().insert(VARY, HeaderValue::from_static("Accept"));
    response.extensions_mut().insert(served);
    Ok(response)
}

/// All results of a job, at the `result_url` of its status
#[utoipa::path(get, path = SIGNED, tag = "signed",
    operation_id = "signed_results",
    params(("id" = String, Path, description = "The job"),
        ("tenant" = String, Query), ("expires" = u64, Query), ("signature" = String, Query)),
    responses((status = 200, description = "One page with all results; as NDJSON one per line",
            content((List<api::jobs::Record> = "application/json"), (String = "application/x-ndjson"))),
        (status = 403, response = ProblemResponse)))]
pub(super) async fn download(
    app: App,
    Signed(tenant): Signed,
    path: Named,
    headers: HeaderMap,
) -> HttpResult {
    const AROUND: [&str; 2] =
        [r#"{"object":"list","has_more":false,"next_cursor":null,"data":["#, "]}"];
    let Segments((id,)) = path?;
    let Fetched { value: job, group, .. } = app.fetch(reads::job(tenant, id)).await?;
    let _memory = memory::for_read(tenant, bytes_held(&job)).await?;
    let (length, lines) =
        lines(Reader::new(&app, group, tenant, &job), &job, ResultFilter::default()).await?;
    if prefers(&headers, NDJSON) {
        return Ok(streamed(NDJSON, length, lines));
    }
    // Each line end but the last becomes a comma.
    let mut left = length;
    let items = lines.map_ok(move |lines| {
        let separated = lines.iter().map(|&byte| {
            left -= 1;
            if byte == b'\n' && left > 0 { b',' } else { byte }
        });
        separated.collect()
    });
    let [begin, end] = AROUND.map(|text| iter([Ok(Bytes::from(text))]));
    Ok(streamed(
        "application/json",
        length + AROUND.concat().len(),
        begin.chain(items).chain(end).boxed(),
    ))
}

/// About the bytes of results that a request has in memory before its response begins.
fn bytes_held(job: &Job) -> usize {
    let sizes = ended(job).map(|(_, _, ended)| match ended {
        Ended::Done(blob) | Ended::Failed { input: blob, .. } => blob.bytes as usize,
    });
    let sizes: Vec<_> = sizes.collect();
    let largest = sizes.iter().copied().max().unwrap_or(0);
    sizes.iter().sum::<usize>().min(PAGE_BYTES_MAX + largest)
}

/// All committed results that match, one record per line. Every blob is read before the response begins, so that a
/// missing one is an error. The response has a length, so that all clients, even of HTTP/1.0, notice if it breaks off.
async fn lines(
    reader: Reader,
    job: &Job,
    filter: ResultFilter,
) -> Result<(usize, Pieces), Problem> {
    let ended: Vec<Ended> = ended(job).map(|(_, _, ended)| ended).collect();
    let checks = ended.into_iter().map(|ended| {
        let reader = &reader;
        let filter = &filter;
        async move { (reader.matching(ended.clone(), filter).await, ended) }
    });
    let mut checks = iter(checks).buffered(BLOBS_AT_ONCE);
    let mut parts = Vec::new();
    let mut length = 0;
    while let Some((content, ended)) = checks.next().await {
        let content = content.map_err(|error| unstored(&error))?;
        length += content.len();
        parts.push(if length <= HELD_BYTES_MAX { Part::Held(content) } else { Part::Left(ended) });
    }
    drop(checks);
    let parts = iter(parts).then(move |part| {
        let reader = reader.clone();
        let filter = filter.clone();
        async move {
            match part {
                Part::Held(content) => Ok(content),
                Part::Left(ended) => reader.matching(ended, &filter).await,
            }
        }
    });
    Ok((length, parts.boxed()))
}

/// The chunks of a streamed response body.
type Pieces = BoxStream<'static, Result<Bytes, BlobError>>;

fn streamed(media: &'static str, length: usize, pieces: Pieces) -> Response {
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static(media)),
        (CONTENT_LENGTH, HeaderValue::from(length)),
    ];
    (headers, Body::from_stream(pieces)).into_response()
}

/// The checked lines of a task: in memory, or to be read again.
enum Part {
    Held(Bytes),
    Left(Ended),
}

/// A page of records. The cursor is the number of the last document on the page.
async fn list(
    app: &App,
    reader: &Reader,
    job: &Job,
    scope: &str,
    page: &Page,
    filter: &ResultFilter,
) -> HttpResult {
    if page.order == Order::Descending {
        let pointer = "?order".to_owned();
        let detail = "must be asc: results are as submitted".to_owned();
        return Err(Problem::bad_request(vec![InvalidField { pointer, detail }]));
    }
    let route = "/v1/jobs/{id}/results";
    let cursors = app.cursors()?;
    let after = page.after(&cursors, scope, route)?;
    let from =
        after.and_then(|bytes| bytes.try_into().ok()).map_or(0, |at| u32::from_be_bytes(at) + 1);
    let mut rows: Vec<(u32, Box<RawValue>)> = Vec::new();
    let mut limit = page.limit;
    let mut bytes = 0;
    let is_due = |(_, end, ended): &(u32, u32, Ended)| *end > from && filter.can_match(ended);
    for (first, _, ended) in ended(job).filter(is_due) {
        if rows.len() > limit {
            break;
        }
        let content = reader.records(ended).await.map_err(|error| unstored(&error))?;
        for (number, line) in (first..).zip(result_lines::lines(&content)) {
            let has_room = rows.len() <= limit;
            if number >= from && has_room && filter.wants(line).map_err(unread)? {
                rows.push((number, serde_json::from_slice(line).map_err(unread)?));
                bytes += line.len();
                if bytes > PAGE_BYTES_MAX {
                    // One result alone may be larger than a page.
                    limit = limit.min((rows.len() - 1).max(1));
                }
            }
        }
    }
    let more = rows.len() > limit;
    rows.truncate(limit);
    let next = rows
        .last()
        .filter(|_| more)
        .map(|(number, _)| page.next(&cursors, scope, route, &number.to_be_bytes()));
    let data = rows.into_iter().map(|(_, record)| record).collect();
    Ok(axum::Json(List::new(data, next)).into_response())
}
