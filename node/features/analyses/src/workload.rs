//! Runs jobs of the type `analyze`, which look for anomalies and threats. Each document is one measurement or event of
//! a source, such as a server. It is compared with the stored baselines of that [`Source`], and then updates them.
//!
//! Invariant: a task updates its sources once, even if it runs twice. The transaction that stores the sources also
//! stores a [`Receipt`], and an attempt that finds the receipt returns the results of the first.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use actors::task_lines;
use actors::task_lines::Document;
use actors::work::workload::{InvalidInput, Output, Workload};
use actors::work::{TaskError, Worker, failed};
use api::analyses::Assessment;
use base::clock;
use futures::future::BoxFuture;
use protocol::jobs::{Assignment, Blob, TaskResult};
use protocol::models::Task as ModelTask;
use protocol::records::timers::Timer;
use protocol::records::{Collection, RecordId, RecordKey, Transaction};
use protocol::{Digest, Refusal, Time};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::sources::{Kind, Observation, Source};

/// Most sources of one task, because all of them must fit into one log entry.
const SOURCES_MAX: usize = 8;
/// Most tries to commit a task while other writers change its sources.
const CONFLICTS_MAX: usize = 16;
/// Longest wait for the preceding task, which may have failed or may wait for this worker.
const ORDER_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two reads of the receipt of the preceding task.
const ORDER_PAUSE: Duration = Duration::from_millis(25);
/// Time for which a receipt is kept.
const RECEIPT_MS: u64 = 7 * 86_400_000;

/// The workload of the job type `analyze`.
#[derive(Debug)]
pub(crate) struct Analyze;

impl Workload for Analyze {
    fn check(&self, _: ModelTask, documents: &[Document]) -> Result<(), InvalidInput> {
        let sources = documents.iter().filter_map(|document| parse(document).ok());
        if sources.collect::<BTreeMap<_, _>>().len() > SOURCES_MAX {
            return Err(InvalidInput {
                pointer: "/documents".to_owned(),
                detail: "must name at most 8 sources",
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
            let run = Run { worker, task };
            // After the time limit the task runs out of order.
            let _ = tokio::time::timeout(ORDER_TIMEOUT, run.wait_for_preceding()).await;
            for _ in 0..CONFLICTS_MAX {
                if let Some(output) = run.attempt(&documents).await? {
                    return Ok(output);
                }
            }
            Err(failed(Refusal::Changed))
        })
    }
}

/// The record that marks a task as applied to its sources, with its results.
#[derive(Serialize, Deserialize)]
pub(crate) struct Receipt {
    key: RecordKey,
    result: TaskResult,
    expires_at: Time,
}

impl Collection for Receipt {
    const NAME: &'static str = "analyzed_tasks";
    const IS_PERSONAL: bool = false;
    /// Receipts need no limit of their own: the limits on jobs bound their number.
    const RECORDS_MAX: u64 = u64::MAX;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![self.result.output]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.expires_at))
    }
}

/// Sources by name, each with the version that was read.
type Sources = BTreeMap<RecordKey, (Source, u64)>;

/// A task that runs on this worker.
struct Run<'a> {
    worker: &'a Worker,
    task: Assignment,
}

impl Run<'_> {
    /// Waits until the previous task of the job has committed: baselines depend on the order of the measurements.
    async fn wait_for_preceding(&self) {
        let Some(preceding) = self.task.task.checked_sub(1) else { return };
        while !matches!(self.read::<Receipt>(self.receipt_key(preceding)).await, Ok(Some(_))) {
            tokio::time::sleep(ORDER_PAUSE).await;
        }
    }

    /// Analyses the documents and commits the sources. `None` if another writer changed a record in the meantime.
    async fn attempt(&self, documents: &[Document]) -> Result<Option<Output>, TaskError> {
        let key = self.receipt_key(self.task.task);
        if let Some((Receipt { result, .. }, _)) = self.read(key.clone()).await? {
            let lines = self.worker.blob(self.task, result.output).await?;
            return Ok(Some(Output { lines, counts: result, next: None }));
        }
        let (mut sources, mut lines) = (Sources::new(), Vec::new());
        let mut counts = TaskResult::none(self.task.input);
        for document in documents {
            let outcome = match parse(document) {
                Ok((name, observation)) => self.observe(&mut sources, name, &observation).await?,
                Err(error) => Err(error),
            };
            counts.done += u32::from(outcome.is_ok());
            counts.failed += u32::from(outcome.is_err());
            lines.push(line(document, self.task.attempt, outcome));
        }
        let lines = task_lines::lines(lines);
        counts.output = self.worker.store(self.task, lines.clone()).await?;
        let receipt = Receipt { key, result: counts, expires_at: clock::now().plus_ms(RECEIPT_MS) };
        Ok(self.commit(&receipt, sources).await?.then_some(Output { lines, counts, next: None }))
    }

    /// Applies an observation to its source, which is read at its first use. An inner error fails only this document;
    /// an outer error fails the attempt.
    async fn observe(
        &self,
        sources: &mut Sources,
        name: RecordKey,
        observation: &Observation,
    ) -> Result<Result<Assessment, String>, TaskError> {
        let is_full = sources.len() == SOURCES_MAX;
        let (source, _) = match sources.entry(name.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(_) if is_full => {
                return Ok(Err(format!("a job has at most {SOURCES_MAX} sources")));
            }
            Entry::Vacant(new) => {
                new.insert(self.read(name.clone()).await?.unwrap_or_else(|| (Source::new(name), 0)))
            }
        };
        Ok(source.observe(observation).map_err(|error| error.to_string()))
    }

    /// Stores the receipt and the sources together. Returns `false` if one of them has changed since it was read.
    async fn commit(&self, receipt: &Receipt, sources: Sources) -> Result<bool, TaskError> {
        let mut transaction = Transaction::default();
        transaction.replace(receipt, 0).map_err(failed)?;
        for (source, version) in sources.values() {
            transaction.replace(source, *version).map_err(failed)?;
        }
        self.worker.commit(self.task, transaction).await
    }

    /// A record and its version, from the shard's owner.
    async fn read<C: Collection>(&self, key: RecordKey) -> Result<Option<(C, u64)>, TaskError> {
        let record = self.worker.record(self.task, RecordId::of::<C>(key)).await?;
        record.map(|record| Ok((record.value().map_err(failed)?, record.version))).transpose()
    }

    fn receipt_key(&self, task: u32) -> RecordKey {
        RecordKey::of_id(format_args!("{}/{task}", self.task.job))
    }
}

/// Reads the name of the source and the observation from the JSON of a document.
fn parse(document: &Document) -> Result<(RecordKey, Observation), String> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Content {
        #[serde(rename = "type")]
        kind: Kind,
        source: RecordKey,
        data: Map<String, Value>,
    }
    let Content { kind, source, data } = serde_json::from_str(&document.content)
        .map_err(|error| format!("the content must be JSON with type, source and data: {error}"))?;
    let observation = Observation::read(kind, data, clock::now());
    Ok((source, observation.map_err(|mistakes| mistakes[0].to_string())?))
}

/// The result of one document, as clients see it.
fn line(document: &Document, attempt: u32, outcome: Result<Assessment, String>) -> Value {
    let (status, field, value) = match outcome {
        Ok(assessment) => ("done", "analysis", json!(assessment)),
        Err(error) => ("failed", "error", json!(error)),
    };
    json!({
        "doc_id": document.id, "status": status, field: value, "attempt": attempt, "cached": false,
        "model": "baselines@1", "engine": "skep", "sha256": Digest::of(&document.content).to_string(),
    })
}
