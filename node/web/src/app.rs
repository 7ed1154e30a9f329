//! State and helpers for all handlers: the transport of requests to owners, and the problems for their refusals.

use std::borrow::Borrow;
use std::sync::Arc;
use std::time::Duration;

use actors::key_cache::SLOT_WAIT_MS;
use actors::remote::ClusterTransport;
use actors::{OwnerError, StaleRead, System};
use axum::extract::FromRef;
use axum::http::Extensions;
use backup::Backups;
use base::metrics::metrics;
use base::pepper::Pepper;
use protocol::limits::Policy;
use protocol::nodes::ClusterMap;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::prices::CENT_MICROS;
use protocol::{Digest, GroupId, NodeId, Refusal, TenantId};
use raft::boxed;

use crate::conditions;
use crate::context::HttpState;
use crate::error::{Code, Limited, Problem};
use crate::event_stream::Streams;
use crate::query::{Consistency, CursorKey};
use crate::restart::RestartSignal;
use crate::served::Served;

mod claims;
mod residence;
mod writes;

pub use writes::{CommittedWrite, Proposed, ProposedChange, denied};

/// The state of all routes. Clones share it, because each request makes several.
#[derive(Clone)]
pub struct App {
    /// Behind `dyn`, because the compiler takes seconds to prove that the parts are `Send`, in every crate again.
    parts: Arc<dyn Borrow<Parts> + Send + Sync>,
}

impl axum::extract::FromRequestParts<Self> for App {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(
        _: &mut axum::http::request::Parts,
        app: &Self,
    ) -> Result<Self, Self::Rejection> {
        Ok(app.clone())
    }
}

/// The parts of the node that handlers use.
#[derive(Debug)]
pub struct Parts {
    pub system: System,
    pub backups: Backups,
    pub http_state: HttpState,
    pub transport: ClusterTransport,
    pub restart: RestartSignal,
    pub streams: Streams,
    /// The state of features, by type. It is here and not with their routes, because schedules and other features
    /// call a feature too.
    pub features: Extensions,
}

impl From<Parts> for App {
    fn from(parts: Parts) -> Self {
        Self { parts: Arc::new(parts) }
    }
}

impl std::ops::Deref for App {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        (*self.parts).borrow()
    }
}

impl std::fmt::Debug for App {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        (**self).fmt(f)
    }
}

impl FromRef<App> for HttpState {
    fn from_ref(app: &App) -> Self {
        app.http_state.clone()
    }
}

/// A response of an owner as it is sent between nodes, and where it came from. Handlers get a typed reply instead.
#[derive(Debug)]
pub(crate) struct RoutedResponse {
    pub(crate) response: OwnerResponse,
    pub(crate) group: GroupId,
    pub(crate) owner: Option<NodeId>,
    /// Staleness of the response, if the caller accepts stale reads.
    pub(crate) staleness: Option<Duration>,
}

impl RoutedResponse {
    /// The headers that say which node answered a read.
    pub(crate) fn served(&self) -> Served {
        Served { staleness: self.staleness, ..Served::by(self.owner) }
    }
}

impl App {
    /// The state of a feature that the binary has put into [`Parts::features`].
    pub fn feature<T: Send + Sync + 'static>(&self) -> Result<&T, Problem> {
        let state = self.features.get::<Arc<T>>();
        state.map(Arc::as_ref).ok_or_else(|| Problem::new(Code::Internal))
    }

    /// The cluster map on this node.
    pub fn map(&self) -> Result<Arc<ClusterMap>, Problem> {
        let map = self.system.host.map().borrow().clone();
        map.ok_or_else(|| Problem::new(Code::NotReady).detail("the cluster map is not known yet"))
    }

    /// 503 while the cluster still uses an older protocol version than this one. It is for needs that depend on the
    /// body or on stored data; a whole operation uses [`Guards::since`](crate::operations::Guards::since).
    pub fn check_protocol(&self, version: u16) -> Result<(), Problem> {
        crate::versions::check(Some(self.map()?.protocol_version), version)
    }

    /// Sends a request to the owner of a tenant's shard.
    pub(crate) async fn request(
        &self,
        tenant: TenantId,
        request: OwnerRequest,
    ) -> Result<RoutedResponse, Problem> {
        let group = self.map()?.shard_of(tenant);
        self.request_group(group, request).await
    }

    /// Sends a request to the owner of a group.
    #[boxed]
    pub(crate) async fn request_group(
        &self,
        group: GroupId,
        request: OwnerRequest,
    ) -> Result<RoutedResponse, Problem> {
        let routed = self.system.router.request(group, request).await;
        let owner = routed.owner;
        match routed.result {
            Ok(response) => Ok(RoutedResponse { response, group, owner, staleness: None }),
            Err(error) => Err(unanswered(&error)),
        }
    }

    /// Reads data of a tenant from the owner, or from the replica on this node if the caller accepts stale reads.
    #[boxed]
    pub(crate) async fn read(
        &self,
        tenant: TenantId,
        request: OwnerRequest,
        consistency: Consistency,
    ) -> Result<RoutedResponse, Problem> {
        let group = self.map()?.shard_of(tenant);
        let _turn = crate::memory::turn_of(tenant, &request).await?;
        self.read_group(group, request, consistency).await
    }

    /// Reads data of a group, as [`Self::read`] does for a tenant.
    #[boxed]
    pub(crate) async fn read_group(
        &self,
        group: GroupId,
        request: OwnerRequest,
        consistency: Consistency,
    ) -> Result<RoutedResponse, Problem> {
        if consistency == Consistency::Linearizable {
            return self.request_group(group, request).await;
        }
        if let Some(StaleRead { response, age, leader }) =
            self.system.router.stale_read(group, &request)
        {
            return Ok(RoutedResponse { response, group, owner: leader, staleness: Some(age) });
        }
        // This node has no replica, so the owner is asked.
        let result = self.request_group(group, request).await?;
        Ok(RoutedResponse { staleness: Some(Duration::ZERO), ..result })
    }

    /// Waits until this node has all changes of the cluster map that were acknowledged before this call.
    #[boxed]
    pub async fn sync_map(&self) -> Result<(), Problem> {
        let synced = self.system.host.sync_map().await;
        synced.map_err(|error| unanswered(&error.into()))
    }

    /// Keyed SHA-256 with a purpose, over parts whose boundaries count.
    pub fn digest(&self, purpose: &str, parts: &[&[u8]]) -> Result<Digest, Problem> {
        Ok(self.pepper()?.digest(purpose, parts))
    }

    /// The secret of the cluster, from which all keys of digests and ciphers are derived.
    pub fn pepper(&self) -> Result<Pepper, Problem> {
        Ok(Pepper::new(&self.map()?.secrets.pepper))
    }

    /// The key that signs cursors.
    pub fn cursors(&self) -> Result<CursorKey, Problem> {
        Ok(CursorKey::new(self.digest("cursor", &[])?.0))
    }
}

/// The problem for a request that no owner answered.
#[track_caller]
pub fn unanswered(error: &OwnerError) -> Problem {
    use crate::error::Outcome;
    let problem = match error {
        OwnerError::NotOwner { .. } | OwnerError::NoLeader { .. } => Problem::new(Code::NoLeader),
        OwnerError::NoQuorum { .. } => Problem::new(Code::NoQuorum),
        OwnerError::Overloaded { .. } => Problem::new(Code::Overloaded),
        OwnerError::TooLarge => Problem::new(Code::TooLarge),
        OwnerError::Unknown { .. } | OwnerError::Deadline => Problem::new(Code::Deadline),
        OwnerError::Internal { .. } => Problem::new(Code::Internal),
        OwnerError::ContentLost { document } => Problem::content_lost(*document),
        OwnerError::ShareUsed { pool, share } => Problem::share_used(pool, *share),
    };
    let outcome = if error.is_not_applied() { Outcome::NotApplied } else { Outcome::Unknown };
    problem.detail(error.to_string()).outcome(outcome)
}

/// The problem for a refusal.
pub fn refused(refusal: Refusal) -> Problem {
    let detail = refusal.to_string();
    match refusal {
        Refusal::NotFound | Refusal::NoTenant => Problem::not_found(),
        Refusal::Exists
        | Refusal::TaskDone
        | Refusal::StaleAttempt { .. }
        | Refusal::JobEnded(_)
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
        | Refusal::Initialised => Problem::new(Code::Conflict).detail(detail),
        Refusal::StaleOwner { .. } => Problem::new(Code::NoLeader),
        Refusal::ScopeMissing(scope) => Problem::scope_missing(scope.name()),
        Refusal::ScopesExceeded => Problem::new(Code::ScopeMissing).detail(detail),
        Refusal::TenantSuspended => Problem::new(Code::TenantSuspended),
        Refusal::TrialExpired => Problem::new(Code::TrialExpired),
        Refusal::IdempotencyMismatch => Problem::new(Code::IdempotencyMismatch),
        Refusal::VersionMismatch { now, .. } => {
            Problem::new(Code::PreconditionFailed).detail(conditions::differs(now))
        }
        Refusal::BadToken => Problem::new(Code::Conflict).detail(detail),
        Refusal::TooMany { limit, got, .. } => Problem::too_large(limit, got).detail(detail),
        // Waiting does not help: the request is larger than the whole limit.
        Refusal::Quota { policy, limit, requested, .. } if requested > limit => {
            beyond_plan(policy, limit, requested)
        }
        Refusal::Budget { limit, requested, .. } if requested > limit => {
            beyond_plan(Policy::Budget, limit / CENT_MICROS, requested.div_ceil(CENT_MICROS))
        }
        Refusal::Concurrency { limit: 0, .. } => beyond_plan(Policy::Concurrency, 0, 1),
        Refusal::BacklogFull { limit: 0, .. } => Problem::beyond_plan("max_backlog", 0, 1),
        Refusal::StoredBytes { limit, used, requested } => {
            beyond_plan(Policy::StoredBytes, limit, used.saturating_add(requested)).detail(detail)
        }
        Refusal::Quota { policy, limit, used, retry_after_ms, .. } => {
            let left = limit.saturating_sub(used);
            over_limit(Code::QuotaExceeded, policy, limit, left, retry_after_ms)
        }
        Refusal::Meter { meter, limit, used, requested, retry_after_ms } => {
            metrics().rate_limit_hits.with_label_values(&[meter.name()]).inc();
            if used < limit && requested > limit {
                return Problem::beyond_plan(meter.name(), limit, requested);
            }
            limited(
                Code::QuotaExceeded,
                meter.name(),
                limit,
                limit.saturating_sub(used),
                retry_after_ms,
            )
        }
        Refusal::Rate { policy, limit, remaining, retry_after_ms } => {
            over_limit(Code::RateLimited, policy, limit, remaining, retry_after_ms)
        }
        Refusal::Concurrency { limit, running } => {
            let left = limit.saturating_sub(running);
            over_limit(Code::ConcurrencyExceeded, Policy::Concurrency, limit, left, SLOT_WAIT_MS)
        }
        Refusal::Budget { limit, used, retry_after_ms, .. } => {
            let left = limit.saturating_sub(used) / CENT_MICROS;
            let cents = limit / CENT_MICROS;
            over_limit(Code::PlanLimit, Policy::Budget, cents, left, retry_after_ms)
        }
        Refusal::StaleQuotaRequest => Problem::new(Code::Conflict).detail(detail),
        Refusal::BacklogFull { waiting, limit } => {
            const POLICY: &str = "max_backlog";
            metrics().rate_limit_hits.with_label_values(&[POLICY]).inc();
            let remaining = limit.saturating_sub(waiting);
            limited(Code::QueueFull, POLICY, limit, remaining, 5_000)
        }
    }
}

/// The problem for a request that is larger than a whole limit of the plan.
fn beyond_plan(policy: Policy, limit: u64, wanted: u64) -> Problem {
    metrics().key_cache.denied(policy);
    metrics().rate_limit_hits.with_label_values(&[policy.name()]).inc();
    Problem::beyond_plan(policy.name(), limit, wanted)
}

/// The problem for a request that exceeds what is left of a limit.
fn over_limit(
    code: Code,
    policy: Policy,
    limit: u64,
    remaining: u64,
    retry_after_ms: u64,
) -> Problem {
    metrics().key_cache.denied(policy);
    metrics().rate_limit_hits.with_label_values(&[policy.name()]).inc();
    limited(code, policy.name(), limit, remaining, retry_after_ms)
}

fn limited(code: Code, policy: &str, limit: u64, remaining: u64, retry_after_ms: u64) -> Problem {
    let reset_s = retry_after_ms.div_ceil(1000);
    let policy = policy.to_owned();
    Problem::limited(code, Limited { policy, limit, remaining, reset_s, retry_after_ms })
}

#[cfg(test)]
mod tests;
