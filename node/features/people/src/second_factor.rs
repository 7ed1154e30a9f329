//! `/v1/second-factor`: a user sets up an authenticator app, replaces it or removes it. These routes take the password
//! and no token, because a tenant that demands a second factor starts no session without one.

use api::records::DeletedRecord;
use api::sign_in::{SecondFactorSecret, SecondFactorSet};
use axum::Json;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::people::User;
use protocol::versions::ProtocolRange;
use web::app::App;
use web::error::{Code, HttpResult, Problem, internal};
use web::idempotency::IdempotencyKey;
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::replacing;
use web::query::NoQuery;
use web::reads;

use crate::factors::{self, Factor};
use crate::secret_body::SecretBody;
use crate::sessions::{self, Proof, SignIn};
use crate::{anonymous, changes};

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(begin), Guards::OPEN.since(ProtocolRange::TEAMS))
        .with(handler!(confirm), Guards::OPEN)
        .with(handler!(remove), Guards::OPEN)
}

/// Get a secret for an authenticator app; replacing a second factor needs one of its codes
#[utoipa::path(post, path = "/v1/second-factor", tag = "sign-in", operation_id = "second_factor_begin",
    request_body = SignIn,
    responses((status = 200, description = "The secret, which a code must confirm", body = SecondFactorSecret),
        (status = 401, response = ProblemResponse),
        (status = 403, response = ProblemResponse),
        (status = 409, response = ProblemResponse),
        (status = 429, response = ProblemResponse)))]
async fn begin(app: App, _: NoQuery, _: IdempotencyKey, body: SecretBody<SignIn>) -> HttpResult {
    let account = body.value.account(&app, &body.context).await?;
    factors::demand(&app, &body.context, &account, body.value.code.as_deref()).await?;
    // An app would overwrite the secret that the address has in another tenant.
    let (tenant, _) = app.fetch(reads::tenant(account.tenant)).await?.value;
    let label = format!("{} ({})", account.user.email.as_deref().unwrap_or_default(), tenant.name);
    let (mut factor, version) = Factor::read(&app, &account).await?;
    let secret = factor.begin(&app, &account, &label)?;
    let mut transaction = replacing(&factor, version)?;
    transaction.checks.push(account.unchanged());
    Ok(anonymous::commit(&app, &body.context, tenant.id, transaction)
        .await?
        .respond(StatusCode::OK, &secret))
}

/// Put the new secret in force with one of its codes; the sessions of the user end, and a new one begins
#[utoipa::path(post, path = "/v1/second-factor/confirm", tag = "sign-in", operation_id = "second_factor_confirm",
    request_body = SignIn,
    responses((status = 200, description = "The recovery codes and the session", body = SecondFactorSet),
        (status = 401, response = ProblemResponse),
        (status = 403, response = ProblemResponse),
        (status = 409, response = ProblemResponse),
        (status = 429, response = ProblemResponse)))]
async fn confirm(app: App, _: NoQuery, _: IdempotencyKey, body: SecretBody<SignIn>) -> HttpResult {
    let account = body.value.account(&app, &body.context).await?;
    let code = body.value.code.as_deref().ok_or(Code::SecondFactorNeeded)?;
    let (mut factor, version) = Factor::read(&app, &account).await?;
    let verdict = factor.confirm(&app, &account, code)?;
    let recovery_codes = factors::counted(&app, &body.context, &account, &factor, verdict).await?;
    let user = User {
        has_second_factor: true,
        session_generation: rand::random(),
        ..account.user.clone()
    };
    let mut transaction = changes::replacing_user(&app, &account, &user).await?;
    transaction.replace(&factor, version).map_err(internal)?;
    let session = sessions::start(
        &app,
        &body.context,
        account.tenant,
        &user,
        Proof::Password,
        StatusCode::OK,
        transaction,
    )
    .await?;
    Ok(Json(SecondFactorSet { recovery_codes, session }).into_response())
}

/// Remove the own second factor with one of its codes, unless the tenant demands one
#[utoipa::path(post, path = "/v1/second-factor/remove", tag = "sign-in", operation_id = "second_factor_remove",
    request_body = SignIn,
    responses((status = 200, description = "The user has none", body = DeletedRecord),
        (status = 401, response = ProblemResponse),
        (status = 403, response = ProblemResponse),
        (status = 409, response = ProblemResponse),
        (status = 429, response = ProblemResponse)))]
async fn remove(app: App, _: NoQuery, _: IdempotencyKey, body: SecretBody<SignIn>) -> HttpResult {
    let account = body.value.account(&app, &body.context).await?;
    if sessions::rules(&app, account.tenant).await?.require_second_factor {
        return Err(Problem::new(Code::Conflict)
            .detail("the tenant demands a second factor, so it can only be replaced"));
    }
    factors::demand(&app, &body.context, &account, body.value.code.as_deref()).await?;
    let user = User { has_second_factor: false, ..account.user.clone() };
    let transaction = changes::replacing_user(&app, &account, &user).await?;
    let written = anonymous::commit(&app, &body.context, account.tenant, transaction).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: user.name.to_string(), deleted: true }))
}
