//! The blobs that a state refers to, and their owners.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::backups::BackupLoss;
use protocol::TenantId;
use raft::state_machine::owners::{OwnedBlob, OwnerCursor};
use raft::state_machine::{BlobCursor, StateMachine};

use super::BlobSet;
use super::error::{BackupReadError, computed};

pub(super) async fn blobs(state: &Arc<StateMachine>) -> Result<BlobSet, BackupReadError> {
    let state = Arc::clone(state);
    let listed = computed(move || {
        let mut named = BlobSet::new();
        let mut cursor = BlobCursor::default();
        loop {
            let (blobs, next) = state.blobs(cursor);
            named.extend(blobs.into_iter().map(|(tenant, blob)| (tenant, blob.digest, blob.bytes)));
            let Some(next) = next else { return named };
            cursor = next;
        }
    });
    listed.await
}

/// The documents, jobs, models and other records of a state that reference these blobs.
pub(super) async fn owners(
    state: &Arc<StateMachine>,
    blobs: &BlobSet,
) -> Result<BTreeSet<BackupLoss>, BackupReadError> {
    let state = Arc::clone(state);
    let blobs = blobs.iter().map(|&(tenant, digest, _)| (tenant, digest)).collect();
    let found = computed(move || {
        let mut found = BTreeSet::new();
        let mut cursor = OwnerCursor::default();
        loop {
            let (owned, next) = state.owners(&blobs, cursor);
            found.extend(owned.iter().map(loss));
            let Some(next) = next else { return found };
            cursor = next;
        }
    });
    found.await
}

fn loss(OwnedBlob { tenant, owner, .. }: &OwnedBlob) -> BackupLoss {
    let tenant_id = (*tenant != TenantId::CLUSTER).then(|| tenant.to_string());
    BackupLoss { tenant_id, owner: owner.to_string() }
}
