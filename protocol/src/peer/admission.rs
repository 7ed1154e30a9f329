//! Admission before work: a request asks whether the limits of its tenant would take it, before it stores, fetches or
//! computes anything. The answer spends nothing, and the log entry of the request checks the limits again.

use serde::{Deserialize, Serialize};

use crate::codec::extended;
use crate::idempotency::IdempotencyRecord;
use crate::jobs::{JobProfile, JobSpec, Priority};
use crate::limits::BillingContext;
use crate::prices::Meter;
pub use crate::records::Upload;

/// The collections that keep responses for repeated requests. A tenant cannot delete them, so they count apart from
/// its content.
pub const REPLY_COLLECTIONS: [&str; 2] = ["document_receipts", "extractions"];

/// The amounts that a piece of work will take from the limits of its tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    pub payer: Payer,
    /// Documents of the monthly quota.
    pub units: u64,
    /// Price of each unit in percent of the plan's price.
    pub price_percent: u64,
    /// Set if the units wait in the backlog.
    pub priority: Option<Priority>,
    /// Content that the work stores.
    pub bytes: u64,
    pub idempotency: Option<IdempotencyRecord>,
    /// The meter of the units, or of one piece of work if there are none. `None`: the units are documents.
    pub meter: Option<Meter>,
}

extended!(Demand { payer, units, price_percent, priority, bytes, idempotency + meter });

impl Demand {
    /// The demand of a job, without its amounts.
    #[must_use]
    pub fn of_job(profile: &JobProfile, spec: &JobSpec) -> Self {
        Self {
            price_percent: profile.price_percent.into(),
            priority: Some(spec.priority),
            meter: Some(profile.kind.meter()),
            ..Self::default()
        }
    }
}

/// Selects the limits that apply to a [`Demand`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payer {
    /// A request with an API key, or of an operator, who has no limits.
    Request(BillingContext),
    /// Content that is sent to an upload URL.
    Upload(Upload),
    /// An earlier log entry has charged the work. The tenant must still be active.
    #[default]
    Paid,
}

/// The answer to a [`Demand`] that fits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// `None` if the stored bytes are unlimited.
    pub stored: Option<StoredBytes>,
}

/// The bytes that a tenant stores, and its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBytes {
    pub limit: u64,
    pub content: u64,
    /// Bytes in [`REPLY_COLLECTIONS`]. They have the same limit as the content.
    pub replies: u64,
}

impl Room {
    /// Refuses content that does not fit.
    pub fn check(self, requested: u64) -> Result<(), crate::Refusal> {
        self.stored.map_or(Ok(()), |stored| fits(stored.limit, stored.content, requested))
    }

    /// Refuses another kept response. Its size is not known yet, so the last one may exceed the limit.
    pub fn check_reply(self) -> Result<(), crate::Refusal> {
        self.stored.map_or(Ok(()), |stored| fits(stored.limit.max(1), stored.replies, 1))
    }
}

fn fits(limit: u64, used: u64, requested: u64) -> Result<(), crate::Refusal> {
    if requested > 0 && used.saturating_add(requested) > limit {
        return Err(crate::Refusal::StoredBytes { limit, used, requested });
    }
    Ok(())
}
