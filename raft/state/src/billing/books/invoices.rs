//! Enters invoices into the books, and settles them. Invariant: money and new credits pay open invoices first.

use std::borrow::Cow;

use protocol::Time;
use protocol::billing::customers::{Debt, Row, Sums};
use protocol::billing::entries::{Entry, Kind};
use protocol::billing::{Booked, Credit, Invoice, Status};

use super::Book;
use crate::Direction;
use crate::billing::invoices::{Announced, credit};

impl Book<'_> {
    /// Closes a draft, of which some credits pay these parts.
    pub(in crate::billing) fn issue(
        &mut self,
        mut invoice: Invoice,
        credits: &[(u64, u64)],
    ) -> Invoice {
        self.customer.invoices += 1;
        let booked = invoice.booked.get_or_insert_default();
        booked.sequence = self.customer.invoices;
        booked.issued_at = self.now;
        booked.due_at = Some(self.now.plus_days(self.terms.due_days));
        booked.is_collected = self.customer.is_collected(&self.terms);
        for &(number, part) in credits {
            let is_money = self.customer.prepaid.contains_key(&number);
            *(if is_money { &mut booked.paid_minor } else { &mut booked.granted_minor }) += part;
            self.spend(number, part);
        }
        invoice.status =
            if invoice.total_minor() == 0 { Status::Paid(self.now) } else { Status::Open };
        self.announce(Kind::Invoiced, &invoice);
        if invoice.status == Status::Open {
            self.charge_again();
        } else {
            self.announce(Kind::Paid, &invoice);
        }
        self.changed(Row::Period(invoice.number));
        self.store(invoice.clone());
        invoice
    }

    /// Gives a credit of the operator.
    pub(in crate::billing) fn grant(&mut self, mut credit: Credit) -> Credit {
        self.enter(Kind::Granted.entry(credit.amount_minor, &credit.reason));
        for number in self.debts(None) {
            credit.remaining_minor -= self.credit(number, credit.remaining_minor, &credit.reason);
        }
        self.add_credit(credit)
    }

    /// Gives a credit for one invoice alone.
    pub(super) fn waive(&mut self, number: u64, most_minor: u64, reason: &str) {
        let part = self.credit(number, most_minor, reason);
        if part > 0 {
            self.settle(number, |booked| booked.waived_minor += part);
        }
    }

    /// Lowers the debt of an invoice, and returns by how much.
    fn credit(&mut self, number: u64, most_minor: u64, reason: &str) -> u64 {
        let part =
            self.customer.debts.get(&number).map_or(0, |debt| debt.amount_minor.min(most_minor));
        if part > 0 {
            self.enter(Entry { invoice: Some(number), ..Kind::Credited.entry(part, reason) });
            self.settle(number, |booked| booked.granted_minor += part);
        }
        part
    }

    /// Pays open invoices with money, one of them first. The rest becomes a prepaid credit.
    pub(super) fn allocate(&mut self, mut left_minor: u64, first: Option<u64>, reason: String) {
        for number in self.debts(first) {
            let part = self.customer.debts[&number].amount_minor.min(left_minor);
            if part > 0 {
                left_minor -= part;
                self.settle(number, |booked| booked.paid_minor += part);
            }
        }
        if left_minor > 0 {
            let number = self.add_credit(credit(left_minor, reason, self.now)).number;
            self.customer.prepaid.insert(number, left_minor);
        }
    }

    /// The customer gets back its money, and the credits that the invoice has taken.
    pub(super) fn void(&mut self, number: u64, reason: &str) {
        let Some(mut invoice) = self.invoice(number).filter(|it| it.status != Status::Void) else {
            return;
        };
        self.enter(Entry {
            invoice: Some(number),
            ..Kind::Voided.entry(invoice.gross_minor(), reason)
        });
        let reason = format!("void invoice {}", invoice.reference(self.id).unwrap_or_default());
        let booked = invoice.booked.get_or_insert_default();
        let paid_minor = std::mem::take(&mut booked.paid_minor);
        let granted_minor =
            std::mem::take(&mut booked.granted_minor) - std::mem::take(&mut booked.waived_minor);
        self.store(Invoice { status: Status::Void, ..invoice });
        if granted_minor > 0 {
            self.grant(credit(granted_minor, reason.clone(), self.now));
        }
        self.allocate(paid_minor, None, reason);
    }

    /// Changes the sums that settle an invoice. Its status follows.
    pub(super) fn settle(&mut self, number: u64, change: impl FnOnce(&mut Booked)) {
        let Some(mut invoice) = self.invoice(number) else { return };
        change(invoice.booked.get_or_insert_default());
        let before = std::mem::replace(&mut invoice.status, Status::Open);
        match (before, invoice.due_minor()) {
            (Status::Open, 0) => {
                invoice.status = Status::Paid(self.now);
                self.announce(Kind::Paid, &invoice);
            }
            (_, 0) => invoice.status = before,
            (_, 1..) => {}
        }
        self.store(invoice);
    }

    /// Writes an invoice, with its share in the debts and the sums of the customer.
    pub(super) fn store(&mut self, invoice: Invoice) {
        let number = invoice.number;
        let before = self.invoice(number).as_ref().map(Sums::of).unwrap_or_default();
        let sums = self.customer.months.entry(invoice.month).or_default();
        *sums = sums.minus(before).plus(Sums::of(&invoice));
        self.customer.debts.remove(&number);
        if let Some(&Booked { due_at, is_collected, .. }) = invoice.booked.as_deref()
            && invoice.status == Status::Open
        {
            self.customer
                .debts
                .insert(number, Debt { amount_minor: invoice.due_minor(), due_at, is_collected });
        }
        self.changed(Row::Invoice(number));
        self.machine.billing.invoices.insert((self.id, number), invoice);
    }

    pub(super) fn spend(&mut self, number: u64, part_minor: u64) {
        let Some(credit) = self.machine.billing.credits.get_mut(&(self.id, number)) else { return };
        credit.remaining_minor = credit.remaining_minor.saturating_sub(part_minor);
        if self.customer.prepaid.remove(&number).is_some() && credit.remaining_minor > 0 {
            self.customer.prepaid.insert(number, credit.remaining_minor);
        }
        self.changed(Row::Credit(number));
    }

    /// The sums of the month of a time.
    pub(super) fn sums_at(&mut self, at: Time) -> &mut Sums {
        self.customer.months.entry(at.month()).or_default()
    }

    fn invoice(&self, number: u64) -> Option<Invoice> {
        self.machine.billing.invoices.get(&(self.id, number)).map(Cow::into_owned)
    }

    /// The open invoices in the order in which they are paid. Those that can suspend the customer go before others.
    fn debts(&self, first: Option<u64>) -> Vec<u64> {
        let debts = &self.customer.debts;
        let mut numbers: Vec<_> = debts.keys().copied().collect();
        numbers.sort_by_key(|number| (Some(*number) != first, !debts[number].is_collected));
        numbers
    }

    fn add_credit(&mut self, credit: Credit) -> Credit {
        let tables = &mut self.machine.billing;
        let last = tables
            .credits
            .range((self.id, 0)..=(self.id, u64::MAX), Direction::Descending)
            .next()
            .map(|((_, number), _)| number);
        let credit = Credit { number: last.unwrap_or(0) + 1, ..credit };
        if let Some(account) = tables.accounts.get_mut(&self.id) {
            account.credits = credit.number;
        }
        tables.credits.insert((self.id, credit.number), credit.clone());
        self.changed(Row::Credit(credit.number));
        credit
    }

    fn announce(&mut self, kind: Kind, invoice: &Invoice) {
        let reference = invoice.reference(self.id).unwrap_or_default();
        self.enter(Entry {
            invoice: Some(invoice.number),
            ..kind.entry(invoice.gross_minor(), &reference)
        });
        self.publish(kind, &Announced::of(self.id, invoice));
    }
}
