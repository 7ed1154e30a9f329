//! `/v1/exports`: tables as Parquet, NDJSON or CSV. Invariant: an export holds one part of its file in memory, and
//! reads the next one only when its client has taken that. An export that fails on the way breaks its connection.

use std::io;
use std::ops::Range;
use std::sync::LazyLock;

use axum::body::{Body, Bytes};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::IntoResponse as _;
use base::shares::{Permit, Pool};
use futures::{TryStreamExt as _, stream};
use protocol::operators::Right;
use protocol::{TenantId, Time};
use raft::background::compute;
use tracing::warn;
use web::app::App;
use web::auth::{AUDIT_READ, Caller, JOBS_READ, Operator, USAGE_READ};
use web::error::{HttpResult, internal};
use web::openapi::Binary;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Parameters, Query, time};
use web::served::NotInLog;

use crate::encoding::{Encoder, Format};
use crate::selection::Selection;
use crate::table::Table;
use crate::tables;

/// Exports that run on a node: in total, and of one tenant.
static RUNNING: LazyLock<Pool> = LazyLock::new(|| Pool::new("table_exports", 8, 2));
/// Longest wait for a place.
const WAIT: std::time::Duration = std::time::Duration::from_secs(5);
/// The `to` of a request without one: the year 9999. The tenant's calendar may be a day ahead of UTC.
const NO_END: Time = Time(253_402_214_400_000);

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(questions), Guards::READ)
        .with(handler!(usage), Guards::READ.while_suspended())
        .with(handler!(audit), Guards::READ.while_suspended())
        .with(handler!(jobs), Guards::READ)
        .with(handler!(models), Guards::operator(Right::Monitor))
}

/// Query of every export.
#[derive(Debug)]
struct TableQuery {
    times: Range<Time>,
    format: Format,
}

impl FromQuery for TableQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let from = parameters.parsed("from", time).unwrap_or_default();
        let to = parameters.parsed("to", time).unwrap_or(NO_END);
        let format = parameters.one_of(
            "format",
            &[("ndjson", Format::Ndjson), ("parquet", Format::Parquet), ("csv", Format::Csv)],
        );
        if to < from {
            parameters.mistake("to", "must not be before from");
        }
        parameters.about("from", "Rows from this time on");
        parameters.about("to", "Rows before this time");
        parameters.about("format", "`ndjson` if absent");
        Some(Self { times: from..to, format: format.unwrap_or(Format::Ndjson) })
    }
}

/// Query of the export of questions.
#[derive(Debug)]
struct WithFlag(TableQuery, Option<String>);

impl FromQuery for WithFlag {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let flag = parameters.text("flag");
        parameters.about("flag", "The flag whose state is the column `variant`");
        Some(Self(TableQuery::from_query(parameters)?, flag))
    }
}

/// The log of questions, with latency, feedback and flags
#[utoipa::path(get, path = "/v1/exports/questions", tag = "exports", operation_id = "exports_questions",
    params(Query<WithFlag>),
    responses((status = 200, description = "The table",
        content((Binary = "application/vnd.apache.parquet"), (String = "application/x-ndjson"),
            (String = "text/csv")))))]
async fn questions(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(WithFlag(wanted, flag)): Query<WithFlag>,
) -> HttpResult {
    caller.viewpoint().check_unlimited()?;
    let table = tables::questions(app, caller.tenant, wanted.times, flag);
    for_tenant(&caller, table, wanted.format).await
}

/// The usage by day, meter and API key, with its price
#[utoipa::path(get, path = "/v1/exports/usage", tag = "exports", operation_id = "exports_usage",
    params(Query<TableQuery>),
    responses((status = 200, description = "The table",
        content((Binary = "application/vnd.apache.parquet"), (String = "application/x-ndjson"),
            (String = "text/csv")))))]
async fn usage(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(wanted): Query<TableQuery>,
) -> HttpResult {
    let selection = Selection::read(&app, caller.tenant, &wanted.times).await?;
    let table = tables::usage(app, caller.tenant, selection);
    for_tenant(&caller, table, wanted.format).await
}

/// The audit records as a table
#[utoipa::path(get, path = "/v1/exports/audit", tag = "exports", operation_id = "exports_audit",
    params(Query<TableQuery>),
    responses((status = 200, description = "The table",
        content((Binary = "application/vnd.apache.parquet"), (String = "application/x-ndjson"),
            (String = "text/csv")))))]
async fn audit(
    app: App,
    caller: Caller<AUDIT_READ>,
    Query(wanted): Query<TableQuery>,
) -> HttpResult {
    let table = tables::audit(app, caller.tenant, wanted.times);
    for_tenant(&caller, table, wanted.format).await
}

/// The jobs as a table
#[utoipa::path(get, path = "/v1/exports/jobs", tag = "exports", operation_id = "exports_jobs",
    params(Query<TableQuery>),
    responses((status = 200, description = "The table",
        content((Binary = "application/vnd.apache.parquet"), (String = "application/x-ndjson"),
            (String = "text/csv")))))]
async fn jobs(app: App, caller: Caller<JOBS_READ>, Query(wanted): Query<TableQuery>) -> HttpResult {
    let table = tables::jobs(app, caller.tenant, wanted.times);
    for_tenant(&caller, table, wanted.format).await
}

/// Calls, latency and errors of each version of a model, by day
#[utoipa::path(get, path = "/v1/exports/models", tag = "exports", operation_id = "exports_models",
    params(Query<TableQuery>, ("X-Tenant-Id" = Option<String>, Header, nullable = false, description = "It has no effect")),
    responses((status = 200, description = "The table",
        content((Binary = "application/vnd.apache.parquet"), (String = "application/x-ndjson"),
            (String = "text/csv")))))]
async fn models(app: App, _: Operator, Query(wanted): Query<TableQuery>) -> HttpResult {
    respond(TenantId::CLUSTER, tables::models(app, wanted.times), wanted.format).await
}

/// An export has an audit record, because it hands out much at once.
async fn for_tenant<const S: u8>(caller: &Caller<S>, table: Table, format: Format) -> HttpResult {
    let mut response = respond(caller.tenant, table, format).await?;
    response.extensions_mut().insert(NotInLog);
    Ok(response)
}

async fn respond(tenant: TenantId, mut table: Table, format: Format) -> HttpResult {
    let place = RUNNING.take(tenant, 1, WAIT).await?;
    let mut encoder = Encoder::new(format, table.columns).map_err(internal)?;
    // A failure of the first page still gets its status.
    encoder.add(table.pages.try_next().await?.unwrap_or_default());
    let (media_type, extension) = match format {
        Format::Ndjson => ("application/x-ndjson", "ndjson"),
        Format::Csv => ("text/csv; charset=utf-8", "csv"),
        Format::Parquet => ("application/vnd.apache.parquet", "parquet"),
    };
    let disposition = format!("attachment; filename=\"{}.{extension}\"", table.name);
    let parts =
        stream::try_unfold(Some(Export { table, encoder, _place: place }), async |export| {
            match export {
                Some(export) => export.next_part().await.map(Some),
                None => Ok(None),
            }
        });
    let headers = [(CONTENT_TYPE, media_type.to_owned()), (CONTENT_DISPOSITION, disposition)];
    Ok((headers, Body::from_stream(parts)).into_response())
}

/// An export that has begun.
struct Export {
    table: Table,
    encoder: Encoder,
    _place: Permit,
}

impl Export {
    /// The next bytes, and the export unless they are its last.
    async fn next_part(mut self) -> io::Result<(Bytes, Option<Self>)> {
        while !self.encoder.is_full() {
            let page = self.table.pages.try_next().await.map_err(|problem| {
                warn!(table = self.table.name, code = ?problem.code(), "export broke off");
                io::Error::other("a page of the table cannot be read")
            })?;
            let Some(rows) = page else {
                let last = compute(self.encoder.bytes(), move || self.encoder.finish()).await??;
                return Ok((last.into(), None));
            };
            self.encoder.add(rows);
        }
        compute(self.encoder.bytes(), move || Ok((self.encoder.take()?.into(), Some(self)))).await?
    }
}
