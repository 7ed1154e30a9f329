//! Reads of tenants, API keys, limits, usage, audit records and the outbox.

use protocol::audit::{self, FilteredPage, RecordFilter, RecordQuery};
use protocol::keys::Key;
use protocol::outbox::{self, Delivery};
use protocol::peer::{LimitsView, OwnerRequest, OwnerResponse};
use protocol::tenants::{ListPage, ListQuery, Status, Tenant};
use protocol::usage::{DaysQuery, DaysReport, Period, Report};
use protocol::{GroupId, KeyId, TenantId, Time, billing};

use super::{OwnerRead, Shard};

/// A tenant and its status.
pub fn tenant(tenant: TenantId) -> OwnerRead<(Tenant, Status)> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Tenant(tenant),
        value: |response| {
            let OwnerResponse::Tenant(tenant, status) = response else { return None };
            Some((*tenant, status))
        },
    }
}

/// Tenants of a shard in order of id, with their status.
pub fn tenants(
    shard: GroupId,
    after: Option<TenantId>,
    limit: u32,
    ascending: bool,
) -> OwnerRead<Vec<(Tenant, Status)>> {
    OwnerRead {
        shard: Shard::Numbered(shard),
        request: OwnerRequest::Tenants { after, limit, ascending },
        value: |response| {
            let OwnerResponse::Tenants(tenants) = response else { return None };
            Some(tenants)
        },
    }
}

/// Tenants of a shard that match a query.
pub fn find_tenants(shard: GroupId, query: ListQuery) -> OwnerRead<ListPage> {
    OwnerRead {
        shard: Shard::Numbered(shard),
        request: OwnerRequest::FindTenants(Box::new(query)),
        value: |response| {
            let OwnerResponse::TenantPage(page) = response else { return None };
            Some(*page)
        },
    }
}

/// An API key.
pub fn key(tenant: TenantId, id: KeyId) -> OwnerRead<Key> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Key(tenant, id),
        value: |response| {
            let OwnerResponse::Key(key) = response else { return None };
            Some(*key)
        },
    }
}

/// API keys in order of id.
pub fn keys(tenant: TenantId, after: Option<KeyId>, limit: u32) -> OwnerRead<Vec<Key>> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Keys { tenant, after, limit },
        value: |response| {
            let OwnerResponse::Keys(keys) = response else { return None };
            Some(keys)
        },
    }
}

/// API keys in order of id, each with the minute of its last use.
pub fn keys_with_use(
    tenant: TenantId,
    after: Option<KeyId>,
    limit: u32,
) -> OwnerRead<Vec<(Key, Option<Time>)>> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::KeysWithUse { tenant, after, limit },
        value: |response| {
            let OwnerResponse::KeysWithUse(keys) = response else { return None };
            Some(keys)
        },
    }
}

/// The state of the limits of a tenant, and of one of its keys.
pub fn limits(tenant: TenantId, key: Option<KeyId>) -> OwnerRead<LimitsView> {
    OwnerRead {
        shard: Shard::Of(tenant),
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
        shard: Shard::Of(tenant),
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
        shard: Shard::Of(query.tenant),
        request: OwnerRequest::UsageDays(query),
        value: |response| {
            let OwnerResponse::UsageDays(report) = response else { return None };
            Some(*report)
        },
    }
}

/// A report on the account of a tenant.
pub fn billing(tenant: TenantId, query: billing::Query) -> OwnerRead<billing::Report> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Billing(tenant, query),
        value: |response| {
            let OwnerResponse::Billing(report) = response else { return None };
            Some(*report)
        },
    }
}

/// A read of the books of a shard. `customer` matters only to a query about one.
pub fn books(
    shard: GroupId,
    customer: TenantId,
    query: billing::books::Query,
) -> OwnerRead<billing::books::Report> {
    OwnerRead {
        shard: Shard::Numbered(shard),
        request: OwnerRequest::Billing(customer, billing::Query::Books(query)),
        value: |response| {
            let OwnerResponse::Billing(report) = response else { return None };
            let billing::Report::Books(report) = *report else { return None };
            Some(report)
        },
    }
}

/// A page of audit records, and the end of their chain.
pub fn audit(query: RecordQuery) -> OwnerRead<audit::Page> {
    OwnerRead {
        shard: Shard::Of(query.tenant),
        request: OwnerRequest::Audit(query),
        value: |response| {
            let OwnerResponse::Audit(page) = response else { return None };
            Some(page)
        },
    }
}

/// A page of audit records that match a filter.
pub fn find_audit(query: RecordQuery, filter: RecordFilter) -> OwnerRead<FilteredPage> {
    OwnerRead {
        shard: Shard::Of(query.tenant),
        request: OwnerRequest::FindAudit(query, Box::new(filter)),
        value: |response| {
            let OwnerResponse::AuditPage(page) = response else { return None };
            Some(page)
        },
    }
}

/// Messages in the outbox.
pub fn deliveries(tenant: TenantId, query: outbox::Query) -> OwnerRead<Vec<Delivery>> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Outbox(tenant, query),
        value: |response| {
            let OwnerResponse::Deliveries(deliveries) = response else { return None };
            Some(deliveries)
        },
    }
}
