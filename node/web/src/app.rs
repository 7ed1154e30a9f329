//! State and helpers for all handlers: requests to owners, and the conversion of their responses to HTTP.

use std::sync::Arc;
use std::time::Duration;

use actors::key_cache::SLOT_WAIT_MS;
use actors::metrics::metrics;
use actors::pepper::Pepper;
use actors::remote::ClusterTransport;
use actors::{OwnerError, StaleRead, System};
use axum::Json;
use axum::extract::FromRef;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Extensions, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use protocol::audit::RequestInfo;
use protocol::limits::Policy;
use protocol::nodes::{self, ClusterMap};
use protocol::peer::{LimitsView, OwnerRequest, OwnerResponse};
use protocol::{Applied, Digest, GroupId, NodeId, Refusal, Reply, TenantId};
use serde::Serialize;

use crate::context::HttpState;
use crate::error::{Code, Limited, Problem};
use crate::event_stream::Streams;
use crate::idempotency::IdempotentWrite;
use crate::query::{Consistency, CursorKey};
use crate::restart::RestartSignal;
use crate::served::{IDEMPOTENT_REPLAYED, NotInLog, Served};
use crate::{conditions, limit_headers};

mod claims;

/// Millionths of a dollar in a cent.
const CENT_MICROS: u64 = 10_000;

/// The state of all routes. Clones share it, because each request makes several.
#[derive(Clone, Debug)]
pub struct App {
    parts: Arc<Parts>,
}

/// The parts of the node that handlers use.
#[derive(Debug)]
pub struct Parts {
    pub system: System,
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
        &self.parts
    }
}

impl FromRef<App> for HttpState {
    fn from_ref(app: &App) -> Self {
        app.http_state.clone()
    }
}

/// A response of an owner, and where it came from.
#[derive(Debug)]
pub struct RoutedResponse {
    pub response: OwnerResponse,
    pub group: GroupId,
    pub owner: Option<NodeId>,
    /// Staleness of the response, if the caller accepts stale reads.
    pub staleness: Option<Duration>,
}

impl RoutedResponse {
    /// The headers that say which node answered a read.
    pub fn served(&self) -> Served {
        Served { staleness: self.staleness, ..Served::by(self.owner) }
    }

    /// The response of the owner, or the problem of a refusal.
    pub fn known(self) -> Result<OwnerResponse, Problem> {
        let served = self.served();
        if let OwnerResponse::Refused(refusal) = self.response {
            return Err(refused(refusal).served(served));
        }
        Ok(self.response)
    }

    /// A 200 with a body made from the response, or the problem of a refusal.
    pub fn render<T: Serialize>(
        self,
        body: impl FnOnce(OwnerResponse, GroupId) -> Option<T>,
    ) -> Result<Response, Problem> {
        let served = self.served();
        let group = self.group;
        let body = body(self.known()?, group).ok_or_else(|| Problem::new(Code::Internal))?;
        let mut response = Json(body).into_response();
        response.extensions_mut().insert(served);
        Ok(response)
    }

    /// The committed write, or the problem of a refusal.
    pub fn written(self) -> Result<CommittedWrite, Problem> {
        let Self { response, group, owner, .. } = self;
        let (applied, limits) = if let OwnerResponse::Applied(applied) = response {
            (applied, None)
        } else if let OwnerResponse::Counted(applied, limits) = response {
            (applied, Some(limits))
        } else if let OwnerResponse::Refused(refusal) = response {
            return Err(refused(refusal).served(Served::by(owner)));
        } else {
            return Err(Problem::new(Code::Internal));
        };
        let Applied { index, outcome, replayed, audited } = *applied;
        let index_in_group = Some(format!("{group}:{index}"));
        let served = Served { index: index_in_group, ..Served::by(owner) };
        match outcome {
            Ok(reply) => {
                Ok(CommittedWrite { reply, replayed, group, index, served, limits, audited })
            }
            Err(refusal) => {
                let problem = refused(refusal).replayed(replayed.is_some());
                // The context layer writes the audit record of a refusal that has none in the log.
                Err(if audited { problem.served(served).in_log() } else { problem })
            }
        }
    }
}

/// A committed write, of this request or of an earlier one with the same Idempotency-Key.
#[derive(Debug)]
pub struct CommittedWrite {
    pub reply: Reply,
    /// Set for a repeated request, with the encrypted secret of the first response, if it had one.
    pub replayed: Option<Option<Vec<u8>>>,
    pub group: GroupId,
    /// Index of the log entry of the write.
    pub index: u64,
    served: Served,
    /// What remains of the limits after a counted request.
    limits: Option<Box<LimitsView>>,
    audited: bool,
}

impl CommittedWrite {
    /// The HTTP response to the write, with a body that becomes JSON.
    pub fn respond<T: Serialize>(self, status: StatusCode, body: &T) -> Response {
        self.complete((status, Json(body)).into_response())
    }

    /// The HTTP response to the write, with a body that is already JSON.
    pub fn respond_written(self, status: StatusCode, json: Vec<u8>) -> Response {
        let media = [(CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        self.complete((status, media, json).into_response())
    }

    /// Adds the headers of the write to a response.
    pub fn complete(self, mut response: Response) -> Response {
        if self.replayed.is_some() {
            response.headers_mut().insert(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"));
        }
        if let Some(left) = &self.limits {
            limit_headers::announce(response.headers_mut(), left, self.replayed.is_some());
        }
        response.extensions_mut().insert(self.served);
        if !self.audited {
            response.extensions_mut().insert(NotInLog);
        }
        response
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

    /// 503 while the cluster still uses an older protocol version than this one.
    pub fn check_protocol(&self, version: u16) -> Result<(), Problem> {
        let active = self.map()?.protocol_version;
        if active >= version {
            return Ok(());
        }
        let detail = format!(
            "protocol version {version} is needed, {active} is active: an upgrade is in progress"
        );
        Err(Problem::new(Code::NotReady).detail(detail).outcome(crate::error::Outcome::NotApplied))
    }

    /// Sends a request to the owner of a tenant's shard.
    pub async fn request(
        &self,
        tenant: TenantId,
        request: OwnerRequest,
    ) -> Result<RoutedResponse, Problem> {
        let group = self.map()?.shard_of(tenant);
        self.request_group(group, request).await
    }

    /// Sends a request to the owner of a group.
    pub async fn request_group(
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
    pub async fn read(
        &self,
        tenant: TenantId,
        request: OwnerRequest,
        consistency: Consistency,
    ) -> Result<RoutedResponse, Problem> {
        let group = self.map()?.shard_of(tenant);
        let _turn = Box::pin(crate::memory::turn_of(tenant, &request)).await?;
        self.read_group(group, request, consistency).await
    }

    /// Reads data of a group, as [`Self::read`] does for a tenant.
    pub async fn read_group(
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

    /// Proposes a change to the owner of a tenant. Its log entry also has the Idempotency-Key, if there is one,
    /// and the audit record. `status` is the HTTP status of a success.
    pub async fn propose(
        &self,
        tenant: TenantId,
        command: protocol::Command,
        write: &IdempotentWrite,
        secret: Option<&str>,
        status: StatusCode,
    ) -> Result<RoutedResponse, Problem> {
        let group = self.map()?.shard_of(tenant);
        self.propose_to(group, command, write, secret, write.audit_info(status)).await
    }

    /// Proposes a change to a shard, as [`Self::propose`] does for a tenant.
    pub async fn propose_to(
        &self,
        group: GroupId,
        command: protocol::Command,
        write: &IdempotentWrite,
        secret: Option<&str>,
        request_info: Option<Box<RequestInfo>>,
    ) -> Result<RoutedResponse, Problem> {
        let idempotency = self.idempotency_record(write, secret)?;
        let claim = self.claim(write, idempotency.as_ref()).await?;
        let request =
            OwnerRequest::Propose { command: Box::new(command), idempotency, request_info };
        let response = self.request_group(group, request).await;
        self.release_claim(claim, &response).await;
        response
    }

    /// Proposes a change of the cluster map. Its audit record belongs to the cluster's own audit.
    pub async fn propose_meta(
        &self,
        command: nodes::Command,
        write: &IdempotentWrite,
        secret: Option<&str>,
        status: StatusCode,
    ) -> Result<CommittedWrite, Problem> {
        let idempotency = self.idempotency_record(write, secret)?;
        let request_info = write.audit_info(status);
        let request = nodes::MetaProposal {
            command: protocol::Command::Node(command),
            idempotency,
            request_info,
        };
        let applied = self.system.host.propose_meta(request).await;
        let applied = applied.map_err(|error| unanswered(&error.into()))?;
        let group = GroupId::META;
        let owner = self.system.host.group(group).and_then(|meta| meta.leader());
        let response = OwnerResponse::Applied(Box::new(applied));
        RoutedResponse { response, group, owner, staleness: None }.written()
    }

    /// Waits until this node has all changes of the cluster map that were acknowledged before this call.
    pub async fn sync_map(&self) -> Result<(), Problem> {
        let synced = self.system.host.sync_map().await;
        synced.map_err(|error| unanswered(&error.into()))
    }

    /// Keyed SHA-256 with a purpose, over parts whose boundaries count.
    pub fn digest(&self, purpose: &str, parts: &[&[u8]]) -> Result<Digest, Problem> {
        Ok(Pepper::new(&self.map()?.secrets.pepper).digest(purpose, parts))
    }

    /// The key that signs cursors.
    pub fn cursors(&self) -> Result<CursorKey, Problem> {
        Ok(CursorKey::new(self.digest("cursor", &[])?.0))
    }
}

/// The problem for a request that no owner answered.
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
