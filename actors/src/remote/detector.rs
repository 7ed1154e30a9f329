//! Decides whether a connected peer is alive.
//!
//! Invariant: a peer counts as down only after it missed [`MISSES_MAX`] probes in a row while this process itself was
//! running on time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tracing::debug;

use super::PeerId;
use super::gateway::GatewayState;
use super::link::{Link, PROBE_DEADLINE, Phase};
use super::session::Sessions;
use crate::idle;

/// Interval between two probes of a silent peer.
const PROBE_EVERY: Duration = Duration::from_millis(200);
/// A peer that sent something within this time is not probed: the nodes of a small cluster report every 400 ms.
const JUST_NOW: Duration = Duration::from_millis(450);
/// Every so many ticks a peer is probed in any case, because a peer that sends may still not answer.
const ASKED_EVERY: u64 = 10;
/// Missed probes in a row after which the peer counts as down: 1.6 s after the first of them.
const MISSES_MAX: u32 = 4;
/// A tick this late shows that this process was stopped or starved, so the missed probes do not count.
const LATE: Duration = Duration::from_millis(750);
/// Time from the hand-over of a stream until its session must be ready.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// Watches a link from its opening to its end.
pub(super) async fn attend(
    sessions: Arc<Sessions>,
    gateway_state: Arc<GatewayState>,
    link: Arc<Link>,
) {
    let ready = tokio::time::timeout(READY_TIMEOUT, link.reached(Phase::Ready)).await;
    if ready.is_err() {
        return sessions.close(&link, "session not ready in time");
    }
    tokio::select! {
        () = link.reached(Phase::Closed) => {}
        () = until_silent(&sessions, &gateway_state, &link) => sessions.close(&link, "probes unanswered"),
    }
}

/// Probes the peer; returns when it has been silent for too long.
async fn until_silent(sessions: &Sessions, gateway_state: &GatewayState, link: &Arc<Link>) {
    let mut ticks = raft::ticks::ticks(PROBE_EVERY);
    let mut ticked = Instant::now();
    let mut probes = FuturesUnordered::new();
    let (mut misses, mut moments) = (0, 0_u64);
    while misses < MISSES_MAX {
        tokio::select! {
            // The tick comes first: after a late wake-up it must clear the probes before their timeouts count.
            biased;
            _ = ticks.tick() => {
                if ticked.elapsed() > LATE {
                    probes.clear();
                    misses = 0;
                }
                ticked = Instant::now();
                // A peer that owes an answer is probed as soon as in a small cluster.
                let factor = if link.window.depth() == 0 { idle::factor() } else { 1 };
                let speaks = || peer(link).is_some_and(|peer| gateway_state.received_within(peer, JUST_NOW * factor));
                let due = moments.is_multiple_of(ASKED_EVERY * u64::from(factor)) || !probes.is_empty();
                if due || !speaks() {
                    probes.push(Arc::clone(link).probe());
                }
                moments += 1;
            }
            Some(answered) = probes.next() => {
                if answered {
                    sessions.mark_up(link);
                }
                // A busy peer that answers calls is alive, even if probes wait behind the calls.
                if answered || link.received_within(raft::failpoint::stretched(PROBE_DEADLINE)) {
                    misses = 0;
                } else {
                    misses += 1;
                    debug!(peer = link.node, misses, "probe missed");
                }
            }
        }
    }
}

/// The peer and its incarnation, once known.
fn peer(link: &Link) -> Option<PeerId> {
    let route = link.route.get()?;
    Some(PeerId { node: link.node, incarnation: route.incarnation })
}
