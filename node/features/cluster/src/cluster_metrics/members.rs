//! Metrics of nodes, their faults, replica moves and versions.

use std::collections::BTreeMap;

use actors::System;
use actors::remote::{PeerState, PeerTransport};
use prometheus::core::Collector;
use prometheus::{Gauge, IntCounterVec, IntGauge, IntGaugeVec, Opts};
use protocol::nodes::{ClusterMap, Node, State};
use raft::faults::FaultKind;

/// Every state of a node, so that a state without nodes is shown as zero.
const STATES: [&str; 6] = ["up", "draining", "drained", "removing", "down", "lost"];

/// Metrics of the cluster as a whole, as this node sees it.
#[derive(Debug)]
pub(super) struct Members {
    nodes: IntGaugeVec,
    groups: IntGauge,
    leaderless: IntGauge,
    short: IntGauge,
    moving: IntGauge,
    moves: IntCounterVec,
    protocol_version: IntGauge,
    clock_skew: Gauge,
    pressure: Gauge,
    faults: IntGaugeVec,
    held: IntGauge,
}

impl Members {
    pub(super) fn new() -> Result<Self, prometheus::Error> {
        let moves = Opts::new(
            "raft_membership_changes_total",
            "Changes of memberships and leaders led by this node",
        );
        Ok(Self {
            nodes: IntGaugeVec::new(
                Opts::new("nodes", "Nodes by state, as this node sees them"),
                &["state"],
            )?,
            groups: IntGauge::new("raft_groups", "Shards of the cluster, and its meta group")?,
            leaderless: IntGauge::new(
                "groups_without_leader",
                "Groups with a replica on this node and without a known leader",
            )?,
            short: IntGauge::new(
                "raft_groups_under_replicated",
                "Groups with fewer voters than they should have",
            )?,
            moving: IntGauge::new("replicas_moving", "Replicas that are being added or removed")?,
            moves: IntCounterVec::new(moves, &["kind", "stage"])?,
            protocol_version: IntGauge::new(
                "protocol_version",
                "Protocol version that the cluster uses",
            )?,
            clock_skew: Gauge::new(
                "clock_skew_seconds",
                "Largest difference between the clocks of this node and another",
            )?,
            pressure: Gauge::new(
                "queue_drain_seconds",
                "Time until the queue of this node's inference slots is empty",
            )?,
            faults: IntGaugeVec::new(
                Opts::new("fault", "1 for each kind of fault that this node has found"),
                &["kind"],
            )?,
            held: IntGauge::new("cluster_held", "1 while a restored cluster waits to be resumed")?,
        })
    }

    pub(super) fn all(&self) -> [&dyn Collector; 11] {
        [
            &self.nodes,
            &self.groups,
            &self.leaderless,
            &self.short,
            &self.moving,
            &self.moves,
            &self.protocol_version,
            &self.clock_skew,
            &self.pressure,
            &self.faults,
            &self.held,
        ]
    }

    pub(super) fn fill(&self, system: &System, transport: &impl PeerTransport) {
        let groups = system.host.groups();
        let leaderless = groups.iter().filter(|group| group.leader().is_none()).count();
        self.leaderless.set(leaderless as i64);
        for (kind, stage, count) in system.host.moves().counts() {
            self.moves.with_label_values(&[kind.name(), stage.name()]).inc_by(count);
        }
        let apart_ms = base::clock::clock_offsets().into_values().map(i64::unsigned_abs).max();
        self.clock_skew.set(apart_ms.unwrap_or(0) as f64 / 1_000.0);
        let load = system.workers.loads().remove(&system.host.node());
        self.pressure.set(load.map_or(0.0, |load| load.pressure_s()));
        let faults = raft::faults::own();
        for kind in FaultKind::ALL {
            let gauge = self.faults.with_label_values(&[kind.description().name]);
            gauge.set(faults.contains_key(&kind).into());
        }
        let map = system.host.map().borrow().clone();
        if let Some(map) = map {
            self.held.set(system.host.active_since().is_none().into());
            self.fill_nodes(&map, |node| {
                let up = transport.states().borrow().get(&node.id.0).copied();
                node.id == system.host.node() || matches!(up, Some(PeerState::Up { .. }))
            });
        }
    }

    fn fill_nodes(&self, map: &ClusterMap, is_up: impl Fn(&Node) -> bool) {
        let mut counts: BTreeMap<&str, i64> = STATES.map(|state| (state, 0)).into();
        for node in map.nodes.values() {
            *counts.entry(state(node, is_up(node))).or_default() += 1;
        }
        for (state, count) in counts {
            self.nodes.with_label_values(&[state]).set(count);
        }
        self.groups.set(map.groups.len() as i64);
        let short = map.groups.iter().filter(|(group, at)| {
            at.stable_replicas().count() < raft::placement::voters_wanted(map, **group)
        });
        self.short.set(short.count() as i64);
        let moving = |at: &protocol::nodes::Placement| {
            let joining = at.replicas.keys().filter(|id| !at.voting.contains(id));
            joining.chain(&at.leaving).count() as i64
        };
        self.moving.set(map.shards().map(|(_, at)| moving(at)).sum());
        self.protocol_version.set(i64::from(map.protocol_version));
    }
}

/// The state of a node, as in `GET /admin/v1/cluster`.
pub(crate) fn state(node: &Node, up: bool) -> &'static str {
    match (up, node.state) {
        (false, _) if node.lost => "lost",
        (false, _) => "down",
        (true, State::Active) => "up",
        (true, state) => state.name(),
    }
}
