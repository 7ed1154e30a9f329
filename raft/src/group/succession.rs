//! Makes a running replica the only voter of its group, as an offline recovery does for a stopped one.
//!
//! The replica begins a new generation of terms. Invariant: a replica of an earlier generation never learns such a term,
//! because its former voters could then elect a leader with a higher one and overwrite the log of the successor.

use std::collections::BTreeMap;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::entry::RaftEntry as _;
use openraft::{EntryPayload, Membership};
use protocol::NodeId;

use super::Group;
use crate::log::log_id;
use crate::types::{AppendRequest, LogEntry, LogId, Member, Vote};

/// Indexes between the last entry of the copy and the first new one. Owner epochs are log indexes, so new
/// epochs must be higher than those of owners whose entries are lost.
pub(crate) const GAP: u64 = 10_000;
/// Records that are written at a time.
pub(crate) const BATCH: usize = 1_000;
/// The bits of a term that count elections; the others are its generation.
const ELECTION_BITS: u32 = 32;
/// The leader in whose name the successor appends to its own log. No replica has this id.
const NO_REPLICA: u64 = 0;

/// Fails unless two terms belong to the same generation.
pub(crate) fn check_generation(one: u64, other: u64) -> Result<(), String> {
    let is_same = one >> ELECTION_BITS == other >> ELECTION_BITS;
    if is_same {
        Ok(())
    } else {
        Err("a promotion has replaced the voters of the group".to_owned())
    }
}

impl Group {
    pub(crate) fn term(&self) -> u64 {
        self.raft().metrics().borrow_watched().current_term
    }

    /// Whether the newest membership has no other member than this replica.
    pub(crate) fn is_alone(&self) -> bool {
        self.members().iter().map(|member| member.replica).eq([self.replica()])
    }

    /// Commits the whole local log and a membership of this replica alone. It may be repeated after a crash.
    pub(crate) async fn take_over(&self, node: NodeId) -> Result<(), String> {
        let term = ((self.term() >> ELECTION_BITS) + 1) << ELECTION_BITS;
        // From here on no earlier leader can append.
        self.append_own(term, None, Vec::new()).await?;
        let last = self.raft().with_raft_state(|state| state.log_ids.last().copied()).await;
        let mut last = last.map_err(|error| error.to_string())?.ok_or("the log is empty")?;
        let alone = Membership::from(BTreeMap::from([(self.replica().0, Member { node })]));
        let payloads =
            (0..GAP).map(|_| EntryPayload::Blank).chain([EntryPayload::Membership(alone)]);
        let mut entries = payloads
            .zip(last.index + 1..)
            .map(|(it, index)| LogEntry::new(log_id(term, index), it));
        loop {
            let batch: Vec<LogEntry> = entries.by_ref().take(BATCH).collect();
            let Some(end) = batch.last().map(|entry| entry.log_id) else { break };
            self.append_own(term, Some(std::mem::replace(&mut last, end)), batch).await?;
        }
        self.raft().trigger().elect(false).await.map_err(|error| error.to_string())
    }

    async fn append_own(
        &self,
        term: u64,
        after: Option<LogId>,
        entries: Vec<LogEntry>,
    ) -> Result<(), String> {
        let request = AppendRequest {
            vote: Vote::new_committed(term, NO_REPLICA),
            prev_log_id: after,
            leader_commit: entries.last().map(|entry| entry.log_id),
            entries,
        };
        let answer =
            self.raft().append_entries(request).await.map_err(|error| error.to_string())?;
        if answer.is_success() { Ok(()) } else { Err(answer.to_string()) }
    }
}
