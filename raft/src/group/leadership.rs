//! Follows the elections of a group. After this node has won one, it commits an owner epoch.

use std::time::Duration;

use bytes::Bytes;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use protocol::owner::{Epoch, OpenEpoch, Owner};
use protocol::{Command, CommandTime, Entry, GroupId, Proposal, Reply, codec};
use tokio::sync::watch;
use tracing::{debug, info};

use super::{Fence, Leadership, LocalNode};
use crate::apply::SharedState;
use crate::types::{Payload, Raft};

/// Publishes the leader and the owner of the group, and commits an owner epoch when this node has won an
/// election and its fence is open.
pub(super) async fn watch(
    group: GroupId,
    local_node: LocalNode,
    raft: Raft,
    shared: SharedState,
    fence: Fence,
    published: watch::Sender<Leadership>,
) {
    let mut metrics = raft.server_metrics();
    let mut is_open = fence.changes();
    loop {
        let (leads, term, leader) = {
            let metrics = metrics.borrow_and_update();
            let leader = metrics.current_leader.and_then(|replica| {
                metrics.membership_config.membership().get_node(&replica).map(|at| at.node)
            });
            let leads = *is_open.borrow_and_update() && metrics.state == ServerState::Leader;
            (leads, metrics.vote.leader_id.term, leader)
        };
        let open = published.borrow().owned.filter(|owner| leads && owner.term == term);
        publish(&published, Leadership { leader, owned: open });
        if leads && open.is_none() {
            if let Some(owner) = open_owner(local_node, term, &raft, &shared).await {
                info!(%group, term, epoch = owner.epoch.0, "shard ownership acquired");
                publish(
                    &published,
                    Leadership { leader: Some(local_node.node), owned: Some(owner) },
                );
            }
            // Leadership may have been lost in the meantime: check again before waiting.
            if raft.server_metrics().borrow_watched().vote.leader_id.term == term
                && published.borrow().owned.is_none()
            {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            if published.borrow().owned.is_none() {
                continue;
            }
        }
        let has_ended = tokio::select! {
            changed = metrics.changed() => changed.is_err(),
            _ = is_open.changed() => false,
        };
        if has_ended {
            publish(&published, Leadership::default());
            return;
        }
    }
}

fn publish(published: &watch::Sender<Leadership>, now: Leadership) {
    published.send_if_modified(|seen| {
        let changed = *seen != now;
        *seen = now;
        changed
    });
}

async fn open_owner(
    local_node: LocalNode,
    term: u64,
    raft: &Raft,
    shared: &SharedState,
) -> Option<Owner> {
    let open = OpenEpoch { node: local_node.node, incarnation: local_node.incarnation, term };
    let at = CommandTime::at(shared.view().time);
    let proposal = Proposal::new(at, Command::OpenEpoch(open));
    let entry = Entry { epoch: Epoch::default(), proposals: vec![proposal] };
    let payload = Payload(Bytes::from(codec::encode(&entry).ok()?));
    match raft.client_write(payload).await {
        Ok(response) => {
            let applied = response.data.applied.into_iter().next()?;
            match applied.outcome {
                Ok(Reply::Opened(owner)) => Some(owner),
                Ok(_) | Err(_) => None,
            }
        }
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => None,
        Err(error) => {
            debug!(%error, "shard ownership not acquired");
            None
        }
    }
}
