//! `/v1/usage`: usage of a tenant by month and by day.

use std::collections::BTreeMap;

use protocol::billing::{self, Report};
use protocol::time::Month;
use protocol::usage::{By, DaysQuery};
use web::app::App;
use web::auth::{Caller, USAGE_READ};
use web::error::HttpResult;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Parameters, Query, Read, UsageQuery};
use web::reads;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(usage), Guards::MONITOR.while_suspended())
        .with(handler!(days), Guards::MONITOR.while_suspended())
}

/// Usage of the tenant, exact to the last acknowledged request
#[utoipa::path(get, path = "/v1/usage", tag = "usage",
    operation_id = "usage_get",
    params(Query<Read<UsageQuery>>),
    responses((status = 200, description = "Usage", body = api::usage::Usage)))]
async fn usage(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(Read { query: UsageQuery(period), consistency }): Query<Read<UsageQuery>>,
) -> HttpResult {
    let fetched = app.fetch_with(reads::usage(caller.tenant, period), consistency).await?;
    let mut meters = BTreeMap::new();
    let figures = reads::billing(caller.tenant, billing::Query::Figures(period));
    if let Report::Figures(figures) = app.fetch_with(figures, consistency).await?.value {
        meters = api::billing::meters(&figures.meters);
    }
    Ok(fetched.render(|report, _| api::usage::Usage {
        meters,
        ..api::usage::Usage::of(&report, period.name(), &app.system.router.terms().currency)
    }))
}

/// Query of `GET /v1/usage/days`.
#[derive(Debug)]
struct Days {
    month: Option<Month>,
    by: Option<By>,
}

impl FromQuery for Days {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let month = parameters
            .parsed("month", |text| Month::parse(text).ok_or("must be a month like 2026-11"));
        let by = parameters.one_of("by", &[By::Key, By::Route].map(|by| (by.name(), by)));
        parameters.about("month", "Like 2026-11; by default the current one");
        parameters.about("by", "Divides each day");
        Some(Self { month, by })
    }
}

/// Usage of the tenant by day. It adds up to that of the month
#[utoipa::path(get, path = "/v1/usage/days", tag = "usage",
    operation_id = "usage_days",
    params(Query<Read<Days>>),
    responses((status = 200, description = "The days with usage", body = api::usage::UsageDays)))]
async fn days(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(Read { query: Days { month, by }, consistency }): Query<Read<Days>>,
) -> HttpResult {
    let query = DaysQuery { tenant: caller.tenant, month, by };
    let fetched = app.fetch_with(reads::usage_days(query), consistency).await?;
    Ok(fetched.render(|report, _| api::usage::UsageDays::of(&report, by)))
}
