//! The cluster as this node sees it: the cluster map, the Raft state on this node, and the latest reports of all
//! nodes.

use std::collections::BTreeMap;

use actors::jobs::WorkerLoad;
use actors::node_stats::NodeStats;
use actors::remote::{PeerState, PeerTransport as _};
use protocol::nodes::{self, ClusterMap, Placement};
use protocol::{GroupId, NodeId, ReplicaId};
use raft::faults::{self, Description, FaultKind, Severity};
use raft::{Group, placement};
use web::app::App;

use crate::cluster_metrics::members::state;

/// Largest lag, in entries, at which a replica counts as up to date.
const CLOSE: u64 = 100;

/// All data of one view, read once.
pub(super) struct ClusterSnapshot<'a> {
    app: &'a App,
    map: &'a ClusterMap,
    me: NodeId,
    loads: BTreeMap<NodeId, WorkerLoad>,
    node_stats: BTreeMap<NodeId, NodeStats>,
    ahead: BTreeMap<NodeId, i64>,
    /// Documents of scan requests, by the node that scored them.
    scanned: BTreeMap<NodeId, u64>,
    leaders: BTreeMap<GroupId, NodeId>,
}

impl<'a> ClusterSnapshot<'a> {
    pub(super) fn new(app: &'a App, map: &'a ClusterMap) -> Self {
        let loads = app.system.workers.loads();
        Self {
            me: app.system.host.node(),
            leaders: leaders(app, map, &loads),
            node_stats: app.system.cluster_stats.all(),
            ahead: base::clock::clock_offsets(),
            scanned: app.system.scans.placed(),
            app,
            map,
            loads,
        }
    }

    pub(super) fn cluster(&self) -> api::cluster::Cluster {
        let reported_at = base::clock::wall().to_string();
        api::cluster::Cluster {
            cluster_id: self.map.cluster.to_string(),
            reported_by: self.me.to_string(),
            told_by: self.me.to_string(),
            told_at: reported_at.clone(),
            reported_at,
            protocol_version: self.map.protocol_version,
            wire: self.map.protocol_version,
            leader: self.leaders.get(&GroupId::META).map(NodeId::to_string),
            nodes: self.map.nodes.values().map(|node| self.node(node)).collect(),
            shards: self.map.groups.iter().map(|(&id, at)| self.shard(id, at)).collect(),
            lost_content: self.lost_content(),
            full_nodes: self.full_nodes(),
            moves: self.map.shards().flat_map(|(id, at)| self.moves(id, at)).collect(),
            held_since: self.held_since(),
            faults: self.faults(),
        }
    }

    fn faults(&self) -> Vec<api::cluster::Fault> {
        let mut by_node = self.app.system.host.health().faults_of_peers();
        by_node.insert(self.me, faults::own());
        let mut all = BTreeMap::new();
        for (node, faults) in by_node {
            for (kind, detail) in faults {
                all.entry((kind, (!kind.is_of_cluster()).then_some(node))).or_insert(detail);
            }
        }
        all.into_iter().map(|((kind, node), detail)| fault(kind, node, detail)).collect()
    }

    fn held_since(&self) -> Option<String> {
        let meta = self.app.system.host.group(GroupId::META)?;
        let hold = meta.view().nodes.hold()?;
        match hold {
            nodes::Hold::Since(at) => Some(at.to_string()),
            nodes::Hold::Ended(_) => None,
        }
    }

    fn full_nodes(&self) -> Vec<String> {
        let system = &self.app.system;
        let is_full = |&&node: &&NodeId| {
            if node == self.me {
                system.host.space().is_full()
            } else {
                system.workers.is_full(node)
            }
        };
        self.map.nodes.keys().filter(is_full).map(NodeId::to_string).collect()
    }

    fn lost_content(&self) -> Vec<String> {
        let lost = self.app.system.blobs.lost().into_iter();
        let mut names: Vec<_> =
            lost.map(|blob| format!("{} of tenant {}", blob.owner, blob.tenant)).collect();
        names.dedup();
        names
    }

    fn node(&self, node: &nodes::Node) -> api::cluster::Node {
        let registration = &node.registration;
        let led = self.leaders.iter();
        let led = led.filter(|(group, leader)| !group.is_meta() && **leader == node.id);
        let held = self.map.shards().filter(|(at, _)| self.map.replica_on(*at, node.id).is_some());
        let labels = registration.labels.iter();
        let load = self.loads.get(&node.id);
        let node_stats = self.node_stats.get(&node.id);
        let documents_scored = self.scanned.get(&node.id).copied().unwrap_or(0);
        let last_seen_ms = self.last_seen_ms(node.id);
        let clock_offset_ms = if node.id == self.me { Some(0) } else { self.ahead(node.id) };
        let certificate_ttl_s = node_stats.map(|node_stats| node_stats.certificate_term_s);
        let corruptions = node_stats.map(|node_stats| node_stats.damaged);
        api::cluster::Node {
            id: node.id.to_string(),
            incarnation: registration.incarnation,
            state: state(node, self.is_up(node.id)).to_owned(),
            http: registration.http.clone(),
            peer: registration.peer.clone(),
            version: registration.version.clone(),
            protocol_versions: registration.protocol.into(),
            wire: registration.protocol.into(),
            pressure: load.map(WorkerLoad::pressure_s),
            documents: load.map(|load| load.documents),
            slots: load.map(|load| load.slots),
            documents_per_s: load.map(WorkerLoad::documents_per_s),
            documents_scored,
            scanned: documents_scored,
            shards_led: led.count(),
            replicas: held.count(),
            lag: self.lag_of(node.id),
            last_seen_ms,
            heard_ms: last_seen_ms,
            clock_offset_ms,
            clock_ahead_ms: clock_offset_ms,
            certificate_expires_at: node_stats
                .map(|node_stats| node_stats.certificate_ends.to_string()),
            certificate_ttl_s,
            certificate_term_s: certificate_ttl_s,
            checkpoint_overdue_s: node_stats.and_then(NodeStats::overdue_s),
            corruptions,
            damaged: corruptions,
            labels: labels.map(|(name, value)| (name.to_string(), value.clone())).collect(),
            weight: registration.weight,
        }
    }

    fn is_up(&self, node: NodeId) -> bool {
        if node == self.me {
            return true;
        }
        let states = self.app.transport.states();
        let states = states.borrow();
        matches!(states.get(&node.0), Some(PeerState::Up { .. }))
    }

    fn last_seen_ms(&self, node: NodeId) -> Option<u64> {
        if node == self.me {
            return Some(0);
        }
        self.app
            .system
            .workers
            .since_last_report(node)
            .map(|since_report| since_report.as_millis() as u64)
    }

    fn ahead(&self, node: NodeId) -> Option<i64> {
        self.ahead.get(&node).copied()
    }

    /// The largest lag of the node's replicas, in entries.
    fn lag_of(&self, node: NodeId) -> Option<u64> {
        let groups = self.map.groups.keys();
        let held = groups.filter_map(|&id| Some((id, self.map.replica_on(id, node)?)));
        held.filter_map(|(id, replica)| self.lag(id, replica)).max()
    }

    /// The lag of a replica in entries, as its leader reports it.
    fn lag(&self, group: GroupId, replica: ReplicaId) -> Option<u64> {
        let leader = self.leaders.get(&group)?;
        let stats = self.node_stats.get(leader)?.replicas.get(&group)?;
        stats.lags.get(&replica).copied().flatten()
    }

    fn shard(&self, id: GroupId, placement: &Placement) -> api::cluster::Shard {
        let group = self.app.system.host.group(id);
        let leader = self.leaders.get(&id).copied();
        let stats = leader.and_then(|leader| self.node_stats.get(&leader)?.replicas.get(&id));
        let epoch = group.as_ref().map(|group| group.view().epoch().0);
        api::cluster::Shard {
            id: id.0,
            leader: leader.map(|leader| leader.to_string()),
            preferred_leader: placement.preferred.to_string(),
            preferred: placement.preferred.to_string(),
            replicas: self.replicas(id, placement, group.as_ref()),
            voters_wanted: placement::voters_wanted(self.map, id),
            epoch: epoch.or_else(|| stats.map(|stats| stats.epoch)).unwrap_or(0),
            applied: group
                .as_ref()
                .map(Group::applied)
                .or_else(|| stats.map(|stats| stats.applied)),
        }
    }

    fn replicas(
        &self,
        id: GroupId,
        placement: &Placement,
        group: Option<&Group>,
    ) -> Vec<api::cluster::Replica> {
        let members = group.map(Group::members).unwrap_or_default();
        let known = members.iter().map(|member| (member.replica, member.node, member.voter));
        let mut known: Vec<_> = known.collect();
        if known.is_empty() {
            // This node has no replica, so it knows only the placement.
            let votes = |replica| placement.voting.contains(replica);
            let placed = placement.replicas.iter();
            known.extend(placed.map(|(replica, &node)| (*replica, node, votes(replica))));
        }
        let replica = |(replica, node, voter): (ReplicaId, NodeId, bool)| api::cluster::Replica {
            node: node.to_string(),
            replica_id: replica.0,
            role: if voter { "voter" } else { "learner" }.to_owned(),
            lag: self.lag(id, replica),
            applied: self.applied(id, replica, node),
        };
        known.into_iter().map(replica).collect()
    }

    fn applied(&self, group: GroupId, replica: ReplicaId, node: NodeId) -> Option<u64> {
        let stats = self.node_stats.get(&node)?.replicas.get(&group)?;
        (stats.replica == replica).then_some(stats.applied)
    }

    fn moves(&self, group: GroupId, placement: &Placement) -> Vec<api::cluster::Move> {
        let mut moves = Vec::new();
        for (&replica, &node) in &placement.replicas {
            let leaving = placement.leaving.contains(&replica);
            let is_copy = placement.copy() == Some((replica, node));
            if leaving || !placement.voting.contains(&replica) && !is_copy {
                let lag = self.lag(group, replica);
                moves.push(api::cluster::Move {
                    shard: group.0,
                    node: node.to_string(),
                    replica_id: replica.0,
                    direction: if leaving { "leaving" } else { "joining" }.to_owned(),
                    stage: self.stage(group, node, leaving, lag).to_owned(),
                    lag,
                });
            }
        }
        moves
    }

    fn stage(&self, group: GroupId, node: NodeId, leaving: bool, lag: Option<u64>) -> &'static str {
        match (leaving, lag) {
            (true, _) if self.leaders.get(&group) == Some(&node) => "hands leadership over",
            (true, _) => "goes when the others vote without it",
            (false, None) => "waits for its leader",
            (false, Some(lag)) if lag > CLOSE => "copies the log or the state",
            (false, Some(_)) => "copies blobs, then votes",
        }
    }
}

fn fault(kind: FaultKind, node: Option<NodeId>, detail: String) -> api::cluster::Fault {
    let Description { name, topic, severity, hint } = kind.description();
    api::cluster::Fault {
        kind: name.to_owned(),
        node: node.map(|node| node.to_string()),
        severity: if severity == Severity::Fail { "fail" } else { "warn" }.to_owned(),
        topic: topic.to_owned(),
        detail: node.map(|node| format!("{node}: {detail}")).unwrap_or(detail),
        hint: hint.to_owned(),
    }
}

/// The leader of each group, as the replica on this node knows it; without one, as the leader last reported.
fn leaders(
    app: &App,
    map: &ClusterMap,
    loads: &BTreeMap<NodeId, WorkerLoad>,
) -> BTreeMap<GroupId, NodeId> {
    let said = loads.iter().flat_map(|(&node, load)| load.leads.iter().map(move |&at| (at, node)));
    let mut leaders: BTreeMap<_, _> = said.collect();
    for &group in map.groups.keys() {
        let Some(here) = app.system.host.group(group) else { continue };
        match here.leader() {
            Some(leader) => leaders.insert(group, leader),
            None => leaders.remove(&group),
        };
    }
    leaders
}
