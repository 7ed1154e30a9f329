//! Tests of accounts under a simulated clock.

use protocol::billing::{Invoice, Item, Query, Report};
use protocol::jobs::Priority;
use protocol::plans::{BuiltInPlan, Plan};
use protocol::prices::{Meter, Price, Tier};
use protocol::records::{Deposit, Transaction, Write};
use protocol::time::Month;
use protocol::usage::Period;
use protocol::{Command, CommandTime, Name, Refusal, TenantId, Time};

mod books;
mod corrections;
mod dunning;
mod invariants;
mod invoices;
mod lasting;
mod shard;
mod shop;
mod subscriptions;

use books::{Bill, Books, Call};
use shard::Shard;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Noon of 2027-03-10. The year from here has a 29th of February.
fn start() -> u64 {
    Month { year: 2027, month: 3 }.start().0 + 9 * DAY_MS + 12 * HOUR_MS
}

/// A linear congruential generator, so that the year is always the same.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % end
    }

    fn one_of<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len() as u64) as usize]
    }
}

fn price(included: u64, limit: Option<u64>, tiers: &[(u64, u64)]) -> Price {
    let tier = |&(up_to, unit_micros)| Tier { up_to: (up_to > 0).then_some(up_to), unit_micros };
    Price { included, limit, tiers: tiers.iter().map(tier).collect() }
}

fn plan<const N: usize>(name: &str, base_minor: u64, prices: [(Meter, Price); N]) -> Plan {
    let mut plan = BuiltInPlan::Enterprise.plan();
    plan.name = Name::parse(name).unwrap();
    plan.cached_price_micros = 1_700;
    plan.pricing.base_minor = base_minor;
    plan.pricing.prices = prices.into();
    plan
}

/// Plans with every kind of price, whose tiers and limits the tenants of the year reach.
fn plans() -> Vec<Plan> {
    let tiers = price(20, None, &[(30, 10_001), (80, 4_999), (0, 777)]);
    let mut cloud = plan("cloud", 0, [(Meter::Documents, tiers.clone())]);
    cloud.pricing.high_percent = Some(133);
    cloud.pricing.urgent_percent = Some(500);
    let mut capped = plan("capped", 500, [(Meter::Documents, tiers.clone())]);
    capped.limits.budget = Some(25);
    let storage = (Meter::StoredMibDays, price(10, None, &[(0, 333)]));
    let answers = (Meter::Answers, price(1, Some(2), &[(0, 45_000)]));
    let searches = (Meter::Searches, price(0, None, &[(1, 2_500), (0, 7_500)]));
    let redlines = (Meter::Redlines, price(3, Some(40), &[(0, 1_234)]));
    vec![
        BuiltInPlan::Enterprise.plan(),
        plan("requests", 0, [(Meter::Requests, price(5, None, &[(0, 5_000)]))]),
        plan("package", 4_900, [(Meter::Documents, tiers), storage]),
        plan("answers", 9_999, [answers, searches, redlines]),
        cloud,
        capped,
    ]
}

fn any_call(dice: &mut Dice, plans: &[Plan], now: u64) -> Call {
    let work =
        |meter, quantity| Call::Work { meter, quantity, cached: 0, priority: Priority::Normal };
    let quantity = 1 + dice.below(24);
    match dice.below(100) {
        0..25 => {
            let cached = dice.below(quantity + 1);
            Call::Work { meter: Meter::Documents, quantity, cached, priority: Priority::Normal }
        }
        25..40 => {
            let priority = *dice.one_of(&[Priority::Low, Priority::High, Priority::Urgent]);
            Call::Work { meter: Meter::Documents, quantity, cached: 0, priority }
        }
        40..50 => work(Meter::Pages, quantity),
        50..60 => work(Meter::Searches, 1),
        60..72 => work(Meter::Answers, 1),
        72..82 => work(Meter::Redlines, quantity),
        82..86 => Call::Store { mib: dice.below(4) },
        86..91 => Call::Plan(Box::new(dice.one_of(plans).clone())),
        // From 12 hours west to 14 hours east, in half hours.
        91..95 => Call::Zone { offset_ms: (dice.below(53) as i64 - 24) * 1_800_000 },
        95..99 => {
            let expires_at = (dice.below(4) > 0).then(|| now + dice.below(1_000) * HOUR_MS);
            Call::Credit { cents: 1 + dice.below(3_000), expires_at }
        }
        _ => Call::Close,
    }
}

fn bill(invoice: &Invoice) -> Bill {
    let lines = invoice.lines.iter().map(|it| (it.item.name(), it.quantity, it.amount_minor));
    Bill { month: invoice.month, lines: lines.collect(), credit: invoice.credit_minor }
}

/// Compares the invoices and credits of a tenant with the second calculation, and returns that.
fn compare(shard: &Shard, tenant: TenantId) -> Books {
    let books = Books::of(&shard.calls[tenant.0 as usize - 1]);
    let invoices = shard.invoices(tenant);
    assert_eq!(invoices.iter().map(bill).collect::<Vec<_>>(), books.bills, "{tenant:?}");
    for invoice in &invoices {
        let Report::Invoice(_, rows) = shard.report(tenant, &Query::Explained(invoice.number))
        else {
            panic!("no invoice");
        };
        for line in &invoice.lines {
            let of_line = rows.iter().filter(|(id, _)| id.is_billed && id.item == line.item);
            assert_eq!(of_line.map(|(_, amount)| amount.quantity).sum::<u64>(), line.quantity);
        }
    }
    let Report::Credits { balance_minor, .. } = shard.report(tenant, &Query::Credits) else {
        panic!("no credits");
    };
    let valid = books.credits.iter().filter(|(_, end)| *end >= shard.now);
    assert_eq!(balance_minor, valid.map(|(left, _)| left).sum::<u64>());
    books
}

#[test]
#[ignore = "takes a minute, so `.ci/run` has a tier for it"]
fn a_year_of_a_thousand_tenants_equals_a_second_calculation() {
    let plans = plans();
    let mut dice = Dice(2027);
    let mut shard = Shard::new(start());
    shard.apply(Command::BeginBilling).unwrap();
    let tenants: Vec<_> = (0..1_000).map(|_| shard.create(dice.one_of(&plans))).collect();
    let mut by_limits = 0;
    let mut by_budgets = 0;
    for _ in 0..366 * 48 {
        shard.wait(HOUR_MS / 2);
        for _ in 0..12 {
            let tenant = *dice.one_of(&tenants);
            match shard.call(tenant, any_call(&mut dice, &plans, shard.now)) {
                Ok(()) => {}
                Err(Refusal::Meter { .. }) => by_limits += 1,
                Err(Refusal::Budget { .. }) => by_budgets += 1,
                Err(other) => panic!("{other}"),
            }
        }
    }
    let mut bills = 0;
    let mut expired = 0;
    for tenant in tenants {
        shard.call(tenant, Call::Look).unwrap();
        let books = compare(&shard, tenant);
        bills += books.bills.len();
        expired += books.credits.iter().filter(|(left, end)| *left > 0 && *end < shard.now).count();
    }
    // The year must have had each of these cases.
    assert_eq!((bills, expired, by_limits, by_budgets), (14_001, 4_265, 1_476, 5_664));
}

#[test]
fn the_first_invoice_of_a_released_plan_has_the_cost_of_its_usage() {
    let mut shard = Shard::new(start());
    let tenant = shard.create(&BuiltInPlan::Enterprise.plan());
    let scan =
        Call::Work { meter: Meter::Documents, quantity: 13, cached: 2, priority: Priority::Normal };
    shard.call(tenant, scan.clone()).unwrap();
    let job = shard.submit(tenant, 9, Priority::Urgent).unwrap();
    shard.apply(Command::BeginBilling).unwrap();
    shard.wait(DAY_MS);
    shard.complete(tenant, job, 9, 0);
    shard.call(tenant, scan).unwrap();
    let row = shard.machine.tenants.get(tenant).unwrap();
    let now = CommandTime::at(Time(shard.now));
    let usage = shard.machine.usage.report(row, Period::CurrentMonth, now).usage;
    assert!(usage.cost_micros > 0);
    shard.wait(60 * DAY_MS);
    let lines = vec![("documents", 35, usage.cost_micros.div_ceil(10_000))];
    let expected = Bill { month: now.month(), lines, credit: 0 };
    assert_eq!(shard.invoices(tenant).iter().map(bill).collect::<Vec<_>>(), [expected]);
}

#[test]
fn open_jobs_hold_their_part_of_a_limit_until_they_end() {
    let mut shard = Shard::new(start());
    shard.apply(Command::BeginBilling).unwrap();
    let documents = (Meter::Documents, price(2, Some(10), &[(0, 10_000)]));
    let tenant = shard.create(&plan("limited", 0, [documents]));
    let first = shard.submit(tenant, 7, Priority::Normal).unwrap();
    let refused = shard.submit(tenant, 4, Priority::Normal);
    assert!(matches!(refused, Err(Refusal::Meter { used: 7, requested: 4, .. })), "{refused:?}");
    let row = shard.machine.tenants.get(tenant).unwrap();
    let now = CommandTime::at(Time(shard.now));
    let report = shard.machine.usage_report(row, Period::CurrentMonth, now);
    assert_eq!((report.limit, report.remaining), (Some(10), Some(3)));
    shard.complete(tenant, first, 6, 1);
    let second = shard.submit(tenant, 4, Priority::Normal).unwrap();
    // A job keeps the price of its submission if the plan gets dearer.
    let dearer = plan("dearer", 0, [(Meter::Documents, price(0, None, &[(0, 90_000)]))]);
    shard.call(tenant, Call::Plan(Box::new(dearer))).unwrap();
    shard.complete(tenant, second, 4, 0);
    shard.call(tenant, Call::Close).unwrap();
    let line = shard.invoices(tenant)[0].lines[0];
    assert_eq!(
        (line.item, line.quantity, line.amount_minor),
        (Item::Usage(Meter::Documents), 10, 8)
    );
}

#[test]
fn money_that_arrives_before_the_shard_keeps_accounts_is_not_lost() {
    let mut shard = Shard::new(start());
    let tenant = shard.create(&BuiltInPlan::Enterprise.plan());
    let deposit = Deposit { amount_minor: 700, invoice: None, reason: "payment".to_owned() };
    let transaction = Transaction { writes: vec![Write::Deposit(deposit)], ..Default::default() };
    shard.apply(Command::Transact(tenant, Box::new(transaction))).unwrap();
    let credits = shard.report(tenant, &Query::Credits);
    assert!(matches!(credits, Report::Credits { balance_minor: 700, .. }), "{credits:?}");
}
