//! The reports of `SentinelDF`: the latest responses to `/scan` and `/mbom` for a batch, which are kept for a day. The
//! server of the original that has `/v1` keeps none, so those routes do not pay for them.

use axum::body::{Body, to_bytes};
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::{HttpResult, Problem, internal};
use web::operations::{Guards, Operations, handler};
use web::query::Segments;
use web::replies::NamedReply;

const SCAN_OF_BATCH: &str = "scan of a batch";
const MANIFEST_OF_BATCH: &str = "manifest of a batch";

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(report), Guards::READ)
}

/// The parts of the response to a scan that a report repeats.
#[derive(Deserialize, Serialize)]
struct Scanned<'a> {
    #[serde(borrow)]
    results: &'a RawValue,
    summary: api::scan::Summary,
}

#[derive(Serialize)]
struct Report<'a> {
    batch_id: &'a str,
    #[serde(flatten)]
    scanned: Scanned<'a>,
    mbom: Option<&'a RawValue>,
    created_at: String,
}

/// Keeps the response to a scan, if it has all verdicts.
pub(super) async fn keep_scan(app: &App, caller: &Caller<SCAN>, response: Response) -> HttpResult {
    #[derive(Deserialize)]
    struct Page {
        summary: api::scan::Summary,
        total_pages: u64,
    }
    let (head, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.map_err(internal)?;
    let Page { summary, total_pages } = serde_json::from_slice(&body).map_err(internal)?;
    if total_pages == 1 {
        NamedReply::new(app, caller, SCAN_OF_BATCH, &summary.batch_id)?.keep(body.clone()).await;
    }
    Ok(Response::from_parts(head, Body::from(body)))
}

/// Keeps the response to an approval, if that names a batch.
pub(super) async fn keep_manifest(
    app: &App,
    caller: &Caller<SCAN>,
    approval: &Value,
) -> Result<(), Problem> {
    if let Some(batch) = approval["batch_id"].as_str() {
        NamedReply::new(app, caller, MANIFEST_OF_BATCH, batch)?
            .keep(approval.to_string().into())
            .await;
    }
    Ok(())
}

/// The verdicts and the manifest of a batch, for clients of `SentinelDF`
#[utoipa::path(get, path = "/sentineldf/report/{id}", tag = "facades", operation_id = "sentineldf_report",
    params(("id" = String, Path, description = "The `batch_id` of a scan through `/sentineldf/scan`")),
    responses((status = 200, description = "`results`, `summary` and `mbom`", body = Value)))]
async fn report(
    app: App,
    caller: Caller<SCAN>,
    path: Result<Segments<(String,)>, Problem>,
) -> HttpResult {
    let Segments((batch,)) = path?;
    let batch_id = batch.as_str();
    let scan = NamedReply::new(&app, &caller, SCAN_OF_BATCH, batch_id)?.read().await?;
    let scan = scan.ok_or_else(Problem::not_found)?;
    let manifest = NamedReply::new(&app, &caller, MANIFEST_OF_BATCH, batch_id)?.read().await?;
    let mbom = manifest.as_ref().map(|kept| serde_json::from_slice(&kept.body));
    let report = Report {
        batch_id,
        scanned: serde_json::from_slice(&scan.body).map_err(internal)?,
        mbom: mbom.transpose().map_err(internal)?,
        created_at: scan.kept_at.to_string(),
    };
    Ok(axum::Json(report).into_response())
}
