//! Filtered and sorted lists of the tenants of a shard.

use std::collections::BTreeMap;

use protocol::CommandTime;
use protocol::tenants::{
    Figures, ListPage, ListQuery, ListedTenant, Position, Sort, Status, Tenant,
};
use protocol::usage::Period;
use raft::state_machine::StateMachine;

use super::stamp;

/// Tenants that are searched for one answer, because no entry is applied meanwhile.
const SEARCHED_MAX: usize = 5_000;

/// The first tenants of the list after a position. In order of creation, the search stops at the limit. Any other order
/// needs all tenants, so the caller repeats the query until there is no `next`, and merges the answers.
pub(super) fn page(
    view: &StateMachine,
    query: &ListQuery,
    now: CommandTime,
    limit: usize,
) -> ListPage {
    let is_sorted = query.sort == Sort::Created;
    let mut found: BTreeMap<Position, (&Tenant, Status)> = BTreeMap::new();
    let mut last = None;
    for (searched, tenant) in candidates(view, query).enumerate() {
        if searched == SEARCHED_MAX || is_sorted && found.len() == limit {
            return ListPage { tenants: listed(view, query, found, now), next: last };
        }
        last = Some(tenant.id);
        let status = tenant.status(now.time);
        if !query.filter.wants(tenant, status) {
            continue;
        }
        let position = position(view, query.sort, (tenant, status), now);
        let follows = |after: &Position| match query.ascending {
            true => position > *after,
            false => position < *after,
        };
        if !query.after.as_ref().is_none_or(follows) {
            continue;
        }
        found.insert(position, (tenant, status));
        if found.len() > limit {
            if query.ascending {
                found.pop_last()
            } else {
                found.pop_first()
            };
        }
    }
    ListPage { tenants: listed(view, query, found, now), next: None }
}

/// The tenants to search, in order of creation.
fn candidates<'v>(
    view: &'v StateMachine,
    query: &ListQuery,
) -> Box<dyn Iterator<Item = &'v Tenant> + 'v> {
    if query.sort != Sort::Created {
        return Box::new(view.tenants.after(query.searched));
    }
    let after = query.after.as_ref().map(|after| after.tenant);
    match query.ascending {
        true => Box::new(view.tenants.after(after)),
        false => Box::new(view.tenants.before(after)),
    }
}

fn position(
    view: &StateMachine,
    sort: Sort,
    (tenant, status): (&Tenant, Status),
    now: CommandTime,
) -> Position {
    let id = tenant.id;
    match sort {
        Sort::Created => Position::of_id(id),
        Sort::Name => Position::of_text(tenant.name.as_str(), id),
        Sort::Plan => Position::of_text(tenant.plan.name.as_str(), id),
        Sort::Status => Position::of_text(status.name(), id),
        Sort::Documents => {
            let report = view.usage_report(tenant, Period::CurrentMonth, stamp(view, id, now));
            Position::of_number(report.usage.documents, id)
        }
        Sort::Queue => Position::of_number(view.jobs.waiting(id), id),
    }
}

fn listed(
    view: &StateMachine,
    query: &ListQuery,
    found: BTreeMap<Position, (&Tenant, Status)>,
    now: CommandTime,
) -> Vec<ListedTenant> {
    let figures = |tenant: &Tenant| Figures {
        usage: view.usage_report(tenant, Period::CurrentMonth, stamp(view, tenant.id, now)),
        documents_waiting: view.jobs.waiting(tenant.id),
    };
    let listed = |(position, (tenant, status)): (Position, (&Tenant, Status))| ListedTenant {
        position,
        figures: query.with_figures.then(|| figures(tenant)),
        tenant: tenant.clone(),
        status,
    };
    found.into_iter().map(listed).collect()
}
