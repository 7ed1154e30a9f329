//! Authentication and authorization: extractors that a handler names first, so that the credential is checked
//! before query, headers and body. [`Caller`] and [`Operator`] then read the Idempotency-Key, and refuse a query if the
//! operation describes no parameter.

use std::net::IpAddr;
use std::sync::Arc;

use actors::key_cache::{CachedKey, KeyLookupError, SlotGuard};
use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use protocol::addresses::Addresses;
use protocol::audit::secrets::{JWT_PREFIX, TOKEN_PREFIX};
use protocol::keys::{self, Scope, is_admin_key};
use protocol::limits::BillingContext;
use protocol::operators::{FIRST_KEY, OperatorKey, Right};
use protocol::people::Member;
use protocol::tenants::Status;
use protocol::{TenantId, peer};
use raft::boxed;

use crate::app::App;
use crate::context::{CallerIdentity, Context};
use crate::error::{Code, Problem};
use crate::headers::{self, Credential, X_TENANT_ID};
use crate::idempotency::{IdempotencyKey, IdempotencyScope, IdempotentWrite, OPERATOR};
use crate::json::BodyDigests;
use crate::operations::Guards;

mod attempts;
pub mod feed_token;
pub mod imported;
pub mod tokens;
pub mod users;

use attempts::Attempt;
use users::UserToken;

/// Scopes as parameters of [`Caller`].
pub const SCAN: u8 = Scope::Scan as u8;
pub const JOBS_READ: u8 = Scope::JobsRead as u8;
pub const JOBS_WRITE: u8 = Scope::JobsWrite as u8;
pub const KEYS_READ: u8 = Scope::KeysRead as u8;
pub const KEYS_WRITE: u8 = Scope::KeysWrite as u8;
pub const USAGE_READ: u8 = Scope::UsageRead as u8;
pub const AUDIT_READ: u8 = Scope::AuditRead as u8;
pub const DOCUMENTS_READ: u8 = Scope::DocumentsRead as u8;
pub const DOCUMENTS_WRITE: u8 = Scope::DocumentsWrite as u8;
/// No scope is needed.
pub const ANY: u8 = u8::MAX;

/// The holder of the credential of a request.
#[derive(Debug, Clone)]
pub enum Principal {
    ApiKey(Arc<CachedKey>),
    User(UserToken),
    Operator(Box<OperatorKey>),
}

impl Principal {
    /// The API key whose limits and usage count the requests. Only operators have none.
    pub fn metered_key(&self) -> Option<&Arc<CachedKey>> {
        match self {
            Self::ApiKey(key) => Some(key),
            Self::User(token) => Some(token.key()),
            Self::Operator(_) => None,
        }
    }

    /// The user, if the credential is an access token.
    pub fn user(&self) -> Option<&Member> {
        let Self::User(token) = self else { return None };
        Some(token.member())
    }

    /// Operators are limited by their rights instead.
    fn scopes(&self) -> keys::Scopes {
        match self {
            Self::ApiKey(key) => key.scopes,
            Self::User(token) => token.member().scopes,
            Self::Operator(_) => keys::Scopes::all(),
        }
    }

    /// The tenant that a credential names. It is not checked, and no other node is asked.
    pub fn claimed_tenant(app: &App, credential: &str) -> Option<TenantId> {
        if credential.starts_with(JWT_PREFIX) {
            return tokens::claimed_tenant(credential);
        }
        if credential.starts_with(feed_token::PREFIX) {
            return feed_token::Claims::open(app, credential).ok().map(|claims| claims.tenant);
        }
        let issuer = users::Token::open(app, credential).ok().map(|token| token.api_key);
        keys::ApiKey::parse(issuer.as_deref().unwrap_or(credential)).ok().map(|key| key.tenant())
    }

    /// The name in audits.
    pub fn name(&self) -> String {
        match self {
            Self::ApiKey(key) => key.key_prefix.clone(),
            Self::User(token) => format!("user:{}", token.member().id.name),
            Self::Operator(key) if key.id == FIRST_KEY => OPERATOR.to_owned(),
            Self::Operator(key) => format!("{OPERATOR}:{}", key.id.0),
        }
    }

    /// 403 if the list of the key or of its tenant excludes the address. Operators have no list.
    fn check_address(&self, address: Option<IpAddr>) -> Result<(), Problem> {
        let is_allowed = self.metered_key().is_none_or(|key| key.allows(address));
        if is_allowed { Ok(()) } else { Err(address_refused(address)) }
    }

    /// Authenticates a request under the limit on failures.
    async fn of_request(parts: &Parts, app: &App, guards: Guards) -> Result<Self, Problem> {
        let credential = &Credential::read(&parts.headers)?;
        let source = app.http_state.front_door.limiter.source(client_address(parts));
        let Some((context, source)) = parts.extensions.get::<Arc<Context>>().zip(source) else {
            return Self::of(app, credential, guards).await;
        };
        Attempt { app, context, source, credential }.run(guards).await
    }

    async fn of(app: &App, credential: &Credential, guards: Guards) -> Result<Self, Problem> {
        let text = credential.expose();
        // The rare kinds are boxed, because every request would otherwise have a larger future.
        Ok(if is_admin_key(text) {
            Self::Operator(Box::new(Box::pin(operator_key(app, credential, guards)).await?))
        } else if text.starts_with(TOKEN_PREFIX) {
            Self::User(Box::pin(UserToken::of_issued(app, text)).await?)
        } else if guards.admits_feed_token && text.starts_with(feed_token::PREFIX) {
            Box::pin(feed_token::principal(app, text)).await?
        } else if text.starts_with(JWT_PREFIX) {
            Self::User(UserToken::of_session(app, text).await?)
        } else {
            Self::ApiKey(authenticate(app, text).await?)
        })
    }

    /// Authenticates the caller, and checks the right of an operator key for the route. `tenant` gives the one that an
    /// operator acts for.
    #[boxed]
    async fn identify(
        parts: &Parts,
        app: &App,
        tenant: &(dyn Fn() -> TenantId + Sync),
    ) -> Result<Self, Problem> {
        let guards = Guards::of_request(parts)?;
        let principal = Self::of_request(parts, app, guards).await;
        let principal = principal.inspect_err(|problem| count_outage(parts, problem))?;
        let key = principal.metered_key();
        let tenant = key.map_or_else(tenant, |key| key.tenant.id);
        let key = key.and_then(|key| key.key.of_api_key());
        app.check_residence(tenant)?;
        record_caller(parts, CallerIdentity { tenant, actor: principal.name(), key });
        principal.check_address(client_address(parts))?;
        if matches!(&principal, Self::Operator(key) if !key.rights.has(guards.right)) {
            return Err(lacks(guards.right));
        }
        Ok(principal)
    }
}

impl FromRequestParts<App> for Principal {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        Self::identify(parts, app, &|| TenantId::CLUSTER).await
    }
}

/// The caller of a tenant route: an API key or a user with the scope `S`, or an operator who names the tenant.
#[derive(Debug)]
pub struct Caller<const S: u8> {
    pub tenant: TenantId,
    pub principal: Principal,
    pub idempotency_key: IdempotencyKey,
    pub(crate) context: Arc<Context>,
}

impl<const S: u8> Caller<S> {
    /// The same caller, for a handler that has checked something else in place of the scope `T`.
    #[must_use]
    pub fn standing_for<const T: u8>(self) -> Caller<T> {
        let Self { tenant, principal, idempotency_key, context } = self;
        Caller { tenant, principal, idempotency_key, context }
    }

    /// See [`Principal::metered_key`].
    pub fn key(&self) -> Option<&Arc<CachedKey>> {
        self.principal.metered_key()
    }

    /// See [`Principal::user`].
    pub fn user(&self) -> Option<&Member> {
        self.principal.user()
    }

    /// Who is billed for the request, and its concurrency slot, which is held until it is dropped.
    pub fn billing(&self, app: &App) -> (BillingContext, Option<SlotGuard>) {
        let Some(key) = self.key() else { return (BillingContext::default(), None) };
        let held = app.system.key_cache.acquire_slot(key);
        let slot = held.as_ref().map(SlotGuard::slot);
        (BillingContext { key: Some(key.key), slot }, held)
    }

    /// 413 for a request that is larger than the plan allows.
    pub fn check_size(&self, documents: usize, bytes: u64) -> Result<(), Problem> {
        let Some(key) = self.key() else { return Ok(()) };
        let limits = key.tenant.limits();
        for (most, got) in [(limits.max_documents, documents as u64), (limits.max_bytes, bytes)] {
            if let Some(most) = most.filter(|&most| got > most) {
                return Err(Problem::too_large(most, got));
            }
        }
        Ok(())
    }

    /// Refuses documents at once if they exceed a whole limit, or if the owner has reported that a limit is
    /// exhausted.
    pub fn check_exhausted(&self, app: &App, documents: usize) -> Result<(), Problem> {
        let dry = self.key().and_then(|key| {
            let never = peer::never_fits(key.limits(), documents as u64);
            never.or_else(|| app.system.key_cache.exhausted(key))
        });
        dry.map_or(Ok(()), |refusal| Err(crate::app::refused(refusal)))
    }

    /// The scopes that this caller may give to a new key.
    pub fn scopes(&self) -> keys::Scopes {
        self.principal.scopes()
    }

    /// The Idempotency-Key of the caller. That of an API key is scoped to the tenant, a user's to the user and an
    /// operator's to the cluster, because a repeated response may contain what only its first caller may read.
    pub fn idempotent_write(&self, body: BodyDigests) -> IdempotentWrite {
        let scope = match &self.principal {
            Principal::ApiKey(_) => IdempotencyScope::Tenant(self.tenant),
            Principal::User(token) => {
                IdempotencyScope::User(self.tenant, token.member().id.clone())
            }
            Principal::Operator(_) => IdempotencyScope::Operators(Some(self.tenant)),
        };
        IdempotentWrite::new(scope, &self.idempotency_key, body, &self.context)
    }
}

impl<const S: u8> FromRequestParts<App> for Caller<S> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let named = headers::tenant_id(&parts.headers);
        let tenant = || operators_tenant(named.clone());
        let principal =
            Principal::identify(parts, app, &|| tenant().unwrap_or(TenantId::CLUSTER)).await?;
        let guards = Guards::of_request(parts)?;
        admit::<S>(&principal, guards)?;
        let tenant = match principal.metered_key() {
            None => tenant()?,
            Some(_) if named.clone()?.is_some() => {
                return Err(headers::mistake(&X_TENANT_ID, "is for operators only"));
            }
            Some(key) => {
                crate::closed::check(Some(key), guards.features()).and(Ok(key.tenant.id))?
            }
        };
        guards.check_query(parts)?;
        let idempotency_key = IdempotencyKey::of_request(parts)?;
        Ok(Self { tenant, principal, idempotency_key, context: context_of(parts)? })
    }
}

/// An operator, on a route that tenants cannot use.
#[derive(Debug)]
pub struct Operator {
    pub idempotency_key: IdempotencyKey,
    context: Arc<Context>,
}

impl Operator {
    /// The operator's Idempotency-Key, scoped to the cluster.
    pub fn idempotent_write(&self, body: BodyDigests) -> IdempotentWrite {
        let scope = IdempotencyScope::Operators(None);
        IdempotentWrite::new(scope, &self.idempotency_key, body, &self.context)
    }
}

impl FromRequestParts<App> for Operator {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let Principal::Operator(_) = Principal::from_request_parts(parts, app).await? else {
            return Err(Problem::scope_missing("operator"));
        };
        Guards::of_request(parts)?.check_query(parts)?;
        Ok(Self {
            idempotency_key: IdempotencyKey::of_request(parts)?,
            context: context_of(parts)?,
        })
    }
}

/// The headers and the client's address, which a long request keeps to check its credential again.
#[derive(Debug)]
pub struct RequestHead {
    pub headers: HeaderMap,
    context: Arc<Context>,
    guards: Guards,
}

impl RequestHead {
    /// The caller of a long request with the rights that it has now.
    pub async fn caller<const S: u8>(
        &self,
        app: &App,
        tenant: TenantId,
    ) -> Result<Caller<S>, Problem> {
        let principal = self.principal(app).await?;
        admit::<S>(&principal, self.guards)?;
        let idempotency_key = IdempotencyKey::default();
        Ok(Caller { tenant, principal, idempotency_key, context: Arc::clone(&self.context) })
    }

    #[boxed]
    async fn principal(&self, app: &App) -> Result<Principal, Problem> {
        let principal = Principal::of(app, &Credential::read(&self.headers)?, self.guards).await?;
        principal.check_address(self.context.client().address)?;
        Ok(principal)
    }
}

impl FromRequestParts<App> for RequestHead {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, Problem> {
        let guards = Guards::of_request(parts)?;
        Ok(Self { headers: parts.headers.clone(), context: context_of(parts)?, guards })
    }
}

/// 403 if an `ip_allow` excludes the address of a client.
pub fn check_address(ip_allow: &Addresses, address: Option<IpAddr>) -> Result<(), Problem> {
    if ip_allow.allows(address) { Ok(()) } else { Err(address_refused(address)) }
}

fn address_refused(address: Option<IpAddr>) -> Problem {
    let shown = address.map_or_else(|| "an unknown address".to_owned(), |known| known.to_string());
    Problem::new(Code::AddressRefused).detail(format!("ip_allow does not include {shown}"))
}

/// The context layer around all routes sets it.
pub(crate) fn context_of(parts: &Parts) -> Result<Arc<Context>, Problem> {
    parts.extensions.get().cloned().ok_or_else(|| Code::Internal.into())
}

pub(crate) fn client_address(parts: &Parts) -> Option<IpAddr> {
    parts.extensions.get::<Arc<Context>>()?.client().address
}

/// Counts a request against the service level of the tenant in its API key, if no owner could check the key.
fn count_outage(parts: &Parts, problem: &Problem) {
    if problem.code().meaning().status.is_server_error()
        && let Ok(credential) = Credential::read(&parts.headers)
        && let Ok(key) = keys::ApiKey::parse(credential.expose())
        && let Some(context) = parts.extensions.get::<Arc<Context>>()
    {
        base::tallies::measures::request(key.tenant(), context.started.elapsed(), true);
    }
}

fn record_caller(parts: &Parts, caller: CallerIdentity) {
    if let Some(context) = parts.extensions.get::<Arc<Context>>() {
        context.set_caller(caller);
    }
}

async fn operator_key(
    app: &App,
    credential: &Credential,
    guards: Guards,
) -> Result<OperatorKey, Problem> {
    let digest = app.digest("operator", &[credential.expose().as_bytes()])?;
    let keys = &app.system.operators;
    if !guards.needs_majority
        && let Some(key) = keys.find_here(digest)
    {
        return Ok(key);
    }
    let found = keys.find(digest).await.map_err(|error| crate::app::unanswered(&error))?;
    found.ok_or_else(Problem::unauthenticated)
}

fn lacks(right: Right) -> Problem {
    let detail = format!("the operator key lacks the right {}", right.name());
    Problem::new(Code::ScopeMissing).detail(detail)
}

fn operators_tenant(named: Result<Option<&str>, Problem>) -> Result<TenantId, Problem> {
    let Some(text) = named? else {
        return Err(headers::mistake(&X_TENANT_ID, "an operator must name the tenant"));
    };
    TenantId::parse(text).map_err(|_| Problem::not_found())
}

async fn authenticate(app: &App, api_key: &str) -> Result<Arc<CachedKey>, Problem> {
    if imported::has_form(api_key) {
        return imported::authenticate(app, api_key).await;
    }
    app.system.key_cache.authenticate(api_key).await.map_err(not_accepted)
}

fn not_accepted(error: KeyLookupError) -> Problem {
    match error {
        KeyLookupError::Unknown => Problem::unauthenticated(),
        KeyLookupError::Unanswered(error) => crate::app::unanswered(&error),
    }
}

/// Authenticates the caller again after the owner has invalidated the cached key.
#[boxed]
pub async fn reauthenticate(app: &App, head: &RequestHead) -> Result<Arc<CachedKey>, Problem> {
    let principal = head.principal(app).await?;
    admit::<ANY>(&principal, head.guards)?;
    principal.metered_key().cloned().ok_or_else(Problem::unauthenticated)
}

/// Checks that the caller of a long request still has the scope `S`, or is still an operator.
pub async fn reauthorize<const S: u8>(app: &App, head: &RequestHead) -> Result<(), Problem> {
    admit::<S>(&head.principal(app).await?, head.guards)
}

/// Checks the status of the tenant before the scope.
fn admit<const S: u8>(caller: &Principal, guards: Guards) -> Result<(), Problem> {
    let is_refused = !guards.admits_suspended;
    match caller.metered_key().map_or(Status::Active, |key| key.status) {
        Status::Suspended if is_refused => return Err(Problem::new(Code::TenantSuspended)),
        Status::Expired if is_refused => return Err(Problem::new(Code::TrialExpired)),
        Status::Trial | Status::Active | Status::Suspended | Status::Expired => {}
    }
    let wanted = Scope::ALL.into_iter().find(|scope| *scope as u8 == S);
    match wanted.filter(|&scope| !caller.scopes().has(scope)) {
        Some(scope) => Err(Problem::lacks(scope)),
        None => Ok(()),
    }
}
