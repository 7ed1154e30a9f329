//! Takes the invoices, credits and payments of earlier releases into the books. Invariant: no debt and no balance changes,
//! and none of these invoices is ever collected, because it may have been paid in a way that skep could not book.

use std::borrow::Cow;

use protocol::TenantId;
use protocol::billing::customers::Details;
use protocol::billing::payments::{self, Payment};
use protocol::billing::terms::Party;
use protocol::billing::{Booked, CURRENCY, Invoice};
use protocol::records::{Collection as _, Query, RecordKey};
use protocol::time::Month;

use super::Book;
use crate::StateMachine;

pub(super) fn take_over(machine: &mut StateMachine, tenant: TenantId) {
    let invoices: Vec<_> = machine.billing.invoices_of(tenant).map(Cow::into_owned).collect();
    if invoices.is_empty() && machine.billing.credits_of(tenant).next().is_none() {
        return;
    }
    Book::change(machine, tenant, |book| {
        let granted_minor = book.take_credits();
        book.take_invoices(invoices, granted_minor);
        book.take_payments();
        book.customer.unsaved.clear();
        book.wakes_at = None;
    });
}

impl Book<'_> {
    /// The confirmed payments among the records of the tenant.
    pub(super) fn recorded_payments(&self) -> Vec<Payment> {
        let collection = Some(RecordKey::constant(Payment::NAME));
        let all = Query { collection, index: None, after: None, limit: u32::MAX, ascending: true };
        let records = self.machine.records.select(self.id, &all);
        let payments = records.filter_map(|(_, record)| record.value::<Payment>().ok());
        payments.filter(|payment| payment.status == payments::Status::Confirmed).collect()
    }

    /// Returns the sum that invoices have taken from credits of the operator.
    fn take_credits(&mut self) -> u64 {
        let mut granted_minor = 0;
        for credit in self.machine.billing.credits_of(self.id) {
            if credit.reason.strip_prefix("payment ").and_then(Payment::tenant_of) != Some(self.id)
            {
                granted_minor += credit.amount_minor - credit.remaining_minor;
            } else if credit.remaining_minor > 0 {
                self.customer.prepaid.insert(credit.number, credit.remaining_minor);
            }
        }
        granted_minor
    }

    /// They do not say which credits have paid them, so those of the operator count for the oldest.
    fn take_invoices(&mut self, invoices: Vec<Invoice>, mut grants_minor: u64) {
        for invoice in invoices {
            self.customer.invoices += 1;
            let granted_minor = invoice.credit_minor.min(grants_minor);
            grants_minor -= granted_minor;
            let buyer = Party { name: self.customer.name.clone(), ..Party::default() };
            let booked = Booked {
                sequence: self.customer.invoices,
                currency: CURRENCY.to_owned(),
                details: Details { buyer, ..Details::default() },
                issued_at: invoice.ends_at,
                paid_minor: invoice.subtotal_minor() - invoice.due_minor() - granted_minor,
                granted_minor,
                ..Booked::default()
            };
            self.store(Invoice { booked: Some(Box::new(booked)), ..invoice });
        }
    }

    fn take_payments(&mut self) {
        let [first, last] = [0, u32::MAX].map(|year| (self.id, Month { year, month: 0 }));
        for (&(_, month), monthly) in self.machine.billing.months.range(first..=last) {
            self.customer.months.entry(month).or_default().received_minor =
                monthly.figures.paid_minor;
        }
        for payment in self.recorded_payments() {
            self.machine.billing.books.put(self.id, payment);
        }
    }
}
