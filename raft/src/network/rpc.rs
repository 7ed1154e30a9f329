//! Implements openraft's network interface with the connections between nodes.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use openraft::errors::{NetworkError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    SnapshotResponse, StreamAppendResult, TransferLeaderRequest, TransferLeaderResponse,
};
use protocol::nodes::REPLICAS;
use protocol::{GroupId, NodeId, ReplicaId, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{CallError, Class, Kind, Peers, commits};
use crate::apply::SharedState;
use crate::checkpoint::stream::{SendLimiter, Sender};
use crate::leader_contact::LeaderContact;
use crate::types::{
    AppendRequest, AppendResponse, Member, RpcError, Snapshot, SnapshotData, TypeConfig, Vote,
    VoteRequest, VoteResponse,
};

/// Time limit of entries, where openraft would allow that of a heartbeat. A follower that waits for its disk only gets
/// slower if it is sent them again, and a large request to another region needs several round trips.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates clients for the other replicas of one group.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    peers: Arc<Peers>,
    streams: Arc<SendLimiter>,
    group: GroupId,
    state: SharedState,
    leader_contact: Arc<LeaderContact>,
}

impl Network {
    pub(crate) fn new(
        peers: Arc<Peers>,
        streams: Arc<SendLimiter>,
        group: GroupId,
        state: SharedState,
        leader_contact: Arc<LeaderContact>,
    ) -> Self {
        Self { peers, streams, group, state, leader_contact }
    }

    fn client(&self, target: u64, node: NodeId, class: Class) -> Client {
        Client { network: self.clone(), node, replica: ReplicaId(target), class }
    }
}

/// A vote, and when the voter last heard from a leader.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VoteReply {
    pub(crate) vote: VoteResponse,
    /// Milliseconds since the voter last heard from a leader.
    pub(crate) since_contact_ms: u64,
}

/// A client for one replica. Every request contains the replica id, because the node may still host an earlier
/// replica of the group with a different log and votes.
#[derive(Debug)]
pub(crate) struct Client {
    network: Network,
    node: NodeId,
    replica: ReplicaId,
    /// Class of its append requests: heartbeats have a connection of their own.
    class: Class,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, member: &Member) -> Client {
        self.client(target, member.node, Class::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> Client {
        self.client(target, member.node, Class::Control)
    }
}

impl Client {
    async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        class: Class,
        kind: Kind,
        request: &Q,
        timeout: Duration,
    ) -> Result<A, RpcError> {
        let body = codec::encode(&(self.replica, request));
        let body = body.map_err(|error| RpcError::Network(NetworkError::new(&error)))?;
        let body = Bytes::from(body);
        let Network { peers, group, .. } = &self.network;
        match peers.call(self.node, class, kind, *group, body, timeout).await {
            Ok(answer) => {
                codec::decode(&answer).map_err(|error| RpcError::Network(NetworkError::new(&error)))
            }
            Err(error @ CallError::Unreachable { .. }) => {
                Err(RpcError::Unreachable(Unreachable::new(&error)))
            }
            Err(error) => Err(RpcError::Network(NetworkError::new(&error))),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendRequest,
        option: RPCOption,
    ) -> Result<AppendResponse, RpcError> {
        let timeout = if self.class == Class::Log { APPEND_TIMEOUT } else { option.hard_ttl() };
        self.call(self.class, Kind::Append, &request, timeout).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<StreamAppendResult<TypeConfig>, RpcError>>, RpcError>,
    >
    where
        S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
    {
        // Every node waits for changes of the cluster map.
        let requests = if self.class == Class::Log && !self.network.group.is_meta() {
            commits::merged(requests, |request| request.entries.is_empty())
        } else {
            Box::pin(requests)
        };
        stream_append_sequential(self, requests, option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest,
        option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        self.network.leader_contact.start_election(&request);
        let VoteReply { vote: answer, since_contact_ms } =
            self.call(Class::Control, Kind::Vote, &request, option.hard_ttl()).await?;
        let since_contact = Duration::from_millis(since_contact_ms);
        self.network.leader_contact.record_vote(
            request.vote.leader_id.term,
            &answer,
            since_contact,
        );
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest,
        option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        self.call(Class::Control, Kind::PreVote, &request, option.hard_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let SnapshotData::Local(outgoing) = snapshot.snapshot else {
            let error = std::io::Error::other("a state that has arrived is not sent on");
            return Err(StreamingError::Network(NetworkError::new(&error)));
        };
        let least = snapshot.meta.last_log_id;
        let Network { peers, streams, group, state, .. } = self.network.clone();
        let is_urgent = state.voters() < REPLICAS;
        let sender =
            Sender { peers, streams, node: self.node, group, replica: self.replica, is_urgent };
        tokio::select! {
            sent = sender.send(vote, &outgoing, least) => sent.map_err(|error| {
                match matches!(error, CallError::Unreachable { .. }) {
                    true => StreamingError::Unreachable(Unreachable::new(&error)),
                    false => StreamingError::Network(NetworkError::new(&error)),
                }
            }),
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        self.call(Class::Control, Kind::TransferLeader, &request, option.hard_ttl()).await
    }
}
