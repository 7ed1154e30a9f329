//! Says whether the limits would take some work, without changing the state.

use protocol::admission::{Demand, Payer, Room, Upload};
use protocol::limits::Policy;
use protocol::peer::never_fits;
use protocol::prices::{Meter, Unit};
use protocol::tenants::Tenant;
use protocol::{CommandTime, KeyId, Refusal, TenantId};

use super::StateMachine;
use super::billing::{self, Claim, Order, Work};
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
                let charge = Charge {
                    key: billing.key,
                    requests: 1,
                    units,
                    order: Order::of(self.work_of(row, billing.key, demand)),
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
            let document = Order::of(Work::now(Unit::of(Meter::Documents), 1));
            let price = billing::quote(self, row, None, document, now).map_or(0, |it| it.micros);
            self.usage.check_budget(row, self.reserved(row), price, now)?;
        }
        Ok(())
    }

    fn work_of(&self, tenant: &Tenant, key: Option<KeyId>, demand: &Demand) -> Work {
        let unit = Unit {
            meter: demand.meter.unwrap_or(Meter::Documents),
            urgency: demand.priority.unwrap_or_default().urgency(),
            percent: demand.price_percent as u16,
        };
        if demand.priority.is_some() {
            return Work::Later {
                claim: Claim::new(self, tenant, key, unit),
                quantity: demand.units,
            };
        }
        Work::now(unit, demand.units.max(demand.meter.is_some().into()))
    }
}

/// An upload URL has no API key, so only the limits of the tenant count it.
pub(super) fn charge_of(upload: Upload) -> Charge {
    Charge { requests: u64::from(upload == Upload::Repeated), ..Charge::default() }
}
