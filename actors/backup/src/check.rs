//! The check of a whole backup. A restore begins with it, and a backup is complete only after it has passed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use api::backups::BackupLoss;
use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use protocol::jobs::Blob;
use protocol::{Digest, TenantId};
use raft::backup::State;
use raft::boxed;
use raft::state_machine::BlobCursor;
use raft::state_machine::owners::{OwnedBlob, OwnerCursor};

use super::manifest::Group;
use super::names;
use super::reader::{BackupReadError, BackupReader, BlobSet};

/// Blobs that are read in parallel.
const BLOBS_MAX: usize = 4;

/// Whether a backup passes its check with missing or damaged files of models. They can be uploaded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ModelFiles {
    Required,
    Optional,
}

/// The content that a backup lacks, although it has passed its check.
#[derive(Debug, Clone, Default)]
pub struct Gaps {
    /// The owners of the blobs that it lacks.
    pub lost: BTreeSet<BackupLoss>,
    /// Those of the blobs that are parts of models.
    pub model_parts: BTreeSet<Digest>,
}

impl BackupReader {
    /// Reads all states and blobs, and checks them against the manifest and against each other.
    #[boxed]
    pub async fn verify(
        &self,
        staging: &Path,
        models: ModelFiles,
    ) -> Result<Gaps, BackupReadError> {
        let manifest = self.manifest();
        let mut placed = BTreeSet::new();
        let mut gaps = Gaps::default();
        let mut unreadable_models = BTreeSet::new();
        for group in &manifest.groups {
            let state = Arc::new(self.state(group, staging).await?);
            if let Some(map) = state.map() {
                placed = map.groups.keys().map(|group| group.0).collect();
                if map.cluster != manifest.cluster {
                    let what = format!("its cluster map belongs to {}", map.cluster);
                    return Err(BackupReadError::Other { name: self.name_of(group), what });
                }
            }
            let listed = self.blobs(group).await?;
            let lost = self.lost_blobs(group, state.is_whole(), &named(&state).await?, &listed)?;
            let unreadable = self.read_blobs(listed).await?;
            unreadable_models.extend(owners(&state, &unreadable).await?);
            let lacking = &lost | &unreadable;
            gaps.lost.extend(owners(&state, &lacking).await?);
            let parts = lacking.iter().filter(|(tenant, ..)| *tenant == TenantId::CLUSTER);
            gaps.model_parts.extend(parts.map(|&(_, digest, _)| digest));
        }
        let of_parts = manifest.parts.iter().flat_map(|part| part.shards.iter().copied());
        let groups: BTreeSet<u32> =
            manifest.groups.iter().map(|group| group.group).chain(of_parts).collect();
        if manifest.region.is_none() && groups != placed {
            let name = names::manifest(manifest.cluster, manifest.backup);
            let what = format!("it has groups {groups:?}, the cluster map {placed:?}");
            return Err(BackupReadError::Other { name, what });
        }
        // Last, because this error promises that everything else is intact.
        if models == ModelFiles::Required && !unreadable_models.is_empty() {
            let names: Vec<String> = unreadable_models.iter().map(ToString::to_string).collect();
            return Err(BackupReadError::Models(names.join(", ")));
        }
        Ok(gaps)
    }

    /// The blobs of a state that are not in the list of its group. The manifest must have their number.
    fn lost_blobs(
        &self,
        group: &Group,
        is_whole: bool,
        named: &BlobSet,
        listed: &BlobSet,
    ) -> Result<BlobSet, BackupReadError> {
        let lost = named - listed;
        // Some of them may have been those of an erased tenant.
        let least = if is_whole { group.blobs.lost } else { 0 };
        if !listed.is_subset(named) || !(least..=group.blobs.lost).contains(&(lost.len() as u64)) {
            let what = "its blobs differ from those of the state".to_owned();
            return Err(BackupReadError::Other { name: self.list_of(group), what });
        }
        Ok(lost)
    }

    /// Returns the parts of models that are missing or damaged. Any other such blob is an error.
    async fn read_blobs(&self, listed: BlobSet) -> Result<BlobSet, BackupReadError> {
        let read = stream::iter(listed).map(|(tenant, digest, bytes)| async move {
            match self.blob(tenant, Blob::plain(digest, bytes)).await {
                Ok(_) => Ok(None),
                Err(error) if tenant == TenantId::CLUSTER && error.is_refusal() => {
                    Ok(Some((tenant, digest, bytes)))
                }
                Err(error) => Err(error),
            }
        });
        read.buffer_unordered(BLOBS_MAX).try_filter_map(future::ok).try_collect().await
    }
}

/// The blobs that a state references.
pub(super) async fn named(state: &Arc<State>) -> Result<BlobSet, BackupReadError> {
    let state = Arc::clone(state);
    let listed = tokio::task::spawn_blocking(move || {
        let mut named = BlobSet::new();
        let mut cursor = BlobCursor::default();
        loop {
            let (blobs, next) = state.machine().blobs(cursor);
            named.extend(blobs.into_iter().map(|(tenant, blob)| (tenant, blob.digest, blob.bytes)));
            let Some(next) = next else { return named };
            cursor = next;
        }
    });
    listed.await.map_err(|error| BackupReadError::Broken(error.to_string()))
}

/// The documents, jobs, models and other records of a state that reference these blobs.
pub(super) async fn owners(
    state: &Arc<State>,
    blobs: &BlobSet,
) -> Result<BTreeSet<BackupLoss>, BackupReadError> {
    let state = Arc::clone(state);
    let blobs = blobs.iter().map(|&(tenant, digest, _)| (tenant, digest)).collect();
    let found = tokio::task::spawn_blocking(move || {
        let mut found = BTreeSet::new();
        let mut cursor = OwnerCursor::default();
        loop {
            let (owned, next) = state.machine().owners(&blobs, cursor);
            found.extend(owned.iter().map(loss));
            let Some(next) = next else { return found };
            cursor = next;
        }
    });
    found.await.map_err(|error| BackupReadError::Broken(error.to_string()))
}

fn loss(OwnedBlob { tenant, owner, .. }: &OwnedBlob) -> BackupLoss {
    let tenant_id = (*tenant != TenantId::CLUSTER).then(|| tenant.to_string());
    BackupLoss { tenant_id, owner: owner.to_string() }
}
