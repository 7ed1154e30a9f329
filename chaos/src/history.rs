//! Records which writes the cluster acknowledged. Invariant: a tenant has one write at a time, repeated until its
//! outcome is known, so that the expected state is exact.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use client::{ClientError, Meta, Outcome};

/// The state of a tenant, according to the acknowledged writes.
#[derive(Debug, Clone, Default)]
pub(crate) struct ExpectedState {
    /// Names of the API keys, by key id.
    pub(crate) keys: BTreeMap<u64, String>,
    pub(crate) revoked: BTreeSet<u64>,
    pub(crate) plan: String,
    pub(crate) name: String,
    pub(crate) calls: u64,
    pub(crate) documents: u64,
    /// Number of documents, by job id.
    pub(crate) jobs: BTreeMap<String, u64>,
}

/// Number of attempts, by outcome.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) acked: u64,
    /// Attempts that were certainly not applied.
    pub(crate) refused: u64,
    /// Attempts that may have been applied. A repetition with the same idempotency key settles them.
    pub(crate) unknown: u64,
    /// Acknowledged attempts with a replayed response: an earlier, unknown attempt had been applied.
    pub(crate) replayed: u64,
}

/// Usage of a tenant, according to the responses to its clients.
#[derive(Debug, Clone, Default)]
pub(crate) struct ExpectedUsage {
    pub(crate) acked: Used,
    /// Usage by requests that may have been applied and were not repeated.
    pub(crate) unknown: Used,
    /// Ids of the acknowledged requests.
    pub(crate) requests: Vec<String>,
}

/// Number of calls, and of the documents in them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Used {
    pub(crate) calls: u64,
    pub(crate) documents: u64,
}

impl Used {
    pub(crate) fn add(&mut self, other: Used) {
        self.calls += other.calls;
        self.documents += other.documents;
    }
}

impl ExpectedUsage {
    /// Counts an acknowledged request with this number of documents.
    pub(crate) fn ack(&mut self, documents: u64, meta: &Meta) {
        self.acked.add(Used { calls: 1, documents });
        self.requests.extend(meta.request_id.clone());
    }

    /// Counts a failed request with this number of documents as unknown if it may have been applied.
    pub(crate) fn fail(&mut self, documents: u64, failure: &ClientError) {
        if may_stand(failure) {
            self.unknown.add(Used { calls: 1, documents });
        }
    }

    pub(crate) fn add(&mut self, other: ExpectedUsage) {
        self.acked.add(other.acked);
        self.unknown.add(other.unknown);
        self.requests.extend(other.requests);
    }
}

/// Whether a request with this error may have been applied.
pub(crate) fn may_stand(failure: &ClientError) -> bool {
    match failure {
        ClientError::Problem(problem) => problem.outcome == Outcome::Unknown,
        ClientError::Transport { sent, .. } => *sent,
        ClientError::Setup(_) => false,
        // There was a response, but the client could not read it.
        ClientError::Decode { .. } | ClientError::TooLarge { .. } => true,
    }
}

/// Shared statistics of all writers in a round.
#[derive(Debug, Default)]
pub(crate) struct RoundStats(Mutex<Round>);

/// Counters of one round, the time of its fault, and how soon each shard acknowledged writes again.
#[derive(Debug, Default)]
struct Round {
    counts: Counts,
    acks_by_shard: BTreeMap<u32, u64>,
    fault: Option<Instant>,
    resumed: BTreeMap<u32, Duration>,
}

impl RoundStats {
    /// Counts an attempt on `shard` that began at `began` and was acknowledged now.
    pub(crate) fn acked(&self, shard: u32, began: Instant, replayed: bool) {
        let now = Instant::now();
        let mut round = self.round();
        round.counts.acked += 1;
        round.counts.replayed += u64::from(replayed);
        *round.acks_by_shard.entry(shard).or_default() += 1;
        let Some(fault) = round.fault else { return };
        // A replay shows only that an old write was kept, not that the shard accepts new ones.
        if began >= fault && !replayed {
            round.resumed.entry(shard).or_insert(now - fault);
        }
    }

    pub(crate) fn refused(&self) {
        self.round().counts.refused += 1;
    }

    pub(crate) fn unknown(&self) {
        self.round().counts.unknown += 1;
    }

    /// Records that the fault happens now.
    pub(crate) fn fault(&self) {
        self.round().fault = Some(Instant::now());
    }

    pub(crate) fn counts(&self) -> Counts {
        self.round().counts
    }

    /// The smallest number of acknowledged writes among `shards`.
    pub(crate) fn acks_min(&self, shards: &BTreeSet<u32>) -> u64 {
        let round = self.round();
        let acks = shards.iter().map(|shard| round.acks_by_shard.get(shard).copied());
        acks.map(Option::unwrap_or_default).min().unwrap_or(0)
    }

    /// Time from the fault to the first acknowledged new write, by shard.
    pub(crate) fn resumed(&self) -> BTreeMap<u32, Duration> {
        self.round().resumed.clone()
    }

    fn round(&self) -> MutexGuard<'_, Round> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counts {
    pub(crate) fn add(&mut self, other: Counts) {
        self.acked += other.acked;
        self.refused += other.refused;
        self.unknown += other.unknown;
        self.replayed += other.replayed;
    }

    /// A line such as `812 acked, 3 refused, 12 unknown (5 had been applied)`.
    pub(crate) fn summary(&self) -> String {
        let Counts { acked, refused, unknown, replayed } = self;
        format!("{acked} acked, {refused} refused, {unknown} unknown ({replayed} had been applied)")
    }
}
