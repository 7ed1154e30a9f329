//! `GET /v1/tenants`: the tenants of all shards, filtered and sorted.

use std::collections::BTreeMap;
use std::time::Duration;

use api::{List, usage};
use axum::response::IntoResponse;
use protocol::tenants::{
    Figures, Filter, ListPage, ListQuery, ListedTenant, Position, Sort, Status,
};
use protocol::usage::Period;
use protocol::{GroupId, Name, TenantId};
use web::app::App;
use web::auth::Operator;
use web::error::{HttpResult, Problem};
use web::query::{Consistency, FromQuery, Order, Page, Parameters, Query, Read};
use web::reads::{self, Fetched};
use web::served::Served;

use super::{LIST, shown};

/// Longest text in the filter `query`, in characters.
const TEXT_CHARACTERS_MAX: usize = 200;
/// Cursors of this list belong to no tenant.
const SCOPE: &str = "operator";

/// Query of the list: `?query=&status=&plan=&sort=&include=` and the parameters of every list.
pub(super) struct TenantsQuery {
    page: Page,
    filter: Filter,
    sort: Sort,
    include: Include,
}

/// Optional figures to include for each listed tenant.
#[derive(Clone, Copy, Default)]
struct Include {
    usage: bool,
    queue: bool,
}

impl FromQuery for TenantsQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let page = Page::read(parameters);
        let text = parameters.parsed("query", |text| match text.chars().count() {
            1..=TEXT_CHARACTERS_MAX => Ok(text.to_lowercase()),
            _ => Err(format!("must be 1 to {TEXT_CHARACTERS_MAX} characters")),
        });
        let statuses = Status::ALL.map(|status| (status.name(), status));
        let status = parameters.one_of("status", &statuses);
        let plan = parameters.parsed("plan", Name::parse);
        let sorts = [
            ("created_at", Sort::Created),
            ("name", Sort::Name),
            ("plan", Sort::Plan),
            ("status", Sort::Status),
            ("documents", Sort::Documents),
            ("queue", Sort::Queue),
        ];
        let sort = parameters.one_of("sort", &sorts).unwrap_or_default();
        let include = parameters.parsed("include", included).unwrap_or_default();
        parameters.about("query", "Text in the name, the domain or the id");
        parameters.about("plan", "Tenants on this plan");
        parameters.about("sort", "`documents` are those of this month");
        parameters.about("include", "`usage`, `queue`, or both with a comma");
        Some(Self { page, filter: Filter { text, status, plan }, sort, include })
    }
}

fn included(text: &str) -> Result<Include, &'static str> {
    let mut include = Include::default();
    for part in text.split(',') {
        match part {
            "usage" => include.usage = true,
            "queue" => include.queue = true,
            _ => return Err("must be usage, queue or usage,queue"),
        }
    }
    Ok(include)
}

/// Tenants, by default in the order they were made
#[utoipa::path(get, path = LIST, tag = "tenants",
    operation_id = "tenants_list",
    params(Query<Read<TenantsQuery>>),
    responses((status = 200, body = List<api::tenants::ListedTenant>,
        description = "A page. A filter that holds for few of many tenants may fill it in part, or \
            not at all: `next_cursor` goes on")))]
pub(super) async fn list(
    app: App,
    _: Operator,
    Query(Read { query: wanted, consistency }): Query<Read<TenantsQuery>>,
) -> HttpResult {
    let TenantsQuery { page, filter, sort, include } = wanted;
    let cursors = app.cursors()?;
    let after = page.after(&cursors, SCOPE, LIST)?;
    let query = ListQuery {
        filter,
        sort,
        ascending: page.order == Order::Ascending,
        after: after.and_then(|bytes| Position::from_bytes(&bytes)),
        searched: None,
        limit: page.limit as u32 + 1,
        with_figures: include.usage || include.queue,
    };
    let Found { tenants, end, staleness } = find(&app, query, consistency).await?;
    let last = match tenants.get(page.limit) {
        Some(_) => tenants.get(page.limit - 1).map(|(tenant, _)| tenant.position.clone()),
        None => end.map(Position::of_id),
    };
    let next = last.map(|last| page.next(&cursors, SCOPE, LIST, &last.to_bytes()));
    let currency = app.system.router.terms().currency;
    let shown = tenants
        .iter()
        .take(page.limit)
        .map(|(tenant, group)| row(tenant, *group, include, &currency));
    let mut response = axum::Json(List::new(shown.collect(), next)).into_response();
    response.extensions_mut().insert(Served { staleness, ..Served::default() });
    Ok(response)
}

fn row(
    listed: &ListedTenant,
    group: GroupId,
    include: Include,
    currency: &str,
) -> api::tenants::ListedTenant {
    let ListedTenant { tenant, status, figures, .. } = listed;
    let usage =
        |figures: Figures| usage::Usage::of(&figures.usage, Period::CurrentMonth.name(), currency);
    let queue = |Figures { documents_waiting, .. }: Figures| api::tenants::TenantQueue {
        documents_waiting,
    };
    api::tenants::ListedTenant {
        tenant: shown(tenant, *status, group),
        usage: figures.filter(|_| include.usage).map(usage),
        queue: figures.filter(|_| include.queue).map(queue),
    }
}

/// Tenants of all shards.
struct Found {
    /// At most as many as the query asks for, in its order, with their shards.
    tenants: Vec<(ListedTenant, GroupId)>,
    /// In order of creation: the tenant at which the search ended, if there are more.
    end: Option<TenantId>,
    staleness: Option<Duration>,
}

/// Asks the shards one after the other and merges their tenants.
async fn find(app: &App, mut query: ListQuery, consistency: Consistency) -> Result<Found, Problem> {
    let mut rows = BTreeMap::new();
    let mut end = None;
    let mut staleness = None;
    let ascending = query.ascending;
    for (group, _) in app.map()?.shards() {
        query.searched = None;
        loop {
            let fetched = ask(app, group, &query, consistency).await?;
            staleness = staleness.max(fetched.served.staleness);
            let ListPage { tenants, next } = fetched.value;
            rows.extend(tenants.into_iter().map(|one| (one.position.clone(), (one, group))));
            while rows.len() > query.limit as usize {
                if ascending {
                    rows.pop_last()
                } else {
                    rows.pop_first()
                };
            }
            let Some(next) = next else { break };
            if query.sort == Sort::Created {
                // Later tenants of this shard are not known, so the page cannot go beyond this one.
                let nearer = |end: TenantId| if ascending { end.min(next) } else { end.max(next) };
                end = Some(end.map_or(next, nearer));
                break;
            }
            query.searched = Some(next);
        }
    }
    if let Some(end) = end {
        rows.retain(|at, _| if ascending { at.tenant <= end } else { at.tenant >= end });
    }
    let mut tenants: Vec<_> = rows.into_values().collect();
    if !ascending {
        tenants.reverse();
    }
    Ok(Found { tenants, end, staleness })
}

/// Asks one shard. A list without filters is asked for as in earlier releases, whose owners know no other.
async fn ask(
    app: &App,
    group: GroupId,
    query: &ListQuery,
    consistency: Consistency,
) -> Result<Fetched<ListPage>, Problem> {
    let is_plain =
        query.filter == Filter::default() && query.sort == Sort::Created && !query.with_figures;
    if !is_plain {
        return app.fetch_with(reads::find_tenants(group, query.clone()), consistency).await;
    }
    let after = query.after.as_ref().map(|after| after.tenant);
    let read = reads::tenants(group, after, query.limit, query.ascending);
    Ok(app.fetch_with(read, consistency).await?.map(|tenants| {
        let is_full = tenants.len() == query.limit as usize;
        let next = tenants.last().filter(|_| is_full).map(|(tenant, _)| tenant.id);
        let listed = |(tenant, status): (protocol::tenants::Tenant, Status)| ListedTenant {
            position: Position::of_id(tenant.id),
            tenant,
            status,
            figures: None,
        };
        ListPage { tenants: tenants.into_iter().map(listed).collect(), next }
    }))
}
