//! The problems for errors of the blob store.

use blobs::BlobError;

use super::{Code, Outcome, Problem};

/// The problem for content that could not be stored or read.
pub fn unstored(error: &BlobError) -> Problem {
    let code = match error {
        BlobError::Share(busy) => return Problem::from(*busy),
        error if error.is_full() => Code::DiskFull,
        BlobError::TooLarge { .. } => Code::TooLarge,
        BlobError::NoQuorum { .. } | BlobError::Missing(_) => Code::NoQuorum,
        BlobError::Lost(_) => Code::ContentLost,
        BlobError::NoMap => Code::NotReady,
        BlobError::Full { .. } | BlobError::Disk(_) => Code::Internal,
    };
    // No log entry was proposed.
    Problem::new(code).detail(error.to_string()).outcome(Outcome::NotApplied)
}

impl From<BlobError> for Problem {
    fn from(error: BlobError) -> Self {
        unstored(&error)
    }
}
