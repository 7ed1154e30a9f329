//! The time limit of a search. It counts CPU time, so a busy node refuses no search that an idle one answers.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

const SEARCH_MAX: Duration = Duration::from_secs(5);

/// The CPU time that a request has left. Its steps may run on different threads.
#[derive(Clone, Copy, Debug)]
pub struct CpuTime(Duration);

impl CpuTime {
    pub const OF_SEARCH: Self = Self(SEARCH_MAX);

    /// Runs a step on this thread, and deducts its time. The step can ask whether the time is up.
    pub fn spend<T>(&mut self, step: impl FnOnce(&dyn Fn() -> bool) -> T) -> T {
        let end = thread_time() + self.0;
        let outcome = step(&|| thread_time() >= end);
        self.0 = end.saturating_sub(thread_time());
        outcome
    }
}

pub(crate) fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test is about time without computing")]
    fn computing_spends_the_time_of_all_later_steps_and_waiting_does_not() {
        let mut time = CpuTime(Duration::from_millis(20));
        time.spend(|_| std::thread::sleep(Duration::from_millis(40)));
        assert!(!time.spend(|is_late| is_late()));
        time.spend(|is_late| while !is_late() {});
        assert!(time.spend(|is_late| is_late()));
    }
}
