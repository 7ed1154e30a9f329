//! The cluster's time: the median of the wall clocks, unless that has jumped away from the time in the log.
//!
//! The meta group records the time every few minutes, and each node counts on from there on its boot clock. While the
//! median is too far from that count, the count is the time. `skep cluster resume` deletes the record, which confirms
//! the jump.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use protocol::nodes::Command;
use protocol::recorded_time::RecordedTime;
use protocol::versions::ProtocolRange;
use protocol::{GroupId, Time};
use raft::failpoint::clock_ahead;
use raft::faults::{self, FaultKind};
use raft::{Group, NodeHost};
use tracing::debug;

use super::{boot_us, median_wall, wall_us};

const INTERVAL: Duration = Duration::from_millis(200);
const RECORD_EVERY_MS: u64 = 600_000;
/// During a jump, a node that starts has no other source of the time.
const RECORD_IN_JUMP_EVERY_MS: u64 = 10_000;
/// A record arrives late, so a node keeps counting by itself while it is this close.
const RECORD_DELAY_US: u64 = 2_000_000;
/// The clock of this node is used while it is this close to the median, which moves with the delay of each report.
const OWN_CLOCK_WITHIN_US: u64 = 1_000_000;
/// A replica of the meta group that is older may only lack the newest record.
const META_AGE_MAX: Duration = Duration::from_secs(5);
/// A shard whose time is further ahead is reported.
const AHEAD_MAX_MS: u64 = 3_600_000;
const NO_OFFSET: i64 = i64::MIN;

/// The cluster's time minus the boot clock, in microseconds. No jump of the wall clock gets in between two updates.
static OFFSET_US: AtomicI64 = AtomicI64::new(NO_OFFSET);
static IS_JUMP_UNCONFIRMED: AtomicBool = AtomicBool::new(false);
static ENDED_JUMPS: AtomicU64 = AtomicU64::new(0);

/// The cluster's time, for all that skep dates, ends or deletes. Outside of a node it is the wall clock.
#[must_use]
pub fn now() -> Time {
    let us = match OFFSET_US.load(Ordering::Relaxed) {
        NO_OFFSET => wall_us(),
        offset_us => boot_us().saturating_add_signed(offset_us),
    };
    Time(us / 1000)
}

/// Whether the clocks have jumped, and no operator has said yet that they are right.
#[must_use]
pub fn is_jump_unconfirmed() -> bool {
    IS_JUMP_UNCONFIRMED.load(Ordering::Relaxed)
}

/// The time that the meta group has recorded, as far as this node knows.
#[must_use]
pub fn recorded(host: &NodeHost) -> RecordedTime {
    host.group(GroupId::META).map(|meta| meta.view().nodes.time()).unwrap_or_default()
}

/// The number of jumps that were confirmed or undone. [`now`] may have stepped with each.
pub(super) fn ended_jumps() -> u64 {
    ENDED_JUMPS.load(Ordering::Acquire)
}

/// Sets the cluster's time from the open groups, and keeps it. Without `jump_max` it follows any jump.
pub fn follow(host: Arc<NodeHost>, jump_max: Option<Duration>) {
    let record = recorded(&host).last;
    // The last entry of a shard is usually newer than the record. One that is much newer has a wrong time.
    let is_near = |time: &Time| time.ms_since(record.unwrap_or_default()) < 2 * RECORD_EVERY_MS;
    let times = host.groups().into_iter().map(|group| group.view().time);
    let latest = times.filter(is_near).chain(record).max().unwrap_or_default();
    let offset_us = (latest.0 * 1000) as i64 - boot_us() as i64;
    let mut count = Count { jump_max, record, offset_us, held_since: None };
    update(&host, &mut count);
    tokio::spawn(async move {
        let mut ticks = raft::ticks::ticks(INTERVAL);
        let mut recording: Option<tokio::task::JoinHandle<()>> = None;
        loop {
            ticks.tick().await;
            update(&host, &mut count);
            report_shards_ahead(&host);
            // In a task of its own, because a proposal may wait for seconds.
            if recording.as_ref().is_none_or(|task| task.is_finished()) {
                let due = due_record(&host, &count);
                recording = due.map(|command| tokio::spawn(propose(Arc::clone(&host), command)));
            }
        }
    });
}

/// The time that the log knows, counted on by the boot clock.
#[derive(Debug)]
struct Count {
    jump_max: Option<Duration>,
    record: Option<Time>,
    /// The counted time minus the boot clock.
    offset_us: i64,
    /// The counted time when the clocks jumped.
    held_since: Option<Time>,
}

impl Count {
    /// The counted time, if the clocks have jumped away from it.
    fn instead_of(&mut self, clocks_us: u64, record: Option<Time>, boot_us: u64) -> Option<u64> {
        let earlier = std::mem::replace(&mut self.record, record);
        let record_us = record?.0 * 1000;
        let is_apart = record_us.abs_diff(self.at(boot_us)) > RECORD_DELAY_US;
        if earlier.is_none() || (earlier != record && is_apart) {
            self.offset_us = record_us as i64 - boot_us as i64;
        }
        let counted_us = self.at(boot_us);
        let jump = Duration::from_micros(clocks_us.abs_diff(counted_us));
        (jump > self.jump_max?).then_some(counted_us)
    }

    fn at(&self, boot_us: u64) -> u64 {
        boot_us.saturating_add_signed(self.offset_us)
    }
}

fn update(host: &NodeHost, count: &mut Count) {
    let meta = host.group(GroupId::META);
    let record = recorded(host).last;
    let ahead = clock_ahead();
    let boot_us = boot_us();
    let own_us = wall_us();
    // All nodes of a test have one clock, and a report that was on its way during a step would undo the step.
    let median_us = if ahead.is_zero() { median_wall(boot_us).0 * 1000 } else { own_us };
    if clock_ahead() != ahead {
        // A test has moved the clocks between these readings, and the offset would count that step again.
        return;
    }
    let clocks_us =
        if own_us.abs_diff(median_us) < OWN_CLOCK_WITHIN_US { own_us } else { median_us };
    let counted_us = count.instead_of(clocks_us, record, boot_us);
    count.held_since = counted_us.map(|us| count.held_since.unwrap_or(Time(us / 1000)));
    let offset_us = counted_us.unwrap_or(clocks_us) as i64 - boot_us as i64;
    OFFSET_US.store(offset_us, Ordering::Relaxed);
    let was_unconfirmed = IS_JUMP_UNCONFIRMED.swap(counted_us.is_some(), Ordering::Relaxed);
    if let Some(counted_us) = counted_us {
        if meta.and_then(|meta| meta.age()).is_some_and(|age| age < META_AGE_MAX) {
            report_jump(Time(clocks_us / 1000), Time(counted_us / 1000));
        }
    } else if was_unconfirmed {
        ENDED_JUMPS.fetch_add(1, Ordering::Release);
        faults::set(FaultKind::ClockJump, None);
    }
}

fn report_jump(clocks: Time, counted: Time) {
    let detail = format!(
        "the clocks have jumped to {clocks}. The cluster serves, but its time goes on from before, at {counted}, and \
         retention waits"
    );
    faults::set(FaultKind::ClockJump, Some(detail));
}

fn report_shards_ahead(host: &NodeHost) {
    let owned = host.groups().into_iter().filter(|it| it.is_owner() && !it.id().is_meta());
    let latest = owned.map(|group| (group.view().time, group.id())).max();
    let ahead = latest.filter(|(time, _)| time.ms_since(now()) > AHEAD_MAX_MS);
    let detail = |(time, shard)| format!("the time of its shard {shard} is ahead, at {time}");
    faults::set(FaultKind::TimeAhead, ahead.map(detail));
}

/// The next record, if this node leads the meta group and one is due.
fn due_record(host: &NodeHost, count: &Count) -> Option<Command> {
    let Count { record: previous, held_since, .. } = *count;
    host.group(GroupId::META).filter(Group::is_owner)?;
    let protocol_version = host.map().borrow().as_ref()?.protocol_version;
    let every_ms = if is_jump_unconfirmed() { RECORD_IN_JUMP_EVERY_MS } else { RECORD_EVERY_MS };
    let now = now();
    let is_due = previous.is_none_or(|previous| previous.0.abs_diff(now.0) >= every_ms)
        || held_since.is_some() != recorded(host).held_since.is_some();
    (is_due && protocol_version >= ProtocolRange::HEALTH).then_some(Command::RecordTime {
        previous,
        now,
        held_since,
    })
}

async fn propose(host: Arc<NodeHost>, command: Command) {
    if let Err(error) = host.propose_meta(command).await {
        debug!(%error, "time not recorded");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000_000;
    const START: u64 = 500_000 * HOUR;
    const YEAR: u64 = 8_760 * HOUR;

    fn count() -> Count {
        Count {
            jump_max: Some(Duration::from_hours(72)),
            record: None,
            offset_us: 0,
            held_since: None,
        }
    }

    fn at(us: u64) -> Option<Time> {
        Some(Time(us / 1000))
    }

    #[test]
    fn time_goes_on_from_the_record_after_a_jump_in_either_direction() {
        for clocks in [START + YEAR, START - YEAR, 0] {
            let mut count = count();
            assert_eq!(count.instead_of(clocks, at(START), 7), Some(START));
            assert_eq!(count.instead_of(clocks + HOUR, at(START), 7 + HOUR), Some(START + HOUR));
            assert_eq!(count.instead_of(START + HOUR, at(START), 7 + HOUR), None, "corrected");
            assert_eq!(count.instead_of(clocks, None, 7 + HOUR), None, "confirmed");
        }
    }

    #[test]
    fn a_weekend_and_any_time_that_the_node_has_counted_are_no_jump() {
        let mut count = count();
        assert_eq!(count.instead_of(START + 72 * HOUR, at(START), 0), None);
        assert_eq!(count.instead_of(START + YEAR, at(START), YEAR), None);
    }

    #[test]
    fn a_node_that_was_off_for_a_week_follows_the_newer_record_of_the_others() {
        let mut count = count();
        let week = 168 * HOUR;
        assert_eq!(count.instead_of(START + week, at(START), 0), Some(START));
        assert_eq!(count.instead_of(START + week, at(START + week - HOUR / 6), 0), None);
    }

    #[test]
    fn a_record_that_arrives_late_does_not_set_the_count_back() {
        let mut count = count();
        count.instead_of(0, at(START), 0);
        assert_eq!(
            count.instead_of(0, at(START + 9_000_000), 10_000_000),
            Some(START + 10_000_000)
        );
    }

    #[test]
    fn without_a_limit_every_jump_is_followed() {
        let mut count = Count { jump_max: None, ..count() };
        assert_eq!(count.instead_of(START + YEAR, at(START), 0), None);
    }
}
