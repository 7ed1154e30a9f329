//! `/v1/roles`: the three fixed roles and those that a tenant defines.
//!
//! Invariant: a caller gives, changes and takes away only scopes that it has itself.

use api::List;
use api::records::DeletedRecord;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::TenantId;
use protocol::keys::{Scope, Scopes};
use protocol::people::{FixedRole, Role, User};
use protocol::records::{
    Check, Collection, IndexEntry, Query, Record, RecordId, RecordKey, Transaction, Write,
};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::users::role_scopes;
use web::auth::{Caller, KEYS_READ, KEYS_WRITE};
use web::error::{Code, HttpResult, Problem, internal};
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Keyed, Segments};
use web::reads;

use crate::admins;

const ONE: &str = "/v1/roles/{name}";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        // The limits refuse a suspended tenant every change that is no revocation.
        .with(handler!(put), Guards::WRITE.while_suspended())
        .with(handler!(delete), Guards::WRITE)
}

/// It is written whenever a user gets a defined role, so that a deletion of the role at the same time sees a change.
/// A write of the role itself would invalidate the key caches.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RoleUse {
    role: RecordKey,
}

impl Collection for RoleUse {
    const NAME: &'static str = "role_uses";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = Role::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        self.role.clone()
    }
}

/// Body of `PUT /v1/roles/{name}`.
#[derive(Debug)]
struct PutRole(Scopes);

request_schemas!(PutRole = "PutRole");

impl FromShape for PutRole {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let words = Scope::ALL.map(|scope| (scope.name(), scope));
        let scopes = object.required("scopes", |scopes| {
            scopes.list(0..=Scope::ALL.len(), |scope| scope.one_of(&words))
        });
        Some(Self(scopes?.into_iter().collect()))
    }
}

/// The fixed roles, then those of the tenant by name
#[utoipa::path(get, path = "/v1/roles", tag = "roles",
    operation_id = "roles_list",
    responses((status = 200, description = "All of them", body = List<api::people::Role>)))]
async fn list(app: App, caller: Caller<KEYS_READ>) -> HttpResult {
    let mut roles = Vec::from(FixedRole::ALL.map(|role| shown(role.name(), role.scopes())));
    for (_, record) in first::<Role>(&app, caller.tenant, None, Role::RECORDS_MAX).await? {
        let role: Role = record.value().map_err(internal)?;
        roles.push(shown(role.name.as_str(), role.scopes));
    }
    Ok(axum::Json(List::new(roles, None)).into_response())
}

/// One role
#[utoipa::path(get, path = ONE, tag = "roles",
    operation_id = "roles_get",
    params(("name" = String, Path, description = "The role")),
    responses((status = 200, description = "The role", body = api::people::Role)))]
async fn get(app: App, caller: Caller<KEYS_READ>, path: Keyed) -> HttpResult {
    let Segments((name,)) = path?;
    let scopes = role_scopes(&app, caller.tenant, &name).await?.ok_or_else(Problem::not_found)?;
    Ok(axum::Json(shown(name.as_str(), scopes)).into_response())
}

/// Define a role or change its scopes; the change holds at once for all its users
#[utoipa::path(put, path = ONE, tag = "roles",
    operation_id = "roles_put",
    params(("name" = String, Path, description = "The role; at most 200 bytes")),
    responses((status = 200, description = "The role", body = api::people::Role),
        (status = 409, response = ProblemResponse)))]
async fn put(app: App, caller: Caller<KEYS_WRITE>, path: Keyed, body: Json<PutRole>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((name,)) = path?;
    let role = Role { name, scopes: body.value.0 };
    check_covers(&caller, role.scopes)?;
    app.check_protocol(role.scopes.protocol())?;
    let decide = || async {
        let version = changeable(&app, &caller, &role.name).await?;
        let mut transaction = replacing(&role, version)?;
        let stays = |user: &User| user.role != role.name || role.scopes.has(Scope::KeysWrite);
        transaction.checks.extend(admins::guard(&app, &caller, &stays).await?);
        Ok((transaction, ()))
    };
    let before = role_scopes(&app, caller.tenant, &role.name).await?;
    let terms = (StatusCode::OK, cost_of_change(before, Some(role.scopes)));
    let (written, ()) = app.commit_decision(&caller, &write, terms, decide).await?;
    Ok(written.respond(StatusCode::OK, &shown(role.name.as_str(), role.scopes)))
}

/// Delete a role that no user has
#[utoipa::path(delete, path = ONE, tag = "roles",
    operation_id = "roles_delete",
    params(("name" = String, Path, description = "The role")),
    responses((status = 200, description = "The role is deleted", body = DeletedRecord),
        (status = 409, response = ProblemResponse)))]
async fn delete(app: App, caller: Caller<KEYS_WRITE>, path: Keyed) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((name,)) = path?;
    let decide = || async { Ok((deletion(&app, &caller, &name).await?, ())) };
    let terms = (StatusCode::OK, Cost::Free);
    let (written, ()) = app.commit_decision(&caller, &write, terms, decide).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: name.to_string(), deleted: true }))
}

/// Reads the field `role` of a body.
pub(crate) fn name(item: Item<'_, '_>) -> Option<RecordKey> {
    let about = "`viewer`, `editor`, `admin` or a role of the tenant";
    item.about(about).example("editor").parsed(RecordKey::parse)
}

/// Adds to the transaction of a user that it gets a role; 422 if there is no such role.
pub(crate) async fn give<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    name: &RecordKey,
    transaction: &mut Transaction,
) -> Result<(), Problem> {
    if let Some(fixed) = FixedRole::of_name(name.as_str()) {
        return check_covers(caller, fixed.scopes());
    }
    let Some((role, version)) = app.find::<Role>(caller.tenant, name.clone()).await? else {
        return Err(Problem::invalid("/role", "is not a role of this tenant"));
    };
    check_covers(caller, role.scopes)?;
    transaction.checks.push((RecordId::of::<Role>(role.name), Check::Unchanged(version)));
    transaction.writes.push(Write::put(&RoleUse { role: name.clone() }).map_err(internal)?);
    Ok(())
}

/// 403 if a user has a scope that the caller lacks.
pub(crate) async fn check_within<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    user: &User,
) -> Result<(), Problem> {
    check_covers(caller, role_scopes(app, caller.tenant, &user.role).await?.unwrap_or_default())
}

/// A change that only takes scopes away is a revocation, which no limit refuses.
pub(crate) fn cost_of_change(before: Option<Scopes>, after: Option<Scopes>) -> Cost {
    let is_revocation =
        before.zip(after).is_some_and(|(before, after)| before != after && before.covers(after));
    if is_revocation { Cost::Free } else { Cost::Units(0) }
}

/// 403 if the caller lacks one of the scopes.
pub(crate) fn check_covers<const S: u8>(caller: &Caller<S>, scopes: Scopes) -> Result<(), Problem> {
    let Some(scope) = scopes.iter().find(|&scope| !caller.scopes().has(scope)) else {
        return Ok(());
    };
    let detail = format!("the role has the scope {}, which the caller lacks", scope.name());
    Err(Problem::new(Code::ScopeMissing).detail(detail))
}

/// The version of a role that the caller may change; 0 if there is none.
async fn changeable(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    name: &RecordKey,
) -> Result<u64, Problem> {
    if FixedRole::of_name(name.as_str()).is_some() {
        return Err(Problem::new(Code::Conflict).detail("a fixed role cannot be changed"));
    }
    let found = app.find::<Role>(caller.tenant, name.clone()).await?;
    found.map_or(Ok(0), |(role, version)| check_covers(caller, role.scopes).map(|()| version))
}

async fn deletion(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    name: &RecordKey,
) -> Result<Transaction, Problem> {
    let version = changeable(app, caller, name).await?;
    if version == 0 {
        return Err(Problem::not_found());
    }
    let last_use = app.find::<RoleUse>(caller.tenant, name.clone()).await?;
    let users = first::<User>(app, caller.tenant, Some(User::with_role(name.clone())), 1).await?;
    if let Some((user, _)) = users.first() {
        let detail = format!("the user {} has this role", user.key);
        return Err(Problem::new(Code::Conflict).detail(detail));
    }
    let checks = vec![
        (RecordId::of::<Role>(name.clone()), Check::Unchanged(version)),
        (RecordId::of::<RoleUse>(name.clone()), Check::Unchanged(last_use.map_or(0, |it| it.1))),
    ];
    let writes = checks.iter().map(|(id, _)| Write::Delete(id.clone())).collect();
    Ok(Transaction { checks, writes, ..Transaction::default() })
}

/// The first records of a collection, or of one of its index entries.
async fn first<C: Collection>(
    app: &App,
    tenant: TenantId,
    index: Option<IndexEntry>,
    limit: u64,
) -> Result<Vec<(RecordId, Record)>, Problem> {
    let collection = Some(RecordKey::constant(C::NAME));
    let query = Query { collection, index, after: None, limit: limit as u32, ascending: true };
    Ok(app.fetch(reads::records(tenant, query)).await?.value.records)
}

fn shown(name: &str, scopes: Scopes) -> api::people::Role {
    api::people::Role {
        name: name.to_owned(),
        scopes: scopes.iter().map(|scope| scope.name().to_owned()).collect(),
        fixed: FixedRole::of_name(name).is_some(),
    }
}
