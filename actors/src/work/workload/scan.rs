//! Jobs of the type `scan`: a verdict of the built-in detector for each document, or the output of another model.

use futures::future::BoxFuture;
use protocol::jobs::Assignment;

use super::split::Split;
use super::{Document, InvalidInput, ModelTask, Output, TaskError, Worker, Workload};

/// The workload of the job type `scan`.
pub(super) struct Scan;

impl Workload for Scan {
    fn price_percent(&self) -> u16 {
        100
    }

    fn check(&self, _: ModelTask, _: &[Document]) -> Result<(), InvalidInput> {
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
                return Ok(split
                    .output(task, scored.into_iter().zip(versions.iter().map(|by| by.source()))));
            }
            let (scored, source) =
                (worker.score(task, texts.into()).await?, worker.inner.slots.source());
            Ok(split.output(task, scored.into_iter().map(|scored| (scored, source))))
        })
    }
}
