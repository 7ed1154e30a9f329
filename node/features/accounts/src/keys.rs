//! `/v1/keys` and `/v1/me`, in the current form and in that of the published client.

use api::List;
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::addresses::Addresses;
use protocol::keys::{
    ApiKey, Command, Key, KeyBudget, KeyOverrides, NewKey, RANDOM_BYTES, Scope, Scopes,
};
use protocol::people::{KeyMaker, Member, User};
use protocol::plans::LIMITS;
use protocol::records::RecordId;
use protocol::{KeyId, Name, Refusal, Reply, TenantId, Time};
use web::app::App;
use web::auth::{ANY, Caller, KEYS_READ, KEYS_WRITE};
use web::error::{Code, HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::fields::{future, ip_allow};
use web::json::{BodyDigests, Empty, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Order, Page, Parameters, Query, Read, Segments};
use web::reads::{self, Fetched};

use crate::bodies::one_override;
use crate::{limits, tenants};

mod budgets;
mod imports;
pub(crate) mod makers;
mod published;
pub(crate) mod rotations;

const LIST: &str = "/v1/keys";
/// Longest time for which a replaced key works beside its successor: a day.
const OVERLAP_S_MAX: u64 = 86_400;

pub(crate) fn operations() -> Operations {
    published_routes()
        .with(handler!(me), Guards::READ.while_suspended())
        .with(handler!(create), Guards::WRITE)
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(rotate), Guards::WRITE)
        .merge(budgets::operations())
        .merge(imports::operations())
}

/// The routes that the published client calls.
pub fn published_routes() -> Operations {
    Operations::new()
        .with(handler!(create_named), Guards::WRITE)
        .with(handler!(published::list_bare), Guards::READ.while_suspended())
        .with(handler!(published::usage), Guards::READ.while_suspended())
        .with(handler!(revoke), Guards::WRITE.while_suspended())
}

/// Body of `POST /v1/keys`.
#[derive(Debug)]
struct Create {
    name: Name,
    scopes: Option<Scopes>,
    overrides: KeyOverrides,
    expires_at: Option<Time>,
    /// Without a list, the key inherits that of the caller.
    ip_allow: Option<Addresses>,
}

request_schemas!(Create = "CreateKey");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let name = object.required("name", |name| name.parsed(Name::parse));
        let words = Scope::ALL.map(|scope| (scope.name(), scope));
        let scopes = object.optional("scopes", |scopes| {
            let scopes = scopes.about("Rights of the key; without them it has those of the caller");
            scopes.list(1..=Scope::ALL.len(), |scope| scope.one_of(&words))
        });
        let expires_at = object.optional("expires_at", |at| at.parsed(future));
        let ip_allow = object.optional("ip_allow", ip_allow);
        let overrides = object
            .optional("overrides", |over| over.named("KeyLimitOverrides").object(key_overrides));
        let scopes = scopes.map(|scopes| scopes.into_iter().collect());
        let overrides = overrides.unwrap_or_default();
        Some(Self { name: name?, scopes, overrides, expires_at, ip_allow })
    }
}

fn key_overrides(object: &mut Object<'_, '_>) -> Option<KeyOverrides> {
    let mut limit = |name: &str| one_override(object, name);
    let overrides = KeyOverrides {
        rate: limit("key_rate"),
        burst: limit("key_burst"),
        per_minute: limit("per_minute"),
        per_day: limit("per_day"),
        budget: limit("budget").over(None).map(|cents| KeyBudget { cents, wallet: KeyId(0) }),
    };
    for limit in LIMITS.iter().filter(|limit| !limit.is_of_key) {
        object.unsupported(limit.name, "is a limit of the tenant, not of one key");
    }
    Some(overrides)
}

/// Body of `POST /v1/keys/{id}/rotate`.
#[derive(Debug)]
struct Rotate {
    overlap_s: u64,
}

request_schemas!(Rotate = "RotateKey");

impl FromShape for Rotate {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let overlap_s = object.optional("overlap_s", |s| {
            s.about("Seconds for which the old key still works").integer(0..=OVERLAP_S_MAX)
        });
        Some(Self { overlap_s: overlap_s.unwrap_or(0) })
    }
}

/// Query of `POST /v1/keys/create`.
#[derive(Debug)]
struct Named(Name);

impl FromQuery for Named {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        parameters.required("name", Name::parse).map(Self)
    }
}

/// Tenant, key and remaining limits of the caller
#[utoipa::path(get, path = "/v1/me", tag = "keys",
    operation_id = "me_get",
    params(Query<Read<()>>),
    responses((status = 200, description = "Tenant, key and limits", body = api::tenants::Me)))]
async fn me(
    app: App,
    caller: Caller<ANY>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let tenant = caller.tenant;
    let Some(key) = caller.key() else {
        return Err(Problem::malformed("an operator is not a tenant's key; use /v1/tenants"));
    };
    let fetched = app.fetch_with(reads::limits(tenant, Some(key.key)), consistency).await?;
    let user = match caller.user() {
        Some(member) => Some(my_user(&app, tenant, member, consistency).await?),
        None => None,
    };
    Ok(fetched.render(|view, group| api::tenants::Me {
        currency: app.system.router.terms().currency,
        scopes: scope_names(caller.scopes()),
        plan: key.tenant.plan.name().to_owned(),
        tenant: tenants::shown(&key.tenant, key.status, group),
        key: api::tenants::MyKey {
            key_id: key.key.of_api_key().map_or(0, |id| id.0),
            name: key.key_name.clone(),
            key_prefix: key.key_prefix.clone(),
            scopes: scope_names(key.scopes),
        },
        limits: view.states.iter().map(limits::left).collect(),
        user,
    }))
}

async fn my_user(
    app: &App,
    tenant: TenantId,
    member: &Member,
    consistency: Consistency,
) -> Result<api::tenants::MyUser, Problem> {
    let id = RecordId::of::<User>(member.id.name.clone());
    let stored = match app.record(tenant, id, consistency).await {
        Ok((record, _)) => Some(record.value::<User>().map_err(internal)?),
        // A replica that lags may lack a new user.
        Err(problem) if problem.code() == Code::NotFound => None,
        Err(problem) => return Err(problem),
    };
    Ok(api::tenants::MyUser {
        name: member.id.name.to_string(),
        email: member.email.clone(),
        role: member.role.to_string(),
        email_verified: stored.as_ref().is_some_and(|user| user.is_email_verified),
        second_factor: stored.is_some_and(|user| user.has_second_factor),
        groups: member.reach.groups.iter().map(|group| group.name.to_string()).collect(),
    })
}

/// Make a key
#[utoipa::path(post, path = LIST, tag = "keys",
    operation_id = "keys_create",
    responses((status = 201, description = "The key, shown once", body = api::keys::NewKey)))]
async fn create(app: App, caller: Caller<KEYS_WRITE>, body: Json<Create>) -> HttpResult {
    make(&app, &caller, body.digests, body.value, StatusCode::CREATED).await
}

/// Make a key, in the form of the published client
#[utoipa::path(post, path = "/v1/keys/create", tag = "keys",
    operation_id = "keys_create_named",
    params(Query<Named>),
    responses((status = 200, description = "The key, shown once", body = api::keys::NewKey)))]
async fn create_named(
    app: App,
    caller: Caller<KEYS_WRITE>,
    Query(Named(name)): Query<Named>,
    body: Json<Empty>,
) -> HttpResult {
    let overrides = KeyOverrides::default();
    let wanted = Create { name, scopes: None, overrides, expires_at: None, ip_allow: None };
    make(&app, &caller, body.digests, wanted, StatusCode::OK).await
}

async fn make(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    body: BodyDigests,
    wanted: Create,
    status: StatusCode,
) -> HttpResult {
    let Create { name, scopes, overrides, expires_at, ip_allow } = wanted;
    let write = caller.idempotent_write(body);
    let scopes = scopes.unwrap_or_else(|| caller.scopes());
    if !caller.scopes().covers(scopes) {
        return Err(web::app::refused(Refusal::ScopesExceeded));
    }
    app.check_protocol(scopes.protocol())?;
    let ip_allow = ip_allow.or_else(|| own_addresses(caller).cloned()).unwrap_or_default();
    check_within(caller, &ip_allow)?;
    let api_key = ApiKey::new(caller.tenant, rand::random::<[u8; RANDOM_BYTES]>());
    let digest = app.digest("key", &[api_key.text().as_bytes()])?;
    let prefix = api_key.prefix();
    let new = NewKey { name, digest, prefix, scopes, overrides, expires_at, ip_allow };
    let command = Command::Create(new);
    secret(app, caller, &write, command, &api_key, status).await
}

/// Replace a key by a new one
#[utoipa::path(post, path = "/v1/keys/{id}/rotate", tag = "keys",
    operation_id = "keys_rotate",
    params(("id" = u32, Path, description = "The key that is replaced")),
    responses((status = 201, description = "The new key, shown once", body = api::keys::NewKey)))]
async fn rotate(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Result<Segments<(KeyId,)>, Problem>,
    body: Json<Rotate>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((key,)) = path?;
    check_rotation(&app, &caller, key).await?;
    let api_key = ApiKey::new(caller.tenant, rand::random::<[u8; RANDOM_BYTES]>());
    let command = Command::Rotate {
        key,
        digest: app.digest("key", &[api_key.text().as_bytes()])?,
        prefix: api_key.prefix(),
        overlap_ms: body.value.overlap_s * 1000,
        within: caller.scopes(),
    };
    secret(&app, &caller, &write, command, &api_key, StatusCode::CREATED).await
}

/// The `ip_allow` of the caller's key, or of the key that has issued its token, unless it is empty.
fn own_addresses(caller: &Caller<KEYS_WRITE>) -> Option<&Addresses> {
    caller.key().map(|key| &key.restrictions().ip_allow).filter(|own| !own.is_empty())
}

/// Refuses a key that would work from an address from which the caller's key does not.
fn check_within(caller: &Caller<KEYS_WRITE>, ip_allow: &Addresses) -> Result<(), Problem> {
    if own_addresses(caller).is_none_or(|own| own.covers(ip_allow)) {
        return Ok(());
    }
    let detail = "the ip_allow of the key would be wider than that of the caller";
    Err(Problem::new(Code::AddressRefused).detail(detail))
}

/// The list of a key never changes, so it can be read before the rotation. The owner refuses a missing key, or repeats
/// the response that has replaced it.
async fn check_rotation(app: &App, caller: &Caller<KEYS_WRITE>, id: KeyId) -> Result<(), Problem> {
    if own_addresses(caller).is_none() {
        return Ok(());
    }
    let before = KeyId(id.0.saturating_sub(1));
    let found = app.fetch(reads::keys(caller.tenant, Some(before), 1)).await?.value;
    let old = found.iter().find(|key| key.id == id);
    old.map_or(Ok(()), |old| check_within(caller, &old.ip_allow))
}

/// Makes a key and shows it. A repeated request is shown the key of the first one.
async fn secret(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    write: &IdempotentWrite,
    command: Command,
    api_key: &ApiKey,
    status: StatusCode,
) -> HttpResult {
    let rotation =
        Box::pin(rotations::PendingRotation::begin(app, caller.tenant, &command)).await?;
    let made_by = makers::record(app, caller, api_key).await?;
    let command = protocol::Command::Key(caller.tenant, command);
    let response = app.propose(caller.tenant, command, write, Some(api_key.text()), status).await?;
    let written = response.written();
    let is_unused = written
        .as_ref()
        .map_or_else(|it| it.code().meaning().status.is_client_error(), |it| it.replayed.is_some());
    if is_unused && made_by.is_some() {
        makers::forget(app, caller.tenant, api_key).await?;
    }
    if let Some(rotation) = rotation {
        if is_unused {
            rotation.forget(app).await?;
        } else if let Ok(written) = &written
            && let Reply::Key(key) = &written.reply
        {
            rotation.confirm(app, key.id).await?;
        }
    }
    let written = written?;
    let Reply::Key(key) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    if written.replayed.is_some() && !caller.scopes().covers(key.scopes) {
        return Err(web::app::refused(Refusal::ScopesExceeded));
    }
    check_within(caller, &key.ip_allow)?;
    let api_key = match &written.replayed {
        Some(Some(sealed)) => app.unseal(write, sealed)?,
        Some(None) | None => api_key.text().to_owned(),
    };
    Ok(written.respond(
        status,
        &api::keys::NewKey { api_key, key: api::keys::Key { made_by, ..shown(&key) } },
    ))
}

/// Keys of the tenant
#[utoipa::path(get, path = LIST, tag = "keys",
    operation_id = "keys_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::keys::Key>)))]
async fn list(
    app: App,
    caller: Caller<KEYS_READ>,
    Query(Read { query: page, consistency }): Query<Read<Page>>,
) -> HttpResult {
    let scope = caller.tenant.to_string();
    let cursors = app.cursors()?;
    let after = page.after(&cursors, &scope, LIST)?;
    let after = after.and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes);
    let tenant = caller.tenant;
    let ascending = page.order == Order::Ascending;
    // A tenant has at most a thousand keys, so for descending order all are read and reversed.
    let (asked, limit) = if ascending { (after, page.limit + 1) } else { (None, 1000) };
    let fetched = keys_with_use(&app, tenant, asked.map(KeyId), limit as u32, consistency).await?;
    Ok(fetched.render(|keys, _| {
        let mut keys = Vec::from_iter(keys.iter().map(UsedKey::shown));
        if !ascending {
            keys.reverse();
            keys.retain(|key| after.is_none_or(|after| key.key_id < after));
        }
        let more = keys.len() > page.limit;
        keys.truncate(page.limit);
        let next = keys
            .last()
            .filter(|_| more)
            .map(|key| page.next(&cursors, &scope, LIST, &key.key_id.to_be_bytes()));
        List::new(keys, next)
    }))
}

/// One key
#[utoipa::path(get, path = "/v1/keys/{id}", tag = "keys",
    operation_id = "keys_get",
    params(("id" = u32, Path, description = "The key"), Query<Read<()>>),
    responses((status = 200, description = "The key", body = api::keys::Key)))]
async fn get(
    app: App,
    caller: Caller<KEYS_READ>,
    path: Result<Segments<(KeyId,)>, Problem>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let Segments((key,)) = path?;
    // Ids begin with 1, so there is one before it.
    let before = KeyId(key.0.saturating_sub(1));
    let Fetched { value: found, served, .. } =
        keys_with_use(&app, caller.tenant, Some(before), 1, consistency).await?;
    let found = found.iter().find(|found| found.key.id == key).map(UsedKey::shown);
    let found = found.ok_or_else(|| Problem::not_found().served(served.clone()))?;
    Ok((Extension(served), axum::Json(found)).into_response())
}

/// Revoke a key
#[utoipa::path(delete, path = "/v1/keys/{id}", tag = "keys",
    operation_id = "keys_revoke",
    params(("id" = u32, Path, description = "The key")),
    responses((status = 200, description = "No node accepts it any more", body = api::keys::Deleted)))]
async fn revoke(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Result<Segments<(KeyId,)>, Problem>,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((key,)) = path?;
    let command = protocol::Command::Key(caller.tenant, Command::Revoke(key));
    let response = app.propose(caller.tenant, command, &write, None, StatusCode::OK).await?;
    let written = response.written()?;
    Ok(written.respond(StatusCode::OK, &api::keys::Deleted { key_id: key.0, deleted: true }))
}

/// A key, the time of its last use, and its maker.
struct UsedKey {
    key: Key,
    used_at: Option<Time>,
    maker: Option<KeyMaker>,
}

impl UsedKey {
    fn is_blocked(&self) -> bool {
        self.maker.as_ref().is_some_and(|it| it.is_blocked)
    }

    fn shown(&self) -> api::keys::Key {
        api::keys::Key {
            last_used_at: self.used_at.map(|at| at.to_string()),
            made_by: self.maker.as_ref().map(|it| it.user.name.to_string()),
            blocked: self.is_blocked(),
            ..shown(&self.key)
        }
    }
}

/// Reads keys in order of id, with their last use.
async fn keys_with_use(
    app: &App,
    tenant: TenantId,
    after: Option<KeyId>,
    limit: u32,
    consistency: Consistency,
) -> Result<Fetched<Vec<UsedKey>>, Problem> {
    let fetched = app.fetch_with(reads::keys_with_use(tenant, after, limit), consistency).await?;
    let makers = makers::all(app, tenant, consistency).await?;
    let used = |(key, used_at): (Key, _)| UsedKey {
        maker: makers.get(&KeyMaker::key_of(key.digest)).cloned(),
        key,
        used_at,
    };
    Ok(fetched.map(|keys| keys.into_iter().map(used).collect()))
}

fn shown(key: &Key) -> api::keys::Key {
    api::keys::Key {
        key_id: key.id.0,
        name: key.name.to_string(),
        key_prefix: key.prefix.clone(),
        scopes: scope_names(key.scopes),
        created_at: key.created_at.to_string(),
        expires_at: key.expires_at.map(|at| at.to_string()),
        last_used_at: None,
        made_by: None,
        blocked: false,
        ip_allow: key.ip_allow.texts(),
        budget: key.overrides.budget.map(|budget| budget.cents),
    }
}

pub(crate) fn scope_names(scopes: Scopes) -> Vec<String> {
    scopes.iter().map(|scope| scope.name().to_owned()).collect()
}
