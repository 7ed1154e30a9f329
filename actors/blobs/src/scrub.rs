//! The scrub: reads all blobs that the replicas of this node refer to, slowly. A read checks the blob and replaces a
//! damaged copy by that of another node, so damage is healed while other copies exist.

use std::time::Duration;

use raft::Group;
use raft::state_machine::BlobCursor;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info};

use super::Blobs;

/// The first scrub begins this long after the start at the latest, because a node may restart before each interval ends.
const FIRST_AFTER: Duration = Duration::from_secs(600);
/// A scrub reads fast enough to end in half of its interval, within these bytes per second.
const RATE_MIN: u64 = 2 << 20;
const RATE_MAX: u64 = 64 << 20;
/// Each read counts as this many more bytes, for its seek.
const SEEK_BYTES: u64 = 16 << 10;
/// Pause after each page of the list of blobs.
const PAGE_PAUSE: Duration = Duration::from_millis(10);

impl Blobs {
    /// Scrubs once in every interval.
    pub(super) async fn scrub_all(self) {
        let Some(every) = self.settings.scrub_every else { return };
        sleep(every.min(FIRST_AFTER)).await;
        loop {
            let began = Instant::now();
            let before = self.corruptions();
            let (blobs, bytes) = self.held();
            let rate = 2 * (bytes + blobs * SEEK_BYTES) / every.as_secs().max(1);
            for group in self.host.groups() {
                self.scrub(&group, rate.clamp(RATE_MIN, RATE_MAX)).await;
            }
            info!(blobs, damaged = self.corruptions() - before, "blobs scrubbed");
            sleep_until(began + every).await;
        }
    }

    async fn scrub(&self, group: &Group, rate: u64) {
        let mut next = Some(BlobCursor::default());
        while let Some(cursor) = next {
            let (blobs, after) = group.view().blobs(cursor);
            next = after;
            for (tenant, blob) in blobs {
                // Missing blobs are the work of the repair.
                if !self.disk.has(tenant, blob.digest) {
                    continue;
                }
                if let Err(error) = self.get(group.id(), tenant, blob).await {
                    debug!(%error, "damaged blob not healed");
                }
                let cost = (blob.bytes + SEEK_BYTES) as f64;
                sleep(Duration::from_secs_f64(cost / rate as f64)).await;
            }
            sleep(PAGE_PAUSE).await;
        }
    }
}
