//! Idempotency-Keys of requests, and the writes that they make idempotent.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use protocol::audit::RequestInfo;
use protocol::hash::Blake3;
use protocol::people::UserId;
use protocol::{Digest, TenantId};

use crate::context::Context;
use crate::error::{Code, Problem};
use crate::headers;
use crate::json::BodyDigests;

/// Name of operators in an audit, and the scope of their Idempotency-Keys.
pub const OPERATOR: &str = "operator";

/// A write that is carried out only once if it has an Idempotency-Key.
#[derive(Debug, Clone)]
pub struct IdempotentWrite {
    pub key: Option<String>,
    pub(crate) scope: IdempotencyScope,
    /// Hash by which a repeated request is recognized; zeros without a key.
    pub(crate) fingerprint: Digest,
    /// The request as the audit records it.
    request_info: RequestInfo,
}

/// Scope of an Idempotency-Key: a tenant, one of its users, or all operators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdempotencyScope {
    Tenant(TenantId),
    User(TenantId, UserId),
    /// The tenant is set if the operator names it outside of the path; it is then a part of the request.
    Operators(Option<TenantId>),
}

impl IdempotentWrite {
    /// A repeated request is recognized by its method, path, query and parsed body.
    pub fn new(
        scope: IdempotencyScope,
        idempotency: &Idempotency,
        body: BodyDigests,
        request_info: RequestInfo,
    ) -> Self {
        let fingerprint = idempotency.line().map(|line| {
            let mut hasher = Blake3::default();
            hasher.update(line);
            if let IdempotencyScope::Operators(Some(named)) = scope {
                hasher.update(named.0.to_be_bytes());
            }
            hasher.update(body.parsed.unwrap_or_default());
            hasher.finish()
        });
        let fingerprint = fingerprint.unwrap_or(Digest([0; 32]));
        Self { key: idempotency.key().map(str::to_owned), scope, fingerprint, request_info }
    }

    /// A write that no request has asked for. Its key must be one that no client can send.
    pub fn of_system(tenant: TenantId, key: String, request_info: RequestInfo) -> Self {
        let scope = IdempotencyScope::Tenant(tenant);
        Self { key: Some(key), scope, fingerprint: Digest([0; 32]), request_info }
    }

    /// The request as the audit records it.
    pub fn request_info(&self) -> &RequestInfo {
        &self.request_info
    }

    /// The request as the audit records it, with this status of its response.
    pub fn audit_info(&self, success: StatusCode) -> Option<Box<RequestInfo>> {
        Some(Box::new(RequestInfo { status: success.as_u16(), ..self.request_info.clone() }))
    }

    pub(crate) fn scope(&self) -> String {
        match &self.scope {
            IdempotencyScope::User(tenant, user) => {
                format!("{tenant}/{}/{}", user.created_at.0, user.name)
            }
            IdempotencyScope::Tenant(tenant) => tenant.to_string(),
            IdempotencyScope::Operators(_) => OPERATOR.to_owned(),
        }
    }
}

/// The Idempotency-Key of a request, and the request line that a repeated request must match.
#[derive(Debug, Clone)]
pub struct Idempotency {
    /// The key, and method, path and query.
    key: Option<(String, String)>,
    context: Arc<Context>,
}

impl Idempotency {
    /// The key, if one was sent.
    pub fn key(&self) -> Option<&str> {
        self.key.as_ref().map(|(key, _)| key.as_str())
    }

    /// Method, path and query of a request with a key.
    pub fn line(&self) -> Option<&str> {
        self.key.as_ref().map(|(_, line)| line.as_str())
    }

    /// The request as the audit records it, before its result is known.
    pub(crate) fn request_info(&self, body: BodyDigests) -> RequestInfo {
        let caller = self.context.caller();
        let actor = caller.map_or_else(|| OPERATOR.to_owned(), |caller| caller.actor.clone());
        let key = caller.and_then(|caller| caller.key);
        self.context.request_info(actor, key, Digest(body.sha256), StatusCode::OK)
    }
}

impl<S: Sync> FromRequestParts<S> for Idempotency {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let key = headers::idempotency_key(&parts.headers)?;
        let key = key.map(|key| (key, format!("{} {}", parts.method, parts.uri)));
        // The context layer around all routes sets it.
        let context = parts.extensions.get::<Arc<Context>>().cloned();
        Ok(Self { key, context: context.ok_or_else(|| Problem::new(Code::Internal))? })
    }
}

/// For a write that cannot be made idempotent: refuses an Idempotency-Key instead of ignoring it.
#[derive(Debug, Clone, Copy)]
pub struct NoIdempotencyKey;

impl<S: Sync> FromRequestParts<S> for NoIdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        match headers::idempotency_key(&parts.headers)? {
            None => Ok(Self),
            Some(_) => {
                let detail = "is not part of this build on this route";
                Err(headers::mistake(&headers::IDEMPOTENCY_KEY, detail))
            }
        }
    }
}
