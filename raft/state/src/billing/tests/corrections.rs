//! Voids, refunds, disputes and reports that come late or twice.

use protocol::Refusal;
use protocol::billing::books::{Booking, Change, Condition};
use protocol::billing::entries::Kind;
use protocol::billing::payments::{Dispute, Payment, Status};
use protocol::records::Write;

use super::shop::{Shop, card, metered};

/// It has an open invoice of 1,000 cents.
fn debtor() -> Shop {
    let mut shop = Shop::new(&metered());
    shop.bill(10);
    shop
}

#[test]
fn a_void_gives_back_money_and_credits_once_and_no_waived_amount() {
    let mut shop = Shop::new(&metered());
    shop.grant(100, None);
    shop.pay(20, None);
    shop.bill(10);
    shop.grant(300, None);
    shop.pay(4, Some(1));
    shop.book(Change::Credit { invoice: 1, amount_minor: 50, reason: String::new() });
    assert_eq!(shop.due(), [526]);
    shop.void(1);
    shop.void(1);
    assert_eq!(shop.due(), [0]);
    assert_eq!(shop.prepaid_minor(), 24);
    assert_eq!(shop.credits_minor(), 424);
}

#[test]
fn a_failed_payment_that_succeeds_after_a_credit_becomes_prepaid() {
    let mut shop = debtor();
    let payment = shop.payment(1_000, Some(1));
    shop.report(Payment { status: Status::Failed, ..payment.clone() });
    shop.grant(1_000, None);
    shop.report(payment.clone());
    shop.report(payment);
    assert_eq!(shop.prepaid_minor(), 1_000);
    assert_eq!(shop.entered(Kind::Paid), [1_000]);
}

#[test]
fn the_refund_of_either_half_of_a_double_payment_leaves_the_invoice() {
    for refunded in 0..2 {
        let mut shop = debtor();
        let payments = [shop.pay(1_000, Some(1)), shop.pay(1_000, Some(1))];
        let paid = shop.invoices();
        shop.report(Payment { refunded_minor: 1_000, ..payments[refunded].clone() });
        assert_eq!(shop.invoices(), paid);
        assert_eq!(shop.credits_minor(), 0);
    }
}

#[test]
fn each_partial_refund_counts_once_and_is_not_due_again() {
    let mut shop = debtor();
    let payment = shop.pay(1_000, Some(1));
    for refunded_minor in [300, 300, 500, 500] {
        shop.report(Payment { refunded_minor, ..payment.clone() });
    }
    assert_eq!(shop.entered(Kind::Refunded), [300, 200]);
    assert_eq!(shop.due(), [0]);
    assert_eq!(shop.statement().balance.sums.revenue_minor, 500);
}

#[test]
fn a_dispute_takes_only_its_lost_part_until_it_is_won() {
    let mut shop = debtor();
    shop.set_method(Some(card()));
    let payment = shop.pay(1_000, Some(1));
    let lost = Dispute::Lost { amount_minor: 400 };
    for (dispute, due) in [(Dispute::Open, 0), (lost, 400), (lost, 400), (Dispute::Won, 0)] {
        shop.report(Payment { dispute: Some(dispute), ..payment.clone() });
        assert_eq!(shop.due(), [due]);
    }
    assert_eq!(shop.customer().method, None);
}

#[test]
fn a_booking_from_an_old_statement_is_refused() {
    let mut shop = debtor();
    let condition = Condition::Revision(shop.customer().revision);
    shop.pay(1_000, None);
    let before = shop.statement();
    let stale = Write::Book(Booking { condition, changes: vec![Change::Cancel] });
    assert_eq!(shop.transact(vec![stale]), Err(Refusal::Changed));
    assert_eq!(shop.statement(), before);
}
