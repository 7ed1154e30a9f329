//! Scans and manifests below `/sentineldf`. Each route answers with and without `/v1`, because the servers of the
//! original differ in that.

use api::mbom::Mbom;
use axum::body::{Body, to_bytes};
use axum::extract::MatchedPath;
use axum::http::StatusCode;
use axum::response::Response;
use jobs::mbom::Approve;
use jobs::scan::{Analyze, Scan};
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::{HttpResult, Problem, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};

use super::reports;

pub(super) fn operations() -> Operations {
    let mut operations = Operations::new();
    for route in [handler!(scan), handler!(analyze), handler!(mbom)] {
        let (_, described, handler) = &route;
        for path in described.paths.keys() {
            let short = path.replace("/v1/", "/");
            operations = operations.undescribed(&short, handler.clone(), Guards::WRITE);
        }
        operations = operations.with(route, Guards::WRITE);
    }
    operations
}

request_schemas!(Texts = "SentinelDfTexts", Results = "SentinelDfResults");

/// The body of an analysis. Its list may be empty, because the original refuses that with 400.
struct Texts(Analyze);
/// The body of an approval, likewise.
struct Results(Approve);

impl FromShape for Texts {
    const BODY_BYTES_MAX: usize = <Analyze as FromShape>::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Analyze::read(object, 0).map(Self)
    }
}

impl FromShape for Results {
    const BODY_BYTES_MAX: usize = <Approve as FromShape>::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Approve::read(object, 0).map(Self)
    }
}

/// Score documents for attacks, for clients of `SentinelDF`
#[utoipa::path(post, path = "/sentineldf/v1/scan", tag = "facades", operation_id = "sentineldf_scan",
    responses((status = 200, description = "A verdict per document", body = api::scan::ScanAnswer)))]
async fn scan(app: App, caller: Caller<SCAN>, route: MatchedPath, body: Json<Scan>) -> HttpResult {
    if !body.value.has_page() {
        return Err(Problem::malformed("the page is out of range"));
    }
    let response = body.value.respond(&app, &caller, body.digests).await?;
    if !is_of_demo_server(&route) {
        return Ok(response);
    }
    reports::keep_scan(&app, &caller, in_words(response).await?).await
}

/// Only the server of the original without `/v1` keeps reports, and its page shows the reasons to people.
fn is_of_demo_server(route: &MatchedPath) -> bool {
    !route.as_str().contains("/v1/")
}

/// Turns each reason such as `model.prompt_injection` into `model: prompt injection`.
async fn in_words(response: Response) -> HttpResult {
    let (head, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.map_err(internal)?;
    let mut answer: Value = serde_json::from_slice(&body).map_err(internal)?;
    let results = answer["results"].as_array_mut().into_iter().flatten();
    for reason in results.filter_map(|result| result["reasons"].as_array_mut()).flatten() {
        if let Value::String(code) = reason {
            *code = code.replacen('.', ": ", 1).replace('_', " ");
        }
    }
    Ok(Response::from_parts(head, Body::from(answer.to_string())))
}

/// Score texts for attacks, for clients of `SentinelDF`
#[utoipa::path(post, path = "/sentineldf/v1/analyze", tag = "facades", operation_id = "sentineldf_analyze",
    responses((status = 200, description = "A verdict per text", body = api::scan::AnalyzeAnswer)))]
async fn analyze(
    app: App,
    caller: Caller<SCAN>,
    route: MatchedPath,
    body: Json<Texts>,
) -> HttpResult {
    let Texts(analyze) = body.value;
    if analyze.texts.is_empty() {
        return Err(Problem::malformed("the list of texts cannot be empty"));
    }
    let response = analyze.respond(&app, &caller, body.digests).await?;
    if is_of_demo_server(&route) { in_words(response).await } else { Ok(response) }
}

/// Approve results, for clients of `SentinelDF`
#[utoipa::path(post, path = "/sentineldf/v1/mbom", tag = "facades", operation_id = "sentineldf_mbom",
    responses((status = 200, description = "The fields of the original, and the signed `manifest`", body = Value)))]
async fn mbom(
    app: App,
    caller: Caller<SCAN>,
    route: MatchedPath,
    body: Json<Results>,
) -> HttpResult {
    let Results(approve) = body.value;
    if approve.results.is_empty() {
        return Err(Problem::malformed("the list of results cannot be empty"));
    }
    let (written, signed) = approve.run(&app, &caller, body.digests).await?;
    let manifest: Mbom = serde_json::from_slice(&signed).map_err(internal)?;
    let approval = approval(&manifest);
    if is_of_demo_server(&route) {
        reports::keep_manifest(&app, &caller, &approval).await?;
    }
    Ok(written.respond(StatusCode::OK, &approval))
}

/// The signature covers the names of the fields, so the manifest stays whole beside those of the original.
fn approval(manifest: &Mbom) -> Value {
    let risks: f64 = manifest.results.iter().map(|result| f64::from(result.risk)).sum();
    let totals = &manifest.summary;
    let mut fields = json!(manifest);
    fields["summary"] = json!({
        "total_docs": totals.total_docs, "quarantined": totals.quarantined_count, "allowed": totals.allowed_count,
        "avg_risk": risks / totals.total_docs as f64,
    });
    fields["manifest"] = json!(manifest);
    fields
}
