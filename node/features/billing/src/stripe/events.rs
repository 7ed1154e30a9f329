//! Checks the signatures of Stripe's events, and reads the objects that they and its responses have.

use axum::http::HeaderMap;
use protocol::Time;
use protocol::billing::payments::{Dispute, Method, Payment, Status};
use serde::Deserialize;
use serde_json::Value;
use web::error::Problem;

use super::PAYMENT;
use super::declines::decline_of;
use crate::gateway::{self, Notice};

/// An event is refused if its signature is older or newer, as by Stripe's own libraries.
const TOLERANCE_S: u64 = 300;

#[derive(Debug, Deserialize)]
pub(crate) struct Event {
    #[serde(default)]
    id: Value,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    #[serde(default)]
    pub(crate) data: Value,
}

/// The money of a payment intent that has gone back, in the currency of its payer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reversal {
    /// 0 if it is not known.
    pub(crate) amount: u64,
    pub(crate) refunded: u64,
    pub(crate) dispute: Option<Dispute>,
}

impl Event {
    /// Each endpoint at Stripe has its own secret, and thin events need an endpoint apart. Commas separate the secrets.
    pub(crate) fn read(
        secrets: &str,
        headers: &HeaderMap,
        body: &[u8],
        now: Time,
    ) -> Result<Self, Problem> {
        let header = headers.get("stripe-signature").and_then(|value| value.to_str().ok());
        let mut secrets = secrets.split(',').map(str::trim).filter(|it| !it.is_empty());
        if !header.is_some_and(|header| secrets.any(|it| is_signed(it, header, body, now))) {
            return Err(gateway::wrong_signature());
        }
        gateway::parse(body)
    }

    /// `None` unless it has the status of a payment of skep.
    pub(crate) fn notice(&self, currency: &str) -> Option<Notice> {
        let object = &self.data["object"];
        if self.kind.starts_with("payment_intent.") {
            return notice_of_intent(object, currency);
        }
        let status = match self.kind.strip_prefix("checkout.session.")? {
            // A bank debit completes its session before the money arrives.
            "completed" if object["payment_status"] != "paid" => Status::Processing,
            "completed" | "async_payment_succeeded" => Status::Confirmed,
            "async_payment_failed" => Status::Failed,
            "expired" => Status::Expired,
            _ => return None,
        };
        Some(Notice {
            // A payment link lets the payer choose `client_reference_id`, but not the metadata.
            payment_id: payment_of(object)?,
            status,
            amount_minor: Some(total_of(object, &currency.to_lowercase()).unwrap_or(0)),
            intent: id_of(&object["payment_intent"]),
            ..Notice::default()
        })
    }

    /// Its id, if it reports invalid meter events.
    pub(crate) fn meter_report(&self) -> Option<String> {
        let kind = self.kind.strip_prefix("v1.billing.meter.")?;
        id_of(&self.id).filter(|_| matches!(kind, "error_report_triggered" | "no_meter_found"))
    }

    /// The setup intent with which a payment method was saved.
    pub(crate) fn setup(&self) -> Option<String> {
        let object = &self.data["object"];
        object["metadata"].get(super::TENANT)?;
        match &*self.kind {
            "setup_intent.succeeded" => id_of(object),
            "checkout.session.completed" => id_of(&object["setup_intent"]),
            _ => None,
        }
    }

    /// The payment intent of a refund or a dispute, and what the event itself says of it.
    pub(crate) fn reversal(&self) -> Option<(String, Reversal)> {
        let object = &self.data["object"];
        let said = match &*self.kind {
            "charge.refunded" => Reversal::of_charge(object),
            "charge.refund.updated" | "refund.updated" | "refund.failed" => Reversal::default(),
            kind if kind.starts_with("charge.dispute.") => {
                Reversal { dispute: Some(dispute_of(object)), ..Reversal::default() }
            }
            _ => return None,
        };
        Some((id_of(&object["payment_intent"])?, said))
    }
}

impl Reversal {
    pub(crate) fn of_charge(charge: &Value) -> Self {
        let [amount, refunded] =
            ["amount", "amount_refunded"].map(|name| charge[name].as_u64().unwrap_or(0));
        Self { amount, refunded, dispute: None }
    }

    /// The payment after it. Of a converted price, the same share goes back.
    pub(crate) fn applied_to(self, payment: &Payment) -> Payment {
        let price = payment.order.amount_minor;
        let share = |part: u64| {
            part.saturating_mul(price).checked_div(self.amount).unwrap_or(part).min(price)
        };
        let dispute = self.dispute.map(|dispute| match dispute {
            Dispute::Lost { amount_minor } => Dispute::Lost { amount_minor: share(amount_minor) },
            Dispute::Open | Dispute::Won => dispute,
        });
        Payment {
            refunded_minor: share(self.refunded),
            dispute: dispute.or(payment.dispute),
            ..payment.clone()
        }
    }
}

/// `None` for an intent of another system, and for one in the payer's own currency, whose session has its price.
pub(crate) fn notice_of_intent(intent: &Value, currency: &str) -> Option<Notice> {
    let error = &intent["last_payment_error"];
    let status = match intent["status"].as_str()? {
        "succeeded" => Status::Confirmed,
        "processing" => Status::Processing,
        "canceled" => Status::Failed,
        "requires_payment_method" if !error.is_null() => Status::Failed,
        _ => Status::Pending,
    };
    Some(Notice {
        payment_id: payment_of(intent).filter(|_| intent["currency"] == currency.to_lowercase())?,
        status,
        amount_minor: Some(intent["amount"].as_u64()?),
        intent: id_of(intent),
        failure: (status == Status::Failed).then(|| decline_of(error)),
        is_attempt: status == Status::Failed,
        any_amount: false,
    })
}

pub(super) fn dispute_of(dispute: &Value) -> Dispute {
    match dispute["status"].as_str() {
        Some("lost") => Dispute::Lost { amount_minor: dispute["amount"].as_u64().unwrap_or(0) },
        Some("won" | "warning_closed" | "prevented") => Dispute::Won,
        _ => Dispute::Open,
    }
}

/// The payment method that a setup intent or a payment intent has saved.
pub(crate) fn method_of(intent: &Value) -> Option<Method> {
    let method = &intent["payment_method"];
    let kind = method["type"].as_str()?;
    if is_single_use(method) {
        let attempt = intent.get("latest_attempt").unwrap_or_else(|| &intent["latest_charge"]);
        let details = &attempt["payment_method_details"][kind];
        let label = format!("sepa debit {}", details["iban_last4"].as_str().unwrap_or_default());
        let id = id_of(&details["generated_sepa_debit"])?;
        return Some(Method { id, kind: "sepa_debit".to_owned(), label });
    }
    let brand = method[kind]["brand"].as_str().unwrap_or(kind).replace('_', " ");
    let label = format!("{brand} {}", method[kind]["last4"].as_str().unwrap_or_default());
    Some(Method { id: id_of(method)?, kind: kind.to_owned(), label: label.trim().to_owned() })
}

/// Such a method cannot be charged again. Stripe saves a SEPA debit of the same bank account in its place.
pub(super) fn is_single_use(method: &Value) -> bool {
    matches!(method["type"].as_str(), Some("bancontact" | "ideal" | "sofort"))
}

/// The payment that the metadata of an object names.
pub(crate) fn payment_of(object: &Value) -> Option<String> {
    object["metadata"][PAYMENT].as_str().map(str::to_owned)
}

/// The id of an object, whether or not it is expanded. It can stand in a path.
pub(crate) fn id_of(object: &Value) -> Option<String> {
    let id = object.as_str().or_else(|| object["id"].as_str())?;
    let is_id = (1..=255).contains(&id.len())
        && id.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    is_id.then(|| id.to_owned())
}

/// The total of a session in the cluster's currency. Older versions of the API show a session in the currency of the payer, and its
/// price beside it.
fn total_of(session: &Value, currency: &str) -> Option<u64> {
    let conversion = &session["currency_conversion"];
    if conversion["source_currency"] == currency {
        return conversion["amount_total"].as_u64();
    }
    session["amount_total"].as_u64().filter(|_| session["currency"] == currency)
}

/// While a secret is being replaced, the header has a signature for each.
fn is_signed(secret: &str, header: &str, body: &[u8], now: Time) -> bool {
    let values = |name| header.split(',').filter_map(move |part| part.trim().strip_prefix(name));
    let Some(time) = values("t=").next() else { return false };
    let is_fresh = time.parse().is_ok_and(|time: u64| time.abs_diff(now.0 / 1000) <= TOLERANCE_S);
    let parts = [time.as_bytes(), b".", body];
    is_fresh && values("v1=").take(8).any(|hex| gateway::is_signature(secret, &parts, hex))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ideal_saves_the_debit_that_it_has_generated() {
        let details = json!({"ideal": {"generated_sepa_debit": "pm_2", "iban_last4": "5264"}});
        for attempt in ["latest_attempt", "latest_charge"] {
            let mut intent = json!({"payment_method": {"id": "pm_1", "type": "ideal"}});
            assert_eq!(method_of(&intent), None);
            intent[attempt] = json!({"payment_method_details": details});
            let method = method_of(&intent).unwrap();
            assert_eq!(
                [method.id, method.kind, method.label],
                ["pm_2", "sepa_debit", "sepa debit 5264"]
            );
        }
    }
}
