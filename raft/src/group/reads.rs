//! Linearizable reads, on the leader and on other replicas. Invariant: a read uses only an index that the leader was
//! asked for after the read began.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use openraft::LinearizerOption;
use openraft::errors::RaftError;
use openraft::raft::ReadPolicy;
use protocol::{NodeId, codec};
use tokio::time::Instant;

use super::{Group, ReadError};
use crate::apply::StateView;
use crate::boxed;
use crate::failpoint::stretched;
use crate::network::{Class, Kind, Peers};

/// Time limit of a linearizable read.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A replica that needs longer for a read, or is further behind, leaves it to the owner.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(250);
const AGE_MAX: Duration = Duration::from_secs(1);

impl Group {
    /// A linearizable read (`ReadIndex`): the state with every write that was acknowledged before this call.
    pub async fn read(&self) -> Result<StateView<'_>, ReadError> {
        self.wait_read_index().await?;
        Ok(self.view())
    }

    /// Waits until this replica has applied every acknowledged write. It must be the leader.
    #[boxed]
    pub async fn wait_read_index(&self) -> Result<(), ReadError> {
        self.read_index().await.map(drop)
    }

    /// Like [`Self::wait_read_index`], and returns an index that covers these writes. [`Self::applied`] may still be
    /// lower, because openraft publishes it later.
    pub(crate) async fn read_index(&self) -> Result<u64, ReadError> {
        let group = self.inner.id;
        if self.inner.stopped.load(Ordering::Acquire) {
            return Err(ReadError::NotLeader { group, leader: None });
        }
        // By default openraft waits for one leader lease. On a busy machine, the first heartbeat that a majority
        // answers in time may be a later one.
        let timeout = stretched(READ_TIMEOUT);
        let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(timeout);
        match tokio::time::timeout(timeout, self.inner.raft.ensure_linearizable(option)).await {
            Ok(Ok(read)) if self.fence().is_open() => {
                self.inner.leader_contact.record();
                Ok(read.index())
            }
            Ok(Err(RaftError::Fatal(_))) => Err(ReadError::NotLeader { group, leader: None }),
            Ok(Err(error)) if error.forward_to_leader().is_some() => {
                Err(ReadError::NotLeader { group, leader: self.leader() })
            }
            Ok(_) | Err(_) => Err(ReadError::NoQuorum { group }),
        }
    }

    /// Waits briefly until this follower has applied every acknowledged write, and returns whether it has. Reads that
    /// wait at the same time share one request to the leader.
    #[boxed]
    pub async fn catch_up(&self, peers: &Peers) -> bool {
        let began = Instant::now();
        let is_near = self.age().is_some_and(|age| age <= AGE_MAX);
        let leader = self.leader().filter(|&leader| is_near && leader != peers.identity().node);
        let Some(leader) = leader else { return false };
        let caught_up = async {
            let mut asked = self.inner.asked_index.lock().await;
            if asked.is_none_or(|(at, _)| at <= began) {
                let at = Instant::now();
                *asked = Some((at, self.index_from(peers, leader, CATCH_UP_TIMEOUT).await?));
            }
            let (_, index) = (*asked)?;
            drop(asked);
            Some(self.wait_applied(index, CATCH_UP_TIMEOUT).await)
        };
        tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await == Ok(Some(true))
    }

    /// Waits until this follower has applied every write that was acknowledged before the call, however far it is behind.
    /// Returns whether it has.
    #[boxed]
    pub async fn follow(&self, peers: &Peers, timeout: Duration) -> bool {
        let Some(leader) = self.leader() else { return false };
        let Some(index) = self.index_from(peers, leader, READ_TIMEOUT).await else { return false };
        self.wait_applied(index, timeout).await
    }

    /// Asks the leader on another node for its [`Self::read_index`].
    pub(crate) async fn index_from(
        &self,
        peers: &Peers,
        leader: NodeId,
        timeout: Duration,
    ) -> Option<u64> {
        let call =
            peers.call(leader, Class::Control, Kind::Index, self.id(), Bytes::new(), timeout);
        codec::decode(&call.await.ok()?).ok()
    }
}
