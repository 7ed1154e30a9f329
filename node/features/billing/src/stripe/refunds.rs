//! Stripe's refunds. Each has its Idempotency-Key in its metadata too, because Stripe drops the key after a day.

use std::time::Duration;

use serde_json::Value;

use super::{Client, Failure, REFUND};

#[derive(Debug)]
pub(crate) struct Refund<'a> {
    pub(crate) intent: &'a str,
    /// In the currency of the intent.
    pub(crate) amount: u64,
    pub(crate) key: String,
}

impl Client<'_> {
    /// Whether it is among the newest 100 refunds of its intent, and has not failed.
    pub(crate) async fn has_refund(&self, refund: &Refund<'_>) -> Result<bool, Failure> {
        let query = [("payment_intent", refund.intent), ("limit", "100")];
        let page = self.get("/v1/refunds", &query).await?;
        let listed = page["data"].as_array().ok_or(Failure::Unexpected)?;
        Ok(listed.iter().any(|it| refund.is_carried_out_by(it)))
    }

    pub(crate) async fn refund(&self, refund: &Refund<'_>) -> Result<(), Failure> {
        let form = [
            ("payment_intent", refund.intent),
            ("amount", &refund.amount.to_string()),
            (&format!("metadata[{REFUND}]"), &refund.key),
        ];
        match self.post("/v1/refunds", &refund.key, &form).await {
            // Stripe may still carry it out, and a refusal would invite a second refund under another key.
            Err(Failure::Refused { status: 500.., .. }) => {
                Err(Failure::Unavailable { retry_after: Duration::ZERO })
            }
            created => created.map(drop),
        }
    }
}

impl Refund<'_> {
    fn is_carried_out_by(&self, listed: &Value) -> bool {
        listed["metadata"][REFUND] == self.key
            && listed["amount"] == self.amount
            && !matches!(listed["status"].as_str(), Some("failed" | "canceled"))
    }
}
