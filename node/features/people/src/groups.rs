//! `/v1/groups`: named sets of users, kept here or at the identity provider.

use api::List;
use api::records::Resource as _;
use axum::http::StatusCode;
use protocol::people::UserGroup;
use protocol::records::RecordId;
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, KEYS_READ, KEYS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{Code, HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Keyed, Page, Query, Read, key};

mod members;
mod removals;

pub(crate) use removals::Removal;

const ONE: &str = "/v1/groups/{name}";
pub(crate) const PROVIDER_GROUP_CHARS_MAX: usize = 256;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
        .with(handler!(put), Guards::WRITE.since(ProtocolRange::TEAMS))
        .with(handler!(delete), Guards::WRITE.while_suspended())
        .with(handler!(members::list), Guards::READ.while_suspended())
        // The limits refuse a suspended tenant every change that is no revocation.
        .with(handler!(members::change), Guards::WRITE.while_suspended())
}

/// Body of `PUT /v1/groups/{name}`.
#[derive(Debug)]
struct PutGroup(Option<Option<String>>);

request_schemas!(PutGroup = "PutGroup");

impl FromShape for PutGroup {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self(object.nullable("provider_group", |name| {
            name.about("A value of the provider's claim; `null` keeps the members in skep")
                .text(1..=PROVIDER_GROUP_CHARS_MAX)
        })))
    }
}

/// Groups of the tenant, by name
#[utoipa::path(get, path = "/v1/groups", tag = "groups", operation_id = "groups_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::groups::UserGroup>)))]
async fn list(app: App, caller: Caller<KEYS_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    app.list_records::<UserGroup>(caller.tenant, None, page).await
}

/// One group
#[utoipa::path(get, path = ONE, tag = "groups", operation_id = "groups_get",
    params(("name" = String, Path, description = "The group"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The group", body = api::groups::UserGroup)))]
async fn get(
    app: App,
    caller: Caller<KEYS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<UserGroup>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Create a group, or tie it to one of the provider; a new tie removes the members, until they sign in
#[utoipa::path(put, path = ONE, tag = "groups", operation_id = "groups_put",
    params(("name" = String, Path, description = "The group; at most 200 bytes"), Conditions),
    responses((status = 200, description = "The group", body = api::groups::UserGroup)))]
async fn put(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<PutGroup>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let name = key(path)?;
    let checks =
        app.checks(caller.tenant, RecordId::of::<UserGroup>(name.clone()), &conditions).await?;
    let decide = || async {
        let found = app.find::<UserGroup>(caller.tenant, name.clone()).await?;
        let (before, version) =
            found.map_or((None, 0), |(group, version)| (group.provider_group, version));
        let group = UserGroup {
            name: name.clone(),
            provider_group: body.value.0.clone().unwrap_or_else(|| before.clone()),
        };
        let mut transaction = replacing(&group, version)?;
        transaction.checks.extend(checks.clone());
        let is_tied_anew = group.provider_group.is_some() && group.provider_group != before;
        Ok((transaction, (group, is_tied_anew)))
    };
    let (written, (group, is_tied_anew)) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    if app
        .find::<UserGroup>(caller.tenant, name.clone())
        .await?
        .is_some_and(|(now, _)| now.provider_group.is_some())
    {
        // A request that is repeated after an interruption removes those whom no sign-in at the provider would.
        let is_first = is_tied_anew && written.replayed.is_none();
        members::remove_where(&app, &caller, name, &|user| is_first || user.identity.is_none())
            .await?;
    }
    let shown = group.show(written.versioned()?);
    Ok(tagged(written.respond(StatusCode::OK, &shown), shown.versioned.version))
}

/// Delete a group; its grants end at once
#[utoipa::path(delete, path = ONE, tag = "groups", operation_id = "groups_delete",
    params(("name" = String, Path, description = "The group")),
    responses((status = 200, description = "The group is deleted", body = api::records::DeletedRecord)))]
async fn delete(app: App, caller: Caller<KEYS_WRITE>, path: Keyed) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let name = key(path)?;
    // The members go first, so that no interruption leaves them grants that nobody sees.
    match app.replay_or(Problem::not_found(), caller.tenant, &write).await {
        Err(problem) if problem.code() == Code::NotFound => {
            members::remove_where(&app, &caller, name.clone(), &|_| true).await?
        }
        repeated => drop(repeated?),
    }
    let deleted = app
        .delete_record(
            &caller,
            RecordId::of::<UserGroup>(name.clone()),
            &Conditions::default(),
            &write,
        )
        .await;
    // Somebody may have joined meanwhile.
    members::remove_stale(&app, &caller, name).await?;
    deleted
}
