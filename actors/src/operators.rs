//! Operator keys on a node. Every node has them in its replica of the meta group.
//!
//! Invariant: no node accepts a revoked key after the revocation was acknowledged. A node uses its replica for
//! [`NODE_LEASE`] after it began to ask a majority for the newest entry, and a revocation is acknowledged only
//! [`OWNER_LEASE`] after its commit, which is longer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base::clock;
use protocol::operators::OperatorKey;
use protocol::{Digest, GroupId};
use raft::{NodeHost, boxed};

use crate::key_cache::{NODE_LEASE, OWNER_LEASE};
use crate::leases::wait_until;
use crate::owner_request::OwnerError;

/// The operator keys as this node knows them. Clones share the lease.
#[derive(Debug, Clone)]
pub struct OperatorKeys {
    host: Arc<NodeHost>,
    /// Until when the replica has every revocation that was acknowledged.
    valid_until_us: Arc<AtomicU64>,
}

impl OperatorKeys {
    pub(crate) fn new(host: &Arc<NodeHost>) -> Self {
        Self { host: Arc::clone(host), valid_until_us: Arc::default() }
    }

    /// The valid key with this digest.
    #[boxed]
    pub async fn find(&self, digest: Digest) -> Result<Option<OperatorKey>, OwnerError> {
        let found = self.find_here(digest);
        // The clock is read after the key, so a thread that was paused in between finds the lease expired.
        if found.is_some() && clock::boot_us() < self.valid_until_us.load(Ordering::Acquire) {
            return Ok(found);
        }
        let asked_us = clock::boot_us();
        self.host.sync_map().await?;
        let found = self.find_here(digest);
        let until_us = asked_us + NODE_LEASE.as_micros() as u64;
        self.valid_until_us.fetch_max(until_us, Ordering::AcqRel);
        Ok(found)
    }

    /// The key with this digest in the replica of this node, which may lack a revocation.
    #[must_use]
    pub fn find_here(&self, digest: Digest) -> Option<OperatorKey> {
        let meta = self.host.group(GroupId::META)?;
        meta.view().find_operator_key(digest, clock::now())
    }

    /// All keys, also those that another node has just made.
    #[boxed]
    pub async fn list(&self) -> Result<Vec<OperatorKey>, OwnerError> {
        self.host.sync_map().await?;
        let meta = self.host.group(GroupId::META);
        let meta = meta.ok_or(OwnerError::NoLeader { group: GroupId::META })?;
        Ok(meta.view().operator_keys().collect())
    }

    /// Returns when no node accepts a key any more whose revocation is committed now.
    #[boxed]
    pub async fn wait_for_revocation(&self) {
        wait_until(clock::boot_us() + OWNER_LEASE.as_micros() as u64).await;
    }
}
