//! Audit records: one for each API call of a tenant, with its caller and its result.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec::Carrier;
use crate::{Digest, KeyId, Outcome, Refusal, TenantId, Time};

pub mod details;
pub mod hash;
pub mod retention;
pub mod secrets;

/// Most calls that one command appends.
pub const CALLS_MAX: usize = 64;

/// What the receiving node knows about an HTTP request before it is processed. Contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestInfo {
    /// Request id: `req_…`.
    pub request: String,
    /// The masked API key, or `operator`.
    pub actor: String,
    pub key: Option<KeyId>,
    pub method: String,
    /// Path with its query, cut to [`PATH_MAX`] characters.
    pub path: String,
    /// Address of the client.
    pub address: String,
    /// SHA-256 of the request body.
    pub body: Digest,
    /// HTTP status of the response if the call succeeds.
    pub status: u16,
    /// Milliseconds from the request head until this value was created.
    pub ms: u32,
    /// The request has an `Idempotency-Key`.
    pub idempotent: bool,
    /// The header `User-Agent` in printable ASCII; empty without one. The hash of a record leaves it out, because
    /// released verifiers would report the record as changed.
    pub user_agent: String,
    /// Empty before [`crate::versions::ProtocolRange::AUDITED_ACCESS`].
    pub details: Vec<details::Detail>,
}

/// Without a user agent and details, it has the bytes of the first release.
impl Serialize for RequestInfo {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Self { request, actor, method, path, address, body, status, ms, .. } = self;
        let key = Carrier::of(self.key.as_ref(), &self.user_agent);
        // A `bool` has the bytes of an `Option<()>`.
        let idempotent = Carrier::of(self.idempotent.then_some(&()), &self.details);
        (request, actor, key, method, path, address, body, status, ms, idempotent).serialize(to)
    }
}

impl<'de> Deserialize<'de> for RequestInfo {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let (request, actor, key, method, path, address, body, status, ms, idempotent) =
            Deserialize::deserialize(from)?;
        let (key, user_agent) = Carrier::parts(key);
        let (idempotent, details) = Carrier::<(), _>::parts(idempotent);
        let idempotent = idempotent.is_some();
        Ok(Self {
            request,
            actor,
            key,
            method,
            path,
            address,
            body,
            status,
            ms,
            idempotent,
            user_agent,
            details,
        })
    }
}

impl RequestInfo {
    /// Stands for a change that the cluster makes by itself.
    #[must_use]
    pub fn of_system(path: String) -> Self {
        Self {
            request: String::new(),
            actor: "system".to_owned(),
            key: None,
            method: "TIMER".to_owned(),
            path,
            address: String::new(),
            body: Digest([0; 32]),
            status: 200,
            ms: 0,
            idempotent: false,
            user_agent: String::new(),
            details: Vec::new(),
        }
    }
}

/// Longest path in an audit record, in characters.
pub const PATH_MAX: usize = 256;
/// Prefixes of secrets that a client may have put into a URL by mistake.
const SECRETS: [&str; 3] = ["sk_live_", "sk_admin_", "skep_join_"];

/// A path with its query for an audit record: shortened, and with secrets masked.
#[must_use]
pub fn shown_path(path: &str) -> String {
    let mut shown = path.to_owned();
    // All prefixes contain `_`, and most paths do not.
    let suspects = if path.contains('_') { SECRETS.as_slice() } else { &[] };
    for prefix in suspects {
        let mut from = 0;
        while let Some(at) = shown[from..].find(prefix) {
            let begin = from + at + prefix.len();
            let rest = &shown[begin..];
            let secret = rest.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(rest.len());
            shown.replace_range(begin..begin + secret, "…");
            from = begin;
        }
    }
    if shown.len() > PATH_MAX
        && let Some((end, _)) = shown.char_indices().nth(PATH_MAX)
    {
        shown.truncate(end);
    }
    shown
}

/// The id of a public key: the first eight bytes of its SHA-256, as hex.
#[must_use]
pub fn key_id(public: &[u8; 32]) -> String {
    let digest = Digest::of(public).to_string();
    digest[..16].to_owned()
}

/// Whether `sig` is a signature of `bytes` by the owner of this public key.
#[must_use]
pub fn is_signed(public: &[u8; 32], bytes: &[u8], sig: &[u8; 64]) -> bool {
    let Ok(key) = ed25519_dalek::VerifyingKey::from_bytes(public) else { return false };
    key.verify_strict(bytes, &ed25519_dalek::Signature::from_bytes(sig)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::{PATH_MAX, shown_path};

    #[test]
    fn a_possible_secret_is_cut_out_of_a_path() {
        let path = "/v1/keys/sk_live_0aB9?api_key=sk_admin_xyz&t=skep_join_1.2&name=x";
        let shown = "/v1/keys/sk_live_…?api_key=sk_admin_…&t=skep_join_….2&name=x";
        assert_eq!(shown_path(path), shown);
        assert_eq!(shown_path("/v1/me"), "/v1/me");
        assert_eq!(shown_path(&"é".repeat(1_000)), "é".repeat(PATH_MAX));
        // The path is cut after masking, so a secret at the end is not cut into an unrecognised part.
        let late = format!("/{}sk_live_{}", "x".repeat(PATH_MAX - 10), "s".repeat(100));
        assert!(!shown_path(&late).contains("sss"));
    }
}

/// A call without a log entry of its own: a read, or a request that the node rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    pub request_info: RequestInfo,
    /// `ok`, or the code of the problem.
    pub code: String,
    /// The client got the stored response of an earlier call.
    pub replayed: bool,
    /// Number of equal calls that this record stands for. Above 1 only in a flood of requests.
    pub count: u32,
}

/// A call and the hash of its response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallWithResponse {
    pub call: Call,
    /// SHA-256 of the response body; zeros if the body was streamed.
    pub response: Digest,
}

/// A command that appends audit records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Sent by nodes of older builds, which do not hash responses.
    Append(Vec<Call>),
    /// Used from protocol version [`crate::versions::ProtocolRange::AUDIT_RESPONSE_HASH`] on.
    AppendWithResponse(Vec<CallWithResponse>),
}

/// An audit record of a tenant's hash chain, without its hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Number in the chain, from 1.
    pub seq: u64,
    /// Shard time.
    pub time: Time,
    /// Index of the log entry that wrote the record, and the change if the call made one.
    pub index: u64,
    pub request_info: RequestInfo,
    pub status: u16,
    pub code: String,
    /// SHA-256 of the committed outcome in its stored form. Without one, the hash of [`CallWithResponse`].
    pub response: Digest,
    /// The client got the stored response of an earlier call.
    pub replayed: bool,
    pub count: u32,
}

/// An audit record with its own hash and that of the record before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainedRecord {
    pub record: Record,
    pub prev: Digest,
    pub hash: Digest,
}

/// A query for audit records of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordQuery {
    pub tenant: TenantId,
    /// Number of a record. The page starts next to it, in the chosen direction.
    pub after: u64,
    pub limit: u32,
    /// `true`: records after `after`, oldest first. `false`: records before it, newest first.
    pub ascending: bool,
}

/// Filter of audit records. A missing field is no condition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordFilter {
    pub key: Option<KeyId>,
    /// The path begins with this text.
    pub path: Option<String>,
    /// The first and the last status.
    pub status: Option<(u16, u16)>,
    /// Written at this time or later.
    pub since: Option<Time>,
    /// Written before this time.
    pub until: Option<Time>,
}

impl RecordFilter {
    /// Whether a record matches the filter, apart from its time.
    #[must_use]
    pub fn wants(&self, record: &Record) -> bool {
        let call = &record.request_info;
        let is_within = |(first, last): (u16, u16)| (first..=last).contains(&record.status);
        self.key.is_none_or(|key| call.key == Some(key))
            && self.status.is_none_or(is_within)
            && self.path.as_ref().is_none_or(|path| call.path.starts_with(path))
    }
}

/// A page of audit records that match a filter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilteredPage {
    pub records: Vec<ChainedRecord>,
    /// The last record that was searched, if there are more.
    pub next: Option<u64>,
}

/// A page of audit records, and the last number and hash of the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub records: Vec<ChainedRecord>,
    pub seq: u64,
    pub head: Digest,
    /// Last log index that the replica had applied.
    pub applied: u64,
}

/// The end of a hash chain, which replicas are asked to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub tenant: TenantId,
    pub seq: u64,
    pub head: Digest,
    /// The replica signs after it has applied this log index.
    pub applied: u64,
}

/// Number and hash of the last record that retention has dropped from a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    pub seq: u64,
    pub hash: Digest,
}

/// A replica's signature of a [`Head`], and of the [`Start`] of a chain that has one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    pub node: crate::NodeId,
    pub key_id: String,
    /// Ed25519 (RFC 8032), 64 bytes.
    pub sig: Vec<u8>,
}

/// HTTP status and problem code of a committed outcome.
#[must_use]
pub fn status_and_code(outcome: &Outcome, success: u16) -> (u16, &'static str) {
    match outcome {
        Ok(_) => (success, "ok"),
        Err(refusal) => refused(refusal),
    }
}

fn refused(refusal: &Refusal) -> (u16, &'static str) {
    match refusal {
        Refusal::NotFound | Refusal::NoTenant => (404, "not_found"),
        Refusal::Exists
        | Refusal::TaskDone
        | Refusal::StaleAttempt { .. }
        | Refusal::JobEnded(_)
        | Refusal::Initialised
        | Refusal::BadToken
        | Refusal::NodeIs { .. }
        | Refusal::LastNode { .. }
        | Refusal::NodeHolds { .. }
        | Refusal::Moving { .. }
        | Refusal::BreaksQuorum { .. }
        | Refusal::NoVoter { .. }
        | Refusal::ProtocolUnsupported { .. }
        | Refusal::ProtocolNotRaised { .. }
        | Refusal::Expired
        | Refusal::NothingFailed
        | Refusal::Retried { .. }
        | Refusal::VersionServes { .. }
        | Refusal::LastOperatorKey
        | Refusal::Held { .. }
        | Refusal::Changed
        | Refusal::StaleQuotaRequest => (409, "conflict"),
        Refusal::StaleOwner { .. } => (503, "no_leader"),
        Refusal::ScopeMissing(_) | Refusal::ScopesExceeded => (403, "scope_missing"),
        Refusal::TenantSuspended => (403, "tenant_suspended"),
        Refusal::TrialExpired => (403, "trial_expired"),
        Refusal::IdempotencyMismatch => (422, "idempotency_mismatch"),
        Refusal::VersionMismatch { .. } => (412, "precondition_failed"),
        Refusal::TooMany { .. } => (413, "too_large"),
        Refusal::Quota { .. } | Refusal::Meter { .. } => (429, "quota_exceeded"),
        Refusal::Rate { .. } => (429, "rate_limited"),
        Refusal::Concurrency { .. } => (429, "concurrency_exceeded"),
        Refusal::Budget { .. } => (402, "plan_limit"),
        Refusal::BacklogFull { .. } => (429, "queue_full"),
        Refusal::StoredBytes { .. } => (402, "plan_limit"),
    }
}
