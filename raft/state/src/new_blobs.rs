//! The blobs of the rows that have changed lately, so that a standby copy need not check all blobs of its shard.

use std::collections::BTreeSet;

use protocol::TenantId;
use protocol::jobs::Blob;

use super::StateMachine;

/// A position in the journals of one state machine. It has no meaning after a snapshot was installed.
#[derive(Clone, Copy, Debug, Default)]
pub struct JournalPosition {
    records: u64,
    jobs: u64,
}

impl StateMachine {
    /// The blobs of the records and jobs that changed since a position, which moves to the present. `None` if the
    /// journals do not reach back so far.
    pub fn new_blobs(&self, position: &mut JournalPosition) -> Option<Vec<(TenantId, Blob)>> {
        let has_all = self.records.has_recent(position.records);
        let records: BTreeSet<_> = self.records.recent(&mut position.records).collect();
        let jobs =
            self.jobs.changed_since(std::mem::replace(&mut position.jobs, self.jobs.changed()));
        let jobs: BTreeSet<_> = jobs.filter(|_| has_all)?.collect();
        let mut blobs = Vec::new();
        for (tenant, id) in records {
            let Some(record) = self.records.get(*tenant, id) else { continue };
            blobs.extend(record.content.blobs.iter().map(|&blob| (*tenant, blob)));
        }
        for (tenant, id) in jobs {
            let Some(job) = self.jobs.get(tenant, id) else { continue };
            blobs.extend(job.blobs().map(|blob| (tenant, blob)));
        }
        Some(blobs)
    }
}
