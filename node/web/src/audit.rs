//! Audit records with details that no command has: reads of audited documents, and failed sign-ins.
//!
//! A document is audited if it is restricted, or if its collection asks for it. Invariant: its content reaches a caller
//! only after the record of that is committed.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use protocol::audit::details::{Action, Detail};
use protocol::audit::{self, Call, CallWithResponse, RequestInfo};
use protocol::documents::{Document, Policy};
use protocol::id::DocumentId;
use protocol::records::RecordKey;
use protocol::versions::ProtocolRange;
use protocol::{Command, Digest, TenantId};
use raft::boxed;

use crate::app::App;
use crate::context::Context;
use crate::error::{Code, Problem, internal};
use crate::query::Consistency;

impl App {
    /// Whether reads of a document are recorded.
    #[boxed]
    pub async fn is_audited(
        &self,
        tenant: TenantId,
        document: &Document,
        consistency: Consistency,
    ) -> Result<bool, Problem> {
        let collection = document.collection.clone().filter(|_| !document.access.is_restricted);
        let Some(collection) = collection else { return Ok(document.access.is_restricted) };
        match self.record(tenant, Policy::record(collection), consistency).await {
            Ok((record, _)) => Ok(record.value::<Policy>().map_err(internal)?.audit_reads),
            Err(problem) if problem.code() == Code::NotFound => Ok(false),
            Err(problem) => Err(problem),
        }
    }

    /// Records that a request shows these documents.
    pub(crate) async fn record_reads(
        &self,
        tenant: TenantId,
        context: &Context,
        documents: BTreeSet<DocumentId>,
    ) -> Result<(), Problem> {
        if documents.is_empty() || self.check_protocol(ProtocolRange::AUDITED_ACCESS).is_err() {
            return Ok(());
        }
        let read = |id| Detail::of(Action::Read, format!("document:{id}"));
        let call = context.call(StatusCode::OK, "ok", documents.into_iter().map(read).collect());
        let command = Command::Audit(tenant, audit::Command::AppendWithResponse(vec![call]));
        let group = self.map()?.shard_of(tenant);
        self.propose_without_key(group, command, None).await?.written().map(drop)
    }

    /// Records a wrong password in the audit of its user's tenant. It does not wait, so the time of the response does
    /// not tell whether the user exists.
    pub fn record_failed_sign_in(&self, tenant: TenantId, context: &Context, user: &RecordKey) {
        if let Some(auditor) = &self.http_state.auditor
            && self.check_protocol(ProtocolRange::AUDITED_ACCESS).is_ok()
        {
            let details = vec![Detail::of(Action::SignInFailed, format!("user:{user}"))];
            let refusal = Code::Unauthenticated.meaning();
            auditor.enqueue(tenant, context.call(refusal.status, refusal.name, details));
        }
    }
}

impl Context {
    /// The record of this request, before its response exists.
    fn call(&self, status: StatusCode, code: &str, details: Vec<Detail>) -> CallWithResponse {
        let request_info = RequestInfo { details, ..self.caller_info(status) };
        let call = Call { request_info, code: code.to_owned(), replayed: false, count: 1 };
        CallWithResponse { call, response: Digest([0; 32]) }
    }
}
