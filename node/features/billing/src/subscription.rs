//! `/v1/account/plans` and `/v1/account/plan`: a tenant sees the plans on offer, chooses one, or cancels.

use api::List;
use api::customers::{BillingAccount, Offer};
use protocol::Name;
use protocol::billing::books::{Change, Statement};
use protocol::plans::Plan;
use protocol::tenants::{Status, Tenant};
use web::app::App;
use web::auth::{Caller, KEYS_WRITE, USAGE_READ};
use web::error::{HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};

use crate::account;
use crate::booking::conflict;
use crate::provider::Provider;

const PLAN: &str = "/v1/account/plan";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(offers), Guards::READ.while_suspended())
        .with(handler!(choose), Guards::WRITE.while_suspended())
        .with(handler!(cancel), Guards::WRITE.while_suspended())
}

#[derive(Debug)]
struct Choice(Name);

request_schemas!(Choice = "ChoosePlan");

impl FromShape for Choice {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let about =
            "A plan on offer, or the current one to take back a downgrade or a cancellation";
        object.required("plan", |it| it.about(about).parsed(Name::parse)).map(Self)
    }
}

/// The plans on offer
#[utoipa::path(get, path = "/v1/account/plans", tag = "billing", operation_id = "account_plans",
    responses((status = 200, description = "All of them", body = List<Offer>)))]
async fn offers(app: App, caller: Caller<USAGE_READ>) -> Result<axum::Json<List<Offer>>, Problem> {
    app.fetch(web::reads::tenant(caller.tenant)).await?;
    app.sync_map().await?;
    Ok(axum::Json(List::new(Provider::listed(&app)?.iter().map(Offer::of).collect(), None)))
}

/// Choose a plan: one with a higher fee at once, and another when the month ends
#[utoipa::path(put, path = PLAN, tag = "billing", operation_id = "account_choose_plan",
    responses((status = 200, description = "The account", body = BillingAccount),
        (status = 409, response = ProblemResponse)))]
async fn choose(app: App, caller: Caller<KEYS_WRITE>, body: Json<Choice>) -> HttpResult {
    app.sync_map().await?;
    let decide = |statement: &Statement| {
        let tenant = subscriber(statement)?;
        let plan = offered(&app, statement, body.value.0.as_str())?;
        let is_trying =
            plan.name == tenant.plan.name && tenant.plan_status(statement.now) == Status::Trial;
        let is_purchase = plan.is_paid() && tenant.is_upgrade(&plan, statement.now) && !is_trying;
        if is_purchase && statement.customer.method.is_none() {
            return Err(conflict("save a payment method first, or pay the first month in advance"));
        }

        Ok(Change::Choose(Box::new(plan)).into())
    };
    account::change(&app, caller.tenant, &caller.idempotent_write(body.digests), &decide).await
}

/// Cancel the plan at the end of the month or of the trial
#[utoipa::path(delete, path = PLAN, tag = "billing", operation_id = "account_cancel_plan",
    responses((status = 200, description = "The account", body = BillingAccount),
        (status = 409, response = ProblemResponse)))]
async fn cancel(app: App, caller: Caller<KEYS_WRITE>) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    account::change(&app, caller.tenant, &write, &|it| {
        subscriber(it).map(|_| Change::Cancel.into())
    })
    .await
}

/// The tenant; 409 unless its invoices are collected.
pub(crate) fn subscriber(statement: &Statement) -> Result<&Tenant, Problem> {
    let tenant = statement.tenant.as_ref().ok_or_else(Problem::not_found)?;
    let is_collected = statement.customer.is_collected(&statement.terms);
    is_collected
        .then_some(tenant)
        .ok_or_else(|| conflict("the operator has not turned on automatic billing for this tenant"))
}

/// A plan that a tenant may choose. Its own one counts until it has ended.
pub(crate) fn offered(app: &App, statement: &Statement, name: &str) -> Result<Plan, Problem> {
    let running =
        statement.tenant.iter().filter(|it| it.plan_status(statement.now) != Status::Expired);
    let map = app.map()?;
    let own = running.filter_map(|it| map.plans.get(&it.plan.name).cloned());
    let plan = own
        .chain(Provider::listed(app)?)
        .find(|plan| plan.name() == name)
        .ok_or_else(|| Problem::invalid("/plan", "is not on offer"))?;
    let is_upgrade = statement
        .tenant
        .as_ref()
        .is_some_and(|it| plan.is_paid() && it.is_upgrade(&plan, statement.now));
    if is_upgrade && statement.customer.suspends_at(&statement.terms).is_some() {
        return Err(conflict("pay the overdue invoices first"));
    }
    Ok(plan)
}
