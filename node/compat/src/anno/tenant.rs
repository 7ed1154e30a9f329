//! The limits of a tenant and their use, for the client of Anno's platform.

use protocol::limits::Policy;
use protocol::peer::{LimitState, LimitsView};
use protocol::usage::Period;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, USAGE_READ};
use web::error::Problem;
use web::operations::{Guards, Operations, handler};
use web::reads;

type Answer = Result<axum::Json<Value>, Problem>;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(info), Guards::READ.while_suspended())
        .with(handler!(usage), Guards::READ.while_suspended())
}

/// Anno: the tenant and its limits
#[utoipa::path(get, path = "/anno/v1/tenant/info", tag = "facades", operation_id = "anno_tenant_info",
    responses((status = 200, description = "`id`, `name`, `plan`, `limits`, `usage`", body = Value)))]
async fn info(app: App, caller: Caller<USAGE_READ>) -> Answer {
    let (tenant, _) = app.fetch(reads::tenant(caller.tenant)).await?.value;
    let view = app.fetch(reads::limits(caller.tenant, None)).await?.value;
    Ok(json!({
        "id": tenant.id.to_string(), "name": tenant.name.as_str(), "plan": tenant.plan.name(),
        "limits": figures(&view, |state| state.limit), "usage": figures(&view, |state| state.used),
    })
    .into())
}

/// Anno: the usage of the tenant
#[utoipa::path(get, path = "/anno/v1/tenant/usage", tag = "facades",
    operation_id = "anno_tenant_usage",
    responses((status = 200, description = "The requests of the current periods, and `limits`", body = Value)))]
async fn usage(app: App, caller: Caller<USAGE_READ>) -> Answer {
    let view = app.fetch(reads::limits(caller.tenant, None)).await?.value;
    let month = app.fetch(reads::usage(caller.tenant, Period::CurrentMonth)).await?.value;
    let stored = view.states.iter().find(|state| state.policy == Policy::StoredBytes);
    let mut limits = figures(&view, |state| state.limit);
    // The monthly limit of skep counts documents, not requests.
    limits["requestsPerMonth"] = Value::Null;
    limits["storageQuotaGB"] = json!(stored.map(|state| state.limit as f64 / 1e9));
    let mut used = figures(&view, |state| state.used);
    used["requestsPerMonth"] = month.usage.calls.into();
    used["storageUsedGB"] = json!(stored.map(|state| state.used as f64 / 1e9));
    used["limits"] = limits;
    Ok(used.into())
}

/// One figure of each limit on requests; `null` if the tenant has no such limit.
fn figures(view: &LimitsView, figure: fn(&LimitState) -> u64) -> Value {
    let of = |policy: Policy| view.states.iter().find(|state| state.policy == policy).map(figure);
    json!({
        "requestsPerMinute": of(Policy::PerMinute), "requestsPerDay": of(Policy::PerDay),
        "concurrentRequests": of(Policy::Concurrency),
    })
}
