//! `POST /v1/signup`: a person creates a trial tenant and becomes its first admin, if the operator allows it.

use std::sync::Arc;

use api::people::SignedUp;
use api::records::Resource as _;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::people::{FixedRole, User};
use protocol::plans::{BuiltInPlan, Overrides};
use protocol::records::RecordKey;
use protocol::tenants::{self, NewTenant, Tenant};
use protocol::{Command, Name, Reply, TenantId};
use tracing::warn;
use web::app::{App, CommittedWrite, Proposed};
use web::boxed;
use web::context::Context;
use web::error::{Code, HttpResult, Problem, internal};
use web::first_key::FirstKey;
use web::idempotency::IdempotencyKey;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;
use web::users::{Settings, send_mail};

use crate::accounts::AddressKey;
use crate::attempts::{Attempt, Counter, SIGNUPS, client_of};
use crate::hashing::Password;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::{anonymous, directory, gate, mail, users};

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(sign_up), Guards::OPEN)
}

/// Body of `POST /v1/signup`.
#[derive(Debug)]
pub struct SignUp {
    /// The name of the tenant.
    pub name: Name,
    pub email: String,
    pub password: Password,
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
async fn sign_up(app: App, _: NoQuery, _: IdempotencyKey, body: SecretBody<SignUp>) -> HttpResult {
    let shown = body.value.carry_out(&app, &body.context).await?;
    Ok((StatusCode::CREATED, axum::Json(shown)).into_response())
}

impl SignUp {
    /// Creates the tenant, its key and its admin.
    #[boxed]
    pub async fn carry_out(self, app: &App, context: &Arc<Context>) -> Result<SignedUp, Problem> {
        admit(app, context).await?;
        self.commit(app, context).await
    }

    /// Like [`Self::carry_out`], for a client that cannot name a tenant when it signs in: 409 if the address has the
    /// password already. The check is a guess under the lock-out, so it tells no more than a sign-in.
    #[boxed]
    pub async fn carry_out_once(
        self,
        app: &App,
        context: &Arc<Context>,
    ) -> Result<SignedUp, Problem> {
        admit(app, context).await?;
        let address = AddressKey::of(app, &self.email)?;
        let guess = gate::Guess::begin(app, context, address).await?;
        let accounts = directory::accounts(app, address, None).await?;
        if !guess.judge(app, &self.password, accounts).await?.is_empty() {
            let detail = "an account with this address and password exists: sign in";
            return Err(Problem::new(Code::Conflict).detail(detail));
        }
        self.commit(app, context).await
    }

    async fn commit(self, app: &App, context: &Arc<Context>) -> Result<SignedUp, Problem> {
        let hash = gate::hash(app, context, &self.password, &self.email).await?;
        // The writes go on if the client leaves, because a tenant without its admin cannot be used.
        tokio::spawn(create(app.clone(), Arc::clone(context), self.name, self.email, Some(hash)))
            .await
            .map_err(internal)?
    }
}

/// Like [`SignUp::carry_out`], but the admin is invited by mail to choose a password.
#[boxed]
pub async fn sign_up_without_password(
    app: &App,
    context: &Arc<Context>,
    tenant: Name,
    email: String,
) -> Result<SignedUp, Problem> {
    admit(app, context).await?;
    tokio::spawn(create(app.clone(), Arc::clone(context), tenant, email, None))
        .await
        .map_err(internal)?
}

async fn admit(app: &App, context: &Context) -> Result<(), Problem> {
    if !app.feature::<Settings>()?.signup {
        return Err(Problem::not_found());
    }
    app.check_disk(1)?;
    let counter = Counter::new(app, SIGNUPS, &[&client_of(context).0])?;
    counter.admit(app, Attempt::Counted(&[])).await
}

async fn create(
    app: App,
    context: Arc<Context>,
    name: Name,
    email: String,
    hash: Option<String>,
) -> Result<SignedUp, Problem> {
    let id = app.place_tenant(TenantId(base::clock::new_id().as_u128()), None).await?;
    let address = AddressKey::of(&app, &email)?;
    let role = RecordKey::constant(FixedRole::Admin.name());
    let mut admin = User::new(users::default_name(), role, rand::random());
    admin.email = Some(email);
    admin.password_hash = hash;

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
    let written = match add_admin(&app, &tenant, &admin, address).await {
        Ok(written) => written,
        Err(problem) => {
            abandon(&app, id).await;
            return Err(problem);
        }
    };
    Ok(SignedUp {
        id: id.to_string(),
        name: tenant.name.to_string(),
        plan: tenant.plan.name().to_owned(),
        status: tenant.status(tenant.created_at).name().to_owned(),
        trial_ends_at: tenant.trial_ends_at.map(|at| at.to_string()),
        api_key: api_key.text().to_owned(),
        key_id: key.id.0,
        key_prefix: key.prefix.clone(),
        user: admin.show(written.versioned()?),
    })
}

async fn add_admin(
    app: &App,
    tenant: &Tenant,
    admin: &User,
    address: AddressKey,
) -> Result<CommittedWrite, Problem> {
    directory::add(app, address, tenant.id).await?;
    let mut transaction = users::insertion(admin, address)?;
    if app.feature::<Settings>()?.has_mail {
        let write = if admin.password_hash.is_some() { mail::welcome } else { mail::invitation };
        transaction.writes.push(send_mail(app, tenant.id, &write(app, tenant, admin)?)?);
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
