//! The rotation of the keys with which nodes authenticate each other, and of their certificate authority.
//!
//! Invariant: a step begins when every node has saved the step before, so any two nodes can always connect.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Digest, NodeId, Time};

/// The newest rotation of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rotation {
    Running(Progress),
    /// From now on only the nodes have the key of the authority, so that backups do not.
    Completed {
        started_at: Time,
        completed_at: Time,
    },
}

/// A running rotation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub started_at: Time,
    pub authority: Authority,
    pub step: Step,
    /// The digests of the new keys. A node that joined after [`Step::Prepare`] has none and keeps its key.
    pub pins: BTreeMap<NodeId, Digest>,
    /// The nodes that have saved this step.
    pub done: BTreeSet<NodeId>,
}

impl Progress {
    /// The nodes of the cluster that hold the next step back.
    pub fn waiting_for<N>(&self, nodes: &BTreeMap<NodeId, N>) -> impl Iterator<Item = NodeId> {
        nodes.keys().copied().filter(|node| !self.done.contains(node))
    }
}

/// The new certificate authority.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// Self-signed certificate in DER.
    pub certificate: Vec<u8>,
    /// Private key in PKCS #8, DER.
    pub key: Vec<u8>,
}

impl Authority {
    /// SHA-256 of the certificate.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest::of(&self.certificate)
    }
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "authority {:?}", self.digest())
    }
}

/// The next step of each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Step {
    /// It makes its new key and trusts both authorities.
    Prepare,
    /// It accepts the old and the new key of each node.
    Accept,
    /// It shows its new key, signed by the new authority.
    Switch,
    /// It deletes its old key and the old authority, and accepts only the new ones.
    Retire,
}

impl Step {
    /// All steps, in their order.
    pub const ALL: [Self; 4] = [Self::Prepare, Self::Accept, Self::Switch, Self::Retire];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Prepare => "prepare",
            Self::Accept => "accept",
            Self::Switch => "switch",
            Self::Retire => "retire",
        }
    }
}

/// A command that changes the rotation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Begins a rotation and ends all join tokens. Rejected while one is running.
    Begin(Authority),
    /// A node has saved a step. A report about another step or rotation is ignored.
    Report {
        node: NodeId,
        /// The digest of the new authority, which identifies the rotation.
        authority: Digest,
        step: Step,
        /// The digest of the node's new key.
        pin: Digest,
    },
}
