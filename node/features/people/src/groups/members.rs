//! The members of a group.

use std::collections::BTreeMap;

use api::List;
use api::groups::MembersChanged;
use axum::http::StatusCode;
use protocol::people::{USER_GROUPS_MAX, User, UserGroup, UserGroupId, UserId};
use protocol::records::{Admission, Check, Record, RecordId, RecordKey, Transaction, Write};
use web::app::App;
use web::auth::{Caller, KEYS_READ, KEYS_WRITE};
use web::error::{Code, HttpResult, Problem, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::query::{Consistency, Keyed, Page, Query, Read, key};
use web::users::{self, Account};

use super::removals;

const MEMBERS: &str = "/v1/groups/{name}/members";
/// Users that one call adds, and removes.
const USERS_MAX: usize = 1_000;

/// Body of `POST /v1/groups/{name}/members`.
#[derive(Debug)]
pub(super) struct ChangeMembers {
    add: Vec<String>,
    remove: Vec<String>,
}

request_schemas!(ChangeMembers = "ChangeMembers");

impl FromShape for ChangeMembers {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let [add, remove] = ["add", "remove"].map(|name| {
            object
                .optional(name, |all| all.list(0..=USERS_MAX, users::name_or_address))
                .unwrap_or_default()
        });
        Some(Self { add, remove })
    }
}

/// Members of a group, by name
#[utoipa::path(get, path = MEMBERS, tag = "groups", operation_id = "groups_members",
    params(("name" = String, Path, description = "The group"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::people::User>)))]
pub(super) async fn list(
    app: App,
    caller: Caller<KEYS_READ>,
    path: Keyed,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    let name = key(path)?;
    app.record(caller.tenant, RecordId::of::<UserGroup>(name.clone()), page.consistency).await?;
    app.list_records::<User>(caller.tenant, Some(User::in_group(name)), page).await
}

/// Add and remove members; with the response, the change holds on every node
#[utoipa::path(post, path = MEMBERS, tag = "groups", operation_id = "groups_change_members",
    params(("name" = String, Path, description = "The group")),
    responses((status = 200, description = "The numbers of changes", body = MembersChanged),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn change(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Keyed,
    body: Json<ChangeMembers>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let name = key(path)?;
    let (written, changed) = app
        .commit_steps(&caller, &write, Box::pin(carry_out(&app, &caller, name, body.value)))
        .await?;
    Ok(written.respond(StatusCode::OK, &changed))
}

async fn carry_out(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    name: RecordKey,
    asked: ChangeMembers,
) -> Result<MembersChanged, Problem> {
    let id = RecordId::of::<UserGroup>(name.clone());
    let (record, _) = app.record(caller.tenant, id.clone(), Consistency::Linearizable).await?;
    if !asked.add.is_empty()
        && record.value::<UserGroup>().map_err(internal)?.provider_group.is_some()
    {
        return Err(Problem::new(Code::Conflict)
            .detail("this group gets its members from the identity provider"));
    }
    let group = UserGroupId { name, created_at: record.created_at };
    let leaving = resolve(app, caller, "remove", asked.remove, &|_| None).await?;
    let objection = |user: &User| {
        if leaving.iter().any(|(id, _)| id.key == user.name) {
            return Some("is also in `remove`".to_owned());
        }
        let is_full = user.groups.len() >= USER_GROUPS_MAX && !user.groups.contains(&group);
        is_full.then(|| format!("is in {USER_GROUPS_MAX} groups, which is the limit"))
    };
    let joining = resolve(app, caller, "add", asked.add, &objection).await?;
    if !joining.is_empty() {
        // Only a call that adds somebody counts, and can be refused by a limit.
        let (billing, _held) = caller.billing(app);
        let counted = Transaction {
            admission: Admission::Request { billing, units: 0 },
            ..Transaction::default()
        };
        app.propose_transaction(caller.tenant, counted).await?.written()?;
    }
    let removed = remove(app, caller, &group, leaving).await?;
    let mut steps = caller.steps(app);
    steps.checks.push((id, Check::Unchanged(record.version)));
    let join = |groups: &mut Vec<UserGroupId>| {
        groups.retain(|it| it.name != group.name);
        groups.push(group.clone());
        groups.sort();
    };
    Ok(MembersChanged {
        added: steps.rewrite(joining, &|record| regrouped(record, join)).await?,
        removed,
    })
}

/// Returns how many of the users were members.
async fn remove(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    group: &UserGroupId,
    leaving: Vec<(RecordId, Record)>,
) -> Result<u64, Problem> {
    let users: Vec<_> = leaving
        .iter()
        .map(|(id, record)| UserId { name: id.key.clone(), created_at: record.created_at })
        .collect();
    let leave = |groups: &mut Vec<UserGroupId>| groups.retain(|it| it.name != group.name);
    let removed = caller.steps(app).rewrite(leaving, &|record| regrouped(record, leave)).await?;
    removals::journal(app, caller.tenant, group, &users).await?;
    Ok(removed)
}

pub(super) async fn remove_where(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    name: RecordKey,
    leaves: &(dyn Fn(&User) -> bool + Sync),
) -> Result<(), Problem> {
    let mut pages = app.pages::<User>(caller.tenant, Some(User::in_group(name.clone())));
    while let Some(mut page) = pages.next().await? {
        page.retain(|(_, record)| record.value().is_ok_and(|user| leaves(&user)));
        caller
            .steps(app)
            .rewrite(page, &|record| {
                regrouped(record, |groups| groups.retain(|it| it.name != name))
            })
            .await?;
    }
    Ok(())
}

/// Takes deleted groups of this name out of the records of their members.
pub(super) async fn remove_stale(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    name: RecordKey,
) -> Result<(), Problem> {
    let mut pages = app.pages::<User>(caller.tenant, Some(User::in_group(name.clone())));
    while let Some(page) = pages.next().await? {
        let current = app
            .find_record(caller.tenant, RecordId::of::<UserGroup>(name.clone()))
            .await?
            .map(|it| it.created_at);
        let stays = |group: &UserGroupId| group.name != name || Some(group.created_at) == current;
        caller
            .steps(app)
            .rewrite(page, &|record| regrouped(record, |groups| groups.retain(stays)))
            .await?;
    }
    Ok(())
}

/// The records of the users in a field, each once.
async fn resolve(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    field: &str,
    texts: Vec<String>,
    objection: &(dyn Fn(&User) -> Option<String> + Sync),
) -> Result<Vec<(RecordId, Record)>, Problem> {
    let mut records = BTreeMap::new();
    for (number, found) in users::resolve(app, caller.tenant, texts).await?.into_iter().enumerate()
    {
        let pointer = format!("/{field}/{number}");
        let Account { user, stored, .. } = found.map_err(|why| why.at(&pointer))?;
        if let Some(detail) = objection(&user) {
            return Err(Problem::invalid(pointer, detail));
        }
        let Write::Put { id, content, .. } = Write::put(&user).map_err(internal)? else {
            return Err(internal(()));
        };
        records.insert(
            id,
            Record {
                version: stored.version,
                created_at: stored.created_at,
                updated_at: stored.updated_at,
                content,
            },
        );
    }
    Ok(Vec::from_iter(records))
}

pub(super) fn regrouped(
    record: &Record,
    change: impl Fn(&mut Vec<UserGroupId>),
) -> serde_json::Result<Option<Write>> {
    let mut user: User = record.value()?;
    let before = user.groups.clone();
    change(&mut user.groups);
    (user.groups != before).then(|| Write::put(&user)).transpose()
}
