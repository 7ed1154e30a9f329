//! The end of the log, where records are written.
//!
//! Invariants: `synced <= flushed <= offset`, all in the current segment. A record contains `synced` as its
//! batch start. A segment is synced completely before the first byte of the next one is written. Every segment
//! begins with a mark that contains the end offset of the previous one. A write to a full disk is
//! repeated. Any other error ends the process: after a failed sync the state of the disk is unknown.

use std::{
    io,
    sync::{Arc, atomic::Ordering, mpsc::SyncSender},
};

use super::{
    Options, Table, abort_process, locked,
    prepare::{SegmentAllocator, Task},
    record::{self, HEAD_BYTES, Head, Kind},
    record_index::RecordLocation,
    segment::{HEADER_BYTES, Segment},
    trim,
};
use crate::syncs;

/// While the disk is low, a segment ends at this part of the reserve, so that old records can be deleted sooner.
const RESERVE_PARTS: u64 = 16;

/// Appends records to the current segment through a buffer, and starts the next segment when it is full.
#[derive(Debug)]
pub(super) struct Tail {
    pub(super) table: Arc<Table>,
    pub(super) spare: Arc<SegmentAllocator>,
    pub(super) tasks: SyncSender<Task>,
    pub(super) options: Options,
    current: Arc<Segment>,
    /// Offset of the next record.
    offset: u64,
    flushed: u64,
    synced: u64,
    previous_end: u64,
    /// The oldest live segment.
    pub(super) oldest: u64,
    buffer: Vec<u8>,
    /// Offset up to which preallocation was requested.
    requested: u64,
    requested_next: bool,
}

/// The end of the log that recovery found.
#[derive(Debug)]
pub(super) struct Position {
    pub(super) current: Arc<Segment>,
    pub(super) end: u64,
    pub(super) previous_end: u64,
    pub(super) oldest: u64,
}

impl Tail {
    pub(super) fn new(
        table: Arc<Table>,
        spare: Arc<SegmentAllocator>,
        tasks: SyncSender<Task>,
        options: Options,
        at: Position,
    ) -> Self {
        let mut tail = Self {
            table,
            spare,
            tasks,
            options,
            requested: at.current.prepared(),
            current: at.current,
            offset: at.end,
            flushed: at.end,
            synced: at.end,
            previous_end: at.previous_end,
            oldest: at.oldest,
            buffer: Vec::new(),
            requested_next: false,
        };
        tail.request_segments();
        tail
    }

    pub(super) fn sequence(&self) -> u64 {
        self.current.sequence
    }

    /// Encodes a record at the end of the log. It is written by the next [`Self::flush`] at the latest.
    pub(super) fn put(&mut self, head: &Head, payload: &[u8]) -> RecordLocation {
        let end = self.offset + record::size(payload.len()) as u64;
        if end > self.current.capacity || self.ends_early(end) {
            self.roll();
        }
        if self.offset == HEADER_BYTES {
            self.mark();
        }
        self.push(head, payload)
    }

    /// Whether the disk is low, and the segment is long enough and would have to grow for a record up to `end`.
    fn ends_early(&self, end: u64) -> bool {
        let space = &self.spare.space;
        let is_long = self.offset > HEADER_BYTES + space.reserve() / RESERVE_PARTS;
        is_long && end > self.current.prepared() && space.is_low()
    }

    /// Encodes a mark. After it is synced, it proves that everything before it was synced earlier.
    pub(super) fn mark(&mut self) {
        if self.offset + HEAD_BYTES as u64 > self.current.capacity {
            self.roll();
        }
        let head = Head { kind: Kind::Mark, group: 0, term: self.previous_end, index: self.oldest };
        self.push(&head, &[]);
    }

    /// Writes all encoded records and, with `sync`, makes them durable.
    pub(super) fn flush(&mut self, sync: bool) {
        let is_synced = sync && self.synced < self.offset;
        let flushed =
            if is_synced { syncs::LOG.time(|| self.try_flush(sync)) } else { self.try_flush(sync) };
        if let Err(error) = flushed {
            abort_process("writing the log", &error);
        }
        self.request_segments();
    }

    fn try_flush(&mut self, sync: bool) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.spare.space.write_log(|| {
                self.current.prepare(self.offset)?;
                self.current.write(&self.buffer, self.flushed)
            })?;
            self.buffer.clear();
            self.buffer.shrink_to(2 * self.options.batch_bytes);
            self.flushed = self.offset;
        }
        if sync && self.synced < self.flushed {
            self.current.sync()?;
            self.synced = self.flushed;
        }
        Ok(())
    }

    fn push(&mut self, head: &Head, payload: &[u8]) -> RecordLocation {
        let offset = self.offset as u32;
        let (seed, synced) = (self.current.seed, self.synced as u32);
        record::encode(&mut self.buffer, seed, offset, synced, head, payload);
        self.offset += record::size(payload.len()) as u64;
        RecordLocation { segment: self.current.sequence, offset, length: payload.len() as u32 }
    }

    /// See [`super::Wal::begin_segment`].
    pub(super) fn roll_if_wanted(&mut self) {
        if !self.table.wants_segment.swap(false, Ordering::SeqCst) {
            return;
        }
        if self.offset > HEADER_BYTES {
            self.roll();
            self.mark();
            self.flush(true);
        }
        self.table.first_kept.store(self.sequence(), Ordering::SeqCst);
    }

    fn roll(&mut self) {
        self.flush(true);
        self.previous_end = self.offset;
        self.current = match self.spare.take(self.current.sequence + 1) {
            Ok(next) => next,
            Err(error) => abort_process("creating a log segment", &error),
        };
        let current = Arc::clone(&self.current);
        locked(&self.table.segments).insert(current.sequence, current);
        self.offset = HEADER_BYTES;
        self.flushed = HEADER_BYTES;
        self.synced = HEADER_BYTES;
        self.requested = self.current.prepared();
        self.requested_next = false;
    }

    /// Requests preallocation ahead of the log. If the task queue is full, this is repeated after the next batch.
    fn request_segments(&mut self) {
        if self.spare.space.is_low() {
            return;
        }
        let (capacity, step) = (self.current.capacity, self.options.step_bytes);
        let lead = (self.offset + step / 2).min(capacity);
        if self.requested < lead {
            let upto = (lead + 1).next_multiple_of(step).min(capacity);
            if self.tasks.try_send(Task::Extend(Arc::clone(&self.current), upto)).is_ok() {
                self.requested = upto;
            }
        }
        if !self.requested_next && self.offset > capacity / 2 {
            self.requested_next = self.tasks.try_send(Task::Create(self.sequence() + 1)).is_ok();
        }
    }

    /// Removes a segment that is no longer live, and deletes its file.
    pub(super) fn remove(&self, sequence: u64) {
        let Some(segment) = locked(&self.table.segments).remove(&sequence) else { return };
        if self.tasks.try_send(Task::Remove(Arc::clone(&segment))).is_err() {
            trim::remove(&segment.path);
        }
    }
}
