//! One step that brings the membership of a group closer to the cluster map; taken by the leader of the group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::ChangeMembers;
use protocol::nodes::{ClusterMap, Command, Placement};
use protocol::{NodeId, ReplicaId};
use tokio::time::Instant;
use tracing::{debug, info};

use super::copies::{Copies, is_changing};
use super::{MembershipStep, PROMOTE_LAG_MAX, PeerHealth, StepOutcome, change};
use crate::failpoint;
use crate::group::{CommittedMembership, Group, MemberView};
use crate::node::NodeHost;
use crate::placement;
use crate::types::Member;

/// A node that was removed from the map stays a learner of the meta group for this long, so that it learns of
/// its removal. If it misses that, it is told at its next start.
const REMOVAL_GRACE: Duration = Duration::from_millis(1_500);

/// Members that are missing in the map, and since when.
pub(super) type RemovalTimes = Arc<Mutex<BTreeMap<ReplicaId, Instant>>>;

/// The inputs for choosing and making the next membership change of one group.
pub(super) struct Step {
    pub(super) host: Arc<NodeHost>,
    pub(super) health: Arc<dyn PeerHealth>,
    pub(super) map: Arc<ClusterMap>,
    pub(super) group: Group,
    pub(super) removal_times: RemovalTimes,
    pub(super) copies: Copies,
}

/// The next action for a group.
#[derive(Debug)]
pub(super) enum NextAction {
    /// Finish a membership change that an earlier leader began.
    Finish,
    /// Report the committed membership to the map.
    Report(CommittedMembership),
    /// Remove replicas from the map that the group gave up after it had lost its majority.
    Lose(Vec<ReplicaId>, CommittedMembership),
    Change(MembershipChange),
}

/// Replicas that are in the map but not in the membership of a recovered group ([`crate::recovery`]). Their
/// state may contradict the log of the group, so they never come back. Only a recovery removes a voter from the
/// membership before the map does. An outdated leader may not know a voter yet, but its membership index is
/// lower than the one confirmed in the map.
fn abandoned(placement: &Placement, committed: &CommittedMembership) -> Vec<ReplicaId> {
    let staying = placement.replicas.keys().filter(|id| !placement.leaving.contains(id));
    let missing: Vec<ReplicaId> =
        staying.filter(|id| !committed.members.contains(id)).copied().collect();
    let (voters, learners): (Vec<_>, Vec<_>) =
        missing.into_iter().partition(|id| placement.voting.contains(id));
    if voters.is_empty() || committed.index < placement.confirmed_index {
        return Vec::new();
    }
    // Voters are last: if this is interrupted, the next comparison still finds them.
    learners.into_iter().chain(voters).collect()
}

/// A change of the membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MembershipChange {
    Add(ReplicaId, NodeId),
    Promote(ReplicaId),
    /// The flag says whether the voter stays as a learner.
    Demote(ReplicaId, bool),
    Drop(ReplicaId),
}

impl MembershipChange {
    fn step(self) -> MembershipStep {
        match self {
            Self::Add(..) => MembershipStep::Add,
            Self::Promote(_) => MembershipStep::Promote,
            Self::Demote(..) => MembershipStep::Demote,
            Self::Drop(_) => MembershipStep::Drop,
        }
    }
}

impl Step {
    /// The action that is due now; `None` while a change is in progress.
    pub(super) fn next(&self) -> Option<NextAction> {
        let placement = self.map.groups.get(&self.group.id())?;
        if placement.residence.is_some() && !placement.replicas.contains_key(&self.group.replica())
        {
            // A promotion has replaced this replica, or the map does not know it yet.
            return None;
        }
        let Some(committed) = self.group.committed_membership() else {
            return self.group.has_unfinished_change().then_some(NextAction::Finish);
        };
        let abandoned = abandoned(placement, &committed);
        if !abandoned.is_empty() {
            return Some(NextAction::Lose(abandoned, committed));
        }
        let known = placement.replicas.keys().copied().collect();
        let is_reported = placement.voting
            == committed.voting.intersection(&known).copied().collect()
            && placement.leaving.is_subset(&committed.members);
        if !is_reported {
            return Some(NextAction::Report(committed));
        }
        self.due(&self.map, placement).map(NextAction::Change)
    }

    /// Log index of the membership if it matches the map. Then nothing is due until one of them changes.
    pub(super) fn stable_index(&self) -> Option<u64> {
        let placement = self.map.groups.get(&self.group.id())?;
        let committed = self.group.committed_membership()?;
        let same = committed.members.iter().eq(placement.replicas.keys())
            && committed.voting == placement.voting;
        (same && !is_changing(&self.map, self.group.id())).then_some(committed.index)
    }

    pub(super) async fn take(self, due: NextAction) {
        match due {
            NextAction::Finish => self.finish().await,
            NextAction::Report(committed) => self.tell(committed).await,
            NextAction::Lose(replicas, committed) => {
                info!(group = %self.group.id(), ?replicas, "recovered group gives up other replicas");
                self.lose(&replicas).await;
                // The map keeps its last voter until it knows that the recovered replica votes.
                self.tell(committed).await;
                self.lose(&replicas).await;
            }
            NextAction::Change(act) => self.act(act).await,
        }
    }

    async fn tell(&self, committed: CommittedMembership) {
        failpoint::hit("move-tell");
        let CommittedMembership { index, voting, members } = committed;
        let group = self.group.id();
        change(&self.host, Command::ReportMembership { group, index, voting, members }).await;
    }

    async fn lose(&self, replicas: &[ReplicaId]) {
        for &replica in replicas {
            let group = self.group.id();
            change(&self.host, Command::DropDamagedReplica { group, replica }).await;
        }
    }

    async fn act(&self, act: MembershipChange) {
        // A leader with an outdated map must not add a removed replica again.
        if self.host.sync_map().await.is_err() {
            return;
        }
        let map = self.host.map().borrow().clone();
        let still = map.as_ref().and_then(|map| {
            let placement = map.groups.get(&self.group.id())?;
            self.due(map, placement)
        });
        if still == Some(act) {
            self.perform(act).await;
        }
    }

    async fn finish(&self) {
        info!(group = %self.group.id(), "finishing a membership change");
        // Adding no voter finishes the joint membership.
        let no_voter = ChangeMembers::AddVoterIds(BTreeSet::new());
        // Replicas that leave the group completely are removed in a later step.
        if let Err(error) = self.group.raft().change_membership(no_voter, true).await {
            debug!(group = %self.group.id(), %error, "membership change not finished");
        }
    }

    fn due(&self, map: &ClusterMap, placement: &Placement) -> Option<MembershipChange> {
        let members = self.group.members();
        let known: BTreeSet<ReplicaId> = members.iter().map(|member| member.replica).collect();
        let mut staying =
            placement.replicas.iter().filter(|(id, _)| !placement.leaving.contains(id));
        if let Some((&replica, &node)) = staying.find(|(id, _)| !known.contains(id)) {
            return Some(MembershipChange::Add(replica, node));
        }
        let wanted: BTreeSet<ReplicaId> =
            placement::voters(map, self.group.id()).into_iter().map(|(id, _)| id).collect();
        let joining = |member: &&MemberView| !member.voter && wanted.contains(&member.replica);
        let ready = members.iter().filter(joining).find(|member| self.is_ready(member));
        if let Some(ready) = ready {
            return Some(MembershipChange::Promote(ready.replica));
        }
        // New voters are promoted before old ones are demoted.
        if members.iter().any(|member| joining(&member)) {
            return None;
        }
        self.surplus(placement, &members, &wanted)
    }

    fn is_ready(&self, member: &MemberView) -> bool {
        let close = member.lag.is_some_and(|lag| lag <= PROMOTE_LAG_MAX);
        close && self.is_up(member.node) && self.has_all(member.node)
    }

    /// Whether the node has all blobs that the group refers to.
    fn has_all(&self, node: NodeId) -> bool {
        self.copies.are_on(&*self.health, &self.group, node)
    }

    fn surplus(
        &self,
        placement: &Placement,
        members: &[MemberView],
        wanted: &BTreeSet<ReplicaId>,
    ) -> Option<MembershipChange> {
        let stays =
            |id: &ReplicaId| placement.replicas.contains_key(id) && !placement.leaving.contains(id);
        let voter = members.iter().find(|member| {
            // The leader's own replica is removed after leadership was transferred.
            let own = member.replica == self.group.replica();
            member.voter && !own && !wanted.contains(&member.replica)
        });
        if let Some(voter) = voter.filter(|voter| self.can_do_without(members, voter.replica)) {
            return Some(MembershipChange::Demote(voter.replica, stays(&voter.replica)));
        }
        let mut gone = members.iter().filter(|member| !member.voter && !stays(&member.replica));
        let gone = gone.find(|member| {
            placement.leaving.contains(&member.replica) || self.is_removal_due(member)
        })?;
        Some(MembershipChange::Drop(gone.replica))
    }

    /// Whether a majority of the other voters is up, has caught up and has all blobs: this replica may have the
    /// only copy.
    fn can_do_without(&self, members: &[MemberView], replica: ReplicaId) -> bool {
        let rest = members.iter().filter(|member| member.voter && member.replica != replica);
        let fit = |member: &MemberView| {
            let is_close = member.lag.is_some_and(|lag| lag <= PROMOTE_LAG_MAX);
            let follows = self.is_up(member.node) && is_close;
            let own = member.replica == self.group.replica();
            (own || follows) && self.has_all(member.node)
        };
        let (mut all, mut live) = (0, 0);
        for member in rest {
            all += 1;
            live += usize::from(fit(member));
        }
        live > all / 2
    }

    fn is_removal_due(&self, member: &MemberView) -> bool {
        let mut removal_times = self.removal_times.lock().unwrap_or_else(|_| std::process::abort());
        let since = *removal_times.entry(member.replica).or_insert_with(Instant::now);
        let over = !self.is_up(member.node) || since.elapsed() >= REMOVAL_GRACE;
        if over {
            removal_times.remove(&member.replica);
        }
        over
    }

    fn is_up(&self, node: NodeId) -> bool {
        node == self.host.node() || self.health.is_up(node)
    }

    async fn perform(&self, act: MembershipChange) {
        info!(group = %self.group.id(), ?act, "membership step");
        self.host.moves().record(act.step(), StepOutcome::Started);
        let raft = self.group.raft();
        let one = |replica: ReplicaId| BTreeSet::from([replica.0]);
        let changed = match act {
            MembershipChange::Add(replica, node) => {
                failpoint::hit("move-add");
                raft.add_learner(replica.0, Member { node }, false).await.map(drop)
            }
            MembershipChange::Promote(replica) => {
                failpoint::hit("move-promote");
                let change = ChangeMembers::AddVoterIds(one(replica));
                raft.change_membership(change, true).await.map(drop)
            }
            MembershipChange::Demote(replica, stays) => {
                failpoint::hit("move-demote");
                let change = ChangeMembers::RemoveVoters(one(replica));
                raft.change_membership(change, stays).await.map(drop)
            }
            MembershipChange::Drop(replica) => {
                failpoint::hit("move-drop");
                let change = ChangeMembers::RemoveNodes(one(replica));
                raft.change_membership(change, true).await.map(drop)
            }
        };
        self.host.moves().ended(act.step(), changed.is_ok());
        if let Err(error) = changed {
            debug!(group = %self.group.id(), ?act, %error, "membership not changed");
        }
        failpoint::hit("move-done");
    }
}
