//! `POST /v1/signup`: a person creates a trial tenant and becomes its first admin, if the operator allows it.

use api::people::SignedUp;
use api::records::Resource as _;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use protocol::people::{FixedRole, User};
use protocol::plans::{BuiltInPlan, Overrides};
use protocol::records::RecordKey;
use protocol::tenants::{self, NewTenant, Tenant};
use protocol::{Command, Name, Reply, TenantId};
use tracing::warn;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use web::app::{App, CommittedWrite, Proposed};
use web::error::Problem;
use web::first_key::FirstKey;
use web::idempotency::Idempotency;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::query::NoQuery;
use web::records::internal;

use crate::accounts::AddressKey;
use crate::attempts::{Attempt, Counter, SIGNUPS, client_of};
use crate::hashing::Password;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::settings::Settings;
use crate::{anonymous, directory, gate, mail, users};

/// The routes of this file.
pub(crate) fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(sign_up))
}

/// Body of `POST /v1/signup`.
#[derive(Debug)]
struct SignUp {
    name: Name,
    email: String,
    password: Password,
}

request_schemas!(SignUp = "SignUp");

impl FromShape for SignUp {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let name = object.required("name", |name| name.about("Of the tenant").parsed(Name::parse));
        let email = object.required("email", users::address);
        let password = object.required("password", Password::chosen);
        Some(Self { name: name?, email: email?, password: password? })
    }
}

/// Create a trial tenant with an API key and an admin; 404 unless `auth.signup` is set
#[utoipa::path(post, path = "/v1/signup", tag = "sign-in",
    operation_id = "signup",
    request_body = SignUp,
    responses((status = 201, description = "The tenant, its key and its admin", body = SignedUp),
        (status = 404, response = ProblemResponse),
        (status = 429, response = ProblemResponse)))]
async fn sign_up(
    State(app): State<App>,
    _: NoQuery,
    _: Idempotency,
    body: SecretBody<SignUp>,
) -> Result<Response, Problem> {
    if !app.feature::<Settings>()?.signup {
        return Err(Problem::not_found());
    }
    app.check_disk(1)?;
    let counter = Counter::new(&app, SIGNUPS, &[&client_of(&body.context).0])?;
    counter.admit(&app, Attempt::Counted(&[])).await?;
    let hash = gate::hash(&app, &body.context, &body.value.password).await?;
    // The writes go on if the client leaves, because a tenant without its admin cannot be used.
    tokio::spawn(create(app, body, hash)).await.map_err(internal)?
}

async fn create(app: App, body: SecretBody<SignUp>, hash: String) -> Result<Response, Problem> {
    let SecretBody { value: SignUp { name, email, .. }, context, .. } = body;
    let id = TenantId(uuid::Uuid::now_v7().as_u128());
    let address = AddressKey::of(&app, &email)?;
    let role = RecordKey::constant(FixedRole::Admin.name());
    let mut admin = User::new(users::default_name(), role, rand::random());
    admin.email = Some(email);
    admin.password_hash = Some(hash);

    let FirstKey { api_key, key } = FirstKey::new(&app, id)?;
    let built_in = BuiltInPlan::Trial.plan();
    let plan = app.map()?.plans.get(&built_in.name).cloned().unwrap_or(built_in);
    let overrides = Overrides::default();
    let new = NewTenant { name, plan, overrides, domain: None, time_zone: None, region: None, key };
    let command = Command::Tenant(id, tenants::Command::Create(Box::new(new)));
    anonymous::identify(&context, id, &admin.name);
    let created = anonymous::propose(&app, &context, command, StatusCode::CREATED).await?;
    let Reply::TenantCreated(tenant, key) = created.written()?.reply else {
        return Err(internal(()));
    };
    let written = match Box::pin(add_admin(&app, &tenant, &admin, address)).await {
        Ok(written) => written,
        Err(problem) => {
            Box::pin(abandon(&app, id)).await;
            return Err(problem);
        }
    };
    let shown = SignedUp {
        id: id.to_string(),
        name: tenant.name.to_string(),
        plan: tenant.plan.name().to_owned(),
        status: tenant.status(tenant.created_at).name().to_owned(),
        trial_ends_at: tenant.trial_ends_at.map(|at| at.to_string()),
        api_key: api_key.text().to_owned(),
        key_id: key.id.0,
        key_prefix: key.prefix.clone(),
        user: admin.show(written.versioned()?),
    };
    Ok((StatusCode::CREATED, axum::Json(shown)).into_response())
}

async fn add_admin(
    app: &App,
    tenant: &Tenant,
    admin: &User,
    address: AddressKey,
) -> Result<CommittedWrite, Problem> {
    Box::pin(directory::add(app, address, tenant.id)).await?;
    let mut transaction = users::insertion(admin, address)?;
    if app.feature::<Settings>()?.has_mail {
        transaction.writes.push(mail::send(app, tenant.id, &mail::welcome(app, tenant, admin)?)?);
    }
    app.propose_transaction(tenant.id, transaction).await?.written()
}

/// Deletes a tenant whose key was never returned to the client.
async fn abandon(app: &App, tenant: TenantId) {
    let deleted = async {
        let command = Command::Tenant(tenant, tenants::Command::Delete);
        let group = app.map()?.shard_of(tenant);
        app.propose_without_key(group, command, None).await.and_then(Proposed::written)
    };
    if let Err(problem) = deleted.await {
        warn!(%tenant, reason = problem.message(), "the tenant of a failed sign-up stays");
    }
}
