//! Reads of feeds and measures.

use protocol::measures::{self, Measure, RowId};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{GroupId, TenantId, feed};

use super::{OwnerRead, Shard};

/// A page of a tenant's events.
pub fn feed(tenant: TenantId, query: feed::Query) -> OwnerRead<feed::Page> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Feed(tenant, Box::new(query)),
        value: |response| if let OwnerResponse::Feed(page) = response { Some(page) } else { None },
    }
}

/// The number of the newest event of some tenants of a shard.
pub fn feed_ends(shard: GroupId, tenants: Vec<TenantId>) -> OwnerRead<Vec<u64>> {
    OwnerRead {
        shard: Shard::Numbered(shard),
        request: OwnerRequest::FeedEnds(tenants),
        value: |reply| if let OwnerResponse::FeedEnds(ends) = reply { Some(ends) } else { None },
    }
}

/// A page of measures.
pub fn measures(tenant: TenantId, query: measures::Query) -> OwnerRead<Vec<(RowId, Measure)>> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Measures(tenant, query),
        value: |reply| if let OwnerResponse::Measures(rows) = reply { Some(rows) } else { None },
    }
}
