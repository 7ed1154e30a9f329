//! APFA's asynchronous advice. The node that admits a question writes the answer, and a record shows it on all nodes.

use std::time::Duration;

use actors::clock;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use protocol::jobs::Blob;
use protocol::peer::OwnerRequest;
use protocol::records::timers::Timer;
use protocol::records::{Collection, RecordId, RecordKey, Transaction, Write};
use protocol::{Command, TenantId, Time};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::warn;

use super::{Advice, advice_of};
use crate::http::answers::Draft;
use crate::http::app::App;
use crate::http::auth::{Caller, Idempotency, JOBS_READ};
use crate::http::error::{Code, Problem};
use crate::http::json::Json;
use crate::http::query::{Keyed, NoQuery, key};
use crate::http::records::internal;

const KEPT_MS: u64 = 86_400_000;
/// A request that has no answer after this time has failed, for example with its node.
const ANSWER_WITHIN_MS: u64 = 300_000;

#[derive(Serialize, Deserialize)]
struct AdviceRequest {
    id: RecordKey,
    created_at: Time,
    updated_at: Time,
    answer: Option<Blob>,
}

impl Collection for AdviceRequest {
    const NAME: &'static str = "advice";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn blobs(&self) -> Vec<Blob> {
        self.answer.into_iter().collect()
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.created_at.plus_ms(KEPT_MS)))
    }
}

/// APFA: answer a question in the background
#[utoipa::path(post, path = "/apfa/generate-advice/async", tag = "facades", operation_id = "apfa_advice_async",
    responses((status = 200, description = "`request_id`, and `status_url` below `/apfa`", body = Value)))]
pub(super) async fn start(
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Advice>,
) -> Result<Response, Problem> {
    let (tenant, place) = (caller.tenant, app.streams.enter(caller.tenant)?);
    let id = match (idempotency.key(), body.digests.parsed) {
        (Some(key), Some(parsed)) => {
            RecordKey::of_id(app.digest("advice", &[key.as_bytes(), &parsed])?)
        }
        _ => RecordKey::of_id(uuid::Uuid::now_v7()),
    };
    let (admitted, draft) =
        Box::pin(body.value.0.retrieve(&app, &caller, &idempotency, body.digests)).await?;
    let shown = json!({"request_id": id.as_str(), "status_url": format!("/generate-advice/status/{id}"),
        "estimated_duration_seconds": if app.language_model.is_some() { 15 } else { 1 }});
    if admitted.replayed.is_none() || app.find::<AdviceRequest>(tenant, id.clone()).await?.is_none()
    {
        let now = clock::wall();
        let request = AdviceRequest { id, created_at: now, updated_at: now, answer: None };
        request.store(&app, tenant).await?;
        tokio::spawn(async move {
            if let Err(problem) = Box::pin(request.finish(&app, tenant, draft)).await {
                warn!(%tenant, code = ?problem.code(), "advice not stored");
            }
            drop(place);
        });
    }
    Ok(admitted.respond(StatusCode::OK, &shown))
}

/// APFA: the state of a question, and its answer
#[utoipa::path(get, path = "/apfa/generate-advice/status/{id}", tag = "facades", operation_id = "apfa_advice_status",
    params(("id" = String, Path, description = "The `request_id`")),
    responses((status = 200, description = "`processing_status` and `result`", body = Value)))]
pub(super) async fn progress(
    State(app): State<App>,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    _: NoQuery,
) -> Result<axum::Json<Value>, Problem> {
    let found = app.find::<AdviceRequest>(caller.tenant, key(path)?).await?;
    let (request, _) = found.ok_or_else(Problem::not_found)?;
    let blobs = app.system.blobs.of(caller.tenant);
    let (status, percent, result) = match request.answer {
        Some(answer) => ("completed", 100, blobs.json::<Value>(answer).await?),
        None if clock::wall().ms_since(request.created_at) > ANSWER_WITHIN_MS => {
            ("failed", 0, Value::Null)
        }
        None => ("processing", 0, Value::Null),
    };
    let error = (status == "failed").then_some("no answer was stored: ask again");
    Ok(axum::Json(json!({
        "request_id": request.id.as_str(), "processing_status": status, "progress_percentage": percent,
        "current_processing_stage": status, "stage_specific_metadata": {}, "result": result, "error_message": error,
        "created_at": request.created_at.to_string(), "updated_at": request.updated_at.to_string(),
    })))
}

impl AdviceRequest {
    async fn finish(mut self, app: &App, tenant: TenantId, draft: Draft) -> Result<(), Problem> {
        let within = Duration::from_millis(ANSWER_WITHIN_MS);
        let answer = tokio::time::timeout(within, Box::pin(draft.finish(|_| {}))).await;
        let advice = advice_of(answer.map_err(|_| Code::Deadline)?);
        self.answer = Some(app.system.blobs.of(tenant).put_json(&advice).await?);
        self.updated_at = clock::wall();
        self.store(app, tenant).await
    }

    async fn store(&self, app: &App, tenant: TenantId) -> Result<(), Problem> {
        let writes = vec![Write::put(self).map_err(internal)?];
        let transaction = Box::new(Transaction { writes, ..Transaction::default() });
        let request = OwnerRequest::propose(Box::new(Command::Transact(tenant, transaction)));
        app.request(tenant, request).await?.written().map(drop)
    }
}
