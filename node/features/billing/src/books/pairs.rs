//! A payment as the books and as Stripe have it, and the reason for which the two differ.

use api::books::{BookDifference, BooksComparison};
use protocol::billing::payments::Payment;

#[derive(Debug, Default)]
pub(super) struct Pair {
    pub(super) booked: Option<Payment>,
    /// One for each payment intent that names the payment.
    pub(super) at_provider: Vec<Payment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    MissingInBooks,
    MissingAtProvider,
    PaidTwice,
    Status,
    Amount,
    Refund,
    Dispute,
}

impl Pair {
    pub(super) fn add_to(&self, comparison: &mut BooksComparison) {
        let Some(payment) = self.at_provider.first().or(self.booked.as_ref()) else { return };
        let books_minor = self.booked.as_ref().map_or(0, Payment::kept_minor);
        let provider_minor: u64 = self.at_provider.iter().map(Payment::kept_minor).sum();
        comparison.payments += 1;
        comparison.books_minor += books_minor;
        comparison.provider_minor += provider_minor;
        // A mistake that a refund has undone needs nobody's attention.
        if books_minor == provider_minor {
            return;
        }
        comparison.differences.push(BookDifference {
            tenant_id: Payment::tenant_of(&payment.id).map(|it| it.to_string()).unwrap_or_default(),
            payment: payment.id.clone(),
            provider_id: payment.intent.clone(),
            books_minor,
            provider_minor,
            reason: self.reason().name().to_owned(),
        });
    }

    fn reason(&self) -> Reason {
        let Some(booked) = &self.booked else { return Reason::MissingInBooks };
        match self.at_provider.as_slice() {
            [] => Reason::MissingAtProvider,
            [_, _, ..] => Reason::PaidTwice,
            [it] if it.status != booked.status => Reason::Status,
            [it] if it.order.amount_minor != booked.order.amount_minor => Reason::Amount,
            [it] if it.refunded_minor != booked.refunded_minor => Reason::Refund,
            [_] => Reason::Dispute,
        }
    }
}

impl Reason {
    fn name(self) -> &'static str {
        match self {
            Self::MissingInBooks => "missing_in_books",
            Self::MissingAtProvider => "missing_at_provider",
            Self::PaidTwice => "paid_twice",
            Self::Status => "status",
            Self::Amount => "amount",
            Self::Refund => "refund",
            Self::Dispute => "dispute",
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::billing::payments::{Dispute, Order, Status};

    use super::*;

    fn paid(amount_minor: u64) -> Payment {
        let order = Order { amount_minor, ..Order::default() };
        Payment { status: Status::Confirmed, order, ..Payment::default() }
    }

    #[track_caller]
    fn check(booked: Option<Payment>, at_provider: &[Payment], expected: &str) {
        let mut sums = BooksComparison {
            currency: String::new(),
            payments: 0,
            books_minor: 0,
            provider_minor: 0,
            differences: Vec::new(),
        };
        Pair { booked, at_provider: at_provider.to_vec() }.add_to(&mut sums);
        let reason = sums.differences.first().map_or("equal", |it| it.reason.as_str());
        assert_eq!(format!("{} {} {reason}", sums.books_minor, sums.provider_minor), expected);
    }

    #[test]
    fn each_difference_in_money_gets_its_reason() {
        let refunded = |refunded_minor| Payment { refunded_minor, ..paid(900) };
        let lost = Payment { dispute: Some(Dispute::Lost { amount_minor: 300 }), ..paid(900) };
        let processing = Payment { status: Status::Processing, ..paid(900) };
        check(Some(refunded(100)), &[refunded(100)], "800 800 equal");
        check(Some(paid(900)), &[paid(900), refunded(900)], "900 900 equal");
        check(None, &[paid(900)], "0 900 missing_in_books");
        check(Some(paid(900)), &[], "900 0 missing_at_provider");
        check(Some(paid(900)), &[paid(900), paid(900)], "900 1800 paid_twice");
        check(Some(processing), &[paid(900)], "0 900 status");
        check(Some(paid(900)), &[paid(90)], "900 90 amount");
        check(Some(paid(900)), &[refunded(100)], "900 800 refund");
        check(Some(paid(900)), &[lost], "900 600 dispute");
    }
}
