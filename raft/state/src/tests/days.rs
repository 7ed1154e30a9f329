//! Usage by day: it adds up to the month, belongs to the keys that caused it, and is limited.

use protocol::audit::{self, Call, RequestInfo};
use protocol::usage::{By, DAY_KEYS_MAX, DAYS_KEPT, DayRow, DayUsage, DaysQuery, Route, Usage};

use super::*;

/// A state machine that counts days, with a tenant that has two API keys.
fn counting() -> Script {
    let mut script = Script::new();
    script.ask(create(BuiltInPlan::Enterprise));
    script.ask(key(1));
    assert_eq!(script.ask(Command::Upgrade), "Done");
    script
}

fn days(script: &Script, by: Option<By>) -> Vec<DayRow> {
    let query = DaysQuery { tenant: ACME, month: None, by };
    script.machine.usage.days.report(&query, CommandTime::at(Time(script.at))).rows
}

fn scan_with(key: u32, documents: u32) -> Command {
    let cached = [true].into_iter().collect();
    let billing = BillingContext { key: Some(KeyId(key)), slot: None };
    Command::Usage(ACME, usage::Command::Scan { documents, cached, tokens: 7, billing })
}

fn refused(path: &str, status: u16, count: u32) -> Command {
    let request_info = RequestInfo {
        request: "req_1".to_owned(),
        actor: "sk_live_…abcd".to_owned(),
        key: Some(KeyId(2)),
        method: "POST".to_owned(),
        path: path.to_owned(),
        address: String::new(),
        body: Digest([0; 32]),
        status,
        ms: 0,
        idempotent: false,
        user_agent: String::new(),
        details: Vec::new(),
    };
    let call = Call { request_info, code: "rate_limited".to_owned(), replayed: false, count };
    Command::Audit(ACME, audit::Command::Append(vec![call]))
}

#[test]
fn the_days_of_a_month_add_up_to_the_month_in_every_division() {
    let mut script = counting();
    for day in 0..4 {
        script.ask(scan_with(1, 3));
        script.ask(scan_with(2, 2));
        script.ask(submit(day, &[2, 1]));
        script.later(DAY);
        script.ask(lease(day, 0, 1));
        script.ask(complete(day, 0, 1, 1, 1));
        script.ask(lease(day, 1, 1));
        script.ask(complete(day, 1, 1, 1, 0));
    }
    let month: Usage = script.machine.usage.months.values().copied().next().unwrap();
    assert_eq!((month.calls, month.documents, month.cached), (12, 28, 8));
    for by in [None, Some(By::Key), Some(By::Route)] {
        let mut sum = DayUsage::default();
        days(&script, by).iter().for_each(|row| sum.add(&row.usage));
        assert_eq!(sum, DayUsage::from(&month), "{by:?}");
    }
    let rows = days(&script, None);
    assert_eq!(rows.iter().map(|row| row.usage.documents).collect::<Vec<_>>(), [5, 7, 7, 7, 2]);
    assert_eq!(rows[0].day, START / DAY);
    let of_jobs = days(&script, Some(By::Route));
    let of_jobs = of_jobs.iter().filter(|row| row.route == Some(Route::Job));
    assert_eq!(of_jobs.map(|row| row.usage.documents).sum::<u64>(), 8);
    // The results of a job are usage of the key that submitted it.
    let of_second = days(&script, Some(By::Key)).into_iter().filter(|row| row.key != PAYER.key);
    assert!(of_second.clone().all(|row| (row.key, row.usage.documents) == (Some(KeyId(2)), 2)));
    assert_eq!(of_second.count(), 4);
    assert!(script.machine.usage.days.payers.is_empty(), "all jobs have ended");
}

#[test]
fn usage_before_the_counting_of_days_has_no_rows() {
    let mut script = Script::new();
    script.ask(create(BuiltInPlan::Enterprise));
    script.ask(submit(7, &[2]));
    script.ask(scan(1));
    script.ask(refused("/v1/scan", 429, 1));
    assert!(days(&script, None).is_empty() && script.machine.usage.days.payers.is_empty());
    script.later(1000);
    script.ask(Command::Upgrade);
    script.later(1000);
    script.ask(Command::Upgrade);
    script.ask(lease(7, 0, 1));
    script.ask(complete(7, 0, 1, 2, 0));
    let query = DaysQuery { tenant: ACME, month: None, by: Some(By::Key) };
    let report = script.machine.usage.days.report(&query, CommandTime::at(Time(script.at)));
    assert_eq!(report.counted_from, Time(START + 1000));
    assert_eq!(report.rows.len(), 1);
    assert_eq!((report.rows[0].key, report.rows[0].usage.documents), (None, 2));
}

#[test]
fn requests_that_a_limit_refuses_are_counted_from_the_audit() {
    let mut script = counting();
    script.ask(refused("/v1/scan", 429, 5));
    script.ask(refused("/v1/jobs", 402, 1));
    script.ask(refused("/v1/scan", 422, 1));
    script.ask(refused("/v1/limits/check", 429, 1));
    let rows = days(&script, Some(By::Route));
    let refused: Vec<_> = rows.iter().map(|row| (row.route, row.usage.refused)).collect();
    assert_eq!(refused, [(Some(Route::Scan), 5), (Some(Route::Job), 1)]);
}

#[test]
fn rows_of_days_are_limited_in_number_and_in_age() {
    let mut script = counting();
    let now = CommandTime::at(Time(START));
    let one = DayUsage { calls: 1, ..DayUsage::default() };
    let counted = &mut script.machine.usage.days;
    for key in 1..=2 * DAY_KEYS_MAX as u32 {
        for _ in 0..2 {
            counted.add(ACME, now, (Some(KeyId(key)), Route::Scan), &one);
        }
        counted.add(ACME, now, (Some(KeyId(key)), Route::Job), &one);
    }
    assert_eq!(counted.rows.range(.., Direction::Ascending).count(), 2 * (DAY_KEYS_MAX + 1));
    let rows = days(&script, Some(By::Key));
    assert_eq!(rows.len(), DAY_KEYS_MAX + 1);
    assert_eq!((rows[0].key, rows[0].usage.calls), (None, 3 * DAY_KEYS_MAX as u64));
    assert!(rows[1..].iter().all(|row| row.usage.calls == 3));

    script.later(DAYS_KEPT * DAY);
    script.ask(scan(1));
    assert_eq!(
        script.machine.usage.days.rows.range(.., Direction::Ascending).count(),
        2 * (DAY_KEYS_MAX + 1) + 1
    );
    script.later(DAY);
    for _ in 0..DAY_KEYS_MAX {
        script.ask(scan(1));
    }
    assert_eq!(script.machine.usage.days.rows.range(.., Direction::Ascending).count(), 2);
}

#[test]
fn a_deleted_tenant_leaves_no_days() {
    let mut script = counting();
    script.ask(submit(7, &[2]));
    script.later(3 * DAY);
    script.ask(scan(1));
    script.ask(tenant(tenants::Command::Delete));
    let counted = &script.machine.usage.days;
    assert!(
        counted.rows.first_key().is_none() && counted.payers.is_empty() && counted.are_counted()
    );
}
