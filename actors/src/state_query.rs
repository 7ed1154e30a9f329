//! Answers requests from the state alone. An owner does so after it has heard from a majority; any replica may do so
//! for reads that may be stale.

use std::borrow::Cow;

use base::calendar;
use protocol::admission::{Demand, Payer};
use protocol::audit::RecordQuery;
use protocol::jobs::Job;
use protocol::keys::Key;
use protocol::outbox::Event;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::tenants::Tenant;
use protocol::{CommandTime, JobId, Refusal, TenantId};
use raft::state_machine::{Direction, StateMachine};

mod tenants;

/// Rows of one answer, at most: the size of an envelope is limited.
const ROWS_MAX: usize = 1000;
/// Jobs that are checked for one page of a filtered list. The next page continues where this one ended.
const JOBS_SCANNED_MAX: usize = 10_000;

/// A state, the time at which it is read, and the index of its last log entry.
pub(crate) struct StateQuery<'v> {
    pub(crate) view: &'v StateMachine,
    /// The time with an offset of zero from UTC.
    pub(crate) now: CommandTime,
    pub(crate) applied: u64,
}

impl StateQuery<'_> {
    /// The answer; `None` if the state alone cannot answer the request.
    pub(crate) fn answer(&self, request: &OwnerRequest) -> Option<OwnerResponse> {
        let (view, time) = (self.view, self.now.time);
        let found = match request {
            // A deleted tenant may still have rows on disk.
            OwnerRequest::Job(tenant, _)
            | OwnerRequest::JobEvents(tenant, ..)
            | OwnerRequest::Record(tenant, _)
            | OwnerRequest::Outbox(tenant, _)
            | OwnerRequest::Feed(tenant, _)
            | OwnerRequest::Measures(tenant, _)
            | OwnerRequest::Records(tenant, _)
                if view.tenants.get(*tenant).is_none() && !tenant.is_directory() =>
            {
                None
            }
            OwnerRequest::Record(tenant, id) => {
                let record = view.records.get(*tenant, id);
                record.map(|record| OwnerResponse::Record(Box::new(record.into_owned())))
            }
            OwnerRequest::Records(tenant, query) => Some(OwnerResponse::Records(
                view.records.page(*tenant, query, bounded(query.limit)),
            )),
            OwnerRequest::Outbox(tenant, query) => {
                let page = view.outbox.select(*tenant, query).take(bounded(query.limit));
                let mut page: Vec<_> = page.map(Cow::into_owned).collect();
                for delivery in &mut page {
                    // Lists do not show the data, with which a page could be too large for a peer.
                    if let Event::Other { data, .. } | Event::Mail { sealed: data, .. } =
                        &mut delivery.message.event
                    {
                        data.clear();
                    }
                }
                Some(OwnerResponse::Deliveries(page))
            }
            OwnerRequest::Feed(tenant, query) => {
                Some(OwnerResponse::Feed(view.feed.page(*tenant, query, bounded(query.limit))))
            }
            OwnerRequest::FeedEnds(tenants) => Some(OwnerResponse::FeedEnds(
                tenants.iter().map(|&it| view.feed.last(it)).collect(),
            )),
            OwnerRequest::Measures(tenant, query) => {
                Some(OwnerResponse::Measures(view.measures.page(*tenant, query)))
            }
            OwnerRequest::Tenant(tenant) => view
                .tenants
                .get(*tenant)
                .map(|tenant| OwnerResponse::Tenant(Box::new(tenant.clone()), tenant.status(time))),
            OwnerRequest::Tenants { after, limit, ascending } => {
                let row = |tenant: &Tenant| (tenant.clone(), tenant.status(time));
                let limit = bounded(*limit);
                Some(OwnerResponse::Tenants(match ascending {
                    true => view.tenants.after(*after).take(limit).map(row).collect(),
                    false => view.tenants.before(*after).take(limit).map(row).collect(),
                }))
            }
            OwnerRequest::Key(tenant, key) => {
                view.keys.get(*tenant, *key).map(|key| OwnerResponse::Key(Box::new(key.clone())))
            }
            OwnerRequest::Keys { tenant, after, limit } => {
                let rows = view.keys.after(*tenant, *after).take(bounded(*limit));
                Some(OwnerResponse::Keys(rows.cloned().collect()))
            }
            OwnerRequest::KeysWithUse { tenant, after, limit } => {
                let rows = view.keys.after(*tenant, *after).take(bounded(*limit));
                let row = |key: &Key| (key.clone(), view.keys.last_use(*tenant, key.id));
                Some(OwnerResponse::KeysWithUse(rows.map(row).collect()))
            }
            OwnerRequest::Usage { tenant, period } => view.tenants.get(*tenant).map(|tenant| {
                let now = stamp(view, tenant.id, self.now);
                OwnerResponse::Usage(view.usage_report(tenant, *period, now))
            }),
            OwnerRequest::Limits { tenant, key } => {
                let limits = view.all_limits(*tenant, *key, stamp(view, *tenant, self.now));
                limits.map(|limits| OwnerResponse::Limits(Box::new(limits)))
            }
            OwnerRequest::Admit(tenant, demand) => Some(admit(view, *tenant, demand, self.now)),
            OwnerRequest::Audit(wanted) => view.tenants.get(wanted.tenant).map(|_| {
                let wanted = RecordQuery { limit: bounded(wanted.limit) as u32, ..*wanted };
                OwnerResponse::Audit(view.audit.page(&wanted, self.applied))
            }),
            OwnerRequest::Job(tenant, job) => view
                .jobs
                .get(*tenant, *job)
                .map(|job| OwnerResponse::Job(Box::new(job.into_owned()))),
            OwnerRequest::JobEvents(tenant, job, seen) => {
                let follow =
                    |job: &Job| OwnerResponse::JobEvents(Box::new(job.events_after(*seen)));
                view.jobs.get(*tenant, *job).as_deref().map(follow)
            }
            OwnerRequest::Jobs { tenant, after, limit, ascending } => {
                let rows = jobs_after(view, *tenant, *after, *ascending).take(bounded(*limit));
                Some(OwnerResponse::Jobs(rows.map(|job| listed(&job)).collect()))
            }
            OwnerRequest::FindJobs { tenant, after, limit, ascending, filter } => {
                let jobs = jobs_after(view, *tenant, *after, *ascending);
                Some(find(jobs, bounded(*limit), |job| filter.wants(job)))
            }
            OwnerRequest::FindJobsByDetails {
                name,
                kind,
                tenant,
                after,
                limit,
                ascending,
                filter,
            } => {
                let jobs = jobs_after(view, *tenant, *after, *ascending);
                let wants = |job: &Job| {
                    filter.wants(job)
                        && name.as_ref().is_none_or(|name| job.is_named_like(name))
                        && kind.is_none_or(|kind| job.lifecycle.profile().kind == kind)
                };
                Some(find(jobs, bounded(*limit), wants))
            }
            OwnerRequest::UsageDays(query) => view.tenants.get(query.tenant).map(|tenant| {
                let now = stamp(view, tenant.id, self.now);
                OwnerResponse::UsageDays(Box::new(view.usage.days.report(query, now)))
            }),
            OwnerRequest::Billing(tenant, query) => {
                let report = view.billing_report(*tenant, query, stamp(view, *tenant, self.now));
                report.map(|report| OwnerResponse::Billing(Box::new(report)))
            }
            OwnerRequest::FindTenants(query) => {
                let page = tenants::page(view, query, self.now, bounded(query.limit));
                Some(OwnerResponse::TenantPage(Box::new(page)))
            }
            OwnerRequest::FindAudit(wanted, filter) => view.tenants.get(wanted.tenant).map(|_| {
                let wanted = RecordQuery { limit: bounded(wanted.limit) as u32, ..*wanted };
                OwnerResponse::AuditPage(view.audit.find(&wanted, filter))
            }),
            OwnerRequest::Propose { .. }
            | OwnerRequest::LookUpKey { .. }
            | OwnerRequest::LookUpSession { .. }
            | OwnerRequest::Lease { .. }
            | OwnerRequest::CloseLease { .. }
            | OwnerRequest::AcquireQuota { .. }
            | OwnerRequest::Queue(_)
            | OwnerRequest::ChangeDocuments(..)
            | OwnerRequest::Search(..)
            | OwnerRequest::Derive(_)
            | OwnerRequest::CompleteDerived(..)
            | OwnerRequest::ProposeWithBlobs(_)
            | OwnerRequest::FailTask { .. }
            | OwnerRequest::CompleteTask { .. }
            | OwnerRequest::TaskHeartbeat { .. }
            | OwnerRequest::PollTasks { .. } => return None,
        };
        Some(found.unwrap_or(OwnerResponse::Refused(Refusal::NotFound)))
    }
}

/// Decides a demand from a state. A repeated request gets its first outcome, whatever is left of the limits.
pub(crate) fn admit(
    view: &StateMachine,
    tenant: TenantId,
    demand: &Demand,
    now: CommandTime,
) -> OwnerResponse {
    let now = stamp(view, tenant, now);
    let first = demand.idempotency.as_ref().and_then(|key| view.idempotency.find_at(key, now.time));
    let first = match first {
        Some(Ok(first)) => Box::new(first),
        Some(Err(refusal)) => return OwnerResponse::Refused(refusal),
        None => {
            let room = view.admit(tenant, demand, now);
            return room.map_or_else(OwnerResponse::Refused, OwnerResponse::Admitted);
        }
    };
    let key = if let Payer::Request(billing) = demand.payer { billing.key } else { None };
    match key.and_then(|key| view.limits_report(tenant, Some(key), now)) {
        Some(left) => OwnerResponse::Counted(first, Box::new(left)),
        None => OwnerResponse::Applied(first),
    }
}

/// A time with the tenant's offset from UTC.
pub(crate) fn stamp(view: &StateMachine, tenant: TenantId, at: CommandTime) -> CommandTime {
    let zone = view.tenants.get(tenant).and_then(|tenant| tenant.time_zone.as_ref());
    CommandTime { offset: calendar::offset(zone, at.time), ..at }
}

fn jobs_after(
    view: &StateMachine,
    tenant: TenantId,
    after: Option<JobId>,
    ascending: bool,
) -> impl Iterator<Item = Cow<'_, Job>> {
    let jobs = |_| view.jobs.of_tenant(tenant, after, Direction::of(ascending));
    view.tenants.get(tenant).map(jobs).into_iter().flatten()
}

/// A page of the jobs that match a filter.
fn find<'a>(
    jobs: impl Iterator<Item = Cow<'a, Job>>,
    limit: usize,
    wants: impl Fn(&Job) -> bool,
) -> OwnerResponse {
    let (mut found, mut last) = (Vec::new(), None);
    for (looked_at, job) in jobs.enumerate() {
        if found.len() == limit || looked_at == JOBS_SCANNED_MAX {
            return OwnerResponse::JobPage { jobs: found, next: last };
        }
        last = Some(job.id);
        if wants(&job) {
            found.push(listed(&job));
        }
    }
    OwnerResponse::JobPage { jobs: found, next: None }
}

/// A job without what no list shows and what could exceed the size of an envelope.
fn listed(job: &Job) -> Job {
    let mut job = job.without_tasks();
    if let Some(details) = &mut job.lifecycle.details {
        details.profile.callback_url = None;
    }
    job
}

fn bounded(limit: u32) -> usize {
    (limit as usize).min(ROWS_MAX + 1)
}
