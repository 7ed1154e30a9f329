//! `POST /v1/users`: a user with a mail address, who gets a password or an invitation.

use axum::http::StatusCode;
use protocol::people::User;
use protocol::records::{RecordKey, Transaction};
use protocol::versions::ProtocolRange;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, KEYS_WRITE};
use web::conditions::tagged;
use web::error::{Code, HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Item, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::optimistic::{Cost, replacing};
use web::reads;
use web::users::{Settings, send_mail};

use crate::accounts::{AddressKey, UserAddress, parse_address};
use crate::hashing::Password;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::{changes, directory, gate, mail, roles};

/// Body of `POST /v1/users`.
#[derive(Debug)]
pub(super) struct CreateUser {
    email: String,
    role: RecordKey,
    password: Option<Password>,
    name: Option<RecordKey>,
    display_name: Option<String>,
    sends_invitation: bool,
}

request_schemas!(CreateUser = "CreateUser");

impl FromShape for CreateUser {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let email = object.required("email", address);
        let role = object.required("role", roles::name);
        let password = object.optional("password", |password| {
            Password::chosen(password.about("An invitation is mailed if it is absent"))
        });
        let name = object.optional("name", |name| {
            let name = name.about("The id in paths and in the audit; `usr_…` if it is absent");
            name.example("u-1042").parsed(RecordKey::parse)
        });
        let display_name = object.optional("display_name", super::display_name);
        let sends_invitation = object.optional("send_invitation", |flag| {
            flag.about(
                "`false` mails nothing: the user gets a link from you, or uses single sign-on",
            )
            .boolean()
        });
        Some(Self {
            email: email?,
            role: role?,
            password,
            name,
            display_name,
            sends_invitation: sends_invitation.unwrap_or(true),
        })
    }
}

/// Create a user with a password, or invite one by mail
#[utoipa::path(post, path = "/v1/users", tag = "users",
    operation_id = "users_create",
    request_body = CreateUser,
    responses((status = 201, description = "The user", body = api::people::User),
        (status = 409, response = ProblemResponse)))]
pub(super) async fn create(
    app: App,
    caller: Caller<KEYS_WRITE>,
    body: SecretBody<CreateUser>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let CreateUser { email, role, password, name, display_name, sends_invitation } = body.value;
    if display_name.is_some() {
        app.check_protocol(ProtocolRange::TEAMS)?;
    }
    let address = AddressKey::of(&app, &email)?;
    let mut user = User::new(name.unwrap_or_else(super::default_name), role, rand::random());
    user.email = Some(email.clone());
    user.display_name = display_name;
    if let Some(password) = &password {
        user.password_hash = Some(gate::hash(&app, &body.context, password, &email).await?);
    }
    let decide = || async {
        Ok((decide(&app, &caller, &user, address, sends_invitation).await?, user.clone()))
    };
    let terms = (StatusCode::CREATED, Cost::Units(0));
    let (written, user) = match app.commit_decision(&caller, &write, terms, decide).await {
        Err(problem) if problem.code() == Code::Conflict => {
            first_creation(&app, &caller, &write, problem).await?
        }
        committed => committed?,
    };
    let shown = super::shown_unless_deleted(&app, &caller, &written, user).await?;
    Ok(tagged(written.respond(StatusCode::CREATED, &shown), shown.versioned.version))
}

/// Reads a mail address that is to be stored.
pub fn address(item: Item<'_, '_>) -> Option<String> {
    item.example("author@example.com").parsed(parse_address)
}

/// The transaction that stores a new user with its entry in the index of addresses.
pub(crate) fn insertion(user: &User, address: AddressKey) -> Result<Transaction, Problem> {
    let mut transaction = replacing(user, 0)?;
    let entry = UserAddress { address: address.record_key(), user: user.name.clone() };
    transaction.replace(&entry, 0).map_err(internal)?;
    Ok(transaction)
}

async fn decide(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    user: &User,
    address: AddressKey,
    sends_invitation: bool,
) -> Result<Transaction, Problem> {
    let conflict = |detail| Err(Problem::new(Code::Conflict).detail(detail));
    let mut transaction = insertion(user, address)?;
    roles::give(app, caller, &user.role, &mut transaction).await?;
    if app.find::<UserAddress>(caller.tenant, address.record_key()).await?.is_some() {
        return conflict("a user of the tenant has this address");
    }
    if app.find::<User>(caller.tenant, user.name.clone()).await?.is_some() {
        return conflict("a user of the tenant has this name");
    }
    // An operator may name a tenant that does not exist, which must not get into the directory.
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    if !sends_invitation {
        changes::check_free(app, tenant.id, user, user.email.as_deref().unwrap_or_default())
            .await?;
    } else if user.password_hash.is_none() {
        if !app.feature::<Settings>()?.has_mail {
            return conflict(
                "no invitation can be sent without the setting mail.url: give a password, or ask for a link",
            );
        }
        transaction.writes.push(send_mail(app, tenant.id, &mail::invitation(app, &tenant, user)?)?);
    }
    directory::add(app, address, tenant.id).await?;
    Ok(transaction)
}

/// The user of the first request, if that is why the address is taken. Otherwise the problem.
async fn first_creation(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    write: &IdempotentWrite,
    problem: Problem,
) -> Result<(CommittedWrite, User), Problem> {
    let first = app.replay_or(problem, caller.tenant, write).await?;
    let sealed = first.replayed.clone().flatten().ok_or_else(|| internal(()))?;
    let user = serde_json::from_str(&app.unseal(write, &sealed)?).map_err(internal)?;
    Ok((first, user))
}
