//! The changed rows of a customer, for the journal. A restore puts them back as they were and decides nothing again, so
//! an invoice that was sent keeps its number and its amounts.

use std::borrow::Cow;
use std::collections::BTreeMap;

use protocol::billing::customers::{Customer, Row};
use protocol::billing::entries::Entry;
use protocol::billing::payments::Payment;
use protocol::billing::terms::Terms;
use protocol::billing::{Amount, Credit, Invoice, RowId};
use protocol::codec::{self, CodecError};
use protocol::plans::Plan;
use protocol::records::{RecordKey, Write};
use protocol::tenants::Standing;
use protocol::{CommandTime, Name, TenantId, Time};
use serde::{Deserialize, Serialize};

use crate::billing::{Account, Monthly, Tables};
use crate::{StateMachine, records, tenants};

/// Keeps an image below the size of an entry of the journal. Nearly all changes fit one, so a kill cannot tear them.
const ROWS_BYTES_MAX: usize = 256 << 10;

#[derive(Serialize, Deserialize)]
struct Image {
    id: TenantId,
    customer: Customer,
    rows: Vec<Saved>,
}

#[derive(Serialize, Deserialize)]
enum Saved {
    Tenant {
        plan: Box<Plan>,
        trial_ends_at: Option<Time>,
        standing: Standing,
        time_zone: Option<Name>,
        /// Its plan with the prices for new customers.
        listed: Option<Box<Plan>>,
    },
    Account(Box<Account>, Monthly),
    /// The ledger of a period, without its API keys.
    Period(u64, BTreeMap<RowId, Amount>),
    Invoice(Invoice),
    Credit(Credit),
    Payment(Box<Payment>),
    Forgotten(RecordKey),
    Entry(Entry),
    Terms(Box<Terms>),
}

impl StateMachine {
    /// The rows of a customer that the journal lacks, with its plan, its running period and the terms.
    pub fn images_of_books(&self, id: TenantId) -> Result<Vec<Vec<u8>>, CodecError> {
        let tables = &self.billing;
        let Some(mut customer) = tables.books.customers.get(&id).map(|it| (**it).clone()) else {
            return Ok(Vec::new());
        };
        let unsaved = std::mem::take(&mut customer.unsaved);
        // The old cluster sends these mails.
        customer.announced = customer.entries;
        let mut rows = self
            .running_rows(id)
            .into_iter()
            .flatten()
            .chain(tables.terms().cloned().map(Box::new).map(Saved::Terms))
            .chain(unsaved.iter().filter_map(|row| tables.saved(id, row)))
            .peekable();
        let mut images = Vec::new();
        while images.is_empty() || rows.peek().is_some() {
            let mut image = Image { id, customer: customer.clone(), rows: Vec::new() };
            let mut bytes = 0;
            while let Some(row) = rows.next_if(|_| bytes < ROWS_BYTES_MAX) {
                bytes += codec::encode(&row)?.len();
                image.rows.push(row);
            }
            images.push(codec::encode(&image)?);
        }
        Ok(images)
    }

    fn running_rows(&self, id: TenantId) -> Option<[Saved; 3]> {
        let tenant = self.tenants.get(id)?;
        let account = self.billing.accounts.get(&id)?;
        let month =
            self.billing.months.get(&(id, account.period.month)).cloned().unwrap_or_default();
        Some([
            Saved::Tenant {
                plan: Box::new(tenant.plan.clone()),
                trial_ends_at: tenant.trial_ends_at,
                standing: tenant.standing,
                time_zone: tenant.time_zone.clone(),
                listed: self.tenants.plans.get(&tenant.plan.name).cloned().map(Box::new),
            },
            Saved::Account(account.clone(), month),
            self.billing.saved(id, &Row::Period(account.period.number))?,
        ])
    }
}

impl Tables {
    fn saved(&self, id: TenantId, row: &Row) -> Option<Saved> {
        match *row {
            Row::Customer => None,
            Row::Period(number) => Some(Saved::Period(number, self.rows_without_keys(id, number))),
            Row::Invoice(number) => {
                self.invoices.get(&(id, number)).map(Cow::into_owned).map(Saved::Invoice)
            }
            Row::Credit(number) => {
                self.credits.get(&(id, number)).map(Cow::into_owned).map(Saved::Credit)
            }
            Row::Entry(number) => {
                self.books.entries.get(&(id, number)).map(Cow::into_owned).map(Saved::Entry)
            }
            Row::Payment(ref payment) => Some(match self.books.payment(id, payment) {
                Some(payment) => Saved::Payment(Box::new(payment)),
                None => Saved::Forgotten(RecordKey::of_id(payment)),
            }),
        }
    }

    /// The rows of the backup keep their API keys, and later usage has none.
    fn add_later_usage(&mut self, id: TenantId, period: u64, rows: BTreeMap<RowId, Amount>) {
        let known = self.rows_without_keys(id, period);
        for (row, amount) in rows {
            let known = known.get(&row).copied().unwrap_or_default();
            let mut later = Amount {
                quantity: amount.quantity.saturating_sub(known.quantity),
                cached: amount.cached.saturating_sub(known.cached),
                micros: amount.micros.saturating_sub(known.micros),
            };
            if later != Amount::default() {
                later.add(self.rows.get(&(id, row)).unwrap_or_default().into_owned());
                self.rows.insert((id, row), later);
            }
        }
    }
}

/// A customer whose tenant the backup lacks comes back as that of a deleted one.
pub(super) fn restore(machine: &mut StateMachine, image: &[u8]) {
    let Ok(Image { id, mut customer, rows }) = codec::decode(image) else { return };
    let customers = &mut machine.billing.books.customers;
    if customers.get(&id).is_some_and(|known| known.revision > customer.revision) {
        return;
    }
    if machine.tenants.get(id).is_none() {
        customer.details.buyer.email.clear();
    }
    customers.insert(id, Box::new(customer));
    rows.into_iter().for_each(|row| put_back(machine, id, row));
    super::set_timer(machine, id, Some(machine.time));
}

fn put_back(machine: &mut StateMachine, id: TenantId, row: Saved) {
    let exists = machine.tenants.get(id).is_some();
    let tables = &mut machine.billing;
    match row {
        Saved::Account(..) | Saved::Period(..) if !exists => {}
        Saved::Tenant { plan, trial_ends_at, standing, time_zone, listed } => {
            if let Some(listed) = listed.filter(|it| it.version > machine.tenants.adopted(&it.name))
            {
                tenants::adopt_as_restored(machine, &listed);
            }
            tenants::change(machine, id, |tenant| {
                tenant.time_zone = time_zone;
                tenant.plan = *plan;
                tenant.trial_ends_at = trial_ends_at;
                tenant.standing = standing;
            });
        }
        Saved::Account(mut account, month) => {
            // The open jobs are those of the backup.
            account.pending = tables.accounts.remove(&id).map(|it| it.pending).unwrap_or_default();
            tables.months.insert((id, account.period.month), month);
            tables.accounts.insert(id, account);
        }
        Saved::Terms(terms) if tables.terms().is_some_and(|own| own.version >= terms.version) => {}
        Saved::Terms(terms) => drop(tables.books.terms.insert((), *terms)),
        Saved::Period(number, rows) => tables.add_later_usage(id, number, rows),
        Saved::Invoice(invoice) => tables.invoices.insert((id, invoice.number), invoice),
        Saved::Credit(credit) => tables.credits.insert((id, credit.number), credit),
        Saved::Entry(entry) => tables.books.entries.insert((id, entry.number), entry),
        Saved::Forgotten(key) => drop(tables.books.payments.remove(&(id, key))),
        Saved::Payment(payment) => {
            let record = Vec::from_iter(Write::put(&*payment).ok().filter(|_| exists));
            tables.books.put(id, *payment);
            let growth = machine.records.growth(id, &record);
            records::write(machine, CommandTime::at(machine.time), id, record, &growth);
        }
    }
}
