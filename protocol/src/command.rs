//! The content of the Raft logs: entries, the commands in them, and the replies of the state machine.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::audit::RequestInfo;
use crate::codec::{self, Carrier, CodecError, extended};
use crate::idempotency::{IdempotencyRecord, OutcomeId};
use crate::jobs::NodeInstance;
use crate::keys::{Key, Scope, UsedKey};
use crate::limits::Policy;
use crate::nodes::{Node, State};
use crate::operators::OperatorKey;
use crate::owner::{Epoch, OpenEpoch, Owner};
use crate::peer::{LimitsView, QuotaBatch};
use crate::plans::Plan;
use crate::prices::Meter;
use crate::records::timers::TimerId;
use crate::records::{RecordKey, RecordVersion, Transaction};
use crate::tenants::Tenant;
use crate::usage::Cached;
use crate::versions::ProtocolRange;
use crate::{
    CommandTime, GroupId, JobId, KeyId, NodeId, ReplicaId, TenantId, Time, audit, billing, jobs,
    keys, limits, measures, models, nodes, outbox, tenants, usage,
};

/// Most proposals in one log entry.
pub const PROPOSALS_MAX: usize = 256;
/// Approximate size limit of a log entry. A larger command gets an entry of its own.
pub const ENTRY_BYTES_MAX: usize = 256 * 1024;

/// One log entry of a Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Owner epoch under which the proposals were made. Entries of another epoch are rejected.
    pub epoch: Epoch,
    pub proposals: Vec<Proposal>,
}

/// A command, the time at which the owner proposed it, and what is stored with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub at: CommandTime,
    pub idempotency: Option<IdempotencyRecord>,
    pub command: Command,
    /// The HTTP request, for the audit record that the same entry writes.
    pub request_info: Option<Box<RequestInfo>>,
    /// Small blobs of the command's tenant. Each replica stores them if the command succeeds.
    pub blobs: Vec<Bytes>,
}

extended!(Proposal { at, idempotency, command, request_info + blobs });

impl Proposal {
    /// Encodes the proposal as a part of a log entry.
    pub fn encode(&self) -> Result<Encoded, CodecError> {
        Encoded::of(
            self.at,
            self.idempotency.as_ref(),
            &self.command,
            self.request_info.as_deref(),
            &self.blobs,
        )
    }

    /// A proposal without an idempotency key and without an audit record.
    #[must_use]
    pub fn new(at: CommandTime, command: Command) -> Self {
        Self { at, idempotency: None, command, request_info: None, blobs: Vec::new() }
    }
}

/// A proposal, encoded as a part of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encoded(Vec<u8>);

impl Encoded {
    /// Encodes a proposal from its parts.
    pub fn of(
        at: CommandTime,
        idempotency: Option<&IdempotencyRecord>,
        command: &Command,
        note: Option<&RequestInfo>,
        blobs: &[Bytes],
    ) -> Result<Self, CodecError> {
        codec::encode_part(&(at, idempotency, command, Carrier::of(note, &blobs))).map(Self)
    }

    /// Length in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl AsRef<[u8]> for Encoded {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Entry {
    /// Encodes a log entry of these proposals.
    pub fn encode(epoch: Epoch, proposals: &[Encoded]) -> Result<Vec<u8>, CodecError> {
        codec::encode_list(&epoch, proposals)
    }
}

/// A command for the state machine. A released variant is never reordered, renamed or removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    OpenEpoch(OpenEpoch),
    /// A marker: changes nothing. Each replica computes the digest of its state here.
    DigestMarker,
    Tenant(TenantId, tenants::Command),
    Key(TenantId, keys::Command),
    Usage(TenantId, usage::Command),
    Job(TenantId, jobs::Command),
    Node(nodes::Command),
    Limits(TenantId, limits::Command),
    /// Moves the tenants of this shard that have this plan to its new version.
    Plan(Box<Plan>),
    Audit(TenantId, audit::Command),
    /// Lease expiry: the owner takes back the quota batches and concurrency slots of a lost node, for all tenants.
    ExpireLease {
        worker: NodeInstance,
        /// Sorted numbers of the requests that the node still runs; they keep their slots.
        running: Vec<u64>,
    },
    /// A node returns unused quota batches, of any tenants.
    ReturnQuota {
        worker: NodeInstance,
        batches: Vec<limits::ReturnedQuota>,
    },
    /// From this entry on, the shard counts usage by day, sets timers and has a digest that is a sum. The owner
    /// proposes it once, when the protocol version is [`ProtocolRange::RECORDS`].
    Upgrade,
    /// API keys that a node has used, each with the minute of its last use.
    KeysUsed(Vec<UsedKey>),
    Transact(TenantId, Box<Transaction>),
    FireTimer(TenantId, TimerId),
    Outbox(TenantId, outbox::Command),
    /// Empties the stored responses of these outcomes, and removes outcomes that have expired.
    EraseOutcomes(Vec<OutcomeId>),
    /// From this entry on, the shard keeps the accounts of its tenants. The owner proposes it once, when the protocol
    /// version is [`ProtocolRange::BILLING`].
    BeginBilling,
    Billing(TenantId, billing::Command),
    /// Work that a node has counted without log entries.
    Tally(Vec<(billing::Tallied, billing::Tally)>),
    /// Like [`Self::BeginBilling`], and from this entry on the shard also keeps the feeds of its tenants. It needs the
    /// protocol version [`ProtocolRange::FEED`].
    BeginFeed,
    Measure(Vec<measures::Measured>),
    /// Gives the shard newer terms. From the first such entry on it keeps books, which need [`ProtocolRange::BOOKS`].
    Terms(Box<billing::terms::Terms>),
}

impl Command {
    /// The command for a job that this is, or that a transaction contains.
    #[must_use]
    pub fn job(&self) -> Option<(&TenantId, &jobs::Command)> {
        if let Self::Job(tenant, command) = self {
            return Some((tenant, command));
        }
        let Self::Transact(tenant, transaction) = self else { return None };
        let crate::records::Admission::Job(command) = &transaction.admission else { return None };
        Some((tenant, command))
    }

    /// The command that fires a timer. It does nothing if the timer is not due.
    #[must_use]
    pub fn firing(tenant: TenantId, timer: TimerId) -> Self {
        if let TimerId::JobDeadline(job) = timer {
            // Earlier releases know this command, so deadlines also hold during an upgrade.
            return Self::Job(tenant, jobs::Command::Expire { job });
        }
        Self::FireTimer(tenant, timer)
    }

    /// The tenant that the command is about, if there is one.
    #[must_use]
    pub fn tenant(&self) -> Option<TenantId> {
        match self {
            Self::Tenant(tenant, _)
            | Self::Key(tenant, _)
            | Self::Usage(tenant, _)
            | Self::Job(tenant, _)
            | Self::Limits(tenant, _)
            | Self::Transact(tenant, _)
            | Self::Outbox(tenant, _)
            | Self::FireTimer(tenant, _)
            | Self::Billing(tenant, _)
            | Self::Audit(tenant, _) => Some(*tenant),
            Self::OpenEpoch(_)
            | Self::DigestMarker
            | Self::Node(_)
            | Self::Plan(_)
            | Self::ExpireLease { .. }
            | Self::ReturnQuota { .. }
            | Self::Upgrade
            | Self::EraseOutcomes(_)
            | Self::BeginBilling
            | Self::BeginFeed
            | Self::Measure(_)
            | Self::Terms(_)
            | Self::Tally(_)
            | Self::KeysUsed(_) => None,
        }
    }
}

/// Reply of the state machine to a command that it accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Opened(Owner),
    Marked,
    Tenant(Box<Tenant>),
    /// The new tenant and its first API key.
    TenantCreated(Box<Tenant>, Box<Key>),
    TenantDeleted,
    Key(Box<Key>),
    KeyRevoked(KeyId),
    /// The scan is admitted and metered. Lists the documents that came from the result cache, so that a
    /// repeated request gets the same response.
    Scanned(Cached),
    Job(Box<jobs::Job>),
    Leased(jobs::Assignment),
    /// The result is accepted. Contains the state of the job after it.
    Completed {
        status: jobs::Status,
        counts: jobs::Counts,
    },
    Node(Box<Node>),
    /// The node that joined, and its replica of the meta group.
    Joined {
        node: Box<Node>,
        replica: ReplicaId,
    },
    Replica(ReplicaId),
    Done,
    /// The limits after the request was counted.
    Limits(Box<LimitsView>),
    /// Requests that a node may admit locally.
    QuotaBatch(QuotaBatch),
    Plan(Box<Plan>),
    Model(Box<models::Model>),
    /// A join token was issued. Contains its expiry.
    Token(Time),
    /// The failed attempt is recorded. Contains the time of the next attempt.
    AttemptFailed {
        /// Earliest time of the next attempt. `None`: the task is a dead letter.
        not_before: Option<Time>,
        status: jobs::Status,
        counts: jobs::Counts,
    },
    /// An operator's idempotency key is bound to a request. Contains the number of calls that claimed it and
    /// were not released.
    Claimed {
        calls: u32,
    },
    OperatorKey(Box<OperatorKey>),
    /// The time of the approval of a batch.
    Approved(Time),
    /// One version for each record that was put, in order.
    Transacted(Vec<RecordVersion>),
    Delivery(Box<outbox::Delivery>),
    Invoice(Box<billing::Invoice>),
    Credit(Box<billing::Credit>),
}

/// The state machine rejected the command; nothing changed. The client gets a 4xx.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("not found")]
    NotFound,
    #[error("already exists")]
    Exists,
    #[error("proposed under epoch {got}, the current epoch is {now}")]
    StaleOwner { got: u64, now: u64 },
    #[error("attempt {got} of the task is stale, the newest is {newest}")]
    StaleAttempt { got: u32, newest: u32 },
    #[error("the task already has a result")]
    TaskDone,
    #[error("the job is {}", .0.name())]
    JobEnded(jobs::Status),
    #[error("scope {} is missing", .0.name())]
    ScopeMissing(Scope),
    #[error("a key cannot give scopes that it does not have")]
    ScopesExceeded,
    #[error("the tenant is suspended")]
    TenantSuspended,
    #[error("the trial has ended")]
    TrialExpired,
    #[error("the Idempotency-Key was used with another request")]
    IdempotencyMismatch,
    #[error("version is {now}, not {expected}")]
    VersionMismatch { expected: u64, now: u64 },
    #[error("{policy}: {used} of {limit} are used, {requested} more do not fit")]
    Quota {
        policy: Policy,
        limit: u64,
        used: u64,
        requested: u64,
        resets_at: Time,
        retry_after_ms: u64,
    },
    #[error("{policy}: more than {limit} per second")]
    Rate { policy: Policy, limit: u64, remaining: u64, retry_after_ms: u64 },
    #[error("{running} of {limit} requests are running")]
    Concurrency { limit: u64, running: u64 },
    /// In millionths of a dollar.
    #[error(
        "{used} of {limit} millionths of the budget are spent or reserved, {requested} more do not fit"
    )]
    Budget { limit: u64, used: u64, requested: u64, retry_after_ms: u64 },
    #[error("a newer quota request was already applied")]
    StaleQuotaRequest,
    #[error("backlog is full: {waiting} of {limit} documents are waiting")]
    BacklogFull { waiting: u64, limit: u64 },
    #[error("{what}: {got} is more than {limit}")]
    TooMany { what: LimitedItem, got: u64, limit: u64 },
    #[error("the join token is not valid")]
    BadToken,
    #[error("the cluster already has an operator key")]
    Initialised,
    #[error("{node} is {}", .state.name())]
    NodeIs { node: NodeId, state: State },
    #[error("{node} is the last active node")]
    LastNode { node: NodeId },
    #[error("{node} still has {replicas} replicas")]
    NodeHolds { node: NodeId, replicas: u64 },
    #[error("a change of group {group} is in progress")]
    Moving { group: GroupId },
    #[error("group {group} would keep {left} of the {needed} voters that it needs")]
    BreaksQuorum { group: GroupId, left: u64, needed: u64 },
    #[error("{node} has no voting replica of group {group}")]
    NoVoter { group: GroupId, node: NodeId },
    /// No such tenant. The client gets the same response as for [`Refusal::NotFound`], but there is no audit
    /// chain to record the call in.
    #[error("not found")]
    NoTenant,
    #[error("the cluster uses protocol version {active}, this build supports {supported}")]
    ProtocolUnsupported { active: u16, supported: ProtocolRange },
    #[error("protocol version {to} is not newer than {active}, or not every node supports it")]
    ProtocolNotRaised { active: u16, to: u16 },
    #[error("the deadline of the job has passed")]
    Expired,
    #[error("no task of the job has failed")]
    NothingFailed,
    #[error("{job} already retries the failed part of the job")]
    Retried { job: JobId },
    #[error("version {version} is in use")]
    VersionServes { version: u32 },
    #[error("it is the last operator key that has all rights and does not expire")]
    LastOperatorKey,
    /// The proposer reads again and repeats its request, so this refusal is neither remembered nor audited.
    #[error("another request changed the record at the same time")]
    Changed,
    #[error("{used} of {limit} stored bytes are used, {requested} more do not fit")]
    StoredBytes { limit: u64, used: u64, requested: u64 },
    #[error("the collection {collection} is under a legal hold")]
    Held { collection: RecordKey },
    #[error("{meter}: {used} of {limit} are used, {requested} more do not fit")]
    Meter { meter: Meter, limit: u64, used: u64, requested: u64, retry_after_ms: u64 },
}

/// The kind of item whose fixed maximum was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LimitedItem {
    Documents,
    Keys,
    Nodes,
    Tokens,
    Plans,
    Models,
    Versions,
    Records,
    RecordBytes,
    Messages,
    Credits,
}

impl std::fmt::Display for LimitedItem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Documents => "documents",
            Self::Keys => "keys",
            Self::Nodes => "nodes",
            Self::Tokens => "tokens",
            Self::Plans => "plans",
            Self::Models => "models",
            Self::Versions => "versions",
            Self::Records => "records",
            Self::RecordBytes => "bytes of a record",
            Self::Messages => "undelivered messages",
            Self::Credits => "credits",
        })
    }
}

/// Result of one proposal.
pub type Outcome = Result<Reply, Refusal>;

/// The outcome of a proposal and the log index at which it was applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    pub index: u64,
    pub outcome: Outcome,
    /// Set if this is the stored outcome of an earlier request with the same `Idempotency-Key`. The inner
    /// value is the encrypted secret that was stored with it.
    pub replayed: Option<Option<Vec<u8>>>,
    /// The entry wrote an audit record for this call.
    pub audited: bool,
}

/// What the owner does after the commit. Followers ignore effects. An effect may be performed twice or be
/// lost, so it must be harmless in both cases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Tasks can be leased.
    Dispatch,
    /// A limit in shadow mode would have rejected the request.
    Shadowed(Policy),
}
