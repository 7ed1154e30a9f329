//! The amounts of an invoice: tax, unit prices, credits and the tenant's cap.

use protocol::Refusal;
use protocol::billing::books::Change;
use protocol::billing::customers::Details;
use protocol::billing::{Status, terms};
use protocol::prices::Meter;
use protocol::time::Month;

use super::shop::{Shop, TENANT, metered};
use super::{Call, DAY_MS, plan, price, start};

#[test]
fn tax_is_rounded_half_up_and_is_no_revenue() {
    let mut shop = Shop::new(&metered());
    for tax_rate in [84_999, 85_000] {
        shop.book(Change::Details(Box::new(Details { tax_rate, ..Details::default() })));
        shop.bill(1);
    }
    assert_eq!(shop.due(), [108, 109]);
    assert_eq!(shop.statement().balance.sums.revenue_minor, 200);
}

#[test]
fn unit_prices_follow_the_tiers_over_the_invoices_of_a_month() {
    let tiers = price(2, None, &[(5, 30_000), (0, 10_000)]);
    let mut shop = Shop::new(&plan("tiers", 0, [(Meter::Documents, tiers)]));
    shop.bill(4);
    shop.bill(9);
    let rates: Vec<_> =
        shop.invoices().into_iter().flat_map(|it| it.booked.unwrap().rates).collect();
    let shown: Vec<_> = rates.iter().map(|it| (it.quantity, it.unit_micros)).collect();
    assert_eq!(shown, [(2, 0), (2, 30_000), (6, 10_000), (3, 30_000)]);
    assert!(rates.iter().all(|it| !it.is_average));
}

#[test]
fn units_of_a_day_with_two_plans_show_their_average() {
    let mut shop = Shop::new(&metered());
    shop.scan(1).unwrap();
    shop.choose(plan("cheap", 0, [(Meter::Documents, price(0, None, &[(0, 500_000)]))]));
    shop.bill(1);
    let rate = shop.invoices().remove(0).booked.unwrap().rates[0];
    assert_eq!((rate.quantity, rate.unit_micros, rate.is_average), (2, 750_000, true));
}

#[test]
fn a_month_without_an_invoice_leaves_no_gap_in_the_numbers() {
    let mut shop = Shop::new(&metered());
    shop.wait_days(60);
    shop.bill(1);
    let invoice = shop.invoices().remove(0);
    assert_eq!(invoice.number, 3);
    assert!(invoice.reference(TENANT).unwrap().ends_with("-0001"));
}

#[test]
fn yen_are_whole_units() {
    let mut shop = Shop::new(&metered());
    shop.set_terms(|terms| terms.currency = "JPY".to_owned());
    shop.bill(5);
    let invoice = shop.invoices().remove(0);
    assert_eq!(terms::amount(invoice.due_minor(), invoice.currency()), "500");
    assert_eq!(terms::amount(500, "EUR"), "5.00");
}

#[test]
fn a_credit_pays_the_days_up_to_its_expiry() {
    let last_second = Month { year: 2027, month: 4 }.start().0 - 1_000;
    for (expires_at, due) in [(last_second, 0), (start() + 4 * DAY_MS, 1_700)] {
        let mut shop = Shop::new(&plan("fee", 3_100, []));
        shop.set_terms(|terms| terms.collects = false);
        shop.grant(5_000, Some(expires_at));
        shop.wait_days(52);
        assert_eq!(shop.due(), [due, 3_100]);
    }
}

#[test]
fn a_credit_pays_open_invoices_oldest_first() {
    let mut shop = Shop::new(&metered());
    shop.bill(3);
    shop.bill(4);
    shop.grant(500, None);
    assert_eq!(shop.due(), [0, 200]);
    assert!(matches!(shop.invoices()[0].status, Status::Paid(_)));
    assert_eq!(shop.credits_minor(), 0);
}

#[test]
fn a_cap_refuses_work_and_does_not_raise_the_budget() {
    let mut plan = metered();
    plan.limits.budget = Some(500);
    let mut shop = Shop::new(&plan);
    for (cap, documents) in [(300, 3), (900, 2)] {
        shop.book(Change::Cap(Some(cap)));
        shop.scan(documents).unwrap();
        assert!(matches!(shop.scan(1), Err(Refusal::Budget { .. })));
    }
}

#[test]
fn a_cap_does_not_make_storage_free() {
    let storage = (Meter::StoredMibDays, price(0, None, &[(0, 10_000)]));
    let mut shop = Shop::new(&plan("storage", 0, [storage]));
    shop.shard.call(TENANT, Call::Store { mib: 3 }).unwrap();
    shop.book(Change::Cap(Some(0)));
    shop.wait_days(22);
    assert_eq!(shop.billed(), [66]);
}
