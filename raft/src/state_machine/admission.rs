//! Says whether the limits would take some work, without changing the state.

use protocol::admission::{Demand, Payer, Room, Upload};
use protocol::limits::Policy;
use protocol::peer::never_fits;
use protocol::{CommandTime, Refusal, TenantId};

use super::StateMachine;
use super::limits::{self, Charge};

impl StateMachine {
    /// Refuses a demand as the log entry of its request would.
    pub fn admit(
        &self,
        tenant: TenantId,
        demand: &Demand,
        now: CommandTime,
    ) -> Result<Room, Refusal> {
        let row = self.tenants.get(tenant).ok_or(Refusal::NoTenant)?;
        match demand.payer {
            Payer::Request(billing) if billing.key.is_none() => return Ok(Room::default()),
            Payer::Request(billing) => {
                self.tenants.admitted(tenant, now.time)?;
                let units = demand.units;
                let report =
                    self.limits_report(tenant, billing.key, now).ok_or(Refusal::NotFound)?;
                never_fits(&report.states, units).map_or(Ok(()), Err)?;
                if let Some(priority) = demand.priority {
                    self.jobs.check_backlog_of(row, priority, units)?;
                }
                let price = (row.plan.unit_price_micros() * demand.price_percent).div_ceil(100);
                let charge = Charge {
                    key: billing.key,
                    requests: 1,
                    units,
                    micros: units * price,
                    slot: billing.slot,
                    only: None,
                };
                limits::try_charge(self, tenant, now, &charge)?;
            }
            Payer::Upload(upload) => {
                self.may_work(tenant, now)?;
                limits::try_charge(self, tenant, now, &charge_of(upload))?;
            }
            Payer::Paid => drop(self.tenants.admitted(tenant, now.time)?),
        }
        let room = self.room(tenant);
        room.check(demand.bytes)?;
        Ok(room)
    }

    /// Refuses while a tenant is suspended, its trial is over, or its month or budget has no room for one more document.
    /// Its schedules, watches, embeddings and upload URLs rest then.
    pub fn may_work(&self, tenant: TenantId, now: CommandTime) -> Result<(), Refusal> {
        let row = self.tenants.admitted(tenant, now.time)?;
        let shadow = row.limits().shadow;
        if !shadow.has(Policy::PerMonth) {
            self.usage.check(row, 1, now)?;
        }
        if !shadow.has(Policy::Budget) {
            let reserved = self.limits.reserved(tenant);
            self.usage.check_budget(row, reserved, row.plan.unit_price_micros(), now)?;
        }
        Ok(())
    }
}

/// An upload URL has no API key, so only the limits of the tenant count it.
pub(super) fn charge_of(upload: Upload) -> Charge {
    Charge { requests: u64::from(upload == Upload::Repeated), ..Charge::default() }
}
