//! Looks at this node once a second, exchanges its report with the peers, and sets the faults that follow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use protocol::versions::ProtocolRange;
use protocol::{GroupId, NodeId, codec};
use tokio::time::{Instant, timeout};

use crate::failpoint::stretched;
use crate::faults::{self, FaultKind};
use crate::group::Group;
use crate::health::Report;
use crate::health::troubles::{self, Trouble};
use crate::members::PeerHealth;
use crate::network::{Class, Kind, Reason};
use crate::node::NodeHost;
use crate::ticks::ticks;
use crate::{boxed, syncs};

const ROUND: Duration = Duration::from_secs(1);
/// A peer or a disk that has not answered for this long counts as silent in a round.
const LATE: Duration = Duration::from_millis(900);
/// Longer than a round, so that a slow connection can be opened.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);
/// A report counts for this many of the intervals at which it is repeated.
const REPORT_INTERVALS: u32 = 3;
/// A starting node reports when it reaches all peers, or after this time.
const START_MAX: Duration = Duration::from_secs(10);
/// An idle leader sends a heartbeat every 0.6 s.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(3);

/// The state between two rounds.
struct Monitor {
    host: Arc<NodeHost>,
    peers: Arc<dyn PeerHealth>,
    started: Instant,
    /// The peers that owe an answer: since when, and the last error.
    silent: BTreeMap<NodeId, (Instant, Option<String>)>,
    /// Certificates that were refused for their dates until the last round.
    untimely: u64,
    /// The number of starts of each node in the last round.
    incarnations: BTreeMap<NodeId, u64>,
}

/// Runs until the process ends.
#[boxed]
pub async fn run(host: Arc<NodeHost>, peers: Arc<dyn PeerHealth>) {
    let mut monitor = Monitor {
        host,
        peers,
        started: Instant::now(),
        silent: BTreeMap::new(),
        untimely: 0,
        incarnations: BTreeMap::new(),
    };
    let mut exchanges = FuturesUnordered::new();
    let mut rounds = ticks(ROUND);
    let mut round = 0_u32;
    loop {
        tokio::select! {
            // After a pause of this process, the answers that have come meanwhile count first.
            biased;
            Some((node, answer)) = exchanges.next() => monitor.answered(node, answer),
            _ = rounds.tick() => {
                let report = monitor.observe();
                monitor.judge(report);
                for node in monitor.due(round) {
                    monitor.silent.entry(node).or_insert_with(|| (Instant::now(), None));
                    exchanges.push(exchange(Arc::clone(&monitor.host), node));
                }
                round = round.wrapping_add(1);
            }
        }
    }
}

/// Exchanges the reports, and finds out whether all connections to the node work.
#[boxed]
async fn exchange(host: Arc<NodeHost>, node: NodeId) -> (NodeId, Result<(), String>) {
    let own = host.health().state().own.clone();
    let body = Bytes::from(codec::encode(&own).unwrap_or_default());
    let class = Class::Control;
    let kind = Kind::Health;
    let call = host.peers().call(node, class, kind, GroupId::META, body, EXCHANGE_TIMEOUT);
    let answer = match call.await {
        Ok(answer) => answer,
        Err(error) => return (node, Err(error.to_string())),
    };
    host.health().exchange(node, codec::decode(&answer).ok().flatten());
    let outcome = match timeout(EXCHANGE_TIMEOUT, host.peers().reconnect(node)).await {
        Ok(connected) => connected.map_err(|error| error.to_string()),
        Err(_) => Err("no new connection in time".to_owned()),
    };
    (node, outcome)
}

impl Monitor {
    fn answered(&mut self, node: NodeId, outcome: Result<(), String>) {
        match outcome {
            Ok(()) => drop(self.silent.remove(&node)),
            Err(error) => {
                self.silent.entry(node).and_modify(|(_, why)| *why = Some(error));
            }
        }
    }

    /// The peers to exchange reports with. Those of an earlier release have none.
    fn due(&self, round: u32) -> Vec<NodeId> {
        if self.host.peers().trust().directory().protocol_version < ProtocolRange::HEALTH {
            return Vec::new();
        }
        let is_turn = round.is_multiple_of(self.peers.idle_factor());
        let mut others = self.others();
        others.retain(|node| is_turn || self.silent.contains_key(node));
        others
    }

    fn others(&self) -> Vec<NodeId> {
        let mut known = self.host.peers().known();
        known.retain(|&node| node != self.host.node());
        known
    }

    fn observe(&mut self) -> Report {
        let others = self.others();
        self.silent.retain(|node, _| others.contains(node));
        let is_late = |node: &NodeId| {
            self.silent.get(node).is_some_and(|(since, _)| since.elapsed() > stretched(LATE))
        };
        let is_reached = |node: &&NodeId| !is_late(node) && self.peers.is_connected(**node);
        let reached: BTreeSet<NodeId> = others.iter().filter(is_reached).copied().collect();
        let groups = self.host.groups();
        Report {
            unreached: others.iter().copied().filter(|node| !reached.contains(node)).collect(),
            reached,
            is_stalled: longest_write() > stretched(LATE),
            sync_ms: syncs::LOG.median().map(|took| took.as_millis() as u64),
            has_wrong_clock: self.peers.has_wrong_clock(),
            leads: groups.iter().filter(|group| group.is_owner()).map(Group::id).collect(),
            faults: faults::Faults::new(),
        }
    }

    /// Adds the round to the troubles, sets the faults of this node, and publishes its report.
    fn judge(&mut self, mut own: Report) {
        let host = Arc::clone(&self.host);
        let me = host.node();
        let health = host.health();
        let age_max = ROUND * REPORT_INTERVALS * self.peers.idle_factor();
        let mut state = health.state();
        // A report from before a silence does not show that its node still runs.
        let is_outdated = |node: &NodeId, at: &Instant| {
            self.silent
                .get(node)
                .is_some_and(|(since, _)| at < since && since.elapsed() > stretched(LATE))
        };
        state.peers.retain(|node, (_, at)| at.elapsed() < age_max && !is_outdated(node, at));
        let has_started =
            state.own.is_some() || own.unreached.is_empty() || self.started.elapsed() > START_MAX;
        let mut reports: BTreeMap<NodeId, Report> =
            state.peers.iter().map(|(&node, (report, _))| (node, report.clone())).collect();
        drop(state);
        if !has_started {
            return;
        }
        reports.insert(me, own.clone());
        let mut found = troubles::found_in(&reports);
        found.extend(self.stuck(&reports));
        found.extend(self.has_refused_dates().then_some(Trouble::Untimely));
        for node in self.restarted() {
            health.state().troubles.note_restart(node);
        }
        health.state().troubles.record(&found);
        let confirmed: BTreeSet<Trouble> = health.state().troubles.confirmed().collect();
        self.set_faults(&confirmed, &reports);
        own.faults = faults::own();
        let (ailment, is_stalled_alone) = self.ailment(&confirmed, &reports);
        health.is_stalled_alone.store(is_stalled_alone, Ordering::Relaxed);
        let mut state = health.state();
        state.own = Some(own);
        state.ailment = ailment;
    }

    /// The replicas that apply nothing, although they have entries or their leader reaches this node.
    fn stuck(&self, reports: &BTreeMap<NodeId, Report>) -> Vec<Trouble> {
        let near = reports.values().filter(|report| report.reached.contains(&self.host.node()));
        let led: BTreeSet<&GroupId> = near.flat_map(|report| &report.leads).collect();
        let is_stuck = |group: &&Group| {
            let is_deaf =
                !group.is_owner() && group.since_leader_contact() > stretched(LEADER_SILENCE_MAX);
            (is_deaf && led.contains(&group.id())) || group.applied() < group.committed()
        };
        let groups = self.host.groups();
        groups.iter().filter(is_stuck).map(|it| Trouble::Stuck(it.id(), it.applied())).collect()
    }

    /// The nodes that have registered a new start since the last round.
    fn restarted(&mut self) -> Vec<NodeId> {
        let directory = self.host.peers().trust().directory();
        let now = directory.nodes.iter().map(|(&id, node)| (id, node.registration.incarnation));
        let before = std::mem::replace(&mut self.incarnations, now.collect());
        let changed = before.into_iter().filter(|(id, old)| self.incarnations.get(id) != Some(old));
        changed.map(|(id, _)| id).collect()
    }

    fn has_refused_dates(&mut self) -> bool {
        let mut counts = self.host.peers().trust().refusals().counts();
        let count = counts.find(|(reason, _)| *reason == Reason::Expired).map_or(0, |(_, it)| it);
        std::mem::replace(&mut self.untimely, count) < count
    }

    /// Why requests should go to other nodes, and whether the reason is a stalled disk.
    fn ailment(
        &self,
        confirmed: &BTreeSet<Trouble>,
        reports: &BTreeMap<NodeId, Report>,
    ) -> (Option<&'static str>, bool) {
        let me = self.host.node();
        // A request stays in the region of its tenant.
        let is_near = |node: &NodeId| *node != me && !self.host.peers().is_far(*node);
        let near: Vec<NodeId> = troubles::running(reports).into_iter().filter(is_near).collect();
        let is_alone_with = |trouble: fn(NodeId) -> Trouble| {
            let is_free = |&node: &NodeId| {
                let is_reported = reports.get(&node).is_some_and(|report| !report.is_stalled);
                is_reported && !confirmed.contains(&trouble(node))
            };
            confirmed.contains(&trouble(me)) && near.iter().any(is_free)
        };
        if is_alone_with(Trouble::Stalled) {
            return (Some("its disk does not answer"), true);
        }
        let cuts = near.iter().filter(|&&node| confirmed.contains(&Trouble::cut(me, node))).count();
        let ailments = [
            (
                cuts > near.len() / 2 && cuts > 1,
                "most nodes cannot reach it, or it cannot reach them",
            ),
            (is_alone_with(Trouble::Clock), "its clock is wrong"),
            (is_alone_with(Trouble::Slow), "its disk is far slower than those of other nodes"),
        ];
        (ailments.into_iter().find(|(is_so, _)| *is_so).map(|(_, why)| why), false)
    }

    fn set_faults(&self, confirmed: &BTreeSet<Trouble>, reports: &BTreeMap<NodeId, Report>) {
        let me = self.host.node();
        let own = &reports[&me];
        let has = |trouble| confirmed.contains(&trouble);
        let cut = own.unreached.iter().copied().filter(|&node| has(Trouble::cut(me, node)));
        let cut = list(cut.map(|node| format!("{node} ({})", self.why_unreached(node))));
        faults::set(
            FaultKind::Unreachable,
            cut.map(|it| format!("it cannot reach these running nodes: {it}")),
        );

        // A log that waits for space is reported as a full disk.
        let is_stalled = has(Trouble::Stalled(me)) && !self.host.space().is_log_waiting();
        let waited_s = longest_write().as_secs();
        let stalled = format!("a write to its disk has not ended for {waited_s} s");
        faults::set(FaultKind::DiskStalled, is_stalled.then_some(stalled));

        let times = own.sync_ms.zip(troubles::sync_ms_beside(reports, me));
        let slow = times.filter(|_| has(Trouble::Slow(me))).map(|(own_ms, others_ms)| {
            format!("its disk syncs in {own_ms} ms, those of the others in {others_ms} ms")
        });
        faults::set(FaultKind::DiskSlow, slow);

        let wrong =
            "its clock is so far from the others that they refuse new connections".to_owned();
        let untimely = list(own.unreached.iter()).filter(|_| has(Trouble::Untimely)).map(|peers| {
            format!("it refuses the certificate of {peers} as not valid now, so a clock is wrong")
        });
        faults::set(FaultKind::ClockRefused, has(Trouble::Clock(me)).then_some(wrong).or(untimely));

        let stuck = confirmed.iter().filter_map(|trouble| {
            if let Trouble::Stuck(group, _) = trouble { Some(group) } else { None }
        });
        let stuck = list(stuck).map(|groups| format!("it applies no entries of group {groups}"));
        faults::set(FaultKind::ReplicaStuck, stuck);
    }

    fn why_unreached(&self, node: NodeId) -> String {
        match self.silent.get(&node) {
            Some((_, Some(error))) => error.clone(),
            Some((_, None)) => "no answer".to_owned(),
            None => "it has no session with this node".to_owned(),
        }
    }
}

fn longest_write() -> Duration {
    syncs::LOG.running().max(syncs::BLOBS.running())
}

/// The first items, separated by commas; `None` without any.
fn list(items: impl Iterator<Item = impl ToString>) -> Option<String> {
    const NAMED_MAX: usize = 20;
    let named: Vec<String> = items.take(NAMED_MAX).map(|item| item.to_string()).collect();
    (!named.is_empty()).then(|| named.join(", "))
}
