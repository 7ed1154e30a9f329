//! `/v1/plans`: operators manage plans, which set the limits, prices and features of tenants.

use api::List;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::operators::Right;
use protocol::plans::{LIMITS, Limits, Plan};
use protocol::{Name, Reply, nodes};
use web::app::App;
use web::auth::Operator;
use web::conditions::{Conditions, tagged};
use web::error::{Code, HttpResult, Outcome, Problem};
use web::json::Json;
use web::operations::{Guards, Operations, handler};
use web::query::{Keyed, Segments};

use crate::bodies::PutPlan;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::operator(Right::Monitor))
        .with(handler!(get), Guards::operator(Right::Monitor))
        .with(handler!(put), Guards::operator(Right::Tenants))
}

/// Finds the plan that a request body names; 422 if there is none.
pub(crate) async fn find(app: &App, name: &Name) -> Result<Plan, Problem> {
    if let Some(plan) = app.map()?.plans.get(name) {
        return Ok(plan.clone());
    }
    // Another node may have just created it.
    app.sync_map().await?;
    let found = app.map()?.plans.get(name).cloned();
    found.ok_or_else(|| Problem::invalid("/plan", "there is no plan of this name"))
}

/// The plans, by name
#[utoipa::path(get, path = "/v1/plans", tag = "plans",
    operation_id = "plans_list",
    responses((status = 200, description = "All of them", body = List<api::plans::Plan>)))]
async fn list(app: App, _: Operator) -> HttpResult {
    app.sync_map().await?;
    let rows = app.map()?.plans.values().map(shown).collect();
    Ok(axum::Json(List::new(rows, None)).into_response())
}

/// One plan
#[utoipa::path(get, path = "/v1/plans/{name}", tag = "plans",
    operation_id = "plans_get",
    params(("name" = String, Path, description = "The plan"), Conditions),
    responses((status = 200, description = "The plan", body = api::plans::Plan)))]
async fn get(app: App, _: Operator, path: Keyed<Name>, conditions: Conditions) -> HttpResult {
    let Segments((name,)) = path?;
    app.sync_map().await?;
    let plan = app.map()?.plans.get(&name).cloned().ok_or_else(Problem::not_found)?;
    conditions.select(axum::Json(shown(&plan)).into_response(), plan.version)
}

/// Make or replace a plan; its tenants have it with the response, but its buyers get new prices after a notice
#[utoipa::path(put, path = "/v1/plans/{name}", tag = "plans",
    operation_id = "plans_put",
    params(("name" = String, Path, description = "The plan"),
        Conditions),
    responses((status = 200, description = "The plan as it is now", body = api::plans::Plan)))]
async fn put(
    app: App,
    operator: Operator,
    path: Keyed<Name>,
    conditions: Conditions,
    body: Json<PutPlan>,
) -> HttpResult {
    let Segments((name,)) = path?;
    let plan = Box::new(body.value.named(name));
    check_limits(&app, &plan.limits)?;
    for meter in plan.pricing.prices.keys() {
        app.check_protocol(meter.protocol())?;
    }
    let now = async {
        app.sync_map().await?;
        Ok(app.map()?.plans.get(&plan.name).map(|plan| plan.version))
    };
    let if_version = conditions.bind(now).await?;
    let command = nodes::Command::SetPlan { plan, if_version };
    let write = operator.idempotent_write(body.digests);
    let written = app.propose_meta(command, &write, None, StatusCode::OK).await?;
    let Reply::Plan(plan) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    // The plan is committed: owners that were not reached adopt it by themselves.
    let adopted = app.propose_to_all_shards(protocol::Command::Plan(plan.clone())).await;
    adopted.map_err(|problem| problem.outcome(Outcome::Unknown))?;
    Ok(tagged(written.respond(StatusCode::OK, &shown(&plan)), plan.version))
}

fn shown(plan: &Plan) -> api::plans::Plan {
    api::plans::Plan {
        name: plan.name.to_string(),
        limits: plan.limits.into(),
        unit_price_micros: plan.price_micros,
        cached_price_micros: plan.cached_price_micros(),
        features: plan.features.iter().map(Name::to_string).collect(),
        disabled_features: disabled_features(plan),
        trial_days: plan.trial_days,
        models: plan.models.as_ref().map(|models| models.iter().map(Name::to_string).collect()),
        default_model: plan.default_model.as_ref().map(Name::to_string),
        pricing: api::billing::Pricing::of(&plan.pricing),
        version: plan.version,
    }
}

/// Refuses newer limits until every node of the cluster can read them.
pub(crate) fn check_limits(app: &App, limits: &Limits) -> Result<(), Problem> {
    needed_protocol(limits).map_or(Ok(()), |version| app.check_protocol(version))
}

/// The protocol version that brought the newest of the limits that are set.
fn needed_protocol(limits: &Limits) -> Option<u16> {
    let mut limits = *limits;
    let set = LIMITS.iter().filter(|limit| (limit.in_limits)(&mut limits).is_some());
    set.map(|limit| limit.since).max()
}

/// The features that a plan closes, as the API shows them.
pub(crate) fn disabled_features(plan: &Plan) -> Vec<String> {
    plan.limits.disabled_features.iter().map(|feature| feature.name().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use protocol::versions::ProtocolRange;

    use super::*;

    #[test]
    fn the_limits_of_people_wait_for_their_protocol_version() {
        let earlier = Limits { max_stored_bytes: Some(1), ..Limits::default() };
        let limits =
            [Limits { user_rate: Some(0), ..earlier }, Limits { user_burst: Some(1), ..earlier }];
        assert_eq!(limits.each_ref().map(needed_protocol), [Some(ProtocolRange::PEOPLE); 2]);
        assert_eq!(needed_protocol(&earlier), Some(ProtocolRange::ADMISSION));
    }
}
