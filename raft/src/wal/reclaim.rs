//! Deletes old segments.
//!
//! Invariants: the oldest segments are deleted first, so a record that undoes another one (truncate, purge,
//! retire) is never deleted before it. Live records of a segment are first written again at the end of the log.
//! A synced mark names the new oldest segment before a file is deleted. So a missing segment at or after the
//! named one is damage, and an existing one before it is a leftover.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tracing::error;

use super::{
    Group,
    commit::Committer,
    locked,
    read::{ReadError, Reader},
    record::{Head, Kind},
    record_index::RecordLocation,
};

/// The few entries of idle groups do not keep a segment that is otherwise purged.
const NEARLY_EMPTY_PARTS: u64 = 128;

/// A live record that must be moved to the end of the log.
struct Move {
    group: Arc<Group>,
    head: Head,
    from: RecordLocation,
    /// Payload of a state record, which is in memory. Entries are read from disk.
    payload: Option<Bytes>,
}

impl Committer {
    /// Deletes the oldest segments that have no live entries, and, if too many segments lag, those with few live
    /// records.
    pub(super) fn reclaim(&mut self) {
        let upto = self.tail.sequence();
        let first = self.tail.oldest;
        while self.tail.oldest < upto && !self.stuck && self.releasable() {
            if let Err(error) = self.evacuate(self.tail.oldest) {
                error!(%error, segment = self.tail.oldest, "live log record unreadable, segments stay");
                self.stuck = true;
                break;
            }
            self.usage.forget(self.tail.oldest);
            self.tail.oldest += 1;
        }
        if self.tail.oldest == first {
            return;
        }
        self.tail.mark();
        self.tail.flush(true);
        for sequence in first..self.tail.oldest {
            self.tail.remove(sequence);
        }
    }

    fn releasable(&self) -> bool {
        let live = self.usage.of(self.tail.oldest);
        let lag = self.tail.sequence() - self.tail.oldest;
        live.entries == 0
            || self.tail.oldest < self.tail.table.first_kept.load(Ordering::SeqCst)
            || lag > self.tail.options.lag_segments
                && live.bytes <= u64::from(self.tail.options.segment_bytes) / 4
            || lag > 1
                && live.bytes <= u64::from(self.tail.options.segment_bytes) / NEARLY_EMPTY_PARTS
            || self.makes_room(live.bytes)
    }

    /// Whether the disk is low, at most half of the earlier segments is live, and there is room to move the live
    /// bytes of the oldest one.
    fn makes_room(&self, moved: u64) -> bool {
        let space = &self.tail.spare.space;
        if !space.is_low() || space.free() < 2 * moved {
            return false;
        }
        let mut live = 0;
        let mut all = 0;
        for sequence in self.tail.oldest..self.tail.sequence() {
            live += self.usage.of(sequence).bytes;
            all += self.tail.table.segment(sequence).map_or(0, |segment| segment.prepared());
        }
        2 * live <= all
    }

    /// Writes the live records of the segment again at the end of the log. Durable on return.
    fn evacuate(&mut self, segment: u64) -> Result<(), ReadError> {
        if self.usage.of(segment).bytes == 0 {
            return Ok(());
        }
        let moves = self.moves(segment);
        let source = self.tail.table.segment(segment);
        let mut reader = Reader::default();
        let mut moved = Vec::with_capacity(moves.len());
        for step in moves {
            let payload = match &step.payload {
                Some(payload) => payload.clone(),
                None => reader.payload(source.as_deref(), &step.head, step.from)?,
            };
            let location = self.tail.put(&step.head, &payload);
            moved.push((step, payload, location));
        }
        self.tail.flush(true);
        self.marked = false;
        for (step, payload, location) in moved {
            let mut state = locked(&step.group.state);
            state.index.apply(&step.head, &payload, location, &mut self.usage);
        }
        Ok(())
    }

    fn moves(&self, segment: u64) -> Vec<Move> {
        let groups: Vec<_> = locked(&self.tail.table.groups).values().cloned().collect();
        let mut moves = Vec::new();
        for group in groups {
            let state = locked(&group.state);
            for record in
                state.index.state.values().filter(|record| record.location.segment == segment)
            {
                let (group, payload) = (Arc::clone(&group), Some(record.payload.clone()));
                moves.push(Move { group, head: record.head, from: record.location, payload });
            }
            for (&index, slot) in &state.index.entries {
                if slot.location.segment == segment {
                    let head = Head { kind: Kind::Entry, group: group.id, term: slot.term, index };
                    let group = Arc::clone(&group);
                    moves.push(Move { group, head, from: slot.location, payload: None });
                }
            }
        }
        moves
    }
}
