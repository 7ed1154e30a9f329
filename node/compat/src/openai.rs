//! The shapes of `OpenAI`'s API over encoders, the reranker, scans and answers.

use axum::Json;
use protocol::documents::search::DEFAULT_ENCODER;
use protocol::features::Feature;
use protocol::models::{RERANKER, Task};
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{ANY, Caller};
use web::error::Problem;
use web::operations::{Guards, Operations, handler};

mod chat;
mod embeddings;
mod moderations;
mod rerank;

/// The routes below `/openai/v1`.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(models), Guards::READ)
        .with(handler!(chat::complete), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(embeddings::create), Guards::WRITE)
        .with(handler!(moderations::create), Guards::WRITE)
        .with(handler!(rerank::rerank), Guards::WRITE)
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiModels {
    object: &'static str,
    data: Vec<OpenAiModel>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiModel {
    id: String,
    object: &'static str,
    /// Always 0.
    created: u64,
    owned_by: &'static str,
}

/// The tokens of a request, which skep counts as words.
#[derive(Debug, Serialize, ToSchema)]
struct OpenAiUsage {
    prompt_tokens: u64,
    completion_tokens: u64,
    total_tokens: u64,
}

impl OpenAiUsage {
    fn of(prompt_tokens: u64, completion_tokens: u64) -> Self {
        Self { prompt_tokens, completion_tokens, total_tokens: prompt_tokens + completion_tokens }
    }
}

/// The model for chats, and the encoders and the reranker that the tenant may use
#[utoipa::path(get, path = "/openai/v1/models", tag = "openai", operation_id = "openai_models",
    responses((status = 200, description = "The models", body = OpenAiModels)))]
async fn models(app: App, caller: Caller<ANY>) -> Result<Json<OpenAiModels>, Problem> {
    let map = app.map()?;
    let mut names = vec![chat::MODEL];
    for name in map.models.models.keys() {
        let may_use = caller.key().is_none_or(|key| key.tenant.may_use(name));
        let name = name.as_str();
        if map.models.encoder(name).is_some() && (may_use || name == DEFAULT_ENCODER) {
            names.push(name);
        }
    }
    names.extend(map.models.serving(RERANKER, Task::Reranker).map(|_| RERANKER));
    let model =
        |id: &str| OpenAiModel { id: id.to_owned(), object: "model", created: 0, owned_by: "skep" };
    Ok(Json(OpenAiModels { object: "list", data: names.into_iter().map(model).collect() }))
}
