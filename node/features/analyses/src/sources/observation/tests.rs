use serde_json::json;

use super::*;
use crate::sources::event::{Login, Place};

const NOW: &str = "2027-01-01T00:10:00Z";

// Each row of a table is a line, an arrow, and the summary of its event.
const FORGED: &str = r#"
Invalid user x from 192.0.2.9 from 192.0.2.1 port 5 => sshd 192.0.2.1 1xConnection x from 192.0.2.9
Failed password for a from 192.0.2.9 port 1 ssh2 from 192.0.2.1 port 5 ssh2 => sshd 192.0.2.1 1xPassword a from 192.0.2.9 port 1 ssh2
Accepted publickey for git from 192.0.2.1 port 5 ssh2: ID a from 192.0.2.9 => sshd 192.0.2.1 in git
Received disconnect from 192.0.2.1 port 5:11: login failed from 192.0.2.9 => sshd
192.0.2.1 - - [02/Mar/2026:10:00:00 +0000] "GET /login_failed HTTP/1.1" 200 5 "-" " SRC=192.0.2.9 DPT=1" => access 192.0.2.1
192.0.2.1 - - [02/Mar/2026:10:00:00 +0000] "GET /a HTTP/1.1" 404 5 "-" "-" [preauth] => access 192.0.2.1 /a"#;
const HEADERS: &str = r#"
Mar  2 10:00:00 gate sshd-session[4]: Invalid user é from 2001:db8::1 port 5 => sshd 2001:db8::1 1xConnection é
<38>Mar 02 10:00:00 sshd[4]: Invalid user  from ::ffff:192.0.2.1 => sshd 192.0.2.1 1xConnection
2026-03-02T10:00:00+0100 gate sshd[4]: Invalid user a from fe80::1%eth0 => sshd fe80::1 1xConnection a
<38>1 2026-03-02T10:00:00Z gate sshd 4 - [a b="\"] "][c] Invalid user a from 192.0.2.1 => sshd 192.0.2.1 1xConnection a
2026-03-02 10:00:00,123 Login failed: user a from 192.0.2.1. => text 192.0.2.1 1xPassword
2026-03-02 10:00:00 WARN login_failed: ip=192.0.2.1 => text 192.0.2.1 1xPassword
Mar  2 10:00:00 gate cron[4]: started => syslog"#;
const STAGES: &str = "
pam_unix(sshd:auth): authentication failure; ruser= rhost=192.0.2.1  user=root => sshd 192.0.2.1 1xPam root
sshd[4]: PAM 2 more authentication failures; rhost=a.example => sshd 2xPam !src_ip
error: PAM: Authentication failure for illegal user a from 192.0.2.1 => sshd 192.0.2.1 1xPassword a
Failed keyboard-interactive/pam for invalid user a from 192.0.2.1 port 5 ssh2 => sshd
Failed publickey for git from 192.0.2.1 port 5 ssh2 => sshd
Disconnecting invalid user a 192.0.2.1 port 5: Too many authentication failures [preauth] => sshd
Disconnected from authenticating user root 192.0.2.1 port 5 [preauth] => sshd 192.0.2.1 1xConnection root
User root from 192.0.2.1 not allowed because not listed in AllowUsers => sshd 192.0.2.1 1xConnection root";
const PROXIES: &str = r#"
10.0.0.1 - - [02/Mar/2026:10:00:00 +0000] "GET /" 200 5 "-" "-" xff="192.0.2.9, 192.0.2.1, 10.0.0.2" => access 192.0.2.1
10.0.0.1 - - [02/Mar/2026:10:00:00 +0000] "GET /" 200 5 "-" "192.0.2.9" "-" => access 10.0.0.1
192.0.2.1 - - [02/Mar/2026:10:00:00 +0000] "GET /" 200 5 "-" "-" "192.0.2.9" => access 192.0.2.1
192.0.2.9, 192.0.2.1 - - [02/Mar/2026:10:00:00 +0000] "GET /" 200 5 => access 192.0.2.1"#;
const SERVERS: &str = r#"
192.0.2.9:80 192.0.2.1 - - [02/Mar/2026:10:00:00 +0000] "GET /a \"b\x22?c HTTP/1.1" 404 5 => access 192.0.2.1 /a "b"
192.0.2.1 - - [02/Mar/2026:10:00:00 +0000] "GET / HTTP/1.1" 401 5 => access 192.0.2.1
Mar  2 10:00:00 web nginx: 192.0.2.1 - a b [02/Mar/2026:10:00:00 +0000] "GET / HTTP/1.1" 401 5 => access 192.0.2.1 1xPassword a b
192.0.2.1 - - [02/Mar/2026:10:00:00 +0000] "\x16\x03\xff" 400 0 => access 192.0.2.1
2026/03/02 10:00:00 [error] 7#7: *1 user "a": password mismatch, client: 192.0.2.1, server: _ => error 192.0.2.1 1xPam a
[Mon Mar 02 10:00:00.5 2026] [auth_basic:error] [pid 7] [client 2001:db8::1:5012] AH01618: user a not found: / => error 2001:db8::1 1xPam a
postfix/smtpd[4]: warning: unknown[192.0.2.1]: SASL LOGIN authentication failed: x => syslog 192.0.2.1 1xPassword
imap-login: Disconnected (auth failed, 3 attempts in 9 secs): user=<a>, method=PLAIN, rip=192.0.2.1, lip=192.0.2.9 => text 192.0.2.1 3xPassword a
[UFW BLOCK] IN=eth0 OUT= SRC=192.0.2.1 PROTO=TCP DPT=23 SYN URGP=0 => firewall 192.0.2.1 :23
[UFW BLOCK] IN=eth0 OUT= SRC=192.0.2.1 PROTO=TCP DPT=50123 ACK URGP=0 => firewall 192.0.2.1"#;
const EVENTS: &str = r#"
{"src_ip":"-","dst_port":"22","bytes":5,"status_code":404,"level":30} => json :22 bytes=5 !src_ip
{"src_ip":"192.0.2.1","message":"Failed password for a from 192.0.2.9"} => sshd 192.0.2.1 1xPassword a
{"src_ip":"192.0.2.1","event":"LOGIN_FAILED","at":"soon"} => json 192.0.2.1 1xPassword !at
{"src_ip":"192.0.2.1","failed_logins":12} => json 192.0.2.1 12xPassword
{"source":{"ip":"192.0.2.1"},"user.name":"a","event":{"category":["authentication"],"outcome":"success"}} => json 192.0.2.1 in a
{"request":{"remote_ip":"192.0.2.1","method":"POST","uri":"/login"},"status":401,"size":9,"duration":1} => json 192.0.2.1 1xPassword
{"ClientHost":"192.0.2.1","RequestPath":"/a?b","DownstreamStatus":404,"RequestCount":7} => json 192.0.2.1 /a
{"id.orig_h":"192.0.2.1","id.orig_p":5,"id.resp_p":22,"auth_success":false} => json 192.0.2.1 :22 1xPassword
{"log":"{\"remote_addr\":\"192.0.2.1\",\"request\":\"GET /a HTTP/2.0\",\"status\":\"404\"}\n"} => json 192.0.2.1 /a
{"MESSAGE":[27,91,109,97],"SYSLOG_IDENTIFIER":"sshd"} => sshd"#;

fn time(text: &str) -> Time {
    Time(text.parse::<jiff::Timestamp>().unwrap().as_millisecond().try_into().unwrap())
}

fn reader(kind: Kind) -> LineReader {
    LineReader::new(kind, TimeZone::UTC, time(NOW))
}

fn read(line: &str) -> Observation {
    reader(Kind::Threat).read(line).unwrap()
}

fn summary(observation: Observation) -> String {
    let event = observation.event;
    let mut words = vec![observation.format.name().to_owned()];
    words.extend(event.address.map(|address| address.to_string()));
    words.extend(event.port.map(|port| format!(":{port}")));
    words.extend(event.login.map(|login| match login {
        Login::Failed { times, stage } => format!("{times}x{stage:?}"),
        Login::Succeeded => "in".to_owned(),
        Login::Served => "served".to_owned(),
    }));
    words.extend(event.user);
    words.extend(event.missing_path);
    words.extend(observation.numbers.iter().map(|(name, value)| format!("{name}={value}")));
    words.extend(observation.ignored.iter().map(|note| format!("!{}", note.field)));
    words.join(" ")
}

fn check(table: &str) {
    for row in table.trim().lines() {
        let (line, expected) = row.split_once(" => ").unwrap();
        assert_eq!(summary(read(line)), expected, "{line}");
    }
}

#[test]
fn the_words_of_a_client_cannot_forge_an_address() {
    check(FORGED);
}

#[test]
fn each_header_gives_way_to_its_message() {
    check(HEADERS);
    check(
        "\u{feff}\0\x1b[1;31mInvalid user a from 192.0.2.1\x1b[0m\r => sshd 192.0.2.1 1xConnection a",
    );
}

#[test]
fn an_attempt_counts_once_in_each_stage() {
    check(STAGES);
}

#[test]
fn a_repeated_message_counts_each_time() {
    check(
        "sshd[4]: message repeated 5 times: [ Failed password for a from 192.0.2.1] => sshd 192.0.2.1 5xPassword a",
    );
}

#[test]
fn only_a_private_peer_names_the_client() {
    check(PROXIES);
}

#[test]
fn servers_and_firewalls_give_their_clients() {
    check(SERVERS);
}

#[test]
fn json_events_are_read_by_their_usual_names() {
    check(EVENTS);
}

#[test]
fn a_time_without_a_year_is_at_most_a_day_ahead() {
    assert_eq!(read("Dec 31 23:59:00 a b: c").at, time("2026-12-31T23:59:00Z"));
    assert_eq!(read("Feb 29 10:00:00 a b: c").at, time("2024-02-29T10:00:00Z"));
    assert_eq!(read("Jan  2 10:00:00 a b: c").at, time("2026-01-02T10:00:00Z"));
    let ahead = read("Jan  1 02:10:00 a b: c");
    assert_eq!(ahead.at, time("2027-01-01T02:10:00Z"));
    assert!(ahead.ignored[0].reason.contains("time_zone"));
    assert_eq!(read("2027-01-01T02:10:00Z a b: c").at, time(NOW));
}

#[test]
fn a_line_without_a_time_takes_the_one_before() {
    let zone = TimeZone::get("Europe/Berlin").unwrap();
    let mut reader = LineReader::new(Kind::Threat, zone, time(NOW));
    assert!(!reader.read("a").unwrap().has_time);
    reader.continue_from(Time(5));
    assert_eq!(reader.read("a").unwrap().at, Time(5));
    reader.read("Jul  1 12:00:00 a b: c").unwrap();
    assert_eq!(reader.read("a").unwrap().at, time("2026-07-01T10:00:00Z"));
}

#[test]
fn each_form_of_a_time_gives_the_same_moment() {
    let forms = json!([
        1.7e9,
        1.7e12,
        "1700000000000000",
        1.7e18,
        "2023-11-14 22:13:20",
        "14/Nov/2023:21:13:20 -0100"
    ]);
    for form in forms.as_array().unwrap() {
        for kind in [Kind::Threat, Kind::Anomaly] {
            let line = json!({"ts": form, "x": 1}).to_string();
            assert_eq!(reader(kind).read(&line).unwrap().at, Time(1_700_000_000_000), "{form}");
        }
    }
}

#[test]
fn an_anomaly_needs_one_usable_number() {
    let line = r#"{"a":"31.5","b":null,"c":"NaN","dst_port":22,"time":3}"#;
    assert_eq!(
        summary(reader(Kind::Anomaly).read(line).unwrap()),
        "json a=31.5 time=3 !b !c !dst_port"
    );
    assert!(reader(Kind::Anomaly).read("31.5").is_err());
    let odd = Observation::read(Kind::Anomaly, [("a/b".to_owned(), json!("x"))], Time(0));
    assert_eq!(odd.unwrap_err()[0].pointer, "/data/a~1b");
}

#[test]
fn the_name_of_a_text_decides_its_place() {
    for (name, place) in [
        ("payload", Place::Payload),
        ("comment", Place::Value),
        ("params.command", Place::Value),
        ("_CMDLINE", Place::Message),
        ("log.file.path", Place::Message),
        ("query", Place::Message),
        ("userAgent", Place::Header),
        ("url", Place::Target),
    ] {
        let event = read(&json!({name: "SELECT 1"}).to_string()).event;
        assert_eq!(event.texts, [(place, "SELECT 1".to_owned())], "{name}");
    }
}

#[test]
fn long_texts_and_many_notes_are_cut() {
    let long = read(&json!({"a": "€".repeat(30_000), "b": "c"}).to_string());
    assert_eq!(Vec::from_iter(long.event.texts.iter().map(|(_, text)| text.len())), [65_535, 1]);
    assert_eq!(summary(long), "json !a");
    let fields = (0..30).map(|index| (format!("{index:<70}"), json!(1)));
    let ignored = Observation::read(Kind::Threat, fields, Time(0)).unwrap().ignored;
    assert_eq!((ignored.len(), ignored[0].field.len()), (20, 64));
}

#[test]
fn a_line_that_is_damaged_anywhere_is_read() {
    for row in [FORGED, HEADERS, STAGES, PROXIES, SERVERS, EVENTS].concat().lines() {
        let line = row.split(" => ").next().unwrap();
        for (index, _) in line.char_indices() {
            let (start, end) = line.split_at(index);
            for damaged in [start, end, &format!("{start}€{end}")] {
                assert_eq!(read(damaged).kind, Kind::Threat);
            }
        }
    }
}

#[test]
fn an_excerpt_masks_secrets_and_keeps_the_rest() {
    for line in [
        "GET /?user[password]=HIDE&api_key=HIDE&q=kept",
        r#"{"accessToken":"a\" HIDE","Cookie":["a=HIDE"],"q":"kept"}"#,
        r#"{"log":"{\"password\":\"a\\\" HIDE\",\"q\":\"kept\"}"}"#,
        r"{\x22password\x22:\x22a HIDE\x22} kept",
        "kept Authorization: Basic HIDE",
        "kept Cookie: a=HIDE; b=HIDE",
        "secret='a HIDE' https://a:HIDE@kept.example/",
        "pam_unix(sshd:auth): kept",
        "Failed password for kept",
    ] {
        let masked = excerpt(line);
        assert!(masked.contains("kept") && !masked.contains("HIDE"), "{masked}");
    }
    assert_eq!(excerpt("a\x1b\nb"), "a  b");
    for unit in ["\"", "€", "pw=HIDE "] {
        let cut = excerpt(&unit.repeat(600));
        assert!(cut.ends_with('…') && !cut.contains('H') && json!(cut).to_string().len() <= 500);
    }
}
