//! `/v1/users`: the users of a tenant and their roles.

use api::List;
use api::records::{DeletedRecord, Resource as _};
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use base::host_names::folded_address;
use protocol::Command;
use protocol::id::base62_of_u128;
use protocol::keys::Scope;
use protocol::people::User;
use protocol::records::{Check, RecordId, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use web::app::{App, CommittedWrite};
use web::auth::users::role_scopes;
use web::auth::{Caller, KEYS_READ, KEYS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{HttpResult, Problem, internal};
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{ATTEMPTS_MAX, contended};
use web::query::{FromQuery, Page, Parameters, Query, Read, Segments};
use web::replies::first_response_gone;

use crate::accounts::{Account, AddressKey, UserAddress};
use crate::directory::Listing;
use crate::erasure_index::DeletedUser;
use crate::factors::Factor;
use crate::{admins, roles, sessions};

mod change;
mod create;
mod handover;
mod invitations;
mod issued_tokens;
mod suspension;

pub use create::address;
pub(crate) use create::insertion;
pub(crate) use handover::KeysRevoked;
pub(crate) use suspension::Suspension;

const ONE: &str = "/v1/users/{name}";
pub(crate) const DISPLAY_NAME_CHARS_MAX: usize = 200;

/// The user name in the request path.
type Named = Result<Segments<(RecordKey,)>, Problem>;

/// The operations of this module.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create::create), Guards::WRITE)
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
        // The limits refuse a suspended tenant every change that is no revocation.
        .with(handler!(put), Guards::WRITE.while_suspended())
        .with(handler!(change::change), Guards::WRITE.while_suspended().since(ProtocolRange::TEAMS))
        .with(
            handler!(handover::hand_over),
            Guards::WRITE.while_suspended().since(ProtocolRange::TEAMS),
        )
        .with(handler!(invitations::create), Guards::WRITE.since(ProtocolRange::TEAMS))
        .with(handler!(delete), Guards::WRITE.while_suspended())
        .with(handler!(issued_tokens::token), Guards::WRITE)
}

/// A name that is no personal data, because the audit keeps names for good.
pub(crate) fn default_name() -> RecordKey {
    RecordKey::of_id(format!("usr_{}", base62_of_u128(base::clock::new_id().as_u128())))
}

fn display_name(item: Item<'_, '_>) -> Option<String> {
    item.about("The name that people read; at most 200 characters").example("Head of Legal").parsed(
        |text| {
            let is_valid = !text.trim().is_empty()
                && web::portable::is_line(Some(text), DISPLAY_NAME_CHARS_MAX);
            is_valid
                .then(|| text.trim().to_owned())
                .ok_or("must be one line of 1 to 200 characters")
        },
    )
}

/// A user that the caller may change.
async fn changeable(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    name: &RecordKey,
) -> Result<Account, Problem> {
    let account =
        Account::named(app, caller.tenant, name.clone()).await?.ok_or_else(Problem::not_found)?;
    roles::check_within(app, caller, &account.user).await?;
    Ok(account)
}

/// Query of the list.
#[derive(Debug)]
struct Selection {
    email: Option<String>,
    page: Page,
}

impl FromQuery for Selection {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let email = parameters.text("email");
        parameters.about("email", "Only users with this address, all on one page");
        Some(Self { email, page: Page::read(parameters) })
    }
}

/// Body of `PUT /v1/users/{name}`.
#[derive(Debug)]
struct PutUser(RecordKey);

request_schemas!(PutUser = "PutUser");

impl FromShape for PutUser {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.required("role", roles::name).map(Self)
    }
}

/// Users of the tenant, by name
#[utoipa::path(get, path = "/v1/users", tag = "users",
    operation_id = "users_list",
    params(Query<Read<Selection>>),
    responses((status = 200, description = "A page", body = List<api::people::User>)))]
async fn list(
    app: App,
    caller: Caller<KEYS_READ>,
    Query(Read { query: Selection { email, page }, consistency }): Query<Read<Selection>>,
) -> HttpResult {
    let Some(email) = email else {
        return app
            .list_records::<User>(caller.tenant, None, Read { query: page, consistency })
            .await;
    };
    let found =
        web::users::by_addresses(&app, caller.tenant, [folded_address(&email)].into()).await?;
    Ok(axum::Json(List::new(found.into_values().flatten().map(Account::shown).collect(), None))
        .into_response())
}

/// One user
#[utoipa::path(get, path = ONE, tag = "users",
    operation_id = "users_get",
    params(("name" = String, Path, description = "The user"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The user", body = api::people::User)))]
async fn get(
    app: App,
    caller: Caller<KEYS_READ>,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    let Segments((name,)) = path?;
    app.get_record::<User>(caller.tenant, name, consistency, &conditions).await
}

/// Create a user without an address, or change the role of a user
#[utoipa::path(put, path = ONE, tag = "users",
    operation_id = "users_put",
    params(("name" = String, Path, description = "The user; at most 200 bytes"), Conditions),
    responses((status = 200, description = "The user", body = api::people::User),
        (status = 409, response = ProblemResponse)))]
async fn put(
    app: App,
    caller: Caller<KEYS_WRITE>,
    path: Named,
    conditions: Conditions,
    body: Json<PutUser>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((name,)) = path?;
    let PutUser(role) = body.value;
    let checks = app.checks(caller.tenant, RecordId::of::<User>(name.clone()), &conditions).await?;
    let after = role_scopes(&app, caller.tenant, &role).await?;
    let decide = || async {
        let (user, version) = match app.find::<User>(caller.tenant, name.clone()).await? {
            Some((user, version)) => {
                roles::check_within(&app, &caller, &user).await?;
                (User { role: role.clone(), ..user }, version)
            }
            None => (User::new(name.clone(), role.clone(), rand::random()), 0),
        };
        let mut transaction = Transaction { checks: checks.clone(), ..Transaction::default() };
        transaction.replace(&user, version).map_err(internal)?;
        roles::give(&app, &caller, &role, &mut transaction).await?;
        let stays =
            |admin: &User| admin.name != name || after.is_some_and(|it| it.has(Scope::KeysWrite));
        transaction.checks.extend(admins::guard(&app, &caller, &stays).await?);
        Ok((transaction, user))
    };
    let before = match app.find::<User>(caller.tenant, name.clone()).await? {
        Some((user, _)) => role_scopes(&app, caller.tenant, &user.role).await?,
        None => None,
    };
    let terms = (StatusCode::OK, roles::cost_of_change(before, after));
    let (written, user) = app.commit_decision(&caller, &write, terms, decide).await?;
    let shown = shown_unless_deleted(&app, &caller, &written, user).await?;
    Ok(tagged(written.respond(StatusCode::OK, &shown), shown.versioned.version))
}

/// The user that a request has written; 410 if the request is repeated after the user's deletion.
async fn shown_unless_deleted(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    written: &CommittedWrite,
    user: User,
) -> Result<api::people::User, Problem> {
    let versioned = written.versioned()?;
    if written.replayed.is_some() {
        let now = Account::named(app, caller.tenant, user.name.clone()).await?;
        if now.is_none_or(|now| now.stored.created_at.to_string() != versioned.created_at) {
            return Err(first_response_gone());
        }
    }
    Ok(user.show(versioned))
}

/// Delete a user; the sessions and tokens end at once
#[utoipa::path(delete, path = ONE, tag = "users",
    operation_id = "users_delete",
    params(("name" = String, Path, description = "The user")),
    responses((status = 200, description = "The user is deleted", body = DeletedRecord),
        (status = 409, response = ProblemResponse)))]
async fn delete(app: App, caller: Caller<KEYS_WRITE>, path: Named) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((name,)) = path?;
    for _ in 0..ATTEMPTS_MAX {
        let deletion = Deletion::of(&app, &caller, &name).await?;
        let command = Command::Transact(caller.tenant, Box::new(deletion.transaction));
        let proposed = app.propose(caller.tenant, command, &write, None, StatusCode::OK).await?;
        if proposed.is_changed() {
            continue;
        }
        let written = proposed.written()?;
        // A repeated request has deleted nothing, and may have read a later user of the same name.
        if let Some(user) = deletion.user.filter(|_| written.replayed.is_none()) {
            sessions::sweep(&app, caller.tenant, &user).await;
            if let Some(listing) = deletion.listing {
                listing.forget(&app, caller.tenant).await;
            }
        }
        let deleted = DeletedRecord { id: name.to_string(), deleted: true };
        return Ok(written.respond(StatusCode::OK, &deleted));
    }
    Err(contended())
}

/// The transaction that deletes a user, and the records that are tidied after it.
#[derive(Debug, Default)]
pub(crate) struct Deletion {
    pub(crate) transaction: Transaction,
    user: Option<User>,
    listing: Option<Listing>,
}

impl Deletion {
    async fn of(app: &App, caller: &Caller<KEYS_WRITE>, name: &RecordKey) -> Result<Self, Problem> {
        let account = Account::named(app, caller.tenant, name.clone()).await?;
        let found = account.clone().map(|it| (it.user, it.stored.version));
        let mut deletion = Self::of_found(app, caller, name, found).await?;
        if let Some(account) = account {
            deletion.transaction.writes.extend(DeletedUser::remember(app, &account)?);
        }
        Ok(deletion)
    }

    /// The deletion of the user that was read, with the version of the record.
    pub(crate) async fn of_found<const S: u8>(
        app: &App,
        caller: &Caller<S>,
        name: &RecordKey,
        found: Option<(User, u64)>,
    ) -> Result<Self, Problem> {
        let id = RecordId::of::<User>(name.clone());
        let version = found.as_ref().map_or(0, |(_, version)| *version);
        // The owner refuses a missing user, because only the owner knows whether the request is a repeated one.
        let checks = vec![(id.clone(), Check::Unchanged(version)), (id.clone(), Check::Exists)];
        let mut transaction =
            Transaction { checks, writes: vec![Write::Delete(id)], ..Transaction::default() };
        let Some((user, _)) = found else { return Ok(Self { transaction, ..Self::default() }) };
        roles::check_within(app, caller, &user).await?;
        transaction.checks.extend(admins::guard(app, caller, &|admin| admin.name != *name).await?);
        transaction.writes.push(Write::Delete(RecordId::of::<Factor>(name.clone())));
        sessions::end(app, caller.tenant, &user, None, &mut transaction).await?;
        let mut listing = None;
        if let Some(email) = user.email.as_deref().filter(|_| user.identity.is_none()) {
            let address = AddressKey::of(app, email)?;
            transaction
                .writes
                .push(Write::Delete(RecordId::of::<UserAddress>(address.record_key())));
            // The directory is in another shard, whose failure must not keep a user from being deleted.
            listing = Listing::read(app, address).await.ok();
        }
        Ok(Self { transaction, user: Some(user), listing })
    }
}
