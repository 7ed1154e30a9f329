//! Commands that change the cluster map. Invariant: node ids and replica ids are not reused.

use protocol::command::LimitedItem;
use protocol::models::Registry;
use protocol::nodes::{
    ClusterMap, Command, Hold, NODES_MAX, Node, NodeStart, Placement, Registration, Residence,
    SHARDS, Secrets, StartId, StartStatus, State, TOKENS_MAX, Token,
};
use protocol::plans::{BuiltInPlan, PLANS_MAX, Plan};
use protocol::recorded_time::RecordedTime;
use protocol::trust::{Progress, Rotation};
use protocol::{ClusterId, Digest, GroupId, NodeId, Outcome, Refusal, ReplicaId, Reply, Time};

use super::models;
use super::resident::Table;

#[cfg(test)]
mod tests;

mod changes;
mod regions;
mod restore_plan;
mod trust;

pub use restore_plan::RestorePlan;

pub(super) use protocol::nodes::Command as MetaCommand;

/// The cluster map; empty in all groups except the meta group.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// One row or none.
    pub(super) map: Table<(), ClusterMap>,
    /// One row in a cluster that was restored from a backup.
    pub(super) hold: Table<(), Hold>,
    /// One row after the first rotation of certificates has begun.
    pub(super) rotation: Table<(), Rotation>,
    pub(super) time: Table<(), RecordedTime>,
}

impl Tables {
    /// The cluster map, if the cluster is bootstrapped.
    #[must_use]
    pub fn map(&self) -> Option<&ClusterMap> {
        self.map.get(&())
    }

    /// The hold of a restored cluster, also after its end.
    #[must_use]
    pub fn hold(&self) -> Option<Hold> {
        self.hold.get(&()).copied()
    }

    #[must_use]
    pub fn time(&self) -> RecordedTime {
        self.time.get(&()).cloned().unwrap_or_default()
    }

    /// Makes the nodes take their clocks as right.
    fn forget_time(&mut self) {
        // Earlier protocol versions have no row.
        if let Some(mut time) = self.time.get(&()).cloned() {
            time.last = None;
            self.time.insert((), time);
        }
    }

    /// The newest rotation of certificates.
    #[must_use]
    pub fn rotation(&self) -> Option<&Rotation> {
        self.rotation.get(&())
    }

    /// The rotation of certificates that is running.
    #[must_use]
    pub fn running_rotation(&self) -> Option<&Progress> {
        match self.rotation()? {
            Rotation::Running(progress) => Some(progress),
            Rotation::Completed { .. } => None,
        }
    }

    /// Wraps a copy of the cluster map, so that placement can simulate changes.
    pub fn of(map: ClusterMap) -> Self {
        let mut tables = Self::default();
        tables.map.insert((), map);
        tables
    }

    /// Applies a command directly, without the Raft log. For simulations on tables from [`Self::of`].
    pub fn attempt(&mut self, command: Command) -> Outcome {
        apply(self, Time(0), command)
    }

    /// Resets the map for a cluster that is restored from a backup: a new cluster id, one new node, and no
    /// replicas, join tokens or other data of the old nodes. Plans, operator keys and the pepper stay, so
    /// existing keys remain valid.
    pub fn reset_for_restore(&mut self, plan: &RestorePlan) {
        self.forget_time();
        let Some(map) = self.map.get_mut(&()) else { return };
        let &RestorePlan { cluster, cookie, node: id, at, .. } = plan;
        let registration = plan.registration.clone();
        let node = Node { id, registration, joined_at: at, state: State::Active, lost: false };
        self.hold.insert((), Hold::Since(at));
        self.rotation.remove(&());
        map.models.remove_versions_with(&plan.missing_parts);
        map.cluster = cluster;
        map.revision += 1;
        map.secrets.cookie = cookie;
        map.nodes = [(id, node)].into();
        map.tokens.clear();
        map.next_node = id.0 + 1;
        for (group, &replica) in &plan.replicas {
            map.next_replica = map.next_replica.max(replica.0 + 1);
            let placement = map.groups.entry(*group).or_default();
            let at_home = |earlier| Residence { is_promoted: false, copy: None, ..earlier };
            *placement = Placement {
                residence: placement.residence.take().map(at_home),
                replicas: [(replica, id)].into(),
                voting: [replica].into(),
                preferred: id,
                epoch: placement.epoch + 1,
                ..Placement::default()
            };
        }
    }
}

pub(super) fn apply(tables: &mut Tables, now: Time, mut command: Command) -> Outcome {
    if let Command::Bootstrap { cluster, secrets, registration } = command {
        return bootstrap(tables, now, cluster, secrets, registration, SHARDS);
    }
    if let Command::BootstrapWithShards { cluster, secrets, registration, shards } = command {
        return bootstrap(tables, now, cluster, secrets, registration, shards);
    }
    if command == Command::Resume {
        if let Some(Hold::Since(_)) = tables.hold() {
            tables.hold.insert((), Hold::Ended(now));
        }
        tables.forget_time();
        return Ok(Reply::Done);
    }
    if let Command::RecordTime { previous, now, held_since } = command {
        let mut time = tables.time();
        if time.last != previous {
            return Err(Refusal::Exists);
        }
        time.record(now, held_since);
        tables.time.insert((), time);
        return Ok(Reply::Done);
    }
    if let Command::Trust(command) = command {
        return trust::apply(tables, now, command);
    }
    if let Command::Register { node, registration, .. } = &mut command {
        trust::keep_registered_key(tables, *node, registration);
    }
    let map = tables.map.get_mut(&()).ok_or(Refusal::NotFound)?;
    let outcome = change(map, now, command);
    if outcome.is_ok() {
        map.revision += 1;
        // A removed node may have been the last that held a rotation back.
        trust::advance(tables, now);
    }
    outcome
}

fn change(map: &mut ClusterMap, now: Time, command: Command) -> Outcome {
    match command {
        Command::Bootstrap { .. }
        | Command::BootstrapWithShards { .. }
        | Command::Resume
        | Command::RecordTime { .. }
        | Command::Trust(_) => unreachable!("handled by the caller"),
        Command::Init { key } => {
            if !map.operators.is_empty() {
                return Err(Refusal::Initialised);
            }
            map.operators.insert(key, now);
            Ok(Reply::Done)
        }
        Command::IssueToken { token, expires_at } => issue(map, now, token, expires_at),
        Command::Join { token, registration } => join(map, now, token, registration),
        Command::Register { node, registration, before } => {
            register(map, node, registration, before)
        }
        Command::AddReplica { group, node } => changes::add_replica(map, group, node),
        Command::RemoveReplica { group, replica } => changes::remove_replica(map, group, replica),
        Command::DropDamagedReplica { group, replica } => {
            changes::lose_replica(map, group, replica)
        }
        Command::ReportMembership { group, index, voting, members } => {
            changes::confirm(map, group, index, &voting, &members)
        }
        Command::SetPreferredLeader { group, node } => changes::prefer(map, group, node),
        Command::PinLeader { group, node } => changes::pin(map, group, node),
        Command::UnpinLeaders => {
            map.groups.values_mut().for_each(|placement| placement.pinned = false);
            Ok(Reply::Done)
        }
        Command::SetState { node, state } => changes::set_state(map, node, state),
        Command::SetLost { node, lost } => {
            map.nodes.get_mut(&node).ok_or(Refusal::NotFound)?.lost = lost;
            Ok(Reply::Done)
        }
        Command::RemoveNode { node } => changes::remove_node(map, node),
        Command::DigestMarker => Ok(Reply::Marked),
        Command::SetPlan { plan, if_version } => set_plan(map, *plan, if_version),
        Command::RaiseProtocol { to } => raise_protocol(map, to),
        Command::Claim(_)
        | Command::Release(_)
        | Command::ReportEvents(_)
        | Command::SetTerms(_)
        | Command::Operator(_) => {
            unreachable!("handled by the machine")
        }
        Command::Region(command) => regions::change(map, command),
        Command::Model(command) => models::change(&mut map.models, now, command),
    }
}

fn bootstrap(
    tables: &mut Tables,
    now: Time,
    cluster: ClusterId,
    secrets: Secrets,
    registration: Registration,
    shards: u32,
) -> Outcome {
    if tables.map().is_some() {
        return Err(Refusal::Exists);
    }
    let id = NodeId(1);
    let protocol_version = registration.protocol.max;
    let node = Node { id, registration, joined_at: now, state: State::Active, lost: false };
    let alone = |group: u32| {
        let replica = ReplicaId(u64::from(group) + 1);
        let placement = Placement {
            replicas: [(replica, id)].into(),
            voting: [replica].into(),
            preferred: id,
            epoch: 1,
            ..Placement::default()
        };
        (GroupId(group), placement)
    };
    let map = ClusterMap {
        cluster,
        revision: 1,
        secrets,
        nodes: [(id, node.clone())].into(),
        groups: (0..=shards).map(alone).collect(),
        tokens: std::collections::BTreeMap::new(),
        operators: std::collections::BTreeMap::new(),
        next_node: 2,
        next_replica: u64::from(shards) + 2,
        plans: BuiltInPlan::ALL
            .map(|plan| plan.plan_at(protocol_version))
            .map(|plan| (plan.name.clone(), plan))
            .into(),
        protocol_version,
        models: Registry::default(),
    };
    tables.map.insert((), map);
    Ok(Reply::Node(Box::new(node)))
}

fn set_plan(map: &mut ClusterMap, plan: Plan, if_version: Option<u64>) -> Outcome {
    let now = map.plans.get(&plan.name).map_or(0, |plan| plan.version);
    if let Some(expected) = if_version.filter(|&expected| expected != now) {
        return Err(Refusal::VersionMismatch { expected, now });
    }
    if now == 0 && map.plans.len() >= PLANS_MAX {
        let got = map.plans.len() as u64 + 1;
        return Err(Refusal::TooMany { what: LimitedItem::Plans, got, limit: PLANS_MAX as u64 });
    }
    let plan = Plan { version: now + 1, ..plan };
    map.plans.insert(plan.name.clone(), plan.clone());
    Ok(Reply::Plan(Box::new(plan)))
}

/// Raises the protocol version. It is never lowered, because nodes could then not read newer log entries.
fn raise_protocol(map: &mut ClusterMap, to: u16) -> Outcome {
    let supported = map.nodes.values().all(|node| node.registration.protocol.supports(to));
    if to <= map.protocol_version || !supported {
        return Err(Refusal::ProtocolNotRaised { active: map.protocol_version, to });
    }
    map.protocol_version = to;
    Ok(Reply::Done)
}

fn check_protocol(map: &ClusterMap, registration: &Registration) -> Result<(), Refusal> {
    let (active, supported) = (map.protocol_version, registration.protocol);
    if supported.supports(active) {
        Ok(())
    } else {
        Err(Refusal::ProtocolUnsupported { active, supported })
    }
}

fn issue(map: &mut ClusterMap, now: Time, token: Digest, expires_at: Time) -> Outcome {
    map.tokens.retain(|_, token| now < token.expires_at);
    if map.tokens.len() >= TOKENS_MAX {
        let got = map.tokens.len() as u64 + 1;
        return Err(Refusal::TooMany { what: LimitedItem::Tokens, got, limit: TOKENS_MAX as u64 });
    }
    map.tokens.insert(token, Token { expires_at, used_by: None });
    Ok(Reply::Token(expires_at))
}

fn join(map: &mut ClusterMap, now: Time, token: Digest, registration: Registration) -> Outcome {
    let known = map.tokens.get(&token).filter(|token| now < token.expires_at);
    let used_by = known.ok_or(Refusal::BadToken)?.used_by;
    check_protocol(map, &registration)?;
    if let Some(node) = used_by {
        return joined_before(map, node, registration);
    }
    if map.nodes.len() >= NODES_MAX {
        let got = map.nodes.len() as u64 + 1;
        return Err(Refusal::TooMany { what: LimitedItem::Nodes, got, limit: NODES_MAX as u64 });
    }
    let id = NodeId(map.next_node);
    if let Some(token) = map.tokens.get_mut(&token) {
        token.used_by = Some(id);
    }
    map.next_node += 1;
    let node = Node { id, registration, joined_at: now, state: State::Active, lost: false };
    map.nodes.insert(id, node.clone());
    let replica = host(map, GroupId::META, id);
    Ok(Reply::Joined { node: Box::new(node), replica })
}

/// Handles a repeated join: a node with the same certificate key that never ran gets the same id again.
fn joined_before(map: &mut ClusterMap, id: NodeId, registration: Registration) -> Outcome {
    let replica = map.replica_on(GroupId::META, id).ok_or(Refusal::BadToken)?;
    let node = map.nodes.get_mut(&id).ok_or(Refusal::BadToken)?;
    let known = &node.registration;
    if known.pin != registration.pin || known.incarnation != registration.incarnation {
        return Err(Refusal::BadToken);
    }
    node.registration = registration;
    Ok(Reply::Joined { node: Box::new(node.clone()), replica })
}

/// Registers a restart of a node. Rejected unless it follows the registered start and has the same certificate key.
fn register(
    map: &mut ClusterMap,
    id: NodeId,
    registration: Registration,
    before: Vec<StartId>,
) -> Outcome {
    let supported = check_protocol(map, &registration);
    let node = map.nodes.get_mut(&id).ok_or(Refusal::NotFound)?;
    let Registration { incarnation, start_id, pin, .. } = registration;
    let status = node.registration.start_status(&NodeStart { incarnation, start_id, before });
    if !matches!(status, StartStatus::Current | StartStatus::Restart)
        || pin != node.registration.pin
    {
        return Err(Refusal::Exists);
    }
    supported?;
    node.registration = registration;
    node.lost = false;
    Ok(Reply::Node(Box::new(node.clone())))
}

fn host(map: &mut ClusterMap, group: GroupId, node: NodeId) -> ReplicaId {
    let replica = ReplicaId(map.next_replica);
    map.next_replica += 1;
    let placement = map.groups.entry(group).or_default();
    placement.replicas.insert(replica, node);
    placement.epoch += 1;
    replica
}
