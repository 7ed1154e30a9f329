//! Sizes the tasks of a job: by their number of documents, and by the time that their tokens take.

use std::time::Duration;

use protocol::jobs::{self, Priority};

use super::TASK_TIME_LEAST;

/// Maximum time per task: when a job ends, other slots are idle for half of this on average.
pub(crate) const TASK_TIME: Duration = Duration::from_millis(500);
/// A large job of slow documents gets longer tasks rather than more than this, because the state lists them all.
const TIMED_TASKS_MAX: usize = 1_250;

/// Whether a task is full that has so many documents and would take so long with the next one. `total` counts the
/// documents of its job.
#[must_use]
pub fn is_too_long(documents: usize, time: Duration, total: usize) -> bool {
    time > TASK_TIME && documents >= total.div_ceil(TIMED_TASKS_MAX).max(1)
}

/// Number of documents per task. A job gets several tasks per node, no tasks of only a few documents, and no long
/// task that delays its end. `pace` is the time that one document takes; zero if unknown.
#[must_use]
pub fn task_documents(documents: usize, priority: Priority, pace: Duration) -> usize {
    /// Tasks that a medium-sized job is divided into.
    const TASKS_WANTED: usize = 16;
    /// Minimum documents per task: below it, a lease costs more than the distribution gains.
    const DOCUMENTS_MIN: usize = 16;
    /// Minimum for slow documents: a lease costs little compared with their run time.
    const SLOW_DOCUMENTS_MIN: usize = 8;
    let wanted = match priority {
        Priority::Low => TASKS_WANTED / 2,
        Priority::Normal | Priority::High | Priority::Urgent => TASKS_WANTED,
    };
    let most = jobs::TASK_DOCUMENTS_MAX as usize;
    // With an unknown pace, only `DOCUMENTS_MIN` is the minimum: the documents may be slow.
    let within =
        |time: Duration| time.as_micros().checked_div(pace.as_micros()).unwrap_or(0) as usize;
    let least = within(TASK_TIME_LEAST).clamp(DOCUMENTS_MIN, most);
    let timely = if pace.is_zero() { most } else { within(TASK_TIME) };
    let timely = timely.clamp(SLOW_DOCUMENTS_MIN, most);
    documents.div_ceil(wanted).clamp(least, most).min(timely)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_task_is_cut_unless_its_job_would_have_too_many() {
        let second = Duration::from_secs(1);
        assert!(is_too_long(1, second, 90) && !is_too_long(0, second, 90));
        assert!(!is_too_long(89, TASK_TIME, 90));
        assert!(!is_too_long(7, second, 10_000) && is_too_long(8, second, 10_000));
    }

    #[test]
    fn a_job_has_tasks_for_many_and_none_that_lasts_long() {
        let size = |documents, ms: u64| {
            task_documents(documents, Priority::Normal, Duration::from_micros(ms * 1000))
        };
        assert_eq!((size(10, 1), size(1_000, 1), size(10_000, 1)), (50, 63, 256));
        assert_eq!((size(1_000, 4), size(1_000, 20), size(1_000, 500)), (63, 25, 8));
        assert_eq!((size(1_000, 0), size(0, 20)), (63, 16));
        assert_eq!(task_documents(1_000, Priority::Low, Duration::ZERO), 125);
        let quick =
            |documents, us| task_documents(documents, Priority::Normal, Duration::from_micros(us));
        assert_eq!((quick(1_000, 200), quick(1_000, 100), quick(1_000, 5)), (250, 256, 256));
    }
}
