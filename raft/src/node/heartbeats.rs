//! Sends the heartbeats of all groups, and stops openraft's timers where they are not needed.
//!
//! openraft runs a timer for each group, several times per heartbeat; with 17 groups this is most of the work of
//! an idle node. Here all leaders of the node send their heartbeats together, so that those to one peer share a
//! write. The timer of a follower is stopped while its leader is in contact.
//!
//! Invariant: the timer of a follower runs if it has not heard from a leader for [`LEADER_SILENCE_MAX`], or
//! never since its start. No election can be due earlier, because the leader lease and then
//! [`ELECTION_MIN`] must pass first. A stopped timer delays nothing: openraft compares instants and does
//! not count ticks. The one exception is the time after a pause of this process: a follower that could not listen first
//! gives its leader the time to be heard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use protocol::GroupId;
use tokio::time::Instant;
use tracing::debug;

use super::{ELECTION_MIN, HEARTBEAT, NodeHost};
use crate::group::Group;
use crate::ticks::ticks;

/// A leader without new entries sends a heartbeat at every third interval.
const IDLE: u64 = 3;
/// Heartbeats at full rate after a peer has connected, because it may not receive the first one yet.
const HEARTBEATS_AFTER_CONNECT: u64 = 3;
/// The timer of a follower runs when its leader has been silent for this long.
const LEADER_SILENCE_MAX: Duration = Duration::from_millis(900);
/// So much time between two rounds shows that this process was stopped or starved.
const PAUSE_MIN: Duration = Duration::from_millis(900);

impl NodeHost {
    /// Makes all leaders of this node send a heartbeat at once, even without new entries.
    pub fn send_heartbeats(&self) {
        self.beat.notify_one();
    }

    /// Runs until the process ends.
    pub(super) async fn run_heartbeats(self: Arc<Self>) {
        let mut beat = ticks(HEARTBEAT);
        let mut sent = BTreeMap::new();
        let (mut greetings, mut written) = (0, 0);
        let mut last_round = Instant::now();
        let mut listens_until = last_round;
        for number in 0_u64.. {
            tokio::select! {
                _ = beat.tick() => {}
                () = self.beat.notified() => greetings = HEARTBEATS_AFTER_CONNECT,
            }
            let now = Instant::now();
            if now - last_round >= PAUSE_MIN {
                listens_until = now + ELECTION_MIN;
            }
            last_round = now;
            let greets = greetings > 0;
            greetings = greetings.saturating_sub(1);
            for group in self.groups() {
                self.set_fence(&group);
                let leads = beats(&group);
                let misses_leader = !leads && group.since_leader_contact() >= LEADER_SILENCE_MAX;
                group.tick(misses_leader && now >= listens_until);
                let last = group.last_index();
                let (before, beaten) = sent.get(&group.id()).copied().unwrap_or_default();
                if last != before {
                    written = number;
                }
                let busy = number - written < IDLE;
                // Heartbeats also tell followers what is committed, so only idle groups send fewer.
                let turn = || is_turn(number, beaten, busy, group.id());
                let due = leads && (last != before || greets || turn() || is_unconfirmed(&group));
                sent.insert(group.id(), (last, if due { number } else { beaten }));
                if due && let Err(error) = group.raft().trigger().heartbeat().await {
                    // The process ends with the group, or the replica is being retired.
                    debug!(group = %group.id(), %error, "no heartbeat");
                }
            }
        }
    }
}

/// Whether a leader without new entries sends a heartbeat at interval `number`; its last one was at `beaten`.
/// The leaders of an idle node send together. On a busy node they take turns, because all at once would take as
/// much CPU time as the same number of requests.
fn is_turn(number: u64, beaten: u64, busy: bool, group: GroupId) -> bool {
    let own = if busy { u64::from(group.0) } else { 0 };
    number - beaten >= IDLE || (number + own).is_multiple_of(IDLE)
}

/// Whether the last heartbeat of an idle leader was late or found no majority. Its lease would end before its next turn.
fn is_unconfirmed(group: &Group) -> bool {
    group.age().is_none_or(|age| age > HEARTBEAT * IDLE as u32)
}

fn beats(group: &Group) -> bool {
    group.raft().server_metrics().borrow_watched().state == ServerState::Leader
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Heartbeats of groups without new entries; the node alternates between busy and idle every five intervals.
    #[test]
    fn every_leader_sends_heartbeats_at_least_as_often_as_an_idle_one() {
        for group in (0..6).map(GroupId) {
            let mut beaten = 0;
            for number in 0..1_000 {
                let busy = number / 5 % 2 == 1;
                if is_turn(number, beaten, busy, group) {
                    beaten = number;
                }
                assert!(number - beaten < IDLE, "{group} at {number}");
            }
        }
    }

    #[test]
    fn leaders_beat_together_when_idle_and_in_turn_when_not() {
        let beating = |busy, number| {
            let turn = |group: &GroupId| is_turn(number, number - 1, busy, *group);
            (0..6).map(GroupId).filter(turn).count()
        };
        assert_eq!([3, 4, 5].map(|number| beating(false, number)), [6, 0, 0]);
        assert_eq!([3, 4, 5].map(|number| beating(true, number)), [2, 2, 2]);
    }
}
