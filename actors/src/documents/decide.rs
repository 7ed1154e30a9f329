//! Turns a change of documents into a transaction, and stores the blobs to which it refers. A change that must fail
//! becomes a check that fails, so that the log audits it and a repeated request gets its first response.

use api::documents::{RedlineResult, StoredDocument};
use futures::future::try_join_all;
use protocol::codec::CodecError;
use protocol::documents::search::Vectors;
use protocol::documents::{
    Base, Change, Document, NewDocument, OnRefusal, Place, Redline, Splice, Text, Unit, Update,
    VERSIONS_KEPT, Version, WHOLE_TEXT_EVERY,
};
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use protocol::records::{Check, RecordId, Write};
use protocol::{Digest, TenantId, Time};
use raft::Group;
use raft::background::compute;
use serde::{Deserialize, Serialize};
use tokio::task::JoinError;

use super::edit::{self, Edited};
use crate::admission::Grant;
use crate::blobs::{BlobError, Blobs};
use crate::indexes::unless_lost;
use crate::owner_request::OwnerError;
use crate::shares::{Busy, Permit, Pool};

/// Bytes of all texts of a redline. It must end before the node of the client stops waiting.
const REDLINE_BYTES_MAX: u64 = 128 << 20;
/// Bytes that a redline may read in search of its targets.
const SEARCHED_BYTES_MAX: u64 = 8 << 30;

/// The least that the records of a new version take.
const VERSION_BYTES: u64 = 128;

/// Why a change was not committed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{what}: {got} is more than {limit}")]
    TooLarge { what: &'static str, limit: u64, got: u64 },
    #[error(transparent)]
    Blob(#[from] BlobError),
    #[error(transparent)]
    Owner(#[from] OwnerError),
    #[error(transparent)]
    Busy(#[from] Busy),
    #[error("a record cannot be encoded or decoded")]
    Record(#[from] serde_json::Error),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("an edit panicked")]
    Panicked(#[from] JoinError),
}

/// The result of a [`Change`]. It is stored under the Idempotency-Key of the request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Changed {
    /// The documents that were created or updated.
    pub documents: Vec<StoredDocument>,
    pub redlines: Vec<RedlineResult>,
}

/// A transaction, and the result that the client gets if it succeeds.
#[derive(Debug, Default)]
pub(super) struct Decision {
    pub(super) checks: Vec<(RecordId, Check)>,
    pub(super) writes: Vec<Write>,
    pub(super) changed: Changed,
    /// The version of the document, for the message of a failed `If-Match`.
    pub(super) current_version: u64,
    /// A replacement does not fit the text, and a [`Check::Unchanged`] fails on purpose.
    pub(super) is_unfit: bool,
}

impl Decision {
    /// Adds a check that fails if the only redline is refused. For a replacement that does not fit, it is the one
    /// check whose failure the log neither audits nor remembers, because the state machine has no refusal for it.
    fn fail_if_refused(&mut self) {
        let (Some(result), Some((record, _))) =
            (self.changed.redlines.first(), self.checks.first())
        else {
            return;
        };
        let check = match result.reason.as_deref() {
            None => return,
            Some("not_found") => Check::Exists,
            Some("version_conflict") => Check::Version(0),
            Some(_) => Check::Unchanged(0),
        };
        let record = record.clone();
        self.current_version = result.version.unwrap_or(0);
        self.is_unfit = check == Check::Unchanged(0);
        self.checks.push((record, check));
    }
}

/// The stored bytes that a change needs. `None` for a change that stores nothing: a deletion, or one whose only
/// document is missing or has another version. The log entry answers those, and it names the state before any limit.
pub(super) fn bytes_needed(
    group: &Group,
    tenant: TenantId,
    change: &Change,
) -> Result<Option<u64>, Failure> {
    let changed: Vec<(DocumentId, Option<u64>)> = match change {
        Change::Delete { .. } => return Ok(None),
        Change::Create(all) => return Ok(Some(change.bytes() + all.len() as u64 * VERSION_BYTES)),
        Change::Update { id, if_version, .. } => vec![(*id, *if_version)],
        Change::Redline { documents, .. } => {
            let parsed = |one: &Redline| Some((DocumentId::parse(&one.id).ok()?, one.if_version));
            documents.iter().filter_map(parsed).collect()
        }
    };
    let view = group.view();
    // The result of a batch may be a blob, even if it changes no document.
    let is_batch = matches!(change, Change::Redline { documents, .. } if documents.len() > 1);
    let mut needed = is_batch.then(|| change.bytes());
    for (id, if_version) in changed {
        let Some(record) = view.records.get(tenant, &Document::record(id)) else { continue };
        let document: Document = record.value()?;
        if if_version.is_none_or(|version| version == document.version) {
            let keeps_whole = (document.version + 1).is_multiple_of(WHOLE_TEXT_EVERY);
            let whole = if keeps_whole { document.text.blob.bytes } else { 0 };
            *needed.get_or_insert_with(|| change.bytes()) += VERSION_BYTES + whole;
        }
    }
    Ok(needed)
}

/// The context of one change.
pub(super) struct Decider<'a> {
    pub(super) group: &'a Group,
    pub(super) tenant: TenantId,
    /// `None` for a change that was found to store nothing.
    pub(super) grant: Option<Grant>,
    pub(super) blobs: &'a Blobs,
    pub(super) memory: &'a Pool,
    pub(super) author: &'a str,
    pub(super) now: Time,
}

impl Decider<'_> {
    pub(super) async fn decide(&self, change: Change) -> Result<Decision, Failure> {
        let mut decision = Decision::default();
        match change {
            Change::Create(documents) => {
                let mut creations = Vec::new();
                for new in documents {
                    creations.push(self.create(self.read(new.id, &mut decision)?, new));
                }
                for (shown, writes) in try_join_all(creations).await? {
                    decision.changed.documents.push(shown);
                    decision.writes.extend(writes);
                }
            }
            Change::Update { id, if_version, update } => {
                if let Some(document) = self.require(id, if_version, &mut decision)? {
                    let (shown, writes) = self.update(document, update).await?;
                    (decision.changed.documents, decision.writes) = (vec![shown], writes);
                }
            }
            Change::Delete { id, if_version } => {
                if let Some(Document { version, .. }) =
                    self.require(id, if_version, &mut decision)?
                {
                    let kept = (1..=version).rev().take(VERSIONS_KEPT as usize);
                    let own =
                        [Document::record(id), Vectors::record(id, 0), Vectors::record(id, 1)];
                    let all = kept.map(|version| Version::record(id, version)).chain(own);
                    decision.writes = all.map(Write::Delete).collect();
                }
            }
            Change::Redline { documents, unit, base, on_refusal } => {
                let found = self.read_all(&documents, &mut decision)?;
                let edits = documents
                    .into_iter()
                    .zip(found)
                    .map(|(asked, found)| self.redline(asked, found, unit, base));
                for (result, writes) in try_join_all(edits).await? {
                    decision.changed.redlines.push(result);
                    decision.writes.extend(writes);
                }
                if on_refusal == OnRefusal::Fail {
                    decision.fail_if_refused();
                }
            }
        }
        Ok(decision)
    }

    /// Reads a document, and makes the decision depend on what was read.
    fn read(&self, id: DocumentId, decision: &mut Decision) -> Result<Option<Document>, Failure> {
        let view = self.group.view();
        let id = Document::record(id);
        let record = view.records.get(self.tenant, &id);
        decision
            .checks
            .push((id, Check::Unchanged(record.as_ref().map_or(0, |record| record.version))));
        Ok(record.map(|record| record.value()).transpose()?)
    }

    fn require(
        &self,
        id: DocumentId,
        if_version: Option<u64>,
        decision: &mut Decision,
    ) -> Result<Option<Document>, Failure> {
        let Some(document) = self.read(id, decision)? else {
            decision.checks.push((Document::record(id), Check::Exists));
            return Ok(None);
        };
        decision.current_version = document.version;
        if if_version.is_some_and(|version| version != document.version) {
            decision.checks.push((Document::record(id), Check::Version(0)));
            return Ok(None);
        }
        Ok(Some(document))
    }

    fn read_all(
        &self,
        redlines: &[Redline],
        decision: &mut Decision,
    ) -> Result<Vec<Option<Document>>, Failure> {
        let mut found = Vec::new();
        let mut edited = 0;
        let mut searched = 0;
        for Redline { id, changes, .. } in redlines {
            let document = DocumentId::parse(id).map_or(Ok(None), |id| self.read(id, decision))?;
            let bytes = document.as_ref().map_or(0, |document| document.text.blob.bytes);
            let targets = changes.iter().filter(|(place, _)| matches!(place, Place::Target { .. }));
            edited += bytes;
            searched += bytes * targets.count() as u64;
            found.push(document);
        }
        for (what, limit, got) in [
            ("bytes of all documents of a redline", REDLINE_BYTES_MAX, edited),
            ("bytes of the documents times their targets", SEARCHED_BYTES_MAX, searched),
        ] {
            if got > limit {
                return Err(Failure::TooLarge { what, limit, got });
            }
        }
        Ok(found)
    }

    async fn create(
        &self,
        found: Option<Document>,
        new: NewDocument,
    ) -> Result<(StoredDocument, Vec<Write>), Failure> {
        let NewDocument { id, title, collection, metadata: value, text } = new;
        if let Some(document) = found {
            let metadata = value.or_else(|| document.metadata.map(|_| serde_json::json!({})));
            let update = Update { title, metadata, text: Some(text) };
            return Box::pin(self.update(document, update)).await;
        }
        let (text, metadata) =
            tokio::try_join!(self.put_text(text), self.put_json(value.as_ref()))?;
        let created_at = self.now;
        let updated_at = self.now;
        let mut document =
            Document { id, title, collection, metadata, version: 0, text, created_at, updated_at };
        let writes = self.next_version(&mut document, None)?;
        Ok((StoredDocument::new(document, value.unwrap_or_else(|| serde_json::json!({}))), writes))
    }

    async fn update(
        &self,
        mut document: Document,
        update: Update,
    ) -> Result<(StoredDocument, Vec<Write>), Failure> {
        let _memory = self.hold_text(&document).await?;
        let before = document.clone();
        let lost = OwnerError::ContentLost { document: document.id };
        let metadata = match &update.metadata {
            Some(metadata) => metadata.clone(),
            None => unless_lost(self.blobs.of(self.tenant).object(document.metadata).await)?
                .ok_or(lost)?,
        };
        let is_same_metadata = update.metadata.is_none()
            || unless_lost(self.blobs.of(self.tenant).object(document.metadata).await)?.as_ref()
                == Some(&metadata);
        if !is_same_metadata {
            document.metadata = self.put_json(Some(&metadata)).await?;
        }
        document.title = update.title.or(document.title);
        let old = unless_lost(self.blobs.of(self.tenant).text(document.text.blob).await)?;
        let is_same_text = update.text.is_none() || update.text == old;
        if is_same_text && is_same_metadata && document.title == before.title {
            return Ok((StoredDocument::new(before, metadata), Vec::new()));
        }
        let writes = match (old, update.text) {
            (Some(old), text) => {
                // An unchanged text is stored again, because the new version may refer to it.
                let text = text.unwrap_or_else(|| old.clone());
                let bytes = text.len() + old.len();
                let (undo, text) =
                    compute(bytes, move || (edit::difference(&text, &old), text)).await?;
                self.set_text(&mut document, text, undo.as_slice()).await?
            }
            (None, Some(text)) => self.replace_lost_text(&mut document, text).await?,
            (None, None) => self.next_version(&mut document, None)?,
        };
        Ok((StoredDocument::new(document, metadata), writes))
    }

    /// Replaces a text that no replica has. The versions that are computed from it are deleted, unless the new text is
    /// the same.
    async fn replace_lost_text(
        &self,
        document: &mut Document,
        text: String,
    ) -> Result<Vec<Write>, Failure> {
        let Document { id, version, text: Text { blob: lost, .. }, .. } = *document;
        let mut writes = self.set_text(document, text, &[]).await?;
        if document.text.blob != lost {
            let last_whole = (version - 1) / WHOLE_TEXT_EVERY * WHOLE_TEXT_EVERY;
            let gone = (last_whole + 1..=version).map(|version| Version::record(id, version));
            writes.extend(gone.map(Write::Delete));
        }
        Ok(writes)
    }

    async fn hold_text(&self, document: &Document) -> Result<Permit, Busy> {
        self.memory.take(self.tenant, document.text.blob.bytes as usize, super::LOCK_TIMEOUT).await
    }

    async fn redline(
        &self,
        asked: Redline,
        found: Option<Document>,
        unit: Unit,
        base: Base,
    ) -> Result<(RedlineResult, Vec<Write>), Failure> {
        let Redline { id, if_version, changes } = asked;
        let version = found.as_ref().map(|document| document.version);
        let result = |status: &str, changes| RedlineResult {
            id: id.clone(),
            status: status.to_owned(),
            version,
            changes,
            reason: None,
        };
        let refused = |reason: &str| {
            Ok((
                RedlineResult { reason: Some(reason.to_owned()), ..result("refused", Vec::new()) },
                Vec::new(),
            ))
        };
        let Some(mut document) = found else { return refused("not_found") };
        if if_version.is_some() && if_version != version {
            return refused("version_conflict");
        }
        let _memory = self.hold_text(&document).await?;
        let Some(old) = unless_lost(self.blobs.of(self.tenant).text(document.text.blob).await)?
        else {
            return refused("content_lost");
        };
        let bytes = old.len();
        let edit =
            move || edit::redline(&old, &changes, unit, base).map(|new| (new.text == old, new));
        match compute(bytes, edit).await? {
            Err(reason) => refused(reason),
            Ok((true, Edited { places, .. })) => Ok((result("unchanged", places), Vec::new())),
            Ok((false, Edited { text, undo, places })) => {
                let writes = self.set_text(&mut document, text, &undo).await?;
                Ok((
                    RedlineResult { version: Some(document.version), ..result("changed", places) },
                    writes,
                ))
            }
        }
    }

    async fn set_text(
        &self,
        document: &mut Document,
        text: String,
        undo: &[Splice],
    ) -> Result<Vec<Write>, Failure> {
        let undo = Some(&undo).filter(|undo| !undo.is_empty());
        let (text, undo) = tokio::try_join!(self.put_text(text), self.put_json(undo))?;
        document.text = text;
        self.next_version(document, undo)
    }

    fn next_version(
        &self,
        document: &mut Document,
        undo: Option<Blob>,
    ) -> Result<Vec<Write>, Failure> {
        let id = document.id;
        let version = document.version + 1;
        document.version = version;
        document.updated_at = self.now;
        let text = version.is_multiple_of(WHOLE_TEXT_EVERY).then_some(document.text.blob);
        let entry = Version {
            document: id,
            version,
            author: self.author.to_owned(),
            created_at: self.now,
            undo,
            text,
        };
        let oldest = version
            .checked_sub(VERSIONS_KEPT)
            .map(|oldest| Write::Delete(Version::record(id, oldest)));
        Ok([Write::put(document)?, Write::put(&entry)?].into_iter().chain(oldest).collect())
    }

    async fn put_text(&self, text: String) -> Result<Text, Failure> {
        let characters = Unit::Char.count(&text) as u64;
        let content = bytes::Bytes::from(text);
        let hashed = content.clone();
        // The hash is computed while the disks sync.
        let sha256 = compute(hashed.len(), move || Digest::of(hashed).to_string());
        let blob = self.blobs.put(self.grant()?, content).await?;
        Ok(Text { blob, characters, sha256: sha256.await? })
    }

    async fn put_json(&self, value: Option<&impl Serialize>) -> Result<Option<Blob>, Failure> {
        let Some(value) = value else { return Ok(None) };
        Ok(Some(self.blobs.put_json(self.grant()?, value).await?))
    }

    /// Fails if the document got the required version while the change waited for its lock. The client repeats it.
    fn grant(&self) -> Result<Grant, Failure> {
        self.grant.ok_or_else(|| OwnerError::Overloaded { group: self.group.id() }.into())
    }
}
