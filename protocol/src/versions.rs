//! All format versions in one place. A build reads the versions named here and rejects newer ones. It writes
//! the newest version that every node of the cluster can read.

use serde::{Deserialize, Serialize};

/// Segments of the log (`wal/*.seg`).
pub const LOG_SEGMENT: u32 = 1;
/// Frames of encoded values: log entries, rows and heads of checkpoints, requests between nodes.
pub const FRAME: u8 = 1;
/// Content of checkpoints (`checkpoint/*.redb`) and of snapshots that are sent to peers.
pub const CHECKPOINT: u32 = 3;
/// Oldest checkpoint version that is read. Version 1 has no table of recent rows; up to version 2, each audit
/// record is a row of its own.
pub const CHECKPOINT_MIN: u32 = 1;
/// `node.json`.
pub const NODE_FILE: u32 = 2;
/// `keys`, the keys of a node.
pub const NODE_KEYS: u32 = 1;
/// The blob store (`blobs/format`): its pack files and their content.
pub const BLOB_STORE: u32 = 3;
/// The result cache on disk (`cache/format`). Results of another version are deleted.
pub const CACHE: u32 = 4;
/// Envelopes of messages between actors on different nodes.
pub const ENVELOPE: u8 = 1;
/// Pagination cursors.
pub const CURSOR: u8 = 1;

/// The protocol versions that a build supports. They define the messages between nodes and the log entries.
/// Every build can read the first message of a connection, whatever its version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolRange {
    pub min: u16,
    pub max: u16,
}

impl ProtocolRange {
    /// Versions that this build supports.
    pub const SUPPORTED: Self = Self { min: 1, max: 17 };
    /// Oldest version at which this build serves tenants. Below it, a node only takes part in the upgrade.
    pub const OLDEST_SERVED: u16 = 16;
    /// First version in which jobs have more options than a priority, and plans a weight.
    pub const JOB_LIFECYCLE: u16 = 2;
    /// First version in which audit records have the hash of a response without a committed outcome.
    pub const AUDIT_RESPONSE_HASH: u16 = 5;
    /// First version in which the meta group stores cluster events.
    pub const CLUSTER_EVENTS: u16 = 6;
    /// First version in which operator keys have rights, and API keys the time of their last use.
    pub const CALLERS: u16 = 6;
    /// First version with records, timers, retention, and digests that are sums.
    pub const RECORDS: u16 = 6;
    /// First version with documents, uploads, extraction, analyses, webhooks and schedules.
    pub const WORKLOADS: u16 = 7;
    /// First version in which requests are admitted before their work, and plans limit the stored bytes.
    pub const ADMISSION: u16 = 9;
    /// First version with external ids, batches, kept files, remarks on versions, rules for the targets of redlines,
    /// and boolean searches.
    pub const DOCUMENT_TOOLS: u16 = 9;
    /// First version with sessions, roles of tenants, grants on documents, mail, address lists, flags, a rate for each
    /// user, and user agents in the audit.
    pub const PEOPLE: u16 = 10;
    /// First version in which files and backups are encrypted, and with erasures, retention and legal holds.
    pub const PROTECTION: u16 = 11;
    /// First version with meters, their prices, budgets of API keys, invoices, credits and payments.
    pub const BILLING: u16 = 12;
    /// First version in which a leader gives other replicas the index that a linearizable read needs.
    pub const REPLICA_READS: u16 = 12;
    /// First version in which one message stores several blobs.
    pub const BLOB_BATCHES: u16 = 13;
    /// First version in which the idle nodes of a large cluster report less often.
    pub const RARE_REPORTS: u16 = 14;
    /// First version with the feed of events, pipelines, the log of questions, and measures.
    pub const FEED: u16 = 15;
    /// First version in which nodes exchange their health, replicas list the blobs that they lack, and the meta group
    /// records the time.
    pub const HEALTH: u16 = 17;
    /// First version with scopes for documents, documents that are created restricted, and details in the audit.
    pub const AUDITED_ACCESS: u16 = 17;
    /// First version in which workers do derived work, and with encoders at an endpoint and detectors that score tokens.
    pub const DERIVED_WORK: u16 = 17;
    /// First version in which documents have blocks, keep files of all formats, and are read by OCR.
    pub const BLOCKS: u16 = 17;
    /// First version with the operators of filters, pages of hits, releases, and documents that move.
    pub const SCOPES: u16 = 17;
    /// First version with blobs in log entries, and with payloads that the node of a request holds.
    pub const INLINE_BLOBS: u16 = 17;
    /// First version in which backups have packs and a journal.
    pub const PACKS: u16 = 17;
    /// First version with groups, suspended users, second factors, rules for signing in, and the makers of keys.
    pub const TEAMS: u16 = 17;
    /// First version with incidents and batches of analyses.
    pub const INCIDENTS: u16 = 17;
    /// First version in which pipelines keep sites in step, and pages are rendered.
    pub const SITES: u16 = 17;
    /// First version with suggestions, comments and commenters.
    pub const MARKUP: u16 = 17;

    /// First version in which shards keep books, and invoices are collected.
    pub const BOOKS: u16 = 17;

    /// Whether this version is supported.
    #[must_use]
    pub fn supports(self, version: u16) -> bool {
        (self.min..=self.max).contains(&version)
    }

    /// The newest version that all ranges contain; `None` if there is none or `all` is empty.
    #[must_use]
    pub fn newest_common(all: impl IntoIterator<Item = Self>) -> Option<u16> {
        let meet = |a: Self, b: Self| Self { min: a.min.max(b.min), max: a.max.min(b.max) };
        let common = all.into_iter().reduce(meet)?;
        (common.min <= common.max).then_some(common.max)
    }
}

impl std::fmt::Display for ProtocolRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} to {}", self.min, self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_version_is_the_newest_that_all_speak() {
        let common = |all: &[(u16, u16)]| {
            ProtocolRange::newest_common(all.iter().map(|&(min, max)| ProtocolRange { min, max }))
        };
        assert_eq!(common(&[]), None);
        assert_eq!(common(&[(1, 3)]), Some(3));
        assert_eq!(common(&[(1, 3), (2, 2), (1, 5)]), Some(2));
        assert_eq!(common(&[(1, 1), (2, 3)]), None);
    }

    #[test]
    fn a_range_speaks_what_is_in_it() {
        let wire = ProtocolRange { min: 2, max: 3 };
        assert_eq!([1, 2, 3, 4].map(|version| wire.supports(version)), [false, true, true, false]);
        assert_eq!(wire.to_string(), "2 to 3");
    }
}
