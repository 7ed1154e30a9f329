//! The lease of the key cache: the time for which this node may use its cached API keys of one Raft group. The group's
//! owner (its leader) grants the lease. It expires on the node first, so an owner that has waited for the expiry knows
//! that the node has stopped using the keys.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use protocol::peer::LeaseId;
use protocol::{GroupId, NodeId};

use crate::owner_request::OwnerError;

/// Duration of a lease at the owner, from its confirmation on.
pub(crate) const OWNER_LEASE: Duration = Duration::from_millis(1_700);
/// Duration of a lease on the node, counted from when the node requested it. Shorter than [`OWNER_LEASE`] as a safety
/// margin.
pub(crate) const NODE_LEASE: Duration = Duration::from_millis(1_400);

/// The lease for one group that this node uses.
#[derive(Debug)]
pub(super) struct GroupLease {
    pub(super) group: GroupId,
    valid_until_us: AtomicU64,
    /// Time of the last use, which shows whether the lease is idle.
    used_us: AtomicU64,
    /// Id of the node that granted the lease; 0 if unknown.
    owner: AtomicU64,
    id: Mutex<Option<LeaseId>>,
    /// Held during a renewal, so that only one runs at a time.
    pub(super) renewing: tokio::sync::Mutex<()>,
    /// Time and error of the last failed renewal.
    failed: Mutex<Option<(u64, OwnerError)>>,
}

impl GroupLease {
    pub(super) fn new(group: GroupId) -> Self {
        Self {
            group,
            valid_until_us: AtomicU64::new(0),
            used_us: AtomicU64::new(0),
            owner: AtomicU64::new(0),
            id: Mutex::default(),
            renewing: tokio::sync::Mutex::default(),
            failed: Mutex::default(),
        }
    }

    /// Error of a renewal that failed after `since_us`. Requests that waited for this renewal return it too.
    pub(super) fn failed_since(&self, since_us: u64) -> Option<OwnerError> {
        let failed = self.failed.lock().unwrap_or_else(|_| std::process::abort());
        failed.as_ref().filter(|(at_us, _)| *at_us > since_us).map(|(_, error)| error.clone())
    }

    pub(super) fn fail(&self, now_us: u64, error: OwnerError) {
        *self.failed.lock().unwrap_or_else(|_| std::process::abort()) = Some((now_us, error));
    }

    pub(super) fn valid_until_us(&self) -> u64 {
        self.valid_until_us.load(Ordering::Acquire)
    }

    pub(super) fn used(&self, now_us: u64) {
        self.used_us.store(now_us, Ordering::Relaxed);
    }

    pub(super) fn used_us(&self) -> u64 {
        self.used_us.load(Ordering::Relaxed)
    }

    /// The owner that granted the lease.
    pub(super) fn owner(&self) -> Option<NodeId> {
        Some(NodeId(self.owner.load(Ordering::Relaxed))).filter(|owner| owner.0 != 0)
    }

    pub(super) fn id(&self) -> Option<LeaseId> {
        *self.id.lock().unwrap_or_else(|_| std::process::abort())
    }

    /// Extends the lease. It is valid from `asked_us`, when it was requested.
    pub(super) fn extend(&self, id: LeaseId, owner: Option<NodeId>, asked_us: u64) {
        *self.id.lock().unwrap_or_else(|_| std::process::abort()) = Some(id);
        self.owner.store(owner.map_or(0, |owner| owner.0), Ordering::Relaxed);
        self.valid_until_us.store(asked_us + NODE_LEASE.as_micros() as u64, Ordering::Release);
    }

    pub(super) fn end(&self) {
        self.valid_until_us.store(0, Ordering::Release);
        *self.id.lock().unwrap_or_else(|_| std::process::abort()) = None;
    }
}
