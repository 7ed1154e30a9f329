//! The commit thread, the only one that writes records.
//!
//! Invariants: submissions are written, applied to the record indexes and completed in the order in which they
//! were accepted. A completion runs after the sync of its records, unless all of them are lazy. There is no
//! delay to collect records: while one batch is synced, the next one collects in the queue.

use std::sync::{
    Arc,
    mpsc::{Receiver, RecvTimeoutError},
};

use tokio::sync::Semaphore;

use super::{
    Done, Group, locked,
    record::Record,
    record_index::{RecordLocation, Usage},
    tail::Tail,
};

/// Records of one group that were submitted together.
pub(super) struct Submission {
    pub(super) group: Arc<Group>,
    pub(super) records: Vec<Record>,
    pub(super) bytes: usize,
    /// Size in the queue, returned when the records are written.
    pub(super) permits: u32,
    pub(super) done: Done,
}

/// State of the commit thread.
pub(super) struct Committer {
    pub(super) tail: Tail,
    pub(super) usage: Usage,
    pub(super) queue: Receiver<Submission>,
    pub(super) queue_permits: Arc<Semaphore>,
    /// Whether a mark after the last batch proves that it is complete.
    pub(super) marked: bool,
    /// Set when a live record cannot be read; then its segment and all later ones are kept.
    pub(super) stuck: bool,
    pub(super) batch: Vec<Submission>,
    pub(super) locations: Vec<RecordLocation>,
}

impl Committer {
    /// Runs until the last handle is dropped.
    pub(super) fn run(&mut self) {
        while let Some(first) = self.next() {
            self.gather(first);
            self.commit();
            self.tail.roll_if_wanted();
            self.reclaim();
        }
        self.tail.flush(true);
        self.tail.spare.close();
    }

    fn next(&mut self) -> Option<Submission> {
        if !self.marked {
            match self.queue.recv_timeout(self.tail.options.idle) {
                Ok(submission) => return Some(submission),
                Err(RecvTimeoutError::Disconnected) => return None,
                Err(RecvTimeoutError::Timeout) => {}
            }
            self.tail.mark();
            self.tail.flush(true);
            self.marked = true;
        }
        self.queue.recv().ok()
    }

    fn gather(&mut self, first: Submission) {
        let mut bytes = first.bytes;
        self.batch.push(first);
        while bytes < self.tail.options.batch_bytes {
            let Ok(submission) = self.queue.try_recv() else { return };
            bytes += submission.bytes;
            self.batch.push(submission);
        }
    }

    fn commit(&mut self) {
        self.marked = false;
        let mut sync = false;
        for submission in &self.batch {
            for record in &submission.records {
                sync |= !record.is_lazy();
                let head = record.head(submission.group.id);
                self.locations.push(self.tail.put(&head, record.payload()));
            }
        }
        self.tail.flush(sync);
        self.apply();
        for submission in self.batch.drain(..) {
            self.queue_permits.add_permits(submission.permits as usize);
            (submission.done)();
        }
    }

    fn apply(&mut self) {
        let mut locations = self.locations.drain(..);
        for submission in &self.batch {
            let mut state = locked(&submission.group.state);
            for (record, location) in submission.records.iter().zip(&mut locations) {
                let head = record.head(submission.group.id);
                state.index.apply(&head, record.payload(), location, &mut self.usage);
            }
            state.view.wrote(submission.records.len(), self.tail.options.cache_bytes);
        }
    }
}
