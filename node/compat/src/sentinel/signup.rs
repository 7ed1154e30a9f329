//! `POST /v1/keys/users`: the sign-up of `SentinelDF`, which asks for no password.

use api::people::SignedUp;
use people::SecretBody;
use protocol::Name;
use serde_json::{Value, json};
use web::app::App;
use web::error::Problem;
use web::idempotency::IdempotencyKey;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(sign_up), Guards::OPEN)
}

/// Body of `POST /v1/keys/users`.
#[derive(Debug)]
struct NewUser {
    tenant: Name,
    email: String,
}

request_schemas!(NewUser = "SignUpForKey");

impl FromShape for NewUser {
    const BODY_BYTES_MAX: usize = people::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let email = object.required("email", people::address);
        let name = object.required("name", |name| name.parsed(Name::parse));
        // A form sends an empty text for a field that is left blank.
        let company = object.optional("company", |company| {
            company.about("Names the tenant; else `name` does").text(0..=200)
        });
        let company = company.and_then(|company| Name::parse(company.trim()).ok());
        Some(Self { tenant: company.unwrap_or(name?), email: email? })
    }
}

/// Create a trial tenant with an API key, in the form of the published client; 404 unless `auth.signup` is set
#[utoipa::path(post, path = "/v1/keys/users", tag = "sign-in",
    operation_id = "signup_for_key",
    request_body = NewUser,
    responses((status = 200, description = "`user_id`, `email`, `api_key` and `message`", body = Value),
        (status = 404, response = ProblemResponse),
        (status = 429, response = ProblemResponse)))]
async fn sign_up(
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<NewUser>,
) -> Result<axum::Json<Value>, Problem> {
    let NewUser { tenant, email } = body.value;
    let SignedUp { id, api_key, user, .. } =
        people::sign_up_without_password(&app, &body.context, tenant, email).await?;
    Ok(axum::Json(json!({
        "user_id": user.name, "email": user.email, "api_key": api_key, "tenant_id": id,
        "message": "Store the API key now: it is shown only once.",
    })))
}
