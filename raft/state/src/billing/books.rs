//! The operator's books: customers with their invoices, credits, payments and entries. They outlive their tenants.
//!
//! Invariant: only a [`Book`] changes these rows. It names each of them for the journal, and wakes the customer's timer.

use protocol::billing::books::{Booking, Change, Condition};
use protocol::billing::customers::{Customer, Row};
use protocol::billing::entries::{Entry, Kind};
use protocol::billing::payments::Payment;
use protocol::billing::terms::Terms;
use protocol::id::InvoiceId;
use protocol::outbox::Event;
use protocol::records::timers::{Action, Queue, Timer, TimerId};
use protocol::records::{RecordId, RecordKey};
use protocol::{CommandTime, Digest, Outcome, Refusal, Reply, TenantId, Time};
use serde::Serialize;

use crate::paged::Paged;
use crate::resident::Table;
use crate::{StateMachine, feed};

mod dunning;
mod images;
mod invoices;
mod lists;
mod opening;
mod payments;
mod plans;

pub(crate) use plans::{Assignment, follow_tenant, holds_prices};

#[derive(Debug, Clone, Default)]
pub(crate) struct Tables {
    /// A shard keeps books from the entry on that gives it this row. The meta group has the newest terms.
    pub(crate) terms: Table<(), Terms>,
    pub(crate) customers: Table<TenantId, Box<Customer>>,
    pub(crate) payments: Paged<(TenantId, RecordKey), Payment>,
    /// The id of each payment, by the hash of its payment intent.
    pub(crate) intents: Paged<Digest, RecordKey>,
    pub(crate) entries: Paged<(TenantId, u64), Entry>,
}

/// One customer while a command changes it.
pub(crate) struct Book<'a> {
    machine: &'a mut StateMachine,
    id: TenantId,
    customer: Box<Customer>,
    terms: Terms,
    now: Time,
    wakes_at: Option<Time>,
}

/// The data of the event of an entry. Replicas must write it alike, so its fields never change.
#[derive(Serialize)]
struct Announced<'a> {
    entry: u64,
    amount_minor: u64,
    currency: &'a str,
    invoice: Option<String>,
    payment: Option<&'a str>,
    note: &'a str,
}

impl Tables {
    /// Refuses a booking whose customer has changed since it was read.
    pub(crate) fn check(&self, tenant: TenantId, booking: &Booking) -> Result<(), Refusal> {
        let customer = self.customers.get(&tenant);
        let holds = match booking.condition {
            Condition::Revision(read) => customer.map_or(0, |it| it.revision) == read,
            Condition::Announced(read) => customer.map_or(0, |it| it.announced) == read,
        };
        if holds && !self.terms.is_empty() { Ok(()) } else { Err(Refusal::Changed) }
    }

    /// Stores new terms in the meta group.
    pub(crate) fn set_terms(&mut self, terms: Terms) -> Outcome {
        let now = self.terms.get(&()).map_or(0, |terms| terms.version);
        if terms.version <= now {
            return Err(Refusal::VersionMismatch {
                expected: terms.version.saturating_sub(1),
                now,
            });
        }
        self.terms.insert((), terms);
        Ok(Reply::Done)
    }
}

/// Gives a shard newer terms, and opens its books with the first ones.
pub(crate) fn adopt(machine: &mut StateMachine, terms: Terms) -> Outcome {
    if machine.billing.terms().is_some_and(|own| own.version >= terms.version) {
        return Ok(Reply::Done);
    }
    super::begin(machine);
    feed::begin(machine);
    let rules = |it: &Terms| (it.collects, it.grace_days, it.collected_minor_min());
    let new = rules(&terms);
    let old = machine.billing.books.terms.insert((), terms);
    let tenants: Vec<_> = machine.tenants.after(None).map(|tenant| tenant.id).collect();
    if old.is_none() {
        tenants.iter().for_each(|&tenant| opening::take_over(machine, tenant));
    }
    if rules(&old.unwrap_or_default()) != new {
        tenants.iter().for_each(|&tenant| follow_tenant(machine, tenant, |_| ()));
    }
    Ok(Reply::Done)
}

pub(crate) fn apply(machine: &mut StateMachine, tenant: TenantId, booking: Booking) {
    if let [Change::Restore(image)] = &booking.changes[..] {
        return images::restore(machine, image);
    }
    Book::change(machine, tenant, |book| {
        booking.changes.into_iter().for_each(|change| book.apply(change))
    });
}

/// Gives a tenant that is being deleted its last invoice.
pub(crate) fn take_leave(machine: &mut StateMachine, tenant: TenantId, now: CommandTime) {
    if machine.billing.terms().is_none() {
        return;
    }
    super::days::bill_base(machine, tenant, now.time);
    let account = machine.billing.accounts.get(&tenant);
    if account.is_some_and(|account| account.period.draft(now.time).subtotal_minor() > 0) {
        super::invoices::close(machine, tenant, now);
    }
    follow_tenant(machine, tenant, |book| book.customer.details.buyer.email.clear());
}

impl<'a> Book<'a> {
    /// Changes a customer, which is new if the books lack it. `None` if the shard keeps no books.
    pub(super) fn change<T>(
        machine: &'a mut StateMachine,
        id: TenantId,
        change: impl FnOnce(&mut Self) -> T,
    ) -> Option<T> {
        let terms = machine.billing.terms()?.clone();
        let mut customer = machine.billing.books.customers.get(&id).cloned().unwrap_or_default();
        if let Some(tenant) = machine.tenants.get(id) {
            customer.name = tenant.name.to_string();
        }
        let now = machine.time;
        let mut book = Self { machine, id, customer, terms, now, wakes_at: Some(now) };

        let result = change(&mut book);
        book.update_standing();
        let Self { machine, mut customer, wakes_at, .. } = book;
        customer.revision += 1;
        machine.billing.books.customers.insert(id, customer);
        set_timer(machine, id, wakes_at);
        Some(result)
    }

    fn apply(&mut self, change: Change) {
        if !matches!(change, Change::Filed { .. } | Change::Rest { .. }) {
            self.changed(Row::Customer);
            self.end_renewed_trial();
        }
        match change {
            Change::Payment { payment, reason } => self.pay(*payment, &reason),
            Change::Forget(id) => self.forget(id),
            Change::Void { invoice, reason } => self.void(invoice, &reason),
            Change::Credit { invoice, amount_minor, reason } => {
                self.waive(invoice, amount_minor, &reason);
            }
            Change::Details(details) => self.customer.details = *details,
            Change::Cap(cap) => self.change_tenant(|tenant| tenant.standing.cap_minor = cap),
            Change::ProviderId(id) => self.customer.provider_id = Some(id),
            Change::Method { method, at } => {
                self.customer.method = method;
                self.customer.method_at = at;
                self.charge_again();
            }
            Change::Choose(plan) => self.choose(*plan, plans::Trial::GoesOn),
            Change::Buy(plan) => self.choose(*plan, plans::Trial::Ends),
            Change::Cancel => self.cancel(),
            Change::Review => self.review(),
            Change::Filed { announced, saved } => {
                self.customer.announced = announced;
                if saved == Some(self.customer.revision) {
                    self.customer.unsaved.clear();
                }
            }
            Change::Rest { until } => self.wakes_at = until,
            // It comes alone, and names its customer itself.
            Change::Restore(_) => {}
        }
    }

    fn changed(&mut self, row: Row) {
        self.customer.unsaved.insert(row);
        self.wakes_at = Some(self.now);
    }

    /// Adds an entry. The kinds whose events are older than the books keep the data of those events.
    fn enter(&mut self, entry: Entry) {
        self.customer.entries += 1;
        let entry = Entry { number: self.customer.entries, at: self.now, ..entry };
        if Kind::NEW.contains(&entry.kind) {
            let data = Announced {
                entry: entry.number,
                amount_minor: entry.amount_minor,
                currency: &self.terms.currency.clone(),
                invoice: entry.invoice.map(|number| InvoiceId::of(self.id, number).to_string()),
                payment: entry.payment.as_deref(),
                note: &entry.note,
            };
            self.publish(entry.kind, &data);
        }
        self.changed(Row::Entry(entry.number));
        self.machine.billing.books.entries.insert((self.id, entry.number), entry);
    }

    fn publish(&mut self, kind: Kind, data: &impl Serialize) {
        if let Ok(event) = Event::new(kind.name(), data)
            && self.machine.tenants.get(self.id).is_some()
        {
            feed::publish(self.machine, self.id, event);
        }
    }
}

/// The timer has no record. Its key is the id of the customer.
fn set_timer(machine: &mut StateMachine, customer: TenantId, due: Option<Time>) {
    let id =
        RecordId { collection: RecordKey::constant("customers"), key: RecordKey::of_id(customer) };
    let timer = due.map(|due| Timer { due, action: Action::Wake(Queue::Customers) });
    machine.timers.set(TenantId::directory_in(0), TimerId::Record(id), timer);
}
