//! Measures the resources of this node in the background, so that requests read no files and all of them see the CPU
//! over the same time.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::machine::{self, CpuTime, Fill, Machine};

/// Time between the first two measurements, after which the use of the CPU is known.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_secs(10);
/// Readings of the CPU that are kept. They span a minute, so that a burst does not ask for nodes.
const READINGS_MAX: usize = 7;

/// The latest measurement of this node. Measuring ends when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Monitor(watch::Receiver<Resources>);

/// One measurement.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Resources {
    pub(super) cpu: Option<Cores>,
    pub(super) memory: Option<Fill>,
    pub(super) disk: Option<Fill>,
}

/// The mean use of the CPU.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Cores {
    pub(super) used: f64,
    pub(super) total: f64,
}

impl Monitor {
    /// Starts to measure the node with this data directory.
    #[must_use]
    pub fn start(data: &Path) -> Self {
        let (sender, receiver) = watch::channel(Resources::default());
        tokio::spawn(measure(data.to_owned(), sender));
        Self(receiver)
    }

    pub(super) fn latest(&self) -> Resources {
        *self.0.borrow()
    }
}

async fn measure(data: PathBuf, sender: watch::Sender<Resources>) {
    let mut readings = CpuReadings::default();
    let mut pause = FIRST_PAUSE;
    loop {
        let data = data.clone();
        let read = tokio::task::spawn_blocking(move || {
            let machine = Machine::default();
            (Instant::now(), machine.cpu(), machine.memory(), machine::disk(&data))
        });
        let Ok((at, time, memory, disk)) = read.await else { return };
        let cpu = time.and_then(|time| readings.add(at, time));
        if sender.send(Resources { cpu, memory, disk }).is_err() {
            return;
        }
        tokio::time::sleep(pause).await;
        pause = PAUSE;
    }
}

/// The latest readings of one counter, oldest first.
#[derive(Default)]
struct CpuReadings(VecDeque<(Instant, CpuTime)>);

impl CpuReadings {
    /// Adds a reading, and returns the mean since the oldest one.
    fn add(&mut self, at: Instant, time: CpuTime) -> Option<Cores> {
        // After a change of the limits, the counter may be that of another group.
        self.0.retain(|(_, old)| old.cores == time.cores && old.busy_s <= time.busy_s);
        if self.0.len() == READINGS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((at, time));
        let (since, oldest) = self.0.front().filter(|(since, _)| *since < at)?;
        let used = (time.busy_s - oldest.busy_s) / at.duration_since(*since).as_secs_f64();
        // The kernel counts in ticks, so a short time may seem more than full.
        Some(Cores { used: used.min(time.cores), total: time.cores })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mean_covers_a_minute_and_starts_again_with_another_limit() {
        let start = Instant::now();
        let mut readings = CpuReadings::default();
        let mut used = |at_s, busy_s, cores| {
            let mean = readings.add(start + Duration::from_secs(at_s), CpuTime { busy_s, cores });
            mean.map(|mean| mean.used)
        };
        assert_eq!(used(0, 100.0, 2.0), None);
        assert_eq!(used(10, 115.0, 2.0), Some(1.5));
        for at_s in [20, 30, 40, 50] {
            used(at_s, 115.0, 2.0);
        }
        assert_eq!(used(60, 115.0, 2.0), Some(0.25));
        assert_eq!(used(70, 115.0, 2.0), Some(0.0), "the burst is over a minute ago");
        assert_eq!(used(80, 500.0, 1.0), None);
        assert_eq!(used(90, 511.0, 1.0), Some(1.0));
    }
}
