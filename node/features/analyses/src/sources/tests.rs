use protocol::records::RECORD_BYTES_MAX;
use serde_json::{Value, json};

use super::*;

mod windows;

fn source() -> (Source, Windows) {
    (Source::new(RecordKey::constant("test")), Windows::new(RecordKey::constant("test")))
}

/// Observes, and takes the source through its stored form as a request does.
fn observe(
    (source, windows): &mut (Source, Windows),
    kind: Kind,
    minute: u64,
    data: &Value,
) -> Assessment {
    let data = data.as_object().unwrap().clone();
    let observation = Observation::read(kind, data, Time::of_day(20_000).plus_ms(minute * 60_000));
    let assessment = source.observe(&observation.unwrap(), windows).unwrap().assessment;
    let stored = serde_json::to_vec(source).unwrap();
    assert!(stored.len() < RECORD_BYTES_MAX);
    *source = serde_json::from_slice(&stored).unwrap();
    assessment
}

/// Nearly normal, with a deviation of 1.
fn noise(step: u64) -> f64 {
    let bytes = protocol::Digest::of(step.to_string()).0;
    bytes[..12].iter().map(|&byte| f64::from(byte) / 255.0 - 0.5).sum()
}

/// The hours, of the first 1,000, in which a series has findings.
fn findings(value: impl Fn(u64) -> f64) -> Vec<u64> {
    let mut source = source();
    let is_finding = |&hour: &u64| {
        observe(&mut source, Kind::Anomaly, hour * 60, &json!({"x": value(hour)})).score >= FINDING
    };
    (0..1000).filter(is_finding).collect()
}

#[test]
fn a_steady_series_reports_every_spike_and_nothing_else() {
    let spikes = [150, 300, 301, 450, 600, 900];
    assert_eq!(
        findings(|hour| noise(hour) + if spikes.contains(&hour) { 65.0 } else { 50.0 }),
        spikes
    );
    assert_eq!(findings(|hour| if hour == 500 { 0.2 } else { 0.1 }), [500]);
}

#[test]
fn a_value_of_the_day_is_a_finding_at_night() {
    let night = 24 * 5 + 3;
    let is_busy = |hour| (8..18).contains(&(hour % 24)) || hour == night;
    assert_eq!(
        findings(|hour| 3.0 * noise(hour) + if is_busy(hour) { 80.0 } else { 20.0 }),
        [night]
    );
}

#[test]
fn a_lasting_shift_is_reported_for_a_while_and_then_learned() {
    let large = findings(|hour| noise(hour) + if hour < 500 { 50.0 } else { 90.0 });
    assert!(large.starts_with(&Vec::from_iter(500..550)) && large.len() < 200, "{large:?}");
    let small = findings(|hour| noise(hour) + if hour < 500 { 50.0 } else { 53.0 });
    assert!((500..520).contains(&small[0]), "{small:?}");
}

#[test]
fn a_time_in_the_future_does_not_end_the_learning() {
    let mut source = source();
    for data in [json!({"x": 1}), json!({"x": 1, "at": "2999-01-01T00:00:00Z"}), json!({"x": 1})] {
        assert_eq!(observe(&mut source, Kind::Anomaly, 0, &data).verdict, "learning");
    }
}

#[test]
fn rules_name_attacks_and_learn_the_usual_ports() {
    let mut source = source();
    let mut check = |minute, data: Value| {
        let Assessment { verdict, indicators, .. } =
            observe(&mut source, Kind::Threat, minute, &data);
        indicators.iter().fold(verdict, |line, indicator| line + " " + &indicator.name)
    };
    let ssh = json!({"src_ip": "192.0.2.1", "dst_port": 22, "country": "DE", "bytes": 500});
    assert_eq!(check(0, ssh.clone()), "learning suspicious_port");
    assert_eq!(check(0, json!({"http": {"path": "/?a=1%27+OR++1=1"}})), "threat sql_injection");
    (0..100).for_each(|minute| drop(check(minute, ssh.clone())));
    assert_eq!(check(100, ssh), "normal");
    assert_eq!(
        check(100, json!({"dst_port": 445, "country": "AQ"})),
        "threat suspicious_port new_country new_port"
    );
    assert_eq!(check(100, json!({"bytes": 5e9})), "threat bytes");
    let login = |address| json!({"src_ip": address, "message": "Failed password for root"});
    (0..9).for_each(|_| assert_eq!(check(101, login("192.0.2.2")), "normal"));
    assert_eq!(check(101, login("192.0.2.3")), "normal");
    assert_eq!(check(101, login("192.0.2.2")), "threat failed_logins");
    assert_eq!(check(107, login("192.0.2.2")), "normal");
    let scan: Vec<_> =
        (1..=12).map(|port| check(108, json!({"src_ip": "192.0.2.4", "dst_port": port}))).collect();
    assert_eq!(scan[10..], ["normal new_port", "threat port_scan new_port"]);
}

#[test]
fn a_full_source_fits_a_record_and_refuses_another_number() {
    let mut source = source();
    for step in 0..900 {
        let address = format!("2001:db8:ffff:ffff:ffff:ffff:ffff:{}", 1000 + step / 12);
        let mut data = json!({"src_ip": address, "dst_port": 60_000 + step, "country": address});
        for number in 0..SERIES_MAX {
            data[format!("{number:\">64}")] = json!(-5e12 + noise(step) * 2e6);
        }
        observe(&mut source, Kind::Threat, step / 12 * 60, &data);
    }
    let another = Observation::read(Kind::Anomaly, [("x".to_owned(), json!(1))], Time(0));
    assert_eq!(source.0.observe(&another.unwrap(), &mut source.1).err(), Some(TooManySeries));
    let partly =
        observe(&mut source, Kind::Threat, 0, &json!({"x": 1, "payload": "; cat /proc/version"}));
    assert_eq!((&*partly.verdict, &*partly.ignored[0].field), ("threat", "x"));
}

#[test]
fn codes_and_ports_are_no_measurements() {
    let mut source = source();
    for minute in 0..110 {
        observe(&mut source, Kind::Threat, minute, &json!({"status_code": 200, "dest_port": 443}));
    }
    for data in [
        json!({"status_code": 404}),
        json!({"dest_port": 80}),
        json!({"message": "Exploit protection is enabled"}),
    ] {
        assert_eq!(observe(&mut source, Kind::Threat, 110, &data).verdict, "normal", "{data}");
    }
}

#[test]
fn an_application_reports_its_logins_in_its_own_words() {
    for (mut last, verdict) in [
        (json!({"event": "login", "result": "success"}), "threat"),
        (json!({"event": "login_success"}), "threat"),
        (json!({"message": "Accepted password for root"}), "threat"),
        (json!({"message": "Last successful login: today"}), "learning"),
        (json!({"result": "success"}), "learning"),
    ] {
        let mut source = source();
        for _ in 0..10 {
            observe(
                &mut source,
                Kind::Threat,
                0,
                &json!({"ip": "192.0.2.1", "action": "login", "outcome": "failed"}),
            );
        }
        last["ip"] = json!("192.0.2.1");
        assert_eq!(observe(&mut source, Kind::Threat, 1, &last).verdict, verdict, "{last}");
    }
}

#[test]
fn requests_are_logins_only_where_a_password_is_checked() {
    let check = |requests: &[(usize, &str, &str, u16)]| {
        let mut source = source();
        let mut names = String::new();
        for &(count, user, request, status) in requests {
            let line = format!(
                r#"192.0.2.1 - {user} [01/Oct/2024:10:00:00 +0000] "{request} HTTP/1.1" {status} 5"#
            );
            for _ in 0..count {
                names = observe(&mut source, Kind::Threat, 0, &json!({"message": line}))
                    .indicators
                    .into_iter()
                    .map(|it| it.name)
                    .collect();
            }
        }
        names
    };
    assert_eq!(check(&[(10, "-", "POST /ajax.php?action=login", 401)]), "");
    assert_eq!(check(&[(10, "-", "POST //xmlrpc.php", 200)]), "failed_logins");
    assert_eq!(check(&[(10, "a", "GET /", 401), (1, "a", "GET /", 200)]), "login_after_failures");
    assert_eq!(check(&[(10, "a", "GET /", 401), (1, "b", "GET /", 200)]), "");
    assert_eq!(
        check(&[(9, "a", "GET /", 401), (1, "a", "GET /public", 200), (1, "a", "GET /", 401)]),
        "failed_logins"
    );
    assert_eq!(
        check(&[(1, "-", "GET /?-d+auto_prepend_file%3dphp://input", 200)]),
        "path_traversal"
    );
}

#[test]
fn other_servers_report_failed_logins() {
    for message in [
        "dropbear[1]: Bad password attempt for 'root' from 192.0.2.1:4000",
        "vsftpd[1]: [ftp] FAIL LOGIN: Client \"::ffff:192.0.2.1\"",
        "gitea[1]: Failed authentication attempt for root from 192.0.2.1:0",
    ] {
        let line = format!("Fri 2024-10-04 00:00:00 UTC gate {message}");
        let read = Observation::read(
            Kind::Threat,
            [("message".to_owned(), json!(line))],
            Time::of_day(20_001),
        )
        .unwrap();
        assert_eq!(
            (read.at, read.event.address, read.event.login.is_some()),
            (Time::of_day(20_000), "192.0.2.1".parse().ok(), true),
            "{message}"
        );
    }
}

#[test]
fn values_without_times_can_be_stuck() {
    let mut source = source();
    let mut found = (0..200)
        .map(|step| observe(&mut source, Kind::Anomaly, 0, &json!({"x": noise(step.min(150))})));
    assert!(found.any(|it| it.indicators.iter().any(|it| it.basis == "stuck")));
}

#[test]
fn the_end_of_summer_time_keeps_the_order_of_a_log() {
    let mut reader = LineReader::new(
        Kind::Threat,
        jiff::tz::TimeZone::get("Europe/Berlin").unwrap(),
        Time::of_day(20_100),
    );
    let times = ["02:30", "02:59", "02:58", "02:00", "02:30", "03:00"].map(|time| {
        reader.read(&format!("Oct 27 {time}:00 gate cron[1]: up")).unwrap().at.to_string()[11..16]
            .to_owned()
    });
    assert_eq!(times, ["00:30", "00:59", "00:58", "01:00", "01:30", "02:00"]);
}

#[test]
fn a_blocked_reply_of_dns_calls_no_port() {
    let mut reader = LineReader::new(Kind::Threat, jiff::tz::TimeZone::UTC, Time::of_day(20_100));
    let ports = [53, 5300].map(|from| {
        reader
            .read(&format!("IN=eth0 SRC=192.0.2.1 PROTO=UDP SPT={from} DPT=9"))
            .unwrap()
            .event
            .port
    });
    assert_eq!(ports, [None, Some(9)]);
}
