//! Reads the `data` of an analysis, the same way for requests and for documents of jobs.

use std::net::IpAddr;

use protocol::Time;
use serde::Deserialize;
use serde_json::Value;

use super::threats::Event;

const NAME_BYTES_MAX: usize = 64;
/// The square of a number must fit the stored form of a variance.
const NUMBER_MAX: f64 = 1e18;
/// Bytes of all texts of an event together.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// Numbers of an event that name something and measure nothing.
const IDENTIFIERS: [&str; 6] = ["id", "pid", "protocol", "src_port", "status", "timestamp"];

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

/// One measurement or event.
#[derive(Clone, Debug)]
pub struct Observation {
    pub kind: Kind,
    pub at: Time,
    pub(super) numbers: Vec<(String, f64)>,
    pub(super) event: Event,
}

impl Observation {
    /// Reads the fields of `data`. The error has every mistake, and at least one.
    pub fn read(
        kind: Kind,
        data: impl IntoIterator<Item = (String, Value)>,
        now: Time,
    ) -> Result<Self, Vec<BadField>> {
        let mut observation = Self { kind, at: now, numbers: Vec::new(), event: Event::default() };
        let mut mistakes = Vec::new();
        for (name, value) in data {
            if let Err(detail) = observation.add(&name, &value) {
                let pointer = format!("/data/{}", name.replace('~', "~0").replace('/', "~1"));
                mistakes.push(BadField { pointer, detail });
            }
        }
        // A time in the future would count as days of history and end the learning of the source.
        observation.at = observation.at.min(now);
        if kind == Kind::Anomaly && observation.numbers.is_empty() && mistakes.is_empty() {
            mistakes.push(BadField {
                pointer: "/data".to_owned(),
                detail: "must have a number at its top level",
            });
        }
        if mistakes.is_empty() { Ok(observation) } else { Err(mistakes) }
    }

    fn add(&mut self, name: &str, value: &Value) -> Result<(), &'static str> {
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
            return Err("must have a name of 1 to 64 bytes without control characters");
        }
        let (text, event) = (value.as_str().unwrap_or_default(), &mut self.event);
        match name {
            _ if value.is_null() && (name == "at" || self.kind == Kind::Threat) => {}
            "at" => self.at = time(text).ok_or("must be a time like 2027-01-31T12:00:00Z")?,
            _ if self.kind == Kind::Anomaly => return self.add_number(name, value),
            "src_ip" => {
                let address: IpAddr = text.parse().map_err(|_| "must be an IP address")?;
                event.address = Some(address.to_canonical());
            }
            "dst_port" => {
                let port = value.as_u64().and_then(|port| port.try_into().ok());
                event.port = Some(port.ok_or("must be an integer, 0 to 65535")?);
            }
            "country" if (1..=NAME_BYTES_MAX).contains(&text.len()) => event.set_country(text),
            "country" => return Err("must be a text of 1 to 64 bytes"),
            "failed_logins" => {
                event.failed_logins = Some(value.as_u64().ok_or("must be an integer from 0")?)
            }
            _ if value.is_number() && (IDENTIFIERS.contains(&name) || name.ends_with("_id")) => {}
            _ if value.is_number() => return self.add_number(name, value),
            _ => return self.add_texts(value),
        }
        Ok(())
    }

    fn add_number(&mut self, name: &str, value: &Value) -> Result<(), &'static str> {
        let number = value.as_f64().filter(|number| number.abs() <= NUMBER_MAX);
        self.numbers.push((name.to_owned(), number.ok_or("must be a number, -1e18 to 1e18")?));
        Ok(())
    }

    fn add_texts(&mut self, value: &Value) -> Result<(), &'static str> {
        match value {
            Value::String(text) if self.event.text.len() + text.len() > TEXT_BYTES_MAX => {
                Err("makes the texts of the event longer than 64 KiB")
            }
            Value::String(text) => {
                self.event.add_text(text);
                Ok(())
            }
            Value::Array(items) => items.iter().try_for_each(|item| self.add_texts(item)),
            Value::Object(fields) => fields.values().try_for_each(|item| self.add_texts(item)),
            Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
        }
    }
}

fn time(text: &str) -> Option<Time> {
    text.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok().map(Time)
}
