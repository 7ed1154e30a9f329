//! The restart policy of the supervision tree: pauses that double, and a limit after which the node gives up.

use std::time::Duration;

/// Failures of one child that the node tolerates; after one more it gives up.
const FAILURES_MAX: u32 = 5;
/// Pause before the first restart, doubled with each failure.
const RESTART_PAUSE: Duration = Duration::from_millis(100);

/// The failures of one child of the tree.
#[derive(Debug, Default)]
pub(super) struct Failures {
    count: u32,
}

impl Failures {
    /// Counts a failure and returns the pause before the restart; `None` if the node should give up.
    pub(super) fn record(&mut self) -> Option<Duration> {
        self.count += 1;
        (self.count <= FAILURES_MAX).then(|| RESTART_PAUSE * 2u32.pow(self.count - 1))
    }

    pub(super) fn count(&self) -> u32 {
        self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_until_the_sixth_failure_gives_up() {
        let mut failures = Failures::default();
        let pauses_ms = [(); 6].map(|()| failures.record().map(|pause| pause.as_millis()));
        assert_eq!(pauses_ms, [Some(100), Some(200), Some(400), Some(800), Some(1_600), None]);
    }
}
