//! The parts of a backup that stay in their regions. The leader of the meta group orders them, and a node of each region
//! writes its shards to its own location.
//!
//! Invariant: a part is made only while the leader keeps asking for it, so that two backups never share a location.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actors::remote::{Envelope, ReplyFrame};
use api::backups::BackupLoss;
use bytes::Bytes;
use futures::future::try_join_all;
use protocol::nodes::{ClusterMap, Node};
use protocol::{BackupId, Digest, Name, NodeId, TenantId, codec};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::error::RunError;
use super::keys::KeyFile;
use super::run::{self, Scope};
use super::store::Store;
use super::{BackupError, Backups, Inner, leftovers, manifest};

/// Envelope kind: a [`Request`], answered with a [`Reply`].
pub(crate) const KIND_BACKUP_PART: u16 = 28;
const ANSWER_TIMEOUT_MS: u32 = 10_000;
const PRUNE_TIMEOUT_MS: u32 = 60_000;
const POLL_PAUSE: Duration = Duration::from_millis(250);
/// A part that the leader has not asked for during this time is given up.
const ABANDONED_AFTER: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Request {
    /// Begins a part, or asks for its state. The location keeps the parts of the `retained` backups.
    Make {
        region: Name,
        backup: BackupId,
        retained: Vec<BackupId>,
    },
    RotateKeys {
        region: Name,
        tenant: Option<TenantId>,
    },
    /// See [`leftovers::remove`]. The first release with regions does not answer it.
    Prune {
        region: Name,
        newest: BackupId,
        retained: Vec<BackupId>,
    },
}

/// `None` while the work goes on, and for all requests but [`Request::Make`].
type Reply = Result<Option<SavedPart>, String>;

/// A complete part, and the owners of its lost blobs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedPart {
    pub(super) part: manifest::Part,
    pub(super) lost: Vec<BackupLoss>,
}

/// The newest part of each region on this node.
#[derive(Debug, Default)]
pub(super) struct Parts(Mutex<BTreeMap<Name, Running>>);

#[derive(Debug)]
struct Running {
    backup: BackupId,
    asked_at: Instant,
    reply: Reply,
    task: JoinHandle<()>,
}

impl Parts {
    fn all(&self) -> MutexGuard<'_, BTreeMap<Name, Running>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn abandoned(&self, region: &Name) {
        while self.all().get(region).is_none_or(|it| it.asked_at.elapsed() < ABANDONED_AFTER) {
            sleep(POLL_PAUSE).await;
        }
    }
}

/// Asks a node of every region for its part. As in the rest of a backup, each step has a time limit and the whole has
/// none. A node that stops answering fails the backup within [`ANSWER_TIMEOUT_MS`].
pub(super) async fn make_all(
    inner: &Arc<Inner>,
    map: &ClusterMap,
    backup: BackupId,
    retained: &[BackupId],
) -> Result<Vec<SavedPart>, RunError> {
    let made = map.regions().into_keys().map(|region| async move {
        let failed = |why| RunError::Region { region: region.clone(), why };
        let node = node_in(inner, map, region).map_err(failed)?;
        let request = Request::Make { region: region.clone(), backup, retained: retained.to_vec() };
        loop {
            if let Some(saved) = ask(inner, node, request.clone()).await.map_err(failed)? {
                return Ok(saved);
            }
            sleep(POLL_PAUSE).await;
        }
    });
    try_join_all(made).await
}

/// Does in every location with parts what [`Backups::rotate_keys`] describes.
pub(super) async fn rotate_all(
    inner: &Arc<Inner>,
    tenant: Option<TenantId>,
) -> Result<(), BackupError> {
    let map = inner.router.map().ok_or(BackupError::NoLeader)?;
    let failures =
        ask_everywhere(inner, &map, |region| Request::RotateKeys { region, tenant }).await;
    failures.into_iter().next().map_or(Ok(()), Err)
}

/// Deletes the parts of pruned backups once the `newest` backup is complete. After a failure, the next one tries again.
pub(super) async fn prune_all(inner: &Arc<Inner>, main: &Store, newest: BackupId) {
    let Some(map) = inner.router.map().filter(|map| map.has_regions()) else { return };
    let retained = match inner.complete(main, map.cluster).await {
        Ok(retained) => retained,
        Err(why) => return warn!(%why, "old parts of backups not removed"),
    };
    let request = |region| Request::Prune { region, newest, retained: retained.clone() };
    for why in ask_everywhere(inner, &map, request).await {
        warn!(%why, "old parts of backups not removed");
    }
}

/// Sends a request about each region to one node for each value of the label `region`, because any of them may have
/// been its standby. The nodes are asked in turn, since they may share a location. Returns the failures.
async fn ask_everywhere(
    inner: &Arc<Inner>,
    map: &ClusterMap,
    request: impl Fn(Name) -> Request,
) -> Vec<BackupError> {
    let labels: BTreeSet<_> = map.nodes.values().map(Node::region).collect();
    let mut failures = Vec::new();
    for region in map.regions().into_keys() {
        for &label in &labels {
            let reply = match nodes_up(inner, map).find(|&node| map.region_of(node) == label) {
                Some(node) => ask(inner, node, request(region.clone())).await,
                None => Err(match label {
                    Some(label) => format!("no node with the label region={label} is up"),
                    None => "no node without a region is up".to_owned(),
                }),
            };
            failures
                .extend(reply.err().map(|why| BackupError::Region { region: region.clone(), why }));
        }
    }
    failures
}

/// The nodes that answer. Before the transport has started, that is only this one.
fn nodes_up(inner: &Inner, map: &ClusterMap) -> impl Iterator<Item = NodeId> {
    let up = inner.transport.get().map(|transport| transport.peers_up()).unwrap_or_default();
    map.nodes.keys().copied().filter(move |node| *node == inner.host.node() || up.contains(&node.0))
}

/// The first node that serves a region and is up.
fn node_in(inner: &Inner, map: &ClusterMap, region: &Name) -> Result<NodeId, String> {
    let serves =
        |&node: &NodeId| map.shards_in(Some(region)).all(|(shard, _)| map.may_serve(shard, node));
    nodes_up(inner, map).find(serves).ok_or_else(|| "none of its nodes is up".to_owned())
}

async fn ask(inner: &Arc<Inner>, node: NodeId, request: Request) -> Reply {
    let timeout_ms =
        if matches!(request, Request::Prune { .. }) { PRUNE_TIMEOUT_MS } else { ANSWER_TIMEOUT_MS };
    let asked = async {
        if node == inner.host.node() {
            return timeout(Duration::from_millis(timeout_ms.into()), answer(inner, request))
                .await
                .ok();
        }
        let mut envelope =
            Envelope::new(KIND_BACKUP_PART, 0, Bytes::from(codec::encode(&request).ok()?));
        envelope.deadline_remaining_ms = timeout_ms;
        let ReplyFrame::Ok(reply) = inner.transport.get()?.call(node.0, envelope).await.ok()?
        else {
            return None;
        };
        codec::decode::<Reply>(&reply).ok()
    };
    asked
        .await
        .ok_or_else(|| format!("{node} does not answer"))?
        .map_err(|why| format!("{node}: {why}"))
}

impl Backups {
    /// Answers a request of another node about the part of a region.
    pub(crate) async fn serve_part(&self, payload: &[u8]) -> Option<Vec<u8>> {
        codec::encode(&answer(&self.inner, codec::decode(payload).ok()?).await).ok()
    }
}

async fn answer(inner: &Arc<Inner>, request: Request) -> Reply {
    match request {
        Request::Make { region, backup, retained } => begin(inner, region, backup, retained),
        Request::RotateKeys { region, tenant } => {
            let cluster = inner.host.peers().identity().cluster;
            let store = store_of(inner, &region).await?;
            let rotated = KeyFile::rotate(&store, cluster, &inner.settings.root, tenant).await;
            rotated.map(|()| None).map_err(|error| format!("{}: {error}", store.location))
        }
        Request::Prune { region, newest, retained } => {
            let map = inner.router.map().ok_or_else(|| RunError::NoMap.to_string())?;
            let store = store_of(inner, &region).await?;
            let removed = leftovers::remove(inner, &store, &map, newest, &retained).await;
            removed.map(|()| None).map_err(|error| format!("{}: {error}", store.location))
        }
    }
}

/// Begins a part unless it has begun, and returns its state.
fn begin(inner: &Arc<Inner>, region: Name, backup: BackupId, retained: Vec<BackupId>) -> Reply {
    let mut parts = inner.parts.all();
    if let Some(running) = parts.get_mut(&region).filter(|it| it.backup == backup) {
        running.asked_at = Instant::now();
        let has_panicked = running.task.is_finished() && matches!(running.reply, Ok(None));
        return if has_panicked {
            Err("its task has failed".to_owned())
        } else {
            running.reply.clone()
        };
    }
    let task = tokio::spawn(supervise(Arc::clone(inner), region.clone(), backup, retained));
    let running = Running { backup, asked_at: Instant::now(), reply: Ok(None), task };
    if let Some(earlier) = parts.insert(region, running) {
        earlier.task.abort();
    }
    Ok(None)
}

async fn supervise(inner: Arc<Inner>, region: Name, backup: BackupId, retained: Vec<BackupId>) {
    let made = tokio::select! {
        made = Box::pin(make(&inner, &region, backup, retained)) => made,
        // The next leader may ask for the same part, which then begins again.
        () = inner.parts.abandoned(&region) => {
            return inner.parts.all().retain(|name, it| *name != region || it.backup != backup);
        }
    };
    if let Some(running) = inner.parts.all().get_mut(&region).filter(|it| it.backup == backup) {
        running.reply = made.map(Some);
    }
}

async fn make(
    inner: &Inner,
    region: &Name,
    backup: BackupId,
    retained: Vec<BackupId>,
) -> Result<SavedPart, String> {
    inner.host.sync_map().await.map_err(|error| error.to_string())?;
    let map = inner.router.map().ok_or_else(|| RunError::NoMap.to_string())?;
    let store = store_of(inner, region).await?;
    let scope = Scope::Region { region: region.clone(), retained };
    let failed = |error| format!("{}: {error}", store.location);
    let manifest = match run::begin(&store, &map, backup).await.map_err(failed)? {
        Some(complete) => complete,
        None => Box::pin(run::run(inner, &store, &map, backup, scope)).await.map_err(failed)?,
    };
    let part = manifest::Part {
        region: region.to_string(),
        node: manifest.node,
        shards: manifest.groups.iter().map(|group| group.group).collect(),
        bytes: manifest.bytes(),
        blobs: manifest.blobs(),
        lost_blobs: manifest.lost_blobs(),
        sha256: Digest::of(manifest.seal().map_err(|error| error.to_string())?),
    };
    Ok(SavedPart { part, lost: manifest.lost })
}

async fn store_of(inner: &Inner, region: &Name) -> Result<Store, String> {
    inner.store_of(region).await.map_err(|error| error.to_string())
}
