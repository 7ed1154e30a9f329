//! Jobs of the type `scan`: a verdict of the built-in detector for each document, or the output of another model.

use futures::future::BoxFuture;
use protocol::jobs::Assignment;

use super::split::Split;
use super::{Document, InvalidInput, ModelTask, Output, TaskError, Worker, Workload};

const WRONG_MODEL: &str = "must name a detector, a classifier or an encoder";

/// The workload of the job type `scan`.
#[derive(Debug)]
pub(super) struct Scan;

impl Workload for Scan {
    fn check(&self, model: ModelTask, _: &[Document]) -> Result<(), InvalidInput> {
        if !model.scores_documents() {
            return Err(InvalidInput { pointer: "/model".to_owned(), detail: WRONG_MODEL });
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
            let (split, texts) = Split::of(documents);
            if let Some(model) = task.work.model {
                let (scored, versions) = worker.infer(model, task, texts).await?;
                // The model may have got another version since the submission.
                if versions.iter().any(|version| !version.task().scores_documents()) {
                    return Err(TaskError::Failed(format!("the job {WRONG_MODEL}")));
                }
                return Ok(split
                    .output(task, scored.into_iter().zip(versions.iter().map(|by| by.source()))));
            }
            let (scored, source) =
                (worker.score(task, texts.into()).await?, worker.inner.slots.source());
            Ok(split.output(task, scored.into_iter().map(|scored| (scored, source))))
        })
    }
}
