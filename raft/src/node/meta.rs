//! Access to the meta group from any node: changes and linearizable reads of the cluster map.

use std::time::Duration;

use bytes::Bytes;
use protocol::{Applied, CommandTime, GroupId, NodeId, Proposal, Time, codec, nodes};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::NodeHost;
use crate::boxed;
use crate::group::{Group, ProposeError, ReadError};
use crate::network::{CallError, Class, Kind};

/// Time limit for a command to reach the leader of the meta group.
const META_TIMEOUT: Duration = Duration::from_secs(5);
const META_RETRY: Duration = Duration::from_millis(50);

impl NodeHost {
    /// Replicates a change of the cluster map through the leader of the meta group, on whichever node it is.
    pub async fn propose_meta(
        &self,
        request: impl Into<nodes::MetaProposal>,
    ) -> Result<Applied, ProposeError> {
        self.propose_meta_anywhere(request.into()).await
    }

    #[boxed]
    async fn propose_meta_anywhere(
        &self,
        request: nodes::MetaProposal,
    ) -> Result<Applied, ProposeError> {
        let deadline = Instant::now() + META_TIMEOUT;
        let mut others = self.peers.known().into_iter().cycle();
        loop {
            let attempt = self.propose_meta_once(&request).await;
            let group = GroupId::META;
            match attempt {
                Err(ProposeError::NotLeader { leader: None, .. }) if Instant::now() < deadline => {
                    tokio::time::sleep(META_RETRY).await;
                    // A node that was away for a long time may no longer be a member of the group, so it asks other
                    // nodes.
                    let other = others.next().filter(|_| !self.knows_meta_leader());
                    let Some(other) = other.filter(|&other| other != self.local_node.node) else {
                        continue;
                    };
                    match self.propose_meta_through(other, &request).await {
                        Err(ProposeError::NotLeader { .. }) => {}
                        outcome => return outcome,
                    }
                }
                Err(ProposeError::NotLeader { .. }) if Instant::now() < deadline => {
                    tokio::time::sleep(META_RETRY).await;
                }
                Err(ProposeError::NotLeader { .. }) => {
                    return Err(ProposeError::NotLeader { group, leader: None });
                }
                outcome => return outcome,
            }
        }
    }

    pub(super) async fn propose_meta_once(
        &self,
        request: &nodes::MetaProposal,
    ) -> Result<Applied, ProposeError> {
        let group = GroupId::META;
        let not_leader = ProposeError::NotLeader { group, leader: None };
        let meta = self.group(group).ok_or_else(|| not_leader.clone())?;
        let leadership = *meta.leadership().borrow();
        if let Some(owner) = leadership.owned {
            let at = meta.view().time.max((self.clock)());
            let nodes::MetaProposal { command, idempotency, request_info } = request.clone();
            let proposal = Proposal {
                idempotency,
                request_info,
                ..Proposal::new(CommandTime::at(at), command)
            };
            return meta.propose(owner.epoch, proposal.encode()?).await;
        }
        let leader = leadership.leader.filter(|&leader| leader != self.local_node.node);
        self.propose_meta_through(leader.ok_or(not_leader)?, request).await
    }

    fn knows_meta_leader(&self) -> bool {
        self.group(GroupId::META).is_some_and(|meta| meta.leader().is_some())
    }

    /// Sends a proposal to node `to`, which forwards it if it does not lead the meta group.
    async fn propose_meta_through(
        &self,
        to: NodeId,
        request: &nodes::MetaProposal,
    ) -> Result<Applied, ProposeError> {
        let group = GroupId::META;
        let body = codec::encode(request).map_err(|_| ProposeError::TooLarge { bytes: 0 })?;
        let body = Bytes::from(body);
        let call =
            self.peers.call(to, Class::Control, Kind::MetaPropose, group, body, META_TIMEOUT);
        match call.await {
            Ok(answer) => codec::decode::<Result<Applied, MetaError>>(&answer)
                .map_err(|_| ProposeError::Unknown { group })?
                .map_err(|error| error.into_propose_error()),
            Err(CallError::Unreachable { .. } | CallError::Overloaded { .. }) => {
                Err(ProposeError::NotLeader { group, leader: Some(to) })
            }
            Err(
                CallError::Timeout { .. } | CallError::Broken { .. } | CallError::Refused { .. },
            ) => Err(ProposeError::Unknown { group }),
        }
    }

    /// Since when the cluster may send messages and run schedules and watches. `None` during the hold of a restored
    /// cluster, and as long as this node cannot know about one.
    #[must_use]
    pub fn active_since(&self) -> Option<Time> {
        let meta = self.group(GroupId::META)?;
        let view = meta.view();
        match view.nodes.hold() {
            Some(nodes::Hold::Since(_)) => None,
            Some(nodes::Hold::Ended(at)) => Some(at),
            None => view.nodes.map().map(|_| Time(0)),
        }
    }

    /// Waits until the local map contains every change that was acknowledged before this call.
    #[boxed]
    pub async fn sync_map(&self) -> Result<(), ReadError> {
        let group = GroupId::META;
        let missing = ReadError::NotLeader { group, leader: None };
        let meta = self.group(group).ok_or_else(|| missing.clone())?;
        let deadline = Instant::now() + META_TIMEOUT;
        while Instant::now() < deadline {
            if let Some(index) = self.index_of(&meta).await {
                let waited = meta.wait_applied(index, META_TIMEOUT).await;
                return if waited { Ok(()) } else { Err(ReadError::NoQuorum { group }) };
            }
            tokio::time::sleep(META_RETRY).await;
        }
        Err(ReadError::NoQuorum { group })
    }

    /// A log index that covers every change of the group that was acknowledged before this call.
    pub(super) async fn index_of(&self, group: &Group) -> Option<u64> {
        let leader = group.leader()?;
        if leader == self.local_node.node {
            return group.read_index().await.ok();
        }
        group.index_from(&self.peers, leader, META_TIMEOUT).await
    }
}

/// Error reply to a forwarded command for the meta group.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum MetaError {
    NotLeader,
    Unknown,
}

impl MetaError {
    fn into_propose_error(self) -> ProposeError {
        let group = GroupId::META;
        match self {
            Self::NotLeader => ProposeError::NotLeader { group, leader: None },
            Self::Unknown => ProposeError::Unknown { group },
        }
    }
}
