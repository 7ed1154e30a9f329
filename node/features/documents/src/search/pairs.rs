//! Runs a reranker or a reader on a question and passages, within a time limit.

use std::sync::Arc;
use std::time::Duration;

use actors::indexes::IndexError;
use actors::slots::SlotError;
use base::grant::Grant;
use inference::outputs::pair;
use protocol::models::{ModelId, RERANKER, Task};
use tracing::warn;
use web::app::App;
use web::error::{Code, Outcome, Problem};

/// Longest time for all runs of models in one request, including the wait for an inference slot.
const TIME_MAX: Duration = Duration::from_secs(20);
/// Pairs that an inference slot gets at a time. Other tenants wait for the batch that a slot has begun.
const BATCH_PAIRS_MAX: usize = 4;
/// Models read only the end of a longer question, because they read it again with each passage.
const QUESTION_BYTES_MAX: usize = 512;

/// A version of a model in the registry.
pub(crate) type Model = (ModelId, u32);

/// Why a reranker or a reader gave no scores. Tenants see the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error("the reranker or the reader is busy")]
    Busy,
    #[error("the reranker or the reader failed")]
    Failed,
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let code = match failure {
            Failure::Busy => Code::Overloaded,
            Failure::Failed => Code::NotReady,
        };
        Self::new(code).detail(failure.to_string()).outcome(Outcome::NotApplied)
    }
}

/// The runs of models for one request, which share a deadline.
#[derive(Debug)]
pub(crate) struct Pairs<'a> {
    app: &'a App,
    grant: Grant,
    deadline: tokio::time::Instant,
}

impl<'a> Pairs<'a> {
    pub(crate) fn new(app: &'a App, grant: Grant) -> Self {
        Self { app, grant, deadline: tokio::time::Instant::now() + TIME_MAX }
    }

    /// The logit of a reranker for each passage.
    pub(crate) async fn rank(
        &self,
        reranker: Model,
        question: &str,
        passages: &[String],
    ) -> Result<Vec<f32>, Failure> {
        let outputs = self.run(reranker, question, passages).await?;
        let logit = |output: &Arc<[f32]>| output.first().copied().filter(|it| it.is_finite());
        outputs.iter().map(logit).collect::<Option<_>>().ok_or(Failure::Failed)
    }

    /// The output of a model for each passage. It is empty if the model refuses the passage.
    pub(crate) async fn run(
        &self,
        model: Model,
        question: &str,
        passages: &[String],
    ) -> Result<Vec<Arc<[f32]>>, Failure> {
        let start = question.len().saturating_sub(QUESTION_BYTES_MAX);
        let question = &question[question.floor_char_boundary(start)..];
        let mut outputs = Vec::new();
        for batch in passages.chunks(BATCH_PAIRS_MAX) {
            let pairs: Vec<_> = batch.iter().map(|passage| pair(question, passage)).collect();
            let pairs: Vec<_> = pairs.iter().map(String::as_str).collect();
            let run = self.app.system.indexes.encoders.embed(self.grant, model, &pairs);
            match tokio::time::timeout_at(self.deadline, run).await {
                Ok(Ok(scored)) => outputs.extend(scored),
                Err(_) | Ok(Err(IndexError::Slot(SlotError::Overloaded))) => {
                    return Err(Failure::Busy);
                }
                Ok(Err(error)) => {
                    warn!(model = %model.0, %error, "a reranker or reader failed");
                    return Err(Failure::Failed);
                }
            }
        }
        Ok(outputs)
    }
}

/// The reranker that serves; 409 if there is none.
pub(super) async fn reranker(app: &App) -> Result<Model, Problem> {
    if let Some(model) = app.map()?.models.serving(RERANKER, Task::Reranker) {
        return Ok(model);
    }
    // An operator may have just installed it through another node.
    app.sync_map().await?;
    app.map()?.models.serving(RERANKER, Task::Reranker).ok_or_else(|| {
        let detail =
            "`rerank` needs a reranker, which an operator adds with `skep model install answers`";
        Problem::new(Code::Conflict).detail(detail)
    })
}
