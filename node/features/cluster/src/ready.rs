//! The probes of a node. It is ready when all groups have leaders and it has applied what was committed at its start. It
//! takes traffic as long as it serves any shard, so that a partial outage does not become a total one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use actors::System;
use actors::remote::{ClusterTransport, PeerState, PeerTransport as _};
use axum::http::HeaderValue;
use backup::Backups;
use protocol::nodes::ClusterMap;
use protocol::versions::ProtocolRange;
use protocol::{GroupId, NodeId};
use raft::Group;
use raft::node::Votes;
use server::tls::Tls;
use web::report::{DiskReport, GroupReport, HttpCertificate, ProtocolVersions, Report, Settings};
use web::status::{Check, Status};

/// State of the node, for the probes.
#[derive(Debug)]
pub struct NodeStatus {
    system: System,
    backups: Backups,
    transport: ClusterTransport,
    tls: Option<Tls>,
    /// The commit index of each group when it was first seen here.
    seen: Mutex<BTreeMap<GroupId, u64>>,
    /// When another node last reported that it leads a group.
    reported_leaders: Mutex<BTreeMap<GroupId, Instant>>,
}

/// Time without a leader after which this node reports it: no election begins before 1.5 s, and an idle leader
/// sends a heartbeat every 0.6 s.
const MOMENT: Duration = Duration::from_millis(1_200);

impl NodeStatus {
    /// Observes a running node.
    #[must_use]
    pub fn new(
        system: System,
        backups: Backups,
        transport: ClusterTransport,
        tls: Option<Tls>,
    ) -> Self {
        Self {
            system,
            backups,
            transport,
            tls,
            seen: Mutex::default(),
            reported_leaders: Mutex::default(),
        }
    }

    fn map(&self) -> Option<Arc<ClusterMap>> {
        self.system.host.map().borrow().clone()
    }

    fn settings(&self) -> Settings {
        let settings = self.system.slots.settings();
        let identity = self.system.slots.identity();
        let checkpoint_s = self.system.host.checkpoint_every().as_secs();
        Settings {
            slots: settings.slots,
            delay_ms: settings.delay.as_millis() as u64,
            engine: identity.engine.clone(),
            model: identity.name.clone(),
            model_sha256: identity.sha256.clone(),
            checkpoint_interval_s: checkpoint_s,
            checkpoint_s,
            has_backup_place: self.backups.has_place(),
        }
    }

    fn peers_up(&self) -> usize {
        let states = self.transport.states();
        let states = states.borrow();
        states.values().filter(|state| matches!(state, PeerState::Up { .. })).count()
    }

    fn leaders(&self) -> Check {
        let Some(map) = self.map() else {
            return check("leaders", false, "the cluster map is not known yet");
        };
        let reported = self.reported_leaders();
        let without: Vec<String> = map
            .groups
            .keys()
            .filter(|&&group| self.depends_on(&map, group) && !self.is_led(group, &reported))
            .map(GroupId::to_string)
            .collect();
        let detail = match without.len() {
            0 => format!("{} groups have a leader", map.groups.len()),
            _ => format!("no leader of group {}", without.join(", ")),
        };
        check("leaders", without.is_empty(), detail)
    }

    /// Whether this node is unready without a group. The loss of a region must not take the others out of service.
    fn depends_on(&self, map: &ClusterMap, group: GroupId) -> bool {
        let votes_here = || {
            map.groups[&group].stable_replicas().any(|(_, node)| node == self.system.host.node())
        };
        map.residence(group).is_none() || votes_here()
    }

    /// Whether the group has a leader with a quorum, as far as this node can tell. A recent contact with a leader
    /// is enough: leadership is transferred often, and requests wait for that.
    fn is_led(&self, group: GroupId, reported: &BTreeSet<GroupId>) -> bool {
        let Some(group) = self.system.host.group(group) else { return reported.contains(&group) };
        if group.since_leader_contact() < MOMENT {
            return true;
        }
        match group.leader() {
            Some(leader) if leader == self.system.host.node() => group.has_quorum(),
            Some(leader) => self.is_up(leader),
            None => false,
        }
    }

    /// Groups whose leader has recently reported itself. For groups without a replica on this node there is no
    /// other source.
    fn reported_leaders(&self) -> BTreeSet<GroupId> {
        let mut reported = self.reported_leaders.lock().unwrap_or_else(|_| std::process::abort());
        let now = Instant::now();
        for load in self.system.workers.loads().into_values() {
            reported.extend(load.leads.into_iter().map(|group| (group, now)));
        }
        reported.retain(|_, at| now.duration_since(*at) < MOMENT);
        reported.keys().copied().collect()
    }

    fn is_up(&self, node: NodeId) -> bool {
        let states = self.transport.states();
        let states = states.borrow();
        matches!(states.get(&node.0), Some(PeerState::Up { .. }))
    }

    fn caught_up(&self) -> Check {
        let mut seen = self.seen.lock().unwrap_or_else(|_| std::process::abort());
        let mut behind = Vec::new();
        for group in self.system.host.groups() {
            let target = *seen.entry(group.id()).or_insert_with(|| group.committed());
            if group.applied() < target {
                behind.push(group.id().to_string());
            }
        }
        let detail = match behind.len() {
            0 => "every replica has what was committed at the start".to_owned(),
            _ => format!("behind in group {}", behind.join(", ")),
        };
        check("caught_up", behind.is_empty(), detail)
    }

    /// The groups that have a leader, as far as this node can tell.
    fn led(&self) -> BTreeSet<GroupId> {
        let reported = self.reported_leaders();
        let groups = self.map().map(|map| Vec::from_iter(map.groups.keys().copied()));
        groups.into_iter().flatten().filter(|&group| self.is_led(group, &reported)).collect()
    }

    /// The checks of both probes.
    fn own_checks(&self, votes: Votes) -> Vec<Check> {
        let identity = self.system.slots.identity();
        let model = format!("{} on {} {}", identity.name, identity.engine, identity.engine_version);
        let stays = !self.system.host.is_shutting_down();
        let detail = if stays { "serving" } else { "about to stop" };
        let not_stopping = check("not_stopping", stays, detail);
        let mut checks =
            vec![self.caught_up(), Self::votes(votes), self.model(model), not_stopping];
        if self.system.host.space().is_log_waiting() {
            checks.push(check("log", false, "the log waits for disk space"));
        }
        if self.map().is_some_and(|map| is_about_to_serve(&map)) {
            checks.push(check("protocol", false, "the new protocol version is not active yet"));
        }
        checks
    }

    fn votes(votes: Votes) -> Check {
        match votes {
            Votes::Counted => check("votes", true, "no group waits for a vote of this node"),
            Votes::Unknown => check("votes", false, "the cluster map has not been confirmed yet"),
            Votes::Missing(groups) => {
                let groups: Vec<String> = groups.iter().map(GroupId::to_string).collect();
                let detail = format!("no vote here yet in group {}", groups.join(", "));
                check("votes", false, detail)
            }
        }
    }
}

impl NodeStatus {
    /// Whether every version in use is loaded on this node; `built_in` always is.
    fn model(&self, built_in: String) -> Check {
        match self.system.models.warm() {
            Ok(()) => check("model", true, built_in),
            Err(why) => check("model", false, why),
        }
    }
}

impl Status for NodeStatus {
    fn node(&self) -> Option<HeaderValue> {
        HeaderValue::from_str(&self.system.host.node().to_string()).ok()
    }

    fn checks(&self) -> Vec<Check> {
        let own = self.own_checks(self.system.host.votes());
        std::iter::once(self.leaders()).chain(own).collect()
    }

    fn traffic_checks(&self) -> Vec<Check> {
        let led = self.led();
        // A rolling update goes by this probe too, so it waits for the votes that can come.
        let votes = match self.system.host.votes() {
            Votes::Unknown if led.contains(&GroupId::META) => Votes::Unknown,
            Votes::Missing(groups) if groups.iter().any(|it| led.contains(it)) => {
                Votes::Missing(groups)
            }
            Votes::Unknown | Votes::Missing(_) | Votes::Counted => Votes::Counted,
        };
        let mut checks = self.own_checks(votes);
        if led.iter().all(|group| group.is_meta()) {
            checks.push(check("leaders", false, "it reaches the leader of no shard"));
        }
        checks.extend(self.system.host.health().ailment().map(|why| check("health", false, why)));
        checks
    }

    fn wire(&self) -> ProtocolVersions {
        let ProtocolRange { min, max } = ProtocolRange::SUPPORTED;
        ProtocolVersions { active: self.map().map(|map| map.protocol_version), min, max }
    }

    fn report(&self) -> Option<Report> {
        let system = &self.system;
        let host = &self.system.host;
        let map = self.map();
        let own = map.as_ref().and_then(|map| map.nodes.get(&host.node()));
        let load = system.workers.loads().remove(&host.node());
        let ahead = base::clock::clock_offsets().into_iter();
        let http_certificate = self.tls.as_ref().map(Tls::state);
        Some(Report {
            version: env!("CARGO_PKG_VERSION"),
            wire: self.wire(),
            state: own.map(|node| node.state.name().to_owned()),
            settings: self.settings(),
            pressure: load.as_ref().map_or(0.0, actors::jobs::WorkerLoad::pressure_s),
            documents: load.map_or(0, |load| load.documents),
            peers_up: self.peers_up(),
            peers: map.as_ref().map_or(0, |map| map.nodes.len().saturating_sub(1)),
            certificate_expires_at: host.peers().trust().expires_at().to_string(),
            http_certificate: http_certificate.map(|state| HttpCertificate {
                expires_at: state.expires_at.to_string(),
                problem: state.problem,
            }),
            clocks_ahead_ms: ahead.map(|(node, ms)| (node.to_string(), ms)).collect(),
            damage: host.damage().into_iter().map(|damage| damage.why).collect(),
            disk: DiskReport {
                full: host.space().is_full(),
                free_bytes: host.space().free(),
                reserve_bytes: host.space().reserve(),
                damaged_blobs: system.blobs.corruptions(),
                lost_content: system.blobs.lost().len(),
            },
            groups: host.groups().iter().map(group_report).collect(),
        })
    }
}

/// Whether tenants are still refused although all nodes are upgraded, as just after a start on old data. While an old
/// node remains, this one must be ready, or a rolling restart would never reach the old node.
fn is_about_to_serve(map: &ClusterMap) -> bool {
    map.protocol_version < ProtocolRange::OLDEST_SERVED
        && map.newer_protocol() >= Some(ProtocolRange::OLDEST_SERVED)
}

fn group_report(group: &Group) -> GroupReport {
    let open = group.is_owner();
    let applied = group.applied();
    let followers = group.members().iter().filter_map(|member| member.lag).max().unwrap_or(0);
    let lag = if open { followers } else { group.committed().saturating_sub(applied) };
    let checkpoint = group.checkpoint();
    GroupReport {
        group: group.id().0,
        replica_id: group.replica().0,
        leader: group.leader().map(|leader| leader.to_string()),
        owned: open,
        open,
        epoch: group.view().epoch().0,
        applied,
        lag,
        checkpoint_index: checkpoint.index,
        checkpoint_age_s: checkpoint.at.elapsed().as_secs(),
    }
}

fn check(name: &'static str, ok: bool, detail: impl Into<String>) -> Check {
    Check { name, ok, detail: detail.into() }
}
