//! APFA's sign-up and sign-in. The access token is that of a native session, and the refresh token is in a cookie.
//!
//! Invariant: no body has the refresh token, and no page of an unlisted origin can set or use the cookie.

use axum::body::Body;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, COOKIE, ORIGIN, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::IntoResponse as _;
use people::cookies::{self, Entered};
use people::{BODY_BYTES_MAX, Password, Renewal, RequestReset, SecretBody, SignIn, SignUp};
use protocol::{Name, TenantId};
use serde_json::{Map, Value, json};
use web::app::App;
use web::auth::tokens::ACCESS_TOKEN_S;
use web::auth::users::role_scopes;
use web::error::{Code, HttpResult, Problem};
use web::idempotency::IdempotencyKey;
use web::json::{Empty, FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;
use web::signed::Origin;
use web::{body, reads};

use super::account::profile;

const COOKIE_NAME: &str = "refresh_token";
const FORM: &str = "application/x-www-form-urlencoded";
/// The name of the tenant of a person who gives no `username`.
const UNNAMED: &str = "APFA";

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(token), Guards::OPEN)
        .with(handler!(refresh), Guards::OPEN)
        .with(handler!(revoke), Guards::OPEN)
        .with(handler!(register), Guards::OPEN)
        .with(handler!(reset), Guards::OPEN)
}

request_schemas!(Credentials = "ApfaCredentials", Registration = "ApfaRegistration");

/// Body of `POST /apfa/token`, as JSON or as a form.
#[derive(Debug)]
struct Credentials(SignIn);

impl FromShape for Credentials {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        SignIn::read(object, "username").map(Self)
    }
}

/// APFA: sign in with the mail address as `username`
#[utoipa::path(post, path = "/apfa/token", tag = "sign-in", operation_id = "apfa_token",
    request_body(content((Credentials = "application/json"), (Credentials = "application/x-www-form-urlencoded"))),
    responses((status = 200, description = "`access_token` and `user_profile`; a cookie has the refresh token", body = Value),
        (status = 401, response = ProblemResponse)))]
async fn token(app: App, _: NoQuery, _: IdempotencyKey, jar: Jar, request: Request) -> HttpResult {
    let body = SecretBody::<Credentials>::from_request(as_json(request).await?, &app).await?;
    let Entered { tenant, user, tokens } =
        cookies::sign_in(&app, &body.context, body.value.0).await?;
    let (stored, _) = app.fetch(reads::tenant(tenant)).await?.value;
    let scopes = role_scopes(&app, tenant, &user.role).await?.unwrap_or_default();
    let client = body.context.client();
    let shown = json!({
        "access_token": tokens.access_token, "refresh_token": "httponly_cookie", "token_type": "bearer",
        "expires_in": tokens.expires_in, "requires_mfa": false, "mfa_methods": [],
        "user_profile": profile(&stored, &user.name, user.email.as_deref(), scopes),
        "session_metadata": {"session_id": tokens.id, "user_id": user.name.as_str(), "is_active": true,
            "ip_address": client.address.map(|address| address.to_string()), "user_agent": client.user_agent,
            "created_at": base::clock::now().to_string(), "last_activity": base::clock::now().to_string(),
            "security_flags": ["password_authenticated"]},
    });
    Ok((jar.set(&tokens.refresh_token, cookies::LIFETIME_S), axum::Json(shown)).into_response())
}

/// Turns a form into JSON with the same fields, so that one reader checks both.
async fn as_json(request: Request) -> Result<Request, Problem> {
    let media = request
        .headers()
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok()?.split(';').next());
    if !media.is_some_and(|media| media.trim().eq_ignore_ascii_case(FORM)) {
        return Ok(request);
    }
    let (mut head, form) = request.into_parts();
    let form = body::read(TenantId::CLUSTER, &head.headers, form, BODY_BYTES_MAX).await?;
    let mut fields = Map::new();
    for (name, value) in url::form_urlencoded::parse(&form.bytes) {
        if fields.insert(name.into_owned(), value.into()).is_some() {
            return Err(Problem::malformed("a field of the form is repeated"));
        }
    }
    head.headers.remove(CONTENT_LENGTH);
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(Request::from_parts(head, Body::from(Value::Object(fields).to_string())))
}

/// APFA: exchange the cookie for an access token and the next cookie
#[utoipa::path(post, path = "/apfa/token/refresh", tag = "sign-in", operation_id = "apfa_token_refresh",
    responses((status = 200, description = "`access_token`", body = Value),
        (status = 401, response = ProblemResponse)))]
async fn refresh(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    jar: Jar,
    body: SecretBody<Empty>,
) -> HttpResult {
    let shown = |token: &str| {
        axum::Json(
            json!({"access_token": token, "token_type": "bearer", "expires_in": ACCESS_TOKEN_S}),
        )
    };
    Ok(match cookies::refresh(&app, &body.context, &jar.tokens()).await? {
        Renewal::Exchanged(written, tokens) => {
            let cookie = jar.set(&tokens.refresh_token, cookies::LIFETIME_S);
            written.complete((cookie, shown(&tokens.access_token)).into_response())
        }
        Renewal::Shared(api::people::SessionTokens { access_token, .. }) => {
            shown(&access_token).into_response()
        }
    })
}

/// APFA: end the session of the cookie
#[utoipa::path(post, path = "/apfa/token/revoke", tag = "sign-in", operation_id = "apfa_token_revoke",
    responses((status = 200, description = "The same with and without a session", body = Value)))]
async fn revoke(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    jar: Jar,
    body: SecretBody<Empty>,
) -> HttpResult {
    cookies::sign_out(&app, &body.context, &jar.tokens()).await?;
    Ok((jar.set("", 0), axum::Json(json!({"message": "The session has ended"}))).into_response())
}

/// Body of `POST /apfa/register`.
#[derive(Debug)]
struct Registration {
    name: Option<Name>,
    email: String,
    password: Password,
    confirmation: Option<Password>,
}

impl FromShape for Registration {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let name = object
            .optional("username", |name| name.about("The name of the tenant").parsed(Name::parse));
        let email = object.required("email", people::address);
        let password = object.required("password", Password::chosen);
        let confirmation = object.optional("confirm_password", Password::given);
        Some(Self { name, email: email?, password: password?, confirmation })
    }
}

/// APFA: create a trial tenant and its admin; 404 unless `auth.signup` is set
#[utoipa::path(post, path = "/apfa/register", tag = "sign-in", operation_id = "apfa_register",
    request_body = Registration,
    responses((status = 201, description = "The user, who can sign in at once", body = Value),
        (status = 404, response = ProblemResponse),
        (status = 409, response = ProblemResponse)))]
async fn register(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<Registration>,
) -> HttpResult {
    let Registration { name, email, password, confirmation } = body.value;
    if confirmation.is_some_and(|confirmation| confirmation != password) {
        return Err(Problem::invalid("/confirm_password", "must equal `password`"));
    }
    let name = name.map_or_else(|| Name::parse(UNNAMED), Ok).map_err(web::error::internal)?;
    let sign_up = SignUp { name, email: email.clone(), password };
    let made = sign_up.carry_out_once(&app, &body.context).await?;
    let shown = json!({"user_id": made.user.name, "username": email, "email": email, "registration_status": "active",
        "verification_token_sent": false, "next_steps": ["Sign in with the mail address as the username"]});
    Ok((StatusCode::CREATED, axum::Json(shown)).into_response())
}

/// APFA: mail a link that sets a new password, if the address has an account
#[utoipa::path(post, path = "/apfa/auth/reset-password", tag = "sign-in", operation_id = "apfa_reset_password",
    request_body = RequestReset,
    responses((status = 202, description = "The same for every address", body = Value)))]
async fn reset(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<RequestReset>,
) -> HttpResult {
    body.value.queue(app, body.context)?;
    Ok((StatusCode::ACCEPTED, axum::Json(json!({"accepted": true}))).into_response())
}

/// The cookies of a request that a program, a page of this origin or a page of `http.cors_origins` has sent.
struct Jar {
    headers: HeaderMap,
    own: Origin,
}

impl FromRequestParts<App> for Jar {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let own = Origin::from_request_parts(parts, app).await?;
        let headers = parts.headers.clone();
        // `SameSite` is not enough: a form of any site could sign a visitor in to the tenant of its author.
        let is_allowed = headers.get(ORIGIN).is_none_or(|page| {
            page == own.as_str()
                || headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin")
                || app
                    .http_state
                    .front_door
                    .cors
                    .origins
                    .iter()
                    .any(|listed| listed != "*" && page == listed)
        });
        if !is_allowed {
            let detail = "http.cors_origins does not name the origin of this page";
            return Err(Problem::new(Code::AddressRefused).detail(detail));
        }
        Ok(Self { headers, own })
    }
}

impl Jar {
    /// Another program on the same host may have a cookie of the same name.
    fn tokens(&self) -> Vec<&str> {
        let lines = self
            .headers
            .get_all(COOKIE)
            .iter()
            .filter_map(|line| std::str::from_utf8(line.as_bytes()).ok());
        let pairs =
            lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
        pairs.filter(|(name, _)| *name == COOKIE_NAME).map(|(_, token)| token).collect()
    }

    /// The path is `/`, because a proxy may serve these routes below any prefix, or below none.
    fn set(&self, token: &str, lifetime_s: u64) -> [(HeaderName, String); 1] {
        let secure = if self.own.as_str().starts_with("https:") { "; Secure" } else { "" };
        [(
            SET_COOKIE,
            format!(
                "{COOKIE_NAME}={token}; Max-Age={lifetime_s}; Path=/; HttpOnly; SameSite=Strict{secure}"
            ),
        )]
    }
}
