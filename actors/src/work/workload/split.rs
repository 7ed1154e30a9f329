//! Turns the documents of a task into texts for a model, and its outputs into one result per document. A long text is
//! split into overlapping parts, called windows. An unreadable file skips the model.

use protocol::Digest;
use protocol::jobs::{Assignment, TaskResult};

use super::Output;
use crate::cache::ScoredText;
use crate::task_lines::{self, Document, ResultSource};
use crate::{texts, windows};

/// The documents of a task without their texts.
pub(super) struct Split(Vec<(Document, Option<Box<Long>>)>);

/// The figures of a long text that its windows do not give.
struct Long {
    starts: Vec<usize>,
    units: u32,
    sha256: Digest,
    words: u64,
}

impl Split {
    /// Separates the documents from the texts that go to the model.
    pub(super) fn of(documents: Vec<Document>) -> (Self, Vec<String>) {
        let mut all = Vec::with_capacity(documents.len());
        let split = documents.into_iter().map(|mut document| {
            let text = std::mem::take(&mut document.content);
            let units = protocol::windows::units(&text);
            if units == 1 {
                all.extend(document.error.is_none().then_some(text));
                return (document, None);
            }
            let (starts, parts): (_, Vec<_>) = protocol::windows::cut(&text).into_iter().unzip();
            all.extend(parts.into_iter().map(str::to_owned));
            (
                document,
                Some(Box::new(Long {
                    starts,
                    units,
                    sha256: Digest::of(&text),
                    words: texts::words(&text),
                })),
            )
        });
        (Self(split.collect()), all)
    }

    /// Takes the result of each text, and the model that computed it.
    pub(super) fn output<'s>(
        self,
        task: Assignment,
        mut results: impl Iterator<Item = (ScoredText, &'s ResultSource)>,
    ) -> Output {
        let mut counts = TaskResult::none(task.input);
        let lines = task_lines::lines_by(self.0, |(mut document, long), line| {
            let id = std::mem::take(&mut document.id);
            let error = document.error.take();
            let (result, units) = match long {
                Some(long) => (long.join(&mut results), long.units),
                None if error.is_some() => (None, 1),
                None => (results.next(), 1),
            };
            let (scored, source) = result.unwrap_or_else(|| {
                let result = Err(error.unwrap_or_default());
                (
                    ScoredText { sha256: Digest::of(""), result, cached: false },
                    ResultSource::of_unread(),
                )
            });
            match &scored.result {
                Ok(entry) => {
                    counts.done += units;
                    counts.cached += units * u32::from(scored.cached);
                    counts.tokens += entry.words;
                }
                Err(_) => counts.failed += units,
            }
            if document.adds_to(&scored) {
                let record = document.annotate(source.record(id, scored, task.attempt));
                // Cannot fail: a record is serialized into a `Vec`.
                let _ = serde_json::to_writer(line, &record);
            } else {
                source.write(line, id, scored, task.attempt);
            }
        });
        Output { lines, counts, next: None }
    }
}

impl Long {
    /// The text fails if one of its windows does, because a verdict on the rest would look clean.
    fn join<'s>(
        &self,
        results: impl Iterator<Item = (ScoredText, &'s ResultSource)>,
    ) -> Option<(ScoredText, &'s ResultSource)> {
        let results: Vec<_> = results.take(self.starts.len()).collect();
        let (first, source) = results.first()?.clone();
        let cached = results.iter().all(|(scored, _)| scored.cached);
        let outputs = self
            .starts
            .iter()
            .zip(results)
            .map(|(&start, (scored, _))| Ok((start, scored.result?.output)));
        let result = outputs.collect::<Result<Vec<_>, String>>().and_then(|outputs| {
            let mut whole = first.result?;
            whole.output = windows::join(&outputs, !source.has_labels());
            (whole.sha256, whole.words) = (self.sha256, self.words);
            Ok(whole)
        });
        Some((ScoredText { sha256: self.sha256, result, cached }, source))
    }
}
