//! Idempotency keys: a repeated request with the same `Idempotency-Key` gets the first response.

use serde::{Deserialize, Serialize};

use crate::{Applied, Digest, Refusal};

/// How long the outcome of a request is stored, in shard time.
pub const RETENTION_MS: u64 = 24 * 60 * 60 * 1000;

/// The replicated form of an `Idempotency-Key` and its request. Contains only digests of both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyRecord {
    /// Keyed SHA-256 of scope and key.
    pub key: Digest,
    /// SHA-256 of method, path, query and parsed body.
    pub fingerprint: Digest,
    /// The secret part of the response (a new API key). The encryption key can only be derived from the
    /// `Idempotency-Key`.
    pub sealed: Option<Vec<u8>>,
}

/// Binds an operator's idempotency key to one request, for the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// `key` and `fingerprint` are those of [`IdempotencyRecord`].
    pub key: Digest,
    pub fingerprint: Digest,
}

/// The stored outcome of the first request with an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredOutcome {
    pub fingerprint: Digest,
    pub at: crate::Time,
    /// Empty after [`crate::Command::EraseOutcomes`].
    pub sealed: Option<Vec<u8>>,
    pub applied: Box<Applied>,
}

/// Names a stored outcome. A later request with the same key has another time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeId {
    pub key: Digest,
    pub at: crate::Time,
}

impl Refusal {
    /// Whether the refusal is stored as the outcome of its idempotency key. Refusals that the client can
    /// correct are not, as API.md says: 400, 401, 403, 404, 413, 422 and 429.
    #[must_use]
    pub fn is_remembered(&self) -> bool {
        match self {
            Self::Exists
            | Self::JobEnded(_)
            | Self::TaskDone
            | Self::Budget { .. }
            | Self::VersionMismatch { .. }
            | Self::NodeIs { .. }
            | Self::LastNode { .. }
            | Self::NodeHolds { .. }
            | Self::Moving { .. }
            | Self::BreaksQuorum { .. }
            | Self::NoVoter { .. }
            | Self::ProtocolUnsupported { .. }
            | Self::ProtocolNotRaised { .. }
            | Self::NothingFailed
            | Self::Retried { .. }
            | Self::VersionServes { .. }
            | Self::LastOperatorKey
            | Self::Initialised => true,
            Self::NotFound
            | Self::NoTenant
            | Self::StaleOwner { .. }
            | Self::StaleAttempt { .. }
            | Self::Expired
            | Self::ScopeMissing(_)
            | Self::ScopesExceeded
            | Self::TenantSuspended
            | Self::TrialExpired
            | Self::IdempotencyMismatch
            | Self::Quota { .. }
            | Self::Rate { .. }
            | Self::BacklogFull { .. }
            | Self::Concurrency { .. }
            | Self::StaleQuotaRequest
            | Self::TooMany { .. }
            | Self::Changed
            | Self::Held { .. }
            | Self::Meter { .. }
            | Self::StoredBytes { .. }
            | Self::BadToken => false,
        }
    }
}
