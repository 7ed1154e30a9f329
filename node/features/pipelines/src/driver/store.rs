//! The step `store`. It writes its documents in batches, and counts them in the run. A batch has an
//! Idempotency-Key, so one that was written but not counted before a failover is neither stored nor billed again.

use std::collections::HashSet;

use actors::task_lines::{Carried, Document};
use api::documents::WriteStatus;
use api::pipelines::{RejectedDocument, RunStatus, RunSummary, StepType};
use base::grant::Grant;
use jobs::copies::{self, ErasedSource, Stored};
use jobs::runs::{Run, Step};
use protocol::audit::RequestInfo;
use protocol::documents::{
    EXTERNAL_ID_CHARS_MAX, ExternalId, NewDocument, Stage, TEXT_CHARS_MAX, Trail,
};
use protocol::features::Feature;
use protocol::records::{RecordKey, Transaction};
use protocol::{Digest, Time};
use web::error::{Problem, internal};
use web::idempotency::IdempotentWrite;
use web::portable::{is_line, is_short};

use super::{Driver, FAILED, rejection};
use crate::flow::Flow;

/// A batch ends at either size. The records of its documents must fit into one log entry.
const BATCH_DOCUMENTS: usize = 200;
const BATCH_BYTES: usize = 2 << 20;
/// Unread parts that a lineage names.
const UNREAD_MAX: usize = 10;

/// The work of a store, which may be ahead of the record of its run.
struct Progress {
    step: Step,
    written: RunSummary,
    stored: Stored,
    /// The ids of all documents that reach the step.
    passed: HashSet<String>,
    superseded_before: Option<Time>,
}

impl Driver {
    /// Stores the documents that are not stored yet, and prunes.
    pub(super) async fn store(&mut self, at: usize) -> Result<(), Problem> {
        self.admit([Feature::Documents].into_iter().collect()).await?;
        let options = self.run.steps[at].definition.options.clone();
        let collection =
            options.collection.as_deref().map(RecordKey::parse).transpose().map_err(internal)?;
        let mut progress = Progress {
            step: self.begun(at),
            written: self.run.written,
            stored: copies::stored(&self.app, self.tenant, self.run.stored).await?,
            passed: HashSet::new(),
            superseded_before: self.superseded_before().await?,
        };
        let rejected = self.write_all(at, collection.as_ref(), &mut progress).await;
        if self.run.status == RunStatus::Running
            && progress.step.counts.done > self.run.steps[at].counts.done
        {
            self.record(at, &progress).await?;
        }
        let rejected = rejected?;
        if self.is_running() && options.prune == Some(true) {
            self.prune(at, collection.as_ref(), progress.passed).await?;
        }
        if !self.is_running() {
            return Ok(());
        }
        self.settle(at, self.begun(at), &rejected).await
    }

    async fn write_all(
        &mut self,
        at: usize,
        collection: Option<&RecordKey>,
        progress: &mut Progress,
    ) -> Result<Vec<RejectedDocument>, Problem> {
        let app = self.app.clone();
        let run = self.run.clone();
        let step = &run.steps[at];
        let mut flow = Flow::new(&app, self.tenant, &run, at).await?;
        let mut stages = flow.stages().await?;
        progress.step.counts.total = stages.len() as u32;
        progress.passed = stages.keys().cloned().collect();
        let mut stored_before = step.counts.done;
        let mut rejected = Vec::new();
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(documents) = flow.next().await? {
            for document in documents {
                if let Some(why) = unstorable(&document) {
                    rejected.push(rejection(step, document, FAILED, &why));
                    continue;
                }
                if stored_before > 0 {
                    stored_before -= 1;
                    continue;
                }
                bytes += document.content.len();
                let stages = stages.remove(&document.id).unwrap_or_default();
                batch.push(NewDocument {
                    collection: collection.cloned(),
                    is_restricted: step.definition.options.restricted.unwrap_or(false),
                    ..self.new_document(document, stages)
                });
                if batch.len() == BATCH_DOCUMENTS || bytes >= BATCH_BYTES {
                    bytes = 0;
                    self.write(at, progress, std::mem::take(&mut batch)).await?;
                    if !self.is_running() {
                        return Ok(rejected);
                    }
                }
            }
        }
        if !batch.is_empty() {
            self.write(at, progress, batch).await?;
        }
        Ok(rejected)
    }

    async fn write(
        &mut self,
        at: usize,
        progress: &mut Progress,
        mut batch: Vec<NewDocument>,
    ) -> Result<(), Problem> {
        let count = batch.len() as u32;
        let trails = batch.iter().filter_map(|document| document.trail.as_ref());
        let partly_read = trails.filter(|trail| !trail.unread.is_empty()).count() as u32;
        batch.retain(|it| {
            it.trail.as_ref().is_none_or(|trail| {
                trail.site.is_none() || trail.read_at >= progress.superseded_before
            })
        });
        let superseded = count - batch.len() as u32;
        self.write_unless_erased(at, progress, batch).await?;
        progress.written.superseded += superseded;
        progress.step.counts.done += count;
        progress.step.counts.partly_read += partly_read;
        // Each record has the list of all stored documents, so records become rarer as that grows.
        let recorded = self.run.steps[at].counts.done;
        if progress.step.counts.done >= recorded + recorded / 10 {
            self.record(at, progress).await?;
        }
        Ok(())
    }

    async fn write_unless_erased(
        &self,
        at: usize,
        progress: &mut Progress,
        batch: Vec<NewDocument>,
    ) -> Result<(), Problem> {
        let run = &self.run.id;
        // No header can have a line break, so no client has this key.
        let key = format!("{run}\n{at}\n{}\n{}", progress.step.attempts, progress.step.counts.done);
        let write = IdempotentWrite::of_system(
            self.tenant,
            key,
            RequestInfo::of_system(format!("/v1/runs/{run}")),
        );
        let mut keys = Vec::new();
        let mut allowed = Vec::new();
        for document in batch {
            let key = document.external_record().unwrap_or_default().key;
            if let Some(erased) = self.erased(&key).await? {
                // The entry closes the jobs of the run, which have its text, to users who are no admins.
                progress.stored.insert(erased.document, key);
            } else {
                keys.push(key);
                allowed.push(document);
            }
        }
        if allowed.is_empty() {
            return Ok(());
        }
        let results =
            documents::store_batch(&self.app, self.tenant, self.run.billing(), allowed, &write)
                .await?;
        for (result, key) in results.into_iter().zip(keys) {
            match result.status {
                WriteStatus::Created => progress.written.created += 1,
                WriteStatus::Changed => progress.written.changed += 1,
                WriteStatus::Unchanged => progress.written.unchanged += 1,
            }
            progress.stored.insert(result.id, key);
        }
        Ok(())
    }

    async fn record(&mut self, at: usize, progress: &Progress) -> Result<(), Problem> {
        // The documents are stored, so no limit may refuse their list.
        let stored = self
            .app
            .system
            .blobs
            .put_json(Grant::of_erasure(self.tenant), &progress.stored)
            .await?;
        let run = Run {
            stored: Some(stored),
            written: progress.written,
            ..self.with_step(at, progress.step.clone())
        };
        self.commit(&run, Transaction::default()).await
    }

    /// The erased document that a schedule would bring back, unless the tenant has stored it again.
    async fn erased(&self, key: &RecordKey) -> Result<Option<ErasedSource>, Problem> {
        if self.run.schedule.is_none() {
            return Ok(None);
        }
        let found = self.app.find::<ErasedSource>(self.tenant, key.clone()).await?;
        let Some((source, _)) = found else { return Ok(None) };
        let successor = self.app.find::<ExternalId>(self.tenant, key.clone()).await?;
        Ok(successor.is_none().then_some(source))
    }

    fn new_document(&self, document: Document, mut stages: Vec<Stage>) -> NewDocument {
        let Document { id, content, unread, carried, .. } = document;
        let Carried { title, file, read_at, .. } = *carried.unwrap_or_default();
        let sha256 = Digest::of(&content).to_string();
        stages.push(Stage {
            kind: StepType::Store.name().to_owned(),
            job: None,
            model: None,
            input_sha256: sha256.clone(),
            output_sha256: sha256,
        });
        let trail = Trail {
            source: file.unwrap_or_else(|| id.clone()),
            pipeline: self.run.pipeline.clone(),
            run: self.run.id.clone(),
            read_at: read_at.or(Some(self.run.created_at)),
            recipe: self.run.recipe.clone(),
            site: self.run.site.clone().filter(|_| read_at.is_some()),
            stages,
            unread: unread.into_iter().take(UNREAD_MAX).map(|it| (it.part, it.reason)).collect(),
        };
        NewDocument {
            title,
            external_id: Some(id),
            trail: Some(Box::new(trail)),
            ..NewDocument::new(documents::new_id(), content)
        }
    }
}

/// The reason why a document cannot be stored.
fn unstorable(document: &Document) -> Option<String> {
    if !is_line(Some(&document.id), EXTERNAL_ID_CHARS_MAX) {
        return Some(format!("its id is no line of at most {EXTERNAL_ID_CHARS_MAX} characters"));
    }
    if !is_short(Some(&document.content), TEXT_CHARS_MAX) {
        return Some(format!("its text has more than {TEXT_CHARS_MAX} characters"));
    }
    document.error.clone()
}
