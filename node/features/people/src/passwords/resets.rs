//! `/v1/password-resets`: mails a link to an address, and sets the password of a link.

use std::sync::Arc;

use api::people::{PasswordSet, ResetAccepted};
use axum::Json;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use base::clock;
use protocol::records::Transaction;
use protocol::{Command, TenantId};
use tracing::warn;
use web::app::App;
use web::context::Context;
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotencyKey;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::optimistic::{ATTEMPTS_MAX, contended};
use web::query::NoQuery;
use web::reads;
use web::users::{Settings, send_mail};

use crate::accounts::{ADDRESS_BYTES_MAX, Account, AddressKey};
use crate::attempts::{Attempt, Counter, RESETS};
use crate::directory::NamedTenant;
use crate::hashing::Password;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::tokens::{LinkToken, Purpose, TOKEN_CHARS_MAX};
use crate::{anonymous, directory, gate, mail, sessions};

/// Body of `POST /v1/password-resets`.
#[derive(Debug)]
pub struct RequestReset {
    email: String,
    tenant: Option<NamedTenant>,
}

/// Body of `POST /v1/password-resets/confirm`.
#[derive(Debug)]
pub(super) struct ConfirmReset {
    token: String,
    password: Password,
}

request_schemas!(RequestReset = "RequestPasswordReset", ConfirmReset = "ConfirmPasswordReset");

impl FromShape for RequestReset {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let email = object.required("email", |email| email.text(1..=ADDRESS_BYTES_MAX));
        let tenant = object.optional("tenant", |tenant| {
            let about = "The id or the domain of the only tenant that gets a link";
            tenant.about(about).example("example.com").parsed(NamedTenant::parse)
        });
        Some(Self { email: email?, tenant })
    }
}

impl FromShape for ConfirmReset {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let token = object.required("token", |token| {
            token.about("From the link of a reset or an invitation").text(1..=TOKEN_CHARS_MAX)
        });
        let password = object.required("password", Password::chosen);
        Some(Self { token: token?, password: password? })
    }
}

/// Mail a link that sets a new password, if the address has an account
#[utoipa::path(post, path = "/v1/password-resets", tag = "sign-in",
    operation_id = "passwords_request_reset",
    request_body = RequestReset,
    responses((status = 202, description = "The same for every address", body = ResetAccepted)))]
pub(super) async fn request(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<RequestReset>,
) -> HttpResult {
    body.value.queue(app, body.context)?;
    Ok((StatusCode::ACCEPTED, Json(ResetAccepted { accepted: true })).into_response())
}

impl RequestReset {
    /// Mails the links in the background. The response does not wait, because its time would show whether the address
    /// is known.
    pub fn queue(self, app: App, context: Arc<Context>) -> Result<(), Problem> {
        if !app.feature::<Settings>()?.has_mail {
            return Ok(());
        }
        let place = gate::queue_reset(&app, &context)?;
        tokio::spawn(async move {
            let sent = async {
                let _turn = place.turn().await?;
                send_links(&app, &context, &self).await
            };
            if let Err(problem) = sent.await {
                warn!(reason = problem.message(), "the mail of a password reset was not queued");
            }
        });
        Ok(())
    }
}

async fn send_links(app: &App, context: &Context, wanted: &RequestReset) -> Result<(), Problem> {
    let address = AddressKey::of(app, &wanted.email)?;
    let mut accounts = Vec::new();
    for Account { tenant, user, .. } in
        directory::accounts(app, address, wanted.tenant.as_ref()).await?
    {
        if user.is_suspended || sessions::rules(app, tenant).await?.require_sso {
            continue;
        }
        match app.fetch(reads::tenant(tenant)).await {
            Ok(fetched) => accounts.push((fetched.value.0, user)),
            Err(problem) if problem.code() == Code::NotFound => {}
            Err(problem) => return Err(problem),
        }
    }
    let Some((first, _)) = accounts.first() else { return Ok(()) };
    // Each named tenant has its own counter, so that mails without a link for another tenant cannot use up its limit.
    let named = wanted.tenant.as_ref().map_or(TenantId::CLUSTER, |_| first.id).0.to_be_bytes();
    let counter = Counter::new(app, RESETS, &[&address.0.0, &named])?;
    if counter.record(app, Attempt::Counted(&[])).await?.is_some() {
        return Ok(());
    }
    let mail = mail::reset(app, &accounts)?;
    let mut queued = Ok(());
    // The first tenant with room in its outbox carries the mail.
    for (tenant, _) in &accounts {
        let writes = vec![send_mail(app, tenant.id, &mail)?];
        let transaction = Transaction { writes, ..Transaction::default() };
        let command = Command::Transact(tenant.id, Box::new(transaction));
        let proposed = anonymous::propose(app, context, command, StatusCode::ACCEPTED).await?;
        queued = proposed.written().map(drop);
        if queued.is_ok() {
            break;
        }
    }
    queued
}

/// Set a password with the token of a reset or an invitation; the sessions of the user end
#[utoipa::path(post, path = "/v1/password-resets/confirm", tag = "sign-in",
    operation_id = "passwords_confirm_reset",
    request_body = ConfirmReset,
    responses((status = 200, description = "The password is set", body = PasswordSet),
        (status = 401, response = ProblemResponse)))]
pub(super) async fn confirm(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<ConfirmReset>,
) -> HttpResult {
    let SecretBody { value: ConfirmReset { token, password }, context, .. } = body;
    let mut account = account_of(&app, &token).await?;
    anonymous::admit(&app, &context, account.tenant, &account.user).await?;
    let hash = gate::hash(&app, &context, &password, &super::shown(&account).email).await?;
    for _ in 0..ATTEMPTS_MAX {
        let transaction = super::setting(&app, &account, &hash, None).await?;
        let command = Command::Transact(account.tenant, Box::new(transaction));
        let proposed = anonymous::propose(&app, &context, command, StatusCode::OK).await?;
        if !proposed.is_changed() {
            let written = proposed.written()?;
            sessions::sweep(&app, account.tenant, &account.user).await;
            return Ok(written.respond(StatusCode::OK, &super::shown(&account)));
        }
        account = account_of(&app, &token).await?;
    }
    Err(contended())
}

/// The account of a link that is still good, with the link's effects apart from the password; otherwise 401.
async fn account_of(app: &App, text: &str) -> Result<Account, Problem> {
    let (mut account, purpose) =
        LinkToken::open(app, text, &[Purpose::Mailed, Purpose::Handed]).await?;
    account.user.is_email_verified |= purpose == Purpose::Mailed;
    account.user.unlocked_at = Some(clock::now());
    Ok(account)
}
