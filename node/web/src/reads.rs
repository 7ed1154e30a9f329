//! Reads from the owner of a tenant, each with the type of its reply. Between nodes all replies are one enum.

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use protocol::jobs::{EventPage, Job};
use protocol::keys::Key;
use protocol::outbox::{self, Delivery};
use protocol::peer::{LimitsView, OwnerRequest, OwnerResponse, QueueView};
use protocol::records::{self, Record, RecordId};
use protocol::tenants::{Status, Tenant};
use protocol::usage::{DaysQuery, DaysReport, Period, Report};
use protocol::{GroupId, JobId, KeyId, TenantId};
use serde::Serialize;

use crate::app::{App, RoutedResponse};
use crate::error::{Code, Problem};
use crate::query::Consistency;
use crate::served::Served;

/// A request to the owner of a tenant whose reply is a `T`.
#[derive(Debug)]
pub struct OwnerRead<T> {
    tenant: TenantId,
    request: OwnerRequest,
    value: fn(OwnerResponse) -> Option<T>,
}

/// The reply to an [`OwnerRead`], and where it came from.
#[derive(Debug)]
pub struct Fetched<T> {
    pub value: T,
    pub group: GroupId,
    pub served: Served,
}

impl App {
    /// Reads from the owner. A refusal becomes its problem.
    pub async fn fetch<T>(&self, read: OwnerRead<T>) -> Result<Fetched<T>, Problem> {
        Fetched::of(self.request(read.tenant, read.request).await?, read.value)
    }

    /// Reads for a client, as [`App::read`] does.
    pub async fn fetch_with<T>(
        &self,
        read: OwnerRead<T>,
        consistency: Consistency,
    ) -> Result<Fetched<T>, Problem> {
        Fetched::of(self.read(read.tenant, read.request, consistency).await?, read.value)
    }
}

impl<T> Fetched<T> {
    fn of(routed: RoutedResponse, value: fn(OwnerResponse) -> Option<T>) -> Result<Self, Problem> {
        let group = routed.group;
        let served = routed.served();
        let value = value(routed.known()?).ok_or(Code::Internal)?;
        Ok(Self { value, group, served })
    }

    /// A 200 with a body made from the reply.
    pub fn render<B: Serialize>(self, body: impl FnOnce(T, GroupId) -> B) -> Response {
        (Extension(self.served), Json(body(self.value, self.group))).into_response()
    }
}

/// A tenant and its status.
pub fn tenant(tenant: TenantId) -> OwnerRead<(Tenant, Status)> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Tenant(tenant),
        value: |response| {
            let OwnerResponse::Tenant(tenant, status) = response else { return None };
            Some((*tenant, status))
        },
    }
}

/// An API key.
pub fn key(tenant: TenantId, id: KeyId) -> OwnerRead<Key> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Key(tenant, id),
        value: |response| {
            let OwnerResponse::Key(key) = response else { return None };
            Some(*key)
        },
    }
}

/// The state of the limits of a tenant, and of one of its keys.
pub fn limits(tenant: TenantId, key: Option<KeyId>) -> OwnerRead<LimitsView> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Limits { tenant, key },
        value: |response| {
            let OwnerResponse::Limits(view) = response else { return None };
            Some(*view)
        },
    }
}

/// The usage in a period.
pub fn usage(tenant: TenantId, period: Period) -> OwnerRead<Report> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Usage { tenant, period },
        value: |response| {
            let OwnerResponse::Usage(report) = response else { return None };
            Some(report)
        },
    }
}

/// The usage of a month by day.
pub fn usage_days(query: DaysQuery) -> OwnerRead<DaysReport> {
    OwnerRead {
        tenant: query.tenant,
        request: OwnerRequest::UsageDays(query),
        value: |response| {
            let OwnerResponse::UsageDays(report) = response else { return None };
            Some(*report)
        },
    }
}

/// A job.
pub fn job(tenant: TenantId, id: JobId) -> OwnerRead<Job> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Job(tenant, id),
        value: |response| {
            let OwnerResponse::Job(job) = response else { return None };
            Some(*job)
        },
    }
}

/// The events of a job after the first `sent`.
pub fn job_events(tenant: TenantId, id: JobId, sent: u32) -> OwnerRead<EventPage> {
    OwnerRead {
        tenant,
        request: OwnerRequest::JobEvents(tenant, id, sent),
        value: |response| {
            let OwnerResponse::JobEvents(page) = response else { return None };
            Some(*page)
        },
    }
}

/// The backlog of a tenant.
pub fn queue(tenant: TenantId) -> OwnerRead<QueueView> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Queue(tenant),
        value: |response| {
            let OwnerResponse::Queue(queue) = response else { return None };
            Some(queue)
        },
    }
}

/// A record.
pub fn record(tenant: TenantId, id: RecordId) -> OwnerRead<Record> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Record(tenant, id),
        value: |response| {
            let OwnerResponse::Record(record) = response else { return None };
            Some(*record)
        },
    }
}

/// A page of records.
pub fn records(tenant: TenantId, query: records::Query) -> OwnerRead<records::Page> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Records(tenant, Box::new(query)),
        value: |response| {
            let OwnerResponse::Records(page) = response else { return None };
            Some(page)
        },
    }
}

/// Messages in the outbox.
pub fn deliveries(tenant: TenantId, query: outbox::Query) -> OwnerRead<Vec<Delivery>> {
    OwnerRead {
        tenant,
        request: OwnerRequest::Outbox(tenant, query),
        value: |response| {
            let OwnerResponse::Deliveries(deliveries) = response else { return None };
            Some(deliveries)
        },
    }
}
