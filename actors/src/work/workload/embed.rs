//! Jobs of the type `embed`: a vector of one of the operator's encoders for each document.

use futures::future::BoxFuture;
use protocol::jobs::Assignment;

use super::split::Split;
use super::{Document, InvalidInput, ModelTask, Output, TaskError, Worker, Workload};

/// The workload of the job type `embed`.
#[derive(Debug)]
pub(super) struct Embed;

impl Workload for Embed {
    fn check(&self, model: ModelTask, _: &[Document]) -> Result<(), InvalidInput> {
        if model != ModelTask::Encoder {
            return Err(InvalidInput {
                pointer: "/model".to_owned(),
                detail: "must name an encoder",
            });
        }
        Ok(())
    }

    fn run<'a>(
        &self,
        worker: &'a Worker,
        task: Assignment,
        documents: Vec<Document>,
    ) -> BoxFuture<'a, Result<Output, TaskError>> {
        Box::pin(async move {
            let no_encoder = || TaskError::Failed("the model is no encoder".to_owned());
            let model = task.work.model.ok_or_else(no_encoder)?;
            let (split, texts) = Split::of(documents);
            let (vectors, versions) = worker.infer(model, task, texts).await?;
            // The model may have got another version since the submission.
            if versions.iter().any(|version| version.task() != ModelTask::Encoder) {
                return Err(no_encoder());
            }
            Ok(split.output(task, vectors.into_iter().zip(versions.iter().map(|by| by.source()))))
        })
    }
}
