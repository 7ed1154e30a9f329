//! APFA's asynchronous advice: a client submits a question and polls for the answer. Invariant: an extractive answer is
//! stored before the question is acknowledged, so the question survives the loss of its node.

use std::time::Duration;

use api::anonymize::Sensitivity;
use axum::http::StatusCode;
use base::clock;
use base::grant::Grant;
use documents::answers::{Draft, has_language_model};
use jobs::anonymize::classify;
use protocol::admission::Demand;
use protocol::jobs::Blob;
use protocol::people::UserId;
use protocol::records::timers::Timer;
use protocol::records::{Collection, RecordId, RecordKey, Transaction, Write};
use protocol::{Refusal, TenantId, Time};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::warn;
use web::admission::storing;
use web::app::{App, refused};
use web::auth::{Caller, DOCUMENTS_READ};
use web::error::{Code, HttpResult, Problem, internal};
use web::json::Json;
use web::query::{Keyed, key};
use web::quoted::Quoted;
use web::replies::{IdempotentRequest, reply_key};
use web::sweep::Sweep;

use super::{Advice, advice_of};

const KEPT_MS: u64 = 86_400_000;
/// Longest wait for the language model. After it, the extractive answer is the result.
const ANSWER_WITHIN_MS: u64 = 300_000;

/// The record of a question, with the best answer so far.
#[derive(Serialize, Deserialize)]
pub(crate) struct AdviceRequest {
    id: RecordKey,
    pub(super) created_at: Time,
    updated_at: Time,
    answer: Blob,
    /// The answer is extractive, and the language model may still replace it.
    awaits_model: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<UserId>,
    /// A caller gets the answer only while it sees these documents.
    #[serde(default, skip_serializing_if = "Quoted::is_empty")]
    quoted: Quoted,
    /// Earlier releases name the documents only for users.
    #[serde(default)]
    is_traced: bool,
}

impl Collection for AdviceRequest {
    const NAME: &'static str = "advice";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![self.answer]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.created_at.plus_ms(KEPT_MS)))
    }
}

/// APFA: answer a question in the background
#[utoipa::path(post, path = "/apfa/generate-advice/async", tag = "facades", operation_id = "apfa_advice_async",
    responses((status = 200, description = "`request_id`, and `status_url` below `/apfa`", body = Value)))]
pub(super) async fn start(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    body: Json<Advice>,
) -> HttpResult {
    let demand = Demand { meter: body.value.0.demand(&caller)?.meter, ..storing(1) };
    let once = IdempotentRequest::new(&app, &caller, body.digests).demand(demand);
    let asked = classify(&body.value.0.search.query.question);
    let compute = async |grant| {
        let tenant = caller.tenant;
        let place = app.streams.enter(caller.tenant)?;
        let user = caller.viewpoint().user_id();
        let id = reply_key(&app, &caller, "advice", body.digests)?
            .unwrap_or_else(|| RecordKey::of_id(clock::new_id()));
        let (admitted, draft) = body.value.0.retrieve(&app, &caller, grant, body.digests).await?;
        let shown = json!({"request_id": id.as_str(), "status_url": format!("/generate-advice/status/{id}"),
        "estimated_duration_seconds": if has_language_model(&app) { 15 } else { 1 }});
        if admitted.replayed.is_none()
            || app.find::<AdviceRequest>(tenant, id.clone()).await?.is_none()
        {
            let (answer, pending) = if has_language_model(&app) {
                let extractive = draft.extract().await;
                (extractive, Some(draft))
            } else {
                (draft.finish(|_| {}).await, None)
            };
            let answer = app.system.blobs.put_json(grant, &advice_of(answer, asked)).await?;
            let now = clock::now();
            let awaits_model = pending.is_some();
            let quoted = admitted.quoted.clone();
            let request = AdviceRequest {
                id,
                created_at: now,
                updated_at: now,
                answer,
                awaits_model,
                user,
                quoted,
                is_traced: true,
            };
            request.store(&app, tenant).await?;
            if let Some(draft) = pending {
                let app = app.clone();
                tokio::spawn(async move {
                    if let Err(problem) =
                        blobs::operation(Box::pin(request.finish(&app, grant, draft, asked))).await
                    {
                        warn!(%tenant, code = ?problem.code(), "advice of the model not stored");
                    }
                    drop(place);
                });
            }
        }
        Ok(admitted.respond(StatusCode::OK, &shown))
    };
    once.respond(compute).await
}

/// APFA: the state of a question, and its answer
#[utoipa::path(get, path = "/apfa/generate-advice/status/{id}", tag = "facades", operation_id = "apfa_advice_status",
    params(("id" = String, Path, description = "The `request_id`")),
    responses((status = 200, description = "`processing_status` and `result`", body = Value)))]
pub(super) async fn progress(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed,
) -> Result<axum::Json<Value>, Problem> {
    let request = find(&app, &caller, key(path)?).await?;
    let blobs = app.system.blobs.of(caller.tenant);
    let (status, percent, result) = if request.is_processing(clock::now()) {
        ("processing", 0, Value::Null)
    } else {
        ("completed", 100, blobs.json::<Value>(request.answer).await?)
    };
    Ok(axum::Json(json!({
        "request_id": request.id.as_str(), "processing_status": status, "progress_percentage": percent,
        "current_processing_stage": status, "stage_specific_metadata": {}, "result": result, "error_message": null,
        "created_at": request.created_at.to_string(), "updated_at": request.updated_at.to_string(),
    })))
}

/// A question; 404 if the caller may not see it or its answer.
pub(super) async fn find(
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    id: RecordKey,
) -> Result<AdviceRequest, Problem> {
    let (request, _) =
        app.find::<AdviceRequest>(caller.tenant, id).await?.ok_or_else(Problem::not_found)?;
    let viewpoint = caller.viewpoint();
    let is_seen = viewpoint.reaches(request.user.as_ref())
        && viewpoint.sees_all(app, &request.quoted).await?;
    if is_seen { Ok(request) } else { Err(Problem::not_found()) }
}

/// Deletes the advice that quotes a deleted document or belongs to an erased user. An erasure also deletes advice whose
/// sources are unknown.
pub(crate) async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    let is_deleted = |request: &AdviceRequest| {
        sweep.erases(request.user.as_ref())
            || sweep.is_gone(&request.quoted.0)
            || (sweep.erased.is_some() && !request.is_traced)
    };
    sweep.delete(None, is_deleted).await
}

impl AdviceRequest {
    pub(super) fn is_processing(&self, now: Time) -> bool {
        self.awaits_model && now.ms_since(self.created_at) <= ANSWER_WITHIN_MS
    }

    /// Replaces the extractive answer by that of the language model.
    async fn finish(
        mut self,
        app: &App,
        grant: Grant,
        draft: Draft,
        asked: Sensitivity,
    ) -> Result<(), Problem> {
        let within = Duration::from_millis(ANSWER_WITHIN_MS);
        let answer = tokio::time::timeout(within, Box::pin(draft.finish(|_| {}))).await;
        let advice = advice_of(answer.map_err(|_| Code::Deadline)?, asked);
        self.answer = app.system.blobs.put_json(grant, &advice).await?;
        self.awaits_model = false;
        self.updated_at = clock::now();
        self.store(app, grant.tenant()).await
    }

    async fn store(&self, app: &App, tenant: TenantId) -> Result<(), Problem> {
        let writes = vec![Write::put(self).map_err(internal)?];
        let checks = self.quoted.checks(self.user.as_ref());
        let transaction = Transaction { checks, writes, ..Transaction::default() };
        match app.propose_transaction(tenant, transaction).await?.outcome() {
            // A quoted document was deleted meanwhile, which would have deleted the answer too.
            Ok(_) | Err(Refusal::NotFound) => Ok(()),
            Err(refusal) => Err(refused(refusal)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_completes_if_the_model_never_answers() {
        let (id, at) = (RecordKey::constant("a"), Time(0));
        let answer = Blob::plain(protocol::Digest::of("{}"), 2);
        let request = AdviceRequest {
            id,
            created_at: at,
            updated_at: at,
            answer,
            awaits_model: true,
            user: None,
            quoted: Quoted::default(),
            is_traced: true,
        };
        assert!(request.is_processing(at.plus_ms(ANSWER_WITHIN_MS)));
        assert!(!request.is_processing(at.plus_ms(ANSWER_WITHIN_MS + 1)));
    }
}
