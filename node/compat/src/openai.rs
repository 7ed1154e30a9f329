//! The shapes of `OpenAI`'s API over encoders, the reranker, scans and answers.

use protocol::features::Feature;
use serde::Serialize;
use utoipa::ToSchema;
use web::operations::{Guards, Operations, handler};

mod chat;
mod dialogue;
mod embeddings;
mod errors;
mod models;
mod moderations;
mod rerank;
mod responses;
mod sources;

pub(crate) use errors::INTERFACE;

/// The routes below `/openai/v1`.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(models::list), Guards::READ)
        .with(handler!(models::get), Guards::READ)
        .with(handler!(responses::create), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(chat::complete), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(embeddings::create), Guards::WRITE)
        .with(handler!(moderations::create), Guards::WRITE)
        .with(handler!(rerank::rerank), Guards::WRITE)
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
