//! The root of the supervision tree: starts the actors of the shards that this node owns, restarts them after
//! failures, and starts the supervised tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use protocol::GroupId;
use protocol::owner::Owner;
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};
use raft::{Group, NodeHost};
use tokio::sync::watch;
use tracing::{debug, error, info};

use super::restarts::Failures;
use super::task::{Task, TaskActor};
use crate::bounded::{BoundedMessage, BoundedRef, NoMessage};
use crate::events::OpenedEpochs;
use crate::shard::{self, ShardDeps, ShardSupervisor, StartCause};

/// Interval between two checks for new groups.
const GROUPS_INTERVAL: Duration = Duration::from_millis(200);

/// Messages to the root of the tree.
pub(super) enum Change {
    Acquired(Group, Owner),
    Lose(GroupId),
    /// Restart the actors of a shard, if this node still owns it in this epoch.
    Restart(Group, Owner),
    Supervise(Task),
}

/// The root actor. It supervises the actors of the shards that this node owns.
pub(super) struct NodeSupervisor;

/// Arguments of the [`NodeSupervisor`].
pub(super) struct Start {
    pub(super) host: Arc<NodeHost>,
    pub(super) deps: ShardDeps,
    /// Set when the tree gives up and the node should end.
    pub(super) fail: watch::Sender<bool>,
}

/// State of the [`NodeSupervisor`].
pub(super) struct Tree {
    me: ActorRef<BoundedMessage<Change>>,
    host: Arc<NodeHost>,
    deps: ShardDeps,
    fail: watch::Sender<bool>,
    shards: BTreeMap<GroupId, Shard>,
    /// Failures of the actors of each shard in its current epoch.
    failures: BTreeMap<GroupId, Failures>,
}

/// A shard that this node owns, and its actor.
struct Shard {
    group: Group,
    owner: Owner,
    actor: ActorRef<NoMessage>,
}

impl Actor for NodeSupervisor {
    type Msg = BoundedMessage<Change>;
    type State = Tree;
    type Arguments = Start;

    async fn pre_start(
        &self,
        me: ActorRef<Self::Msg>,
        start: Start,
    ) -> Result<Tree, ActorProcessingErr> {
        let Start { host, deps, fail } = start;
        Ok(Tree { me, host, deps, fail, shards: BTreeMap::new(), failures: BTreeMap::new() })
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        tree: &mut Tree,
    ) -> Result<(), ActorProcessingErr> {
        let (change, _) = message.open();
        match change {
            Change::Acquired(group, owner) => {
                tree.failures.remove(&group.id());
                tree.own(group, owner, StartCause::NewEpoch).await
            }
            Change::Lose(group) => {
                tree.lose(group);
                Ok(())
            }
            Change::Restart(group, owner) => {
                let is_owned = group.leadership().borrow().owned == Some(owner);
                if is_owned && !tree.shards.contains_key(&group.id()) {
                    return tree.own(group, owner, StartCause::Restart).await;
                }
                Ok(())
            }
            Change::Supervise(task) => tree.supervise(task).await,
        }
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<Self::Msg>,
        event: SupervisionEvent,
        tree: &mut Tree,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(actor, cause) => {
                tree.failed(actor.get_id(), &cause.to_string());
            }
            SupervisionEvent::ActorTerminated(actor, ..) => {
                tree.failed(actor.get_id(), "it ended without an error");
            }
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => {}
        }
        Ok(())
    }
}

impl Tree {
    async fn own(
        &mut self,
        group: Group,
        owner: Owner,
        cause: StartCause,
    ) -> Result<(), ActorProcessingErr> {
        self.lose(group.id());
        let start = shard::Start { group: group.clone(), owner, cause, deps: self.deps.clone() };
        let (actor, _) =
            Actor::spawn_linked(None, ShardSupervisor, start, self.me.get_cell()).await?;
        self.shards.insert(group.id(), Shard { group, owner, actor });
        Ok(())
    }

    async fn supervise(&mut self, task: Task) -> Result<(), ActorProcessingErr> {
        Actor::spawn_linked(None, TaskActor, task, self.me.get_cell()).await?;
        Ok(())
    }

    /// Kills the actors of a shard instead of stopping them, because their pending work belongs to the next owner.
    fn lose(&mut self, group: GroupId) {
        if let Some(shard) = self.remove(group) {
            info!(%group, epoch = shard.owner.epoch.0, "actors killed");
            shard.actor.kill();
        }
    }

    fn failed(&mut self, actor: ActorId, cause: &str) {
        let found = self.shards.iter().find(|(_, shard)| shard.actor.get_id() == actor);
        // An actor that was killed on purpose is no longer in the tree, and the actor of a task reports by itself.
        let Some((&id, _)) = found else { return };
        let Some(Shard { group, owner, .. }) = self.remove(id) else { return };
        // At the end of the process, the runtime drops the actors in any order.
        if self.host.is_shutting_down() {
            return;
        }
        let failures = self.failures.entry(id).or_default();
        let pause = failures.record();
        error!(group = %id, failures = failures.count(), cause, "the actors of a shard failed");
        let Some(pause) = pause else {
            self.fail.send_replace(true);
            return;
        };
        let me = BoundedRef::new(self.me.clone(), 1);
        tokio::spawn(async move {
            tokio::time::sleep(pause).await;
            if me.try_send(Change::Restart(group, owner)).is_err() {
                debug!("supervisor has stopped");
            }
        });
    }

    /// Takes a shard out of the tree, so that it gets no more requests.
    fn remove(&mut self, group: GroupId) -> Option<Shard> {
        self.deps.router.close(group);
        self.deps.workers.backlog().clear(group);
        self.shards.remove(&group)
    }
}

/// Follows every group that has a replica on this node, including later ones.
pub(super) async fn follow_groups(
    host: Arc<NodeHost>,
    supervisor: BoundedRef<Change>,
    opened: OpenedEpochs,
) {
    let mut watched = BTreeSet::new();
    let mut ticks = raft::ticks::ticks(GROUPS_INTERVAL);
    loop {
        ticks.tick().await;
        for group in host.groups() {
            // A group that was removed may come back as another replica.
            if watched.insert((group.id(), group.replica())) {
                tokio::spawn(follow_ownership(group, supervisor.clone(), opened.clone()));
            }
        }
    }
}

async fn follow_ownership(group: Group, supervisor: BoundedRef<Change>, opened: OpenedEpochs) {
    let mut leadership = group.leadership();
    let mut owned = None;
    loop {
        let now = leadership.borrow_and_update().owned;
        if now != owned {
            if let Some(owner) = now {
                opened.push(&group, owner);
            }
            let change = match now {
                Some(owner) => Change::Acquired(group.clone(), owner),
                None => Change::Lose(group.id()),
            };
            // The meta group has no actors.
            if !group.id().is_meta()
                && let Err(error) = supervisor.try_send(change)
            {
                error!(group = %group.id(), %error, "ownership change not delivered to supervisor");
            }
            owned = now;
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}
