//! Idempotency-Keys of requests, and the writes that they make idempotent.

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use protocol::audit::RequestInfo;
use protocol::hash::Blake3;
use protocol::people::UserId;
use protocol::{Digest, TenantId};

use crate::context::Context;
use crate::error::Problem;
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
    pub(crate) fn new(
        scope: IdempotencyScope,
        key: &IdempotencyKey,
        body: BodyDigests,
        context: &Context,
    ) -> Self {
        let fingerprint = key.line().map(|line| {
            let mut hasher = Blake3::default();
            hasher.update(line);
            if let IdempotencyScope::Operators(Some(named)) = scope {
                hasher.update(named.0.to_be_bytes());
            }
            hasher.update(body.parsed.unwrap_or_default());
            hasher.finish()
        });
        let fingerprint = fingerprint.unwrap_or(Digest([0; 32]));
        let caller = context.caller();
        let actor = caller.map_or_else(|| OPERATOR.to_owned(), |caller| caller.actor.clone());
        let api_key = caller.and_then(|caller| caller.key);
        let request_info =
            context.request_info(actor, api_key, Digest(body.sha256), StatusCode::OK);
        Self { key: key.get().map(str::to_owned), scope, fingerprint, request_info }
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

/// The Idempotency-Key of a write, with the method, path and query that a repeated request must match.
#[derive(Debug, Clone, Default)]
pub struct IdempotencyKey(Option<(String, String)>);

impl IdempotencyKey {
    pub(crate) fn of_request(parts: &Parts) -> Result<Self, Problem> {
        if parts.method.is_safe() {
            return Ok(Self(None));
        }
        let key = headers::idempotency_key(&parts.headers)?;
        // Over HTTP/2 the URI also names the node.
        let target = parts.uri.path_and_query().map_or("", |it| it.as_str());
        Ok(Self(key.map(|key| (key, format!("{} {target}", parts.method)))))
    }

    /// The key, if one was sent.
    pub fn get(&self) -> Option<&str> {
        self.0.as_ref().map(|(key, _)| key.as_str())
    }

    /// Method, path and query of a request with a key.
    pub fn line(&self) -> Option<&str> {
        self.0.as_ref().map(|(_, line)| line.as_str())
    }
}

/// For an operation without a [`Caller`](crate::auth::Caller): refuses a malformed key.
impl<S: Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Self::of_request(parts)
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
