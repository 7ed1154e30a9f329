//! Timers: actions of a tenant that are due at a later time. The owner of the shard proposes each firing, and the
//! entry that performs the action also removes the timer, so it has one effect whichever owners propose it.

use serde::{Deserialize, Serialize};

use crate::id::MessageId;
use crate::records::{RecordId, Transaction};
use crate::{JobId, Time};

/// Identifies a timer of a tenant. Setting a timer replaces the one with the same id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TimerId {
    TrialEnd,
    Retention,
    Purge,
    /// This timer has no row of its own: it exists as long as the job is open.
    JobDeadline(JobId),
    Record(RecordId),
    DeadLetter(MessageId),
    CountStored,
    Billing,
    Feed,
}

/// An action and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timer {
    /// In shard time.
    pub due: Time,
    pub action: Action,
}

/// The action of a timer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Writes the end of the trial to the audit. Keys are refused from the end on, also before this has happened.
    EndTrial,
    /// Deletes finished jobs that are older than the tenant's `retention_days`, beginning after this job.
    DeleteOldJobs { after: Option<JobId> },
    /// Deletes more rows of a deleted tenant.
    Purge,
    /// A refused transaction is not tried again.
    Transact(Box<Transaction>),
    /// Also removes a delivery from the history of its webhook.
    DropDeadLetter(MessageId),
    /// The state machine cannot do this work. The timer stays due until the owner has done it and replaces the record.
    Wake(Queue),
    /// Counts the stored bytes of more records and jobs, after the tenant has got a limit on them.
    CountStored,
    /// Drops audit records that are older than so many days, and sets itself again.
    DropOldAudit { days: u32 },
    /// Brings the tenant's account up to its day, and sets itself again.
    EndDay,
    /// Drops events that are older than their retention, and sets itself again while the feed has any.
    DropOldEvents,
}

/// A queue of [`Action::Wake`] timers. Slow work in one queue delays no other timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Queue {
    Schedules,
    Watches,
    Erasures,
    Rotations,
    MeterExports,
    Runs,
    Ocr,
    Journal,
    Sources,
    Customers,
}

impl Queue {
    /// The due time of timers that wait until their tenant may work again. It is never reached.
    pub const RESTING: Time = Time(1 << 55);

    /// Each queue has a range of its own in the index of due times, beyond every real time.
    #[must_use]
    pub fn position(self, due: Time) -> Time {
        Time(((self as u64 + 1) << 56) + due.0)
    }
}

impl Timer {
    /// The place of the timer in the index of due times.
    #[must_use]
    pub fn position(&self) -> Time {
        if let Action::Wake(queue) = self.action { queue.position(self.due) } else { self.due }
    }
}
