//! Estimates how long a model takes to score one document.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Moving average of the microseconds for which a document occupies an inference slot. When two slots record at the
/// same time, one value may be lost, which an average can tolerate.
#[derive(Debug)]
pub(crate) struct DocumentTime(AtomicU64);

impl DocumentTime {
    /// Assumed before anything was measured: a short text with the built-in model.
    const GUESS: Duration = Duration::from_micros(500);
    /// Size of a batch that weighs as much as the previous average.
    const MEMORY: f64 = 64.0;

    /// The estimate before the first measurement, plus `delay`.
    pub(crate) fn first(delay: Duration) -> Self {
        Self(AtomicU64::new((Self::GUESS + delay).as_micros() as u64))
    }

    pub(crate) fn get(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }

    pub(crate) fn record(&self, documents: usize, took: Duration) {
        if documents == 0 {
            return;
        }
        let documents = documents as f64;
        let (old, new) = (self.get().as_secs_f64(), took.as_secs_f64() / documents);
        let share = documents / (documents + Self::MEMORY);
        let mean = Duration::from_secs_f64(old + (new - old) * share);
        self.0.store(mean.as_micros() as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pace_follows_what_is_measured() {
        let pace = DocumentTime::first(Duration::from_millis(40));
        assert_eq!(pace.get(), Duration::from_micros(40_500));
        pace.record(0, Duration::from_secs(1));
        assert_eq!(pace.get(), Duration::from_micros(40_500));
        // Half of the way, with as many documents as `MEMORY`.
        pace.record(64, Duration::from_micros(64 * 500));
        assert_eq!(pace.get(), Duration::from_micros(20_500));
        for _ in 0..200 {
            pace.record(8, Duration::from_micros(8 * 2_000));
        }
        assert!(pace.get().abs_diff(Duration::from_micros(2_000)) < Duration::from_micros(5));
    }
}
