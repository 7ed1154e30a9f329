//! Stripe's meter events.

use base::clock::median_wall_clock;
use protocol::Time;

use super::{Client, Failure};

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
        ];
        let key = uuid::Uuid::now_v7().to_string();
        match self.post("/v1/billing/meter_events", &key, &form).await {
            Ok(stored) if stored["identifier"] == event.identifier => Ok(()),
            Ok(_) => Err(Failure::Unexpected),
            Err(Failure::Refused { is_duplicate: true, .. }) => Ok(()),
            Err(failure) => Err(failure),
        }
    }
}
