//! Answers requests of other nodes to the Raft groups of this node.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use protocol::nodes::{self, Directory, Registration};
use protocol::trust::Progress;
use protocol::versions::ProtocolRange;
use protocol::{ClusterId, Digest, GroupId, NodeId, Refusal, ReplicaId, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::group_snapshot::RowsRequest;
use super::meta::MetaError;
use super::{ELECTION_MAX, NodeHost, joined};
use crate::background;
use crate::checkpoint::staging::{IncomingSnapshots, StagingError};
use crate::checkpoint::stream::{Begin, Install, Part};
use crate::group::succession::check_generation;
use crate::group::{Group, ProposeError};
use crate::network::rpc::VoteReply;
use crate::network::trust::CertificateAuthority;
use crate::network::{Kind, Peer, Service};
use crate::types::{AppendRequest, AppendResponse, Snapshot, SnapshotData, VoteRequest};

#[cfg(test)]
mod tests;

/// Request of a new node to join the cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct JoinRequest {
    /// The secret of the join token. The new node sends it only after it has verified the authority of the cluster.
    pub secret: String,
    pub registration: Registration,
}

impl std::fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "join from {}", self.registration.peer)
    }
}

/// A [`JoinRequest`] again, after [`JoinAnswer::ProveRootKey`].
#[derive(Debug, Serialize, Deserialize)]
pub struct JoinProof {
    pub request: JoinRequest,
    /// The digest of the unwrapped value. The value itself is not sent, so that a new node unwraps no key for others.
    pub proof: Digest,
}

/// The root key of this node.
pub trait Wrap: std::fmt::Debug + Send + Sync {
    /// Wraps a value; `None` if that is not possible at the moment.
    fn wrap(&self, value: [u8; 32]) -> BoxFuture<'_, Option<String>>;
}

/// Reply to a [`JoinRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub enum JoinAnswer {
    Accepted(Box<JoinInfo>),
    Refused(Refusal),
    /// The meta group has no leader at the moment, or the outcome is unknown.
    Unavailable,
    /// The cluster has a root key, and the new node must show that it can unwrap this value.
    ProveRootKey(String),
    /// Accepted during a rotation of certificates. The new node takes its present step before it connects.
    AcceptedInRotation(Box<JoinInfo>, Box<Progress>),
}

/// Identity of the new node, and the keys and the directory with which it verifies other nodes.
#[derive(Serialize, Deserialize)]
pub struct JoinInfo {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub replica: ReplicaId,
    pub authority: CertificateAuthority,
    /// See [`nodes::Secrets`].
    pub cookie: [u8; 32],
    pub directory: Directory,
}

impl std::fmt::Debug for JoinInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {}", self.node, self.cluster)
    }
}

/// Digest of the secret of a join token. The cluster stores only this.
#[must_use]
pub fn token_digest(secret: &str) -> Digest {
    Digest::of(secret)
}

/// Forwards requests to the [`NodeHost`]. The port is bound before the groups are open, so the host is set
/// later.
#[derive(Debug, Default, Clone)]
pub struct RaftService {
    host: Arc<OnceLock<Arc<NodeHost>>>,
    root_key: Arc<OnceLock<Box<dyn Wrap>>>,
}

impl RaftService {
    /// Lets only nodes with this root key join. Call it before [`Self::set`].
    pub fn require_root_key(&self, root_key: Box<dyn Wrap>) {
        // Set once, at start.
        let _ = self.root_key.set(root_key);
    }

    /// Sets the host that answers requests from now on. A second host is ignored.
    pub fn set(&self, host: Arc<NodeHost>) {
        // Set once, at start.
        let _ = self.host.set(host);
    }
}

impl Service for RaftService {
    fn call(
        &self,
        from: Peer,
        kind: Kind,
        group: GroupId,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        let host = self.host.get().cloned();
        let root_key = Arc::clone(&self.root_key);
        Box::pin(async move {
            let host = host.ok_or("starting")?;
            serve(&host, root_key.get().map(Box::as_ref), from.node, kind, group, &body).await
        })
    }
}

async fn serve(
    host: &Arc<NodeHost>,
    root_key: Option<&dyn Wrap>,
    from: NodeId,
    kind: Kind,
    group: GroupId,
    body: &[u8],
) -> Result<Bytes, String> {
    match kind {
        Kind::Append => {
            let (group, request): (_, AppendRequest) = addressed(host, group, body)?;
            let committed = request.leader_commit.map_or(0, |id| id.index);
            let term = request.vote.leader_id.term;
            let answer = group.raft().append_entries(request).await.map_err(text)?;
            if let AppendResponse::HigherVote(own) = &answer {
                check_generation(own.leader_id.term, term)?;
            }
            if answer.is_success() {
                group.leader_contact().record();
                group.leader_contact().news.record_commit(committed, group.applied());
            }
            write(&answer)
        }
        Kind::Vote => {
            votes(host)?;
            let (group, request) = ballot(host, group, body)?;
            let term = request.vote.leader_id.term;
            let reply = vote(&group, request).await?;
            check_generation(reply.vote.vote.leader_id.term, term)?;
            write(&reply)
        }
        Kind::PreVote => {
            votes(host)?;
            let (group, request) = ballot(host, group, body)?;
            let term = request.vote.leader_id.term;
            let answer = group.raft().pre_vote(request).await.map_err(text)?;
            check_generation(answer.vote.leader_id.term, term)?;
            write(&answer)
        }
        Kind::TransferLeader => {
            if host.is_shutting_down() {
                return Err("about to stop".to_owned());
            }
            let (group, request) = addressed(host, group, body)?;
            write(&group.raft().handle_transfer_leader(request).await.map_err(text)?)
        }
        Kind::MetaPropose => {
            let request: nodes::MetaProposal = read(body)?;
            let outcome = host.propose_meta_once(&request).await;
            write(&outcome.map_err(|error| match error {
                ProposeError::Unknown { .. } => MetaError::Unknown,
                ProposeError::NotLeader { .. }
                | ProposeError::Overloaded { .. }
                | ProposeError::TooLarge { .. } => MetaError::NotLeader,
            }))
        }
        Kind::Index => {
            let here = host.group(group).ok_or_else(|| format!("group {group} is not here"))?;
            write(&here.read_index().await.map_err(text)?)
        }
        Kind::Directory => write(&*host.peers.trust().directory()),
        Kind::Health => write(&host.health().exchange(from, read(body)?)),
        Kind::SnapshotBegin | Kind::SnapshotPart if !host.space().has_room_in_reserve(0) => {
            Err(text(crate::space::no_room()))
        }
        Kind::SnapshotBegin => {
            let Begin { head } = read(body)?;
            let at = blocking(host, move |arrivals| arrivals.begin(group, head)).await?;
            write(&at)
        }
        Kind::SnapshotPart => {
            let Part { applied, after, rows } = read(body)?;
            let take =
                move |arrivals: &IncomingSnapshots| arrivals.receive(group, applied, &after, &rows);
            write(&blocking(host, take).await?)
        }
        Kind::SnapshotInstall => {
            let Install { replica, vote, applied } = read(body)?;
            let own = here(host, group, replica)?;
            let checkpoint = own.file();
            let finish = move |arrivals: &IncomingSnapshots| arrivals.finish(&checkpoint, applied);
            let arrived = blocking(host, finish).await?;
            crate::failpoint::hit("host-staged");
            let meta = arrived.loaded.head.meta();
            // After a conflict, Raft cuts all entries that it does not know as committed before it installs a snapshot.
            own.shared().sync_replaced_blobs(&host.log(group), &meta).await.map_err(text)?;
            let snapshot = Snapshot { meta, snapshot: SnapshotData::Received(Box::new(arrived)) };
            let installed = own.raft().install_full_snapshot(vote, snapshot).await;
            let installed = installed.map_err(text)?;
            check_generation(installed.vote.leader_id.term, vote.leader_id.term)?;
            own.leader_contact().record();
            write(&installed)
        }
        Kind::TakeSnapshot => write(&host.snapshot_for_peer(group).await?),
        Kind::SnapshotRows => {
            let RowsRequest { applied, after } = read(body)?;
            write(&host.rows_for_peer(group, applied, after).await?)
        }
        Kind::Join => write(&join(host, root_key, read(body)?, None).await),
        Kind::JoinWithProof => {
            let JoinProof { request, proof } = read(body)?;
            write(&join(host, root_key, request, Some(proof)).await)
        }
        Kind::ReplaceMetaReplica => write(&host.replace_meta_replica(from, read(body)?).await),
        Kind::BlobPut | Kind::BlobGet | Kind::BlobBatch | Kind::BlobsMissing => {
            Err("not on this connection".to_owned())
        }
    }
}

/// Rejects votes shortly after the start. openraft forgets leases on restart, so an early vote could elect a
/// second leader while the lease of the first is still valid.
fn votes(host: &NodeHost) -> Result<(), String> {
    let wait = ELECTION_MAX.saturating_sub(host.started.elapsed());
    if wait > Duration::ZERO {
        return Err(format!("just started, votes in {} ms", wait.as_millis()));
    }
    Ok(())
}

/// Decodes a request for a vote. A replica enters a later generation only through the entries of a leader.
fn ballot(host: &NodeHost, group: GroupId, body: &[u8]) -> Result<(Group, VoteRequest), String> {
    let (group, request): (_, VoteRequest) = addressed(host, group, body)?;
    check_generation(group.term(), request.vote.leader_id.term)?;
    Ok((group, request))
}

async fn vote(group: &Group, request: VoteRequest) -> Result<VoteReply, String> {
    let led = group.raft().server_metrics().borrow_watched().state == ServerState::Leader;
    let at_once = led || request.leadership_transfer;
    let answer = group.raft().vote(request).await.map_err(text)?;
    // Read this after the vote: from now on this replica accepts no leader of an earlier term.
    let since_contact =
        if at_once { Duration::ZERO } else { group.leader_contact().silence_for_vote() };
    Ok(VoteReply { vote: answer, since_contact_ms: since_contact.as_millis() as u64 })
}

async fn join(
    host: &Arc<NodeHost>,
    root_key: Option<&dyn Wrap>,
    request: JoinRequest,
    proof: Option<Digest>,
) -> JoinAnswer {
    let JoinRequest { secret, registration } = request;
    let token = token_digest(&secret);
    if !is_issued(host, token) {
        // The token may have just been issued on another node. A false token must not create a log entry, because
        // anyone who reaches the port could fill the log.
        if host.sync_map().await.is_err() {
            return JoinAnswer::Unavailable;
        }
        if !is_issued(host, token) {
            return JoinAnswer::Refused(Refusal::BadToken);
        }
    }
    if let Some(root_key) = root_key
        && let Err(answer) = check_root_key(host, root_key, registration.protocol, proof).await
    {
        return answer;
    }
    let command = nodes::Command::Join { token, registration };
    let Ok(applied) = host.propose_meta(command).await else { return JoinAnswer::Unavailable };
    let reply = match applied.outcome {
        Ok(reply) => reply,
        Err(refusal) => return JoinAnswer::Refused(refusal),
    };
    let welcome = joined(reply).and_then(|(node, replica)| welcome(host, node.id, replica));
    welcome.unwrap_or(JoinAnswer::Unavailable)
}

/// Keeps out a node that would store the data of the cluster under another root key, or under none.
async fn check_root_key(
    host: &NodeHost,
    root_key: &dyn Wrap,
    supported: ProtocolRange,
    proof: Option<Digest>,
) -> Result<(), JoinAnswer> {
    let active = ProtocolRange::PROTECTION;
    if supported.max < active {
        // An earlier release has no root key, and cannot read the request for a proof.
        return Err(JoinAnswer::Refused(Refusal::ProtocolUnsupported { active, supported }));
    }
    let cookie = host.map().borrow().as_ref().ok_or(JoinAnswer::Unavailable)?.secrets.cookie;
    // All nodes derive the same value, because one address may lead the proof to another node.
    let value = Digest::of([&b"proof of the root key"[..], &cookie].concat()).0;
    if proof == Some(Digest::of(value)) {
        return Ok(());
    }
    Err(root_key.wrap(value).await.map_or(JoinAnswer::Unavailable, JoinAnswer::ProveRootKey))
}

fn welcome(host: &NodeHost, node: NodeId, replica: ReplicaId) -> Option<JoinAnswer> {
    let meta = host.group(GroupId::META)?;
    // The view is held while the authority is read, so that both belong to the same step of a rotation.
    let view = meta.view();
    let map = view.nodes.map()?;
    let info = Box::new(JoinInfo {
        cluster: map.cluster,
        node,
        replica,
        authority: host.peers.trust().credentials().authority,
        cookie: map.secrets.cookie,
        directory: map.directory(),
    });
    Some(match view.nodes.running_rotation() {
        Some(progress) => JoinAnswer::AcceptedInRotation(info, Box::new(progress.clone())),
        None => JoinAnswer::Accepted(info),
    })
}

/// Runs disk operations for incoming snapshots on a background thread.
async fn blocking<T: Send + 'static>(
    host: &NodeHost,
    work: impl FnOnce(&IncomingSnapshots) -> Result<T, StagingError> + Send + 'static,
) -> Result<T, String> {
    let arrivals = Arc::clone(&host.arrivals);
    background::run(move || work(&arrivals)).await.map_err(text)?.map_err(text)
}

fn is_issued(host: &NodeHost, token: Digest) -> bool {
    host.map().borrow().as_ref().is_some_and(|map| map.tokens.contains_key(&token))
}

/// The local replica with this id. Another replica of the group must not answer for it: it would confirm
/// entries that it does not have.
fn here(host: &NodeHost, group: GroupId, replica: ReplicaId) -> Result<Group, String> {
    let found = host.group(group).filter(|found| found.replica() == replica);
    found.ok_or_else(|| format!("replica {replica} of group {group} is not here"))
}

/// Decodes a Raft request and finds the replica that it is for.
fn addressed<T: DeserializeOwned>(
    host: &NodeHost,
    group: GroupId,
    body: &[u8],
) -> Result<(Group, T), String> {
    let (replica, request) = read(body)?;
    Ok((here(host, group, replica)?, request))
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    codec::decode(body).map_err(text)
}

fn write<T: Serialize>(value: &T) -> Result<Bytes, String> {
    codec::encode(value).map(Bytes::from).map_err(text)
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
