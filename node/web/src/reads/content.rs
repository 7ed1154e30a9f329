//! Reads of records, and searches in the indexes of a replica.

use actors::indexes::SearchResponse;
use protocol::TenantId;
use protocol::documents::search::Request;
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::records::{self, Record, RecordId};

use super::{OwnerRead, Shard};

/// A record.
pub fn record(tenant: TenantId, id: RecordId) -> OwnerRead<Record> {
    OwnerRead {
        shard: Shard::Of(tenant),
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
        shard: Shard::Of(tenant),
        request: OwnerRequest::Records(tenant, Box::new(query)),
        value: |response| {
            let OwnerResponse::Records(page) = response else { return None };
            Some(page)
        },
    }
}

/// The result of a search.
pub fn search(tenant: TenantId, request: Request) -> OwnerRead<SearchResponse> {
    OwnerRead {
        shard: Shard::Of(tenant),
        request: OwnerRequest::Search(tenant, Box::new(request)),
        value: |response| {
            let OwnerResponse::Found(json) = response else { return None };
            serde_json::from_slice(&json).ok()
        },
    }
}
