//! `/v1/tenants`: operators create, read, change and delete tenants.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::addresses::Addresses;
use protocol::audit::{Call, CallWithResponse};
use protocol::erasure::TenantDeletion;
use protocol::operators::Right;
use protocol::plans::{LIMITS, Limits, Override, Overrides};
use protocol::records::{Transaction, Write};
use protocol::tenants::{Change, Command, NewTenant, Status, Tenant};
use protocol::versions::ProtocolRange;
use protocol::{GroupId, Name, Reply, TenantId};
use web::app::{App, CommittedWrite, Proposed};
use web::auth::Operator;
use web::conditions::{Conditions, tagged};
use web::context::hashed;
use web::error::{Code, HttpResult, Problem, internal};
use web::first_key::FirstKey;
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, Empty, Json};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{Query, Read, Segments};
use web::served::NotInLog;
use web::{domains, model_choice, reads};

use crate::bodies::{Create, SetPlan, Update};
use crate::plans::{self, check_limits};

pub(crate) mod config;
mod final_balance;
pub(crate) mod flags;
mod list;
mod settings;

const LIST: &str = "/v1/tenants";

/// The tenant id in the request path.
type Named = Result<Segments<(TenantId,)>, Problem>;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::operator(Right::Tenants))
        .with(handler!(list::list), Guards::operator(Right::Monitor))
        .with(handler!(get), Guards::operator(Right::Monitor))
        .with(handler!(update), Guards::operator(Right::Tenants))
        .with(handler!(delete), Guards::operator(Right::Tenants))
        .with(handler!(suspend), Guards::operator(Right::Tenants))
        .with(handler!(resume), Guards::operator(Right::Tenants))
        .with(handler!(set_plan), Guards::operator(Right::Tenants))
        .merge(config::operations())
        .merge(flags::operations())
}

/// Make a tenant and its first key
#[utoipa::path(post, path = LIST, tag = "tenants",
    operation_id = "tenants_create",
    responses((status = 201, description = "The tenant, with its key", body = api::tenants::NewTenant),
        (status = 409, response = ProblemResponse)))]
async fn create(app: App, operator: Operator, body: Json<Create>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let tenant = app.place_tenant(new_tenant_id(&app, &write)?, body.value.region.as_ref()).await?;
    let FirstKey { api_key, key } = FirstKey::new(&app, tenant)?;
    let Create { name, plan, mut overrides, domain, time_zone, region, ip_allow } = body.value;
    check_overrides(&app, &mut overrides)?;
    let plan = plans::find(&app, &plan).await?;
    let new = NewTenant { name, plan, overrides, domain: domain.clone(), time_zone, region, key };
    // A creation alone invalidates no key cache, and so is acknowledged sooner.
    let ip_allow = ip_allow.filter(|list| !list.is_empty());
    let command = with_addresses(ip_allow, Command::Create(Box::new(new)));
    let command = protocol::Command::Tenant(tenant, command);
    let secret = Some(api_key.text());
    let proposal = app.propose(tenant, command, &write, secret, StatusCode::CREATED);
    let written = domains::assign(&app, tenant, domain.as_ref(), &write, proposal).await?;
    let Reply::TenantCreated(tenant, key) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    let api_key = match &written.replayed {
        Some(Some(sealed)) => app.unseal(&write, sealed)?,
        Some(None) | None => api_key.text().to_owned(),
    };
    let status = tenant.status(tenant.created_at);
    let body = api::tenants::NewTenant {
        tenant: shown(&tenant, status, written.group),
        api_key,
        key_id: key.id.0,
        key_prefix: key.prefix.clone(),
    };
    Ok(written.respond(StatusCode::CREATED, &body))
}

fn check_overrides(app: &App, overrides: &mut Overrides) -> Result<(), Problem> {
    let mut set = Limits { shadow: overrides.shadow.unwrap_or_default(), ..Limits::default() };
    for limit in LIMITS {
        let value = (limit.in_overrides)(overrides);
        // No plan has a limit before its protocol version is active, so `null` changes nothing.
        if *value == Override::Unlimited && app.check_protocol(limit.since).is_err() {
            *value = Override::Plan;
        }
        // An override that lifts a limit is stored too, so it counts as set.
        *(limit.in_limits)(&mut set) = (*value != Override::Plan).then_some(0);
    }
    check_limits(app, &set)
}

/// Adds a new list of addresses to a command.
fn with_addresses(ip_allow: Option<Addresses>, change: Command) -> Command {
    let Some(ip_allow) = ip_allow else { return change };
    Command::WithAddresses { ip_allow, change: Box::new(change) }
}

/// A new id. With an Idempotency-Key its random half is derived from the key, so that a repeated request reaches
/// the shard that has the first response.
fn new_tenant_id(app: &App, write: &IdempotentWrite) -> Result<TenantId, Problem> {
    let id = base::clock::new_id().as_u128();
    let Some(key) = &write.key else { return Ok(TenantId(id)) };
    const RANDOM: u128 = 0x3fff_ffff_ffff_ffff;
    let digest = app.digest("tenant", &[key.as_bytes()])?.0;
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest[..16]);
    Ok(TenantId(id & !RANDOM | u128::from_be_bytes(bytes) & RANDOM))
}

/// One tenant
#[utoipa::path(get, path = "/v1/tenants/{id}", tag = "tenants",
    operation_id = "tenants_get",
    params(("id" = String, Path, description = "The tenant"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The tenant", body = api::tenants::Tenant)))]
async fn get(
    app: App,
    _: Operator,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    let Segments((tenant,)) = path?;
    let fetched = app.fetch_with(reads::tenant(tenant), consistency).await?;
    let version = fetched.value.0.version;
    let response = fetched.render(|(tenant, status), group| shown(&tenant, status, group));
    conditions.select(response, version)
}

/// Change a tenant
#[utoipa::path(patch, path = "/v1/tenants/{id}", tag = "tenants",
    operation_id = "tenants_update",
    params(("id" = String, Path, description = "The tenant"),
        Conditions),
    responses((status = 200, description = "The tenant as it is now", body = api::tenants::Tenant),
        (status = 409, response = ProblemResponse)))]
async fn update(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<Update>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let Update { name, domain, time_zone, region, model, ip_allow } = body.value;
    if let Change::Set(Some(model)) = &model {
        model_choice::find(&app, model, "/model").await?;
    }
    let if_version = conditions.bind(version(&app, &path)).await?;
    let Segments((tenant,)) = path?;
    if let Change::Set(region) = &region {
        check_region(&app, tenant, region.as_ref()).await?;
    }
    let new_domain = if let Change::Set(domain) = &domain { domain.clone() } else { None };
    let command = Command::Update { name, domain, time_zone, region, model, if_version };
    let command = protocol::Command::Tenant(tenant, with_addresses(ip_allow, command));
    let proposal = app.propose(tenant, command, &write, None, StatusCode::OK);
    match domains::assign(&app, tenant, new_domain.as_ref(), &write, proposal).await {
        // A missing tenant is reported before the domain of another.
        Err(problem) if problem.code() == Code::Conflict => {
            app.fetch(reads::tenant(tenant)).await?;
            Err(problem)
        }
        written => changed(written?),
    }
}

/// Refuses a change to or from a defined region, because a tenant keeps its shard.
async fn check_region(app: &App, tenant: TenantId, new: Option<&Name>) -> Result<(), Problem> {
    let map = app.map()?;
    if !map.has_regions() {
        return Ok(());
    }
    let (stored, _) = app.fetch(reads::tenant(tenant)).await?.value;
    let old = stored.region.as_ref();
    if old == new {
        return Ok(());
    }
    let regions = map.regions();
    if old.into_iter().chain(new).any(|name| regions.contains_key(name)) {
        let detail =
            "a tenant cannot move to or from a region: export it, and import it into a new tenant";
        return Err(Problem::new(Code::Conflict).detail(detail));
    }
    new.map_or(Ok(()), |_| Err(Problem::invalid("/region", "is not a defined region")))
}

/// Change the plan of a tenant
#[utoipa::path(put, path = "/v1/tenants/{id}/plan", tag = "tenants",
    operation_id = "tenants_set_plan",
    params(("id" = String, Path, description = "The tenant"),
        Conditions),
    responses((status = 200, description = "The tenant as it is now", body = api::tenants::Tenant)))]
async fn set_plan(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<SetPlan>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let SetPlan { plan, mut overrides } = body.value;
    overrides.iter_mut().try_for_each(|overrides| check_overrides(&app, overrides))?;
    let plan = Box::new(plans::find(&app, &plan).await?);
    let command = Command::SetPlan { plan, overrides };
    let command = bound(&app, &path, &conditions, command).await?;
    change(&app, path, command, &write).await
}

/// Suspend a tenant: its keys are refused until it is resumed
#[utoipa::path(post, path = "/v1/tenants/{id}/suspend", tag = "tenants",
    operation_id = "tenants_suspend",
    params(("id" = String, Path, description = "The tenant"),
        Conditions),
    responses((status = 200, description = "The tenant as it is now", body = api::tenants::Tenant)))]
async fn suspend(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<Empty>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let command = bound(&app, &path, &conditions, Command::Suspend).await?;
    change(&app, path, command, &write).await
}

/// Resume a suspended tenant
#[utoipa::path(post, path = "/v1/tenants/{id}/resume", tag = "tenants",
    operation_id = "tenants_resume",
    params(("id" = String, Path, description = "The tenant"),
        Conditions),
    responses((status = 200, description = "The tenant as it is now", body = api::tenants::Tenant)))]
async fn resume(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<Empty>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let command = bound(&app, &path, &conditions, Command::Resume).await?;
    change(&app, path, command, &write).await
}

async fn change(app: &App, path: Named, command: Command, write: &IdempotentWrite) -> HttpResult {
    let Segments((tenant,)) = path?;
    let command = protocol::Command::Tenant(tenant, command);
    changed(app.propose(tenant, command, write, None, StatusCode::OK).await?.written()?)
}

fn changed(written: CommittedWrite) -> HttpResult {
    let Reply::Tenant(tenant) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    let status = tenant.status(tenant.updated_at);
    let body = shown(&tenant, status, written.group);
    Ok(tagged(written.respond(StatusCode::OK, &body), tenant.version))
}

/// Delete a tenant with its keys and jobs
#[utoipa::path(delete, path = "/v1/tenants/{id}", tag = "tenants",
    operation_id = "tenants_delete",
    params(("id" = String, Path, description = "The tenant"),
        Conditions),
    responses((status = 200, description = "It is gone", body = api::tenants::Deleted)))]
async fn delete(app: App, operator: Operator, path: Named, conditions: Conditions) -> HttpResult {
    let write = operator.idempotent_write(BodyDigests::of_nothing());
    let command = bound(&app, &path, &conditions, Command::Delete).await?;
    let is_stored = version(&app, &path).await?.is_some();
    let Segments((tenant,)) = path?;
    if is_stored {
        announce_deletion(&app, tenant).await?;
    }
    let command = protocol::Command::Tenant(tenant, command);
    let result = app.propose(tenant, command, &write, None, StatusCode::OK).await;
    let written = result.and_then(Proposed::written).map_err(Problem::needs_audit)?;
    app.journal_deletion(tenant).await;
    // The deletion has happened. An entry that stays has a keyed hash, and leads to no key.
    let _ = crate::imported_keys::forget(&app, tenant).await;
    let repeated = written.replayed.is_some();
    let balance = final_balance::read(&app, tenant).await;
    let mut response = match final_balance::shown(tenant, balance) {
        Ok(body) => written.respond(StatusCode::OK, &body),
        // The deletion needs its audit record all the same.
        Err(problem) => problem.into_response(),
    };
    // The tenant's audit is deleted with the tenant. So the first request writes its record before the response.
    if let Some(auditor) = app.http_state.auditor.as_ref().filter(|_| !repeated) {
        let (answer, digest) = hashed(response).await;
        response = answer;
        let request_info = write.request_info().clone();
        let code = "ok".to_owned();
        let call = Call { request_info, code, replayed: false, count: 1 };
        auditor.record_now(TenantId::CLUSTER, CallWithResponse { call, response: digest }).await;
        response.extensions_mut().remove::<NotInLog>();
    }
    Ok(response)
}

async fn announce_deletion(app: &App, tenant: TenantId) -> Result<(), Problem> {
    let (part, id) = TenantDeletion::place(tenant);
    let awaits_certificate = app.check_protocol(ProtocolRange::TEAMS).is_ok();
    let deletion = TenantDeletion { tenant: id.key, at: base::clock::now(), awaits_certificate };
    let writes = vec![Write::put(&deletion).map_err(internal)?];
    let transaction = Transaction { writes, ..Transaction::default() };
    app.propose_transaction(part, transaction).await?.written().map(drop)
}

/// The current version of the tenant in the path; `None` if there is none.
async fn version(app: &App, path: &Named) -> Result<Option<u64>, Problem> {
    let Ok(Segments((tenant,))) = path else { return Ok(None) };
    match app.fetch(reads::tenant(*tenant)).await.map(|fetched| fetched.value) {
        Ok((tenant, _)) => Ok(Some(tenant.version)),
        Err(problem) if problem.code() == Code::NotFound => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// Binds a change of the tenant in the path to the version that the request names.
async fn bound(
    app: &App,
    path: &Named,
    conditions: &Conditions,
    change: Command,
) -> Result<Command, Problem> {
    let Some(version) = conditions.bind(version(app, path)).await? else { return Ok(change) };
    Ok(Command::Bound { version, change: Box::new(change) })
}

/// A tenant as the API shows it.
pub(crate) fn shown(tenant: &Tenant, status: Status, group: GroupId) -> api::tenants::Tenant {
    api::tenants::Tenant {
        id: tenant.id.to_string(),
        name: tenant.name.to_string(),
        plan: tenant.plan.name().to_owned(),
        status: status.name().to_owned(),
        limits: tenant.limits().into(),
        disabled_features: plans::disabled_features(&tenant.plan),
        ip_allow: tenant.ip_allow.texts(),
        domain: tenant.domain.as_ref().map(Name::to_string),
        time_zone: tenant.time_zone.as_ref().map(Name::to_string),
        model: tenant.model.as_ref().map(Name::to_string),
        region: tenant.region.as_ref().map(Name::to_string),
        trial_ends_at: tenant.trial_ends_at.map(|at| at.to_string()),
        created_at: tenant.created_at.to_string(),
        updated_at: tenant.updated_at.to_string(),
        version: tenant.version,
        shard: group.0,
    }
}
