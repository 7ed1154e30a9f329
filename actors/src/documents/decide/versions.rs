//! The next version of one document: its records, and the blobs to which they refer.

use api::documents::{RedlineResult, StoredDocument, WriteStatus};
use base::grant::Grant;
use base::shares::{Busy, Permit};
use futures::future::{Either, ok};
use protocol::Digest;
use protocol::documents::markup::SignedSplice;
use protocol::documents::{
    Access, Action, Base, Document, ExternalId, FILES_KEPT, Happening, KeptFile, Lineage,
    NewDocument, Origin, Policy, Redline, Remark, Replaced, SourceUpload, Splice, Text,
    UPLOAD_KEPT_MS, Unit, Update, VERSIONS_KEPT, Version, WHOLE_TEXT_EVERY,
};
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use protocol::records::{RecordKey, Write};
use raft::background::compute;
use serde::Serialize;
use serde_json::json;

use super::markup::Precision;
use super::{Decider, Failure};
use crate::documents::LOCK_TIMEOUT;
use crate::documents::edit::{self, Unfit};
use crate::indexes::unless_lost;
use crate::owner_request::OwnerError;

/// The hash of such a text, or one replacement in it, takes less time than the switch to another thread.
const INLINE_BYTES_MAX: usize = 4 << 10;

/// A document after a change, and the writes that store it.
pub(super) struct Written {
    pub(super) document: StoredDocument,
    pub(super) status: WriteStatus,
    pub(super) writes: Vec<Write>,
}

/// The settings that all documents of a redline share.
#[derive(Clone, Copy)]
pub(super) struct Manner<'a> {
    pub(super) unit: Unit,
    pub(super) base: Base,
    pub(super) remark: &'a Remark,
    pub(super) is_dry_run: bool,
}

impl Decider<'_> {
    pub(super) async fn create(
        &self,
        mut found: Option<Document>,
        mut new: NewDocument,
    ) -> Result<Written, Failure> {
        let lineage = new.trail.take().map(|trail| Lineage { document: new.id, trail: *trail });
        if let Some(lineage) = &lineage
            && self.has_later_reading(lineage)?
            && let Some(document) = found.take()
        {
            let document = StoredDocument::seen_by(self.user, document, json!({}));
            return Ok(Written { document, status: WriteStatus::Unchanged, writes: Vec::new() });
        }
        let restricted = match &mut found {
            Some(document) if new.is_restricted && !document.access.is_restricted => {
                document.check(self.user, Action::Share).map_err(Failure::Denied)?;
                document.access.is_restricted = true;
                document.access.changes += 1;
                Some(Write::put(document)?)
            }
            Some(_) | None => None,
        };
        let mut written = self.create_or_update(found, new).await?;
        // A new version has the new access too, and so has any later write of the record.
        written.writes.splice(..0, restricted.filter(|_| written.status == WriteStatus::Unchanged));
        written.writes.extend(lineage.as_ref().map(Write::put).transpose()?);
        Ok(written)
    }

    /// Whether a run has stored a text of the document that it has read after this one.
    fn has_later_reading(&self, new: &Lineage) -> Result<bool, Failure> {
        let view = self.group.view();
        let Some(record) = view.records.get(self.tenant, &Lineage::record(new.document)) else {
            return Ok(false);
        };
        Ok(new.trail.read_at.is_some()
            && record.value::<Lineage>()?.trail.read_at > new.trail.read_at)
    }

    async fn create_or_update(
        &self,
        found: Option<Document>,
        new: NewDocument,
    ) -> Result<Written, Failure> {
        let NewDocument {
            id,
            title,
            collection,
            metadata: value,
            text,
            external_id,
            origin,
            is_restricted,
            ..
        } = new;
        if let Some(document) = found {
            // A client that knows the id replaces the whole document, and an import keeps what others have added.
            let cleared = document.metadata.filter(|_| external_id.is_none()).map(|_| json!({}));
            let update = Update {
                title,
                metadata: value.or(cleared),
                text: Some(text),
                origin,
                ..Update::default()
            };
            return Box::pin(self.update(document, update)).await;
        }
        let (text, metadata) =
            tokio::try_join!(self.put_text(text), self.put_json(value.as_ref()))?;
        let mut document = Document {
            id,
            title,
            collection,
            metadata,
            version: 0,
            text,
            created_at: self.now,
            updated_at: self.now,
            external_id,
            files: Vec::new(),
            reading: None,
            written_at: None,
            releases: Default::default(),
            markup: None,
            access: Access { is_restricted, ..Access::of_creator(self.user) },
        };
        let mut writes = self.next_version(&mut document, None, origin, None)?;
        if let Some(record) = document.external_record() {
            writes.push(Write::put(&ExternalId { key: record.key, document: id })?);
        }
        let document =
            StoredDocument::seen_by(self.user, document, value.unwrap_or_else(|| json!({})));
        Ok(Written { document, status: WriteStatus::Created, writes })
    }

    pub(super) async fn update(
        &self,
        mut document: Document,
        mut update: Update,
    ) -> Result<Written, Failure> {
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
        document.title = update.title.take().or(document.title);
        let newest_file = document.files.last().map(|kept| kept.file.blob);
        update.origin.file.take_if(|file| Some(file.blob) == newest_file);
        let old = unless_lost(self.blobs.of(self.tenant).text(document.text.blob).await)?;
        Box::pin(self.reconcile(&document, old.as_deref(), &mut update)).await?;
        document.external_id = update.external_id.or(document.external_id);
        document.collection = update.destination.map_or(document.collection, |it| it.collection);
        let is_same_content =
            (update.text.is_none() || update.text == old) && update.origin.file.is_none();
        let has_same_names = document.title == before.title
            && document.external_id == before.external_id
            && document.collection == before.collection;
        if is_same_content && is_same_metadata && has_same_names {
            // Other blocks or another account of the same text make no version.
            let Origin { upload, layout, scan, .. } = update.origin;
            let mut writes = Vec::from_iter(self.set_reading(&mut document, layout, scan)?);
            writes.extend((document != before).then(|| Write::put(&document)).transpose()?);
            writes.extend(self.note_upload(before.id, upload)?);
            let document = StoredDocument::seen_by(self.user, document, metadata);
            return Ok(Written { document, status: WriteStatus::Unchanged, writes });
        }
        let is_renamed = !is_same_metadata || document.title != before.title;
        let replaced = if is_renamed { self.kept_by_hold(&before).await? } else { None };
        let origin = update.origin;
        let mut writes = match (old, update.text) {
            (Some(old), text) => {
                // An unchanged text is stored again, because the new version may refer to it.
                let text = text.unwrap_or_else(|| old.clone());
                let bytes = text.len() + old.len();
                let (undo, text) =
                    compute(bytes, move || (edit::difference(&text, &old), text)).await?;
                self.follow_markup(&mut document, &text, undo.as_slice(), Precision::Rough).await?;
                self.set_text(&mut document, text, &unsigned(undo), origin, replaced).await?
            }
            (None, Some(text)) => {
                self.replace_lost_text(&mut document, text, origin, replaced).await?
            }
            (None, None) => self.next_version(&mut document, None, origin, replaced)?,
        };
        if let Some(record) =
            document.external_record().filter(|own| Some(own) != before.external_record().as_ref())
        {
            writes.extend(before.external_record().map(Write::Delete));
            writes.push(Write::put(&ExternalId { key: record.key, document: document.id })?);
        }
        let document = StoredDocument::seen_by(self.user, document, metadata);
        Ok(Written { document, status: WriteStatus::Changed, writes })
    }

    pub(super) fn is_held(&self, document: &Document) -> bool {
        let policy = document.collection.clone().map(Policy::record);
        let is_held = |id| {
            let view = self.group.view();
            let record = view.records.get(self.tenant, &id);
            record.is_some_and(|record| record.content.indexes.contains(&Policy::held()))
        };
        policy.is_some_and(is_held)
    }

    /// The title and the metadata of a document, if its collection is under a legal hold.
    async fn kept_by_hold(&self, document: &Document) -> Result<Option<Box<Replaced>>, Failure> {
        if !self.is_held(document) {
            return Ok(None);
        }
        let metadata = unless_lost(self.blobs.of(self.tenant).object(document.metadata).await)?;
        let metadata = metadata.unwrap_or_else(|| json!({}));
        Ok(Some(Box::new(Replaced { title: document.title.clone(), metadata })))
    }

    pub(super) async fn redline(
        &self,
        asked: Redline,
        found: Option<Document>,
        Manner { unit, base, remark, is_dry_run }: Manner<'_>,
    ) -> Result<(RedlineResult, Vec<Write>), Failure> {
        let Redline { id, if_version, changes } = asked;
        let version = found.as_ref().map(|document| document.version);
        let result = |status: &str, changes| RedlineResult {
            id: id.clone(),
            status: status.to_owned(),
            version,
            changes,
            reason: None,
            change: None,
            diff: None,
        };
        let refused = |Unfit { reason, change }| {
            let happening = Happening::Refused { reason: reason.to_owned() };
            let document = found.as_ref().filter(|_| !is_dry_run);
            let event = document.and_then(|document| document.event(happening, self.protocol));
            let reason = Some(reason.to_owned());
            Ok((
                RedlineResult { reason, change, ..result("refused", Vec::new()) },
                Vec::from_iter(event),
            ))
        };
        let Some(mut document) = found.clone() else { return refused(Unfit::new("not_found")) };
        if document.check(self.user, Action::Edit).is_err() {
            return refused(Unfit::new("forbidden"));
        }
        if if_version.is_some() && if_version != version {
            return refused(Unfit::new("version_conflict"));
        }
        let _memory = self.hold_text(&document).await?;
        let Some(old) = unless_lost(self.blobs.of(self.tenant).text(document.text.blob).await)?
        else {
            return refused(Unfit::new("content_lost"));
        };
        // A short text may get long replacements at many places.
        let bytes = old.len() + changes.iter().map(|(_, new)| new.len()).sum::<usize>();
        let is_short = bytes <= INLINE_BYTES_MAX && changes.len() == 1;
        let edit =
            move || edit::redline(&old, &changes, unit, base).map(|new| (new.text == old, new));
        let outcome = if is_short { edit() } else { compute(bytes, edit).await? };
        let (is_same, edited) = match outcome {
            Ok(outcome) => outcome,
            Err(unfit) => return refused(unfit),
        };
        let diff = is_dry_run.then(|| edited.diff(unit));
        let status = if is_same { "unchanged" } else { "changed" };
        let mut writes = Vec::new();
        if !is_same && !is_dry_run {
            let origin = Origin { remark: remark.clone(), ..Origin::default() };
            let precision =
                if base == Base::Original { Precision::Exact } else { Precision::Rough };
            self.follow_markup(&mut document, &edited.text, &edited.undo, precision).await?;
            writes = self
                .set_text(&mut document, edited.text, &unsigned(edited.undo), origin, None)
                .await?;
        }
        let version = Some(document.version);
        Ok((RedlineResult { version, diff, ..result(status, edited.places) }, writes))
    }

    /// Replaces a text that no replica has. The versions that are computed from it are deleted, unless the new text is
    /// the same.
    async fn replace_lost_text(
        &self,
        document: &mut Document,
        text: String,
        origin: Origin,
        replaced: Option<Box<Replaced>>,
    ) -> Result<Vec<Write>, Failure> {
        let Document { id, version, text: Text { blob: lost, .. }, .. } = *document;
        let mut writes = self.set_text(document, text, &[], origin, replaced).await?;
        if document.text.blob != lost {
            let last_whole = (version - 1) / WHOLE_TEXT_EVERY * WHOLE_TEXT_EVERY;
            let gone = (last_whole + 1..=version).map(|version| Version::record(id, version));
            writes.extend(gone.map(Write::Delete));
        }
        Ok(writes)
    }

    pub(super) async fn hold_text(&self, document: &Document) -> Result<Permit, Busy> {
        let marks = document.markup.as_ref().map_or(0, |it| it.marks.bytes);
        self.memory
            .take(self.tenant, (document.text.blob.bytes + marks) as usize, LOCK_TIMEOUT)
            .await
    }

    pub(super) async fn set_text(
        &self,
        document: &mut Document,
        text: String,
        undo: &[SignedSplice],
        mut origin: Origin,
        replaced: Option<Box<Replaced>>,
    ) -> Result<Vec<Write>, Failure> {
        Box::pin(self.follow(document, &text, undo, &mut origin.layout)).await?;
        let undo = Some(&undo).filter(|undo| !undo.is_empty());
        let (text, undo) = tokio::try_join!(self.put_text(text), self.put_json(undo))?;
        document.written_at =
            (document.text == text).then_some(document.written_at.unwrap_or(document.updated_at));
        document.text = text;
        self.next_version(document, undo, origin, replaced)
    }

    fn next_version(
        &self,
        document: &mut Document,
        undo: Option<Blob>,
        Origin { remark, file, upload, layout, scan }: Origin,
        replaced: Option<Box<Replaced>>,
    ) -> Result<Vec<Write>, Failure> {
        let id = document.id;
        let version = document.version + 1;
        document.version = version;
        document.updated_at = self.now;
        let earlier_blocks = document.blocks();
        let scan = self.set_reading(document, layout, scan)?;
        document.files.extend(file.map(|file| KeptFile { version, file }));
        if document.files.len() > FILES_KEPT {
            document.files.remove(1);
        }
        let text = version.is_multiple_of(WHOLE_TEXT_EVERY).then_some(document.text.blob);
        let entry = Version {
            document: id,
            version,
            author: self.author.to_owned(),
            created_at: self.now,
            undo,
            text,
            earlier_blocks,
            remark,
            replaced,
        };
        let oldest = version
            .checked_sub(VERSIONS_KEPT)
            .map(|oldest| Write::Delete(Version::record(id, oldest)));
        let writes = [Write::put(document)?, Write::put(&entry)?].into_iter();
        let happening = if version == 1 { Happening::Created } else { Happening::Changed };
        let event = document.event(happening, self.protocol);
        Ok(writes
            .chain(scan)
            .chain(oldest)
            .chain(event)
            .chain(self.note_upload(id, upload)?)
            .collect())
    }

    /// The write that lets an erasure find the upload from which a text was read.
    pub(super) fn note_upload(
        &self,
        document: DocumentId,
        upload: Option<RecordKey>,
    ) -> serde_json::Result<Option<Write>> {
        let until = self.now.plus_ms(UPLOAD_KEPT_MS);
        upload.map(|file| Write::put(&SourceUpload { document, file, until })).transpose()
    }

    async fn put_text(&self, text: String) -> Result<Text, Failure> {
        let characters = Unit::Char.count(&text) as u64;
        let content = bytes::Bytes::from(text);
        let hashed = content.clone();
        let hash = move || Digest::of(hashed).to_string();
        // A thread hashes a long text while the disks sync. A batch of short ones would start over a hundred threads.
        let sha256 = if content.len() > INLINE_BYTES_MAX {
            Either::Left(compute(content.len(), hash))
        } else {
            Either::Right(ok(hash()))
        };
        let blob = self.new_blobs.put(self.grant()?, content).await?;
        Ok(Text { blob, characters, sha256: sha256.await? })
    }

    async fn put_json(&self, value: Option<&impl Serialize>) -> Result<Option<Blob>, Failure> {
        let Some(value) = value else { return Ok(None) };
        Ok(Some(self.new_blobs.put(self.grant()?, serde_json::to_vec(value)?.into()).await?))
    }

    /// Fails if the document got the required version while the change waited for its lock. The client repeats it.
    pub(super) fn grant(&self) -> Result<Grant, Failure> {
        self.grant.ok_or_else(|| OwnerError::Overloaded { group: self.group.id() }.into())
    }
}

fn unsigned(splices: impl IntoIterator<Item = Splice>) -> Vec<SignedSplice> {
    splices.into_iter().map(SignedSplice::from).collect()
}
