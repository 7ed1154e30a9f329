//! A user verifies the own address, or changes to another one. It takes effect with the link that this address gets.

use api::records::Resource as _;
use axum::http::StatusCode;
use protocol::people::User;
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{ANY, Caller};
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotencyKey;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::NoQuery;
use web::reads;
use web::users::{Settings, send_mail};

use crate::attempts::{Attempt, Counter, RESETS};
use crate::hashing::Password;
use crate::passwords::{check_current, own_account};
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::tokens::{LinkToken, Purpose, TOKEN_CHARS_MAX};
use crate::{anonymous, changes, mail, users};

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(request), Guards::WRITE.since(ProtocolRange::TEAMS))
        .with(handler!(confirm), Guards::OPEN)
}

/// Body of `PUT /v1/me/email`.
#[derive(Debug)]
struct ChangeEmail {
    email: String,
    password: Password,
}

/// Body of `POST /v1/email-verifications`.
#[derive(Debug)]
struct VerifyEmail(String);

request_schemas!(ChangeEmail = "ChangeEmail", VerifyEmail = "VerifyEmail");

impl FromShape for ChangeEmail {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let email = object.required("email", users::address);
        let password = object.required("current_password", Password::given);
        Some(Self { email: email?, password: password? })
    }
}

impl FromShape for VerifyEmail {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object
            .required("token", |token| {
                token.about("From the mailed link").text(1..=TOKEN_CHARS_MAX)
            })
            .map(Self)
    }
}

/// Mail a link that verifies the own address, or a new one
#[utoipa::path(put, path = "/v1/me/email", tag = "sessions", operation_id = "emails_change",
    request_body = ChangeEmail,
    responses((status = 200, description = "The user, with `pending_email`", body = api::people::User),
        (status = 409, response = ProblemResponse),
        (status = 429, response = ProblemResponse)))]
async fn request(app: App, caller: Caller<ANY>, body: SecretBody<ChangeEmail>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let account = own_account(&app, &caller).await?;
    if !app.feature::<Settings>()?.has_mail {
        return Err(Problem::new(Code::Conflict)
            .detail("this cluster sends no mail, so only an admin changes addresses"));
    }
    check_current(&app, &body.context, &account, &body.value.password).await?;
    Counter::of_account(&app, RESETS, &account, &[])?.admit(&app, Attempt::Counted(&[])).await?;
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let decide = || async {
        let now = own_account(&app, &caller).await?;
        let user = User { pending_email: Some(body.value.email.clone()), ..now.user };
        let mut transaction = replacing(&user, now.stored.version)?;
        transaction.writes.push(send_mail(
            &app,
            tenant.id,
            &mail::verification(&app, &tenant, &user)?,
        )?);
        Ok((transaction, ()))
    };
    let (written, ()) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    Ok(written.respond(StatusCode::OK, &own_account(&app, &caller).await?.shown()))
}

/// Verify an address with the token of its link; a new address ends the sessions of the user
#[utoipa::path(post, path = "/v1/email-verifications", tag = "sign-in", operation_id = "emails_verify",
    request_body = VerifyEmail,
    responses((status = 200, description = "The user", body = api::people::User),
        (status = 401, response = ProblemResponse),
        (status = 403, response = ProblemResponse),
        (status = 409, response = ProblemResponse)))]
async fn confirm(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<VerifyEmail>,
) -> HttpResult {
    let (account, _) = LinkToken::open(&app, &body.value.0, &[Purpose::Address]).await?;
    anonymous::admit(&app, &body.context, account.tenant, &account.user).await?;
    let mut user = account.user.clone();
    changes::set_address(
        &mut user,
        account.user.pending_email.clone().ok_or_else(Problem::unauthenticated)?,
    );
    user.is_email_verified = true;
    let transaction = changes::replacing_user(&app, &account, &user).await?;
    let written = anonymous::commit(&app, &body.context, account.tenant, transaction).await?;
    let shown = user.show(written.versioned()?);
    Ok(written.respond(StatusCode::OK, &shown))
}
