//! `DIR/node.json`: the identity of this node. It is written atomically, before anything depends on it.

use std::io;
use std::path::{Path, PathBuf};

use protocol::nodes::{Directory, NodeStart, Registration, StartId};
use protocol::versions::{NODE_FILE as FORMAT, ProtocolRange};
use protocol::{ClusterId, Digest, NodeId, ReplicaId};
use raft::network::Identity;
use serde::{Deserialize, Serialize};

mod keys;

pub(crate) use keys::{credentials, node_key, save_authority, save_credentials, signing_secret};

/// The folder of a data directory that marks an unfinished restore.
pub(crate) const RESTORING: &str = "skep.unfinished-restore";

/// Maximum number of earlier start ids in the file. Above it one is dropped, but neither the oldest, which the cluster has
/// confirmed, nor the one in the saved cluster map.
const START_IDS_MAX: usize = 64;

/// The identity of a node, which it keeps across restarts.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeFile {
    format: u32,
    cluster: String,
    node: String,
    /// Number of the current start of this node.
    incarnation: u64,
    /// Random id of that start.
    #[serde(rename = "life")]
    start_id: String,
    /// Ids of earlier starts, beginning with the last one that the cluster has confirmed.
    before: Vec<String>,
    /// Password of the actor sessions between nodes, which is checked in addition to certificates; hex.
    cookie: String,
    /// This node's replica of the meta group.
    meta_replica: u64,
    /// Whether the cluster that this node founded has committed its cluster map; true for a node that joined.
    pub bootstrapped: bool,
}

/// Why the file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IdentityError {
    #[error("{path}: {cause}", path = .0.display(), cause = .1)]
    Io(PathBuf, io::Error),
    #[error("{path} is damaged: {cause}", path = .0.display(), cause = .1)]
    Damaged(PathBuf, String),
    #[error("{path} has format {got}, this build reads {FORMAT}", path = .0.display(), got = .1)]
    Format(PathBuf, u32),
}

impl NodeFile {
    /// A node at its first start.
    #[must_use]
    pub(crate) fn new(
        cluster: ClusterId,
        (node, start_id): (NodeId, StartId),
        meta_replica: ReplicaId,
        cookie: [u8; 32],
        bootstrapped: bool,
    ) -> Self {
        Self {
            format: FORMAT,
            cluster: cluster.to_string(),
            node: node.to_string(),
            incarnation: 1,
            start_id: start_id.to_string(),
            before: Vec::new(),
            cookie: Digest(cookie).to_string(),
            meta_replica: meta_replica.0,
            bootstrapped,
        }
    }

    /// The node with its next incarnation, which is not yet on disk. `saved` is the directory of peers beside the file.
    #[must_use]
    pub(crate) fn next_start(mut self, start_id: StartId, saved: &Directory) -> Self {
        self.incarnation += 1;
        let before = std::mem::replace(&mut self.start_id, start_id.to_string());
        self.before.push(before);
        if self.before.len() > START_IDS_MAX {
            let registered = self.registration(saved).map(|known| known.start_id.to_string());
            let is_registered = registered.as_ref() == self.before.get(1);
            self.before.remove(1 + usize::from(is_registered));
        }
        self
    }

    /// The start that the cluster knows, if this file may have dropped it after many failed starts. Any other start
    /// that the file lacks was one of another directory.
    #[must_use]
    pub(crate) fn dropped_start(&self, saved: &Directory) -> Option<StartId> {
        let known = self.registration(saved)?;
        let is_long_ago = known.incarnation + START_IDS_MAX as u64 <= self.incarnation;
        let is_listed = self.before.contains(&known.start_id.to_string());
        (is_long_ago && !is_listed && self.before.len() == START_IDS_MAX).then_some(known.start_id)
    }

    /// Makes the file follow a start that it has dropped.
    pub(crate) fn readmit(&mut self, dropped: StartId) {
        self.before = vec![dropped.to_string()];
    }

    fn registration<'a>(&self, saved: &'a Directory) -> Option<&'a Registration> {
        Some(&saved.nodes.get(&NodeId::parse(&self.node).ok()?)?.registration)
    }

    /// Forgets the earlier starts, because the cluster now knows this one.
    pub(crate) fn confirm_start(&mut self) {
        self.before.clear();
    }

    /// The file of a data directory, if there is one.
    pub(crate) fn read(data: &Path) -> Result<Option<Self>, IdentityError> {
        let path = path(data);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(IdentityError::Io(path, error)),
        };
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        let damaged = |cause: String| IdentityError::Damaged(path.clone(), cause);
        let versioned: Versioned =
            serde_json::from_str(&text).map_err(|error| damaged(error.to_string()))?;
        if versioned.format != FORMAT {
            return Err(IdentityError::Format(path, versioned.format));
        }
        let file: Self = serde_json::from_str(&text).map_err(|error| damaged(error.to_string()))?;
        if file.identity().is_none() || file.cookie().is_none() {
            return Err(damaged("an id is not one".to_owned()));
        }
        Ok(Some(file))
    }

    /// Writes the file so that it survives a power cut.
    pub(crate) fn write(&self, data: &Path) -> Result<(), IdentityError> {
        let path = path(data);
        let write = || {
            let mut text = serde_json::to_vec_pretty(self)?;
            text.push(b'\n');
            base::node_keys::replace(&path, &text)
        };
        write().map_err(|error: io::Error| IdentityError::Io(path.clone(), error))
    }

    /// The identity that this node shows to its peers.
    #[must_use]
    pub(crate) fn identity(&self) -> Option<Identity> {
        let cluster = ClusterId::parse(&self.cluster).ok()?;
        let node = NodeId::parse(&self.node).ok()?;
        let start_id = StartId::parse(&self.start_id).ok()?;
        let before: Result<_, _> =
            self.before.iter().map(|start_id| StartId::parse(start_id)).collect();
        let start = NodeStart { incarnation: self.incarnation, start_id, before: before.ok()? };
        Some(Identity { cluster, node, start, protocol: ProtocolRange::SUPPORTED })
    }

    /// Password of the actor sessions between nodes.
    #[must_use]
    pub(crate) fn cookie(&self) -> Option<[u8; 32]> {
        Some(Digest::parse(&self.cookie).ok()?.0)
    }

    /// The number of the start that wrote the file.
    #[must_use]
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Sets the replica of the meta group that replaces a lost one.
    pub(crate) fn set_meta_replica(&mut self, replica: ReplicaId) {
        self.meta_replica = replica.0;
    }

    /// This node's replica of the meta group.
    #[must_use]
    pub(crate) fn meta_replica(&self) -> ReplicaId {
        ReplicaId(self.meta_replica)
    }
}

impl std::fmt::Debug for NodeFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {}, incarnation {}", self.node, self.cluster, self.incarnation)
    }
}

fn path(data: &Path) -> PathBuf {
    data.join("node.json")
}

#[cfg(test)]
mod tests {
    use protocol::Time;
    use protocol::nodes::{Node, State};

    use super::*;

    /// A directory of peers that knows the start with this number, which is also its id.
    fn knowing(start: u64) -> Directory {
        let registration = Registration {
            incarnation: start,
            start_id: StartId(start.into()),
            pin: Digest([0; 32]),
            http: String::new(),
            peer: String::new(),
            version: String::new(),
            protocol: ProtocolRange::SUPPORTED,
            labels: [].into(),
            weight: 1,
            key: [0; 32],
        };
        let id = NodeId(1);
        let node = Node { id, registration, joined_at: Time(0), state: State::Active, lost: false };
        Directory { nodes: [(id, node)].into(), ..Directory::default() }
    }

    fn after_starts(last: u128, saved: &Directory) -> NodeFile {
        let first = (NodeId(1), StartId(1));
        let file = NodeFile::new(ClusterId(1), first, ReplicaId(1), [0; 32], true);
        (2..=last).fold(file, |file, start| file.next_start(StartId(start), saved))
    }

    fn before(file: &NodeFile) -> Vec<u128> {
        file.identity().unwrap().start.before.iter().map(|start| start.0).collect()
    }

    #[test]
    fn a_thousand_failed_starts_keep_the_confirmed_start_and_the_registered_one() {
        let mut file = after_starts(1_000, &knowing(7));
        assert_eq!(file.incarnation(), 1_000);
        assert_eq!(before(&file), Vec::from_iter([1, 7].into_iter().chain(938..1_000)));
        assert_eq!(file.dropped_start(&knowing(7)), None);
        file.confirm_start();
        assert_eq!(before(&file.next_start(StartId(1_001), &knowing(7))), [1_000]);
    }

    #[test]
    fn only_a_start_that_the_file_may_have_dropped_is_readmitted() {
        let mut file = after_starts(70, &Directory::default());
        assert_eq!(file.dropped_start(&knowing(2)), Some(StartId(2)));
        assert_eq!(file.dropped_start(&knowing(71)), None, "an old state");
        let mut of_a_copy = knowing(20);
        of_a_copy.nodes.values_mut().for_each(|node| node.registration.start_id = StartId(99));
        assert_eq!(file.dropped_start(&of_a_copy), None, "the file has another start 20");
        file.readmit(StartId(2));
        assert_eq!(before(&file.next_start(StartId(71), &knowing(2))), [2, 70]);
    }
}
