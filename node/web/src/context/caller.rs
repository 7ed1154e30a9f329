//! The caller of a request, and the resources that count against its tenant.

use std::time::Duration;

use axum::body::HttpBody as _;
use axum::http::StatusCode;
use axum::response::Response;
use protocol::audit::RequestInfo;
use protocol::billing::{Resources, Tally};
use protocol::{Digest, KeyId, TenantId};

use super::{Context, UNKNOWN};

impl Context {
    /// The request as the audit records it, with the caller and the body as far as they are known.
    pub(crate) fn caller_info(&self, status: StatusCode) -> RequestInfo {
        let known = self.caller();
        let actor = known.map_or_else(|| UNKNOWN.to_owned(), |known| known.actor.clone());
        let body = self.body.get().copied().unwrap_or_else(|| Digest::of(b""));
        self.request_info(actor, known.and_then(|known| known.key), body, status)
    }
}

/// The caller, as far as the credential check has identified it.
#[derive(Debug, Clone)]
pub struct CallerIdentity {
    /// The tenant that the call is for.
    pub tenant: TenantId,
    /// The masked key, or `operator`.
    pub actor: String,
    /// The key, if it is a tenant's.
    pub key: Option<KeyId>,
}

impl CallerIdentity {
    /// Counts the time of the handler and the bodies. A body of unknown length counts nothing.
    pub(super) fn spend(&self, busy: Duration, request_bytes: u64, response: &Response) {
        // A refused body was not read, whatever length it has announced.
        let request_bytes = if response.status().is_success() { request_bytes } else { 0 };
        let response_bytes = response.body().size_hint().lower();
        let cpu_us = busy.as_micros() as u64;
        let resources = Resources { cpu_us, request_bytes, response_bytes };
        base::tallies::add((self.tenant, self.key), Tally { resources, ..Tally::default() });
    }
}
