//! Times the synced writes of this node, so that it knows when its disk is slow or does not answer.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The median of so few syncs follows a disk within seconds, and ignores one or two slow ones.
const SAMPLES: usize = 5;
/// An idle node knows nothing about its disk after this time.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(60);

/// The writes of the log.
pub static LOG: Writes = Writes::new();
/// The writes of blobs. Their sizes differ too much for a comparison with other nodes.
pub static BLOBS: Writes = Writes::new();

/// The synced writes of one thread.
#[derive(Debug)]
pub struct Writes(Mutex<State>);

#[derive(Debug)]
struct State {
    running_since: Option<Instant>,
    /// The end and the duration of the last writes.
    recent: VecDeque<(Instant, Duration)>,
}

impl Writes {
    const fn new() -> Self {
        Self(Mutex::new(State { running_since: None, recent: VecDeque::new() }))
    }

    /// Runs a write with its sync.
    pub fn time<T>(&self, write: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.state().running_since = Some(began);
        let written = write();
        let ended = Instant::now();
        let mut state = self.state();
        state.running_since = None;
        if state.recent.len() == SAMPLES {
            state.recent.pop_front();
        }
        state.recent.push_back((ended, ended - began));
        written
    }

    /// How long the write that runs now has taken.
    #[must_use]
    pub fn running(&self) -> Duration {
        self.state().running_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// The median duration of the last writes, unless there were few recently.
    #[must_use]
    pub fn median(&self) -> Option<Duration> {
        let state = self.state();
        let fresh = state.recent.iter().filter(|(ended, _)| ended.elapsed() < SAMPLE_AGE_MAX);
        let mut took: Vec<Duration> = fresh.map(|&(_, took)| took).collect();
        took.sort_unstable();
        (took.len() > SAMPLES / 2).then(|| took[(took.len() - 1) / 2])
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
