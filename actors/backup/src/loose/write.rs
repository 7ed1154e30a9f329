//! Backs up one group without packs, and reads each object back.

use std::sync::Arc;

use blobs::BlobError;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use protocol::jobs::Blob;
use protocol::{Digest, TenantId};
use raft::backup::{BackupFileId, FileSummary, StateWriter};
use raft::node::group_snapshot::GroupSnapshot;
use raft::state_machine::StateMachine;
use tracing::warn;

use super::read;
use crate::error::{BackupReadError, RunError};
use crate::session::Session;
use crate::store::{Store, StoreError};
use crate::{BlobSet, manifest, names, references};

/// Blobs that are written in parallel.
const BLOBS_MAX: usize = 4;

/// Returns the group, the blobs that neither the location nor any replica has, and the state that was read back.
pub(crate) async fn group(
    session: &mut Session<'_>,
    label: BackupFileId,
    snapshot: GroupSnapshot,
) -> Result<(manifest::Group, BlobSet, Arc<StateMachine>), RunError> {
    let repository = session.keys.repository();
    let index = snapshot.index();
    let name = names::group(label);
    let mut writing = StateWriter::new(label, snapshot, session.encryption().cloned());
    let mut file = repository.store.writer(&name);
    while let Some(bytes) = writing.next().await? {
        session.inner.host.pace(bytes.len()).await;
        file.put(bytes).await?;
    }
    file.end().await?;
    let written = writing.written();
    drop(writing);
    session.keys.write_new().await.map_err(RunError::Keys)?;
    let state = read::state(&repository, label, &session.inner.host.staging_dir()).await?;
    let summary = state.summary();
    let found = FileSummary { bytes: summary.bytes, sha256: summary.sha256 };
    if Some(found) != written || summary.index != index {
        return Err(RunError::Changed(name));
    }
    let machine = Arc::new(state.machine().clone());
    let named = references::blobs(&machine).await?;
    let lost = back_up_blobs(session, label, &named).await?;
    let blobs = write_list(&repository.store, label, &(&named - &lost), lost.len() as u64).await?;
    Ok((manifest::Group::new(label.group, &summary, blobs), lost, machine))
}

async fn back_up_blobs(
    session: &Session<'_>,
    label: BackupFileId,
    named: &BlobSet,
) -> Result<BlobSet, RunError> {
    let written = stream::iter(named.iter().copied()).map(|(tenant, digest, bytes)| async move {
        match back_up_blob(session, label, tenant, Blob::plain(digest, bytes)).await {
            Ok(()) => Ok(None),
            Err(RunError::Blob { cause: BlobError::Lost(_), .. }) => {
                Ok(Some((tenant, digest, bytes)))
            }
            Err(error) => Err(error),
        }
    });
    written.buffer_unordered(BLOBS_MAX).try_filter_map(future::ok).try_collect().await
}

/// Writes a blob, unless the location has an intact copy with the newest key from an earlier backup.
async fn back_up_blob(
    session: &Session<'_>,
    label: BackupFileId,
    tenant: TenantId,
    blob: Blob,
) -> Result<(), RunError> {
    let BackupFileId { cluster, group, .. } = label;
    let repository = session.keys.repository();
    let read = || read::blob(&repository, tenant, blob);
    let mut earlier = None;
    match read().await {
        Ok((_, key)) if key == repository.keys.newest(tenant) => return Ok(()),
        Ok((content, _)) => earlier = Some(content),
        Err(BackupReadError::Store(StoreError::Gone(_))) => {}
        Err(error) if error.is_refusal() => {
            warn!(%error, "damaged blob of backups is written again")
        }
        Err(error) => return Err(error.into()),
    }
    let content = match earlier {
        Some(content) => Ok(content),
        None => session.inner.blobs.get(group, tenant, blob).await,
    };
    let content = content.map_err(|cause| RunError::Blob { tenant, group, cause })?;
    session.inner.host.pace(content.len()).await;
    let encrypted =
        session.encryption().and_then(|it| it.encrypt(tenant, &blob.digest.0, &content));
    let stored = encrypted.map_or(content, Bytes::from);
    repository.store.put(&names::blob(cluster, tenant, blob.digest), stored).await?;
    read().await?;
    Ok(())
}

async fn write_list(
    store: &Store,
    label: BackupFileId,
    saved: &BlobSet,
    lost: u64,
) -> Result<manifest::Blobs, RunError> {
    let lines = saved.iter().map(|(tenant, digest, bytes)| format!("{tenant} {digest} {bytes}\n"));
    let list = Bytes::from(lines.collect::<String>());
    let name = names::list(label);
    store.put(&name, list.clone()).await?;
    if store.get(&name, list.len() as u64).await? != list {
        return Err(RunError::Changed(name));
    }
    let bytes = saved.iter().map(|(_, _, bytes)| bytes).sum();
    Ok(manifest::Blobs { count: saved.len() as u64, bytes, sha256: Digest::of(&list), lost })
}
