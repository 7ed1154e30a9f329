//! Changes the memberships of the Raft groups until they match the cluster map.
//!
//! Only the leader of the meta group changes the map ([`crate::placement`]). Only the leader of a group changes
//! the membership of that group, one step at a time, and reports the result to the map. After a crash the next
//! leader finishes an interrupted step, because both leaders compare the actual with the wanted state.
//!
//! Order of a move: the new replica joins as a learner, catches up and becomes a voter; this is reported, and
//! the map marks the old replica as leaving. The old replica gives up leadership, then its vote; this is
//! reported, and only then its node deletes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use protocol::nodes::{ClusterMap, Command, Node};
use protocol::owner::Epoch;
use protocol::{GroupId, NodeId};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::group::{Group, MemberView};
use crate::node::replica_lifecycle::HANDOVERS_MAX;
use crate::node::{ELECTION_MIN, NodeHost};
use crate::placement;
use crate::ticks::ticks;
use crate::{boxed, failpoint};

mod copies;
mod counters;
mod step;
mod tasks;

pub use copies::is_changing;
pub use counters::{MembershipCounters, MembershipStep, StepOutcome};

/// Interval between two comparisons of actual and wanted state while there is nothing to do.
const INTERVAL: Duration = Duration::from_millis(200);
/// Interval while there is something to do.
const BUSY_INTERVAL: Duration = Duration::from_millis(40);
/// Delay after an event, so that several events are handled together.
const DEBOUNCE: Duration = Duration::from_millis(10);
/// A learner may become a voter when it is at most this many entries behind the leader.
const PROMOTE_LAG_MAX: u64 = 100;
/// A replica may take over leadership when it is at most this many entries behind.
pub(crate) const TRANSFER_LAG: u64 = 64;
/// A step that takes longer is cancelled and planned again.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two leadership transfers of a group, because a failed one costs seconds.
const TRANSFER_PAUSE: Duration = Duration::from_secs(5);

/// Time for which a new owner keeps leadership after its predecessor failed. By then the leases of the
/// predecessor have expired. An earlier transfer would make clients that wait for this wait again for the next
/// owner.
const NEW_OWNER_GRACE: Duration = Duration::from_secs(3);

/// What the controller must know about other nodes in addition to Raft's metrics.
pub trait PeerHealth: Send + Sync + 'static {
    /// Whether a node answers and is not about to stop.
    fn is_up(&self, node: NodeId) -> bool;

    /// Whether the actors of this node have a session with another, even one that is about to stop.
    fn is_connected(&self, node: NodeId) -> bool {
        self.is_up(node)
    }

    /// Whether the clock of this node is so far from those of most others that they refuse its certificate.
    fn has_wrong_clock(&self) -> bool {
        false
    }

    /// How many times less often than in a small cluster an unchanged report is repeated.
    fn idle_factor(&self) -> u32 {
        1
    }

    /// Whether another node has reported that its disk is full.
    fn is_full(&self, _node: NodeId) -> bool {
        false
    }

    /// Whether a node has all blobs that the entries of the group up to `index` refer to.
    fn has_blobs_up_to(&self, node: NodeId, group: GroupId, index: u64) -> bool;
}

/// State of the controller between two comparisons. It can be lost at any time.
struct MembershipController {
    host: Arc<NodeHost>,
    health: Arc<dyn PeerHealth>,
    replace_after: Option<Duration>,
    /// Nodes that do not answer, and since when; used only while this node leads the meta group.
    absent: BTreeMap<NodeId, Instant>,
    /// The map and the set of reachable nodes for which no change was needed. Planning is skipped until one of them
    /// differs.
    unchanged: Option<(Arc<ClusterMap>, BTreeSet<NodeId>)>,
    /// Groups that match this map, each with the log index of its membership. They are skipped until the map or the
    /// index changes.
    followed: (Option<Arc<ClusterMap>>, BTreeMap<GroupId, u64>),
    /// Earliest time of the next leadership transfer, by group.
    pauses: BTreeMap<GroupId, Instant>,
    /// Shards that this node owns, and until when it keeps their leadership ([`NEW_OWNER_GRACE`]).
    owned: BTreeMap<GroupId, (Epoch, Instant)>,
    removal_times: step::RemovalTimes,
    copies: copies::Copies,
    /// Running membership changes.
    steps: tasks::Tasks,
    /// Running leadership transfers.
    handovers: tasks::Tasks,
}

/// Runs until the node host is dropped. A node that does not answer for `replace_after` counts as lost, and its
/// replicas are created again on other nodes.
#[boxed]
pub async fn run(
    host: Arc<NodeHost>,
    health: Arc<dyn PeerHealth>,
    replace_after: Option<Duration>,
) {
    let mut changes = host.map();
    let mut controller = MembershipController {
        host,
        health,
        replace_after,
        absent: BTreeMap::new(),
        unchanged: None,
        followed: (None, BTreeMap::new()),
        pauses: BTreeMap::new(),
        owned: BTreeMap::new(),
        removal_times: step::RemovalTimes::default(),
        copies: copies::Copies::default(),
        steps: tasks::Tasks::default(),
        handovers: tasks::Tasks::default(),
    };
    let mut busy = false;
    let mut ticks = ticks(INTERVAL);
    loop {
        tokio::select! {
            () = tokio::time::sleep(BUSY_INTERVAL), if busy => {}
            _ = ticks.tick() => {}
            () = controller.steps.ended() => tokio::time::sleep(DEBOUNCE).await,
            () = controller.handovers.ended() => tokio::time::sleep(DEBOUNCE).await,
            // A group may wait for a change of the map.
            changed = changes.changed() => match changed {
                Ok(()) => tokio::time::sleep(DEBOUNCE).await,
                Err(_) => return,
            },
        }
        let Some(map) = changes.borrow_and_update().clone() else { continue };
        // While this node shuts down, it leaves all changes to the next leader.
        busy = !controller.host.is_shutting_down() && controller.reconcile(&map).await;
    }
}

impl MembershipController {
    /// Starts all steps that are due; `true` if more will follow soon.
    async fn reconcile(&mut self, map: &Arc<ClusterMap>) -> bool {
        let leads = |id| self.host.group(id).is_some_and(|group| group.is_owner());
        self.copies.retain(|id| leads(id) && is_changing(map, id));
        let mut busy = self.reconcile_map(map).await;
        busy |= self.transfer_leaderships(map);
        busy | self.follow(map)
    }

    /// Starts the next step of each group that this node owns; `true` unless all of them match the map.
    fn follow(&mut self, map: &Arc<ClusterMap>) -> bool {
        if !self.followed.0.as_ref().is_some_and(|of| Arc::ptr_eq(of, map)) {
            self.followed = (Some(Arc::clone(map)), BTreeMap::new());
        }
        let mut busy = false;
        for group in self.host.groups().into_iter().filter(Group::is_owner) {
            let (id, committed) = (group.id(), group.committed_membership_index());
            if committed.is_some() && self.followed.1.get(&id) == committed.as_ref() {
                continue;
            }
            busy = true;
            // Without a quorum every change fails at once, and openraft logs each failure as an error.
            if self.is_in_progress(id) || !group.has_quorum() {
                continue;
            }
            let step = step::Step {
                host: Arc::clone(&self.host),
                health: Arc::clone(&self.health),
                map: Arc::clone(map),
                group,
                removal_times: self.removal_times.clone(),
                copies: self.copies.clone(),
            };
            let Some(due) = step.next() else {
                self.followed.1.extend(step.stable_index().map(|index| (id, index)));
                continue;
            };
            self.steps.begin(id, async move {
                if tokio::time::timeout(STEP_TIMEOUT, step.take(due)).await.is_err() {
                    debug!(group = %id, "membership step takes long");
                }
            });
        }
        busy
    }

    /// Whether a membership change or a leadership transfer of the group is running.
    fn is_in_progress(&self, group: GroupId) -> bool {
        self.steps.has(group) || self.handovers.has(group)
    }

    /// Starts leadership transfers to preferred nodes, a few at a time; `true` if any are due.
    fn transfer_leaderships(&mut self, map: &ClusterMap) -> bool {
        let led = self.led();
        // A node that cannot serve interrupts nothing, and one that is cut off waits out each transfer.
        let is_ailing = self.host.health().ailment().is_some();
        let most = if is_ailing { led.len() } else { HANDOVERS_MAX };
        let free = most.saturating_sub(self.handovers.len());
        let due = led.into_iter().filter(|group| !self.is_in_progress(group.id()));
        let due = due.filter_map(|group| {
            self.transfer_target(map, &group).map(|transfer_target| (group, transfer_target))
        });
        let due: Vec<(Group, MemberView)> = due.collect();
        let any = !due.is_empty();
        for (group, transfer_target) in due.into_iter().take(free) {
            let (id, host) = (group.id(), Arc::clone(&self.host));
            self.pauses.insert(id, Instant::now() + TRANSFER_PAUSE);
            self.handovers.begin(id, async move {
                transfer_leadership(&host, &group, &transfer_target).await
            });
        }
        any
    }

    /// The groups that this node owns. Also updates until when it keeps their leadership.
    fn led(&mut self) -> Vec<Group> {
        let mut led = Vec::new();
        let mut owned = BTreeMap::new();
        for group in self.host.groups() {
            let Some(owner) = group.leadership().borrow().owned else { continue };
            let known = self.owned.get(&group.id()).filter(|(epoch, _)| *epoch == owner.epoch);
            let after_silence = group.since_previous_leader(owner.term) >= ELECTION_MIN;
            let settling = if after_silence { NEW_OWNER_GRACE } else { Duration::ZERO };
            let until = known.map_or_else(|| Instant::now() + settling, |(_, until)| *until);
            owned.insert(group.id(), (owner.epoch, until));
            led.push(group);
        }
        self.owned = owned;
        led
    }

    /// Plans and proposes changes of the cluster map, if this node leads the meta group.
    async fn reconcile_map(&mut self, map: &Arc<ClusterMap>) -> bool {
        if !self.host.group(GroupId::META).is_some_and(|meta| meta.is_owner()) {
            self.absent.clear();
            return false;
        }
        let up = self.up(map);
        let mut changes = self.absences(map, &up);
        let same = |(of, by): &(Arc<ClusterMap>, _)| Arc::ptr_eq(of, map) && *by == up;
        if !self.unchanged.as_ref().is_some_and(same) {
            changes.extend(map.newer_protocol().map(|to| Command::RaiseProtocol { to }));
            changes.extend(placement::meta_led_by(map, self.host.node()));
            changes.extend(placement::plan(map, &up));
        }
        self.unchanged = changes.is_empty().then(|| (Arc::clone(map), up));
        let may_go = |change: &Command| !matches!(change, Command::RemoveNode { .. });
        changes.retain(|change| may_go(change) || self.is_spread());
        let any = !changes.is_empty();
        for command in changes {
            if matches!(command, Command::AddReplica { .. }) {
                failpoint::hit("place-add");
            }
            if matches!(command, Command::RemoveReplica { .. }) {
                failpoint::hit("place-remove");
            }
            if !change(&self.host, command).await {
                break;
            }
        }
        any
    }

    /// Whether most voters of the meta group have all blobs that it refers to. Every node has copies of them, and a
    /// removed node takes its copies along.
    fn is_spread(&self) -> bool {
        let Some(meta) = self.host.group(GroupId::META) else { return false };
        let (mut all, mut whole) = (0, 0);
        for voter in meta.members().into_iter().filter(|member| member.voter) {
            all += 1;
            whole += usize::from(self.copies.are_on(&*self.health, &meta, voter.node));
        }
        whole > all / 2
    }

    fn up(&self, map: &ClusterMap) -> BTreeSet<NodeId> {
        let me = self.host.node();
        map.nodes.keys().copied().filter(|&node| node == me || self.health.is_up(node)).collect()
    }

    /// Changes that mark nodes as lost after a long absence, or as present again.
    fn absences(&mut self, map: &ClusterMap, up: &BTreeSet<NodeId>) -> Vec<Command> {
        let now = Instant::now();
        self.absent.retain(|node, _| !up.contains(node) && map.nodes.contains_key(node));
        for &node in map.nodes.keys().filter(|node| !up.contains(node)) {
            self.absent.entry(node).or_insert(now);
        }
        let is_lost = |node: &Node| match (self.absent.get(&node.id), self.replace_after) {
            (None, _) => false,
            (Some(since), Some(after)) => node.lost || since.elapsed() >= after,
            (Some(_), None) => node.lost,
        };
        let changed = map.nodes.values().filter(|node| node.lost != is_lost(node));
        changed.map(|node| Command::SetLost { node: node.id, lost: !node.lost }).collect()
    }

    /// The replica that should take over leadership of a group now: on a healthier node, on the preferred node, or on
    /// any node if this one may not keep it.
    fn transfer_target(&self, map: &ClusterMap, group: &Group) -> Option<MemberView> {
        let placement = map.groups.get(&group.id())?;
        let me = self.host.node();
        let takes = |node: NodeId| map.nodes.get(&node).is_some_and(Node::takes_more);
        let must = !takes(me) || placement.leaving.contains(&group.replica());
        let wanted = placement.preferred != me && (!group.id().is_meta() || placement.pinned);
        let paused = self.pauses.get(&group.id()).is_some_and(|until| Instant::now() < *until);
        let settling = self.owned.get(&group.id()).is_none_or(|(_, until)| Instant::now() < *until);
        // An owner with a full disk would refuse the content of its tenants, for which the other replicas have room.
        let is_full = !group.id().is_meta() && self.host.space().is_full();
        let wanted = wanted || is_full;
        if paused || !group.is_membership_committed() {
            return None;
        }
        let health = self.host.health();
        if health.is_troubled(me)
            && let Some(target) = self.host.transfer_target(group, |it| health.is_healthier(it, me))
        {
            return Some(target);
        }
        if !must && (settling || !wanted) {
            return None;
        }
        let is_leaving = placement.leaving.contains(&group.replica());
        let is_up =
            |node| self.health.is_up(node) && (is_leaving || health.rank(node) <= health.rank(me));
        let has_room = |node| is_up(node) && (group.id().is_meta() || !self.health.is_full(node));
        let transfer_target = self.host.transfer_target(group, has_room);
        let transfer_target =
            transfer_target.or_else(|| self.host.transfer_target(group, is_up).filter(|_| must))?;
        // A transfer from one drained node to another gains nothing.
        let gains = takes(transfer_target.node) || is_leaving;
        (gains && (must || is_full || transfer_target.node == placement.preferred))
            .then_some(transfer_target)
    }
}

async fn transfer_leadership(host: &NodeHost, group: &Group, transfer_target: &MemberView) {
    info!(group = %group.id(), to = %transfer_target.node, "transferring leadership");
    failpoint::hit("move-transfer");
    host.moves().record(MembershipStep::Transfer, StepOutcome::Started);
    let handed = group.transfer_leadership(transfer_target.replica).await;
    host.moves().ended(MembershipStep::Transfer, handed);
    if !handed {
        warn!(group = %group.id(), to = %transfer_target.node, "leadership not transferred");
    }
}

/// Proposes a change of the cluster map; `false` if the meta group cannot be reached.
async fn change(host: &NodeHost, command: Command) -> bool {
    let shown = format!("{command:?}");
    match host.propose_meta(command).await {
        Ok(applied) => {
            match applied.outcome {
                Ok(_) => debug!(change = shown, "map changed"),
                Err(refusal) => debug!(change = shown, %refusal, "cluster map not changed"),
            }
            true
        }
        Err(error) => {
            debug!(change = shown, %error, "cluster map not changed");
            false
        }
    }
}
