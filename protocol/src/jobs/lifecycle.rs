//! The options of a job, and its failures.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{JobDetails, Priority, TASK_ATTEMPTS_MAX};
use crate::models::ModelId;
use crate::{JobId, Time};

/// Longest description of a failure, in characters.
pub const CAUSE_CHARS_MAX: usize = 200;
/// Approximate backoff after the first failed attempt.
const BACKOFF_MS: u64 = 500;
/// Longest backoff.
const BACKOFF_MS_MAX: u64 = 60_000;

/// Why an attempt, a task or a job failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FailureCode {
    /// The worker was lost, or it stopped renewing the lease of the task.
    WorkerLost,
    /// The worker reported an error.
    TaskFailed,
    /// The deadline passed.
    DeadlineExceeded,
}

impl FailureCode {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::WorkerLost => "worker_lost",
            Self::TaskFailed => "task_failed",
            Self::DeadlineExceeded => "deadline_exceeded",
        }
    }
}

/// A failure code with a description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureCause {
    pub fault: FailureCode,
    /// At most [`CAUSE_CHARS_MAX`] characters. Contains no text of a document.
    pub detail: String,
}

impl FailureCause {
    /// A cause. A description that is too long is cut.
    #[must_use]
    pub fn new(fault: FailureCode, detail: &str) -> Self {
        Self { fault, detail: detail.chars().take(CAUSE_CHARS_MAX).collect() }
    }
}

impl std::fmt::Display for FailureCause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.fault.name(), self.detail)
    }
}

/// The last failed attempt of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttempt {
    /// Earliest time of the next lease.
    pub not_before: Time,
    pub cause: FailureCause,
}

/// Options of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSpec {
    pub priority: Priority,
    /// Earliest start.
    pub run_at: Option<Time>,
    /// Time limit in milliseconds, counted from when the job may start. After it, the job is neither run nor billed.
    pub deadline_ms: Option<u64>,
    /// Attempts of each task.
    pub attempts_max: u32,
    /// The model; `None` is the built-in one. The version is chosen for each document when it is run.
    pub model: Option<ModelId>,
}

impl Default for JobSpec {
    fn default() -> Self {
        let (priority, attempts_max) = (Priority::default(), TASK_ATTEMPTS_MAX);
        Self { priority, run_at: None, deadline_ms: None, attempts_max, model: None }
    }
}

/// Options of a job, its failures, and its links to retries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct JobLifecycle {
    pub spec: JobSpec,
    /// After this time, the job is neither run nor billed.
    pub deadline: Option<Time>,
    /// The job whose failed documents this one retries.
    pub retry_of: Option<JobId>,
    /// The job that retries the failed documents of this one.
    pub retried_as: Option<JobId>,
    /// Why the job failed, or the last failure of one of its tasks.
    pub failure: Option<FailureCause>,
    /// Failed attempts of tasks without a result, by task number: tasks in backoff, and dead letters.
    pub failed_attempts: BTreeMap<u32, FailedAttempt>,
    pub details: Option<Box<JobDetails>>,
}

impl JobLifecycle {
    /// A copy without what belongs to single tasks.
    #[must_use]
    pub(super) fn without_tasks(&self) -> Self {
        let Self { spec, deadline, retry_of, retried_as, failure, failed_attempts: _, details } =
            self;
        let details = details.as_ref().map(|details| Box::new(details.without_leases()));
        Self {
            spec: *spec,
            deadline: *deadline,
            retry_of: *retry_of,
            retried_as: *retried_as,
            failure: failure.clone(),
            failed_attempts: BTreeMap::new(),
            details,
        }
    }
}

/// Stored form of a [`JobLifecycle`]. A job without details is encoded as before protocol version 6, and if it
/// has no other options than a priority, as the priority alone, as in version 1.
#[derive(Serialize, Deserialize)]
enum Stored {
    Low,
    Normal,
    High,
    Urgent,
    Full(Box<Full>),
    Detailed(Box<Full>, Box<JobDetails>),
}

/// Stored form of a lifecycle that has more than a priority.
#[derive(Serialize, Deserialize)]
struct Full {
    spec: JobSpec,
    deadline: Option<Time>,
    retry_of: Option<JobId>,
    retried_as: Option<JobId>,
    failure: Option<FailureCause>,
    failed_attempts: BTreeMap<u32, FailedAttempt>,
}

impl From<Priority> for JobLifecycle {
    fn from(priority: Priority) -> Self {
        Self { spec: JobSpec { priority, ..JobSpec::default() }, ..Self::default() }
    }
}

impl From<Stored> for JobLifecycle {
    fn from(stored: Stored) -> Self {
        let (full, details) = match stored {
            Stored::Low => return Priority::Low.into(),
            Stored::Normal => return Priority::Normal.into(),
            Stored::High => return Priority::High.into(),
            Stored::Urgent => return Priority::Urgent.into(),
            Stored::Full(full) => (*full, None),
            Stored::Detailed(full, details) => (*full, Some(details)),
        };
        let Full { spec, deadline, retry_of, retried_as, failure, failed_attempts } = full;
        Self { spec, deadline, retry_of, retried_as, failure, failed_attempts, details }
    }
}

impl From<JobLifecycle> for Stored {
    fn from(lifecycle: JobLifecycle) -> Self {
        let priority = lifecycle.spec.priority;
        if lifecycle == JobLifecycle::from(priority) {
            return match priority {
                Priority::Low => Self::Low,
                Priority::Normal => Self::Normal,
                Priority::High => Self::High,
                Priority::Urgent => Self::Urgent,
            };
        }
        let JobLifecycle {
            spec,
            deadline,
            retry_of,
            retried_as,
            failure,
            failed_attempts,
            details,
        } = lifecycle;
        let full =
            Box::new(Full { spec, deadline, retry_of, retried_as, failure, failed_attempts });
        match details {
            Some(details) => Self::Detailed(full, details),
            None => Self::Full(full),
        }
    }
}

/// Backoff after failed attempt number `attempt`. It doubles each time and is shortened by up to half, so that tasks
/// that failed together are not retried together. Invariant: every replica computes the same value.
#[must_use]
pub fn backoff_ms(job: JobId, task: u32, attempt: u32) -> u64 {
    let doublings = attempt.saturating_sub(1).min(16);
    let most = (BACKOFF_MS << doublings).min(BACKOFF_MS_MAX);
    most - scatter(job, task, attempt) % (most / 2 + 1)
}

/// A pseudo-random number that depends only on the arguments (splitmix64).
fn scatter(job: JobId, task: u32, attempt: u32) -> u64 {
    let mut bits = (job.0 as u64) ^ (job.0 >> 64) as u64;
    bits = bits.wrapping_add(u64::from(task) << 32 | u64::from(attempt));
    bits = bits.wrapping_add(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Name, NodeId, codec};

    #[test]
    fn a_plain_life_has_the_bytes_of_its_priority() {
        for priority in [Priority::Low, Priority::Normal, Priority::High, Priority::Urgent] {
            let bytes = codec::encode(&priority).unwrap();
            assert_eq!(codec::encode(&JobLifecycle::from(priority)).unwrap(), bytes);
            assert_eq!(codec::decode::<JobLifecycle>(&bytes), Ok(JobLifecycle::from(priority)));
        }
    }

    #[test]
    fn a_full_life_is_read_as_it_was_written() {
        let cause = FailureCause::new(FailureCode::WorkerLost, &"n2 is gone ".repeat(100));
        assert_eq!(cause.detail.chars().count(), CAUSE_CHARS_MAX);
        let spec = JobSpec { run_at: Some(Time(7)), deadline_ms: Some(9), ..JobSpec::default() };
        let attempt = FailedAttempt { not_before: Time(3), cause: cause.clone() };
        let lifecycle = JobLifecycle {
            spec,
            deadline: Some(Time(16)),
            retry_of: Some(JobId(1)),
            retried_as: None,
            failure: Some(cause),
            failed_attempts: [(2, attempt)].into(),
            details: None,
        };
        let bytes = codec::encode(&lifecycle).unwrap();
        assert_eq!(codec::decode::<JobLifecycle>(&bytes).as_ref(), Ok(&lifecycle));
        let mut details = JobDetails::new(Default::default(), 3);
        details.profile.name = Name::parse("May").ok();
        details.record_lease(2, NodeId(1), None);
        for lifecycle in [lifecycle, Priority::Low.into()] {
            let detailed = JobLifecycle { details: Some(Box::new(details.clone())), ..lifecycle };
            let bytes = codec::encode(&detailed).unwrap();
            assert_eq!(codec::decode::<JobLifecycle>(&bytes), Ok(detailed));
        }
    }

    #[test]
    fn backoff_doubles_up_to_a_bound_and_is_scattered() {
        let waits = |attempt| {
            let waits: Vec<u64> = (0..200).map(|job| backoff_ms(JobId(job), 0, attempt)).collect();
            (*waits.iter().min().unwrap(), *waits.iter().max().unwrap())
        };
        for (attempt, most) in [(1, 500), (2, 1_000), (5, 8_000), (8, 60_000), (30, 60_000)] {
            let (least, longest) = waits(attempt);
            assert!(least >= most / 2 && least < most * 6 / 10, "{attempt}: {least}");
            assert!(longest <= most && longest > most * 9 / 10, "{attempt}: {longest}");
        }
        assert_eq!(backoff_ms(JobId(5), 1, 3), backoff_ms(JobId(5), 1, 3));
    }
}
