//! Signing in with a password, and the two reads that a client needs before it has a credential.

use api::people::{SessionTokens, SignInOptions, TokenKey, TokenKeys};
use api::whoami::TenantOfKey;
use axum::Json;
use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::IntoResponse as _;
use protocol::people::{SignInMethod, User};
use protocol::records::{Check, RecordId, Transaction};
use web::app::App;
use web::auth::tokens::SigningKey;
use web::context::Context;
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotencyKey;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::optimistic::{ATTEMPTS_MAX, contended};
use web::query::NoQuery;
use web::reads;

use super::cookies::Entered;
use crate::accounts::{ADDRESS_BYTES_MAX, Account, AddressKey};
use crate::directory::{self, NamedTenant};
use crate::gate::Guess;
use crate::hashing::Password;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::settings::Settings;

/// Body of `POST /v1/sessions`.
#[derive(Debug)]
pub struct SignIn {
    email: String,
    password: Password,
    tenant: Option<NamedTenant>,
}

request_schemas!(SignIn = "CreateSession");

impl FromShape for SignIn {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Self::read(object, "email")
    }
}

/// Sign in with a password
#[utoipa::path(post, path = "/v1/sessions", tag = "sign-in",
    operation_id = "sessions_create",
    request_body = SignIn,
    responses((status = 201, description = "The tokens of a new session", body = SessionTokens),
        (status = 401, response = ProblemResponse),
        (status = 409, response = ProblemResponse),
        (status = 429, response = ProblemResponse)))]
pub(super) async fn create(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<SignIn>,
) -> HttpResult {
    let entered = body.value.enter(&app, &body.context, StatusCode::CREATED).await?;
    Ok((StatusCode::CREATED, Json(entered.tokens)).into_response())
}

impl SignIn {
    /// Reads the fields of a body that has the mail address under this name.
    pub fn read(object: &mut Object<'_, '_>, address: &'static str) -> Option<Self> {
        let email = object.required(address, |email| email.text(1..=ADDRESS_BYTES_MAX));
        let password = object.required("password", Password::given);
        let tenant = object.optional("tenant", |tenant| {
            let about = "The id or the domain; needed if the password fits in several tenants";
            tenant.about(about).example("example.com").parsed(NamedTenant::parse)
        });
        Some(Self { email: email?, password: password?, tenant })
    }

    /// Checks the password and starts a session. The audit records `status` as that of the response.
    pub(super) async fn enter(
        self,
        app: &App,
        context: &Context,
        status: StatusCode,
    ) -> Result<Entered, Problem> {
        let Self { email, password, tenant } = self;
        let address = AddressKey::of(app, &email)?;
        let guess = Guess::begin(app, context, address).await?;
        let accounts = directory::accounts(app, address, tenant.as_ref()).await?;
        let mut matched = guess.judge(app, &password, accounts.clone()).await?;
        for Account { tenant, user, .. } in accounts.iter().filter(|_| matched.is_empty()) {
            app.record_failed_sign_in(*tenant, context, &user.name);
        }
        if matched.len() > 1 {
            let mut tenants = Vec::new();
            for account in matched {
                let (stored, _) = app.fetch(reads::tenant(account.tenant)).await?.value;
                tenants
                    .push(TenantOfKey { id: stored.id.to_string(), name: stored.name.to_string() });
            }
            let detail = "the password fits in several tenants: name one of `tenants` as `tenant`";
            return Err(Problem::new(Code::Conflict).detail(detail).tenants(tenants));
        }
        let account = matched.pop().ok_or_else(Problem::unauthenticated)?;
        if tenant.is_some() {
            directory::repair(app, address, account.tenant).await;
        }
        start_session(app, context, account, status).await
    }
}

/// Starts a session, as long as the account has the password that was checked.
async fn start_session(
    app: &App,
    context: &Context,
    mut account: Account,
    status: StatusCode,
) -> Result<Entered, Problem> {
    for _ in 0..ATTEMPTS_MAX {
        let Account { tenant, user, stored } = account;
        let unchanged = (RecordId::of::<User>(user.name.clone()), Check::Unchanged(stored.version));
        let with = Transaction { checks: vec![unchanged], ..Transaction::default() };
        match super::start(app, context, tenant, &user, SignInMethod::Password, status, with).await
        {
            Err(problem) if matches!(problem.code(), Code::Conflict | Code::NotFound) => {}
            started => return Ok(Entered { tenant, user, tokens: started? }),
        }
        let now = Account::named(app, tenant, user.name).await?;
        let now = now.filter(|now| now.user.password_hash == user.password_hash);
        account = now.ok_or_else(Problem::unauthenticated)?;
    }
    Err(contended())
}

/// Whether this cluster offers sign-up and sends mail
#[utoipa::path(get, path = "/v1/sign-in", tag = "sign-in",
    operation_id = "sign_in_options",
    responses((status = 200, description = "The offers", body = SignInOptions)))]
pub(super) async fn options(app: App, _: NoQuery) -> HttpResult {
    let settings = app.feature::<Settings>()?;
    Ok(Json(SignInOptions { signup: settings.signup, mail: settings.has_mail }).into_response())
}

/// The public keys that verify access tokens
#[utoipa::path(get, path = "/.well-known/jwks.json", tag = "sign-in",
    operation_id = "sessions_keys",
    responses((status = 200, description = "A JWK set", body = TokenKeys)))]
pub(super) async fn keys(app: App, _: NoQuery) -> HttpResult {
    let signing = SigningKey::of(&app)?;
    let key = TokenKey {
        kty: "OKP".to_owned(),
        crv: "Ed25519".to_owned(),
        alg: "EdDSA".to_owned(),
        usage: "sig".to_owned(),
        kid: signing.id(),
        x: signing.public(),
    };
    Ok(([(CACHE_CONTROL, "max-age=300")], Json(TokenKeys { keys: vec![key] })).into_response())
}
