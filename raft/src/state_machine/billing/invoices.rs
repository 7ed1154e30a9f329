//! Closes periods with invoices, and pays these with credits and deposits.

use std::borrow::Cow;

use protocol::billing::{CREDITS_MAX, CURRENCY, Credit, Invoice, Status};
use protocol::command::LimitedItem;
use protocol::id::InvoiceId;
use protocol::outbox::Event;
use protocol::records::Deposit;
use protocol::webhooks::{INVOICE_CREATED, INVOICE_PAID};
use protocol::{CommandTime, Outcome, Refusal, Reply, TenantId, Time};
use serde::Serialize;

use super::{Period, Tables};
use crate::state_machine::{Direction, StateMachine, feed};

impl Period {
    /// The invoice of the period if it ends at this time, before credits.
    pub(super) fn draft(&self, ends_at: Time) -> Invoice {
        Invoice {
            number: self.number,
            month: self.month,
            starts_at: self.starts_at,
            ends_at: ends_at.max(self.starts_at),
            status: Status::Draft,
            lines: self.rounding.lines(self.month, self.sums.clone()),
            credit_minor: 0,
        }
    }
}

impl Tables {
    /// All credits of a tenant, oldest first.
    pub(super) fn credits_of(&self, tenant: TenantId) -> impl Iterator<Item = Cow<'_, Credit>> {
        let all = self.credits.range((tenant, 0)..=(tenant, u64::MAX), Direction::Ascending);
        all.map(|(_, credit)| credit)
    }

    /// The amounts that credits pay of an invoice, by their numbers. The credit that expires first is used first.
    pub(super) fn credits_for(&self, tenant: TenantId, invoice: &Invoice) -> Vec<(u64, u64)> {
        let at = invoice.ends_at;
        let usable = self.credits_of(tenant).filter(|credit| credit.available_minor(at) > 0);
        let mut usable: Vec<_> = usable.collect();
        usable.sort_by_key(|credit| (credit.expires_at.unwrap_or(Time(u64::MAX)), credit.number));
        let mut due = invoice.subtotal_minor();
        let taken = usable.iter().map_while(|credit| {
            let part = due.min(credit.remaining_minor);
            due -= part;
            (part > 0).then_some((credit.number, part))
        });
        taken.collect()
    }

    fn add_credit(&mut self, tenant: TenantId, credit: Credit) -> Option<Credit> {
        let account = self.accounts.get_mut(&tenant)?;
        account.credits += 1;
        let credit = Credit { number: account.credits, ..credit };
        self.credits.insert((tenant, credit.number), credit.clone());
        Some(credit)
    }
}

/// Ends the running period with an invoice, and begins the next one in the same month.
pub(super) fn close(machine: &mut StateMachine, tenant: TenantId, at: Time) -> Option<Invoice> {
    let tables = &mut machine.billing;
    let period = &mut tables.accounts.get_mut(&tenant)?.period;
    let mut invoice = period.draft(at);
    *period = Period::new(period.number + 1, period.month, invoice.ends_at);
    for (number, part) in tables.credits_for(tenant, &invoice) {
        tables.credits.get_mut(&(tenant, number))?.remaining_minor -= part;
        invoice.credit_minor += part;
    }
    let is_paid = invoice.total_minor() == 0;
    invoice.status = if is_paid { Status::Paid(machine.time) } else { Status::Open };
    tables.months.row((tenant, invoice.month)).figures.invoiced_minor += invoice.subtotal_minor();
    tables.invoices.insert((tenant, invoice.number), invoice.clone());
    announce(machine, tenant, INVOICE_CREATED, &invoice);
    if is_paid {
        announce(machine, tenant, INVOICE_PAID, &invoice);
    }
    Some(invoice)
}

/// Gives a tenant the credit of an operator.
pub(super) fn grant(
    machine: &mut StateMachine,
    tenant: TenantId,
    amount_minor: u64,
    expires_at: Option<Time>,
    reason: String,
) -> Outcome {
    let got = machine.billing.accounts.get(&tenant).ok_or(Refusal::NoTenant)?.credits + 1;
    if got > CREDITS_MAX {
        return Err(Refusal::TooMany { what: LimitedItem::Credits, got, limit: CREDITS_MAX });
    }
    let credit = Credit { expires_at, ..credit(amount_minor, reason, machine.time) };
    let credit = machine.billing.add_credit(tenant, credit).ok_or(Refusal::NoTenant)?;
    Ok(Reply::Credit(Box::new(credit)))
}

/// Pays an open invoice. Money that pays none becomes a credit.
pub(in crate::state_machine) fn deposit(
    machine: &mut StateMachine,
    tenant: TenantId,
    now: CommandTime,
    Deposit { mut amount_minor, invoice, reason }: Deposit,
) {
    super::ensure_account(machine, tenant, now);
    let now = machine.time;
    let tables = &mut machine.billing;
    let Some(account) = tables.accounts.get(&tenant) else { return };
    tables.months.row((tenant, account.period.month)).figures.paid_minor += amount_minor;
    if let Some(invoice) = invoice.and_then(|number| tables.invoices.get_mut(&(tenant, number)))
        && invoice.status == Status::Open
        && invoice.total_minor() <= amount_minor
    {
        amount_minor -= invoice.total_minor();
        invoice.status = Status::Paid(now);
        let paid = invoice.clone();
        announce(machine, tenant, INVOICE_PAID, &paid);
    }
    if amount_minor > 0 {
        machine.billing.add_credit(tenant, credit(amount_minor, reason, now));
    }
}

fn credit(amount_minor: u64, reason: String, created_at: Time) -> Credit {
    let remaining_minor = amount_minor;
    Credit { number: 0, amount_minor, remaining_minor, reason, created_at, expires_at: None }
}

/// The data of the events of an invoice. Replicas must write it alike, so its fields never change.
#[derive(Serialize)]
struct Announced {
    id: String,
    period: String,
    status: &'static str,
    total: Total,
}

#[derive(Serialize)]
struct Total {
    amount_minor: u64,
    currency: &'static str,
}

fn announce(machine: &mut StateMachine, tenant: TenantId, kind: &str, invoice: &Invoice) {
    let data = Announced {
        id: InvoiceId::of(tenant, invoice.number).to_string(),
        period: invoice.month.to_string(),
        status: invoice.status.name(),
        total: Total { amount_minor: invoice.total_minor(), currency: CURRENCY },
    };
    if let Ok(event) = Event::new(kind, &data) {
        feed::publish(machine, tenant, event);
    }
}
