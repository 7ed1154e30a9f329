//! Applies a notice while nodes of an earlier release are in the cluster, which has no books then.

use protocol::audit::RequestInfo;
use protocol::billing::payments::{Payment, Status};
use protocol::records::{Check, Deposit, RecordId, RecordKey, Transaction, Write};
use protocol::{Command, Name, TenantId, tenants};
use web::app::App;
use web::error::{Code, Problem};

use crate::booking::{self, Changes};
use crate::gateway::Notice;

/// Returns whether the notice has changed its payment, or `None` if that must be read again.
pub(super) async fn apply(
    app: &App,
    tenant: TenantId,
    notice: &Notice,
    call: &RequestInfo,
) -> Result<Option<bool>, Problem> {
    let (stored, _) = app.fetch(web::reads::tenant(tenant)).await?.value;
    let key = RecordKey::of_id(&notice.payment_id);
    let (found, version) = app.find::<Payment>(tenant, key.clone()).await?.unzip();
    // Earlier releases cannot read this status.
    let next = super::next_state(app, found, notice)?.filter(|it| it.status != Status::Processing);
    let Some(payment) = next else { return Ok(Some(false)) };
    let mut writes = Changes::of_payment(payment.clone(), "")?.of_tenant;
    if payment.status == Status::Confirmed {
        if let Some(plan) = &payment.order.plan
            && !change_plan(app, &stored, plan, call).await?
        {
            return Ok(None);
        }
        let reason = format!("payment {}", payment.id);
        writes.push(Write::Deposit(Deposit {
            amount_minor: payment.order.amount_minor,
            invoice: payment.invoice(),
            reason,
        }));
    }
    let checks = vec![(RecordId::of::<Payment>(key), Check::Unchanged(version.unwrap_or(0)))];
    let transaction = Transaction { checks, writes, ..Transaction::default() };
    Ok(booking::commit(app, tenant, transaction, Some(call)).await?.then_some(true))
}

/// Returns `false` if the tenant has changed since it was read, which was before its payment. So a slow copy of an event
/// cannot bring back a plan. The confirmation comes afterwards: after a failure in between, the provider repeats its event.
async fn change_plan(
    app: &App,
    tenant: &tenants::Tenant,
    name: &Name,
    call: &RequestInfo,
) -> Result<bool, Problem> {
    app.sync_map().await?;
    let map = app.map()?;
    let Some(plan) = map.plans.get(name).filter(|_| tenant.plan.name != *name) else {
        return Ok(true);
    };
    let change = tenants::Command::SetPlan { plan: Box::new(plan.clone()), overrides: None };
    let bound = tenants::Command::Bound { version: tenant.version, change: Box::new(change) };
    let command = Command::Tenant(tenant.id, bound);
    let call = Some(Box::new(call.clone()));
    match app.propose_without_key(map.shard_of(tenant.id), command, call).await?.written() {
        Err(problem) if problem.code() == Code::PreconditionFailed => Ok(false),
        written => written.map(|_| true),
    }
}
