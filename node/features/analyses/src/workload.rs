//! Runs jobs of the type `analyze`, which look for anomalies and threats. Each document is one measurement or event of
//! a source, such as a server. It is compared with the stored baselines of that source, and then updates them.
//!
//! Invariant: a task updates its sources once, even if it runs twice. The transaction that stores the sources also
//! stores a [`Receipt`], and an attempt that finds the receipt continues after its results.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use actors::task_lines;
use actors::task_lines::Document;
use actors::work::workload::{InvalidInput, Output, Workload};
use actors::work::{TaskError, Worker, failed};
use api::analyses::Assessment;
use axum::body::Bytes;
use base::clock;
use futures::future::BoxFuture;
use protocol::jobs::{Assignment, Blob, TaskResult};
use protocol::models::Task as ModelTask;
use protocol::records::timers::Timer;
use protocol::records::{Collection, Record, RecordId, RecordKey, Transaction};
use protocol::versions::ProtocolRange;
use protocol::{Digest, Refusal, Time};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::sources::{Kind, Observation};
use crate::tracker::{Records, TRANSACTION_BYTES_MAX, Tracker, bytes_of};

/// Most sources of one task.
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
            let mut most = documents.len();
            let mut conflicts = 0;
            while conflicts < CONFLICTS_MAX {
                match run.step(&documents, most).await? {
                    Step::Complete(output) => return Ok(output),
                    Step::Partial => {}
                    Step::TooLarge => most /= 2,
                    Step::Conflict => conflicts += 1,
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
    /// The results are only those of the first documents, because the incidents of all do not fit one log entry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_partial: bool,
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

/// The outcome of an attempt to apply the next documents of a task.
enum Step {
    Complete(Output),
    Partial,
    TooLarge,
    /// Another writer has changed a record in the meantime.
    Conflict,
}

/// A task that runs on this worker.
#[derive(Clone, Copy)]
struct Run<'a> {
    worker: &'a Worker,
    task: Assignment,
}

impl Records for Run<'_> {
    type Error = TaskError;

    fn record(&self, id: RecordId) -> BoxFuture<'_, Result<Option<Record>, TaskError>> {
        Box::pin(self.worker.record(self.task, id))
    }

    fn has_incidents(&self) -> bool {
        self.worker.has_protocol(ProtocolRange::INCIDENTS)
    }

    fn unreadable(error: serde_json::Error) -> TaskError {
        failed(error)
    }
}

impl Run<'_> {
    /// Waits until the previous task of the job has committed: baselines depend on the order of the measurements.
    async fn wait_for_preceding(&self) {
        let Some(preceding) = self.task.task.checked_sub(1) else { return };
        while !matches!(
            self.receipt(preceding).await,
            Ok(Some((Receipt { is_partial: false, .. }, _)))
        ) {
            tokio::time::sleep(ORDER_PAUSE).await;
        }
    }

    /// Analyses up to `most` documents after those of the receipt, and commits them.
    async fn step(&self, documents: &[Document], most: usize) -> Result<Step, TaskError> {
        let found = self.receipt(self.task.task).await?;
        let (mut counts, earlier, version) = match found {
            Some((Receipt { result, .. }, version)) => {
                (result, self.worker.blob(self.task, result.output).await?, version)
            }
            None => (TaskResult::none(self.task.input), Bytes::new(), 0),
        };
        let rest = documents.get((counts.done + counts.failed) as usize..).unwrap_or_default();
        if rest.is_empty() && version > 0 {
            return Ok(Step::Complete(Output { lines: earlier, counts, next: None }));
        }
        let mut sources = BTreeMap::new();
        let mut lines = Vec::new();
        for document in rest.iter().take(most) {
            let outcome = match parse(document) {
                Ok((name, observation)) => self.observe(&mut sources, name, &observation).await?,
                Err(error) => Err(error),
            };
            counts.done += u32::from(outcome.is_ok());
            counts.failed += u32::from(outcome.is_err());
            lines.push(line(document, self.task.attempt, outcome));
        }
        let mut transaction = Transaction::default();
        sources.into_values().try_for_each(|tracker| tracker.write(&mut transaction))?;
        // Workers of earlier releases would take a partial receipt for a whole one.
        if most > 1 && self.has_incidents() && bytes_of(&transaction) > TRANSACTION_BYTES_MAX {
            return Ok(Step::TooLarge);
        }
        let lines = Bytes::from([earlier, task_lines::lines(lines)].concat());
        counts.output = self.worker.store(self.task, lines.clone()).await?;
        let is_partial = rest.len() > most;
        let receipt = Receipt {
            key: self.receipt_key(self.task.task),
            result: counts,
            expires_at: clock::now().plus_ms(RECEIPT_MS),
            is_partial,
        };
        transaction.replace(&receipt, version).map_err(failed)?;
        if !self.worker.commit(self.task, transaction).await? {
            return Ok(Step::Conflict);
        }
        Ok(if is_partial {
            Step::Partial
        } else {
            Step::Complete(Output { lines, counts, next: None })
        })
    }

    /// Applies an observation to its source, which is read at its first use. An inner error fails only this document;
    /// an outer error fails the attempt.
    async fn observe(
        &self,
        sources: &mut BTreeMap<RecordKey, Tracker<Self>>,
        name: RecordKey,
        observation: &Observation,
    ) -> Result<Result<Assessment, String>, TaskError> {
        let is_full = sources.len() == SOURCES_MAX;
        let tracker = match sources.entry(name.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(_) if is_full => {
                return Ok(Err(format!("a job has at most {SOURCES_MAX} sources")));
            }
            Entry::Vacant(new) => new.insert(Tracker::read(*self, &name, clock::now()).await?),
        };
        Ok(match tracker.judge(observation) {
            Ok(judgement) => Ok(tracker.file(observation, judgement).await?.assessment),
            Err(error) => Err(error.to_string()),
        })
    }

    /// The receipt of a task of this job, and its version.
    async fn receipt(&self, task: u32) -> Result<Option<(Receipt, u64)>, TaskError> {
        let record = self.record(RecordId::of::<Receipt>(self.receipt_key(task))).await?;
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
