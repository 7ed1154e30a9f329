//! CPU time of processes from `/proc/<pid>/stat`: user and system time, including waited-for children. Also their
//! context switches.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::table::line;

/// Milliseconds per tick in `/proc`. `USER_HZ` is part of the kernel's ABI: 100 on x86 and ARM.
const TICK_MS: f64 = 10.0;
/// Time for which idle processes are watched.
const IDLE: Duration = Duration::from_secs(3);
/// Processes with less CPU time per second than this are idle, and time limit until they are.
const IDLE_MS_MAX: f64 = 60.0;
const IDLE_WITHIN: Duration = Duration::from_secs(120);
/// Processes are quiet when they use at most this CPU time in such a window.
const QUIET_MS_MAX: f64 = 30.0;
const QUIET_WINDOW: Duration = Duration::from_millis(250);
/// A node commits its text index about a second after a write, and may be quiet until then.
pub(crate) const INDEX_COMMIT: Duration = Duration::from_millis(1200);

/// CPU time in milliseconds that the processes have used so far.
pub(crate) fn used_ms(pids: &[u32]) -> Result<f64> {
    pids.iter().map(|&pid| used_by(pid)).sum()
}

/// CPU time in milliseconds of a process and its running children, such as the backends of Postgres.
pub(crate) fn with_children_ms(parent: u32) -> Result<f64> {
    let of_child = |entry: std::fs::DirEntry| {
        let stat = std::fs::read_to_string(entry.path().join("stat")).ok()?;
        let its_parent: u32 = stat.rsplit_once(')')?.1.split_whitespace().nth(1)?.parse().ok()?;
        if its_parent == parent { ticks(&stat) } else { None }
    };
    let children: u64 = std::fs::read_dir("/proc")?.flatten().filter_map(of_child).sum();
    Ok(used_by(parent)? + children as f64 * TICK_MS)
}

fn used_by(pid: u32) -> Result<f64> {
    let path = format!("/proc/{pid}/stat");
    let stat = std::fs::read_to_string(&path).with_context(|| format!("{path}: has it ended?"))?;
    ticks(&stat).map(|ticks| ticks as f64 * TICK_MS).with_context(|| format!("{path}: {stat}"))
}

fn ticks(stat: &str) -> Option<u64> {
    // The process name, in brackets, may contain anything. The fields after it start with number 3.
    let (_, fields) = stat.rsplit_once(')')?;
    let times: Vec<u64> =
        fields.split_whitespace().skip(14 - 3).take(4).flat_map(str::parse).collect();
    (times.len() == 4).then(|| times.iter().sum())
}

/// Waits until processes without requests have finished their background work. Prints how long that took and what they
/// use afterwards.
pub(crate) async fn settle(who: &str, pids: &[u32]) -> Result<()> {
    let begin = Instant::now();
    loop {
        let (before, waited) = (used_ms(pids)?, begin.elapsed().as_secs());
        tokio::time::sleep(IDLE).await;
        let per_second = (used_ms(pids)? - before) / IDLE.as_secs_f64();
        if per_second <= IDLE_MS_MAX || begin.elapsed() > IDLE_WITHIN {
            let count = pids.len();
            line(&format!(
                "idle: {who}, {count} processes, after {waited} s, {per_second:.0} CPU-ms a second"
            ));
            return Ok(());
        }
    }
}

/// Waits until the work that follows a load is done. It looks more briefly than [`settle`], because the idle time until
/// it returns is charged to the load.
pub(crate) async fn wait_quiet(used_ms: impl Fn() -> Result<f64>) -> Result<()> {
    let begin = Instant::now();
    while begin.elapsed() < IDLE_WITHIN {
        let before = used_ms()?;
        tokio::time::sleep(QUIET_WINDOW).await;
        if used_ms()? - before <= QUIET_MS_MAX {
            return Ok(());
        }
    }
    line(&format!("WARNING: the servers are still busy {IDLE_WITHIN:?} after their load"));
    Ok(())
}

/// Voluntary and forced context switches of each thread. `/proc` has no sum for a process, and forgets ended threads.
#[derive(Debug)]
pub(crate) struct Switches(BTreeMap<PathBuf, u64>);

impl Switches {
    pub(crate) fn read(pids: &[u32]) -> Result<Switches> {
        let mut threads = BTreeMap::new();
        for pid in pids {
            for thread in std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
                let path = thread.path().join("status");
                // The thread may have ended meanwhile.
                let status = std::fs::read_to_string(&path).unwrap_or_default();
                threads.insert(path, switches(&status));
            }
        }
        Ok(Switches(threads))
    }

    /// The increase in the threads that still run.
    pub(crate) fn since(&self, before: &Switches) -> u64 {
        let mut sum = 0;
        for (thread, count) in &self.0 {
            sum += count.saturating_sub(before.0.get(thread).copied().unwrap_or(0));
        }
        sum
    }
}

fn switches(status: &str) -> u64 {
    let count = |row: &str| row.split_once("_ctxt_switches:")?.1.trim().parse::<u64>().ok();
    status.lines().filter_map(count).sum()
}

#[cfg(test)]
mod tests {
    use super::{Switches, switches, ticks};

    #[test]
    fn both_kinds_of_switches_count_and_an_ended_thread_subtracts_nothing() {
        let status = "Pid:\t9\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t2\n";
        let before = Switches([("ended".into(), 100), ("old".into(), 3)].into());
        let after = Switches([("old".into(), switches(status)), ("new".into(), 1)].into());
        assert_eq!(after.since(&before), 5);
    }

    #[test]
    fn the_four_times_are_found_behind_any_name() {
        let stat = "7 (a) b (c)) S 1 7 7 0 -1 4 1 2 3 4 100 20 3 4 20 0 9 0 5";
        assert_eq!(ticks(stat), Some(127));
        assert_eq!(ticks("7 (a) S 1"), None);
    }
}
