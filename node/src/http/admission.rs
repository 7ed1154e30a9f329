//! Admit, then work: a handler asks here before it stores, fetches, parses or searches for a tenant.

use std::time::Duration;

use protocol::TenantId;
use protocol::admission::{Demand, Payer, Room};
use protocol::jobs::NodeInstance;
use protocol::limits::{BillingContext, ConcurrencySlot};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;

use super::app::{App, CommittedWrite};
use super::auth::Caller;
use super::error::{Code, Problem};
use super::idempotency::IdempotentWrite;

/// A job up to this size may be admitted by the replica on this node, which saves a call to the owner. If the replica
/// is behind, so few bytes are stored in vain.
const SMALL_BYTES_MAX: u64 = 4 << 10;
const REPLICA_AGE_MAX: Duration = Duration::from_secs(1);

/// The result of an admission that no limit has refused.
#[derive(Debug)]
pub enum Admitted {
    Work(Room),
    /// The request repeats an earlier one, and this is its outcome.
    Repeated(Box<CommittedWrite>),
}

impl App {
    /// Asks whether the limits would take some work. The answer spends nothing.
    pub async fn admit(&self, tenant: TenantId, demand: Demand) -> Result<Admitted, Problem> {
        let bytes = demand.bytes;
        let admitted = Box::pin(self.ask_limits(tenant, demand)).await?;
        if bytes > 0 && matches!(admitted, Admitted::Work(_)) {
            self.check_disk(bytes)?;
        }
        Ok(admitted)
    }

    /// 507 if new content would use the reserve of this node's disk.
    pub fn check_disk(&self, bytes: u64) -> Result<(), Problem> {
        if self.system.blobs.has_room(bytes) {
            return Ok(());
        }
        Err(Problem::new(Code::DiskFull)
            .detail("the disk of this node has no room for new content"))
    }

    async fn ask_limits(&self, tenant: TenantId, demand: Demand) -> Result<Admitted, Problem> {
        let map = self.map()?;
        // Owners of earlier releases check the limits only in the log entry.
        if map.protocol_version < ProtocolRange::ADMISSION {
            return Ok(Admitted::Work(Room::default()));
        }
        let is_small_job =
            demand.priority.is_some() && (1..=SMALL_BYTES_MAX).contains(&demand.bytes);
        let request = OwnerRequest::Admit(tenant, Box::new(demand));
        if is_small_job
            && let Some(read) = self.system.router.stale_read(map.shard_of(tenant), &request)
            && let OwnerResponse::Admitted(room) = read.response
            && read.age <= REPLICA_AGE_MAX
        {
            return Ok(Admitted::Work(room));
        }
        let routed = self.request(tenant, request).await?;
        if let OwnerResponse::Admitted(room) = routed.response {
            return Ok(Admitted::Work(room));
        }
        routed.written().map(|first| Admitted::Repeated(Box::new(first)))
    }
}

impl<const S: u8> Caller<S> {
    /// Admits a request of this caller with the amounts of `demand`.
    pub async fn admit(
        &self,
        app: &App,
        write: &IdempotentWrite,
        demand: Demand,
    ) -> Result<Admitted, Problem> {
        // A repeated request gets its first response, whatever is left of the limits.
        if write.key.is_none() {
            self.check_exhausted(app, demand.units as usize)?;
        }
        let idempotency = app.idempotency_record(write, None)?;
        app.admit(self.tenant, Demand { payer: self.payer(), idempotency, ..demand }).await
    }

    /// This caller as the payer of a demand.
    pub fn payer(&self) -> Payer {
        // The owner only looks whether a slot is free, so any number serves.
        let slot = Some(ConcurrencySlot { worker: NodeInstance::LEAST, number: 0 });
        Payer::Request(BillingContext { key: self.key().map(|key| key.key), slot })
    }

    /// Counts a request that no log entry charges, such as a search by `GET` or a fetch that has failed.
    pub async fn count_request(&self, app: &App) -> Result<(), Problem> {
        let Some(key) = self.key() else { return Ok(()) };
        self.check_exhausted(app, 0)?;
        let outcome = Box::pin(app.system.key_cache.spend_at_owner(key, 1, None)).await;
        let actors::key_cache::SpendOutcome::Refused(refusal) = outcome else { return Ok(()) };
        Err(super::app::refused(*refusal))
    }
}

/// The demand of a request that stores content and takes no units.
pub fn storing(bytes: u64) -> Demand {
    Demand { bytes: bytes.max(1), ..Demand::default() }
}

/// The demand of a request that takes units at the price of the plan.
pub fn pages(count: usize) -> Demand {
    Demand { units: count as u64, price_percent: 100, ..Demand::default() }
}
