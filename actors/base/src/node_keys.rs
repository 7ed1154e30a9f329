//! `DIR/keys`: the keys that encrypt the files of a node. They are encrypted with one key that the root key has wrapped
//! and that the node keeps in memory, so it needs the key service only for a start and to wrap again.
//!
//! Invariant: a key is in the file before anything is encrypted with it, and no key is ever removed.

use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use encryption::{Key, Keyring};
use protocol::versions::NODE_KEYS as FORMAT;
use protocol::{Time, codec};
use raft::boxed;
use raft::faults::{self, FaultKind};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::root_key::{RootKeyError, RootKeys};

const PLACE: &[u8] = b"keys of a node";
/// Each check is one request to the key service. One that the service does not answer is repeated once.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
const CHECK_RETRY: Duration = Duration::from_secs(5);

/// Why the keys of a node cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum NodeKeysError {
    #[error("{}: {cause}", file.display())]
    Root { file: PathBuf, cause: RootKeyError },
    #[error("{}: {cause}", file.display())]
    Io { file: PathBuf, cause: io::Error },
    #[error("{} is damaged", .0.display())]
    Damaged(PathBuf),
    #[error("{} has format {got}, this build reads {FORMAT}", file.display())]
    Format { file: PathBuf, got: u32 },
}

/// The keys of this node. Clones share them.
#[derive(Clone, Debug)]
pub struct NodeKeys {
    file: PathBuf,
    root: RootKeys,
    keyring: Keyring,
    state: Arc<Mutex<State>>,
}

#[derive(Clone, Debug)]
struct State {
    key: Key,
    wrapped: String,
    progress: Progress,
}

/// How far the files of the node have come.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Progress {
    /// Whether no file has content in the clear any more.
    pub is_encrypted: bool,
    /// No file has anything that was deleted before this time.
    pub erased_until: Time,
}

/// The JSON of the file.
#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    #[serde(default)]
    wrapped: String,
    /// The keys and the [`Progress`], encrypted, in base64.
    #[serde(default)]
    keys: String,
}

impl Stored {
    async fn read(file: &Path) -> Result<Option<Self>, NodeKeysError> {
        let file = file.to_owned();
        let stored: Self = match tokio::fs::read(&file).await {
            Ok(json) => {
                serde_json::from_slice(&json).map_err(|_| NodeKeysError::Damaged(file.clone()))?
            }
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(cause) => return Err(NodeKeysError::Io { file, cause }),
        };
        if stored.format != FORMAT {
            return Err(NodeKeysError::Format { file, got: stored.format });
        }
        Ok(Some(stored))
    }
}

impl NodeKeys {
    /// Reads the file of a data directory, if it has one, and wraps it again if its root key is not the current one.
    #[boxed]
    pub async fn open(data: &Path, root: &RootKeys) -> Result<Option<Self>, NodeKeysError> {
        let file = data.join("keys");
        let damaged = || NodeKeysError::Damaged(file.clone());
        let Some(Stored { wrapped, keys, .. }) = Stored::read(&file).await? else {
            return Ok(None);
        };
        let unwrapped = match root.unwrap(&wrapped).await {
            Ok(unwrapped) => unwrapped,
            Err(cause) => return Err(NodeKeysError::Root { file, cause }),
        };
        let key = Key::from(unwrapped.key);
        let plain = STANDARD.decode(keys).ok().and_then(|keys| key.decrypt(PLACE, &keys));
        let (keys, progress): (Vec<[u8; 32]>, Progress) =
            plain.and_then(|plain| codec::decode(&plain).ok()).ok_or_else(damaged)?;
        let keyring = keys.into_iter().map(Key::from).collect();
        let state = Arc::new(Mutex::new(State { key, wrapped, progress }));
        let opened = Self { file, root: root.clone(), keyring, state };
        if !unwrapped.is_current {
            opened.wrap_again().await?;
        }
        Ok(Some(opened))
    }

    /// Checks that the root key opens the file of a data directory, and changes nothing. Returns whether there is one.
    #[boxed]
    pub async fn check(data: &Path, root: &RootKeys) -> Result<bool, NodeKeysError> {
        let file = data.join("keys");
        let Some(stored) = Stored::read(&file).await? else { return Ok(false) };
        let unwrapped = root.unwrap(&stored.wrapped).await;
        unwrapped.map(|_| true).map_err(|cause| NodeKeysError::Root { file, cause })
    }

    /// Reports a root key that would not open these keys at the next start, while they are still in memory.
    #[boxed]
    pub async fn watch_root_key(self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let mut unwrapped = self.unwrap_again().await;
            if matches!(unwrapped, Err(RootKeyError::Unavailable(_))) {
                tokio::time::sleep(CHECK_RETRY).await;
                unwrapped = self.unwrap_again().await;
            }
            let detail = unwrapped.err().map(|why| format!("it could not start now: {why}"));
            faults::set(FaultKind::RootKey, detail);
        }
    }

    async fn unwrap_again(&self) -> Result<(), RootKeyError> {
        let wrapped = self.state.lock().await.wrapped.clone();
        self.root.unwrap(&wrapped).await.map(drop)
    }

    /// Writes a file without keys, in place of any other.
    #[boxed]
    pub async fn create(data: &Path, root: &RootKeys) -> Result<Self, NodeKeysError> {
        let progress = Progress::default();
        let state = State { key: Key::random(), wrapped: String::new(), progress };
        let state = Arc::new(Mutex::new(state));
        let file = data.join("keys");
        let created = Self { file, root: root.clone(), keyring: Keyring::default(), state };
        created.wrap_again().await?;
        Ok(created)
    }

    #[must_use]
    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    #[must_use]
    pub fn root(&self) -> &RootKeys {
        &self.root
    }

    #[boxed]
    pub async fn progress(&self) -> Progress {
        self.state.lock().await.progress
    }

    pub async fn record(&self, change: impl FnOnce(&mut Progress)) -> Result<(), NodeKeysError> {
        let mut state = self.state.lock().await;
        let mut next = state.clone();
        change(&mut next.progress);
        self.write(&next, self.keyring.all()).await?;
        *state = next;
        Ok(())
    }

    /// Makes a node without any data encrypt from its first write on.
    #[boxed]
    pub async fn begin_empty(&self) -> Result<(), NodeKeysError> {
        self.add_key().await?;
        let erased_until = crate::clock::wall();
        self.record(|progress| *progress = Progress { is_encrypted: true, erased_until }).await
    }

    /// Makes a new key, with which everything is encrypted from now on.
    #[boxed]
    pub async fn add_key(&self) -> Result<(), NodeKeysError> {
        let state = self.state.lock().await;
        let key = self.keyring.unused_key();
        self.write(&state, self.keyring.all().into_iter().chain([key.clone()]).collect()).await?;
        self.keyring.push(key);
        Ok(())
    }

    /// Encrypts the keys with a new key that the current root key wraps.
    #[boxed]
    pub async fn wrap_again(&self) -> Result<(), NodeKeysError> {
        let failed = |cause| NodeKeysError::Root { file: self.file.clone(), cause };
        let key = Key::random();
        let wrapped = self.root.wrap(&key.to_bytes()).await.map_err(failed)?;
        // A credential that may wrap and not unwrap would show only at the next start.
        self.root.unwrap(&wrapped).await.map_err(failed)?;
        let mut state = self.state.lock().await;
        let next = State { key, wrapped, progress: state.progress };
        self.write(&next, self.keyring.all()).await?;
        *state = next;
        Ok(())
    }

    async fn write(&self, state: &State, keys: Vec<Key>) -> Result<(), NodeKeysError> {
        let state = state.clone();
        let file = self.file.clone();
        let written = tokio::task::spawn_blocking(move || {
            let keys: Vec<_> = keys.iter().map(Key::to_bytes).collect();
            let plain = codec::encode(&(keys, state.progress)).map_err(io::Error::other)?;
            let keys = STANDARD.encode(state.key.encrypt(PLACE, &plain));
            let stored = Stored { format: FORMAT, wrapped: state.wrapped, keys };
            replace(&file, &serde_json::to_vec(&stored)?)
        });
        let written = written.await.map_err(io::Error::other).flatten();
        written.map_err(|cause| NodeKeysError::Io { file: self.file.clone(), cause })
    }
}

/// Replaces a file that only its owner can read, so that a power failure leaves the old one or the new one. Blocks.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut options = std::fs::OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(bytes)?;
    file.sync_data()?;
    std::fs::rename(&new, path)?;
    std::fs::File::open(path.parent().unwrap_or(path))?.sync_all()
}
