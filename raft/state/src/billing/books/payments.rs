//! Books the money of payments as it comes and goes. Only the difference from the stored state counts, so a repeated
//! report has no effect.

use std::borrow::Cow;

use protocol::billing::customers::Row;
use protocol::billing::entries::{Entry, Kind};
use protocol::billing::payments::{Dispute, Payment, Status};
use protocol::records::{Collection as _, Deposit, RecordKey};
use protocol::{Digest, TenantId};

use super::{Book, Tables};

impl Tables {
    pub(super) fn payment(&self, tenant: TenantId, id: &str) -> Option<Payment> {
        self.payments.get(&(tenant, RecordKey::parse(id).ok()?)).map(Cow::into_owned)
    }

    pub(super) fn put(&mut self, tenant: TenantId, payment: Payment) {
        if let Some(intent) = &payment.intent {
            self.intents.insert(Digest::of(intent), payment.key());
        }
        self.payments.insert((tenant, payment.key()), payment);
    }
}

impl Book<'_> {
    pub(super) fn pay(&mut self, new: Payment, reason: &str) {
        let old = self.machine.billing.books.payment(self.id, &new.id).unwrap_or_default();
        let amount_minor = new.order.amount_minor;
        self.customer.live.remove(&new.id);
        if old.status == Status::Processing {
            self.customer.processing_minor =
                self.customer.processing_minor.saturating_sub(old.order.amount_minor);
        }
        match new.status {
            Status::Expired => return self.forget(new.id),
            Status::Pending => {
                self.customer.live.insert(new.id.clone());
            }
            Status::Processing => {
                self.customer.live.insert(new.id.clone());
                self.customer.processing_minor += amount_minor;
            }
            Status::Failed if old.status == Status::Failed => {}
            Status::Failed => {
                let code = new.failure.as_ref().map_or("", |it| &it.code);
                self.enter(entry(Kind::Failed, &new, amount_minor, code));
                self.note_decline(&new);
            }
            Status::Confirmed => {
                if old.status != Status::Confirmed {
                    self.receive(entry(Kind::Received, &new, amount_minor, reason));
                }
                self.reverse(&old, &new, reason);
            }
        }
        self.changed(Row::Payment(new.id.clone()));
        self.machine.billing.books.put(self.id, new);
    }

    /// Books money that a node has confirmed just before the books were opened.
    pub(in crate::billing) fn deposit(&mut self, deposit: &Deposit) {
        let id = deposit.reason.strip_prefix("payment ");
        if let Some(payment) = self.recorded_payments().into_iter().find(|it| Some(&*it.id) == id) {
            return self.pay(payment, "");
        }
        self.receive(Entry {
            invoice: deposit.invoice,
            ..Kind::Received.entry(deposit.amount_minor, &deposit.reason)
        });
    }

    pub(super) fn forget(&mut self, id: String) {
        self.customer.live.remove(&id);
        self.machine.billing.books.payments.remove(&(self.id, RecordKey::of_id(&id)));
        self.changed(Row::Payment(id));
    }

    fn receive(&mut self, entry: Entry) {
        let Entry { amount_minor, invoice, .. } = entry;
        let tables = &mut self.machine.billing;
        if let Some(account) =
            tables.accounts.get(&self.id).filter(|_| entry.kind == Kind::Received)
        {
            tables.months.row((self.id, account.period.month)).figures.paid_minor += amount_minor;
        }
        self.sums_at(self.now).received_minor += amount_minor;
        let reason =
            entry.payment.as_ref().map_or_else(|| entry.note.clone(), |id| format!("payment {id}"));
        self.enter(entry);
        self.allocate(amount_minor, invoice, reason);
    }

    /// Follows the refunds and the dispute of a payment. A dispute moves money only when it is lost.
    fn reverse(&mut self, old: &Payment, new: &Payment, reason: &str) {
        match new.dispute.filter(|_| new.dispute != old.dispute) {
            Some(Dispute::Open) => self.enter(entry(Kind::Disputed, new, new.kept_minor(), reason)),
            Some(Dispute::Won) => self.enter(entry(Kind::Won, new, new.kept_minor(), reason)),
            // The payer has objected to a charge, so only the payer may begin the next one.
            Some(Dispute::Lost { .. }) => {
                self.customer.method = None;
                self.customer.method_at = self.now;
            }
            None => {}
        }
        let [before, after] = [old, new].map(|it| [it.refunded_minor, it.lost_minor()]);
        let recovered = before[0].saturating_sub(after[0]) + before[1].saturating_sub(after[1]);
        if recovered > 0 {
            self.receive(entry(Kind::Recovered, new, recovered, reason));
        }
        for (at, kind) in [Kind::Refunded, Kind::Lost].into_iter().enumerate() {
            if after[at] > before[at] {
                self.give_back(&entry(kind, new, after[at] - before[at], reason));
            }
        }
    }

    /// Takes money from the prepaid credits, then from the invoice of its payment, and then from the newest ones.
    fn give_back(&mut self, entry: &Entry) {
        self.enter(entry.clone());
        self.sums_at(self.now).returned_minor += entry.amount_minor;
        let mut left = entry.amount_minor;
        for (number, rest) in self.customer.prepaid.clone().into_iter().rev() {
            let part = rest.min(left);
            if part > 0 {
                left -= part;
                self.spend(number, part);
            }
        }
        let invoices = self.machine.billing.invoices_of(self.id);
        let mut paid: Vec<_> =
            invoices.filter_map(|it| Some((it.number, it.booked.as_ref()?.paid_minor))).collect();
        // A charge also pays the invoices before its own.
        paid.sort_by_key(|&(number, _)| (Some(number) <= entry.invoice, number));
        for (number, paid_minor) in paid.into_iter().rev() {
            let part = paid_minor.min(left);
            if part == 0 {
                continue;
            }
            left -= part;
            let is_refund = entry.kind == Kind::Refunded;
            let kind = if is_refund { Kind::Credited } else { Kind::Reopened };
            self.enter(Entry { kind, amount_minor: part, invoice: Some(number), ..entry.clone() });
            self.settle(number, |booked| {
                booked.paid_minor -= part;
                booked.refunded_minor += if is_refund { part } else { 0 };
            });
        }
    }
}

fn entry(kind: Kind, payment: &Payment, amount_minor: u64, note: &str) -> Entry {
    Entry {
        invoice: payment.invoice(),
        payment: Some(payment.id.clone()),
        ..kind.entry(amount_minor, note)
    }
}
