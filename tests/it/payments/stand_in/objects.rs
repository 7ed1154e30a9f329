//! The objects of an account at Stripe, in the JSON of its API, and the events of their changes.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Bank;

#[derive(Default)]
pub(crate) struct Objects {
    /// The lead of the test clock.
    pub(crate) ahead: Duration,
    /// The events that the test has yet to deliver or to lose. Each has its object as it was then.
    pub(crate) unsent: Vec<Value>,
    /// The ids of one kind sort by age.
    by_id: BTreeMap<String, Value>,
    /// The ids of each customer's objects, oldest first.
    by_customer: BTreeMap<String, Vec<String>>,
    /// By the id of the payment method.
    pub(super) banks: BTreeMap<String, Bank>,
    /// The fields that the intent of a session gets, by the id of the session.
    pub(super) intent_data: BTreeMap<String, Value>,
    events: u64,
}

impl Objects {
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::now() + self.ahead
    }

    /// Moves the clock, with which open sessions expire.
    pub(crate) fn advance(&mut self, by: Duration) {
        self.ahead += by;
        let now = self.now().as_second();
        let is_over =
            |it: &&Value| it["status"] == "open" && it["expires_at"].as_i64() <= Some(now);
        let over: Vec<_> = self.all("cs").filter(is_over).map(|it| it["id"].clone()).collect();
        for session in over {
            self.change(&session, json!({"status": "expired"}), "checkout.session.expired");
        }
    }

    /// The objects whose ids have a prefix such as `pi`, oldest first.
    pub(crate) fn all(&self, prefix: &str) -> impl Iterator<Item = &Value> {
        self.by_id.range(format!("{prefix}_")..format!("{prefix}_~")).map(|(_, object)| object)
    }

    /// The same for one customer.
    pub(crate) fn of_customer(&self, customer: &str, prefix: &str) -> Vec<&Value> {
        let ids = self.by_customer.get(customer).into_iter().flatten();
        ids.filter(|id| id.starts_with(prefix)).map(|id| &self.by_id[id]).collect()
    }

    /// The payment intents for a tenant, oldest first. The id of a payment ends with the digits of its tenant.
    pub(crate) fn intents(&self, tenant: &str) -> Vec<Value> {
        let digits = tenant.trim_start_matches("tnt_");
        let is_own = |it: &&Value| string(&it["metadata"]["skep_payment"]).ends_with(digits);
        self.all("pi").filter(is_own).cloned().collect()
    }

    /// The money that has arrived, less refunds and lost disputes.
    pub(crate) fn balance(&self) -> u64 {
        let sum = |prefix: &str, status: &str| -> u64 {
            self.all(prefix)
                .filter(|it| it["status"] == status)
                .map(|it| number(&it["amount"]))
                .sum()
        };
        sum("pi", "succeeded") - sum("re", "succeeded") - sum("dp", "lost")
    }

    /// `null` if there is none.
    pub(super) fn get(&self, id: &Value) -> Value {
        self.by_id.get(string(id)).cloned().unwrap_or_default()
    }

    /// Returns the id of the new object.
    pub(super) fn add(&mut self, prefix: &str, mut object: Value) -> Value {
        let id = format!("{prefix}_{:08}", self.by_id.len());
        object["id"] = json!(id);
        object["created"] = json!(self.now().as_second());
        if let Some(customer) = object["customer"].as_str() {
            self.by_customer.entry(customer.to_owned()).or_default().push(id.clone());
        }
        self.by_id.insert(id.clone(), object);
        json!(id)
    }

    pub(super) fn set(&mut self, id: &Value, fields: Value) {
        let object = self.by_id.get_mut(string(id)).expect("a known id");
        for (name, value) in fields.as_object().into_iter().flatten() {
            object[name] = value.clone();
        }
    }

    /// Sets some fields with an event, and returns the object.
    pub(super) fn change(&mut self, id: &Value, fields: Value, kind: &str) -> Value {
        self.set(id, fields);
        self.events += 1;
        let event = json!({"id": format!("evt_{}", self.events), "object": "event", "type": kind,
            "created": self.now().as_second(), "data": {"object": self.get(id)}});
        self.unsent.push(event);
        self.get(id)
    }
}

pub(super) fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}
