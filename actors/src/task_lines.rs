//! The JSON lines format of documents and results in blobs.

use std::io::Write as _;
use std::sync::{Arc, LazyLock};

use api::anonymize::AnonymizeOptions;
use api::files::Unread;
use api::jobs::{Label, Record};
use api::scan::Provenance;
use blobs::BLOB_BYTES_MAX;
use bytes::Bytes;
use formats::{Origin, Place};
use inference::ModelIdentity;
use protocol::documents::Stage;
use protocol::records::RecordKey;
use protocol::{Digest, Name};
use serde::{Deserialize, Serialize};

use crate::cache::{CachedResult, ModelOutput, ScoredText};

/// A document of a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    pub id: String,
    pub content: String,
    /// Its class or answer in a data set, for the report of the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Why its file or row cannot be read. Then it has no content, and this is its result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The guesses with which its file was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The parts of its file or row that were left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<Unread>,
    /// The places of its file that its content comes from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub origins: Vec<Origin>,
    /// The options of its job, if that anonymizes. A retry or a schedule keeps them with the document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anonymize: Option<AnonymizeOptions>,
    /// The parts that a pipeline takes from step to step. No request can set them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub carried: Option<Box<Carried>>,
}

/// The title of a document in a pipeline, the name of its uploaded file, and the steps that it has passed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Carried {
    pub title: Option<String>,
    pub file: Option<String>,
    pub stages: Vec<Stage>,
    /// When its page was fetched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_at: Option<protocol::Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reading: Option<RunReading>,
}

/// The instructions of a run for the worker that fetches one of its pages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunReading {
    /// They hold in this job only, so a client gains nothing from a retry or an import of the document.
    pub job: String,
    /// `None` if unchanged pages are needed too.
    pub stored: Option<StoredPages>,
    /// Only for the first page of a crawl, whose own rules have the bounds of one job.
    pub bounds: Option<CrawlBounds>,
    pub render: api::extract::Render,
}

/// Where a run stores its pages, and the hash of its steps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPages {
    pub recipe: String,
    pub collections: Vec<Option<RecordKey>>,
}

/// The limits of a crawl over all its jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrawlBounds {
    pub max_depth: u8,
    pub max_pages: usize,
}

impl Document {
    /// A document without a label.
    #[must_use]
    pub fn new(id: String, content: String) -> Self {
        Self { id, content, ..Self::default() }
    }

    /// Adds the instructions of its run, if there are any.
    #[must_use]
    pub fn with_reading(mut self, reading: Option<RunReading>) -> Self {
        if reading.is_some() {
            self.carried.get_or_insert_default().reading = reading;
        }
        self
    }

    /// Whether its result has more than the output of the model.
    pub(crate) fn adds_to(&self, scored: &ScoredText) -> bool {
        let has_spans = matches!(
            &scored.result,
            Ok(CachedResult { output: ModelOutput::Verdict(rendered), .. }) if !rendered.verdict.spans.is_empty()
        );
        self.note.is_some() || !self.unread.is_empty() || has_spans && !self.origins.is_empty()
    }

    /// Adds the account of its file to its result.
    #[must_use]
    pub fn annotate(self, mut record: Record) -> Record {
        let spans = record.verdict.iter_mut().flat_map(|verdict| &mut Arc::make_mut(verdict).spans);
        for span in spans {
            match Place::at(&self.origins, span.start.midpoint(span.end) as usize) {
                Some(Place::Field(name)) => span.field = Some(name.clone()),
                Some(Place::Part(name)) => span.part = Some(name.clone()),
                None => {}
            }
        }
        Record { note: self.note, unread: self.unread, ..record }
    }
}

/// A line of a blob that is not a valid document.
#[derive(Debug, thiserror::Error)]
#[error("line {line} of a blob: {error}")]
pub struct BadLine {
    line: usize,
    error: serde_json::Error,
}

/// Serializes each item as one line of JSON.
#[must_use]
pub fn lines<T: Serialize>(items: impl IntoIterator<Item = T>) -> Bytes {
    // Cannot fail: the items are structs of text and numbers, and the output is a `Vec`.
    lines_by(items, |item, out| drop(serde_json::to_writer(out, &item)))
}

/// Writes one line per item with `write`.
pub fn lines_by<T>(
    items: impl IntoIterator<Item = T>,
    mut write: impl FnMut(T, &mut Vec<u8>),
) -> Bytes {
    let mut items = items.into_iter();
    let mut out = Vec::new();
    let mut write = |item: T, out: &mut Vec<u8>| {
        write(item, out);
        out.push(b'\n');
    };
    if let Some(first) = items.next() {
        write(first, &mut out);
        // Most lines have a similar length, so one reservation avoids copies.
        out.reserve(out.len().saturating_mul(items.size_hint().0).min(BLOB_BYTES_MAX));
    }
    items.for_each(|item| write(item, &mut out));
    Bytes::from(out)
}

/// Parses the input of a task.
pub fn read(blob: &[u8]) -> Result<Vec<Document>, BadLine> {
    let documents = serde_json::Deserializer::from_slice(blob).into_iter();
    let numbered = documents.enumerate();
    numbered
        .map(|(number, read)| read.map_err(|error| BadLine { line: number + 1, error }))
        .collect()
}

/// The model and engine that produced results, as the results name them.
#[derive(Clone, Debug)]
pub struct ResultSource {
    model: Arc<str>,
    engine: Arc<str>,
    /// Model and engine as fields of a JSON object.
    fields: Arc<str>,
    /// Labels of a classifier's scores, in the same order; empty for an embedding.
    labels: Arc<[Shown]>,
}

/// A label, and the beginning of the JSON object with its score.
#[derive(Debug)]
struct Shown {
    label: Arc<str>,
    begin: Box<str>,
}

impl ResultSource {
    /// The source of results of a model on its engine.
    #[must_use]
    pub fn new(identity: &ModelIdentity) -> Self {
        let ModelIdentity { name, version, sha256, engine, engine_version, precision } = identity;
        let model = format!("{name}@{version} sha256:{sha256}");
        Self::named(&model, &format!("{engine} {engine_version} {precision}"))
    }

    /// The source of results of documents that no version of this model has scored.
    #[must_use]
    pub fn of_none(model: &Name) -> Self {
        Self::named(model.as_str(), "none")
    }

    /// The source of results of files that cannot be read.
    pub(crate) fn of_unread() -> &'static Self {
        static UNREAD: LazyLock<ResultSource> =
            LazyLock::new(|| ResultSource::named("none", "none"));
        &UNREAD
    }

    pub(crate) fn has_labels(&self) -> bool {
        !self.labels.is_empty()
    }

    #[must_use]
    pub fn named(model: &str, engine: &str) -> Self {
        // Cannot fail for a string.
        let json = |text: &str| serde_json::to_string(text).unwrap_or_default();
        let fields = format!(r#""model":{},"engine":{}"#, json(model), json(engine)).into();
        Self { model: model.into(), engine: engine.into(), fields, labels: Arc::default() }
    }

    /// Sets the labels of the scores. Without labels, the scores are an embedding.
    #[must_use]
    pub fn labelled(self, labels: &[Name]) -> Self {
        let shown = |label: &Name| Shown {
            label: label.as_str().into(),
            // Names contain no characters that JSON escapes.
            begin: format!(r#"{{"label":"{label}","score":"#).into(),
        };
        Self { labels: labels.iter().map(shown).collect(), ..self }
    }

    /// The provenance of a result of the text with this SHA-256.
    #[must_use]
    pub fn provenance(&self, sha256: Digest, cached: bool) -> Provenance {
        let model = Arc::clone(&self.model);
        let engine = Arc::clone(&self.engine);
        Provenance { model, engine, cached, sha256: sha256.to_string() }
    }

    /// Writes [`Self::provenance`] and an empty `unread` as the last fields of a JSON object, and closes the object.
    pub fn write_provenance(&self, out: &mut Vec<u8>, sha256: Digest, cached: bool) {
        let cached = if cached { "true" } else { "false" };
        let parts = [&*self.fields, r#","cached":"#, cached, r#","sha256":""#];
        parts.into_iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
        out.extend_from_slice(&sha256.hex());
        out.extend_from_slice(br#"","unread":[]}"#);
    }

    /// Writes the same JSON as [`Self::record`], but reuses the JSON of a verdict that was written before.
    pub fn write(&self, out: &mut Vec<u8>, id: String, scored: ScoredText, attempt: u32) {
        let Ok(CachedResult { output, .. }) = &scored.result else {
            // Cannot fail, here and below: a record is serialized into a `Vec`.
            let _ = serde_json::to_writer(out, &self.record(id, scored, attempt));
            return;
        };
        out.extend_from_slice(br#"{"doc_id":"#);
        let _ = serde_json::to_writer(&mut *out, &id);
        out.extend_from_slice(br#","status":"done","#);
        match output {
            ModelOutput::Verdict(rendered) => out.extend_from_slice(rendered.fields().as_bytes()),
            ModelOutput::Scores(scores) => self.write_scores(out, scores),
        }
        let _ = write!(out, r#","attempt":{attempt},"#);
        self.write_provenance(out, scored.sha256, scored.cached);
    }

    fn write_scores(&self, out: &mut Vec<u8>, scores: &[f32]) {
        if self.labels.is_empty() {
            out.extend_from_slice(br#""embedding":"#);
            let _ = serde_json::to_writer(out, scores);
            return;
        }
        out.extend_from_slice(br#""labels":["#);
        for (number, (Shown { begin, .. }, score)) in self.labels.iter().zip(scores).enumerate() {
            out.extend_from_slice(if number == 0 { b"" } else { b"," });
            out.extend_from_slice(begin.as_bytes());
            let _ = serde_json::to_writer(&mut *out, score);
            out.push(b'}');
        }
        out.push(b']');
    }

    /// The record of one document.
    #[must_use]
    pub fn record(&self, id: String, scored: ScoredText, attempt: u32) -> Record {
        let mut record = Record {
            doc_id: id,
            status: "done".to_owned(),
            verdict: None,
            labels: None,
            embedding: None,
            analysis: None,
            extraction: None,
            anonymized: None,
            checked_types: None,
            attempt,
            provenance: self.provenance(scored.sha256, scored.cached),
            unread: Vec::new(),
            error: None,
            note: None,
        };
        match scored.result.map(|entry| entry.output) {
            Ok(ModelOutput::Verdict(rendered)) => {
                record.verdict = Some(Arc::clone(&rendered.verdict))
            }
            Ok(ModelOutput::Scores(scores)) if self.labels.is_empty() => {
                record.embedding = Some(scores.to_vec());
            }
            Ok(ModelOutput::Scores(scores)) => {
                record.labels = Some(labelled(&self.labels, &scores))
            }
            Err(why) => {
                "failed".clone_into(&mut record.status);
                record.error = Some(why);
            }
        }
        record
    }
}

fn labelled(labels: &[Shown], scores: &[f32]) -> Vec<Label> {
    let label = |(shown, &score): (&Shown, &f32)| Label { label: Arc::clone(&shown.label), score };
    labels.iter().zip(scores).map(label).collect()
}

#[cfg(test)]
mod tests {
    use protocol::Time;

    use super::*;

    #[test]
    fn records_are_written_as_their_type_has_them() {
        let plain = ResultSource::of_none(&Name::parse("m").unwrap());
        let labels = ["a", "b-1"].map(|label| Name::parse(label).unwrap());
        for source in [plain.clone(), plain.labelled(&labels)] {
            for scores in [vec![0.25, 1e-9], vec![1.0, 0.1], vec![f32::MIN_POSITIVE, 16_777_216.0]]
            {
                let scored = ScoredText::made(scores, Time(1));
                let mut text = Vec::new();
                source.write(&mut text, "\"d\"".to_owned(), scored.clone(), 3);
                let record = source.record("\"d\"".to_owned(), scored, 3);
                assert_eq!(text, serde_json::to_vec(&record).unwrap());
            }
        }
    }
}
