//! Jobs of the type `scan`: a verdict of the built-in detector for each document, or the output of another model.

use futures::future::BoxFuture;
use protocol::jobs::Assignment;

use super::{Document, InvalidInput, ModelTask, Output, TaskError, Worker, Workload};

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
        mut documents: Vec<Document>,
    ) -> BoxFuture<'a, Result<Output, TaskError>> {
        Box::pin(async move {
            if let Some(model) = task.work.model {
                let (scored, versions) = worker.infer(model, task, &mut documents).await?;
                let results = documents.into_iter().zip(scored).zip(&versions);
                let results =
                    results.map(|((document, scored), by)| (document.id, scored, by.source()));
                return Ok(Output::of_models(task, results));
            }
            let (ids, texts): (Vec<_>, Vec<_>) =
                documents.into_iter().map(|document| (document.id, document.content)).unzip();
            let (scored, source) =
                (worker.score(task, texts.into()).await?, worker.inner.slots.source());
            Ok(Output::of_models(
                task,
                ids.into_iter().zip(scored).map(|(id, scored)| (id, scored, source)),
            ))
        })
    }
}
