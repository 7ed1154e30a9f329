//! The record that follows a source over time: its incidents that are not closed, how much it has of each log, and when
//! it counts as silent. Invariant: each such incident has exactly one [`Entry`], written in the same transaction.

use api::analyses::SourceSettings;
use api::incidents::{IncidentStatus, IncidentType};
use protocol::records::timers::{Action, Queue, Timer};
use protocol::records::{Collection, RecordKey};
use protocol::{Digest, Time};
use serde::{Deserialize, Serialize};

use crate::incidents::StoredIncident;
use crate::sources::{Cadence, Source};

/// A threat is over after this time without a finding.
pub(crate) const QUIET_MS: u64 = 3_600_000;
/// An anomaly is closed if its number is not measured for so long.
const UNMEASURED_MS: u64 = 8 * 86_400_000;
/// Logs whose position a source remembers. It drops the one that has not grown for the longest time.
pub(crate) const LOGS_MAX: usize = 200;
/// Requests that follow each other so closely are one delivery.
const DELIVERY_MS: u64 = 10_000;
/// A log may have no line for a whole night.
const LOG_SILENCE_MS_MIN: u64 = 86_400_000;

/// The hash of the name of a subject or a log. It is short, so that a full monitor fits its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tag(u64);

impl Tag {
    pub(crate) fn of(name: &str) -> Self {
        Self(Digest::blake3(name).prefix() >> 16)
    }
}

/// An incident that is open, acknowledged or expected.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) id: RecordKey,
    pub(crate) kind: IncidentType,
    /// `None` once its source is deleted: it takes no finding, and is due.
    pub(crate) subject: Option<Tag>,
    /// The log of its last finding. Another log may be read at another time, so it cannot tell that this one is quiet.
    pub(crate) log: Option<Tag>,
    pub(crate) last_at: Time,
    /// When its latest data arrived.
    pub(crate) heard_at: Time,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_expected: bool,
}

impl Entry {
    pub(crate) fn of(incident: &StoredIncident, log: Option<Tag>, now: Time) -> Self {
        Self {
            id: incident.id.clone(),
            kind: incident.kind,
            subject: Some(Tag::of(&incident.subject)),
            log,
            last_at: incident.last_at,
            heard_at: now,
            is_expected: incident.status == IncidentStatus::Expected,
        }
    }

    pub(crate) fn is_open_threat(&self) -> bool {
        self.kind == IncidentType::Threat && !self.is_expected
    }

    /// When it closes unless data arrives.
    pub(crate) fn due(&self) -> Option<Time> {
        match self.kind {
            _ if self.is_expected => None,
            _ if self.subject.is_none() => Some(Time(0)),
            IncidentType::Threat => Some(self.heard_at.plus_ms(QUIET_MS)),
            IncidentType::Anomaly => Some(self.heard_at.plus_ms(UNMEASURED_MS)),
            IncidentType::Silence => None,
        }
    }
}

/// The part of a log that a source has got.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) log: Tag,
    pub(crate) lines: u64,
    /// The time of its last line that had one.
    pub(crate) at: Option<Time>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Monitor {
    name: RecordKey,
    pub(crate) entries: Vec<Entry>,
    positions: Vec<Position>,
    /// The pauses between the times of measurements.
    pub(crate) measurements: Cadence,
    /// The pauses between deliveries, which may each bring the data of a long time.
    deliveries: Cadence,
    longest_pause_ms: u64,
    pub(crate) heard_at: Option<Time>,
    /// When a silence is reported, unless data arrives.
    pub(crate) silent_at: Option<Time>,
    /// Whether a silence was reported, and no data has arrived since.
    pub(crate) is_silent: bool,
}

impl Collection for Monitor {
    const NAME: &'static str = "source_monitors";
    const IS_PERSONAL: bool = true;
    /// That of a deleted source stays while it has expected incidents.
    const RECORDS_MAX: u64 = 2 * Source::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }

    fn timer(&self) -> Option<Timer> {
        let due = self.entries.iter().filter_map(Entry::due).chain(self.silent_at).min()?;
        Some(Timer { due, action: Action::Wake(Queue::Sources) })
    }
}

impl Monitor {
    pub(crate) fn new(name: RecordKey) -> Self {
        Self { name, ..Self::default() }
    }

    /// The incidents about a subject.
    pub(crate) fn about(
        &self,
        kind: IncidentType,
        subject: &str,
    ) -> impl Iterator<Item = &Entry> + use<'_> {
        let subject = Some(Tag::of(subject));
        self.entries.iter().filter(move |entry| entry.kind == kind && entry.subject == subject)
    }

    /// The incident about a subject that is open or acknowledged.
    pub(crate) fn current(&self, kind: IncidentType, subject: &str) -> Option<RecordKey> {
        self.about(kind, subject).find(|entry| !entry.is_expected).map(|entry| entry.id.clone())
    }

    pub(crate) fn put(&mut self, entry: Entry) {
        match self.entries.iter_mut().find(|known| known.id == entry.id) {
            Some(known) => *known = entry,
            None => self.entries.push(entry),
        }
    }

    pub(crate) fn remove(&mut self, id: &RecordKey) {
        self.entries.retain(|entry| entry.id != *id);
    }

    pub(crate) fn position(&self, log: Tag) -> Position {
        self.positions.iter().find(|known| known.log == log).copied().unwrap_or(Position {
            log,
            lines: 0,
            at: None,
        })
    }

    pub(crate) fn advance(&mut self, position: Position) {
        self.positions.retain(|known| known.log != position.log);
        self.positions.truncate(LOGS_MAX - 1);
        self.positions.insert(0, position);
    }

    /// Notes that data has arrived.
    pub(crate) fn hear(&mut self, settings: SourceSettings, now: Time) {
        let before = self.heard_at.replace(now).unwrap_or(now);
        self.longest_pause_ms = self.longest_pause_ms.max(now.ms_since(before));
        if now.ms_since(self.deliveries.last()) >= DELIVERY_MS {
            self.deliveries.observe(now);
        }
        self.is_silent = false;
        self.await_data(settings, now);
    }

    /// Sets the time by which the next data must arrive.
    pub(crate) fn await_data(&mut self, settings: SourceSettings, now: Time) {
        let limit_ms =
            silence_ms(settings, self.learned_silence_ms(now)).filter(|_| !self.is_silent);
        self.silent_at = limit_ms.map(|limit_ms| now.plus_ms(limit_ms));
    }

    /// Whether measurements are missing before one of this time.
    pub(crate) fn has_hole(&self, settings: SourceSettings, at: Time) -> bool {
        let last = self.measurements.last();
        last > Time(0)
            && silence_ms(settings, self.measurements.limit_ms())
                .is_some_and(|limit_ms| at.ms_since(last) > limit_ms)
    }

    /// Keeps only the expectations. The timer closes the other incidents, which may not fit one log entry.
    pub(crate) fn forget(&mut self) {
        let mut entries = std::mem::take(&mut self.entries);
        entries
            .iter_mut()
            .filter(|entry| !entry.is_expected)
            .for_each(|entry| entry.subject = None);
        *self = Self { entries, ..Self::new(self.key()) };
    }

    fn learned_silence_ms(&self, now: Time) -> Option<u64> {
        let of_deliveries = self.deliveries.limit_ms();
        let limit_ms = self
            .measurements
            .limit_ms()
            .map(|limit_ms| limit_ms.max(of_deliveries.unwrap_or(2 * self.longest_pause_ms)));
        // Old measurements that are sent once promise no further ones.
        let limit_ms =
            limit_ms.filter(|&limit_ms| now.ms_since(self.measurements.last()) <= limit_ms);
        limit_ms.or_else(|| Some(of_deliveries?.max(LOG_SILENCE_MS_MIN)))
    }
}

fn silence_ms(settings: SourceSettings, learned_ms: Option<u64>) -> Option<u64> {
    settings.silence_after_s.map_or(learned_ms, |seconds| (seconds > 0).then_some(seconds * 1000))
}
