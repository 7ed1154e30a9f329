//! APFA's view of a user and of the plan of its tenant.

use axum::Json;
use billing::reports;
use protocol::billing::Query;
use protocol::keys::{Scope, Scopes};
use protocol::limits::Policy;
use protocol::prices::Meter;
use protocol::records::RecordKey;
use protocol::tenants::Tenant;
use protocol::usage::Period;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{ANY, Caller};
use web::error::Problem;
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::reads;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(me), Guards::READ.while_suspended())
        .with(handler!(status), Guards::READ)
}

/// APFA: the user of the access token; 404 for a key
#[utoipa::path(get, path = "/apfa/users/me", tag = "facades", operation_id = "apfa_me",
    responses((status = 200, description = "The profile", body = Value),
        (status = 404, response = ProblemResponse)))]
async fn me(caller: Caller<ANY>) -> Result<Json<Value>, Problem> {
    let (user, key) = caller.user().zip(caller.key()).ok_or_else(Problem::not_found)?;
    Ok(Json(profile(&key.tenant, &user.id.name, user.email.as_deref(), user.scopes)))
}

/// APFA: the plan with its answers of the month, or else its requests of today
#[utoipa::path(get, path = "/apfa/api/billing/status", tag = "facades", operation_id = "apfa_billing_status",
    responses((status = 200, description = "`tier`, `query_count_this_period` and `limit`", body = Value)))]
async fn status(app: App, caller: Caller<ANY>) -> Result<Json<Value>, Problem> {
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let (used, limit) = match tenant.plan.pricing.prices.get(&Meter::Answers) {
        Some(price) => {
            let month = reports::figures(&app, tenant.id, Query::Figures(Period::CurrentMonth));
            (Some(month.await?.meters.get(&Meter::Answers).copied().unwrap_or(0)), price.limit)
        }
        None => {
            let limits = app.fetch(reads::limits(caller.tenant, None)).await?.value;
            let day = limits.states.iter().find(|state| state.policy == Policy::PerDay);
            day.map(|day| (day.used, day.limit)).unzip()
        }
    };
    Ok(Json(json!({
        "tier": tier(&tenant), "has_subscription": tenant.plan.pricing.base_minor > 0, "billing_period_start": null,
        "query_count_this_period": used, "limit": limit,
        "usage_percentage": used.zip(limit).and_then(|(used, limit)| used.saturating_mul(100).checked_div(limit)),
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
        "trial" | "free" => "free",
        "enterprise" => "enterprise",
        _ => "pro",
    }
}
