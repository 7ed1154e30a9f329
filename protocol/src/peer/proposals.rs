//! Requests that bring content to the owner of a shard.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::audit::RequestInfo;
use crate::idempotency::IdempotencyRecord;
use crate::{Command, documents, limits};

/// Asks the owner of a shard to decide a [`documents::Change`] and to propose it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRequest {
    pub change: documents::Payload,
    pub billing: limits::BillingContext,
    pub idempotency: Option<IdempotencyRecord>,
    pub request_info: RequestInfo,
}

/// The submission of a job or the result of a task, with the blobs that travel in its log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobProposal {
    pub command: Command,
    pub idempotency: Option<IdempotencyRecord>,
    pub request_info: Option<Box<RequestInfo>>,
    pub blobs: Vec<Bytes>,
}
