//! `/v1/tenants/{id}/costs`: the resources that a tenant has taken, beside its money.

use api::billing::{TenantCosts, meters};
use protocol::billing;
use protocol::operators::Right;
use web::app::App;
use web::auth::Operator;
use web::error::Problem;
use web::operations::{Guards, Operations, handler};
use web::query::{Query, Segments, UsageQuery};
use web::reads;

use crate::reports::{self, NamedTenant};

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(costs), Guards::operator(Right::Monitor))
}

/// The CPU time and bytes of a tenant, beside what it was billed and has paid
#[utoipa::path(get, path = "/v1/tenants/{id}/costs", tag = "tenants", operation_id = "tenants_costs",
    params(("id" = String, Path, description = "The tenant"), Query<UsageQuery>),
    responses((status = 200, description = "The figures", body = TenantCosts)))]
async fn costs(
    app: App,
    _: Operator,
    path: NamedTenant,
    Query(UsageQuery(period)): Query<UsageQuery>,
) -> Result<axum::Json<TenantCosts>, Problem> {
    let Segments((tenant,)) = path?;
    let figures = reports::figures(&app, tenant, billing::Query::Figures(period)).await?;
    let usage = app.fetch(reads::usage(tenant, period)).await?.value.usage;
    Ok(axum::Json(TenantCosts {
        period: period.name().to_owned(),
        cpu_ms: figures.resources.cpu_us / 1000,
        request_bytes: figures.resources.request_bytes,
        response_bytes: figures.resources.response_bytes,
        meters: meters(&figures.meters),
        usage_minor: usage.cost_micros.div_ceil(protocol::prices::CENT_MICROS),
        invoiced_minor: figures.invoiced_minor,
        paid_minor: figures.paid_minor,
    }))
}
