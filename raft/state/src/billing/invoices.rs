//! Closes periods with invoices, and pays these with credits and deposits. A shard that keeps books leaves the
//! paying to them; the rules here are those that it shares with earlier releases until then.

use std::borrow::Cow;

use protocol::billing::{CREDITS_MAX, Credit, Invoice, Status};
use protocol::command::LimitedItem;
use protocol::id::InvoiceId;
use protocol::outbox::Event;
use protocol::records::Deposit;
use protocol::webhooks::{INVOICE_CREATED, INVOICE_PAID};
use protocol::{CommandTime, Outcome, Refusal, Reply, TenantId, Time};
use serde::Serialize;

use super::books::Book;
use super::drafts::Draft;
use super::{Period, Tables};
use crate::{Direction, StateMachine, feed};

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
            booked: None,
        }
    }
}

impl Tables {
    /// All credits of a tenant, oldest first.
    pub(super) fn credits_of(&self, tenant: TenantId) -> impl Iterator<Item = Cow<'_, Credit>> {
        let all = self.credits.range((tenant, 0)..=(tenant, u64::MAX), Direction::Ascending);
        all.map(|(_, credit)| credit)
    }

    /// All invoices of a tenant, oldest first.
    pub(super) fn invoices_of(&self, tenant: TenantId) -> impl Iterator<Item = Cow<'_, Invoice>> {
        self.invoices
            .range((tenant, 0)..=(tenant, u64::MAX), Direction::Ascending)
            .map(|(_, invoice)| invoice)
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
pub(super) fn close(
    machine: &mut StateMachine,
    tenant: TenantId,
    at: CommandTime,
) -> Option<Invoice> {
    let tables = &mut machine.billing;
    let period = &tables.accounts.get(&tenant)?.period;
    let Draft { mut invoice, credits } =
        tables.draft(machine.tenants.get(tenant)?, period, &[], at);
    tables.accounts.get_mut(&tenant)?.period =
        Period::new(invoice.number + 1, invoice.month, invoice.ends_at);
    tables.months.row((tenant, invoice.month)).figures.invoiced_minor += invoice.subtotal_minor();
    if tables.terms().is_some() {
        return Book::change(machine, tenant, |book| book.issue(invoice, &credits));
    }
    for (number, part) in credits {
        tables.credits.get_mut(&(tenant, number))?.remaining_minor -= part;
    }
    let is_paid = invoice.total_minor() == 0;
    invoice.status = if is_paid { Status::Paid(machine.time) } else { Status::Open };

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
    let booked = Book::change(machine, tenant, |book| book.grant(credit.clone()));
    let credit =
        booked.or_else(|| machine.billing.add_credit(tenant, credit)).ok_or(Refusal::NoTenant)?;
    Ok(Reply::Credit(Box::new(credit)))
}

/// Pays an open invoice. Money that pays none becomes a credit.
pub(crate) fn deposit(
    machine: &mut StateMachine,
    tenant: TenantId,
    now: CommandTime,
    deposit: Deposit,
) {
    super::ensure_account(machine, tenant, now);
    if Book::change(machine, tenant, |book| book.deposit(&deposit)).is_some() {
        return;
    }
    let Deposit { mut amount_minor, invoice, reason } = deposit;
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

pub(super) fn credit(amount_minor: u64, reason: String, created_at: Time) -> Credit {
    let remaining_minor = amount_minor;
    Credit { number: 0, amount_minor, remaining_minor, reason, created_at, expires_at: None }
}

/// The data of the events of an invoice. Replicas must write it alike, so its fields never change.
#[derive(Serialize)]
pub(super) struct Announced {
    id: String,
    period: String,
    status: &'static str,
    total: Total,
}

#[derive(Serialize)]
struct Total {
    amount_minor: u64,
    currency: String,
}

impl Announced {
    pub(super) fn of(tenant: TenantId, invoice: &Invoice) -> Self {
        Self {
            id: InvoiceId::of(tenant, invoice.number).to_string(),
            period: invoice.month.to_string(),
            status: invoice.status.name(),
            total: Total {
                amount_minor: invoice.total_minor(),
                currency: invoice.currency().to_owned(),
            },
        }
    }
}

fn announce(machine: &mut StateMachine, tenant: TenantId, kind: &str, invoice: &Invoice) {
    if let Ok(event) = Event::new(kind, &Announced::of(tenant, invoice)) {
        feed::publish(machine, tenant, event);
    }
}
