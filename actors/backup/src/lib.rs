//! Backups of the whole cluster. The leader of the meta group makes them while the cluster works, one at a time; any
//! node lists them.
//!
//! Invariants: a manifest is written only after everything that it names, and only by the current leader of the meta
//! group. Nothing is deleted before that. A backup is complete only after it has passed its check, and no content is
//! deleted between that check and the next backup.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use actors::System;
use actors::remote::{Envelope, PeerTransport, ReplyFrame};
use actors::router::Router;
use base::clock;
use base::root_key::RootKeys;
use blobs::Blobs;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use protocol::{BackupId, ClusterId, Digest, GroupId, Name, NodeId, TenantId, codec};
use raft::{NodeHost, boxed};
use serde::{Deserialize, Serialize};

mod check;
mod error;
mod history;
mod https;
mod inbound;
mod journal;
mod keys;
mod leader;
mod leftovers;
mod location;
mod loose;
mod manifest;
mod names;
mod packed;
mod prune;
mod reader;
mod references;
mod regions;
mod repository;
mod run;
mod schedule;
mod session;
mod status;
mod store;
mod uploads;

pub use base::credentials::CredentialsError;
pub use check::{Gaps, ModelFiles};
pub use error::BackupReadError;
pub use https::{S3ClientError, S3RequestError};
pub use journal::EntryId;
pub use location::{BackupLocation, BackupLocationError, Bucket, S3};
pub use manifest::{Group, Manifest, Packed, Part};
pub use reader::{BackupReader, Progress};
pub use status::BackupStatus;
pub use store::StoreError;
pub use uploads::UploadBucket;

use history::{Found, History, Stage};
use keys::KeyFile;
use status::status;
use store::Store;

/// Envelope kind: a request to the leader of the meta group about backups.
pub(crate) const KIND_BACKUP: u16 = 7;
/// Time limit for the reply of the meta group's leader.
const STATUS_TIMEOUT_MS: u32 = 2_000;
/// Maximum number of backups in a list; it has the newest ones.
pub const LISTED_MAX: usize = 1_000;

/// Blobs: tenant, digest and length of each.
type BlobSet = BTreeSet<(TenantId, Digest, u64)>;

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
    history: tokio::sync::Mutex<History>,
    /// The leadership in which this node has last looked for an interrupted backup.
    taken_over: tokio::sync::Mutex<Option<protocol::owner::Owner>>,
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
        let (transport, running, history, taken_over) = Default::default();
        let parts = regions::Parts::default();
        let inner =
            Inner { host, router, blobs, parts, settings, transport, running, history, taken_over };
        let backups = Self { inner: Arc::new(inner) };
        tokio::spawn(backups.clone().schedule());
        tokio::spawn(backups.clone().follow_leadership());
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
        let mut found = self.inner.backups(&store, cluster).await?;
        let unlisted = running.filter(|&id| found.iter().all(|it| it.id != id));
        found.extend(unlisted.map(|id| Found { id, stage: Stage::Begun, facts: None }));
        let store = &store;
        let read = |Found { id, stage, .. }| async move {
            if running == Some(id) {
                return Ok(Some((id, BackupStatus::Running)));
            }
            Ok(status(store, cluster, id, stage).await?.map(|status| (id, status)))
        };
        let reads = stream::iter(found.into_iter().rev().take(LISTED_MAX)).map(read);
        reads.buffered(store::SMALL_AT_ONCE).try_filter_map(future::ok).try_collect().await
    }

    /// The ids of the newest backups in any state, newest first. This reads none of them.
    #[boxed]
    pub async fn ids(&self) -> Result<Vec<BackupId>, BackupError> {
        let running = self.running().await?;
        self.shared_newest().await?;
        let found = self.inner.backups(&self.store().await?, self.cluster()?).await?;
        let others = found.iter().rev().map(|it| it.id).filter(|&id| running != Some(id));
        Ok(running.into_iter().chain(others).take(LISTED_MAX).collect())
    }

    /// The state of a backup; `None` if it does not exist.
    #[boxed]
    pub async fn get(&self, backup: BackupId) -> Result<Option<BackupStatus>, BackupError> {
        let (store, cluster) = (self.store().await?, self.cluster()?);
        // Requested before the location is read: a backup that ends in between has its final state by then.
        if self.running().await? == Some(backup) {
            return Ok(Some(BackupStatus::Running));
        }
        let Found { stage, .. } = Found::read(&store, cluster, backup).await?;
        let status = status(&store, cluster, backup, stage).await?;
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
        self.take_over().await;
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
}

impl Inner {
    /// The backups in a location, oldest first.
    async fn backups(&self, store: &Store, cluster: ClusterId) -> Result<Vec<Found>, StoreError> {
        self.history.lock().await.backups(store, cluster).await
    }

    async fn complete(
        &self,
        store: &Store,
        cluster: ClusterId,
    ) -> Result<Vec<BackupId>, StoreError> {
        let all = self.backups(store, cluster).await?;
        Ok(all.iter().filter(|it| it.stage == Stage::Complete).map(|it| it.id).collect())
    }

    async fn store_of(&self, region: &Name) -> Result<Store, BackupError> {
        let location = self.settings.region_to.as_ref().or(self.settings.to.as_ref());
        Ok(Store::open(location.ok_or(BackupError::NoLocation)?).await?.of_region(region.as_str()))
    }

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
