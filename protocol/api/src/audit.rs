//! Audit records in the HTTP API: one JSON object per line, each with the hash of the one before it.
//!
//! The hash of a record is SHA-256 over, in this order: `prev`, `seq`, `time`, `index`, `request_id`,
//! `actor`, `key_id`, `method`, `path`, `address`, `request_sha256`, `status`, `code`,
//! `response_sha256`, `ms`, `flags` joined by commas, `count`. Each is taken as its text in UTF-8 (an
//! absent `key_id` as the empty text) and preceded by its length in bytes as eight bytes, most
//! significant first. The first record's `prev` is 64 zeros.

use protocol::Digest;
pub use protocol::audit::details::{Action, Detail};
use protocol::audit::hash::{FLAGS, Parts};
use protocol::audit::{ChainedRecord, details};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An audit record: an API call and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AuditRecord)]
pub struct Record {
    /// Number in the chain, from 1, without gaps.
    pub seq: u64,
    #[schema(format = DateTime)]
    pub time: String,
    /// Index of the log entry that has the record.
    pub index: u64,
    pub request_id: String,
    /// The masked API key, or `operator`.
    pub actor: String,
    pub key_id: Option<u32>,
    pub method: String,
    pub path: String,
    pub address: String,
    pub request_sha256: String,
    pub status: u16,
    /// `ok`, or the problem code.
    pub code: String,
    /// SHA-256 of the committed outcome in its stored form, or of the response body if no outcome was
    /// committed; zeros if that was streamed. In a record with details, it covers them and `outcome_sha256`.
    pub response_sha256: String,
    pub ms: u32,
    /// `once`: the request had an `Idempotency-Key`. `replayed`: it got the stored response of an earlier call.
    pub flags: Vec<String>,
    /// Number of equal calls that this record stands for; above 1 only in a flood of requests.
    pub count: u32,
    pub prev: String,
    pub hash: String,
    /// The header `User-Agent`, in lists only. The hash does not cover it, so an export leaves it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_agent: Option<String>,
    /// The rights that the call has changed, and the audited documents that it has shown. An export has them on request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<Detail>,
    /// Only beside `details`: the value that `response_sha256` has in other records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome_sha256: Option<String>,
}

/// The last line of an export: the end of the chain, with signatures of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Checkpoint {
    /// Always `checkpoint`.
    #[serde(rename = "type")]
    pub kind: String,
    pub cluster_id: String,
    pub tenant_id: String,
    pub seq: u64,
    pub head: String,
    pub signatures: Vec<Signature>,
}

/// Type of the last line of an export.
pub const CHECKPOINT: &str = "checkpoint";

/// The first line of an export whose oldest records retention has dropped. The signatures of the checkpoint cover it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Start {
    /// Always `start`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Number of the last dropped record.
    pub seq: u64,
    /// Its hash, which is `prev` of the first record.
    pub head: String,
}

/// Type of the first line of an export that was cut.
pub const START: &str = "start";

/// The retention of a tenant's audit records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditRetention {
    /// Older records are dropped; null keeps all.
    pub retention_days: Option<u32>,
}

/// Signature of a checkpoint by a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Signature {
    pub node: String,
    pub key_id: String,
    /// Ed25519 signature, 128 hex digits.
    pub sig: String,
}

/// Response of `GET /admin/v1/trust`: the keys that verify checkpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Trust {
    pub cluster_id: String,
    /// Number of nodes that must sign a checkpoint of a tenant.
    pub quorum: usize,
    /// Number of nodes that must sign a checkpoint of the cluster's own audit chain, which every node stores.
    pub cluster_quorum: usize,
    pub nodes: Vec<TrustedKey>,
}

/// A node's public key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TrustedKey {
    pub node: String,
    pub key_id: String,
    /// Always `ed25519`.
    pub algorithm: String,
    /// Public key, 64 hex digits.
    pub public_key: String,
}

impl Record {
    /// Converts a stored record.
    #[must_use]
    pub fn of(linked: &ChainedRecord) -> Self {
        let ChainedRecord { record, prev, hash } = linked;
        let note = &record.request_info;
        let flags = FLAGS.into_iter().zip([note.idempotent, record.replayed]);
        let set = flags.filter(|(_, set)| *set);
        Self {
            seq: record.seq,
            time: record.time.to_string(),
            index: record.index,
            request_id: note.request.clone(),
            actor: note.actor.clone(),
            key_id: note.key.map(|key| key.0),
            method: note.method.clone(),
            path: note.path.clone(),
            address: note.address.clone(),
            request_sha256: note.body.to_string(),
            status: record.status,
            code: record.code.clone(),
            response_sha256: details::covered(record.response, &note.details).to_string(),
            ms: note.ms,
            flags: set.map(|(name, _)| name.to_owned()).collect(),
            count: record.count,
            prev: prev.to_string(),
            hash: hash.to_string(),
            user_agent: Some(note.user_agent.clone()).filter(|agent| !agent.is_empty()),
            details: note.details.clone(),
            outcome_sha256: (!note.details.is_empty()).then(|| record.response.to_string()),
        }
    }

    /// Whether `response_sha256` covers the details, if the record shows any.
    #[must_use]
    pub fn covers_details(&self) -> bool {
        let Some(outcome) = &self.outcome_sha256 else { return self.details.is_empty() };
        let covered = |outcome| details::covered(outcome, &self.details).to_string();
        !self.details.is_empty()
            && Digest::parse(outcome).is_ok_and(|it| covered(it) == self.response_sha256)
    }

    /// Whether the record has details that it does not show.
    #[must_use]
    pub fn omits_details(&self) -> bool {
        self.details.is_empty()
            && Digest::parse(&self.response_sha256).is_ok_and(|it| it.0.starts_with(&details::MARK))
    }

    /// Computes the hash of the record from its fields.
    #[must_use]
    pub fn computed(&self) -> Digest {
        let mut parts = Parts::empty();
        parts.text(&self.prev);
        parts.shown(self.seq);
        parts.text(&self.time);
        parts.shown(self.index);
        parts.text(&self.request_id);
        parts.text(&self.actor);
        parts.optional(self.key_id);
        for text in [&self.method, &self.path, &self.address, &self.request_sha256] {
            parts.text(text);
        }
        parts.shown(self.status);
        parts.text(&self.code);
        parts.text(&self.response_sha256);
        parts.shown(self.ms);
        parts.text(&self.flags.join(","));
        parts.shown(self.count);
        parts.digest()
    }
}
