//! Admit, then work: a handler asks here before it stores, fetches, parses or searches for a tenant.

use std::sync::Arc;

use actors::admission::{self, Answer};
use actors::key_cache::{CachedKey, SpendOutcome};
use axum::response::{IntoResponse, Response};
use base::grant::Grant;
use protocol::TenantId;
use protocol::admission::{Demand, Payer};
use protocol::jobs::NodeInstance;
use protocol::limits::{BillingContext, ConcurrencySlot};
use protocol::peer::LimitsView;
use protocol::prices::Meter;
use protocol::tenants::Status;
use raft::boxed;

use crate::app::{App, CommittedWrite, Proposed, RoutedResponse, unanswered};
use crate::auth::Caller;
use crate::error::{Code, Problem};
use crate::idempotency::IdempotentWrite;
use crate::served::NotInLog;

mod searches;

pub use searches::ChargedHere;

/// The result of an admission that no limit has refused.
#[derive(Debug)]
pub enum Admitted {
    Work(Grant),
    /// The request repeats an earlier one, and this is its outcome.
    Repeated(Box<CommittedWrite>),
}

impl App {
    /// Asks whether the limits would take some work. The answer spends nothing.
    #[boxed]
    pub async fn admit(&self, tenant: TenantId, demand: Demand) -> Result<Admitted, Problem> {
        let bytes = demand.bytes;
        let map = self.map()?;
        let answer = admission::ask(&self.system.router, &map, tenant, demand).await;
        match answer.map_err(|error| unanswered(&error))? {
            Answer::Granted(grant) => {
                if bytes > 0 {
                    self.check_disk(bytes)?;
                }
                Ok(Admitted::Work(grant))
            }
            Answer::Withheld { response, owner } => {
                let group = map.shard_of(tenant);
                let routed = RoutedResponse { response, group, owner, staleness: None };
                let first = Proposed::of(routed)?.written()?;
                Ok(Admitted::Repeated(Box::new(first)))
            }
        }
    }

    /// [`Self::admit`] for a demand without an Idempotency-Key, which repeats no request.
    #[boxed]
    pub async fn grant(&self, tenant: TenantId, demand: Demand) -> Result<Grant, Problem> {
        match self.admit(tenant, demand).await? {
            Admitted::Work(grant) => Ok(grant),
            Admitted::Repeated(_) => Err(Code::Internal.into()),
        }
    }

    /// 507 if new content would use the reserve of this node's disk.
    pub fn check_disk(&self, bytes: u64) -> Result<(), Problem> {
        if self.system.blobs.has_room(bytes) {
            return Ok(());
        }
        Err(Problem::new(Code::DiskFull)
            .detail("the disk of this node has no room for new content"))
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

    /// Whether the plan of this caller has a price or a limit for a meter, so that its count must be exact.
    pub fn pays_for(&self, meter: Meter) -> bool {
        self.key().is_some_and(|key| key.tenant.plan.prices(meter))
    }

    /// Admits and counts a request that no log entry charges.
    pub async fn admit_counted(
        &self,
        app: &App,
        demand: Demand,
    ) -> Result<(Grant, Counted), Problem> {
        let grant = app.grant(self.tenant, Demand { payer: self.payer(), ..demand }).await?;
        Ok((grant, self.count_request(app).await?))
    }

    /// Counts a request that no log entry charges, such as a fetch that has failed.
    pub async fn count_request(&self, app: &App) -> Result<Counted, Problem> {
        // A tenant that may not work reaches only operations that no limit may refuse.
        let is_working =
            |key: &&Arc<CachedKey>| matches!(key.status, Status::Trial | Status::Active);
        let Some(key) = self.key().filter(is_working) else { return Ok(Counted(None)) };
        self.check_exhausted(app, 0)?;
        match app.system.key_cache.spend_at_owner(key, 1, None).await {
            SpendOutcome::Owner(left, _) => Ok(Counted(Some(left))),
            SpendOutcome::Refused(refusal) => Err(crate::app::refused(*refusal)),
            SpendOutcome::Unanswered(error) if self.pays_for(Meter::Requests) => {
                Err(unanswered(&error))
            }
            SpendOutcome::Here(_) | SpendOutcome::Unanswered(_) | SpendOutcome::KeyInvalidated => {
                Ok(Counted(None))
            }
        }
    }
}

/// The limits after a request was counted, if the owner has reported them.
#[derive(Debug)]
pub struct Counted(Option<Box<LimitsView>>);

impl Counted {
    /// The response with the headers that show what is left of the limits. It gets an audit record.
    pub fn respond(&self, body: impl IntoResponse) -> Response {
        let mut response = body.into_response();
        response.extensions_mut().insert(NotInLog);
        if let Some(left) = &self.0 {
            crate::limit_headers::announce(response.headers_mut(), left, false);
        }
        response
    }
}

/// The demand of a request that stores content and takes no units.
pub fn storing(bytes: u64) -> Demand {
    Demand { bytes: bytes.max(1), ..Demand::default() }
}

/// The demand of a request that takes units at the price of the plan.
pub fn documents(count: usize) -> Demand {
    Demand { units: count as u64, price_percent: 100, ..Demand::default() }
}
