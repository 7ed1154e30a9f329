//! Turns a change of documents into a transaction, and stores the blobs to which it refers. A change that must fail
//! becomes a check that fails, so that the log audits it and a repeated request gets its first response.

use api::documents::{BatchResult, RedlineResult, StoredDocument, WriteStatus};
use base::grant::Grant;
use base::shares::{Busy, Pool};
use blobs::{BlobError, Blobs, CommandBlobs};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::codec::CodecError;
use protocol::documents::{
    Access, Action, Change, Denial, Document, DocumentRole, NewDocument, OnRefusal, PendingScan,
    Place, RELEASES_MAX, Redline, WHOLE_TEXT_EVERY,
};
use protocol::id::DocumentId;
use protocol::people::Member;
use protocol::records::{Check, Collection as _, RecordId, Write};
use protocol::{TenantId, Time};
use raft::Group;
use serde::{Deserialize, Serialize};
use tokio::task::JoinError;

use crate::owner_request::OwnerError;

mod markup;
mod names;
mod reading;
mod versions;

use versions::{Manner, Written};

/// Documents of a batch whose blobs are stored at a time.
const STORED_AT_ONCE: usize = 128;
/// Bytes of the records of one change. Its log entry must fit into a frame.
const RECORD_BYTES_MAX: u64 = 4 << 20;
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
    #[error("the user lacks a right on the document")]
    Denied(Denial),
    #[error("{0}")]
    Unfit(String),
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
    #[error("blocks cannot be encoded")]
    Blocks(#[from] std::io::Error),
    #[error("an edit panicked")]
    Panicked(#[from] JoinError),
}

impl Failure {
    fn check(what: &'static str, limit: u64, got: u64) -> Result<(), Self> {
        if got > limit { Err(Self::TooLarge { what, limit, got }) } else { Ok(()) }
    }
}

/// The result of a [`Change`]. It is stored under the Idempotency-Key of the request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Changed {
    /// The documents that were created or updated.
    pub documents: Vec<StoredDocument>,
    pub redlines: Vec<RedlineResult>,
    /// The effects of a creation or a batch. Older owners do not send them.
    #[serde(default)]
    pub effects: Vec<BatchResult>,
    /// The version of the access after [`Change::Share`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_version: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub markup: Option<api::markup::MarkupResult>,
}

impl Changed {
    /// The documents whose content the result has: a title, metadata or the text of a dry run.
    #[must_use]
    pub fn quoted(&self) -> Vec<String> {
        let dry_runs = self.redlines.iter().filter(|redline| redline.diff.is_some());
        let documents = self.documents.iter().map(|document| &document.id);
        documents.chain(dry_runs.map(|redline| &redline.id)).cloned().collect()
    }

    /// Whether every document of a creation existed before.
    #[must_use]
    pub fn has_created_nothing(&self) -> bool {
        !self.effects.is_empty() && self.effects.iter().all(|it| it.status != WriteStatus::Created)
    }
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
    /// The change only takes access away, so no limit refuses it.
    pub(super) is_revocation: bool,
    /// The event of a refusal that fails the transaction. It needs a log entry of its own.
    pub(super) refusal: Vec<Write>,
}

impl Decision {
    fn check_size(&self) -> Result<(), Failure> {
        let bytes = self.writes.iter().map(|write| match write {
            Write::Put { content, .. } => content.body.len() as u64,
            Write::Delete(_)
            | Write::Send(_)
            | Write::Publish(_)
            | Write::Backdate(..)
            | Write::Meter(..)
            | Write::Deposit(_)
            | Write::Book(_) => 0,
        });
        Failure::check(
            "bytes of the titles, ids and comments of one call",
            RECORD_BYTES_MAX,
            bytes.sum(),
        )
    }

    /// The pages that the decision gives to OCR. They are counted here, once, however often workers read them.
    pub(super) fn scanned_pages(&self) -> u64 {
        let pages = |write: &Write| {
            let Write::Put { id, content, .. } = write else { return None };
            (id.collection.as_str() == PendingScan::NAME).then_some(())?;
            Some(serde_json::from_slice::<PendingScan>(&content.body).ok()?.pages.len() as u64)
        };
        self.writes.iter().filter_map(pages).sum()
    }

    /// Adds a check that fails alike for a missing and for a hidden document.
    fn fail_as_missing(&mut self) {
        self.checks.push((no_record(), Check::Exists));
    }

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
            Some("not_found") => return self.fail_as_missing(),
            Some("version_conflict") => Check::Version(0),
            Some(_) => Check::Unchanged(0),
        };
        let record = record.clone();
        self.current_version = result.version.unwrap_or(0);
        self.refusal = std::mem::take(&mut self.writes);
        self.is_unfit = check == Check::Unchanged(0);
        self.checks.push((record, check));
    }
}

/// A record that never exists.
pub(super) fn no_record() -> RecordId {
    Document::record(DocumentId(0))
}

/// The stored bytes that a change needs. `None` for a change that stores no blob: a deletion, a change of access, or
/// one whose only document is missing, closed to the user or has another version. The log entry answers those, and it
/// names the state before any limit.
pub(super) fn bytes_needed(
    group: &Group,
    tenant: TenantId,
    user: Option<&Member>,
    change: &Change,
) -> Result<Option<u64>, Failure> {
    let changed: Vec<(DocumentId, Option<u64>)> = match change {
        Change::Delete { .. }
        | Change::Share { .. }
        | Change::Release { .. }
        | Change::ByUser(..) => return Ok(None),
        Change::Create(all) | Change::Batch(all) => {
            return Ok(Some(change.bytes() + all.len() as u64 * VERSION_BYTES));
        }
        // Its result may be a blob.
        Change::Redline { is_dry_run: true, .. } => return Ok(Some(0)),
        Change::Update { id, if_version, .. } | Change::Mark { id, if_version, .. } => {
            vec![(*id, *if_version)]
        }
        Change::Redline { documents, .. } => {
            let parsed = |one: &Redline| Some((DocumentId::parse(&one.id).ok()?, one.if_version));
            documents.iter().filter_map(parsed).collect()
        }
    };
    let view = group.view();
    // The result of a batch may be a blob, even if it changes no document.
    let is_batch = matches!(change, Change::Redline { documents, .. } if documents.len() > 1);
    let action = if matches!(change, Change::Mark { .. }) { Action::Comment } else { Action::Edit };
    let mut needed = is_batch.then(|| change.bytes());
    for (id, if_version) in changed {
        let Some(record) = view.records.get(tenant, &Document::record(id)) else { continue };
        let document: Document = record.value()?;
        if if_version.is_none_or(|version| version == document.version)
            && document.check(user, action).is_ok()
        {
            let keeps_whole = (document.version + 1).is_multiple_of(WHOLE_TEXT_EVERY);
            let whole = if keeps_whole { document.text.blob.bytes } else { 0 };
            *needed.get_or_insert_with(|| change.bytes()) +=
                VERSION_BYTES + whole + document.blocks().map_or(0, |blocks| blocks.bytes);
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
    pub(super) new_blobs: &'a CommandBlobs<'a>,
    pub(super) memory: &'a Pool,
    pub(super) author: &'a str,
    /// `None` for an API key or an operator.
    pub(super) user: Option<&'a Member>,
    pub(super) now: Time,
    /// The active protocol version.
    pub(super) protocol: u16,
}

impl Decider<'_> {
    pub(super) async fn decide(&self, change: Change) -> Result<Decision, Failure> {
        let mut decision = Decision::default();
        match change {
            Change::Create(documents) => self.create_all(documents, &mut decision).await?,
            Change::Batch(documents) => {
                self.create_all(documents, &mut decision).await?;
                decision.changed.documents.clear();
            }
            Change::Update { id, if_version, update } => {
                if let Some(document) = self.require(id, if_version, Action::Edit, &mut decision)? {
                    self.check_new_name(&document, &update, &mut decision)?;
                    let Written { document, writes, .. } = self.update(document, update).await?;
                    decision.changed.documents.push(document);
                    decision.writes = writes;
                }
            }
            Change::Delete { id, if_version } => {
                if let Some(document) =
                    self.require(id, if_version, Action::Delete, &mut decision)?
                {
                    decision.writes = document.records().map(Write::Delete).collect();
                    decision.writes.extend(document.announce_deletion(self.protocol));
                }
            }
            Change::Redline { documents, unit, base, on_refusal, remark, is_dry_run } => {
                let found = self.read_all(&documents, &mut decision)?;
                self.check_redline(&found, on_refusal)?;
                let manner = Manner { unit, base, remark: &remark, is_dry_run };
                let edits = documents
                    .into_iter()
                    .zip(found)
                    .map(|(asked, found)| self.redline(asked, found, manner));
                for (result, writes) in try_join_all(edits).await? {
                    decision.changed.redlines.push(result);
                    decision.writes.extend(writes);
                }
                if on_refusal == OnRefusal::Fail {
                    decision.fail_if_refused();
                }
            }
            Change::Share { id, if_version, is_restricted, grants, groups } => {
                if let Some(document) = self.require(id, None, Action::Share, &mut decision)? {
                    let groups = groups.unwrap_or_else(|| document.access.groups.clone());
                    let access =
                        Access { is_restricted, grants, groups, changes: document.access.changes };
                    share(document, access, if_version, &mut decision)?;
                }
            }
            Change::Release { id, if_version, added, removed } => {
                if let Some(mut document) =
                    self.require(id, Some(if_version), Action::Share, &mut decision)?
                {
                    document.releases = &(&document.releases - &removed) | &added;
                    let got = document.releases.len() as u64;
                    Failure::check("released sentences of a document", RELEASES_MAX as u64, got)?;
                    decision.writes.push(Write::put(&document)?);
                }
            }
            Change::Mark { id, if_version, marking } => {
                if let Some(document) =
                    self.require(id, if_version, Action::Comment, &mut decision)?
                {
                    Box::pin(self.mark(document, marking, &mut decision)).await?;
                }
            }
            // A change has one user.
            Change::ByUser(..) => {
                return Err(OwnerError::Internal { group: self.group.id() }.into());
            }
        }
        decision.check_size()?;
        Ok(decision)
    }

    async fn create_all(
        &self,
        documents: Vec<NewDocument>,
        decision: &mut Decision,
    ) -> Result<(), Failure> {
        let mut creations = Vec::new();
        for new in documents {
            let found = self.read(new.id, decision)?;
            // A closed collection must not tell which external ids it has.
            if found.as_ref().is_none_or(|it| it.hides_from(self.user)) {
                self.check_collection(new.collection.as_ref(), DocumentRole::Editor)?;
            }
            if let Some(document) = &found {
                document.check(self.user, Action::Edit).map_err(Failure::Denied)?;
            }
            creations.push((found, new));
        }
        // Each future is large, so the stream makes it only when it can run.
        let creations =
            stream::iter(creations).map(|(found, new)| Box::pin(self.create(found, new)));
        let all: Vec<Written> = creations.buffered(STORED_AT_ONCE).try_collect().await?;
        for Written { document, status, writes } in all {
            let effect = BatchResult { id: document.id.clone(), version: document.version, status };
            decision.changed.effects.push(effect);
            decision.changed.documents.push(document);
            decision.writes.extend(writes);
        }
        Ok(())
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

    /// Like [`Self::read`], and a hidden document is missing.
    fn read_visible(
        &self,
        id: DocumentId,
        decision: &mut Decision,
    ) -> Result<Option<Document>, Failure> {
        Ok(self.read(id, decision)?.filter(|document| !document.hides_from(self.user)))
    }

    /// Decides an action. A missing document only needs the scope, so that the log answers for it.
    fn check(&self, found: Option<&Document>, action: Action) -> Result<(), Denial> {
        match (found, self.user) {
            (Some(document), user) => document.check(user, action),
            (None, Some(user)) if !user.scopes.has(action.scope()) => {
                Err(Denial::Scope(action.scope()))
            }
            (None, _) => Ok(()),
        }
    }

    /// Denies a whole redline if it fails with its only document, or if the user has neither the scope nor a grant
    /// that allows a part of it.
    fn check_redline(
        &self,
        found: &[Option<Document>],
        on_refusal: OnRefusal,
    ) -> Result<(), Failure> {
        let mut checks = found.iter().map(|found| self.check(found.as_ref(), Action::Edit));
        if on_refusal == OnRefusal::Fail {
            return checks.collect::<Result<(), _>>().map_err(Failure::Denied);
        }
        if checks.any(|check| check.is_ok()) {
            return Ok(());
        }
        self.check(None, Action::Edit).map_err(Failure::Denied)
    }

    fn require(
        &self,
        id: DocumentId,
        if_version: Option<u64>,
        action: Action,
        decision: &mut Decision,
    ) -> Result<Option<Document>, Failure> {
        let found = self.read_visible(id, decision)?;
        self.check(found.as_ref(), action).map_err(Failure::Denied)?;
        let Some(document) = found else {
            decision.fail_as_missing();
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
            let document =
                DocumentId::parse(id).map_or(Ok(None), |id| self.read_visible(id, decision))?;
            let bytes = document.as_ref().map_or(0, |document| document.text.blob.bytes);
            let targets = changes.iter().filter(|(place, _)| matches!(place, Place::Target(_)));
            edited += bytes;
            searched += bytes * targets.count() as u64;
            found.push(document);
        }
        Failure::check("bytes of all documents of a redline", REDLINE_BYTES_MAX, edited)?;
        Failure::check("bytes of the documents times their targets", SEARCHED_BYTES_MAX, searched)?;
        Ok(found)
    }
}

/// Replaces the access of a document, unless it stays the same.
fn share(
    mut document: Document,
    access: Access,
    if_version: Option<u64>,
    decision: &mut Decision,
) -> Result<(), Failure> {
    decision.current_version = document.access.version();
    if if_version.is_some_and(|version| version != document.access.version()) {
        decision.checks.push((Document::record(document.id), Check::Version(0)));
        return Ok(());
    }
    decision.is_revocation = access.narrows(&document.access);
    if access != document.access {
        document.access = Access { changes: access.changes + 1, ..access };
        decision.writes.push(Write::put(&document)?);
    }
    decision.changed.access_version = Some(document.access.version());
    Ok(())
}
