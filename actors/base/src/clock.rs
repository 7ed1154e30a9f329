//! Wall clocks of the nodes, the cluster's time, and the shard time that owners write into commands.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use protocol::{CommandTime, MonotonicTime, NodeId, Time};
use raft::failpoint::clock_ahead;
use rustix::time::{ClockId, clock_gettime};
use uuid::{ContextV7, Timestamp, Uuid};

mod cluster;

pub use cluster::{follow, is_jump_unconfirmed, now, recorded};

/// Shard time runs faster or slower than real time by at most one part in this number.
const SLEW_DIVISOR: u64 = 20;
/// Older reports of the clocks of other nodes are ignored.
const PEER_CLOCK_AGE_MAX_US: u64 = 5_000_000;

/// The wall clock of this node, which may be wrong. Only what concerns this machine, such as its certificate, goes by it;
/// all else by [`now`].
#[must_use]
pub fn wall() -> Time {
    Time(wall_us() / 1000)
}

fn wall_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (since + clock_ahead()).as_micros() as u64
}

/// A UUID of version 7 with the cluster's time. Those of one node are in the order in which they were made.
#[must_use]
pub fn new_id() -> Uuid {
    static CONTEXT: Mutex<ContextV7> = Mutex::new(ContextV7::new());
    let since = Duration::from_millis(now().0);
    Uuid::new_v7(Timestamp::from_unix(&CONTEXT, since.as_secs(), since.subsec_nanos()))
}

/// For each peer: its wall clock minus the boot clock of this node in milliseconds, and the boot time in microseconds
/// at which the report arrived.
static PEERS: Mutex<BTreeMap<NodeId, (i64, u64)>> = Mutex::new(BTreeMap::new());

/// Records the wall clock that another node has reported.
pub fn record_peer_clock(node: NodeId, wall: Time) {
    let boot_us = boot_us();
    let offset = wall.0 as i64 - (boot_us / 1000) as i64;
    PEERS.lock().unwrap_or_else(|_| std::process::abort()).insert(node, (offset, boot_us));
}

/// Milliseconds by which the wall clock of each recently heard peer is ahead of this node's. The latency of the
/// report makes the value too low.
#[must_use]
pub fn clock_offsets() -> BTreeMap<NodeId, i64> {
    let boot_us = boot_us();
    let own = wall().0 as i64 - (boot_us / 1000) as i64;
    let peers = PEERS.lock().unwrap_or_else(|_| std::process::abort());
    let fresh =
        peers.iter().filter(|(_, (_, at))| boot_us.saturating_sub(*at) < PEER_CLOCK_AGE_MAX_US);
    fresh.map(|(&node, (offset, _))| (node, offset - own)).collect()
}

/// Median of the wall clocks of this node and of recently heard peers; for an even number, the earlier of the middle
/// two. A single clock that jumps has no effect.
fn median_wall(boot_us: u64) -> Time {
    let boot_ms = (boot_us / 1000) as i64;
    let mut offsets = vec![wall().0 as i64 - boot_ms];
    let peers = PEERS.lock().unwrap_or_else(|_| std::process::abort());
    let fresh =
        peers.values().filter(|(_, at)| boot_us.saturating_sub(*at) < PEER_CLOCK_AGE_MAX_US);
    offsets.extend(fresh.map(|(offset, _)| offset));
    drop(peers);
    offsets.sort_unstable();
    let median = offsets[(offsets.len() - 1) / 2];
    Time((boot_ms + median).max(0) as u64)
}

/// Median of the wall clocks of the nodes, also after a jump. It is for times that other systems compare with theirs.
#[must_use]
pub fn median_wall_clock() -> Time {
    median_wall(boot_us())
}

/// Microseconds on the boot clock, which never jumps and also runs while the machine is suspended.
pub fn boot_us() -> u64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec as u64 * 1_000_000 + now.tv_nsec as u64 / 1_000 + clock_ahead().as_micros() as u64
}

/// The clock of a shard for one owner epoch. It never runs back; a jump of the wall clock changes its rate by at most
/// a twentieth. Its value steps only when an operator confirms a jump.
#[derive(Debug)]
pub struct ShardClock {
    state: Mutex<State>,
}

/// Shard time and monotonic shard time as of the reading `boot_us` of the machine's boot clock.
#[derive(Debug)]
struct State {
    shard_us: u64,
    monotonic_us: u64,
    boot_us: u64,
    ended_jumps: u64,
}

impl ShardClock {
    /// Starts the clock of a new owner. Shard time begins at the later of the last applied time and the cluster's
    /// time, so that a cluster that was stopped does not date new work to the time before. Monotonic shard time
    /// continues at the last applied value.
    #[must_use]
    pub fn open(applied: Time, monotonic: MonotonicTime) -> Self {
        let ended_jumps = cluster::ended_jumps();
        let start = applied.max(now());
        let (shard_us, monotonic_us) = (start.0 * 1000, monotonic.0 * 1000);
        Self {
            state: Mutex::new(State { shard_us, monotonic_us, boot_us: boot_us(), ended_jumps }),
        }
    }

    /// The shard time now.
    #[must_use]
    pub fn now(&self) -> Time {
        self.stamp().time
    }

    /// Both times of the shard now, with the offsets of UTC.
    #[must_use]
    pub fn stamp(&self) -> CommandTime {
        let mut state = self.state.lock().unwrap_or_else(|_| std::process::abort());
        let ended_jumps = cluster::ended_jumps();
        let now_us = now().0 * 1000;
        state.advance(boot_us(), now_us);
        if std::mem::replace(&mut state.ended_jumps, ended_jumps) != ended_jumps {
            state.shard_us = state.shard_us.max(now_us);
        }
        let (time, monotonic) =
            (Time(state.shard_us / 1000), MonotonicTime(state.monotonic_us / 1000));
        CommandTime { time, monotonic, ..CommandTime::default() }
    }
}

impl State {
    fn advance(&mut self, boot_us: u64, wall_us: u64) {
        let passed = boot_us.saturating_sub(self.boot_us);
        self.boot_us = self.boot_us.max(boot_us);
        self.monotonic_us += passed;
        let slew = passed / SLEW_DIVISOR;
        let monotonic = self.shard_us + passed;
        self.shard_us = wall_us.clamp(monotonic - slew, monotonic + slew);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wall_clock_that_jumps_moves_shard_time_by_a_twentieth_of_the_time_passed() {
        let hour = 3_600_000_000;
        let mut state = State { shard_us: 10 * hour, monotonic_us: 7, boot_us: 0, ended_jumps: 0 };
        state.advance(1_000_000, 20 * hour);
        assert_eq!(state.shard_us, 10 * hour + 1_050_000);
        state.advance(2_000_000, hour);
        assert_eq!(state.shard_us, 10 * hour + 2_000_000);
        state.advance(2_000_000, 99 * hour);
        assert_eq!(state.shard_us, 10 * hour + 2_000_000);
        assert_eq!(state.monotonic_us, 2_000_007);
    }

    #[test]
    fn one_wall_that_jumps_is_outvoted() {
        let (now, hour) = (wall(), 3_600_000);
        record_peer_clock(NodeId(2), now.plus_ms(3));
        record_peer_clock(NodeId(3), now.plus_ms(hour));
        assert!(median_wall(boot_us()).ms_since(now) < hour / 2);
        // If most clocks have jumped, the median jumps too; of two clocks, the earlier one counts.
        record_peer_clock(NodeId(2), now.plus_ms(hour));
        record_peer_clock(NodeId(3), now.plus_ms(hour));
        assert!(median_wall(boot_us()).ms_since(now) > hour / 2);
        PEERS.lock().unwrap().remove(&NodeId(3));
        assert!(median_wall(boot_us()).ms_since(now) < hour / 2);
    }

    #[test]
    fn a_steady_wall_clock_is_followed_exactly() {
        let mut state = State { shard_us: 500, monotonic_us: 0, boot_us: 0, ended_jumps: 0 };
        state.advance(1_000_000, 1_000_600);
        assert_eq!(state.shard_us, 1_000_600);
    }
}
