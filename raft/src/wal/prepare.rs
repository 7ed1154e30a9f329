//! The preallocation thread: it allocates disk space ahead of the log and deletes old segments, so that the
//! commit thread does not have to.
//!
//! Invariant: if this thread is late, the commit thread does the work itself through the same functions, so a
//! delay costs only speed. A failed write or sync ends the process here as it does there, unless the disk is
//! full.

use std::{
    io,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError},
    },
};

use super::{
    Options, abort_process, locked,
    segment::Segment,
    trim::{self, Trimmer},
};
use crate::space::{Space, is_out_of_space};

/// Most queued tasks; beyond it the commit thread does the work itself.
pub(super) const TASKS_MAX: usize = 64;

#[derive(Debug)]
pub(super) enum Task {
    /// Preallocate the segment up to this offset.
    Extend(Arc<Segment>, u64),
    /// Create the segment with this sequence number and preallocate it completely.
    Create(u64),
    /// Delete the segment, which is no longer part of the log.
    Remove(Arc<Segment>),
}

/// Creates segments, the next one ahead of time.
#[derive(Debug)]
pub(super) struct SegmentAllocator {
    dir: PathBuf,
    options: Options,
    pub(super) space: Space,
    slot: Mutex<Slot>,
    closing: AtomicBool,
}

/// Holds the preallocated segment that the log uses next.
#[derive(Debug)]
struct Slot {
    spare: Option<Arc<Segment>>,
    /// Highest sequence number that was created, so that a late task does not create it again.
    created: u64,
}

impl SegmentAllocator {
    pub(super) fn new(
        dir: PathBuf,
        options: Options,
        space: Space,
        spare: Option<Arc<Segment>>,
        created: u64,
    ) -> Self {
        let slot = Mutex::new(Slot { spare, created });
        Self { dir, options, space, slot, closing: AtomicBool::new(false) }
    }

    /// The segment with this sequence number; created now if it does not exist yet.
    pub(super) fn take(&self, sequence: u64) -> io::Result<Arc<Segment>> {
        let mut slot = locked(&self.slot);
        match slot.spare.take() {
            Some(spare) if spare.sequence == sequence => Ok(spare),
            _ => self.space.write_log(|| self.create(&mut slot, sequence)),
        }
    }

    /// Stops preallocation; segments are still deleted.
    pub(super) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    // Only the first bytes are preallocated while the lock is held, so that a waiting commit thread gets its
    // segment quickly.
    fn create(&self, slot: &mut Slot, sequence: u64) -> io::Result<Arc<Segment>> {
        let first = self.options.first_bytes;
        let segment = Segment::create(&self.dir, sequence, self.options.segment_bytes, first)?;
        slot.created = sequence;
        Ok(Arc::new(segment))
    }

    fn make(&self, sequence: u64) -> io::Result<()> {
        let mut slot = locked(&self.slot);
        if slot.created >= sequence {
            return Ok(());
        }
        let segment = self.create(&mut slot, sequence)?;
        slot.spare = Some(Arc::clone(&segment));
        drop(slot);
        self.extend(&segment, segment.capacity)
    }

    fn extend(&self, segment: &Segment, upto: u64) -> io::Result<()> {
        // In small parts, because syncs of the log wait for each of them on the disk.
        let part = (self.options.step_bytes / 4).max(1);
        let is_wanted = || !self.closing.load(Ordering::Relaxed) && !self.space.is_low();
        while segment.prepared() < upto && is_wanted() {
            segment.prepare(upto.min(segment.prepared() + part))?;
        }
        Ok(())
    }
}

/// Runs the thread until the commit thread has ended.
pub(super) fn run(spare: &SegmentAllocator, tasks: &Receiver<Task>) {
    let mut trimmer = Trimmer::default();
    loop {
        let task = match trimmer.is_idle() {
            true => tasks.recv().map_err(|_| RecvTimeoutError::Disconnected),
            false => tasks.recv_timeout(trim::PAUSE),
        };
        let mut done = Ok(());
        match task {
            Ok(Task::Extend(segment, upto)) => done = spare.extend(&segment, upto),
            Ok(Task::Create(_)) if spare.closing.load(Ordering::Relaxed) => {}
            Ok(Task::Create(sequence)) => done = spare.make(sequence),
            Ok(Task::Remove(segment)) => trimmer.add(segment),
            Err(RecvTimeoutError::Timeout) => trimmer.step(),
            Err(RecvTimeoutError::Disconnected) => return,
        }
        // Without space the commit thread does the work when it must, and waits.
        if let Some(error) = done.err().filter(|error| !is_out_of_space(error)) {
            abort_process("preparing a segment", &error);
        }
    }
}
