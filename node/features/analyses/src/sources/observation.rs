//! Reads measurements, JSON events and lines of logs. An odd field costs only that field.

mod access;
mod addresses;
mod draft;
mod error_logs;
mod events;
mod evidence;
mod lines;
mod logins;
mod measurements;
mod names;
mod sshd;
mod syslog;
#[cfg(test)]
mod tests;
mod times;

use api::analyses::IgnoredField;
use jiff::tz::TimeZone;
use protocol::Time;
use serde::Deserialize;
use serde_json::{Map, Value};

use self::draft::Draft;
pub(crate) use self::evidence::excerpt;
use self::times::Clock;
use super::event::Event;

const NO_NUMBER: &str = "must have a number at its top level";

/// The type of an analysis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Threat,
    Anomaly,
}

impl Kind {
    /// Every type with its name in the API, in order.
    pub const NAMES: [(&str, Self); 2] = [("threat", Self::Threat), ("anomaly", Self::Anomaly)];

    /// The name in the API, and the verdict of a finding.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].0
    }
}

/// A mistake in `data`.
#[derive(Debug, thiserror::Error)]
#[error("{pointer}: {detail}")]
pub struct BadField {
    pub pointer: String,
    pub detail: &'static str,
}

/// The innermost format that was recognised in a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Json,
    Syslog,
    Sshd,
    Firewall,
    Access,
    Error,
    Text,
}

impl Format {
    /// The name in the API.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Syslog => "syslog",
            Self::Sshd => "sshd",
            Self::Firewall => "firewall",
            Self::Access => "access",
            Self::Error => "error",
            Self::Text => "text",
        }
    }
}

/// One measurement or event.
#[derive(Clone, Debug)]
pub struct Observation {
    pub kind: Kind,
    pub at: Time,
    /// The data gave the time, or an earlier line did.
    pub(crate) has_time: bool,
    pub(crate) numbers: Vec<(String, f64)>,
    pub(crate) event: Event,
    pub(crate) ignored: Vec<IgnoredField>,
    pub(crate) format: Format,
}

impl Observation {
    /// Reads the fields of `data`. Only an anomaly without a usable number is an error, which has every mistake, and
    /// at least one.
    pub fn read(
        kind: Kind,
        data: impl IntoIterator<Item = (String, Value)>,
        now: Time,
    ) -> Result<Self, Vec<BadField>> {
        Self::of_fields(kind, &data.into_iter().collect(), &Clock::new(TimeZone::UTC, now))
    }

    fn of_fields(
        kind: Kind,
        fields: &Map<String, Value>,
        clock: &Clock,
    ) -> Result<Self, Vec<BadField>> {
        let mut draft = Draft::new(kind, Format::Json, clock);
        match kind {
            Kind::Threat => events::read(&mut draft, fields),
            Kind::Anomaly => measurements::read(&mut draft, fields)?,
        }
        Ok(draft.finish(serde_json::to_string(fields).unwrap_or_default()))
    }
}

/// Reads the lines of one log, in their order.
#[derive(Debug)]
pub struct LineReader {
    kind: Kind,
    clock: Clock,
}

impl LineReader {
    /// Times without an offset are in `zone`.
    #[must_use]
    pub fn new(kind: Kind, zone: TimeZone, now: Time) -> Self {
        Self { kind, clock: Clock::new(zone, now) }
    }

    /// Reads a line of text, or one that is a JSON object. Only lines for anomalies can fail.
    pub fn read(&mut self, line: &str) -> Result<Observation, &'static str> {
        let line = lines::clean(line);
        if let Some(fields) = lines::object(&line) {
            return self.read_object(&fields);
        }
        if self.kind == Kind::Anomaly {
            return Err("must be a JSON object");
        }
        let mut draft = Draft::new(self.kind, Format::Text, &self.clock);
        let judged = draft.limit("line", &line);
        lines::read(&mut draft, judged, "");
        let mut observation = draft.finish(line.into_owned());
        if observation.has_time {
            self.clock.previous = Some(observation.at);
        } else if let Some(previous) = self.clock.previous {
            observation.at = previous;
            observation.has_time = true;
        }
        Ok(observation)
    }

    /// Reads an event or a measurement. Without a time of its own it has the present one.
    pub fn read_object(
        &mut self,
        fields: &Map<String, Value>,
    ) -> Result<Observation, &'static str> {
        let observation =
            Observation::of_fields(self.kind, fields, &self.clock).map_err(|_| NO_NUMBER)?;
        if observation.has_time {
            self.clock.previous = Some(observation.at);
        }
        Ok(observation)
    }

    /// Sets the time of the line before the next one.
    pub(crate) fn continue_from(&mut self, at: Time) {
        self.clock.previous = Some(at);
    }
}
