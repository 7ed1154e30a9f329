//! Determines how long before the end of a task the next one is fetched. A task that is fetched early waits here,
//! although an idle node could run it, or another tenant could be next. A task that comes too late leaves a slot
//! idle. So the time is twice what a fetch takes on this node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Shortest time, however fast owners answer: nodes cannot tell shorter times apart.
const LEAST: Duration = Duration::from_millis(50);
/// Longest time, however slowly owners answer.
const MOST: Duration = Duration::from_millis(400);
/// A decrease counts by one part in this many; an increase counts at once.
const FALL: u64 = 8;

/// Recent times to fetch a task, in microseconds.
#[derive(Debug, Default)]
pub(super) struct PrefetchTime {
    asking_us: AtomicU64,
    reading_us: AtomicU64,
}

impl PrefetchTime {
    /// Records how long an owner took to lease tasks.
    pub(super) fn record_poll(&self, took: Duration) {
        record(&self.asking_us, took);
    }

    /// Records how long the documents of a task took to arrive.
    pub(super) fn read(&self, took: Duration) {
        record(&self.reading_us, took);
    }

    /// A task that is done sooner than this makes room for the next one.
    pub(super) fn time(&self) -> Duration {
        let [asking, reading] =
            [&self.asking_us, &self.reading_us].map(|us| us.load(Ordering::Relaxed));
        (Duration::from_micros(asking + reading) * 2).clamp(LEAST, MOST)
    }
}

/// Updates an estimate of a duration: it rises at once and falls gradually. A concurrent update may be lost; the next
/// one corrects that.
fn record(seen: &AtomicU64, took: Duration) {
    let took = took.min(MOST).as_micros() as u64;
    let before = seen.load(Ordering::Relaxed);
    let now = if took >= before { took } else { before - (before - took).div_ceil(FALL) };
    seen.store(now, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_rises_at_once_and_falls_slowly_within_bounds() {
        let (lead, ms) = (PrefetchTime::default(), Duration::from_millis);
        assert_eq!(lead.time(), LEAST);
        lead.record_poll(ms(10));
        lead.read(ms(40));
        assert_eq!(lead.time(), ms(100));
        lead.read(ms(8));
        assert_eq!(lead.time(), ms(92));
        (0..99).for_each(|_| lead.read(Duration::ZERO));
        assert_eq!(lead.time(), LEAST);
        lead.record_poll(Duration::from_secs(9));
        assert_eq!(lead.time(), MOST);
    }
}
