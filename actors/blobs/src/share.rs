//! A tenant's share of a node's disk. `max_stored_bytes` counts only what is in use, and replaced or deleted content
//! stays until garbage collection. Without the share, a tenant within its limit could fill the disk with that.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::shares::Busy;
use protocol::TenantId;
use protocol::admission::Room;
use tokio::time::Instant;

use super::Blobs;

/// The share as a multiple of `max_stored_bytes`: the content, and twice as much that was replaced.
const LIMITS: u64 = 3;
/// Added to the share, so that a small limit still allows many edits.
const EXTRA_BYTES: u64 = 64 << 20;
/// For so long after a refusal, garbage collection runs as on a low disk. That is enough to delete what was unused.
const HURRIED_FOR: Duration = Duration::from_secs(900);

/// The bytes that a tenant may have on a disk. `None` without a limit on its stored bytes.
#[must_use]
pub fn disk_share(room: Room) -> Option<u64> {
    let stored = room.stored?;
    Some(stored.limit.saturating_mul(LIMITS).saturating_add(stored.replies + EXTRA_BYTES))
}

/// The time of the last refusal.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<Option<Instant>>);

impl Refusals {
    /// Whether a tenant waits for garbage collection.
    pub(super) fn are_recent(&self) -> bool {
        self.last().is_some_and(|at| at.elapsed() < HURRIED_FOR)
    }

    fn last(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Blobs {
    /// Refuses content that would take a tenant beyond its share of this disk.
    pub fn check_share(&self, tenant: TenantId, room: Room, bytes: u64) -> Result<(), Busy> {
        let Some(share) = disk_share(room) else { return Ok(()) };
        if bytes == 0 || self.disk.held_by(tenant) + bytes <= share {
            return Ok(());
        }
        *self.refusals.last() = Some(Instant::now());
        Err(Busy::Share { pool: "disk_bytes", share: share as usize })
    }
}
