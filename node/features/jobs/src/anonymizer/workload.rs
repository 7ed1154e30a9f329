//! Jobs of the type `anonymize`: each document with its personal data replaced. Labels are numbered for each document,
//! because tasks run apart from each other. The model of the job, if it has one, finds names.

use std::time::Duration;

use actors::cache::ScoredText;
use actors::task_lines::{Document, ResultSource};
use actors::texts;
use actors::work::workload::{Output, Workload};
use actors::work::{TaskError, Worker, failed};
use api::anonymize::{AnonymizedText, CHARACTERS_MAX};
use api::jobs::Record;
use base::grant::Grant;
use blobs::BLOB_BYTES_MAX;
use futures::future::BoxFuture;
use protocol::jobs::{Assignment, TaskResult};
use protocol::{Digest, windows};

use crate::anonymizer::{AnonymizeError, Anonymizer};

/// Pause before a document is tried again on a busy node.
const BUSY_PAUSE: Duration = Duration::from_millis(200);
/// Interval at which a task looks whether it is still wanted. The names of one long document take minutes.
const WANTED_INTERVAL: Duration = Duration::from_secs(1);

/// The result of one document, or the reason why it has none.
type Outcome = Result<AnonymizedText, String>;

/// The workload of the job type `anonymize`.
#[derive(Debug)]
pub(crate) struct Anonymize;

impl Workload for Anonymize {
    fn run<'a>(
        &self,
        worker: &'a Worker,
        task: Assignment,
        documents: Vec<Document>,
    ) -> BoxFuture<'a, Result<Output, TaskError>> {
        Box::pin(async move {
            tokio::select! {
                output = Box::pin(output(worker, task, documents)) => output,
                () = unwanted(worker, task) => Err(TaskError::Unwanted),
            }
        })
    }
}

async fn unwanted(worker: &Worker, task: Assignment) {
    while worker.is_wanted(task) {
        tokio::time::sleep(WANTED_INTERVAL).await;
    }
}

async fn output(
    worker: &Worker,
    task: Assignment,
    documents: Vec<Document>,
) -> Result<Output, TaskError> {
    let encoders = worker.encoders();
    let anonymizer = Anonymizer::new(&encoders, Grant::of_task(task), task.work.model).await;
    let anonymizer = anonymizer.map_err(failed)?;
    let mut lines = Lines::new(task, anonymizer.checked_types());
    for document in documents {
        let units = windows::units(&document.content);
        worker.begin(task, units);
        let outcome = anonymize(&anonymizer, &document).await?;
        lines.add(document, units, outcome);
        worker.finish(task, units);
    }
    Ok(Output { lines: lines.bytes.into(), counts: lines.counts, next: None })
}

/// An inner error fails only this document; an outer error fails the attempt.
async fn anonymize(anonymizer: &Anonymizer<'_>, document: &Document) -> Result<Outcome, TaskError> {
    if let Some(error) = &document.error {
        return Ok(Err(error.clone()));
    }
    if document.content.chars().nth(CHARACTERS_MAX).is_some() {
        return Ok(Err(format!("too_large: the text has more than {CHARACTERS_MAX} characters")));
    }
    loop {
        let options = document.anonymize.clone().unwrap_or_default();
        match anonymizer.run(vec![document.content.clone()], options).await {
            Ok(mut results) => return results.pop().map(Ok).ok_or_else(|| failed("no result")),
            Err(AnonymizeError::Busy(_)) => tokio::time::sleep(BUSY_PAUSE).await,
            Err(error @ (AnonymizeError::Refused(_) | AnonymizeError::Panicked)) => {
                return Ok(Err(error.to_string()));
            }
            Err(error @ (AnonymizeError::NoModel(_) | AnonymizeError::NoMap)) => {
                return Err(failed(error));
            }
        }
    }
}

/// The result lines of a task so far.
struct Lines {
    task: Assignment,
    source: ResultSource,
    checked_types: Vec<String>,
    bytes: Vec<u8>,
    counts: TaskResult,
}

impl Lines {
    fn new(task: Assignment, checked_types: Vec<String>) -> Self {
        let source = ResultSource::named("anonymize@1", "skep");
        let counts = TaskResult::none(task.input);
        Self { task, source, checked_types, bytes: Vec::new(), counts }
    }

    /// Adds the line of a document. A result that exceeds its share of the blob fails.
    fn add(&mut self, document: Document, units: u32, outcome: Outcome) {
        let bytes_max = BLOB_BYTES_MAX / self.task.documents.max(1) as usize * units as usize;
        let why = match &outcome {
            Ok(_) => format!("too_large: the result has more than {bytes_max} bytes"),
            Err(why) => why.clone(),
        };
        let words = texts::words(&document.content);
        let sha256 = Digest::of(&document.content);
        let failure = ScoredText { sha256, result: Err(why), cached: false };
        let failed = self.source.record(document.id.clone(), failure, self.task.attempt);
        let failed = document.annotate(failed);
        let done = outcome.ok().and_then(|anonymized| {
            let record = Record {
                status: "done".to_owned(),
                anonymized: Some(Box::new(anonymized)),
                checked_types: Some(self.checked_types.clone()),
                error: None,
                ..failed.clone()
            };
            serde_json::to_vec(&record).ok().filter(|line| line.len() < bytes_max)
        });
        if let Some(line) = done {
            self.counts.done += units;
            self.counts.tokens += words;
            self.bytes.extend(line);
        } else {
            self.counts.failed += units;
            // Cannot fail: a record is serialized into a `Vec`.
            let _ = serde_json::to_writer(&mut self.bytes, &failed);
        }
        self.bytes.push(b'\n');
    }
}
