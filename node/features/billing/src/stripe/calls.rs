//! Stripe's customers, Checkout sessions and payment intents.

use base::clock;
use protocol::billing::payments::{Dispute, Method, Payment, Source, Status};
use protocol::{TenantId, Time};
use serde_json::Value;

use super::events::{Reversal, dispute_of, id_of, is_single_use, notice_of_intent};
use super::{BEGUN_AT, Client, Failure, PAYMENT, PLAN, TENANT};
use crate::gateway::Notice;

/// A Checkout session.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) id: Option<String>,
    pub(crate) url: String,
}

/// The fields of a session that saves a payment method.
#[derive(Debug)]
pub(crate) struct Setup<'a> {
    pub(crate) tenant: TenantId,
    pub(crate) customer: &'a str,
    pub(crate) currency: &'a str,
    pub(crate) plan: Option<&'a str>,
    pub(crate) return_url: &'a str,
    pub(crate) at: Time,
}

impl Client<'_> {
    /// Returns its id. Only the id that the books have is ever used, so a second customer does no harm.
    pub(crate) async fn create_customer(
        &self,
        tenant: TenantId,
        name: &str,
    ) -> Result<String, Failure> {
        let form = [("description", name), (&format!("metadata[{TENANT}]"), &tenant.to_string())];
        id_of(&self.post("/v1/customers", &new_key(), &form).await?).ok_or(Failure::Unexpected)
    }

    /// Creates the page of a payment.
    pub(crate) async fn checkout(&self, payment: &Payment) -> Result<Session, Failure> {
        let form = [
            ("mode", "payment"),
            ("client_reference_id", &payment.id),
            (&format!("metadata[{PAYMENT}]"), &payment.id),
            (&format!("payment_intent_data[metadata][{PAYMENT}]"), &payment.id),
            (
                "payment_intent_data[setup_future_usage]",
                if payment.source == Source::Link { "off_session" } else { "" },
            ),
            ("customer", payment.customer.as_deref().unwrap_or_default()),
            ("line_items[0][quantity]", "1"),
            ("line_items[0][price_data][currency]", &payment.currency().to_lowercase()),
            ("line_items[0][price_data][unit_amount]", &payment.order.amount_minor.to_string()),
            ("line_items[0][price_data][product_data][name]", &payment.order.order_id),
            ("success_url", &payment.return_url),
            ("cancel_url", &payment.return_url),
            ("expires_at", &(payment.expires_at().0 / 1000).to_string()),
        ];
        let key = payment
            .renewed_at
            .map_or_else(|| payment.id.clone(), |at| format!("{}-{}", payment.id, at.0));
        self.session(&key, &form).await
    }

    pub(crate) async fn setup(&self, setup: Setup<'_>) -> Result<Session, Failure> {
        let form = [
            ("mode", "setup"),
            ("customer", setup.customer),
            ("currency", &setup.currency.to_lowercase()),
            (&format!("metadata[{TENANT}]"), &setup.tenant.to_string()),
            (&format!("setup_intent_data[metadata][{TENANT}]"), &setup.tenant.to_string()),
            (&format!("setup_intent_data[metadata][{BEGUN_AT}]"), &setup.at.0.to_string()),
            (&format!("setup_intent_data[metadata][{PLAN}]"), setup.plan.unwrap_or_default()),
            ("success_url", setup.return_url),
            ("cancel_url", setup.return_url),
        ];
        self.session(&new_key(), &form).await
    }

    /// Closes a page, and returns `false` if somebody has paid on it.
    pub(crate) async fn expire(&self, session: &str) -> Result<bool, Failure> {
        let path = format!("/v1/checkout/sessions/{session}");
        match self.post(&format!("{path}/expire"), &new_key(), &[]).await {
            Err(Failure::Refused { .. }) => Ok(self.get(&path, &[]).await?["status"] == "expired"),
            expired => expired.map(|_| true),
        }
    }

    /// Charges a saved payment method. A failure is no fault of the customer, and the outcome is then not known.
    pub(crate) async fn charge(
        &self,
        payment: &Payment,
        method: &Method,
    ) -> Result<Notice, Failure> {
        let form = [
            ("confirm", "true"),
            ("off_session", "true"),
            ("amount", &payment.order.amount_minor.to_string()),
            ("currency", &payment.currency().to_lowercase()),
            ("customer", payment.customer.as_deref().unwrap_or_default()),
            ("payment_method", &method.id),
            ("payment_method_types[0]", &method.kind),
            ("description", &payment.order.order_id),
            (&format!("metadata[{PAYMENT}]"), &payment.id),
        ];
        let answer = self.send("/v1/payment_intents", Some(&payment.id), &form).await?;
        let error = &answer.json["error"];
        let notice = Notice { payment_id: payment.id.clone(), ..Notice::default() };
        if let Some(decline) = answer.decline() {
            let intent = id_of(&error["payment_intent"]);
            return Ok(Notice { status: Status::Failed, intent, failure: Some(decline), ..notice });
        }
        // Stripe's minimum follows the currency of the payouts, so it may never take this amount. The next charge has
        // all that is owed by then.
        if error["code"] == "amount_too_small" && clock::now() >= payment.created_at.plus_days(1) {
            return Ok(Notice { status: Status::Expired, ..notice });
        }
        self.conclude(payment, answer.accepted()?).await
    }

    /// The outcome of a charge. One that waits for the customer is cancelled, who pays on a page instead.
    pub(crate) async fn conclude(
        &self,
        payment: &Payment,
        mut intent: Value,
    ) -> Result<Notice, Failure> {
        let notice = |intent: &Value| {
            notice_of_intent(intent, payment.currency()).ok_or(Failure::Unexpected)
        };
        if let Notice { status: Status::Pending, intent: Some(id), .. } = notice(&intent)? {
            intent =
                self.post(&format!("/v1/payment_intents/{id}/cancel"), &new_key(), &[]).await?;
        }
        notice(&intent)
    }

    /// The newest payment intents of a customer, with their charges. Unlike a search, a list has all earlier writes.
    pub(crate) async fn intents_of(&self, customer: &str) -> Result<Vec<Value>, Failure> {
        let query = [("customer", customer), ("limit", "20"), ("expand[0]", "data.latest_charge")];
        self.get("/v1/payment_intents", &query).await?["data"]
            .as_array()
            .cloned()
            .ok_or(Failure::Unexpected)
    }

    /// An intent with its charge and its payment method.
    pub(crate) async fn intent(&self, id: &str) -> Result<Value, Failure> {
        self.get(
            &format!("/v1/payment_intents/{id}"),
            &[("expand[0]", "latest_charge"), ("expand[1]", "payment_method")],
        )
        .await
    }

    pub(crate) async fn setup_intent(&self, id: &str) -> Result<Value, Failure> {
        let path = format!("/v1/setup_intents/{id}");
        let method = ("expand[0]", "payment_method");
        let intent = self.get(&path, &[method]).await?;
        if is_single_use(&intent["payment_method"]) {
            return self.get(&path, &[method, ("expand[1]", "latest_attempt")]).await;
        }
        Ok(intent)
    }

    /// The session of an intent. Earlier releases have named their payment only there.
    pub(crate) async fn session_of(&self, intent: &str) -> Result<Value, Failure> {
        Ok(self.get("/v1/checkout/sessions", &[("payment_intent", intent)]).await?["data"][0]
            .clone())
    }

    /// The refunds and disputes of an intent whose charge is expanded.
    pub(crate) async fn reversal(&self, intent: &Value) -> Result<Reversal, Failure> {
        let charge =
            intent.get("latest_charge").filter(|it| it.is_object()).ok_or(Failure::Unexpected)?;
        let mut reversal = Reversal::of_charge(charge);
        if let Some(id) = id_of(intent).filter(|_| charge["disputed"] == true) {
            let disputes = self.get("/v1/disputes", &[("payment_intent", &id)]).await?;
            let disputes = disputes["data"].as_array().into_iter().flatten().map(dispute_of);
            reversal.dispute = disputes.reduce(|one, other| match (one, other) {
                (Dispute::Lost { amount_minor: a }, Dispute::Lost { amount_minor: b }) => {
                    Dispute::Lost { amount_minor: a + b }
                }
                (Dispute::Lost { .. }, _) | (_, Dispute::Won) => one,
                _ => other,
            });
        }
        Ok(reversal)
    }

    async fn session(&self, key: &str, form: &[(&str, &str)]) -> Result<Session, Failure> {
        let session = self.post("/v1/checkout/sessions", key, form).await?;
        Ok(Session {
            id: id_of(&session),
            url: session["url"].as_str().ok_or(Failure::Unexpected)?.to_owned(),
        })
    }
}

/// The key of a call whose repetition does no harm.
fn new_key() -> String {
    uuid::Uuid::now_v7().to_string()
}
