//! Trials, changes of plan, cancellations and new prices. Each test begins on 10 March, which leaves 22 of 31 days.

use protocol::Command;
use protocol::billing::books::Change;
use protocol::billing::entries::Kind;
use protocol::plans::{Overrides, Plan};
use protocol::prices::Meter;
use protocol::tenants::{self, Status};

use super::shop::{Shop, TENANT, card, metered};
use super::{Call, DAY_MS, HOUR_MS, plan, price};

/// It includes 20 documents.
fn package(name: &str, base_minor: u64) -> Plan {
    plan(name, base_minor, [(Meter::Documents, price(20, Some(20), &[(0, 0)]))])
}

fn small() -> Plan {
    package("small", 3_100)
}

fn large() -> Plan {
    package("large", 31_000)
}

fn with_trial() -> Plan {
    Plan { trial_days: Some(14), ..small() }
}

fn set_overrides(shop: &mut Shop, plan: Plan) {
    let overrides = Some(Overrides::default());
    shop.operate(tenants::Command::SetPlan { plan: Box::new(plan), overrides });
}

fn raise_fee(shop: &mut Shop) -> Plan {
    let dearer = Plan { version: 2, ..package("small", 6_000) };
    shop.shard.apply(Command::Plan(Box::new(dearer.clone()))).unwrap();
    dearer
}

/// Waits until noon of 1 May, as a customer that pays.
fn wait_for_may(shop: &mut Shop) {
    shop.pay(100_000, None);
    shop.wait_days(52 - (shop.shard.now - super::start()) / DAY_MS);
}

#[test]
fn a_trial_is_free_and_a_payment_after_it_lets_the_tenant_in() {
    let mut shop = Shop::new(&with_trial());
    shop.wait_days(20);
    assert_eq!(shop.status(), Status::Expired);
    shop.book(Change::Buy(Box::new(with_trial())));
    shop.scan(1).unwrap();
    wait_for_may(&mut shop);
    assert_eq!(shop.billed(), [200, 3_100]);
}

#[test]
fn a_trial_with_a_card_has_fourteen_free_days_in_any_time_zone() {
    // Thirteen hours east, it begins and ends on the next calendar day.
    for (hours, billed) in [(-11, 800), (0, 800), (9, 800), (13, 700)] {
        let mut shop = Shop::new(&with_trial());
        shop.shard.call(TENANT, Call::Zone { offset_ms: hours * 3_600_000 }).unwrap();
        shop.shard.wait(0);
        shop.set_method(Some(card()));
        shop.wait_days(23);
        assert_eq!(shop.billed(), [billed], "{hours}");
        assert_eq!(shop.entered(Kind::TrialEnding), [3_100]);
        assert_eq!(shop.status(), Status::Active);
    }
}

#[test]
fn a_cancelled_trial_runs_to_its_end_and_is_not_billed() {
    let mut shop = Shop::new(&with_trial());
    shop.set_method(Some(card()));
    shop.book(Change::Cancel);
    shop.wait_days(13);
    assert_eq!(shop.status(), Status::Trial);
    shop.wait_days(60);
    assert_eq!(shop.status(), Status::Expired);
    assert!(shop.billed().is_empty());
}

#[test]
fn a_renewed_trial_stays_paid_without_its_card_or_the_collection() {
    let mut shop = Shop::new(&with_trial());
    shop.set_method(Some(card()));
    shop.shard.wait(14 * DAY_MS + HOUR_MS);
    shop.set_terms(|terms| terms.collects = false);
    shop.set_method(None);
    shop.wait_days(8);
    assert_eq!(shop.status(), Status::Active);
    assert_eq!(shop.billed(), [800]);
}

#[test]
fn choosing_the_plan_of_a_trial_does_not_end_the_trial() {
    let mut shop = Shop::new(&with_trial());
    shop.choose(Plan { version: 2, ..small() });
    assert_eq!(shop.status(), Status::Trial);
}

#[test]
fn a_downgrade_waits_and_a_used_allowance_is_paid() {
    for (documents, march) in [(1, 22_000), (16, 24_800), (20, 31_000)] {
        let mut shop = Shop::new(&metered());
        shop.choose(large());
        shop.scan(documents).unwrap();
        shop.choose(small());
        assert_eq!(shop.tenant().plan.name(), "large");
        wait_for_may(&mut shop);
        assert_eq!(shop.billed(), [march, 3_100]);
    }
}

#[test]
fn a_second_upgrade_does_not_hide_a_used_allowance() {
    let mut shop = Shop::new(&metered());
    shop.wait_days(21);
    shop.choose(large());
    shop.scan(20).unwrap();
    shop.choose(package("larger", 34_100));
    shop.book(Change::Cancel);
    wait_for_may(&mut shop);
    assert_eq!(shop.billed(), [31_000]);
}

#[test]
fn a_card_after_a_trial_is_a_purchase_whose_allowance_is_paid() {
    let mut shop = Shop::new(&with_trial());
    shop.wait_days(21);
    shop.set_method(Some(card()));
    shop.book(Change::Review);
    shop.scan(20).unwrap();
    shop.book(Change::Cancel);
    wait_for_may(&mut shop);
    assert_eq!(shop.billed(), [3_100]);
}

#[test]
fn a_cancellation_ends_with_the_month_and_new_overrides_leave_it() {
    let mut shop = Shop::new(&small());
    shop.set_method(Some(card()));
    shop.book(Change::Cancel);
    set_overrides(&mut shop, small());
    shop.wait_days(21);
    assert_eq!(shop.status(), Status::Active);
    shop.wait_days(1);
    set_overrides(&mut shop, small());
    wait_for_may(&mut shop);
    assert_eq!(shop.status(), Status::Expired);
    assert_eq!(shop.billed(), [2_200]);
}

#[test]
fn choosing_the_own_plan_takes_back_a_cancellation() {
    let mut shop = Shop::new(&small());
    shop.book(Change::Cancel);
    shop.choose(small());
    wait_for_may(&mut shop);
    assert_eq!(shop.billed(), [2_200, 3_100]);
}

#[test]
fn new_overrides_do_not_lock_out_the_buyer_of_a_plan_without_a_fee() {
    let plan = Plan { trial_days: Some(1), ..metered() };
    let mut shop = Shop::new(&plan);
    shop.wait_days(2);
    shop.choose(plan.clone());
    set_overrides(&mut shop, plan);
    assert_eq!(shop.status(), Status::Active);
}

#[test]
fn new_prices_begin_with_the_first_month_after_their_notice() {
    for (days, april) in [(14, 6_000), (15, 3_100)] {
        let mut shop = Shop::new(&small());
        shop.wait_days(days);
        let dearer = raise_fee(&mut shop);
        set_overrides(&mut shop, dearer.clone());
        wait_for_may(&mut shop);
        assert_eq!(shop.billed(), [2_200, april]);
        assert_eq!(shop.entered(Kind::Repriced), [6_000]);
        assert_eq!(shop.tenant().plan, dearer);
    }
}

#[test]
fn without_collection_only_a_buyer_keeps_its_prices() {
    let mut assigned = Shop::new(&small());
    let mut buyer = Shop::new(&metered());
    buyer.book(Change::Buy(Box::new(small())));
    for (shop, fee) in [(&mut assigned, 6_000), (&mut buyer, 3_100)] {
        shop.set_terms(|terms| terms.collects = false);
        raise_fee(shop);
        assert_eq!(shop.tenant().plan.pricing.base_minor, fee);
    }
}

#[test]
fn announced_prices_outlive_a_restore() {
    let mut shop = Shop::new(&small());
    let backup = shop.shard.machine.clone();
    raise_fee(&mut shop);
    let journal = super::lasting::save(&mut shop);
    super::lasting::restore(&mut shop, &backup, &journal);
    wait_for_may(&mut shop);
    assert_eq!(shop.billed(), [2_200, 6_000]);
    assert_eq!(shop.entered(Kind::Repriced), [6_000]);
}
