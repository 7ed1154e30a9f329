//! Decides which node a process is: the node of its data directory, unless the cluster objects; a new node that
//! joins with a token; or the first node of a new cluster.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::root_key::RootKeys;
use protocol::nodes::{Command, Directory, JoinToken, Registration, SHARDS, Secrets, StartId};
use protocol::{ClusterId, NodeId, Refusal, ReplicaId};
use raft::NodeHost;
use raft::network::trust::{CertificateAuthority, Credentials};
use raft::network::{Peers, Reason, Trust};
use raft::node::{DirectoryError, JoinInfo};
use tokio::time::Instant;
use tracing::{info, warn};

use super::join::Welcome;
use super::{BootError, Join, failed};
use crate::identity::{self, NodeFile};

const REGISTER_PAUSE: Duration = Duration::from_millis(250);
/// A node that has seen no leader for this long registers again, because it may have been removed.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const LISTEN_EVERY: Duration = Duration::from_secs(1);
/// How long a starting node waits until its peers have noticed the end of its previous process. They notice a
/// silent node within two seconds.
const DUPLICATE_TIMEOUT: Duration = Duration::from_secs(5);
const DUPLICATE_PAUSE: Duration = Duration::from_millis(250);

/// The data directory and the arguments that decide which node the process is.
pub(super) struct EntryRequest<'a> {
    pub(super) data: &'a Path,
    /// Whether the directory has a log with data.
    pub(super) used: bool,
    pub(super) join: Option<Join>,
    pub(super) cluster: Option<ClusterId>,
    pub(super) root_keys: &'a RootKeys,
}

/// The identity of a node: its `node.json`, and the certificates that it shows to peers.
pub(super) struct Member {
    pub(super) file: NodeFile,
    pub(super) trust: Arc<Trust>,
}

impl Member {
    /// Adds what peers check: the incarnation, the start id and the pin of the certificate.
    pub(super) fn stands_in(&self, registration: &mut Registration) {
        let start = &self.trust.identity().start;
        (registration.incarnation, registration.start_id) = (start.incarnation, start.start_id);
        registration.pin = self.trust.pin();
    }
}

fn refused(error: impl std::fmt::Display) -> BootError {
    BootError::Refused(error.to_string())
}

/// The node of the data directory, with its next incarnation, which is not yet on disk. `None` for an empty
/// directory.
pub(super) async fn resume(
    asked: &EntryRequest<'_>,
    term: Duration,
    dial: &BTreeMap<NodeId, String>,
    candidates: &[String],
) -> Result<Option<Member>, BootError> {
    let data = asked.data;
    let Some(file) = NodeFile::read(data).map_err(refused)? else {
        if asked.used {
            return Err(refused(format!("{} has a log but no node.json", data.display())));
        }
        if let (Some(cluster), None) = (asked.cluster, &asked.join) {
            let what = format!("{} is empty and not a directory of {cluster}", data.display());
            return Err(refused(what));
        }
        return Ok(None);
    };
    let saved = raft::node::saved_directory(data).await.map_err(unusable)?;
    let file = file.next_start(StartId(rand::random()), &saved);
    let credentials = identity::credentials(data).map_err(refused)?;
    let credentials = credentials
        .ok_or_else(|| refused(format!("{} has no tls/authority.key", data.display())))?;
    let member = member(file, credentials, term)?;
    belongs(asked, &member.trust)?;
    understood(data, &member.trust, &saved)?;
    member.trust.update_directory(saved);
    claim(data, &member.trust, dial, candidates).await?;
    Ok(Some(member))
}

fn unusable(error: DirectoryError) -> BootError {
    match error {
        DirectoryError::Io { file, cause } => {
            BootError::Io { what: file.display().to_string(), cause }
        }
        DirectoryError::Version { .. } => refused(error),
    }
}

/// Checks that this build supports the protocol version that the cluster last used. Version 0 means that the saved
/// version was lost; then the peers check it.
fn understood(data: &Path, trust: &Trust, saved: &Directory) -> Result<(), BootError> {
    let active = saved.protocol_version;
    let ours = trust.identity().protocol;
    if active == 0 || ours.supports(active) {
        return Ok(());
    }
    let refusal = Refusal::ProtocolUnsupported { active, supported: ours };
    Err(refused(format!("{}: {refusal}: start the newer release", data.display())))
}

/// Checks that the data directory belongs to the cluster that the arguments name.
fn belongs(asked: &EntryRequest<'_>, trust: &Trust) -> Result<(), BootError> {
    let data = asked.data.display();
    let mine = trust.identity().cluster;
    if let Some(cluster) = asked.cluster.filter(|&cluster| cluster != mine) {
        return Err(refused(format!("{data} is a directory of {mine}, not of {cluster}")));
    }
    let token = asked.join.as_ref().and_then(|join| JoinToken::parse(&join.token).ok());
    if token.is_some_and(|token| !trust.credentials().knows_authority(token.authority)) {
        return Err(refused(format!("{data} is a directory of {mine}, the token is of another")));
    }
    Ok(())
}

/// Asks the reachable peers whether this process may run as the node.
async fn claim(
    data: &Path,
    trust: &Arc<Trust>,
    dial: &BTreeMap<NodeId, String>,
    candidates: &[String],
) -> Result<(), BootError> {
    let peers = Peers::with_candidates(Arc::clone(trust), dial.clone(), candidates.to_vec());
    let deadline = Instant::now() + DUPLICATE_TIMEOUT;
    loop {
        match peers.claim().await {
            Ok(()) => return Ok(()),
            // The previous process may have ended so recently that some peers have not noticed it.
            Err(Reason::DuplicateNode) if Instant::now() < deadline => {
                tokio::time::sleep(DUPLICATE_PAUSE).await;
            }
            Err(reason) => {
                let node = trust.identity().node;
                return Err(refused(format!("{} is {node}: {reason}", data.display())));
            }
        }
    }
}

/// Joins a cluster as a new node, or prepares the first node of a new cluster.
pub(super) async fn join_or_bootstrap(
    asked: &EntryRequest<'_>,
    term: Duration,
    registration: &Registration,
) -> Result<Member, BootError> {
    let key = identity::node_key(asked.data).map_err(refused)?;
    let start_id = StartId(rand::random());
    let registration =
        Registration { incarnation: 1, start_id, pin: key.pin(), ..registration.clone() };
    let (file, credentials, directory) = match &asked.join {
        Some(join) => {
            let Welcome { info, rotation } =
                super::join::request(join, registration, asked.root_keys).await?;
            if let Some(cluster) = asked.cluster.filter(|&cluster| cluster != info.cluster) {
                return Err(refused(format!("this is {}, not {cluster}", info.cluster)));
            }
            let JoinInfo { cluster, node, replica, authority, cookie, directory } = *info;
            let mut credentials = Credentials::new(authority, key);
            if let Some(progress) = rotation {
                credentials = credentials.after(node, &progress).map_err(refused)?;
            }
            (
                NodeFile::new(cluster, (node, start_id), replica, cookie, true),
                credentials,
                directory,
            )
        }
        None => {
            let cluster = ClusterId(uuid::Uuid::now_v7().as_u128());
            let authority = CertificateAuthority::generate(cluster, base::clock::wall());
            let authority = authority.map_err(|error| failed(&error.to_string()))?;
            let node = NodeId(1);
            let cookie = rand::random();
            let file = NodeFile::new(cluster, (node, start_id), ReplicaId(1), cookie, false);
            (file, Credentials::new(authority, key), Directory::default())
        }
    };
    identity::save_credentials(asked.data, &credentials).map_err(refused)?;
    let member = member(file, credentials, term)?;
    member.trust.update_directory(directory);
    Ok(member)
}

fn member(file: NodeFile, credentials: Credentials, term: Duration) -> Result<Member, BootError> {
    let identity = file.identity().ok_or_else(|| failed("node.json has no identity"))?;
    let trust = Trust::with_credentials(identity, credentials, term, base::clock::wall);
    Ok(Member { file, trust: trust.map_err(|error| failed(&error.to_string()))? })
}

/// Completes the start: bootstraps a new cluster, or starts the replica of the meta group. Then registers the
/// node.
pub(super) async fn finish_joining(
    host: &Arc<NodeHost>,
    mut file: NodeFile,
    data: &Path,
    registration: &Registration,
    shards: u32,
) -> Result<(), BootError> {
    if file.bootstrapped {
        let saved = host.save_directory(&host.peers().trust().directory()).await;
        saved.map_err(|cause| BootError::Io { what: "peers".to_owned(), cause })?;
        let hosted = host.host(protocol::GroupId::META, file.meta_replica()).await;
        hosted.map_err(|error| failed(&error.to_string()))?;
    } else {
        let cookie = file.cookie().ok_or_else(|| failed("node.json has no cookie"))?;
        let secrets = Secrets { pepper: rand::random(), cookie };
        let bootstrapped = host.bootstrap(secrets, registration.clone(), shards).await;
        bootstrapped.map_err(|error| failed(&error.to_string()))?;
        file.bootstrapped = true;
        file.write(data).map_err(refused)?;
    }
    tokio::spawn(super::rotation::follow(Arc::clone(host), data.to_owned()));
    tokio::spawn(register(Arc::clone(host), registration.clone()));
    tokio::spawn(confirm_start(Arc::clone(host), file, data.to_owned(), shards));
    Ok(())
}

/// Drops what a start needs only until the cluster knows it.
async fn confirm_start(host: Arc<NodeHost>, mut file: NodeFile, data: PathBuf, shards: u32) {
    until_in_map(&host).await;
    let actual = host.map().borrow().as_ref().map(|map| map.shards().count() as u32);
    if shards != SHARDS && actual != Some(shards) {
        warn!(shards = actual, "cluster.shards is ignored: the cluster exists already");
    }
    host.peers().forget_candidates();
    file.confirm_start();
    // If this fails, the next start only lists more earlier starts than necessary.
    if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.write(&data)).await {
        warn!(%error, "node.json not written");
    }
}

/// Registers the addresses of this node in the cluster map; retries until the cluster has a leader. Registers
/// again after a long time without a leader, because the node may have been removed while it was partitioned. If
/// the cluster rejects the node, the process ends.
async fn register(host: Arc<NodeHost>, registration: Registration) {
    let trust = host.peers().trust();
    let before = trust.identity().start.before.clone();
    let mut known = false;
    loop {
        let node = host.node();
        let pin = trust.pin();
        let registration = Registration { pin, ..registration.clone() };
        let command = Command::Register { node, registration, before: before.clone() };
        match host.propose_meta(command).await {
            Ok(applied) => match applied.outcome {
                Ok(_) => {
                    known = true;
                    until_leader_lost(&host).await;
                }
                // A rotation has replaced the key meanwhile.
                Err(Refusal::Exists) if pin != trust.pin() => {}
                Err(Refusal::NotFound) if known => return host.mark_removed(),
                Err(Refusal::NotFound) => return trust.terminate(Reason::Removed),
                Err(Refusal::ProtocolUnsupported { .. }) => {
                    return trust.terminate(Reason::ProtocolVersion);
                }
                Err(refusal @ Refusal::Exists) => {
                    info!(%refusal, "not registered");
                    save_newest_directory(&host).await;
                    return trust.terminate(Reason::Superseded);
                }
                // A change of the leader refuses the proposals of the former epoch.
                Err(refusal) => info!(%refusal, "not registered yet"),
            },
            Err(error) => tracing::debug!(%error, "not registered yet"),
        }
        tokio::time::sleep(REGISTER_PAUSE).await;
    }
}

/// `skep cluster readmit` finds there the start that the cluster knows.
async fn save_newest_directory(host: &NodeHost) {
    // Without an answer, the directory is as new as this node can have it.
    let _ = host.sync_map().await;
    let map = host.map().borrow().clone();
    if let Some(map) = map
        && let Err(error) = host.save_directory(&map.directory()).await
    {
        warn!(%error, "directory of peers not saved");
    }
}

/// Returns when the meta group has had no leader on this node for [`LEADER_TIMEOUT`].
async fn until_leader_lost(host: &NodeHost) {
    let mut since = Instant::now();
    let mut ticks = raft::ticks::ticks(LISTEN_EVERY);
    while since.elapsed() < LEADER_TIMEOUT {
        let meta = host.group(protocol::GroupId::META);
        if meta.is_some_and(|meta| meta.leader().is_some()) {
            since = Instant::now();
        }
        ticks.tick().await;
    }
}

/// Returns when the local cluster map contains this start of the node.
async fn until_in_map(host: &NodeHost) {
    let node = host.node();
    let start_id = host.peers().identity().start.start_id;
    let mut map = host.map();
    let heard = map.wait_for(|map| {
        let known = map.as_ref().and_then(|map| map.nodes.get(&node));
        known.is_some_and(|known| known.registration.start_id == start_id)
    });
    if heard.await.is_err() {
        // The host has stopped, so `node.json` is not written any more.
        std::future::pending().await
    }
}

/// Remembers that the local cluster map has contained this start of the node. The map itself no longer shows it once
/// the removal of the node is applied.
pub(super) fn watch_membership(host: &Arc<NodeHost>) -> Arc<AtomicBool> {
    let was_member = Arc::new(AtomicBool::new(false));
    let host = Arc::clone(host);
    let seen = Arc::clone(&was_member);
    tokio::spawn(async move {
        until_in_map(&host).await;
        seen.store(true, Ordering::Release);
    });
    was_member
}
