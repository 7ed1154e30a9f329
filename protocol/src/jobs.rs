//! Jobs and their tasks. Documents of a job are split into tasks, which nodes lease. Invariant: exactly one
//! result of each task takes effect.

use serde::{Deserialize, Serialize};

use crate::limits::BillingContext;
use crate::{JobId, NodeId, TenantId, Time};

mod blob;
mod details;
mod events;
mod kind;
mod lifecycle;

pub use blob::Blob;
pub use details::{JobDetails, JobProfile, TaskLeases};
pub use events::{EVENT_PAGE_MAX, Event, EventPage, Kind, PAUSE_EVENTS_MAX};
pub use kind::{JobType, Work};
pub use lifecycle::{
    CAUSE_CHARS_MAX, FailedAttempt, FailureCause, FailureCode, JobLifecycle, JobSpec, backoff_ms,
};

/// Most documents in one task.
pub const TASK_DOCUMENTS_MAX: u32 = 256;
/// Most documents in one job, in every plan.
pub const JOB_DOCUMENTS_MAX: u32 = 10_000;
/// Attempts of a task, unless the job sets fewer. After the last failed attempt, the job fails.
pub const TASK_ATTEMPTS_MAX: u32 = 10;

/// How urgent a job is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Priority {
    Low,
    #[default]
    Normal,
    High,
    Urgent,
}

impl Priority {
    /// The surcharge that a plan may have for it.
    #[must_use]
    pub fn urgency(self) -> crate::prices::Urgency {
        match self {
            Self::Low | Self::Normal => crate::prices::Urgency::Normal,
            Self::High => crate::prices::Urgency::High,
            Self::Urgent => crate::prices::Urgency::Urgent,
        }
    }

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Low => "low",
            Self::Normal => "normal",
            Self::High => "high",
            Self::Urgent => "urgent",
        }
    }

    /// The priority of a name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        [Self::Low, Self::Normal, Self::High, Self::Urgent]
            .into_iter()
            .find(|priority| priority.name() == name)
    }
}

/// Status of a job. The last three are final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Status {
    Queued,
    Running,
    Completed,
    /// At least one task is a dead letter and gets no result.
    Failed,
    /// No new tasks are leased until the job is resumed. Running tasks finish.
    Paused,
    Cancelled,
}

impl Status {
    /// Every status.
    pub const ALL: [Self; 6] =
        [Self::Queued, Self::Running, Self::Paused, Self::Completed, Self::Failed, Self::Cancelled];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Paused => "paused",
            Self::Cancelled => "cancelled",
        }
    }

    /// Whether the status is final.
    #[must_use]
    pub fn is_terminal(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Cancelled)
    }
}

/// Number of documents by status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub total: u32,
    pub done: u32,
    pub failed: u32,
    pub cached: u32,
}

/// A task of a submitted job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskSpec {
    /// Blob with the documents.
    pub input: Blob,
    pub documents: u32,
}

/// One incarnation of a node: the holder of task leases, quota batches and concurrency slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeInstance {
    pub node: NodeId,
    pub incarnation: u64,
}

impl NodeInstance {
    /// Sorts before every other value.
    pub const LEAST: Self = Self { node: NodeId(0), incarnation: 0 };
}

/// Result of a task: a blob with the records of its documents, and their counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskResult {
    /// Blob with one record per document, in order.
    pub output: Blob,
    pub done: u32,
    pub failed: u32,
    pub cached: u32,
    /// Number of words in the scored documents.
    pub tokens: u64,
}

impl TaskResult {
    /// A result without documents. `output` is a placeholder until the results are stored.
    #[must_use]
    pub fn none(output: Blob) -> Self {
        Self { output, done: 0, failed: 0, cached: 0, tokens: 0 }
    }
}

/// Status of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskState {
    Queued,
    Leased(NodeInstance),
    Done(TaskResult),
    /// Dead letter: all attempts failed, or the deadline passed.
    Failed,
}

/// The stored state of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub input: Blob,
    pub documents: u32,
    /// Number of leases so far. A result must carry the number of the newest one.
    pub attempt: u32,
    pub state: TaskState,
}

/// The stored state of a job. Its size grows with the tasks, not with the documents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub id: JobId,
    pub lifecycle: JobLifecycle,
    pub status: Status,
    /// Price of a document when the job was submitted, in millionths of a dollar.
    pub price_micros: u64,
    /// Price of a document that the result cache answers.
    pub cached_price_micros: u64,
    /// Whether a tenant's API key submitted the job. Jobs of operators are not metered.
    pub metered: bool,
    pub created_at: Time,
    pub updated_at: Time,
    pub counts: Counts,
    pub tasks: Vec<Task>,
    /// Events for clients that follow the job. The first has number 1.
    pub events: Vec<Event>,
}

impl Job {
    /// Share of documents that are done or failed, 0..=1.
    #[must_use]
    pub fn progress(&self) -> f64 {
        // The total of a crawl grows until its end, and progress must never fall.
        if self.lifecycle.profile().kind == JobType::Crawl && !self.status.is_terminal() {
            return 0.0;
        }
        match self.counts.total {
            0 => 1.0,
            total => f64::from(self.counts.done + self.counts.failed) / f64::from(total),
        }
    }

    /// The blobs with its documents and results.
    pub fn blobs(&self) -> impl Iterator<Item = Blob> {
        self.tasks.iter().flat_map(|task| {
            let output = match task.state {
                TaskState::Done(result) => Some(result.output),
                TaskState::Queued | TaskState::Leased(_) | TaskState::Failed => None,
            };
            std::iter::once(task.input).chain(output)
        })
    }

    /// Priority of the job.
    #[must_use]
    pub fn priority(&self) -> Priority {
        self.lifecycle.spec.priority
    }

    /// Earliest time at which the job could run.
    #[must_use]
    pub fn ready_at(&self) -> Time {
        self.lifecycle.spec.run_at.map_or(self.created_at, |run_at| run_at.max(self.created_at))
    }

    /// A copy without tasks and events, for lists and responses.
    #[must_use]
    pub fn without_tasks(&self) -> Self {
        Self {
            id: self.id,
            lifecycle: self.lifecycle.without_tasks(),
            status: self.status,
            price_micros: self.price_micros,
            cached_price_micros: self.cached_price_micros,
            metered: self.metered,
            created_at: self.created_at,
            updated_at: self.updated_at,
            counts: self.counts,
            tasks: Vec::new(),
            events: Vec::new(),
        }
    }
}

/// A command for jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Submits a job. Its inputs are already stored as blobs on a quorum of the shard's replicas.
    Submit {
        id: JobId,
        priority: Priority,
        tasks: Vec<TaskSpec>,
        billing: BillingContext,
    },
    /// Leases a task to a worker. The attempt number increases by 1, which invalidates an earlier lease.
    Lease {
        job: JobId,
        task: u32,
        worker: NodeInstance,
    },
    /// Stores the result of an attempt. Rejected unless the attempt is the newest.
    Complete {
        job: JobId,
        task: u32,
        attempt: u32,
        result: TaskResult,
    },
    /// Like [`Command::Submit`], with all options of a job.
    Enqueue {
        id: JobId,
        spec: JobSpec,
        tasks: Vec<TaskSpec>,
        billing: BillingContext,
    },
    /// Reports a failed attempt. The task is retried after a backoff, or it becomes a dead letter.
    Fail {
        job: JobId,
        task: u32,
        attempt: u32,
        cause: FailureCause,
    },
    /// Ends a job whose deadline has passed. Tasks without a result become dead letters.
    Expire {
        job: JobId,
    },
    /// Cancels the job. Documents without a result get none and are not billed.
    Cancel {
        job: JobId,
    },
    Pause {
        job: JobId,
    },
    Resume {
        job: JobId,
    },
    /// Submits the failed documents of a job as a new job. Their units were spent by the first submission.
    Retry {
        job: JobId,
        retry: RetrySpec,
        billing: BillingContext,
    },
    /// Like [`Command::Enqueue`], for a job with [`JobDetails`].
    EnqueueWithDetails {
        id: JobId,
        profile: JobProfile,
        spec: JobSpec,
        tasks: Vec<TaskSpec>,
        billing: BillingContext,
    },
    /// Like [`Command::Complete`], and adds a task to the job. Its input is already stored on a quorum.
    Continue {
        job: JobId,
        task: u32,
        attempt: u32,
        result: TaskResult,
        next: TaskSpec,
    },
    /// Deletes a job that has ended, with its documents and results.
    Delete {
        job: JobId,
    },
    /// Drops the documents of a job that has ended. Its status and its counts stay.
    Erase {
        job: JobId,
        /// A stored blob without documents that replaces each input. Without one, the results are dropped too.
        placeholder: Option<Blob>,
    },
}

/// A new job for the failed documents of an earlier one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetrySpec {
    /// Id of the new job.
    pub id: JobId,
    /// Tasks with the documents that have no result. Their blobs are already on a quorum.
    pub tasks: Vec<TaskSpec>,
}

/// A leased task, with everything that a worker needs to run it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub tenant: TenantId,
    pub job: JobId,
    pub task: u32,
    pub attempt: u32,
    pub input: Blob,
    pub documents: u32,
    /// Whether the tenant shares results in the result cache with other tenants.
    pub shares_cache: bool,
    pub work: Work,
}
