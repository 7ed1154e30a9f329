//! The directory of nodes: saved in a file for the next start, and updated from the cluster map and from peers.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::codec::CodecError;
use protocol::nodes::{ClusterMap, Directory};
use protocol::{GroupId, NodeId, codec};
use tokio::sync::Mutex;
use tracing::warn;

use super::NodeHost;
use crate::boxed;
use crate::network::{Class, Kind};

/// Time limit of a request to a peer for its directory. The second value is the shortest pause between two
/// rounds.
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(1);
const RECHECK_PAUSE: Duration = Duration::from_millis(250);
/// Interval at which one peer is asked even if there is no sign of a change.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3);

/// Why the saved directory of peers cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error("{}: {cause}", file.display())]
    Io { file: PathBuf, cause: io::Error },
    /// The file was written by another release.
    #[error("{}: {cause}", file.display())]
    Version { file: PathBuf, cause: CodecError },
}

/// Reads the directory that the last run saved beside the log. When all nodes of a cluster start together, they
/// need it to find and verify each other before the first election. A damaged file is ignored with a warning,
/// because the cluster map has the same data after an election. A file of a newer release is an error.
#[boxed]
pub async fn saved_directory(data: &Path) -> Result<Directory, DirectoryError> {
    let file = file(data);
    match tokio::fs::read(&file).await {
        Ok(bytes) => read(file, &bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Directory::default()),
        Err(cause) => Err(DirectoryError::Io { file, cause }),
    }
}

/// The protocol version that the cluster used when this node was last a member, if known. It reads the same
/// file as [`saved_directory`], for commands that only inspect a data directory.
pub fn saved_protocol(data: &Path) -> Result<Option<u16>, DirectoryError> {
    let file = file(data);
    let directory = match std::fs::read(&file) {
        Ok(bytes) => read(file, &bytes)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(cause) => return Err(DirectoryError::Io { file, cause }),
    };
    Ok(Some(directory.protocol_version).filter(|&protocol| protocol > 0))
}

fn read(file: PathBuf, bytes: &[u8]) -> Result<Directory, DirectoryError> {
    match codec::decode(bytes) {
        Ok(directory) => Ok(directory),
        Err(cause @ CodecError::Version { .. }) => Err(DirectoryError::Version { file, cause }),
        Err(error) => {
            warn!(%error, "the saved directory of peers is damaged and left out");
            Ok(Directory::default())
        }
    }
}

pub(super) fn file(data: &Path) -> PathBuf {
    data.join("peers")
}

impl NodeHost {
    pub(super) async fn learn_directory(&self, map: &ClusterMap) {
        let directory = map.directory();
        let trust = self.peers.trust();
        let known = trust.directory();
        if (&directory.nodes, directory.protocol_version) != (&known.nodes, known.protocol_version)
            && let Err(error) = self.save_directory(&directory).await
        {
            // The file is needed only for a start without an elected leader; the map itself is in the log.
            warn!(%error, "directory of peers not saved");
        }
        trust.update_directory(directory);
    }

    /// Saves the directory that a new node received when it joined.
    #[boxed]
    pub async fn save_directory(&self, directory: &Directory) -> io::Result<()> {
        let bytes = codec::encode(directory).map_err(io::Error::other)?;
        replace_file(&self.directory, &bytes).await
    }

    /// Asks all peers for their directory when an unknown node connects: an outdated directory must not reject the
    /// nodes that could update it. Also asks one peer at intervals, because other nodes no longer connect to a
    /// removed node, and it learns of its removal this way.
    pub(super) async fn refresh_directory(self: Arc<Self>) {
        let trust = self.peers.trust();
        for round in 0.. {
            let suspect =
                tokio::time::timeout(REFRESH_INTERVAL, trust.directory_suspect()).await.is_ok();
            let known = trust.directory();
            let others = known.nodes.keys().copied().filter(|&node| node != self.local_node.node);
            let mut others: Vec<NodeId> = others.collect();
            if !suspect && !others.is_empty() {
                others = vec![others[round % others.len()]];
            }
            let asked = others.into_iter().map(|node| self.directory_of(node));
            for directory in futures::future::join_all(asked).await.into_iter().flatten() {
                trust.update_directory(directory);
            }
            tokio::time::sleep(RECHECK_PAUSE).await;
        }
    }

    async fn directory_of(&self, node: NodeId) -> Option<Directory> {
        let (class, kind) = (Class::Control, Kind::Directory);
        let call =
            self.peers.call(node, class, kind, GroupId::META, Bytes::new(), DIRECTORY_TIMEOUT);
        codec::decode(&call.await.ok()?).ok()
    }
}

/// Replaces a file atomically: after a crash it has the old or the new content. The mutex prevents two writers
/// from using the same temporary file.
async fn replace_file(path: &Mutex<PathBuf>, bytes: &[u8]) -> io::Result<()> {
    let path = path.lock().await;
    let new = path.with_extension("new");
    let bytes = bytes.to_vec();
    let target = path.clone();
    let written = tokio::task::spawn_blocking(move || {
        use std::io::Write as _;
        use std::os::unix::fs::OpenOptionsExt as _;
        let mut file = std::fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&new)?;
        file.write_all(&bytes)?;
        file.sync_data()?;
        std::fs::rename(&new, &target)
    });
    written.await.map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_saves_run_one_after_the_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = Mutex::new(dir.path().join("peers"));
        let saved = (0..32_u8).map(|number| {
            let path = &path;
            async move { replace_file(path, &[number; 4096]).await }
        });
        for saved in futures::future::join_all(saved).await {
            saved.unwrap();
        }
        let bytes = std::fs::read(dir.path().join("peers")).unwrap();
        assert!(bytes.len() == 4096 && bytes.iter().all(|byte| *byte == bytes[0]));
    }
}
