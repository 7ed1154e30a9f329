//! `GET /v1/service-level`: the availability and the latency that a tenant's requests have had.

use api::service_level::{ServiceDay, ServiceLevel};
use protocol::measures::{self, Measure};
use protocol::time::{Month, date};
use protocol::usage::Period;
use web::app::App;
use web::auth::{Caller, USAGE_READ};
use web::error::HttpResult;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Parameters, Query};
use web::reads;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(get), Guards::MONITOR.while_suspended())
}

/// The name of a period, and its first and last month.
#[derive(Debug)]
struct Months(String, (Month, Month));

impl FromQuery for Months {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let now = base::clock::now().month();
        let parse = |name: &str| {
            let relative = Period::of_name(name).map(|period| period.months(now));
            let months = relative.or_else(|| Month::parse(name).map(|month| (month, month)));
            let months =
                months.ok_or("must be current_month, last_month, ytd or a month like 2027-01");
            months.map(|months| Self(name.to_owned(), months))
        };
        let named = parameters.parsed("period", parse);
        parameters.about(
            "period",
            "`current_month`, the default, `last_month`, `ytd` or a month like `2027-01`, in UTC",
        );
        named.or_else(|| parse(Period::CurrentMonth.name()).ok())
    }
}

/// Availability and latency of the tenant's requests
#[utoipa::path(get, path = "/v1/service-level", tag = "usage", operation_id = "usage_service_level",
    params(Query<Months>),
    responses((status = 200, description = "The period and its days", body = ServiceLevel)))]
async fn get(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(Months(period, (first, last))): Query<Months>,
) -> HttpResult {
    // A year has fewer days than a page has rows.
    let query =
        measures::Query { days: first.days().start as u32..last.days().end as u32, after: None };
    let fetched = app.fetch(reads::measures(caller.tenant, query)).await?;
    Ok(fetched.render(|rows, _| {
        let mut sum = Measure::default();
        let mut days = Vec::new();
        for ((day, _), measure) in rows {
            sum.add(&measure);
            days.push(ServiceDay { date: date(day.into()), figures: (&measure).into() });
        }
        ServiceLevel { period, figures: (&sum).into(), days }
    }))
}
