//! Writes through the owner of a group, each with the type of its reply, and their HTTP responses.

use axum::Json;
use axum::body::Bytes;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use protocol::audit::RequestInfo;
use protocol::documents::{Denial, NotProposed, Payload};
use protocol::keys::Scope;
use protocol::peer::{BlobProposal, ChangeRequest, LimitsView, OwnerRequest, OwnerResponse};
use protocol::records::Transaction;
use protocol::{Applied, Command, GroupId, NodeId, Outcome, Refusal, Reply, TenantId, nodes};
use raft::boxed;
use serde::Serialize;

use super::{App, RoutedResponse, refused, unanswered};
use crate::error::{self, Code, Problem};
use crate::idempotency::IdempotentWrite;
use crate::limit_headers;
use crate::quoted::Quoted;
use crate::served::{IDEMPOTENT_REPLAYED, NotInLog, Served};

impl App {
    /// Proposes a change to the owner of a tenant. Its log entry also has the Idempotency-Key, if there is one,
    /// and the audit record. `status` is the HTTP status of a success.
    #[boxed]
    pub async fn propose(
        &self,
        tenant: TenantId,
        command: Command,
        write: &IdempotentWrite,
        secret: Option<&str>,
        status: StatusCode,
    ) -> Result<Proposed, Problem> {
        let group = self.map()?.shard_of(tenant);
        self.propose_to(group, command, write, secret, write.audit_info(status)).await
    }

    /// Proposes a change to a shard, as [`Self::propose`] does for a tenant.
    #[boxed]
    pub async fn propose_to(
        &self,
        group: GroupId,
        command: Command,
        write: &IdempotentWrite,
        secret: Option<&str>,
        request_info: Option<Box<RequestInfo>>,
    ) -> Result<Proposed, Problem> {
        let idempotency = self.idempotency_record(write, secret)?;
        let claim = self.claim(write, idempotency.as_ref()).await?;
        let request =
            OwnerRequest::Propose { command: Box::new(command), idempotency, request_info };
        let proposed = self.request_group(group, request).await.and_then(Proposed::of);
        self.release_claim(claim, proposed.as_ref()).await;
        proposed
    }

    /// Proposes the submission of a job, with the blobs that travel in its log entry.
    #[boxed]
    pub async fn propose_job(
        &self,
        tenant: TenantId,
        command: Command,
        blobs: Vec<Bytes>,
        write: &IdempotentWrite,
    ) -> Result<Proposed, Problem> {
        if blobs.is_empty() {
            return self.propose(tenant, command, write, None, StatusCode::ACCEPTED).await;
        }
        let idempotency = self.idempotency_record(write, None)?;
        let claim = self.claim(write, idempotency.as_ref()).await?;
        let request_info = write.audit_info(StatusCode::ACCEPTED);
        let proposal = Box::new(BlobProposal { command, idempotency, request_info, blobs });
        let proposed = self
            .request(tenant, OwnerRequest::ProposeWithBlobs(proposal))
            .await
            .and_then(Proposed::of);
        self.release_claim(claim, proposed.as_ref()).await;
        proposed
    }

    /// Proposes a transaction without an Idempotency-Key and without an audit record.
    #[boxed]
    pub async fn propose_transaction(
        &self,
        tenant: TenantId,
        transaction: Transaction,
    ) -> Result<Proposed, Problem> {
        let group = self.map()?.shard_of(tenant);
        self.propose_without_key(group, Command::Transact(tenant, Box::new(transaction)), None)
            .await
    }

    /// Proposes a change to a shard without an Idempotency-Key. `request_info` becomes its audit record.
    #[boxed]
    pub async fn propose_without_key(
        &self,
        group: GroupId,
        command: Command,
        request_info: Option<Box<RequestInfo>>,
    ) -> Result<Proposed, Problem> {
        let request =
            OwnerRequest::Propose { command: Box::new(command), idempotency: None, request_info };
        Proposed::of(self.request_group(group, request).await?)
    }

    /// Makes the owner of every shard apply a command that does no harm twice.
    #[boxed]
    pub async fn propose_to_all_shards(&self, command: Command) -> Result<(), Problem> {
        let shards: Vec<_> = self.map()?.shards().map(|(shard, _)| shard).collect();
        let proposals =
            shards.into_iter().map(|shard| self.propose_without_key(shard, command.clone(), None));
        for proposed in futures::future::join_all(proposals).await {
            proposed?.written()?;
        }
        Ok(())
    }

    /// Asks the owner of a tenant to decide a change of documents and to propose it.
    #[boxed]
    pub async fn propose_change(
        &self,
        tenant: TenantId,
        request: Box<ChangeRequest>,
        write: &IdempotentWrite,
    ) -> Result<ProposedChange, Problem> {
        let claim = self.claim(write, request.idempotency.as_ref()).await?;
        let request = OwnerRequest::ChangeDocuments(tenant, request);
        let change = self.request(tenant, request).await.and_then(ProposedChange::of);
        self.release_claim(claim, change.as_ref().map(|change| &change.proposed)).await;
        change
    }

    /// Proposes a change of the cluster map. Its audit record belongs to the cluster's own audit.
    #[boxed]
    pub async fn propose_meta(
        &self,
        command: nodes::Command,
        write: &IdempotentWrite,
        secret: Option<&str>,
        status: StatusCode,
    ) -> Result<CommittedWrite, Problem> {
        let idempotency = self.idempotency_record(write, secret)?;
        let request_info = write.audit_info(status);
        let request =
            nodes::MetaProposal { command: Command::Node(command), idempotency, request_info };
        let applied = self.system.host.propose_meta(request).await;
        let applied = applied.map_err(|error| unanswered(&error.into()))?;
        let group = GroupId::META;
        let owner = self.system.host.group(group).and_then(|meta| meta.leader());
        let decision = Decision::Applied { applied: Box::new(applied), limits: None };
        Proposed { decision, group, owner }.written()
    }
}

/// The reply of an owner to a proposal.
#[derive(Debug)]
pub struct Proposed {
    decision: Decision,
    group: GroupId,
    owner: Option<NodeId>,
}

#[derive(Debug)]
enum Decision {
    /// The state machine has carried out or refused the command. A counted request has `limits`.
    Applied { applied: Box<Applied>, limits: Option<Box<LimitsView>> },
    /// The owner has refused the command without a log entry.
    Refused(Refusal),
}

impl Proposed {
    pub(crate) fn of(routed: RoutedResponse) -> Result<Self, Problem> {
        let RoutedResponse { response, group, owner, .. } = routed;
        let decision = if let OwnerResponse::Applied(applied) = response {
            Decision::Applied { applied, limits: None }
        } else if let OwnerResponse::Counted(applied, limits) = response {
            Decision::Applied { applied, limits: Some(limits) }
        } else if let OwnerResponse::Refused(refusal) = response {
            Decision::Refused(refusal)
        } else {
            return Err(Problem::new(Code::Internal));
        };
        Ok(Self { decision, group, owner })
    }

    /// The committed write, or the problem of a refusal.
    pub fn written(self) -> Result<CommittedWrite, Problem> {
        let Self { decision, group, owner } = self;
        let (applied, limits) = match decision {
            Decision::Applied { applied, limits } => (applied, limits),
            Decision::Refused(refusal) => return Err(refused(refusal).served(Served::by(owner))),
        };
        let Applied { index, outcome, replayed, audited } = *applied;
        let index_in_group = Some(format!("{group}:{index}"));
        let served = Served { index: index_in_group, ..Served::by(owner) };
        match outcome {
            Ok(reply) => Ok(CommittedWrite {
                reply,
                replayed,
                group,
                index,
                served,
                limits,
                audited,
                quoted: Quoted::default(),
            }),
            Err(refusal) => {
                let problem = refused(refusal).replayed(replayed.is_some());
                // The context layer writes the audit record of a refusal that has none in the log.
                Err(if audited { problem.served(served).in_log() } else { problem })
            }
        }
    }

    /// The reply or the refusal, for a caller that answers no HTTP request.
    pub fn outcome(self) -> Outcome {
        match self.decision {
            Decision::Applied { applied, .. } => applied.outcome,
            Decision::Refused(refusal) => Err(refusal),
        }
    }

    /// Whether a transaction was refused because a record has changed since it was read.
    pub fn is_changed(&self) -> bool {
        matches!(&self.decision, Decision::Applied { applied, .. }
            if applied.outcome == Err(Refusal::Changed))
    }

    /// Whether the proposal has stored nothing under its Idempotency-Key.
    pub(super) fn is_forgotten(&self) -> bool {
        match &self.decision {
            Decision::Applied { applied, .. } => {
                applied.outcome.as_ref().is_err_and(|refusal| !refusal.is_remembered())
            }
            Decision::Refused(_) => true,
        }
    }
}

/// The reply of an owner to a change of documents.
#[derive(Debug)]
pub struct ProposedChange {
    pub proposed: Proposed,
    /// The JSON of the result of the change. It is empty if the owner has sent none.
    pub result: Payload,
}

impl ProposedChange {
    fn of(routed: RoutedResponse) -> Result<Self, Problem> {
        if let OwnerResponse::DocumentsChanged(response, result) = routed.response {
            let proposed = Proposed::of(RoutedResponse { response: *response, ..routed })?;
            return Ok(Self { proposed, result });
        }
        let OwnerResponse::DocumentsUnchanged(reason) = routed.response else {
            return Ok(Self {
                proposed: Proposed::of(routed)?,
                result: Payload::Inline(Vec::new()),
            });
        };
        let problem = match reason {
            NotProposed::DiskFull => Problem::new(Code::DiskFull),
            NotProposed::Denied(Denial::Hidden) => {
                Problem::new(Code::Conflict).detail("the id of a document is taken")
            }
            NotProposed::Denied(denial) => denied(denial),
            NotProposed::Unfit(detail) => Problem::new(Code::Conflict).detail(detail),
            NotProposed::TooLarge { what, limit, got } => {
                Problem::too_large(limit, got).detail(format!("{what}: {got} is more than {limit}"))
            }
        };
        Err(problem.outcome(error::Outcome::NotApplied))
    }
}

/// The response to a request that the access of a document does not allow.
#[must_use]
pub fn denied(denial: Denial) -> Problem {
    match denial {
        Denial::Hidden => Problem::not_found(),
        Denial::Scope(Scope::JobsRead) => Problem::lacks(Scope::DocumentsRead),
        // This scope sets the rules of collections.
        Denial::Scope(Scope::KeysWrite) => Problem::new(Code::ScopeMissing).detail(
            "the rules of these collections let only an admin or an API key move the document",
        ),
        Denial::Scope(_) => Problem::lacks(Scope::DocumentsWrite),
        Denial::Role(role) | Denial::Collection(role) => {
            let place = if denial == Denial::Role(role) { "document" } else { "collection" };
            let role = api::documents::DocumentRole::from(role).name();
            Problem::new(Code::ScopeMissing)
                .detail(format!("the role {role} on the {place} is missing"))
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
    /// The documents that the response quotes. A kept response names them.
    pub quoted: Quoted,
    served: Served,
    /// The remaining limits after a counted request.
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
        if !self.quoted.is_empty() {
            response.extensions_mut().insert(self.quoted);
        }
        if !self.audited {
            response.extensions_mut().insert(NotInLog);
        }
        response
    }
}
