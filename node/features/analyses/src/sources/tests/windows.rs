use std::net::{IpAddr, Ipv6Addr};

use protocol::Time;
use protocol::records::RECORD_BYTES_MAX;

use crate::sources::event::{Event, Login, Stage};
use crate::sources::{SERIES_MAX, Windows};

fn from(host: u64) -> Event {
    Event {
        address: Some(IpAddr::V6(Ipv6Addr::from(
            0x2001_0db8_ffff_ffff_ffff_ffff_ffff_ffff - u128::from(host),
        ))),
        ..Event::default()
    }
}

fn failure(host: u64, user: impl ToString) -> Event {
    Event {
        login: Some(Login::Failed { times: 1, stage: Stage::Password }),
        user: Some(user.to_string()),
        ..from(host)
    }
}

fn success(user: impl ToString) -> Event {
    Event { login: Some(Login::Succeeded), ..failure(0, user) }
}

fn time(second: u64) -> Time {
    Time::of_day(20_000).plus_ms(second * 1000)
}

/// The second, the rule and the count of each finding.
fn check(events: impl IntoIterator<Item = (u64, Event)>) -> Vec<String> {
    let mut windows = Windows::default();
    let mut all = Vec::new();
    for (second, event) in events {
        let found = windows.suspects.observe(&event, time(second));
        all.extend(found.iter().map(|it| format!("{second} {} {}", it.name, it.value)));
    }
    all
}

fn guesses(seconds: impl IntoIterator<Item = u64>) -> impl Iterator<Item = (u64, Event)> {
    seconds.into_iter().map(|second| (second, failure(0, "root")))
}

#[test]
fn any_five_minutes_count() {
    assert_eq!(
        check(guesses([0].into_iter().chain(288..296).chain(301..303))),
        ["302 failed_logins 10"]
    );
    assert_eq!(check(guesses((0..10).rev())), ["0 failed_logins 10"]);
    assert_eq!(check(guesses(0..40)).last().unwrap(), "39 failed_logins 40");
    assert!(check(guesses((0..19).map(|step| step * 34))).is_empty());
}

#[test]
fn slow_guesses_count_for_an_hour() {
    assert_eq!(check(guesses((0..20).map(|step| step * 180))), ["3420 failed_logins 20"]);
    assert!(check(guesses((0..100).map(|step| step * 200))).is_empty());
}

#[test]
fn one_attempt_with_three_lines_counts_once() {
    let lines = |second| {
        [Stage::Connection, Stage::Pam, Stage::Password].map(|stage| {
            (second, Event { login: Some(Login::Failed { times: 1, stage }), ..from(0) })
        })
    };
    assert!(check((0..9).flat_map(lines)).is_empty());
}

#[test]
fn a_success_is_a_finding_after_guessing_or_spraying() {
    let found = check(guesses(0..10).chain([(900, success("root")), (901, success("root"))]));
    assert_eq!(found, ["9 failed_logins 10", "900 login_after_failures 10"]);
    let sprayed = (0..8).map(|user| (user * 400, failure(0, user)));
    assert_eq!(
        check(sprayed.chain([(3000, success(9))])),
        ["2800 password_spraying 8", "3000 login_after_failures 8"]
    );
}

#[test]
fn the_typing_errors_of_an_office_do_not_add_up() {
    assert!(
        check((0..50).flat_map(|user| [(user, failure(0, user)), (user, success(user))]))
            .is_empty()
    );
}

#[test]
fn only_different_missing_pages_are_a_scan() {
    let missing = |path: fn(u64) -> String| {
        check((0..20).map(|step| (step, Event { missing_path: Some(path(step)), ..from(0) })))
    };
    assert_eq!(missing(|step| format!("/{step}.php")), ["19 path_scan 20"]);
    assert!(missing(|step| format!("/{step}.PNG")).is_empty());
    assert!(missing(|_| "/feed".to_owned()).is_empty());
}

#[test]
fn visitors_do_not_push_out_an_attacker() {
    let visitors = |second| {
        (1..1000).map(move |host| {
            (
                second,
                Event {
                    port: Some(443),
                    missing_path: Some("/old".to_owned()),
                    ..from(second * 1000 + host)
                },
            )
        })
    };
    assert_eq!(
        check((0..10).flat_map(|second| guesses([second]).chain(visitors(second)))),
        ["9 failed_logins 10"]
    );
    let probe = |port| (0, Event { port: Some(port), ..from(0) });
    assert_eq!(
        check((1..6).map(probe).chain(visitors(0)).chain((6..13).map(probe))),
        ["0 port_scan 12"]
    );
}

#[test]
fn full_windows_fit_their_record() {
    let mut windows = Windows::default();
    for step in 0..1000 {
        windows.add_value(
            format!("{:\">64}", step % SERIES_MAX),
            time(0),
            -1.234_567_890_123_456_7e-300,
        );
    }
    for step in 0..3000 {
        windows
            .suspects
            .observe(&Event { port: Some(step as u16), ..failure(step / 5, step) }, time(step));
        assert!(
            step % 20 > 0 || serde_json::to_vec(&windows).unwrap().len() < RECORD_BYTES_MAX - 400
        );
    }
}

#[test]
fn lines_of_another_time_neither_erase_nor_add_to_a_window() {
    let missing = |step: u64| (step, Event { missing_path: Some(step.to_string()), ..from(0) });
    let found = check((0..20).flat_map(|step| guesses([9000 + step]).chain([missing(step)])));
    assert_eq!(found[10..], ["9019 failed_logins 20", "19 path_scan 20"]);
    assert_eq!(check(guesses((9000..9020).chain(0..10))).last().unwrap(), "9 failed_logins 10");
    let found = check(guesses(900..910).chain([(0, success("root")), (910, success("root"))]));
    assert_eq!(found[1..], ["910 login_after_failures 10"]);
}

#[test]
fn four_hundred_guessers_are_all_remembered() {
    let failures = (0..10).flat_map(|second| {
        (0..400).map(move |host| (second, Event { user: None, ..failure(host, "") }))
    });
    assert_eq!(check(failures).len(), 400);
}
