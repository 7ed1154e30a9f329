//! Stripe's meter events, and its reports of invalid ones.

use base::clock::median_wall_clock;
use protocol::Time;
use serde_json::Value;

use super::{Client, Failure, code_of};

/// Stripe refuses a meter event that is older than 35 days.
const EVENT_AGE_MS_MAX: u64 = 34 * 86_400_000;

/// The fields of a meter event.
#[derive(Debug)]
pub(crate) struct MeterEvent<'a> {
    pub(crate) identifier: &'a str,
    pub(crate) event_name: &'a str,
    pub(crate) customer: &'a str,
    pub(crate) value: u64,
    pub(crate) at: Time,
    pub(crate) priority: Option<&'a str>,
}

/// The details of a report of invalid meter events.
#[derive(Debug, Default)]
pub(crate) struct Errors {
    pub(crate) samples: Vec<Sample>,
    /// Whether each invalid event is among the samples.
    pub(crate) is_complete: bool,
}

/// An invalid meter event.
#[derive(Debug)]
pub(crate) struct Sample {
    /// Begins with the identifier of the event.
    pub(crate) identifier: String,
    pub(crate) code: String,
}

impl Client<'_> {
    /// Sends a meter event. Stripe keeps the failure of a key, so each round has its own, and the identifier makes sure
    /// that the event counts once.
    pub(crate) async fn meter(&self, event: MeterEvent<'_>) -> Result<(), Failure> {
        let oldest = median_wall_clock().0.saturating_sub(EVENT_AGE_MS_MAX);
        let form = [
            ("event_name", event.event_name),
            ("identifier", event.identifier),
            ("timestamp", &(event.at.0.max(oldest) / 1000).to_string()),
            ("payload[stripe_customer_id]", event.customer),
            ("payload[value]", &event.value.to_string()),
            ("payload[priority]", event.priority.unwrap_or_default()),
        ];
        // A report of errors names an event by this key.
        let key = format!("{}-{}", event.identifier, uuid::Uuid::now_v7());
        match self.post("/v1/billing/meter_events", &key, &form).await {
            Ok(stored) if stored["identifier"] == event.identifier => Ok(()),
            Ok(_) => Err(Failure::Unexpected),
            Err(Failure::Refused { is_duplicate: true, .. }) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    /// The notification of a report has no details. A restricted API key may lack the right to read them.
    pub(crate) async fn meter_errors(&self, report: &str) -> Result<Errors, Failure> {
        match self.get(&format!("/v2/core/events/{report}"), &[]).await {
            Err(Failure::Refused { .. }) => Ok(Errors::default()),
            event => Ok(errors_of(&event?["data"]["reason"])),
        }
    }
}

fn errors_of(reason: &Value) -> Errors {
    let mut samples = Vec::new();
    for kind in reason["error_types"].as_array().into_iter().flatten() {
        for sample in kind["sample_errors"].as_array().into_iter().flatten() {
            let request = &sample["request"];
            let identifier =
                request["identifier"].as_str().or_else(|| request["idempotency_key"].as_str());
            samples.extend(
                identifier.map(|it| Sample { identifier: it.to_owned(), code: code_of(kind) }),
            );
        }
    }
    let is_complete = reason["error_count"].as_u64().is_some_and(|it| it <= samples.len() as u64);
    Errors { samples, is_complete }
}
