//! The errors of blobs, and how a full disk is told from other causes.

use std::io;

use base::shares::Busy;
use protocol::{Digest, NodeId};

use super::BLOB_BYTES_MAX;

/// Ends of error texts that mean a full disk or a used-up disk quota: ENOSPC and EDQUOT. Errors of a peer arrive only
/// as text.
const FULL: [&str; 2] = ["(os error 28)", "(os error 122)"];

/// Why a blob could not be stored or read.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    #[error("blob of {bytes} bytes is larger than {BLOB_BYTES_MAX}")]
    TooLarge { bytes: usize },
    #[error("{synced} of {wanted} replicas have synced the blob")]
    NoQuorum { synced: usize, wanted: usize },
    /// With room on these disks, enough replicas would have synced the blob.
    #[error("no room on the disk of {}: {synced} of {wanted} replicas have synced the blob", list(.full))]
    Full { full: Vec<NodeId>, synced: usize, wanted: usize },
    #[error("no reachable replica has blob {0:?}")]
    Missing(Digest),
    /// Every replica has answered that it lacks the blob.
    #[error("blob {0} is lost on every replica")]
    Lost(Digest),
    #[error("the cluster map is not known yet")]
    NoMap,
    #[error(transparent)]
    Share(#[from] Busy),
    #[error("disk: {0}")]
    Disk(#[from] io::Error),
}

impl BlobError {
    /// Whether a lack of disk space is the only cause.
    #[must_use]
    pub fn is_full(&self) -> bool {
        match self {
            Self::Full { .. } => true,
            Self::Disk(error) => is_full(&error.to_string()),
            Self::TooLarge { .. }
            | Self::NoQuorum { .. }
            | Self::Missing(_)
            | Self::Lost(_)
            | Self::Share(_)
            | Self::NoMap => false,
        }
    }

    /// The error for a blob that no majority has synced.
    pub(super) fn not_synced(synced: usize, wanted: usize, full: Vec<NodeId>) -> Self {
        if synced + full.len() < wanted {
            return Self::NoQuorum { synced, wanted };
        }
        Self::Full { full, synced, wanted }
    }
}

pub(super) fn is_full(error: &str) -> bool {
    FULL.iter().any(|full| error.contains(full))
}

fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
