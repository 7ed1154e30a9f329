//! Detects steal time: a hypervisor may take a processor away for milliseconds without an entry in `/proc/stat`, and
//! then requests wait for no measured process. So one thread per processor, with real-time priority, sleeps for a
//! millisecond at a time. If it wakes late, the processor was taken away, and requests of that time are not counted.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rustix::thread::{ClockId, CpuSet, Timespec, clock_nanosleep_relative};

use crate::{cpu_partition, priority};

const SLEEP: Duration = Duration::from_millis(1);
/// Longest sleep on a processor that was not taken away. The kernel may also delay the thread while it moves packets
/// between servers; that is no steal time.
const IN_TIME: Duration = Duration::from_micros(1_500);

/// Watches until the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct StealMonitor {
    known: Arc<Mutex<Known>>,
}

/// The observations of the monitoring threads so far.
#[derive(Debug, Default)]
struct Known {
    gaps: Gaps,
    /// Time at which the thread of each processor woke last.
    woke: BTreeMap<usize, Instant>,
}

/// Periods of steal time, each with the time to catch up with the delayed requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct Gaps(Vec<(Instant, Instant)>);

impl Gaps {
    /// Records steal time if the sleep between these moments was too long.
    fn note(&mut self, began: Instant, woke: Instant) {
        let slept = woke - began;
        if slept > IN_TIME {
            // At half load, the requests of a period take as long again, or somewhat longer.
            self.0.push((began, woke + (slept - SLEEP) * 2));
        }
    }

    /// Whether steal time overlaps with this period.
    pub(crate) fn touch(&self, from: Instant, until: Instant) -> bool {
        self.0.iter().any(|(began, over)| *began <= until && from <= *over)
    }
}

impl StealMonitor {
    pub(crate) fn watch(all: &CpuSet) -> Result<StealMonitor> {
        let known = Arc::default();
        for processor in cpu_partition::processors(all) {
            let known = Arc::downgrade(&known);
            let thread = std::thread::Builder::new().name("withheld".to_owned());
            thread.spawn(move || watch(processor, &known)).context("no thread")?;
        }
        Ok(StealMonitor { known })
    }

    /// All steal time that has begun until now. Blocks until the thread of every processor has woken since.
    pub(crate) fn gaps(&self) -> Gaps {
        let asked = Instant::now();
        loop {
            let known = locked(&self.known);
            if known.woke.values().all(|woke| *woke >= asked) {
                return known.gaps.clone();
            }
            drop(known);
            sleep();
        }
    }
}

/// Watches one processor until the monitor is dropped.
fn watch(processor: usize, known: &Weak<Mutex<Known>>) {
    if !cpu_partition::stay_at(processor) || !priority::use_realtime_priority() {
        // Without the priority, time for other threads would count as steal time.
        return;
    }
    while let Some(known) = known.upgrade() {
        let began = Instant::now();
        sleep();
        let woke = Instant::now();
        let mut known = locked(&known);
        known.gaps.note(began, woke);
        known.woke.insert(processor, woke);
    }
}

fn locked(known: &Mutex<Known>) -> MutexGuard<'_, Known> {
    known.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sleeps for [`SLEEP`]. A signal may end it early, which does not count as late.
fn sleep() {
    let time = Timespec { tv_sec: 0, tv_nsec: i64::from(SLEEP.subsec_nanos()) };
    let _ = clock_nanosleep_relative(ClockId::Monotonic, &time);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_waited_in_a_gap_or_right_after_it_is_found() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut gaps = Gaps::default();
        gaps.note(at(10), at(11));
        assert!(!gaps.touch(at(0), at(100)), "woken in time");
        // Four milliseconds late, and twice as long to catch up.
        gaps.note(at(10), at(15));
        for (from, until, touched) in
            [(0, 9, false), (5, 10, true), (23, 24, true), (24, 30, false)]
        {
            assert_eq!(gaps.touch(at(from), at(until)), touched, "{from} to {until}");
        }
    }
}
