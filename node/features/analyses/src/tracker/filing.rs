//! Puts findings into incidents, and closes the incidents that the data shows to be over. Invariant: the outcome does not
//! depend on how the observations are divided into requests.

use api::analyses::{Assessment, Indicator};
use api::incidents::{IncidentStatus, IncidentType};
use protocol::Time;
use protocol::records::RecordKey;
use protocol::webhooks::{INCIDENT_ESCALATED, INCIDENT_OPENED};

use super::{Records, Stored, Tracker};
use crate::incidents::{Finding, StoredIncident};
use crate::monitor::{Entry, QUIET_MS};
use crate::sources::{BREAK_IN, FINDING, Judgement, Kind, Observation, Reading, is_counted};

/// Open threats of a source. Further addresses share the incident of [`OTHERS`].
const THREATS_MAX: usize = 150;
/// Room beyond that for logins after failures, which a flood must not hide.
const BREAK_INS_MAX: usize = 25;
const OTHERS: &str = "others";

/// An assessment that names its incidents.
#[derive(Debug)]
pub(crate) struct Filed {
    pub(crate) assessment: Assessment,
    /// Whether it is a finding that is neither expected nor a repetition.
    pub(crate) is_news: bool,
}

/// The incident that has taken a finding.
pub(super) struct Report {
    id: RecordKey,
    is_news: bool,
}

impl<R: Records> Tracker<R> {
    /// Applies a judged observation to the incidents.
    pub(crate) async fn file(
        &mut self,
        observation: &Observation,
        judgement: Judgement,
    ) -> Result<Filed, R::Error> {
        let Judgement { mut assessment, readings } = judgement;
        let at = observation.at;
        if !self.records.has_incidents() {
            return Ok(Filed { is_news: assessment.score >= FINDING, assessment });
        }
        self.hear(observation).await?;
        let mut reports = Vec::new();
        match observation.kind {
            Kind::Threat => {
                let log = self.log;
                if observation.has_time {
                    self.close_where(move |entry| {
                        entry.is_open_threat()
                            && entry.log == log
                            && at.ms_since(entry.last_at) > QUIET_MS
                    })
                    .await?;
                }
                if assessment.score >= FINDING {
                    reports.push(
                        self.report(Finding::of_threat(
                            &assessment,
                            at,
                            &observation.event.original,
                        ))
                        .await?,
                    );
                }
            }
            Kind::Anomaly => {
                for reading in readings {
                    let compared = assessment.indicators.iter().find(|it| it.name == reading.name);
                    reports.extend(self.measure(reading, compared, at).await?);
                }
            }
        }
        assessment.incidents = reports.iter().map(|report| report.id.to_string()).collect();
        Ok(Filed { assessment, is_news: reports.iter().any(|report| report.is_news) })
    }

    /// Ends a silence. A hole in the measurements is one too, unless the timer has reported it.
    async fn hear(&mut self, observation: &Observation) -> Result<(), R::Error> {
        let settings = self.source.settings;
        let is_measurement = observation.kind == Kind::Anomaly;
        if self.monitor.is_silent {
            self.end_silence(self.now).await?;
        } else if is_measurement && self.monitor.has_hole(settings, observation.at) {
            self.report(Finding::of_silence(&self.name(), self.monitor.measurements.last()))
                .await?;
            self.end_silence(observation.at).await?;
        }
        if is_measurement {
            self.monitor.measurements.observe(observation.at);
        }
        self.monitor.hear(settings, self.now);
        Ok(())
    }

    async fn end_silence(&mut self, at: Time) -> Result<(), R::Error> {
        let Some(id) = self.monitor.current(IncidentType::Silence, self.name().as_str()) else {
            return Ok(());
        };
        if let Some(incident) = self.incident(&id).await? {
            incident.last_at = at;
        }
        self.set_status(&id, IncidentStatus::Closed).await
    }

    /// A usual value continues the chart of an open incident, and closes it once the series is calm.
    async fn measure(
        &mut self,
        reading: Reading,
        compared: Option<&Indicator>,
        at: Time,
    ) -> Result<Option<Report>, R::Error> {
        let now = self.now;
        let mut report = None;
        if let Some(indicator) = compared.filter(|it| it.weight >= FINDING) {
            let before = self.windows.values(&reading.name).last().map(|&(at, _)| at);
            report = Some(self.report(Finding::of_anomaly(indicator, at, before)).await?);
        } else if let Some(id) = self.monitor.current(IncidentType::Anomaly, &reading.name)
            && let Some(incident) = self.incident(&id).await?
        {
            incident.add_point(at, reading.value, compared);
            let entry = Entry::of(incident, None, now);
            self.monitor.put(entry);
            if !reading.is_disturbed {
                self.set_status(&id, IncidentStatus::Closed).await?;
            }
        }
        self.windows.add_value(reading.name, at, reading.value);
        Ok(report)
    }

    /// Gives a finding to an incident that expects it, to the current one of its subject, or to a new one.
    pub(super) async fn report(&mut self, mut finding: Finding<'_>) -> Result<Report, R::Error> {
        if let Some(report) = self.add_to_expected(&finding).await? {
            return Ok(report);
        }
        if let Some(report) = self.add_to_current(&finding).await? {
            return Ok(report);
        }
        if !self.has_room(&finding) {
            finding.subject = OTHERS;
            if let Some(report) = self.add_to_expected(&finding).await? {
                return Ok(report);
            }
            if let Some(report) = self.add_to_current(&finding).await? {
                return Ok(report);
            }
        }
        Ok(self.open(&finding))
    }

    fn has_room(&self, finding: &Finding<'_>) -> bool {
        let most = THREATS_MAX + if finding.weight >= BREAK_IN { BREAK_INS_MAX } else { 0 };
        finding.kind != IncidentType::Threat
            || self.monitor.entries.iter().filter(|entry| entry.is_open_threat()).count() < most
    }

    async fn add_to_expected(&mut self, finding: &Finding<'_>) -> Result<Option<Report>, R::Error> {
        // A number that has left its expectation stays with the incident that says so.
        if finding.kind == IncidentType::Anomaly
            && self.monitor.current(finding.kind, finding.subject).is_some()
        {
            return Ok(None);
        }
        let expected = self
            .monitor
            .about(finding.kind, finding.subject)
            .filter(|entry| entry.is_expected)
            .map(|entry| entry.id.clone())
            .collect::<Vec<_>>();
        for id in expected {
            if let Some(incident) = self.incident(&id).await?
                && incident.covers(finding)
            {
                incident.add(finding);
                return Ok(Some(Report { id, is_news: false }));
            }
        }
        Ok(None)
    }

    async fn add_to_current(&mut self, finding: &Finding<'_>) -> Result<Option<Report>, R::Error> {
        let Self { log, now, .. } = *self;
        let Some(id) = self.current(finding).await? else { return Ok(None) };
        let Some(incident) = self.incident(&id).await? else { return Ok(None) };
        let is_threat = finding.kind == IncidentType::Threat;
        let is_known = incident.covers(finding);
        let is_repeated = if is_threat {
            is_known && finding.reasons.iter().copied().all(is_counted)
        } else {
            incident.is_ongoing()
        };
        let is_graver = incident.is_escalated_by(finding);
        if is_graver {
            incident.status = IncidentStatus::Open;
        }
        incident.add(finding);
        let entry = Entry::of(incident, log, now);
        if is_graver {
            let summary = incident.summary();
            self.events.push((INCIDENT_ESCALATED, summary));
        }
        self.monitor.put(entry);
        Ok(Some(Report { id, is_news: is_graver || !is_repeated }))
    }

    /// An address has several open incidents while logs of different times are sent.
    async fn current(&mut self, finding: &Finding<'_>) -> Result<Option<RecordKey>, R::Error> {
        if finding.kind != IncidentType::Threat {
            return Ok(self.monitor.current(finding.kind, finding.subject));
        }
        let open = self
            .monitor
            .about(finding.kind, finding.subject)
            .filter(|entry| !entry.is_expected)
            .map(|entry| entry.id.clone())
            .collect::<Vec<_>>();
        for id in open {
            let Some(incident) = self.incident(&id).await? else { continue };
            let apart_ms =
                finding.at.ms_since(incident.last_at).max(incident.first_at.ms_since(finding.at));
            if apart_ms <= QUIET_MS || finding.subject == OTHERS {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    fn open(&mut self, finding: &Finding<'_>) -> Report {
        let before = if finding.kind == IncidentType::Anomaly {
            self.windows.values(finding.subject)
        } else {
            &[]
        };
        let mut incident =
            Stored::new(StoredIncident::open(self.name(), finding, before, self.now));
        incident.rewrite();
        let id = incident.id.clone();
        self.monitor.put(Entry::of(&incident, self.log, self.now));
        self.events.push((INCIDENT_OPENED, incident.summary()));
        self.incidents.insert(id.clone(), incident);
        Report { id, is_news: true }
    }
}
