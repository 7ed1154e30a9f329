//! Changes one source and its incidents in memory, and makes one transaction of the changes. Requests, jobs and timers
//! all work through it. Invariant: the transaction holds only if no record that was read has changed, so baselines,
//! windows, incidents and events take each observation together and once.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Slot;

use api::incidents::{IncidentStatus, IncidentSummary};
use protocol::Time;
use protocol::outbox::Event;
use protocol::records::{Collection as _, RecordKey, Transaction, Write};
use protocol::webhooks::{
    INCIDENT_ACKNOWLEDGED, INCIDENT_CLOSED, INCIDENT_EXPECTED, INCIDENT_OPENED,
};

use crate::incidents::StoredIncident;
use crate::monitor::{Entry, Monitor, Tag};
use crate::sources::{Judgement, Observation, Source, TooManySeries, Windows};

mod filing;
mod records;
#[cfg(test)]
mod tests;
mod timers;

use records::Stored;
pub(crate) use records::{Records, TRANSACTION_BYTES_MAX, TenantRecords, bytes_of};
pub(crate) use timers::TIMERS;

/// Most expected incidents of one source.
pub(crate) const EXPECTED_MAX: usize = 100;
/// Incidents that one observation or one step of the timer closes for their age, so that they fit a log entry.
const CLOSED_MAX: usize = 8;

/// Why an incident cannot get a status.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadStatus {
    #[error("a closed incident can only be marked as expected")]
    Closed,
    #[error("an expected incident can only be closed")]
    Expected,
    #[error("a source has at most {EXPECTED_MAX} expected incidents")]
    TooManyExpected,
}

#[derive(Debug)]
pub(crate) struct Tracker<R> {
    records: R,
    now: Time,
    /// The log from which the observations come.
    pub(crate) log: Option<Tag>,
    pub(crate) source: Stored<Source>,
    pub(crate) monitor: Stored<Monitor>,
    windows: Stored<Windows>,
    /// Those that were read or opened.
    incidents: BTreeMap<RecordKey, Stored<StoredIncident>>,
    /// Each with its type.
    pub(crate) events: Vec<(&'static str, IncidentSummary)>,
}

impl<R: Records> Tracker<R> {
    /// For a source without records.
    pub(crate) fn new(records: R, name: &RecordKey, now: Time) -> Self {
        Self {
            records,
            now,
            log: None,
            source: Stored::new(Source::new(name.clone())),
            monitor: Stored::new(Monitor::new(name.clone())),
            windows: Stored::new(Windows::new(name.clone())),
            incidents: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    pub(crate) async fn read(records: R, name: &RecordKey, now: Time) -> Result<Self, R::Error> {
        let (source, monitor, windows) = futures::try_join!(
            Stored::read(&records, name),
            Stored::read(&records, name),
            Stored::read(&records, name)
        )?;
        let new = Self::new(records, name, now);
        Ok(Self {
            source: source.unwrap_or(new.source),
            monitor: monitor.unwrap_or(new.monitor),
            windows: windows.unwrap_or(new.windows),
            ..new
        })
    }

    /// Judges an observation and learns from it. [`Self::file`] must follow, in the same order.
    pub(crate) fn judge(&mut self, observation: &Observation) -> Result<Judgement, TooManySeries> {
        self.windows.touch(observation.at, self.now);
        self.source.observe(observation, &mut self.windows)
    }

    /// An incident of the source, unless it was deleted since the monitor was read.
    pub(crate) async fn incident(
        &mut self,
        id: &RecordKey,
    ) -> Result<Option<&mut Stored<StoredIncident>>, R::Error> {
        Ok(match self.incidents.entry(id.clone()) {
            Slot::Occupied(known) => Some(known.into_mut()),
            Slot::Vacant(slot) => {
                Stored::read(&self.records, id).await?.map(|read| slot.insert(read))
            }
        })
    }

    /// Checks a change of status that a person asks for.
    pub(crate) fn check_status(
        &self,
        from: IncidentStatus,
        to: IncidentStatus,
    ) -> Result<(), BadStatus> {
        use IncidentStatus::{Acknowledged, Closed, Expected, Open};
        let expected = self.monitor.entries.iter().filter(|entry| entry.is_expected).count();
        match (from, to) {
            (Closed, Open | Acknowledged) => Err(BadStatus::Closed),
            (Expected, Open | Acknowledged) => Err(BadStatus::Expected),
            (Open | Acknowledged | Closed, Expected) if expected >= EXPECTED_MAX => {
                Err(BadStatus::TooManyExpected)
            }
            _ => Ok(()),
        }
    }

    /// Sets a status, and tells of it if it is new.
    pub(crate) async fn set_status(
        &mut self,
        id: &RecordKey,
        status: IncidentStatus,
    ) -> Result<(), R::Error> {
        let now = self.now;
        if status == IncidentStatus::Closed {
            self.monitor.remove(id);
        }
        let Some(incident) = self.incident(id).await?.filter(|it| it.status != status) else {
            return Ok(());
        };
        incident.status = status;
        incident.changed_at = now;
        let summary = incident.summary();
        let event = match status {
            IncidentStatus::Open => INCIDENT_OPENED,
            IncidentStatus::Acknowledged => INCIDENT_ACKNOWLEDGED,
            IncidentStatus::Closed => INCIDENT_CLOSED,
            IncidentStatus::Expected => {
                let entry = Entry::of(incident, None, now);
                self.monitor.put(entry);
                INCIDENT_EXPECTED
            }
        };
        self.events.push((event, summary));
        Ok(())
    }

    /// Deletes all that the source has learned.
    pub(crate) fn forget(&mut self) {
        self.source.delete();
        self.windows.delete();
        self.monitor.forget();
    }

    /// The incidents that were opened or changed, oldest first.
    pub(crate) fn changed_incidents(&self) -> Vec<IncidentSummary> {
        self.incidents.values().filter(|it| it.is_touched()).map(|it| it.summary()).collect()
    }

    /// Adds the changes to a transaction. The incidents are its first writes, and the source comes next.
    pub(crate) fn write(mut self, transaction: &mut Transaction) -> Result<(), R::Error> {
        if !self.source.exists() && self.monitor.entries.is_empty() {
            self.monitor.delete();
        }
        let mut write = || {
            self.incidents.values().try_for_each(|incident| incident.write(transaction))?;
            self.source.write(transaction)?;
            self.monitor.write(transaction)?;
            self.windows.write(transaction)?;
            for (kind, summary) in &self.events {
                transaction.writes.push(Write::Publish(Event::new(kind, summary)?));
            }
            Ok(())
        };
        write().map_err(R::unreadable)
    }

    /// Closes the first incidents that are over.
    async fn close_where(&mut self, is_over: impl Fn(&Entry) -> bool) -> Result<(), R::Error> {
        let over = self
            .monitor
            .entries
            .iter()
            .filter(|entry| is_over(entry))
            .take(CLOSED_MAX)
            .map(|entry| entry.id.clone())
            .collect::<Vec<_>>();
        for id in over {
            self.set_status(&id, IncidentStatus::Closed).await?;
        }
        Ok(())
    }

    fn name(&self) -> RecordKey {
        self.source.key()
    }
}
