//! Removes deleted blobs from the disk now, where the garbage collection takes hours and leaves their bytes in packs.
//!
//! Invariant: a blob is removed only if no state refers to it, and nobody has stored it since the erasure began.

use std::collections::BTreeSet;
use std::io;

use protocol::TenantId;
use raft::state_machine::BlobCursor;
use raft::{Group, boxed};
use tokio::sync::MutexGuard;

use super::Blobs;

/// A running erasure of blobs. The garbage collection waits for its end.
#[derive(Debug)]
pub struct BlobErasure<'a> {
    blobs: &'a Blobs,
    _turn: MutexGuard<'a, ()>,
}

impl Blobs {
    /// Begins an erasure: from now on, a blob stays only if it is stored again or claimed.
    #[boxed]
    pub async fn begin_erasure(&self) -> BlobErasure<'_> {
        let _turn = self.removal_turn.lock().await;
        self.disk.index().begin_erasure();
        BlobErasure { blobs: self, _turn }
    }

    /// See [`super::pending::Pending::running`].
    pub fn running_operations(
        &self,
        tenants: Option<&BTreeSet<TenantId>>,
        before: u64,
    ) -> Option<u64> {
        self.pending.running(tenants, before)
    }

    /// Writes the packs anew that have blobs of these tenants and are not encrypted with the newest key.
    #[boxed]
    pub async fn encrypt_again(&self, tenants: Option<BTreeSet<TenantId>>) -> io::Result<()> {
        let _turn = self.removal_turn.lock().await;
        self.disk.rewrite_old_packs(tenants).await
    }
}

impl BlobErasure<'_> {
    /// Keeps the blobs that the state of a replica refers to.
    #[boxed]
    pub async fn claim(&self, group: Group) -> io::Result<()> {
        let index = self.blobs.disk.index();
        let claimed = tokio::task::spawn_blocking(move || {
            let mut next = Some(BlobCursor::default());
            while let Some(cursor) = next {
                let (blobs, after) = group.view().blobs(cursor);
                for (tenant, blob) in blobs {
                    index.claim(tenant, blob.digest);
                }
                next = after;
            }
        });
        Ok(claimed.await?)
    }

    /// Removes the unclaimed blobs of some tenants, and writes every pack anew that has bytes of removed blobs.
    pub async fn finish(
        self,
        is_covered: impl Fn(TenantId) -> bool + Send + 'static,
    ) -> io::Result<()> {
        let index = self.blobs.disk.index();
        tokio::task::spawn_blocking(move || index.remove_unclaimed(is_covered)).await??;
        self.blobs.disk.rewrite_packs_with_gaps().await
    }
}
