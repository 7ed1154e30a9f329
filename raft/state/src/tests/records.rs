//! Transactions, timers, and deletions that take several entries.

use protocol::id::MessageId;
use protocol::outbox::{self, Event, Message};
use protocol::records::timers::{Timer, TimerId};
use protocol::records::{
    Admission, Check, Collection, IndexEntry, Query, RecordId, RecordKey, Transaction, Write,
};
use protocol::webhooks::Webhook;
use serde::{Deserialize, Serialize};

use super::*;

/// The record type of a collection for the tests, with an index and an expiry.
#[derive(Serialize, Deserialize)]
struct Note {
    key: RecordKey,
    colour: RecordKey,
    until: Option<Time>,
}

impl Collection for Note {
    const NAME: &'static str = "notes";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 3;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry { index: RecordKey::constant("colour"), value: self.colour.clone() }]
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![blob()]
    }

    fn timer(&self) -> Option<Timer> {
        self.until.map(|until| RecordId::of::<Self>(self.key()).expiry(until))
    }
}

fn id(key: &'static str) -> RecordId {
    RecordId::of::<Note>(RecordKey::constant(key))
}

fn put(key: &'static str, colour: &'static str, lasts_ms: Option<u64>) -> Write {
    let [key, colour] = [key, colour].map(RecordKey::constant);
    Write::put(&Note { key, colour, until: lasts_ms.map(|ms| Time(START + ms)) }).unwrap()
}

fn send(id: u128, url: &str) -> Write {
    let event = Event::Other { kind: "note.changed".to_owned(), data: "{}".to_owned() };
    Write::Send(Message { id: MessageId(id), url: url.to_owned(), event })
}

impl Script {
    fn upgraded(create: Command) -> Self {
        let mut script = Self::new();
        script.ask(create);
        script.ask(Command::Upgrade);
        script
    }

    fn transact(
        &mut self,
        checks: &[(RecordId, Check)],
        admission: Admission,
        writes: &[Write],
    ) -> String {
        let transaction =
            Transaction { checks: checks.to_vec(), admission, writes: writes.to_vec() };
        self.ask(Command::Transact(ACME, Box::new(transaction)))
    }

    fn write(&mut self, writes: &[Write]) -> String {
        self.transact(&[], Admission::Free, writes)
    }

    /// Keys and versions of the notes.
    fn notes(&self, colour: Option<&'static str>) -> String {
        let index = colour.map(|colour| IndexEntry {
            index: RecordKey::constant("colour"),
            value: RecordKey::constant(colour),
        });
        let collection = Some(RecordKey::constant(Note::NAME));
        let query = Query { collection, index, after: None, limit: 9, ascending: true };
        let notes = self.machine.records.page(ACME, &query, 9).records;
        notes.iter().map(|(id, note)| format!("{}{}", id.key, note.version)).collect()
    }

    /// Fires timers until none is due, as the owner does, and counts them.
    fn fire(&mut self) -> usize {
        let mut fired = 0;
        loop {
            let Some((tenant, id)) = self.machine.timers.due(Time(self.at)).next() else {
                return fired;
            };
            self.ask(Command::firing(tenant, id));
            fired += 1;
            assert!(fired < 100, "the timers do not end");
        }
    }

    fn finish_jobs(&mut self, ids: std::ops::Range<u128>) {
        for job in ids {
            let (id, tasks) = (JobId(job), vec![TaskSpec { input: blob(), documents: 1 }]);
            let (priority, billing) = Default::default();
            self.ask(Command::Job(ACME, jobs::Command::Submit { id, priority, tasks, billing }));
            self.ask(lease(job, 0, 1));
            assert_eq!(self.ask(complete(job, 0, 1, 1, 0)), "completed 1/0/1");
        }
    }
}

#[test]
fn a_transaction_changes_records_and_indexes_together_or_not_at_all() {
    let overrides = Overrides { per_month: Override::Limit(5), ..Overrides::default() };
    let mut script = Script::upgraded(create_with(BuiltInPlan::Enterprise, overrides));
    script.write(&[put("b", "red", None), put("aa", "red", None)]);
    let writes = [put("b", "blue", None), Write::Delete(id("aa"))];
    let job = |documents| {
        let Command::Job(_, command) = submit(1, &[documents]) else { unreachable!() };
        Admission::Job(command)
    };
    let over = "per_month: 0 of 5 are used, 6 more do not fit";
    for (check, admission, refusal) in [
        ((id("c"), Check::Exists), job(1), "not found"),
        ((id("b"), Check::Absent), job(1), "already exists"),
        ((id("b"), Check::Version(2)), job(1), "version is 1, not 2"),
        ((id("b"), Check::Exists), job(6), over),
        ((id("b"), Check::Exists), Admission::Request { billing: PAYER, units: 6 }, over),
    ] {
        assert_eq!(script.transact(&[check], admission, &writes), refusal);
        assert_eq!(script.notes(Some("red")), "aa2b1");
        assert_eq!(script.machine.jobs.open().count(), 0);
    }
    assert_eq!(script.transact(&[(id("b"), Check::Version(1))], job(5), &writes), "job of 1 tasks");
    assert_eq!(
        [None, Some("red"), Some("blue")].map(|colour| script.notes(colour)),
        ["b3", "", "b3"]
    );
    let three = ["aa", "c", "d"].map(|key| put(key, "red", None));
    assert_eq!(script.write(&three), "records: 4 is more than 3");
    script.write(&three[..2]);
    assert_eq!(script.notes(None), "aa4b3c5", "a version is never given twice");
    assert_eq!(script.machine.blobs(BlobCursor::default()).0, [(ACME, blob()); 4]);
}

#[test]
fn a_timer_fires_once_when_it_is_due_and_not_after_it_was_replaced() {
    let mut script = Script::upgraded(create(BuiltInPlan::Trial));
    script.write(&["a", "b", "c"].map(|key| put(key, "red", Some(10))));
    script.write(&[put("b", "red", None), put("c", "red", Some(11))]);
    let firing = Command::firing(ACME, TimerId::Record(id("a")));
    assert_eq!(script.ask(firing.clone()), "not found", "too early");
    script.later(10);
    assert_eq!((script.fire(), script.notes(None).as_str()), (1, "b4c5"));
    script.write(&[put("a", "red", None)]);
    assert_eq!(script.ask(firing), "not found", "from a second owner");
    script.later(14 * DAY);
    assert_eq!((script.fire(), script.notes(None).as_str()), (2, "a6b4"));
    script.ask(tenant(tenants::Command::Resume));
    assert_eq!(script.machine.timers.next_due(), None);
    let audit = script.machine.audit.after(ACME, 0, 9);
    assert_eq!(
        audit.iter().map(|linked| &linked.record.code).collect::<Vec<_>>(),
        ["trial_expired"]
    );
}

#[test]
fn finished_jobs_are_deleted_after_the_retention_and_open_ones_are_not() {
    let overrides = Overrides { retention_days: Override::Limit(2), ..Overrides::default() };
    let mut script = Script::upgraded(create_with(BuiltInPlan::Enterprise, overrides));
    script.ask(submit(1, &[1]));
    script.finish_jobs(2..600);
    script.later(DAY);
    script.finish_jobs(600..601);
    let jobs = |script: &Script| -> Vec<u128> {
        script
            .machine
            .jobs
            .of_tenant(ACME, None, Direction::Ascending)
            .map(|job| job.id.0)
            .collect()
    };
    assert_eq!((script.fire(), jobs(&script).len()), (1, 600));
    script.later(DAY);
    assert_eq!((script.fire(), jobs(&script)), (3, vec![1, 600]));
}

#[test]
fn a_deleted_tenant_leaves_no_row_in_any_table() {
    let mut script = Script::new();
    script.ask(Command::Upgrade);
    let empty = script.machine.totals();
    script.ask(create(BuiltInPlan::Trial));
    script.finish_jobs(1..600);
    script.ask(scan(1));
    script.later(DAY);
    script.ask(submit(600, &[1]));
    script.write(&[put("a", "red", Some(9 * DAY)), send(1, "a"), send(2, "a")]);
    script.ask(tenant(tenants::Command::Delete));
    assert_eq!(
        (script.machine.jobs.open().count(), script.machine.jobs.documents_waiting()),
        (0, 0)
    );
    assert_eq!((script.fire(), script.machine.totals()), (2, empty));
}

#[test]
fn an_expired_idempotency_key_is_free_while_older_ones_wait_for_their_removal() {
    let mut script = Script::upgraded(create(BuiltInPlan::Enterprise));
    let once = |script: &mut Script, number: usize| {
        let (key, epoch) = (Digest::of(number.to_string()), script.machine.epoch());
        script.later(1);
        let record = IdempotencyRecord { key, fingerprint: key, sealed: None };
        script.entry(epoch, Some(record), Command::Upgrade, 1)
    };
    (0..=3 * DELETIONS_MAX).for_each(|number| drop(once(&mut script, number)));
    script.later(RETENTION_MS);
    assert_eq!(once(&mut script, 3 * DELETIONS_MAX), "Done");
    assert_eq!(once(&mut script, 3 * DELETIONS_MAX), "again None: Done");
}

#[test]
fn each_destination_has_one_due_message_and_dead_letters_expire() {
    use outbox::Command::{Delivered, Failed, Retry};
    let mut script = Script::upgraded(create(BuiltInPlan::Enterprise));
    let empty = script.machine.totals();
    script.write(&[send(3, "a"), send(2, "a"), send(1, "a"), send(9, "b"), send(9, "b")]);
    let failed = |id, pause_ms| Failed { id: MessageId(id), error: String::new(), pause_ms };
    for (command, due) in [
        (Delivered(MessageId(2)), vec![3, 9]),
        (failed(3, Some(1)), vec![9]),
        (Delivered(MessageId(9)), vec![]),
        (Retry(MessageId(3)), vec![3]),
        (failed(3, None), vec![2]),
        (Retry(MessageId(3)), vec![2]),
        (Delivered(MessageId(2)), vec![1]),
        (Delivered(MessageId(2)), vec![1]),
        (Delivered(MessageId(1)), vec![3]),
        (failed(3, None), vec![]),
    ] {
        script.ask(Command::Outbox(ACME, command.clone()));
        let found = script.machine.outbox.due(ACME, Time(START)).map(|due| due.message.id.0);
        assert_eq!(found.collect::<Vec<_>>(), due, "after {command:?}");
    }
    script.later(outbox::DEAD_LETTER_MS);
    assert_eq!((script.fire(), script.machine.totals()), (1, empty));
}

#[test]
fn a_webhook_gets_its_events_in_order_and_its_history_expires() {
    let mut script = Script::upgraded(create(BuiltInPlan::Enterprise));
    let (id, events) = (outbox::WebhookId(7), vec![RecordKey::constant("chosen")]);
    let webhook = Webhook {
        id,
        url: String::new(),
        events,
        sealed_secret: String::new(),
        sealed_headers: Default::default(),
        paused: None,
        previous: None,
        owner: None,
    };
    script.write(&[Write::put(&webhook).unwrap()]);
    let empty = script.machine.totals();
    let events = [("chosen", 1), ("other", 2), ("chosen", 3)]
        .map(|(kind, data)| Event::new(kind, &data).unwrap());
    script.write(&events.clone().map(Write::Publish));
    for event in [&events[0], &events[2]] {
        let due = script.machine.outbox.due(ACME, Time(START)).next().unwrap().message.clone();
        assert_eq!((&due.event, due.webhook()), (event, Some(id)));
        script.ask(Command::Outbox(ACME, outbox::Command::Delivered(due.id)));
    }
    script.later(outbox::HISTORY_MS);
    assert_eq!((script.fire(), script.machine.totals()), (2, empty));
}
