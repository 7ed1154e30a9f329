//! Reads a backup of any format: finds it, and returns the state and the blobs of each group if they match the manifest.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base::root_key::RootKeys;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::jobs::Blob;
use protocol::nodes::ClusterMap;
use protocol::{BackupId, ClusterId, Digest, GroupId, TenantId};
use raft::backup::{State, Summary};
use raft::boxed;

use super::error::BackupReadError;
use super::history::{self, Found, History, Stage};
use super::journal::{self, EntryId};
use super::keys::{self, KeyFile};
use super::location::BackupLocation;
use super::manifest::{self, Manifest};
use super::packed::catalog::Catalog;
use super::packed::pack::Item;
use super::repository::Repository;
use super::store::Store;
use super::{BlobSet, loose, names, packed};

/// Blobs without packs that are read at a time, and share a sync in a restore.
const LOOSE_AT_ONCE: usize = 16;

/// A backup that has a manifest.
#[derive(Debug)]
pub struct BackupReader {
    pub(super) repository: Repository,
    manifest: Manifest,
    /// Empty in a backup without packs.
    pub(super) catalog: Catalog,
    progress: Progress,
}

/// Counts the bytes of [`Manifest::bytes`] that are done. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<AtomicU64>);

impl Progress {
    pub fn add(&self, bytes: u64) {
        self.0.fetch_add(bytes, Ordering::Relaxed);
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl BackupReader {
    /// Finds a backup by its id, or the newest complete one; with `cluster`, only among the backups of that cluster.
    /// If none is complete, one with a manifest will do: its node may have stopped between pruning and the check.
    #[boxed]
    pub async fn find(
        location: &BackupLocation,
        backup: Option<BackupId>,
        cluster: Option<ClusterId>,
        root: &RootKeys,
    ) -> Result<Self, BackupReadError> {
        let store = Store::open(location).await?;
        let mut found = Vec::new();
        for folder in store.folders("").await? {
            let Ok(id) = ClusterId::parse(&folder) else { continue };
            if cluster.is_some_and(|cluster| cluster != id) {
                continue;
            }
            let all = match backup {
                Some(backup) => vec![Found::read(&store, id, backup).await?],
                None => History::default().backups(&store, id).await?,
            };
            found.extend(
                all.iter().filter(|it| it.stage != Stage::Begun).map(|it| (it.stage, it.id, id)),
            );
        }
        let clusters: BTreeSet<ClusterId> = found.iter().map(|&(.., cluster)| cluster).collect();
        if clusters.len() > 1 {
            // The dates of backups do not say which cluster is the later one, because its clocks may have been wrong.
            let all: Vec<String> = clusters.iter().map(ClusterId::to_string).collect();
            return Err(BackupReadError::None(format!(
                "{location} has backups of the clusters {}: name one with --cluster. A restore gives a cluster a \
                 new id; `node.json` in a data directory has it",
                all.join(", ")
            )));
        }
        // Of those in the best stage, the last.
        let Some(&(_, made, id)) = found.iter().max_by_key(|(stage, ..)| *stage) else {
            let what = backup.map_or_else(|| "backup".to_owned(), |id| format!("backup {id}"));
            return Err(BackupReadError::None(format!(
                "{location} has no complete {what}; backups are in its folders named clu_…"
            )));
        };
        Self::open(&store, id, made, root).await
    }

    /// Opens the part of a region in this backup, from the location of that region.
    #[boxed]
    pub async fn part(
        &self,
        part: &manifest::Part,
        location: &BackupLocation,
        root: &RootKeys,
    ) -> Result<Self, BackupReadError> {
        let Manifest { cluster, backup, .. } = self.manifest;
        let store = Store::open(location).await?.of_region(&part.region);
        if Found::read(&store, cluster, backup).await?.stage == Stage::Begun {
            let region = &part.region;
            return Err(BackupReadError::None(format!(
                "{location} lacks the part of region {region} in {backup}"
            )));
        }
        let opened = Self::open(&store, cluster, backup, root).await?;
        if opened.manifest.seal().ok().map(Digest::of) != Some(part.sha256) {
            let name = format!("the part of region {}", part.region);
            return Err(BackupReadError::Other { name, what: "its SHA-256 differs".to_owned() });
        }
        Ok(Self { progress: self.progress.clone(), ..opened })
    }

    pub(super) async fn open(
        store: &Store,
        cluster: ClusterId,
        backup: BackupId,
        root: &RootKeys,
    ) -> Result<Self, BackupReadError> {
        let manifest = history::manifest(store, cluster, backup).await?;
        let file = KeyFile::read(store, cluster, root).await?;
        if manifest.format > manifest::PLAIN_FORMAT && !file.exists() {
            let why = format!(
                "{} lacks {}, the keys of the backup",
                store.location,
                names::keys(cluster)
            );
            return Err(BackupReadError::None(why));
        }
        let repository = file.repository();
        let catalog = match manifest.packed {
            Some(packed) => Catalog::read(&repository, backup, packed.catalog).await?,
            None => Catalog::default(),
        };
        Ok(Self { repository, manifest, catalog, progress: Progress::default() })
    }

    #[must_use]
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// It includes the parts that were opened from this backup.
    #[must_use]
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Reads the state of a group and compares it with the manifest. Its rows go to a temporary file in `staging`,
    /// which only this user may write.
    #[boxed]
    pub async fn state(
        &self,
        group: &manifest::Group,
        staging: &Path,
    ) -> Result<State, BackupReadError> {
        let label = self.manifest.label(group);
        let (state, found) = if let Some(packed) = self.catalog.groups.get(&group.group) {
            let state =
                packed::read::state(&self.repository, packed, label, staging, &self.progress)
                    .await?;
            let found = Summary { digest: state.machine().digest_of_totals(), ..state.summary() };
            (state, found)
        } else {
            let state = loose::read::state(&self.repository, label, staging).await?;
            self.progress.add(group.bytes);
            let found = state.summary();
            (state, found)
        };
        // The SHA-256 still covers all rows if a tenant was erased.
        let digest = if state.is_whole() { group.digest } else { found.digest };
        let wanted = Summary { digest, ..group.summary() };
        if found != wanted {
            let what = format!("{found:?} instead of {wanted:?}");
            return Err(BackupReadError::Other { name: names::group(label), what });
        }
        state.map().map(|map| self.check_map(map)).transpose()?;
        Ok(state)
    }

    /// Batches of checked blobs, which have all `wanted` ones that the backup has.
    pub(super) async fn blobs(
        &self,
        group: &manifest::Group,
        wanted: &BlobSet,
    ) -> Result<BoxStream<'_, Result<Vec<Item>, BackupReadError>>, BackupReadError> {
        let repository = &self.repository;
        if let Some(packed) = self.catalog.groups.get(&group.group) {
            let chosen = packed::read::packs_with(repository, packed, wanted).await;
            return Ok(packed::read::read_all(repository, chosen)
                .map_ok(|(_, items)| items)
                .boxed());
        }
        let listed = loose::read::list(repository, self.manifest.label(group), group).await?;
        let read = move |(tenant, digest, bytes)| async move {
            let (content, _) =
                loose::read::blob(repository, tenant, Blob::plain(digest, bytes)).await?;
            Ok((tenant, digest, content))
        };
        let reads = stream::iter(&listed & wanted).map(read).buffer_unordered(LOOSE_AT_ONCE);
        // A damaged part of a model must not cost the others.
        let batch = if GroupId(group.group).is_meta() { 1 } else { LOOSE_AT_ONCE };
        Ok(reads.chunks(batch).map(|batch| batch.into_iter().collect()).boxed())
    }

    /// The entries of the journal in this location, in order. The backup may have some of their changes.
    #[boxed]
    pub async fn journal(&self) -> Result<Vec<EntryId>, BackupReadError> {
        let mut ids = journal::list(&self.repository).await?;
        ids.retain(|id| !self.is_left_out(id.tenant));
        Ok(ids)
    }

    #[boxed]
    pub async fn entries(
        &self,
        ids: Vec<EntryId>,
    ) -> Result<Vec<(EntryId, Vec<u8>)>, BackupReadError> {
        journal::read(&self.repository, ids).await
    }

    /// The tenants that the cluster has deleted at any time.
    #[boxed]
    pub async fn deleted_tenants(&self) -> Result<BTreeSet<TenantId>, BackupReadError> {
        let (_, erased) = self.repository.keys.changes();
        Ok(journal::deleted(&self.repository).await?.into_iter().chain(erased).collect())
    }

    /// The tenants that have keys in this location.
    #[must_use]
    pub fn tenants(&self) -> Vec<TenantId> {
        self.repository.keys.tenants()
    }

    /// Makes this reader treat tenants as erased. The location stays as it is.
    pub fn leave_out(&self, map: &ClusterMap, tenants: &[TenantId]) {
        keys::forget(&self.repository.keys, map, tenants);
    }

    #[must_use]
    pub fn is_left_out(&self, tenant: TenantId) -> bool {
        self.repository.keys.is_erased(tenant)
    }
}
