//! Usage for the dashboard and the examples of `SentinelDF`. They compute with the quota, so it is always a number.

use api::keys::UNLIMITED;
use protocol::usage::{Period, Report};
use serde_json::json;
use web::app::App;
use web::auth::{Caller, USAGE_READ};
use web::error::HttpResult;
use web::operations::{Guards, Operations, handler};
use web::query::{Query, UsageQuery};
use web::reads;

pub(super) fn operations() -> Operations {
    dashboard_route().with(handler!(of_period), Guards::READ.while_suspended())
}

/// The route that is the same with and without the prefix.
pub(super) fn dashboard_route() -> Operations {
    Operations::new().with(handler!(dashboard), Guards::MONITOR.while_suspended())
}

/// Usage of the current month, in the form of the published dashboard
#[utoipa::path(get, path = "/v1/usage/me", tag = "facades", operation_id = "usage_dashboard",
    responses((status = 200, description = "Calls, documents, quota and cost", body = Value)))]
async fn dashboard(app: App, caller: Caller<USAGE_READ>) -> HttpResult {
    let fetched = app.fetch(reads::usage(caller.tenant, Period::CurrentMonth)).await?;
    let quarantined = super::quarantined::of(&app, caller.tenant, &fetched.value).await?;
    Ok(fetched.render(|Report { usage, limit, remaining, .. }, _| {
        let used = limit.map_or(0.0, |limit| usage.units as f64 / limit.max(1) as f64);
        let cost = api::whole_units(usage.cost_micros, &app.system.router.terms().currency);
        json!({
            "total_calls": usage.calls, "documents_scanned": usage.documents, "quarantined_documents": quarantined,
            "quota_limit": limit.unwrap_or(UNLIMITED), "quota_remaining": remaining.unwrap_or(UNLIMITED),
            "quota_percentage_used": used * 100.0, "cost_dollars": cost,
        })
    }))
}

/// Usage of a period, with a quota that is never `null`
#[utoipa::path(get, path = "/sentineldf/v1/usage", tag = "facades", operation_id = "sentineldf_usage",
    params(Query<UsageQuery>),
    responses((status = 200, description = "Usage", body = api::usage::Usage)))]
async fn of_period(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(UsageQuery(period)): Query<UsageQuery>,
) -> HttpResult {
    let fetched = app.fetch(reads::usage(caller.tenant, period)).await?;
    Ok(fetched.render(|mut report, _| {
        report.limit.get_or_insert(UNLIMITED);
        report.remaining.get_or_insert(UNLIMITED);
        api::usage::Usage::of(&report, period.name(), &app.system.router.terms().currency)
    }))
}
