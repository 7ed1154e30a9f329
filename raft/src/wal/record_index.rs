//! The live records of one group on disk, and the number of live bytes in each segment.
//!
//! Invariant: the index is the result of applying all written records in log order. The commit thread and
//! recovery use the same code, so a restart finds the same state. [`Usage`] counts exactly the records in all
//! indexes.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::record::{Head, Kind, size};

/// Position of a record on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordLocation {
    pub(super) segment: u64,
    pub(super) offset: u32,
    /// Length of the payload.
    pub(super) length: u32,
}

impl RecordLocation {
    pub(super) fn end(self) -> u64 {
        u64::from(self.offset) + size(self.length as usize) as u64
    }

    fn bytes(self) -> u64 {
        size(self.length as usize) as u64
    }
}

/// Live records of one segment.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Live {
    pub(super) entries: u64,
    pub(super) bytes: u64,
}

/// Live records by segment.
#[derive(Debug, Default)]
pub(super) struct Usage(BTreeMap<u64, Live>);

impl Usage {
    pub(super) fn of(&self, segment: u64) -> Live {
        self.0.get(&segment).copied().unwrap_or_default()
    }

    pub(super) fn forget(&mut self, segment: u64) {
        self.0.remove(&segment);
    }

    fn take(&mut self, location: RecordLocation, entries: u64) {
        let live = self.0.entry(location.segment).or_default();
        live.entries += entries;
        live.bytes += location.bytes();
    }

    fn release(&mut self, location: RecordLocation, entries: u64) {
        let live = self.0.entry(location.segment).or_default();
        live.entries -= entries;
        live.bytes -= location.bytes();
    }
}

/// Position and term of an entry on disk.
#[derive(Debug, Clone, Copy)]
pub(super) struct EntryLocation {
    pub(super) term: u64,
    pub(super) location: RecordLocation,
}

/// The newest state record of one kind, with its payload in memory.
#[derive(Debug, Clone)]
pub(super) struct StateRecord {
    pub(super) head: Head,
    pub(super) payload: Bytes,
    pub(super) location: RecordLocation,
}

/// The disk positions of one group's entries, by log index, and of its newest state records.
#[derive(Debug, Default)]
pub(super) struct RecordIndex {
    pub(super) entries: BTreeMap<u64, EntryLocation>,
    /// Host, vote, committed, purge and tombstone.
    pub(super) state: BTreeMap<Kind, StateRecord>,
}

impl RecordIndex {
    pub(super) fn apply(
        &mut self,
        head: &Head,
        payload: &[u8],
        location: RecordLocation,
        usage: &mut Usage,
    ) {
        match head.kind {
            Kind::Entry => self.enter(head, location, usage),
            Kind::Vote | Kind::Committed | Kind::Host | Kind::Tombstone => {
                self.insert_state(head, payload, location, usage);
            }
            Kind::Truncate => release(self.entries.split_off(&head.index), usage),
            // A purge never goes backwards.
            Kind::Purge if self.purged_to() > Some(head.index) => {}
            Kind::Purge => {
                let rest = self.entries.split_off(&head.index.saturating_add(1));
                release(std::mem::replace(&mut self.entries, rest), usage);
                self.insert_state(head, payload, location, usage);
            }
            Kind::Retire => self.clear(usage),
            Kind::Mark => {}
        }
    }

    /// Removes records in segments before `oldest`, which are deleted or were about to be.
    pub(super) fn forget_before(&mut self, oldest: u64, usage: &mut Usage) {
        self.entries.retain(|_, slot| {
            let stays = slot.location.segment >= oldest;
            if !stays {
                usage.release(slot.location, 1);
            }
            stays
        });
        self.state.retain(|_, record| {
            let stays = record.location.segment >= oldest;
            if !stays {
                usage.release(record.location, 0);
            }
            stays
        });
    }

    /// The first gap between entries, as (expected, found).
    pub(super) fn gap(&self) -> Option<(u64, u64)> {
        let mut expected = self.purged_to().map(|index| index + 1);
        for &index in self.entries.keys() {
            if let Some(expected) = expected
                && expected != index
            {
                return Some((expected, index));
            }
            expected = Some(index + 1);
        }
        None
    }

    fn purged_to(&self) -> Option<u64> {
        self.state.get(&Kind::Purge).map(|record| record.head.index)
    }

    // An existing index belongs to a live record that was written again at the end of the log.
    fn enter(&mut self, head: &Head, location: RecordLocation, usage: &mut Usage) {
        usage.take(location, 1);
        if let Some(old) =
            self.entries.insert(head.index, EntryLocation { term: head.term, location })
        {
            usage.release(old.location, 1);
        }
    }

    fn insert_state(
        &mut self,
        head: &Head,
        payload: &[u8],
        location: RecordLocation,
        usage: &mut Usage,
    ) {
        usage.take(location, 0);
        let record =
            StateRecord { head: *head, payload: Bytes::copy_from_slice(payload), location };
        if let Some(old) = self.state.insert(head.kind, record) {
            usage.release(old.location, 0);
        }
    }

    fn clear(&mut self, usage: &mut Usage) {
        release(std::mem::take(&mut self.entries), usage);
        self.state.retain(|kind, record| {
            let stays = *kind == Kind::Tombstone;
            if !stays {
                usage.release(record.location, 0);
            }
            stays
        });
    }
}

fn release(entries: BTreeMap<u64, EntryLocation>, usage: &mut Usage) {
    for slot in entries.into_values() {
        usage.release(slot.location, 1);
    }
}
