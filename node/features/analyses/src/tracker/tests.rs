use futures::FutureExt as _;
use futures::future::BoxFuture;
use protocol::records::{RECORD_BYTES_MAX, Record, RecordId};
use serde_json::{Value, json};

use super::*;
use crate::monitor::{LOGS_MAX, Position};
use crate::sources::Kind;

const HOUR: u64 = 3_600;
const MONTH: u64 = 720 * HOUR;

/// The records of a tenant in memory.
#[derive(Default)]
struct Shard {
    records: BTreeMap<RecordId, Record>,
    now_s: u64,
    log: Option<Tag>,
    events: Vec<String>,
}

impl Records for &Shard {
    type Error = serde_json::Error;

    fn record(&self, id: RecordId) -> BoxFuture<'_, serde_json::Result<Option<Record>>> {
        Box::pin(async move { Ok(self.records.get(&id).cloned()) })
    }

    fn has_incidents(&self) -> bool {
        true
    }

    fn unreadable(error: serde_json::Error) -> serde_json::Error {
        error
    }
}

fn done<T>(future: impl Future<Output = serde_json::Result<T>>) -> T {
    future.now_or_never().unwrap().unwrap()
}

fn time(second: u64) -> Time {
    Time::of_day(20_000).plus_ms(second * 1000)
}

impl Shard {
    fn change(&mut self, change: impl FnOnce(&mut Tracker<&Self>)) {
        let now = time(self.now_s);
        let mut tracker = done(Tracker::read(&*self, &RecordKey::constant("web"), now));
        tracker.log = self.log;
        change(&mut tracker);
        let events = Vec::from_iter(
            tracker.events.iter().map(|(kind, it)| format!("{} {}", &kind[9..], it.subject)),
        );
        let mut transaction = Transaction::default();
        tracker.write(&mut transaction).unwrap();
        self.events.extend(events);
        for write in transaction.writes {
            if let Write::Put { id, content, .. } = write {
                assert!(content.body.len() <= RECORD_BYTES_MAX, "{id:?}");
                self.records
                    .insert(id, Record { version: 1, created_at: now, updated_at: now, content });
            } else if let Write::Delete(id) = write {
                self.records.remove(&id);
            }
        }
    }

    /// Sends data with its seconds in one request, no earlier than the last of them.
    fn send(&mut self, kind: Kind, all: impl IntoIterator<Item = (u64, Value)>) {
        let all = Vec::from_iter(all);
        self.now_s = self.now_s.max(all.last().unwrap().0);
        self.change(|tracker| {
            for (second, mut data) in all {
                data["at"] = time(second).to_string().into();
                let observation =
                    Observation::read(kind, data.as_object().unwrap().clone(), tracker.now)
                        .unwrap();
                let judgement = tracker.judge(&observation).unwrap();
                done(tracker.file(&observation, judgement));
            }
        });
    }

    /// Lets time pass, and runs the timer while it is due.
    fn wait(&mut self, seconds: u64) {
        self.now_s += seconds;
        while self
            .all::<Monitor>()
            .iter()
            .filter_map(Monitor::timer)
            .any(|timer| timer.due <= time(self.now_s))
        {
            self.change(|tracker| done(tracker.pass_time()));
        }
    }

    fn decide(&mut self, status: IncidentStatus) {
        let id = self.all::<StoredIncident>().remove(0).id;
        self.change(|tracker| done(tracker.set_status(&id, status)));
    }

    fn all<C: protocol::records::Collection>(&self) -> Vec<C> {
        self.records
            .iter()
            .filter(|(id, _)| id.collection.as_str() == C::NAME)
            .map(|(_, record)| record.value().unwrap())
            .collect()
    }

    fn take_events(&mut self) -> String {
        std::mem::take(&mut self.events).join(", ")
    }
}

fn guesses(second: u64, host: u64) -> (u64, Value) {
    (second, json!({"src_ip": format!("2001:db8::{host}"), "failed_logins": 10}))
}

fn login(second: u64, host: u64) -> (u64, Value) {
    (
        second,
        json!({"message": format!("Accepted password for root from 2001:db8::{host} port 22 ssh2")}),
    )
}

/// A value with noise for each minute.
fn cpu(minutes: std::ops::Range<u64>, level: f64) -> impl Iterator<Item = (u64, Value)> {
    minutes.map(move |minute| (minute * 60, json!({"cpu": level + (protocol::Digest::of(minute.to_string()).prefix() % 200) as f64 / 100.0})))
}

#[test]
fn a_graver_reason_opens_an_acknowledged_incident_and_a_quiet_hour_closes_it() {
    let mut shard = Shard::default();
    shard.send(Kind::Threat, [guesses(0, 1)]);
    shard.decide(IncidentStatus::Acknowledged);
    shard.send(Kind::Threat, (1..40).map(|second| guesses(second, 1)));
    assert_eq!(shard.take_events(), "opened 2001:db8::1, acknowledged 2001:db8::1");
    shard.send(
        Kind::Threat,
        [login(40, 1)].into_iter().chain((41..60).map(|second| guesses(second, 1))),
    );
    shard.wait(HOUR - 1);
    assert_eq!(shard.take_events(), "escalated 2001:db8::1");
    let incident = json!(shard.all::<StoredIncident>()[0]);
    assert_eq!(
        json!([incident["status"], incident["findings"], incident["score"]]),
        json!(["open", 60, 0.95])
    );
    assert!(incident["lines"][1]["text"].as_str().unwrap().contains("Accepted"));
    shard.wait(1);
    assert_eq!(shard.take_events(), "closed 2001:db8::1");
}

#[test]
fn only_its_own_log_shows_that_a_threat_is_over() {
    let mut shard = Shard { now_s: MONTH, log: Some(Tag::of("auth")), ..Shard::default() };
    shard.send(Kind::Threat, [guesses(0, 1)]);
    shard.log = Some(Tag::of("access"));
    shard.send(Kind::Threat, [login(9 * HOUR, 2)]);
    assert_eq!(shard.take_events(), "opened 2001:db8::1");
    shard.log = Some(Tag::of("auth"));
    shard.send(Kind::Threat, [login(HOUR + 1, 2)]);
    assert_eq!(shard.take_events(), "closed 2001:db8::1");
}

#[test]
fn an_expected_threat_is_quiet_a_month_later_but_a_new_reason_is_not() {
    let mut shard = Shard::default();
    shard.send(Kind::Threat, [guesses(0, 1)]);
    shard.wait(HOUR);
    shard.decide(IncidentStatus::Expected);
    shard.take_events();
    shard.wait(MONTH);
    shard.send(Kind::Threat, [guesses(2 * MONTH, 1), guesses(2 * MONTH, 2)]);
    assert_eq!(shard.take_events(), "opened 2001:db8::2");
    shard.send(Kind::Threat, [login(2 * MONTH, 1)]);
    assert_eq!(shard.take_events(), "opened 2001:db8::1");
}

#[test]
fn an_expected_spike_does_not_hide_a_larger_one() {
    let mut shard = Shard::default();
    shard.send(Kind::Anomaly, cpu(0..300, 20.0).chain(cpu(300..301, 50.0)));
    shard.decide(IncidentStatus::Expected);
    shard.send(Kind::Anomaly, cpu(301..900, 20.0).chain(cpu(900..901, 52.0)));
    assert_eq!(shard.take_events(), "opened cpu, expected cpu");
    shard.send(Kind::Anomaly, cpu(901..902, 95.0));
    assert_eq!(shard.take_events(), "opened cpu");
}

#[test]
fn a_lasting_shift_is_one_incident_however_the_requests_are_cut() {
    let all = Vec::from_iter(cpu(0..300, 20.0).chain(cpu(300..2000, 60.0)));
    let [whole, cut] = [2000, 7].map(|length| {
        let mut shard = Shard { now_s: MONTH, ..Shard::default() };
        all.chunks(length).for_each(|some| shard.send(Kind::Anomaly, some.to_vec()));
        assert_eq!(shard.take_events(), "opened cpu, closed cpu");
        let mut incident = json!(shard.all::<StoredIncident>()[0]);
        incident["id"].take();
        incident
    });
    assert_eq!(whole, cut);
    assert_eq!(
        json!([whole["points"][0]["at"], whole["first_at"]]),
        json!([time(280 * 60), time(300 * 60)])
    );
}

#[test]
fn a_source_that_falls_silent_is_one_incident() {
    let mut shard = Shard::default();
    cpu(0..200, 20.0).for_each(|point| shard.send(Kind::Anomaly, [point]));
    shard.wait(120);
    assert_eq!(shard.take_events(), "");
    shard.wait(HOUR);
    shard.wait(HOUR);
    assert_eq!(shard.take_events(), "opened web");
    shard.send(Kind::Anomaly, cpu(400..402, 20.0));
    assert_eq!(shard.take_events(), "closed web");
}

#[test]
fn old_measurements_show_their_hole_and_promise_no_more() {
    let mut shard = Shard { now_s: MONTH, ..Shard::default() };
    shard.send(Kind::Anomaly, cpu(0..200, 20.0).chain(cpu(400..410, 20.0)));
    shard.wait(MONTH);
    assert_eq!(shard.take_events(), "opened web, closed web");
}

#[test]
fn a_flood_shares_one_incident_hides_no_break_in_and_fits_the_records() {
    let mut shard = Shard { log: Some(Tag::of("auth")), ..Shard::default() };
    shard.send(Kind::Threat, (1..=EXPECTED_MAX as u64).map(|host| guesses(0, host)));
    let expected = shard.all::<StoredIncident>();
    shard.change(|tracker| {
        expected.iter().for_each(|it| done(tracker.set_status(&it.id, IncidentStatus::Expected)));
        assert_eq!(
            tracker.check_status(IncidentStatus::Open, IncidentStatus::Expected),
            Err(BadStatus::TooManyExpected)
        );
        for log in 0..2 * LOGS_MAX {
            tracker.monitor.advance(Position {
                log: Tag::of(&log.to_string()),
                lines: 1 << 40,
                at: Some(time(0)),
            });
        }
    });
    shard.take_events();
    shard.send(
        Kind::Threat,
        (1000..1300).map(|host| guesses(0, host)).chain((1250..1300).map(|host| login(1, host))),
    );
    assert_eq!(
        shard.events[149..152],
        ["opened 2001:db8::1149", "opened others", "opened 2001:db8::1250"]
    );
    let bytes = serde_json::to_vec(&shard.all::<Monitor>()[0]).unwrap().len();
    assert!(bytes < RECORD_BYTES_MAX - 5000, "no room for anomalies: {bytes}");
    shard.wait(HOUR);
    assert_eq!(shard.all::<Monitor>()[0].entries.len(), EXPECTED_MAX);
}

#[test]
fn a_deleted_source_leaves_only_closed_incidents() {
    let mut shard = Shard::default();
    shard.send(Kind::Threat, (1..=20).map(|host| guesses(0, host)));
    shard.change(|tracker| tracker.forget());
    shard.wait(0);
    let closed = shard
        .all::<StoredIncident>()
        .iter()
        .filter(|it| it.status == IncidentStatus::Closed)
        .count();
    assert_eq!((closed, shard.records.len()), (20, 20));
}

#[test]
fn an_old_log_leaves_the_present_incident_of_its_address_open() {
    let mut shard = Shard::default();
    shard.send(Kind::Threat, [guesses(MONTH, 1)]);
    shard.send(Kind::Threat, [guesses(0, 1), login(MONTH, 1)]);
    let all = shard.all::<StoredIncident>();
    assert_eq!(
        Vec::from_iter(all.iter().map(|it| (it.first_at, it.status, it.score))),
        [(time(MONTH), IncidentStatus::Open, 0.95), (time(0), IncidentStatus::Closed, 0.7)]
    );
}

#[test]
fn an_expected_spike_does_not_hide_a_lasting_shift() {
    let mut shard = Shard::default();
    shard.send(Kind::Anomaly, cpu(0..300, 20.0).chain(cpu(300..301, 50.0)));
    shard.decide(IncidentStatus::Expected);
    shard.send(Kind::Anomaly, cpu(301..900, 20.0).chain(cpu(900..950, 50.0)));
    assert_eq!(shard.take_events(), "opened cpu, expected cpu, opened cpu");
}

#[test]
fn a_shift_that_a_person_has_seen_is_quiet_until_it_doubles() {
    for (status, event) in
        [(IncidentStatus::Acknowledged, "escalated cpu"), (IncidentStatus::Expected, "opened cpu")]
    {
        let mut shard = Shard::default();
        shard.send(Kind::Anomaly, cpu(0..300, 20.0).chain(cpu(300..302, 40.0)));
        shard.decide(status);
        shard.take_events();
        shard.send(Kind::Anomaly, cpu(302..330, 40.0));
        assert_eq!(shard.take_events(), "");
        shard.send(Kind::Anomaly, cpu(330..340, 90.0));
        assert_eq!(shard.take_events(), event);
    }
}
