//! Retries, reminders and suspensions. An invoice is due after 14 days, and the grace is 7.

use protocol::billing::books::{Change, Statement};
use protocol::billing::customers::Details;
use protocol::billing::entries::Kind;
use protocol::billing::payments::{self, Decline, Payment, Source};
use protocol::tenants::{Command, Status};

use super::shop::{Shop, card, metered};
use super::{DAY_MS, plan};

/// It has a card, and an open invoice of 1,000 cents.
fn debtor() -> Shop {
    let mut shop = Shop::new(&metered());
    shop.set_method(Some(card()));
    shop.bill(10);
    shop
}

fn decline(shop: &mut Shop, is_final: bool) {
    let payment = Payment {
        status: payments::Status::Failed,
        source: Source::Charge(card()),
        failure: Some(Decline { code: "card_declined".to_owned(), is_final }),
        ..shop.payment(1_000, Some(1))
    };
    shop.report(payment);
}

fn days_to_charge(shop: &Shop) -> Option<u64> {
    let Statement { customer, terms, now, .. } = shop.statement();
    customer.charges_at(&terms).map(|at| at.ms_since(now) / DAY_MS)
}

fn assert_suspended_after(shop: &mut Shop, days: u64) {
    shop.wait_days(days - 1);
    assert_eq!(shop.status(), Status::Active);
    shop.wait_days(1);
    assert_eq!(shop.status(), Status::Suspended);
}

#[test]
fn a_decline_is_retried_three_times_unless_it_is_final() {
    let mut shop = debtor();
    for days in [0, 3, 4, 6] {
        assert_eq!(days_to_charge(&shop), Some(days));
        shop.wait_days(days);
        decline(&mut shop, false);
    }
    assert_eq!(days_to_charge(&shop), None);
    shop.set_method(Some(card()));
    assert_eq!(days_to_charge(&shop), Some(0));
    decline(&mut shop, true);
    assert_eq!(days_to_charge(&shop), None);
}

#[test]
fn every_way_to_settle_a_debt_ends_its_suspension() {
    let ways: [fn(&mut Shop); 5] = [
        |shop| drop(shop.pay(500, None)),
        |shop| shop.grant(500, None),
        |shop| shop.void(1),
        |shop| shop.set_terms(|terms| terms.collects = false),
        |shop| {
            shop.book(Change::Details(Box::new(Details { is_exempt: true, ..Details::default() })))
        },
    ];
    for settle in ways {
        let mut shop = debtor();
        shop.set_method(None);
        assert_suspended_after(&mut shop, 21);
        shop.pay(500, None);
        assert_eq!(shop.scan(1), Err(protocol::Refusal::TenantSuspended));
        settle(&mut shop);
        shop.scan(1).unwrap();
        assert_eq!(shop.entered(Kind::Overdue), [1_000]);
    }
}

#[test]
fn a_payment_does_not_end_the_suspension_by_an_operator() {
    let mut shop = debtor();
    shop.wait_days(21);
    shop.operate(Command::Suspend);
    shop.pay(1_000, None);
    assert_eq!(shop.status(), Status::Suspended);
}

#[test]
fn an_outage_and_an_operator_each_leave_a_whole_grace() {
    let mut shop = debtor();
    shop.shard.wait(40 * DAY_MS);
    assert_suspended_after(&mut shop, 8);
    shop.operate(Command::Resume);
    assert_suspended_after(&mut shop, 8);
}

#[test]
fn a_slow_debit_holds_off_charges_and_the_suspension_until_it_fails() {
    let mut shop = debtor();
    let debit = shop.payment(1_000, Some(1));
    shop.report(Payment { status: payments::Status::Processing, ..debit.clone() });
    shop.wait_days(30);
    assert_eq!(days_to_charge(&shop), None);
    shop.report(Payment { status: payments::Status::Failed, ..debit });
    assert_suspended_after(&mut shop, 8);
}

#[test]
fn a_debt_that_no_card_can_pay_is_carried_forward() {
    let mut shop = debtor();
    shop.pay(962, None);
    shop.wait_days(60);
    assert_eq!(days_to_charge(&shop), None);
    assert_eq!(shop.statement().balance.overdue_minor, 0);
    shop.bill(1);
    assert_eq!(shop.customer().chargeable_minor(), 138);
    assert_suspended_after(&mut shop, 21);
}

#[test]
fn the_days_of_a_suspension_have_no_fee() {
    let mut shop = Shop::new(&plan("fee", 9_300, []));
    shop.wait_days(100);
    // 22 days of March, and 21 of April.
    assert_eq!(shop.billed(), [6_600, 6_510]);
}
