//! Reads from an owner, each with the type of its reply. Between nodes all replies are one enum.

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::{GroupId, TenantId};
use serde::Serialize;

use crate::app::{App, RoutedResponse, refused};
use crate::error::{Code, Problem};
use crate::query::Consistency;
use crate::served::Served;

mod accounts;
mod content;
mod feed;
mod jobs;

pub use accounts::{
    audit, billing, books, deliveries, find_audit, find_tenants, key, keys, keys_with_use, limits,
    tenant, tenants, usage, usage_days,
};
pub use content::{record, records, search};
pub use feed::{feed, feed_ends, measures};
pub use jobs::{JobPage, JobRange, find_jobs, find_jobs_by_details, job, job_events, jobs, queue};

/// A request to an owner whose reply is a `T`.
#[derive(Debug)]
pub struct OwnerRead<T> {
    shard: Shard,
    request: OwnerRequest,
    value: fn(OwnerResponse) -> Option<T>,
}

/// The shard whose owner answers a read.
#[derive(Clone, Copy, Debug)]
enum Shard {
    Of(TenantId),
    Numbered(GroupId),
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
        let group = match read.shard {
            Shard::Of(tenant) => self.map()?.shard_of(tenant),
            Shard::Numbered(group) => group,
        };
        Fetched::of(self.request_group(group, read.request).await?, read.value)
    }

    /// Reads for a client: from the owner, or from the replica on this node if the client accepts stale reads.
    pub async fn fetch_with<T>(
        &self,
        read: OwnerRead<T>,
        consistency: Consistency,
    ) -> Result<Fetched<T>, Problem> {
        let routed = match read.shard {
            Shard::Of(tenant) => self.read(tenant, read.request, consistency).await?,
            Shard::Numbered(group) => self.read_group(group, read.request, consistency).await?,
        };
        Fetched::of(routed, read.value)
    }
}

impl<T> Fetched<T> {
    fn of(routed: RoutedResponse, value: fn(OwnerResponse) -> Option<T>) -> Result<Self, Problem> {
        let group = routed.group;
        let served = routed.served();
        if let OwnerResponse::Refused(refusal) = routed.response {
            return Err(refused(refusal).served(served));
        }
        let Some(value) = value(routed.response) else {
            tracing::error!(expected = std::any::type_name::<T>(), "unexpected reply of an owner");
            return Err(Problem::new(Code::Internal));
        };
        Ok(Self { value, group, served })
    }

    /// Converts the reply and keeps its origin.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Fetched<U> {
        Fetched { value: convert(self.value), group: self.group, served: self.served }
    }

    /// A 200 with a body made from the reply.
    pub fn render<B: Serialize>(self, body: impl FnOnce(T, GroupId) -> B) -> Response {
        (Extension(self.served), Json(body(self.value, self.group))).into_response()
    }
}
