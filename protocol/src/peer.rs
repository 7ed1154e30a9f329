//! Requests between nodes about tenants, API keys, quota and tasks, and their responses. The gateway's
//! envelope carries them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::addresses::Addresses;
use crate::audit::{self, RequestInfo};
use crate::codec::extended;
use crate::features::Features;
use crate::idempotency::IdempotencyRecord;
use crate::jobs::{
    self, Assignment, EventPage, FailureCause, Job, NodeInstance, Priority, TaskResult,
};
use crate::keys::{Key, Scopes};
use crate::limits::{self, Policies, Policy};
use crate::owner::Epoch;
use crate::people::EncodedMember;
use crate::records::{self, Record, RecordId, RecordKey};
use crate::tenants::{Status, Tenant};
use crate::usage::{DaysQuery, DaysReport, Period, Report};
use crate::{
    Applied, Command, Digest, GroupId, JobId, KeyId, Name, Refusal, TenantId, Time, derived,
    documents, feed, measures, outbox, tenants,
};

pub mod admission;
mod proposals;

pub use proposals::{BlobProposal, ChangeRequest};

/// A request to the owner of a Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnerRequest {
    /// Grants or renews the lease under which a node caches API keys and quota batches of the shard. Linearizable.
    Lease {
        worker: NodeInstance,
        /// Counts the lease requests of the node. The owner rejects a request for a new lease that is older
        /// than the last one.
        request_number: u64,
        held: Option<LeaseId>,
        /// Numbers of the requests that the node still runs. Sent if it holds nothing else.
        running: Vec<u64>,
    },
    /// The node has emptied its key cache for this shard and ends its lease.
    CloseLease {
        worker: NodeInstance,
        lease: LeaseId,
    },
    /// Looks up an API key. The response is valid until the lease expires or the owner invalidates it.
    LookUpKey {
        worker: NodeInstance,
        lease: LeaseId,
        tenant: TenantId,
        digest: Digest,
    },
    /// Asks for a quota batch.
    AcquireQuota {
        lease: LeaseId,
        tenant: TenantId,
        command: limits::Command,
    },
    /// Proposes a command.
    Propose {
        command: Box<Command>,
        idempotency: Option<IdempotencyRecord>,
        /// The HTTP request, for the tenant's audit record.
        request_info: Option<Box<RequestInfo>>,
    },
    /// Reads a page of a tenant's audit records.
    Audit(audit::RecordQuery),
    Tenant(TenantId),
    /// Lists tenants of this shard by id, starting after `after`.
    Tenants {
        after: Option<TenantId>,
        limit: u32,
        ascending: bool,
    },
    Key(TenantId, KeyId),
    Keys {
        tenant: TenantId,
        after: Option<KeyId>,
        limit: u32,
    },
    Usage {
        tenant: TenantId,
        period: Period,
    },
    /// Reads the state of the limits. Without a key, only those of the tenant.
    Limits {
        tenant: TenantId,
        key: Option<KeyId>,
    },
    Job(TenantId, JobId),
    Jobs {
        tenant: TenantId,
        after: Option<JobId>,
        limit: u32,
        ascending: bool,
    },
    /// A worker reports the result of a task.
    CompleteTask {
        tenant: TenantId,
        job: JobId,
        task: u32,
        attempt: u32,
        result: TaskResult,
    },
    /// A worker renews its leases of these tasks: tenant, job, task, attempt.
    TaskHeartbeat {
        worker: NodeInstance,
        tasks: Vec<(TenantId, JobId, u32, u32)>,
    },
    /// A worker asks for tasks, and has this many free slots.
    PollTasks {
        worker: NodeInstance,
        tasks: u32,
    },
    /// A worker reports a failed attempt.
    FailTask {
        tenant: TenantId,
        job: JobId,
        task: u32,
        attempt: u32,
        cause: FailureCause,
    },
    /// Lists jobs of a tenant that match the filter, by id, starting after `after`.
    FindJobs {
        tenant: TenantId,
        after: Option<JobId>,
        limit: u32,
        ascending: bool,
        filter: Box<Filter>,
    },
    /// Reads the backlog and the queue times of a tenant.
    Queue(TenantId),
    /// Reads the events of a job. The number is how many events the client already has.
    JobEvents(TenantId, JobId, u32),
    /// Like [`OwnerRequest::FindJobs`], for jobs of a type whose name contains `name`.
    FindJobsByDetails {
        name: Option<Name>,
        kind: Option<jobs::JobType>,
        tenant: TenantId,
        after: Option<JobId>,
        limit: u32,
        ascending: bool,
        filter: Box<Filter>,
    },
    /// Reads the usage of a tenant by day.
    UsageDays(DaysQuery),
    /// Lists tenants of this shard that match a filter, in any order.
    FindTenants(Box<tenants::ListQuery>),
    /// Reads a page of a tenant's audit records that match the filter.
    FindAudit(audit::RecordQuery, Box<audit::RecordFilter>),
    /// Lists API keys with their last use, like [`Self::Keys`].
    KeysWithUse {
        tenant: TenantId,
        after: Option<KeyId>,
        limit: u32,
    },
    Record(TenantId, RecordId),
    Records(TenantId, Box<records::Query>),
    Outbox(TenantId, outbox::Query),
    ChangeDocuments(TenantId, Box<ChangeRequest>),
    Search(TenantId, Box<documents::search::Request>),
    /// Asks whether the limits would take some work. The response is [`OwnerResponse::Admitted`], a refusal, or the
    /// stored outcome of the demand's idempotency key.
    Admit(TenantId, Box<admission::Demand>),
    /// Like [`Self::LookUpKey`], for the session of an access token.
    LookUpSession {
        worker: NodeInstance,
        lease: LeaseId,
        tenant: TenantId,
        session: RecordKey,
    },
    Billing(TenantId, crate::billing::Query),
    Feed(TenantId, Box<feed::Query>),
    /// Reads the number of the newest event of each of these tenants.
    FeedEnds(Vec<TenantId>),
    Measures(TenantId, measures::Query),
    /// The owner's own indexes offer a task to the workers. The response is [`OwnerResponse::Derived`].
    Derive(Box<derived::Task>),
    /// A worker reports the end of such a task.
    CompleteDerived(derived::Lease, derived::Results),
    ProposeWithBlobs(Box<BlobProposal>),
}

impl LimitsView {
    /// The limit with the least left among these policies. Limits in shadow mode are left out, because they
    /// reject nothing.
    #[must_use]
    pub fn tightest(&self, policies: Policies) -> Option<&LimitState> {
        let counts = |state: &&LimitState| policies.has(state.policy) && !state.shadow;
        self.states.iter().filter(counts).min_by_key(|state| state.remaining)
    }
}

impl OwnerRequest {
    /// Proposes a command without an idempotency key and without an audit record.
    #[must_use]
    pub fn propose(command: Box<Command>) -> Self {
        Self::Propose { command, idempotency: None, request_info: None }
    }
}

/// Response of an owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnerResponse {
    /// The API key is not valid. The response is the same for every reason.
    Unknown,
    Lease {
        id: LeaseId,
        /// This is a new lease: whatever the node cached under an earlier one is invalid.
        fresh: bool,
    },
    /// The lease is not in force.
    NoLease,
    KeyView(Box<KeyView>),
    Applied(Box<Applied>),
    /// Like [`OwnerResponse::Applied`], for a request that limits count. Contains the state of these limits.
    Counted(Box<Applied>, Box<LimitsView>),
    Refused(Refusal),
    Tenant(Box<Tenant>, Status),
    Tenants(Vec<(Tenant, Status)>),
    Key(Box<Key>),
    Keys(Vec<Key>),
    Usage(Report),
    Limits(Box<LimitsView>),
    QuotaBatch(QuotaBatch),
    Audit(audit::Page),
    Job(Box<Job>),
    JobEvents(Box<EventPage>),
    Jobs(Vec<Job>),
    Acknowledged,
    /// Tasks that were leased to the worker, and the remaining backlog of the shard.
    Tasks(Vec<Assignment>, ShardBacklog),
    /// The worker can stop these attempts; their results would be rejected: tenant, job, task, attempt.
    CancelTasks(Vec<(TenantId, JobId, u32, u32)>),
    /// Jobs that match the filter, and the position from which to continue the search.
    JobPage {
        jobs: Vec<Job>,
        next: Option<JobId>,
    },
    Queue(QueueView),
    UsageDays(Box<DaysReport>),
    TenantPage(Box<tenants::ListPage>),
    AuditPage(audit::FilteredPage),
    /// API keys, each with the minute of its last use.
    KeysWithUse(Vec<(Key, Option<Time>)>),
    Record(Box<Record>),
    Records(records::Page),
    Deliveries(Vec<outbox::Delivery>),
    /// The answer to a proposed change of documents, and the JSON of its result if it succeeded.
    DocumentsChanged(Box<OwnerResponse>, documents::Payload),
    DocumentsUnchanged(documents::NotProposed),
    /// The result of a search as JSON.
    Found(#[serde(with = "crate::codec::byte_string")] Vec<u8>),
    Admitted(admission::Room),
    /// The user of a session. The view is the same for all sessions of the user.
    SessionView(Box<KeyView>, Box<EncodedMember>),
    Billing(Box<crate::billing::Report>),
    Feed(feed::Page),
    FeedEnds(Vec<u64>),
    Measures(Vec<(measures::RowId, measures::Measure)>),
    /// Like [`Self::Tasks`], with tasks of derived work.
    TasksAndDerived(Vec<Assignment>, Vec<(derived::Lease, derived::Task)>, ShardBacklog),
    Derived(derived::Results),
}

/// Filter of a job list. An empty or missing field is no condition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    pub statuses: Vec<jobs::Status>,
    pub priority: Option<Priority>,
    /// Submitted at this time or later.
    pub since: Option<Time>,
    /// Submitted before this time.
    pub until: Option<Time>,
    /// Text that the failure of the job contains, ignoring case.
    pub error: Option<String>,
}

impl Filter {
    /// Whether a job matches the filter.
    #[must_use]
    pub fn wants(&self, job: &Job) -> bool {
        let error = |text: &String| {
            let failure =
                job.lifecycle.failure.as_ref().map(|cause| cause.to_string().to_lowercase());
            failure.is_some_and(|failure| failure.contains(&text.to_lowercase()))
        };
        (self.statuses.is_empty() || self.statuses.contains(&job.status))
            && self.priority.is_none_or(|priority| job.priority() == priority)
            && self.since.is_none_or(|since| job.created_at >= since)
            && self.until.is_none_or(|until| job.created_at < until)
            && self.error.as_ref().is_none_or(error)
    }
}

/// Backlog and queue times of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueView {
    /// Documents without a result.
    pub documents: u64,
    /// Queued tasks that may run now.
    pub tasks: u64,
    /// Tasks that are leased to workers.
    pub running: u64,
    pub weight: u64,
    pub max_running: Option<u64>,
    pub max_backlog: Option<u64>,
    /// Milliseconds from the time at which a task could run until its first lease, over the most recent tasks.
    pub wait_p50_ms: Option<u64>,
    pub wait_p95_ms: Option<u64>,
}

/// The tenant and the rights behind an API key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    pub tenant: Tenant,
    pub status: Status,
    pub key: KeyId,
    pub key_name: String,
    pub key_prefix: String,
    pub scopes: Scopes,
}

/// The limits of a tenant and of one of its keys, and what is left of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitsView {
    /// The policies that have a limit.
    pub states: Vec<LimitState>,
    /// Shard time of this state.
    pub at: Time,
}

/// One limit and what is left of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitState {
    pub policy: Policy,
    pub scope: limits::Scope,
    /// The limit: requests per second for a rate, the maximum per window for the others. Money is in cents.
    pub limit: u64,
    /// Capacity of the token bucket of a rate limit.
    pub burst: Option<u64>,
    /// Length of the window, if it is fixed.
    pub window_s: Option<u64>,
    pub used: u64,
    /// Part of the limit that is in quota batches of nodes or reserved for unfinished work.
    pub reserved: u64,
    pub remaining: u64,
    /// Milliseconds until the full limit is available again, if no more requests come.
    pub reset_ms: u64,
    /// Shadow mode: the limit counts requests and never rejects them.
    pub shadow: bool,
}

impl LimitState {
    /// The most that can ever be available at a time.
    #[must_use]
    pub fn most(&self) -> u64 {
        self.burst.unwrap_or(self.limit)
    }
}

/// Waiting time that is reported if waiting cannot help. Nodes of older builds can only report a waiting time.
const NEVER_MS: u64 = 3_600_000;

/// Refusal for a scan or a job with so many documents that it exceeds a limit even when nothing is used. The
/// budget is not checked here, because the price is known later.
#[must_use]
pub fn never_fits(states: &[LimitState], documents: u64) -> Option<Refusal> {
    let takes = |policy| match policy {
        Policy::Rate | Policy::KeyRate | Policy::UserRate | Policy::PerMinute | Policy::PerDay => 1,
        Policy::PerMonth => documents,
        Policy::Concurrency | Policy::Budget | Policy::StoredBytes => 0,
    };
    let is_small = |state: &&LimitState| !state.shadow && takes(state.policy) > state.most();
    let &state = states.iter().find(is_small)?;
    Some(Refusal::Quota {
        policy: state.policy,
        limit: state.most(),
        used: 0,
        requested: takes(state.policy),
        resets_at: Time::default(),
        retry_after_ms: NEVER_MS,
    })
}

/// Id of a lease. It is valid only in its owner epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseId {
    pub epoch: Epoch,
    pub number: u64,
}

/// A cached API key: its tenant, scopes and limits. Valid while the node's lease is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyView {
    pub caller: Caller,
    pub admission: AdmissionMode,
    /// State of the tenant's and the key's limits at the time of the look-up.
    pub limits: Vec<LimitState>,
    /// Milliseconds until the trial or the key ends, and with it this entry of the key cache.
    pub ends_ms: Option<u64>,
    pub restrictions: Restrictions,
}

extended!(KeyView { caller, admission, limits, ends_ms + restrictions });

/// The limits on a caller besides its scopes and its quotas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restrictions {
    /// The list of the API key. That of the tenant holds too.
    pub ip_allow: Addresses,
    /// The features that the plan or a flag has closed.
    pub closed: Features,
}

/// Which node admits the requests of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdmissionMode {
    /// No limit applies; any node admits them.
    Unlimited,
    /// Any node admits them from its quota batch.
    QuotaBatches,
    /// The owner admits each request, because the limits are too small to be divided.
    Owner,
}

/// Invalidation that an owner sends to the nodes with a lease: they drop the cached keys and quota batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invalidation {
    /// The tenant to invalidate. `None`: all tenants of the shard.
    pub tenant: Option<TenantId>,
}

/// Response to a quota request: requests that the node may admit locally.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaBatch {
    /// Requests that are added to what the node has.
    pub granted: u64,
    /// The rest of the node's previous quota batch is void.
    pub voided: bool,
    /// Requests that the tightest limit has left, without those in quota batches.
    pub remaining: u64,
    /// The tightest limit after this grant; `None` if no limit applies.
    pub tightest: Option<LimitState>,
    /// The reason, if nothing was granted.
    pub denied: Option<Box<Refusal>>,
    /// Milliseconds until the window ends for which the batch is valid.
    pub window_ms: Option<u64>,
}

/// Backlog of a shard: its queued tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardBacklog {
    pub tasks: u32,
    pub documents: u64,
    /// Sum of the weights of the tenants that have queued tasks.
    pub weight: u64,
}

/// Backlog of the shards that a node owns. Shards without queued tasks are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeBacklog {
    pub shards: BTreeMap<GroupId, ShardBacklog>,
}
