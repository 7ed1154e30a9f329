//! Collects the new items of a group, and writes a few packs at a time.

use std::sync::Arc;

use base::clock;
use blobs::{BlobError, Blobs};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use protocol::TenantId;
use protocol::jobs::Blob;
use raft::NodeHost;
use raft::backup::BackupFileId;
use tokio::task::JoinSet;

use super::pack::{AT_ONCE, CONTENT_BYTES, ITEMS_MAX, Item, Kind, Pack, PackName};
use crate::error::{BackupReadError, RunError};
use crate::keys::KeyFile;
use crate::repository::Repository;
use crate::{BlobSet, Inner, loose};

/// Blobs of one pack that are read at a time. They may be on another node.
const READS_MAX: usize = 16;

/// An item that no pack has yet.
#[derive(Debug)]
pub(super) enum NewItem {
    Given(Kind, Item),
    InCluster(TenantId, Blob),
}

pub(super) struct Packer<'a> {
    target: Target,
    key_file: &'a mut KeyFile,
    /// The next pack of rows and that of blobs, with their bytes.
    open: [(Vec<NewItem>, u64); 2],
    running: JoinSet<Result<Written, RunError>>,
    written: Written,
}

/// New packs, and the blobs that no replica had for them.
#[derive(Debug, Default)]
pub(super) struct Written {
    pub(super) packs: Vec<Pack>,
    pub(super) lost: BlobSet,
}

/// The source and the destination of one pack.
#[derive(Clone)]
struct Target {
    label: BackupFileId,
    repository: Repository,
    host: Arc<NodeHost>,
    blobs: Blobs,
}

impl<'a> Packer<'a> {
    pub(super) fn new(inner: &Inner, key_file: &'a mut KeyFile, label: BackupFileId) -> Self {
        let host = Arc::clone(&inner.host);
        let target =
            Target { label, repository: key_file.repository(), host, blobs: inner.blobs.clone() };
        let (open, running, written) = Default::default();
        Self { target, key_file, open, running, written }
    }

    pub(super) async fn add(&mut self, item: NewItem) -> Result<(), RunError> {
        let (kind, bytes) = match &item {
            NewItem::Given(kind, (.., content)) => (*kind, content.len() as u64),
            NewItem::InCluster(_, blob) => (Kind::Blobs, blob.bytes),
        };
        let (items, sum) = &mut self.open[kind as usize];
        items.push(item);
        *sum += bytes;
        if *sum >= CONTENT_BYTES || items.len() == ITEMS_MAX {
            self.close(kind).await?;
        }
        Ok(())
    }

    pub(super) async fn finish(mut self) -> Result<Written, RunError> {
        self.close(Kind::Blobs).await?;
        self.close(Kind::Rows).await?;
        self.wait_until_running(0).await?;
        self.written.packs.sort_by_key(|pack| pack.name);
        Ok(self.written)
    }

    async fn close(&mut self, kind: Kind) -> Result<(), RunError> {
        let (items, _) = std::mem::take(&mut self.open[kind as usize]);
        if items.is_empty() {
            return Ok(());
        }
        self.key_file.write_new().await.map_err(RunError::Keys)?;
        self.wait_until_running(AT_ONCE - 1).await?;
        let BackupFileId { backup, group, .. } = self.target.label;
        let name = PackName { backup, group, kind, number: clock::new_id().as_u128() };
        self.running.spawn(self.target.clone().write(name, items));
        Ok(())
    }

    async fn wait_until_running(&mut self, most: usize) -> Result<(), RunError> {
        while self.running.len() > most
            && let Some(ended) = self.running.join_next().await
        {
            let Written { packs, lost } = ended.map_err(BackupReadError::broken)??;
            self.written.packs.extend(packs);
            self.written.lost.extend(lost);
        }
        Ok(())
    }
}

impl Target {
    async fn write(self, name: PackName, new: Vec<NewItem>) -> Result<Written, RunError> {
        let mut written = Written::default();
        let mut items = Vec::with_capacity(new.len());
        let mut wanted = Vec::new();
        for item in new {
            match item {
                NewItem::Given(_, item) => items.push(item),
                NewItem::InCluster(tenant, blob) => wanted.push((tenant, blob)),
            }
        }
        let this = &self;
        let read = |(tenant, blob)| async move { (tenant, blob, this.blob(tenant, blob).await) };
        let mut reads = stream::iter(wanted).map(read).buffered(READS_MAX);
        while let Some((tenant, Blob { digest, bytes, .. }, content)) = reads.next().await {
            match content? {
                Some(content) => items.push((tenant, digest, content)),
                None => written.lost.extend([(tenant, digest, bytes)]),
            }
        }
        if !items.is_empty() {
            let pack = self.repository.write_pack(name, items).await?;
            raft::failpoint::hit("backup-pack");
            self.host.pace(pack.bytes as usize).await;
            written.packs.push(pack);
        }
        Ok(written)
    }

    /// `None` if neither a replica nor a backup without packs has it.
    async fn blob(&self, tenant: TenantId, blob: Blob) -> Result<Option<Bytes>, RunError> {
        let group = self.label.group;
        match self.blobs.get(group, tenant, blob).await {
            Ok(content) => return Ok(Some(content)),
            Err(BlobError::Lost(_)) => {}
            Err(cause) => return Err(RunError::Blob { tenant, group, cause }),
        }
        match Box::pin(loose::read::blob(&self.repository, tenant, blob)).await {
            Err(error) if error.is_refusal() => Ok(None),
            read => Ok(Some(read?.0)),
        }
    }
}
