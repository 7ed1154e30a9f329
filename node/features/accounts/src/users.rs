//! `/v1/users`: the users of a tenant, their roles, and access tokens for them.

use api::List;
use api::records::DeletedRecord;
use api::users::UserRole;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use protocol::records::{Admission, Check, RecordId, RecordKey, Transaction};
use protocol::{Command, Refusal};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use web::app::{App, refused};
use web::auth::users::{Token, User};
use web::auth::{Caller, KEYS_READ, KEYS_WRITE, Principal};
use web::conditions::Conditions;
use web::error::{Code, Problem};
use web::headers::Credential;
use web::idempotency::Idempotency;
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::query::{Consistency, NoQuery, Page, Query, Read, Segments};

const ONE: &str = "/v1/users/{name}";
const TOKEN_TTL_S_MAX: u64 = 15 * 60;

/// The user name in the request path.
type Named = Result<Segments<(RecordKey,)>, Problem>;

/// The routes of this file.
pub(crate) fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(put, delete)).routes(routes!(token))
}

/// Body of `PUT /v1/users/{name}`.
#[derive(Debug)]
struct PutUser(UserRole);

/// Body of `POST /v1/users/{name}/tokens`.
#[derive(Debug)]
struct CreateToken {
    ttl_s: u64,
}

request_schemas!(PutUser = "PutUser", CreateToken = "CreateAccessToken");

impl FromShape for PutUser {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.required("role", |role| role.one_of(&UserRole::NAMES)).map(Self)
    }
}

impl FromShape for CreateToken {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let ttl_s = object.optional("ttl_s", |s| {
            s.about("Seconds until it expires; 900 if absent").integer(1..=TOKEN_TTL_S_MAX)
        });
        Some(Self { ttl_s: ttl_s.unwrap_or(TOKEN_TTL_S_MAX) })
    }
}

/// Users of the tenant, by name
#[utoipa::path(get, path = "/v1/users", tag = "users",
    operation_id = "users_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::users::User>)))]
async fn list(
    State(app): State<App>,
    caller: Caller<KEYS_READ>,
    Query(page): Query<Read<Page>>,
) -> Result<Response, Problem> {
    app.list_records::<User>(caller.tenant, None, page).await
}

/// Create a user or change the role
#[utoipa::path(put, path = ONE, tag = "users",
    operation_id = "users_put",
    params(("name" = String, Path, description = "The user; at most 200 bytes"), Conditions),
    responses((status = 200, description = "The user", body = api::users::User)))]
async fn put(
    State(app): State<App>,
    caller: Caller<KEYS_WRITE>,
    path: Named,
    _: NoQuery,
    conditions: Conditions,
    idempotency: Idempotency,
    body: Json<PutUser>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    let (Segments((name,)), PutUser(role)) = (path?, body.value);
    if !caller.scopes().covers(role.scopes()) {
        return Err(refused(Refusal::ScopesExceeded));
    }
    app.put_record(&caller, User { name, role }, &conditions, &write).await
}

/// Delete a user; the tokens end at once
#[utoipa::path(delete, path = ONE, tag = "users",
    operation_id = "users_delete",
    params(("name" = String, Path, description = "The user")),
    responses((status = 200, description = "The user is deleted", body = DeletedRecord),
        (status = 404, response = ProblemResponse)))]
async fn delete(
    State(app): State<App>,
    caller: Caller<KEYS_WRITE>,
    path: Named,
    _: NoQuery,
    idempotency: Idempotency,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, BodyDigests::of_nothing());
    let Segments((name,)) = path?;
    app.delete_record(&caller, RecordId::of::<User>(name), &Conditions::default(), &write).await
}

/// Issue an access token; its requests count against the limits of the calling API key
#[utoipa::path(post, path = "/v1/users/{name}/tokens", tag = "users",
    operation_id = "users_create_token",
    params(("name" = String, Path, description = "The user")),
    responses((status = 201, description = "The token", body = api::users::AccessToken),
        (status = 404, response = ProblemResponse)))]
async fn token(
    State(app): State<App>,
    caller: Caller<KEYS_WRITE>,
    path: Named,
    _: NoQuery,
    headers: HeaderMap,
    idempotency: Idempotency,
    body: Json<CreateToken>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    let Segments((user,)) = path?;
    if !matches!(caller.principal, Principal::ApiKey(_)) {
        return Err(Problem::new(Code::ScopeMissing).detail("only an API key issues tokens"));
    }
    let tenant = caller.tenant;
    let id = RecordId::of::<User>(user.clone());
    let api_key = Credential::read(&headers)?.expose().to_owned();
    let new = Token {
        api_key,
        user,
        user_created_at: app
            .record(tenant, id.clone(), Consistency::Linearizable)
            .await?
            .0
            .created_at,
        expires_at: actors::clock::wall().plus_ms(body.value.ttl_s * 1000),
    };
    let mut access_token = new.seal(&app)?;
    // The transaction writes no record: it counts the request and adds it to the audit.
    let (billing, _held) = caller.billing(&app);
    let checks = vec![(id, Check::Exists)];
    let admission = Admission::Request { billing, units: 0 };
    let command =
        Command::Transact(tenant, Box::new(Transaction { checks, admission, writes: Vec::new() }));
    let written = app
        .propose(tenant, command, &write, Some(&access_token), StatusCode::CREATED)
        .await?
        .written()?;
    if let Some(Some(first)) = &written.replayed {
        access_token = app.unseal(&write, first)?;
    }
    let issued = Token::open(&app, &access_token)?;
    // The first request may have come from a key with more scopes.
    if issued.api_key != new.api_key {
        return Err(refused(Refusal::IdempotencyMismatch));
    }
    let expires_at = issued.expires_at.to_string();
    Ok(written.respond(StatusCode::CREATED, &api::users::AccessToken { access_token, expires_at }))
}
