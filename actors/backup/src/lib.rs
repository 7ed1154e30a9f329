//! Backups of the whole cluster. The leader of the meta group makes them while the cluster works, one at a time; any
//! node lists them.
//!
//! Invariants: a manifest is written only after everything that it names was written and read back, and only by the
//! current leader of the meta group. Nothing is deleted before that. A backup is complete only after it has passed the
//! check of a restore, and no blob is deleted between that check and the next backup.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use actors::System;
use actors::remote::{Envelope, PeerTransport, ReplyFrame};
use actors::router::Router;
use base::clock;
use base::metrics::metrics;
use base::root_key::RootKeys;
use blobs::Blobs;
use bytes::Bytes;
use protocol::{BackupId, ClusterId, GroupId, Name, NodeId, TenantId, codec};
use raft::{NodeHost, boxed};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::{error, info, warn};

mod check;
mod https;
mod inbound;
mod keys;
mod leftovers;
mod location;
mod manifest;
mod names;
mod order;
mod prune;
mod reader;
mod regions;
mod run;
mod schedule;
mod store;
mod uploads;

pub use base::credentials::CredentialsError;
pub use check::{Gaps, ModelFiles};
pub use https::{S3ClientError, S3RequestError};
pub use location::{BackupLocation, BackupLocationError, Bucket, S3};
pub use manifest::{Group, Manifest, Part};
pub use reader::{BackupReadError, BackupReader, BlobSet};
pub use store::StoreError;
pub use uploads::UploadBucket;

use keys::KeyFile;
use order::Order;
use reader::Stage;
use run::{RunError, Scope};
use store::Store;

/// Envelope kind: a request to the leader of the meta group about backups.
pub(crate) const KIND_BACKUP: u16 = 7;
/// Time limit for the reply of the meta group's leader.
const STATUS_TIMEOUT_MS: u32 = 2_000;
/// Maximum number of backups in a list; it has the newest ones.
pub const LISTED_MAX: usize = 1_000;
/// Maximum length of the stored reason of a failure.
const REASON_BYTES_MAX: u64 = 4 << 10;
/// The reason of a backup that has a manifest, no passed check and no stored reason.
const UNCHECKED: &str = "its node stopped before the check after pruning had passed";

/// Settings of backups.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// `None` disables backups.
    pub to: Option<BackupLocation>,
    /// The location for the shards of regions, if it is another one.
    pub region_to: Option<BackupLocation>,
    /// `None`: backups are made only on request.
    pub every: Option<Duration>,
    /// Number of complete backups that are kept; 0 keeps all.
    pub keep: usize,
    pub root: RootKeys,
}

/// Why backups cannot be listed or started.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("backup.location is not set")]
    NoLocation,
    #[error("backup.location: the directory {} does not exist on this node: create or mount it", .0.display())]
    NoDirectory(PathBuf),
    #[error(
        "backup.location is not shared: the node that makes the backups has others there than this node"
    )]
    NotShared,
    #[error("{0} is being made")]
    Busy(BackupId),
    #[error("no node leads the cluster map, or it does not answer")]
    NoLeader,
    #[error("region {region}: {why}")]
    Region { region: Name, why: String },
    #[error(transparent)]
    Source(#[from] BackupReadError),
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> Self {
        Self::Source(error.into())
    }
}

/// The state of a backup.
#[derive(Debug, Clone)]
pub enum BackupStatus {
    Running,
    Complete(Box<Manifest>),
    Failed(String),
    /// Started and not finished, and no node works on it: its node failed.
    Interrupted,
    /// Its manifest cannot be read.
    Damaged(String),
}

/// Makes and finds the backups of the cluster. Clones share their state.
#[derive(Debug, Clone)]
pub struct Backups {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    host: Arc<NodeHost>,
    router: Router,
    blobs: Blobs,
    parts: regions::Parts,
    settings: Settings,
    transport: OnceLock<Arc<dyn PeerTransport>>,
    running: Mutex<Option<BackupId>>,
    order: tokio::sync::Mutex<Order>,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "backups of {}", self.host.node())
    }
}

/// Asks the leader of the meta group to start a backup, which backup is running, or which is the newest.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum LeaderRequest {
    Start(BackupId),
    Running,
    Newest,
}

/// The meta leader's reply to a [`LeaderRequest`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum LeaderResponse {
    /// The backup that is being made, if any.
    Running(Option<BackupId>),
    NoLocation,
    NotLeader,
    Newest(Option<BackupId>),
}

impl Backups {
    /// Starts to make the scheduled backups, and to watch their location.
    #[must_use]
    pub fn start_schedule(system: &System, settings: Settings) -> Self {
        let System { host, router, blobs, .. } = system.clone();
        let (transport, running, order) = Default::default();
        let parts = regions::Parts::default();
        let inner = Inner { host, router, blobs, parts, settings, transport, running, order };
        let backups = Self { inner: Arc::new(inner) };
        tokio::spawn(backups.clone().schedule());
        tokio::spawn(backups.clone().watch_location());
        backups
    }

    /// Whether the settings name a place.
    #[must_use]
    pub fn has_place(&self) -> bool {
        self.inner.settings.to.is_some()
    }

    /// Connects the backups with those of other nodes.
    pub fn set_transport(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at start.
        let _ = self.inner.transport.set(transport);
    }

    /// Starts a backup on the leader of the meta group.
    #[boxed]
    pub async fn start(&self, backup: BackupId) -> Result<(), BackupError> {
        match self.to_leader(LeaderRequest::Start(backup)).await? {
            LeaderResponse::Running(Some(running)) if running == backup => Ok(()),
            LeaderResponse::Running(Some(other)) => Err(BackupError::Busy(other)),
            LeaderResponse::NoLocation => Err(BackupError::NoLocation),
            LeaderResponse::Running(None)
            | LeaderResponse::NotLeader
            | LeaderResponse::Newest(_) => Err(BackupError::NoLeader),
        }
    }

    /// The backup that is being made, if any.
    #[boxed]
    pub async fn running(&self) -> Result<Option<BackupId>, BackupError> {
        match self.to_leader(LeaderRequest::Running).await? {
            LeaderResponse::Running(running) => Ok(running),
            LeaderResponse::NoLocation => Err(BackupError::NoLocation),
            LeaderResponse::NotLeader | LeaderResponse::Newest(_) => Err(BackupError::NoLeader),
        }
    }

    /// The newest backups, newest first.
    #[boxed]
    pub async fn all(&self) -> Result<Vec<(BackupId, BackupStatus)>, BackupError> {
        let (store, cluster) = (self.store().await?, self.cluster()?);
        let running = self.running().await?;
        self.shared_newest().await?;
        let mut found = self.inner.order.lock().await.backups(&store, cluster).await?;
        found.extend(running.filter(|running| !found.contains(running)));
        let mut all = Vec::new();
        for backup in found.into_iter().rev().take(LISTED_MAX) {
            if let Some(status) = status(&store, cluster, backup, running).await? {
                all.push((backup, status));
            }
        }
        Ok(all)
    }

    /// The state of a backup; `None` if it does not exist.
    #[boxed]
    pub async fn get(&self, backup: BackupId) -> Result<Option<BackupStatus>, BackupError> {
        let (store, cluster) = (self.store().await?, self.cluster()?);
        // Requested before the location is read: a backup that ends in between has its final state by then.
        let running = self.running().await?;
        let status = status(&store, cluster, backup, running).await?;
        if status.is_none() {
            self.shared_newest().await?;
        }
        Ok(status)
    }

    /// Wraps the keys of the backups again. With a tenant, it also gets a new key, which the next backup uses.
    #[boxed]
    pub async fn rotate_keys(&self, tenant: Option<TenantId>) -> Result<(), BackupError> {
        if !self.has_place() {
            return Ok(());
        }
        KeyFile::rotate(&self.store().await?, self.cluster()?, &self.inner.settings.root, tenant)
            .await?;
        regions::rotate_all(&self.inner, tenant).await
    }

    /// Fails if the location is a directory that this node lacks. A backup could not even record its failure there.
    pub fn check_directory(&self) -> Result<(), BackupError> {
        if let Some(BackupLocation::Directory(directory)) = &self.inner.settings.to
            && matches!(directory.try_exists(), Ok(false))
        {
            return Err(BackupError::NoDirectory(directory.clone()));
        }
        Ok(())
    }

    async fn store(&self) -> Result<Store, BackupError> {
        self.check_directory()?;
        let location = self.inner.settings.to.as_ref().ok_or(BackupError::NoLocation)?;
        Ok(Store::open(location).await?)
    }

    fn cluster(&self) -> Result<ClusterId, BackupError> {
        let map = self.inner.host.map().borrow().clone();
        map.map(|map| map.cluster).ok_or(BackupError::NoLeader)
    }

    async fn to_leader(&self, request: LeaderRequest) -> Result<LeaderResponse, BackupError> {
        let meta = self.inner.host.group(GroupId::META).ok_or(BackupError::NoLeader)?;
        let leader = meta.leader().ok_or(BackupError::NoLeader)?;
        if leader == self.inner.host.node() {
            return self.answer(request).await.ok_or(BackupError::NoLeader);
        }
        self.request_from(leader, request).await.ok_or(BackupError::NoLeader)
    }

    async fn request_from(&self, node: NodeId, request: LeaderRequest) -> Option<LeaderResponse> {
        let payload = Bytes::from(codec::encode(&request).ok()?);
        let mut envelope = Envelope::new(KIND_BACKUP, 0, payload);
        envelope.deadline_remaining_ms = STATUS_TIMEOUT_MS;
        match self.inner.transport.get()?.call(node.0, envelope).await {
            Ok(ReplyFrame::Ok(answer)) => codec::decode(&answer).ok(),
            Ok(_) | Err(_) => None,
        }
    }

    /// Answers a request of another node.
    pub(crate) async fn serve(&self, payload: &[u8]) -> Option<Vec<u8>> {
        codec::encode(&self.answer(codec::decode(payload).ok()?).await?).ok()
    }

    /// `None` if the location cannot be read.
    async fn answer(&self, request: LeaderRequest) -> Option<LeaderResponse> {
        if !self.leads() {
            return Some(LeaderResponse::NotLeader);
        }
        Some(match request {
            LeaderRequest::Newest => LeaderResponse::Newest(self.newest().await.ok()?),
            LeaderRequest::Start(backup) if self.inner.settings.to.is_some() => {
                LeaderResponse::Running(Some(self.begin(backup)))
            }
            LeaderRequest::Running if self.inner.settings.to.is_some() => {
                LeaderResponse::Running(*self.inner.running())
            }
            LeaderRequest::Start(_) | LeaderRequest::Running => LeaderResponse::NoLocation,
        })
    }

    fn leads(&self) -> bool {
        self.inner.host.group(GroupId::META).is_some_and(|meta| meta.is_owner())
    }

    /// Starts a backup unless one is being made. Returns the one that is being made now.
    fn begin(&self, backup: BackupId) -> BackupId {
        let mut running = self.inner.running();
        if let Some(running) = *running {
            return running;
        }
        *running = Some(backup);
        let backups = self.clone();
        tokio::spawn(async move {
            let made = tokio::spawn(backups.clone().make(backup)).await;
            if let Err(panicked) = made {
                error!(%backup, %panicked, "backup not made");
                metrics().backup.failures.inc();
            }
            *backups.inner.running() = None;
        });
        backup
    }

    async fn make(self, backup: BackupId) {
        let (began, failed) = (Instant::now(), &metrics().backup.failures);
        info!(%backup, "backup begun");
        let store = match self.store().await {
            Ok(store) => store,
            Err(why) => {
                failed.inc();
                return error!(%backup, %why, "backup not made");
            }
        };
        let made = tokio::select! {
            biased;
            () = self.until_not_leader() => Err(RunError::NotLeader),
            made = Box::pin(self.write_all(&store, backup)) => made,
        };
        match made {
            Ok(manifest) => {
                let (bytes, blobs, took) = (manifest.bytes(), manifest.blobs(), began.elapsed());
                metrics().backup.succeeded(began_ms(backup), bytes, took);
                info!(%backup, bytes, blobs, ?took, "backup complete");
                if let lost @ 1.. = manifest.lost_blobs() {
                    error!(%backup, lost, "backup lacks blobs that are lost on every replica");
                }
                regions::prune_all(&self.inner, &store, backup).await;
            }
            Err(why) => {
                failed.inc();
                error!(%backup, %why, "backup not made");
                self.write_failure(&store, backup, &why).await;
            }
        }
    }

    /// The regions come first, because the cluster map must be the newest state of a backup.
    async fn write_all(&self, store: &Store, backup: BackupId) -> Result<Manifest, RunError> {
        let map = self.inner.router.map().ok_or(RunError::NoMap)?;
        let mut retained = Vec::new();
        if map.has_regions() {
            retained = prune::complete(store, map.cluster).await?;
        }
        let parts = regions::make_all(&self.inner, &map, backup, &retained).await?;
        Box::pin(run::run(&self.inner, store, &map, backup, Scope::Cluster { parts })).await
    }

    /// Returns as soon as this node does not lead the meta group. The next leader may then make a backup, and the
    /// cluster makes only one at a time.
    async fn until_not_leader(&self) {
        let Some(meta) = self.inner.host.group(GroupId::META) else { return };
        let mut leadership = meta.leadership();
        let Some(owned) = leadership.borrow().owned else { return };
        // An error means that this node has no replica of the group any more.
        let _ = leadership.wait_for(|now| now.owned != Some(owned)).await;
    }

    async fn write_failure(&self, store: &Store, backup: BackupId, why: &RunError) {
        let Ok(cluster) = self.cluster() else { return };
        let mut text = why.to_string();
        text.truncate(text.floor_char_boundary(REASON_BYTES_MAX as usize));
        if let Err(error) = store.put(&names::failure(cluster, backup), Bytes::from(text)).await {
            // Without the reason, the backup is listed as interrupted.
            warn!(%backup, %error, "failure reason not written");
        }
    }
}

impl Inner {
    fn running(&self) -> MutexGuard<'_, Option<BackupId>> {
        self.running.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// When a backup was started: its id is a UUID of version 7, which begins with the milliseconds since 1970.
#[must_use]
pub fn began_ms(backup: BackupId) -> u64 {
    (backup.0 >> 80) as u64
}

/// An id for a backup that begins now.
#[must_use]
pub fn new_id() -> BackupId {
    BackupId(clock::new_id().as_u128())
}

async fn status(
    store: &Store,
    cluster: ClusterId,
    backup: BackupId,
    running: Option<BackupId>,
) -> Result<Option<BackupStatus>, StoreError> {
    if running == Some(backup) {
        return Ok(Some(BackupStatus::Running));
    }
    let stage = reader::stage(store, cluster, backup).await?;
    if stage == Stage::Complete {
        return match reader::manifest(store, cluster, backup).await {
            Ok(manifest) => Ok(Some(BackupStatus::Complete(Box::new(manifest)))),
            // Pruning has just deleted it.
            Err(BackupReadError::Store(StoreError::Gone(_))) => Ok(None),
            Err(BackupReadError::Store(error)) => Err(error),
            Err(error) => Ok(Some(BackupStatus::Damaged(error.to_string()))),
        };
    }
    match store.get(&names::failure(cluster, backup), REASON_BYTES_MAX).await {
        Ok(why) => {
            return Ok(Some(BackupStatus::Failed(String::from_utf8_lossy(&why).into_owned())));
        }
        Err(StoreError::Gone(_)) => {}
        Err(error) => return Err(error),
    }
    if stage == Stage::Written {
        return Ok(Some(BackupStatus::Failed(UNCHECKED.to_owned())));
    }
    let begun = reader::backups(store, cluster).await?.contains(&backup);
    Ok(begun.then_some(BackupStatus::Interrupted))
}
