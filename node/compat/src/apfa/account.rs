//! APFA's view of a user and of the plan of its tenant.

use axum::Json;
use axum::extract::State;
use protocol::keys::{Scope, Scopes};
use protocol::limits::Policy;
use protocol::records::RecordKey;
use protocol::tenants::Tenant;
use serde_json::{Value, json};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use web::app::App;
use web::auth::{ANY, Caller, WORK};
use web::error::Problem;
use web::openapi::ProblemResponse;
use web::query::NoQuery;
use web::reads;

pub(super) fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(me)).routes(routes!(billing))
}

/// APFA: the user of the access token; 404 for a key
#[utoipa::path(get, path = "/apfa/users/me", tag = "facades", operation_id = "apfa_me",
    responses((status = 200, description = "The profile", body = Value),
        (status = 404, response = ProblemResponse)))]
async fn me(caller: Caller<ANY>, _: NoQuery) -> Result<Json<Value>, Problem> {
    let (user, key) = caller.user().zip(caller.key()).ok_or_else(Problem::not_found)?;
    Ok(Json(profile(&key.tenant, &user.id.name, user.email.as_deref(), user.scopes)))
}

/// APFA: the plan, and the requests of today if the plan limits them
#[utoipa::path(get, path = "/apfa/api/billing/status", tag = "facades", operation_id = "apfa_billing_status",
    responses((status = 200, description = "`tier`, `query_count_this_period` and `limit`", body = Value)))]
async fn billing(
    State(app): State<App>,
    caller: Caller<WORK>,
    _: NoQuery,
) -> Result<Json<Value>, Problem> {
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let limits = app.fetch(reads::limits(caller.tenant, None)).await?.value;
    let day = limits.states.iter().find(|state| state.policy == Policy::PerDay);
    Ok(Json(json!({
        "tier": tier(&tenant), "has_subscription": false, "billing_period_start": null,
        "query_count_this_period": day.map(|day| day.used), "limit": day.map(|day| day.limit),
        "usage_percentage": day.and_then(|day| day.used.saturating_mul(100).checked_div(day.limit)),
    })))
}

/// A user as APFA's pages show it. They have two roles, of which `admin` opens the pages for admins.
pub(super) fn profile(
    tenant: &Tenant,
    name: &RecordKey,
    email: Option<&str>,
    scopes: Scopes,
) -> Value {
    json!({
        "user_id": name.as_str(), "username": email.unwrap_or(name.as_str()), "email": email,
        "role": if scopes.has(Scope::KeysWrite) { "admin" } else { "standard" },
        "permissions": scopes.iter().map(|scope| scope.name()).collect::<Value>(), "subscription_tier": tier(tenant),
    })
}

/// The nearest of APFA's three tiers.
pub(super) fn tier(tenant: &Tenant) -> &'static str {
    match tenant.plan.name() {
        "trial" => "free",
        "enterprise" => "enterprise",
        _ => "pro",
    }
}
