//! The books take over earlier releases, and outlive a deleted tenant and a restore.

use protocol::audit::RequestInfo;
use protocol::billing::Invoice;
use protocol::billing::books::{Booking, Change, Condition};
use protocol::billing::payments::Payment;
use protocol::plans::Plan;
use protocol::records::{Deposit, Write};
use protocol::tenants::{Command, Status};
use protocol::{Digest, TenantId, Time};

use super::shop::{Shop, TENANT, card, metered};
use super::{DAY_MS, plan};
use crate::StateMachine;

/// Confirms a payment as earlier releases do.
fn deposit(shop: &mut Shop, amount_minor: u64, invoice: Option<u64>) -> Payment {
    let payment = shop.payment(amount_minor, invoice);
    let deposit = Deposit { amount_minor, invoice, reason: format!("payment {}", payment.id) };
    shop.transact(vec![Write::put(&payment).unwrap(), Write::Deposit(deposit)]).unwrap();
    payment
}

/// The images that an owner writes to the journal.
pub(super) fn save(shop: &mut Shop) -> Vec<Vec<u8>> {
    let images = shop.shard.machine.images_of_books(TENANT).unwrap();
    let customer = shop.customer();
    shop.book(Change::Filed { announced: customer.entries, saved: Some(customer.revision) });
    images
}

/// Goes on from a backup and a journal, which must bring back the same books.
pub(super) fn restore(shop: &mut Shop, backup: &StateMachine, journal: &[Vec<u8>]) {
    let books =
        |it: &Shop| (it.invoices(), it.entries(), it.credits_minor(), it.statement().balance);
    let before = books(shop);
    shop.shard.machine = backup.clone();
    for image in journal {
        let changes = vec![Change::Restore(image.clone())];
        let writes = vec![Write::Book(Booking { condition: Condition::Revision(0), changes })];
        let audited = RequestInfo::of_system("/v1/books".to_owned());
        shop.shard.machine.repeat(
            TenantId::directory_in(0),
            writes,
            audited,
            (1, Time(shop.shard.now)),
        );
    }
    shop.shard.wait(0);
    assert_eq!(books(shop), before);
}

#[test]
fn a_shard_without_books_keeps_the_rules_of_earlier_releases() {
    let mut shop = Shop::without_books(&Plan { trial_days: Some(14), ..plan("fee", 3_100, []) });
    shop.grant(5_000, Some(shop.shard.now + 20 * DAY_MS));
    shop.shard.wait(22 * DAY_MS);
    shop.grant(5_000, None);
    assert_eq!(shop.due(), [1_500]);
    assert_eq!(shop.invoices()[0].booked, None);
    shop.operate(Command::Delete);
    assert!(shop.invoices().is_empty());
    assert!(shop.shard.machine.billing.books.customers.is_empty());
}

#[test]
fn opening_the_books_changes_no_debt_and_collects_none() {
    let mut shop = Shop::without_books(&metered());
    shop.grant(100, None);
    deposit(&mut shop, 200, None);
    shop.bill(10);
    let payment = deposit(&mut shop, 700, Some(1));
    shop.bill(5);
    deposit(&mut shop, 60, None);
    shop.grant(7, None);
    let before = shop.invoices();

    shop.set_terms(|terms| terms.collects = true);
    shop.report(payment);
    shop.wait_days(60);
    let after = shop.invoices().into_iter().map(|it| Invoice { booked: None, ..it });
    assert_eq!(after.collect::<Vec<_>>(), before);
    let sums = shop.statement().balance.sums;
    assert_eq!(
        [sums.received_minor, sums.paid_minor, sums.credited_minor, sums.open_minor],
        [960, 900, 100, 500]
    );
    assert_eq!([shop.prepaid_minor(), shop.credits_minor()], [60, 67]);
    assert_eq!(shop.customer().chargeable_minor(), 0);
    assert_eq!(shop.status(), Status::Active);
}

#[test]
fn a_deposit_just_after_the_opening_counts_once() {
    let mut shop = Shop::new(&metered());
    let payment = deposit(&mut shop, 700, None);
    shop.report(payment);
    assert_eq!(shop.prepaid_minor(), 700);
}

#[test]
fn a_deleted_tenant_gets_a_last_invoice_and_can_pay_and_be_refunded() {
    let mut shop = Shop::new(&metered());
    shop.bill(3);
    shop.scan(4).unwrap();
    shop.operate(Command::Delete);
    shop.wait_days(40);
    assert_eq!(shop.due(), [300, 400]);
    let payment = shop.pay(1_000, None);
    shop.report(Payment { refunded_minor: 100, ..payment });
    assert_eq!(shop.due(), [0, 0]);
    assert_eq!(shop.prepaid_minor(), 200);
}

#[test]
fn a_deleted_tenant_keeps_its_prepaid_money_also_through_a_restore() {
    let mut shop = Shop::new(&metered());
    let mut without_tenant = Shop::new(&metered());
    without_tenant.operate(Command::Delete);
    shop.pay(5_000, None);
    shop.scan(4).unwrap();
    let mut journal = save(&mut shop);
    shop.operate(Command::Delete);
    journal.extend(save(&mut shop));
    restore(&mut shop, &without_tenant.shard.machine, &journal);
    assert_eq!(shop.prepaid_minor(), 4_600);
    assert!(shop.shard.machine.billing.accounts.is_empty());
}

#[test]
fn two_restores_bill_no_day_twice_and_keep_the_plan() {
    let mut shop = Shop::new(&metered());
    let backup = shop.shard.machine.clone();
    shop.scan(2).unwrap();
    shop.choose(plan("fee", 3_100, []));
    let mut journal = save(&mut shop);
    shop.wait_days(25);
    let payment = shop.pay(2_400, Some(1));
    journal.extend(save(&mut shop));
    restore(&mut shop, &backup, &journal);

    let backup = shop.shard.machine.clone();
    shop.report(payment);
    shop.wait_days(30);
    journal.extend(save(&mut shop));
    restore(&mut shop, &backup, &journal);
    assert_eq!(shop.billed(), [2_400, 3_100]);
    assert_eq!(shop.due(), [0, 3_100]);
}

#[test]
fn an_image_with_each_kind_of_row_keeps_its_bytes() {
    let mut shop = Shop::new(&metered());
    shop.set_method(Some(card()));
    shop.bill(3);
    shop.pay(500, Some(1));
    shop.book(Change::Forget("pay_0".to_owned()));
    let digests: Vec<_> = save(&mut shop).iter().map(|it| Digest::of(it).to_string()).collect();
    assert_eq!(digests, ["18fc72d1ebbc9a2febc2ca6dfa0bff8a4ffbb950f3d29da1f226f178282198a8"]);
}
