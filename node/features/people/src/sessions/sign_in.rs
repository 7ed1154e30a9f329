//! Signing in with a password, and the two reads that a client needs before it has a credential.

use api::people::{SessionTokens, SignInOptions, TokenKey, TokenKeys};
use api::whoami::TenantOfKey;
use axum::Json;
use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::IntoResponse as _;
use protocol::TenantId;
use protocol::people::User;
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
use web::users::Settings;

use super::Proof;
use crate::accounts::{ADDRESS_BYTES_MAX, Account, AddressKey};
use crate::directory::{self, NamedTenant};
use crate::gate::Guess;
use crate::hashing::Password;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::{anonymous, factors};

/// Body of `POST /v1/sessions`.
#[derive(Debug)]
pub struct SignIn {
    email: String,
    password: Password,
    tenant: Option<NamedTenant>,
    pub(crate) code: Option<String>,
}

/// A user who has just signed in.
#[derive(Debug)]
pub struct Entered {
    pub tenant: TenantId,
    pub user: User,
    pub tokens: SessionTokens,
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
        (status = 403, response = ProblemResponse),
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
        let code = object.optional("code", |code| {
            code.about("From the authenticator app, or a recovery code")
                .text(1..=factors::CODE_CHARS_MAX)
        });
        Some(Self { email: email?, password: password?, tenant, code })
    }

    /// Checks the password and starts a session. The audit records `status` as that of the response.
    pub(crate) async fn enter(
        self,
        app: &App,
        context: &Context,
        status: StatusCode,
    ) -> Result<Entered, Problem> {
        let account = self.account(app, context).await?;
        factors::demand(app, context, &account, self.code.as_deref()).await?;
        start_session(app, context, account, status).await
    }

    /// The account that has the password and may use it. The code is not checked.
    pub(crate) async fn account(&self, app: &App, context: &Context) -> Result<Account, Problem> {
        let Self { email, password, tenant, .. } = self;
        let address = AddressKey::of(app, email)?;
        let guess = Guess::begin(app, context, address).await?;
        let accounts = directory::accounts(app, address, tenant.as_ref()).await?;
        let mut matched = guess.judge(app, password, accounts.clone()).await?;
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
        anonymous::admit(app, context, account.tenant, &account.user).await?;
        if super::rules(app, account.tenant).await?.require_sso {
            return Err(Problem::new(Code::SsoRequired).detail(format!(
                "this tenant takes no passwords: sign in at /v1/sso/{}/start",
                account.tenant
            )));
        }
        Ok(account)
    }
}

/// Starts a session, as long as the account has the password and the second factor that were checked.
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
        match super::start(app, context, tenant, &user, Proof::Password, status, with).await {
            Err(problem) if matches!(problem.code(), Code::Conflict | Code::NotFound) => {}
            started => return Ok(Entered { tenant, user, tokens: started? }),
        }
        let now = Account::named(app, tenant, user.name).await?;
        let now = now.filter(|now| now.user.session_generation == user.session_generation);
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
    let shown = |signing: SigningKey| TokenKey {
        kty: "OKP".to_owned(),
        crv: "Ed25519".to_owned(),
        alg: "EdDSA".to_owned(),
        usage: "sig".to_owned(),
        kid: signing.id(),
        x: signing.public(),
    };
    let keys = SigningKey::published(&app)?.into_iter().map(shown).collect();
    Ok(([(CACHE_CONTROL, "max-age=300")], Json(TokenKeys { keys })).into_response())
}
