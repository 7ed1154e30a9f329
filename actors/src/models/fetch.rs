//! Artefacts of models: stores their parts, joins them again, checks their hash, and unpacks them.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufReader, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use base::grant::Grant;
use blobs::BlobError;
use bytes::Bytes;
use inference::bundle::{self, BundleError, Content};
use protocol::hash::Sha256;
use protocol::jobs::Blob;
use protocol::models::{Artefact, Version};
use protocol::{GroupId, TenantId};
use raft::boxed;

use super::runner::Runner;
use super::{Models, dir_of};

/// File in which the parts of an artefact are joined.
const INCOMING: &str = "incoming.tar";

/// Why an artefact is not available, or is not a model.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error(transparent)]
    Blob(#[from] BlobError),
    #[error("disk: {0}")]
    Disk(#[from] io::Error),
    /// The artefact is not usable, and the operator has to correct it.
    #[error("{0}")]
    Bad(String),
}

impl From<BundleError> for FetchError {
    fn from(error: BundleError) -> Self {
        match error {
            BundleError::Bad(why) => Self::Bad(why),
            BundleError::Disk(error) => Self::Disk(error),
        }
    }
}

impl Models {
    /// Stores a part of an artefact. On return a majority of the nodes has synced it.
    #[boxed]
    pub async fn store_part(&self, content: Bytes) -> Result<Blob, BlobError> {
        self.inner.blobs.put_in(GroupId::META, Grant::of_cluster(), content).await
    }

    /// Checks that an artefact with stored parts is a model that runs on this node, and returns its content.
    #[boxed]
    pub async fn prove(&self, artefact: &Artefact) -> Result<Content, FetchError> {
        let _turn = self.inner.turn.lock().await;
        let dir = self.unpacked(artefact).await?;
        let settings = self.inner.settings.clone();
        let prove = move || -> Result<Content, FetchError> {
            let content = Content::read(&dir)?;
            if let (Runner::Remote(remote), _) =
                Runner::start(&settings, &dir, 1).map_err(FetchError::Bad)?
            {
                remote.probe().map_err(FetchError::Bad)?;
            }
            Ok(content)
        };
        tokio::task::spawn_blocking(prove).await.map_err(io::Error::other)?
    }

    /// Directory with the files of a version.
    pub(super) async fn fetched(&self, version: &Version) -> Result<PathBuf, FetchError> {
        self.unpacked(&version.artefact).await
    }

    /// Unpacks an artefact if needed. The caller holds the lock for loading, so no other task writes here.
    async fn unpacked(&self, artefact: &Artefact) -> Result<PathBuf, FetchError> {
        let root = self.inner.settings.dir.clone();
        let dir = dir_of(&root, artefact.sha256);
        if dir.is_dir() {
            return Ok(dir);
        }
        let incoming = root.join(INCOMING);
        let mut tar = File::create(&incoming)?;
        let mut hasher = Sha256::new();
        for &part in &artefact.parts {
            let content = self.inner.blobs.get(GroupId::META, TenantId::CLUSTER, part).await?;
            let write = move || -> io::Result<(File, Sha256)> {
                hasher.update(&content);
                tar.write_all(&content)?;
                Ok((tar, hasher))
            };
            (tar, hasher) =
                tokio::task::spawn_blocking(write).await.map_err(io::Error::other)??;
        }
        let found = hasher.finish();
        if found != artefact.sha256 {
            let why = format!("the artefact has SHA-256 {found}, not {}", artefact.sha256);
            return Err(FetchError::Bad(why));
        }
        let unpacking = move || unpack(&root, &incoming, &dir).map(|()| dir);
        tokio::task::spawn_blocking(unpacking).await.map_err(io::Error::other)?
    }
}

/// Unpacks into a temporary directory and renames it, so that `dir` never has half a model.
fn unpack(root: &Path, tar: &Path, dir: &Path) -> Result<(), FetchError> {
    let beside = root.join("unpacking");
    if beside.exists() {
        fs::remove_dir_all(&beside)?;
    }
    make_dir(&beside)?;
    bundle::unpack(BufReader::new(File::open(tar)?), &beside)?;
    fs::rename(&beside, dir)?;
    fs::remove_file(tar)?;
    Ok(())
}

/// Deletes what an earlier start left. It is unpacked again from the parts, which are checked.
pub(super) fn clear(dir: &Path) -> io::Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    make_dir(dir)
}

fn make_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}
