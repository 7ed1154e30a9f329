//! All that payers, their banks and the seller's dashboard do at Stripe, without a call of skep.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::objects::{Objects, number, string};

/// The way in which a payment method answers a charge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bank {
    Pays,
    Declines,
    /// The card pays only while its owner is on a page.
    Authenticates,
    /// The payment is processing until [`Objects::clear`] or [`Objects::bounce`].
    Debits,
}

impl Objects {
    /// A person enters a payment method on a page. Returns the id of the intent.
    pub(crate) fn complete(&mut self, url: &str, bank: Bank, email: Option<&str>) -> Result<Value> {
        let session =
            self.all("cs").filter(|it| it["url"] == url).last().context("no such page")?.clone();
        ensure!(session["status"] == "open", "the page is {}", session["status"]);
        let id = &session["id"];
        let data = self.intent_data[string(id)].clone();
        let is_setup = session["mode"] == "setup";
        let is_saved = is_setup || data["setup_future_usage"] == "off_session";
        let method = self.add_method(bank, is_saved.then(|| &session["customer"]), email);
        if is_setup {
            let intent = self.add("seti", data);
            self.change(
                &intent,
                json!({"status": "succeeded", "payment_method": method}),
                "setup_intent.succeeded",
            );
            self.change(
                id,
                json!({"status": "complete", "setup_intent": intent}),
                "checkout.session.completed",
            );
            return Ok(intent);
        }
        let earlier = Some(session["payment_intent"].clone()).filter(Value::is_string);
        let intent = earlier.unwrap_or_else(|| self.add("pi", data));
        self.set(id, json!({"payment_intent": intent}));
        self.confirm(&intent, &method, if bank == Bank::Authenticates { Bank::Pays } else { bank });
        if bank != Bank::Declines {
            let status = if bank == Bank::Debits { "unpaid" } else { "paid" };
            self.change(
                id,
                json!({"status": "complete", "payment_status": status}),
                "checkout.session.completed",
            );
        }
        Ok(intent)
    }

    /// Changes the answer of the newest payment method of a customer.
    pub(crate) fn set_bank(&mut self, customer: &str, bank: Bank) {
        let method = self.of_customer(customer, "pm").pop().map(|it| string(&it["id"]).to_owned());
        self.banks.extend(method.map(|method| (method, bank)));
    }

    /// The money of an intent arrives.
    pub(crate) fn clear(&mut self, id: &Value) {
        let intent = self.get(id);
        self.set(
            &intent["latest_charge"],
            json!({"status": "succeeded", "paid": true, "amount_captured": intent["amount"]}),
        );
        self.change(
            id,
            json!({"status": "succeeded", "amount_received": intent["amount"]}),
            "payment_intent.succeeded",
        );
        self.end_session(id, "paid", "checkout.session.async_payment_succeeded");
    }

    /// A debit fails.
    pub(crate) fn bounce(&mut self, id: &Value) {
        self.decline(id, "insufficient_funds", None);
        self.end_session(id, "unpaid", "checkout.session.async_payment_failed");
    }

    /// The refund of a card succeeds at once, so no `refund.updated` follows. The charge has the sum of all refunds.
    pub(crate) fn refund(&mut self, id: &Value, amount: u64) -> Result<Value> {
        let charge = self.get(&self.get(id)["latest_charge"]);
        let refunded = number(&charge["amount_refunded"]) + amount;
        ensure!(
            amount > 0 && refunded <= number(&charge["amount_captured"]),
            "too much for {charge}"
        );
        self.change(
            &charge["id"],
            json!({"amount_refunded": refunded, "refunded": charge["amount"] == refunded}),
            "charge.refunded",
        );
        let refund = json!({"object": "refund", "status": "succeeded", "amount": amount,
            "currency": charge["currency"], "charge": charge["id"], "payment_intent": id});
        Ok(self.add("re", refund))
    }

    /// The payer's bank sends a refund back.
    pub(crate) fn fail_refund(&mut self, id: &Value) {
        let refund = self.change(id, json!({"status": "failed"}), "charge.refund.updated");
        let charge = self.get(&refund["charge"]);
        let refunded = number(&charge["amount_refunded"]) - number(&refund["amount"]);
        self.set(&charge["id"], json!({"amount_refunded": refunded, "refunded": false}));
    }

    /// Returns the id of the dispute.
    pub(crate) fn dispute(&mut self, id: &Value, amount: u64) -> Value {
        let intent = self.get(id);
        self.set(&intent["latest_charge"], json!({"disputed": true}));
        let dispute = json!({"object": "dispute", "amount": amount, "currency": intent["currency"],
            "charge": intent["latest_charge"], "payment_intent": id});
        let dispute = self.add("dp", dispute);
        self.change(&dispute, json!({"status": "needs_response"}), "charge.dispute.created");
        dispute
    }

    pub(crate) fn close_dispute(&mut self, id: &Value, status: &str) {
        self.change(id, json!({"status": status}), "charge.dispute.closed");
    }

    pub(super) fn confirm(&mut self, id: &Value, method: &Value, bank: Bank) {
        let intent = self.get(id);
        let charge = json!({"object": "charge", "status": "pending", "paid": false, "payment_intent": id,
            "amount": intent["amount"], "currency": intent["currency"], "metadata": intent["metadata"],
            "amount_captured": 0, "amount_refunded": 0, "refunded": false, "disputed": false});
        let charge = self.add("ch", charge);
        self.set(
            id,
            json!({"latest_charge": charge, "payment_method": method, "last_payment_error": null}),
        );
        match bank {
            Bank::Pays => self.clear(id),
            Bank::Declines => self.decline(id, "card_declined", Some("insufficient_funds")),
            Bank::Authenticates => {
                self.decline(id, "authentication_required", Some("authentication_required"))
            }
            Bank::Debits => {
                self.change(id, json!({"status": "processing"}), "payment_intent.processing");
            }
        }
    }

    fn decline(&mut self, id: &Value, code: &str, decline_code: Option<&str>) {
        let intent = self.get(id);
        self.set(&intent["latest_charge"], json!({"status": "failed"}));
        let fields = json!({"status": "requires_payment_method", "payment_method": null,
            "last_payment_error": {"type": "card_error", "code": code, "decline_code": decline_code}});
        self.change(id, fields, "payment_intent.payment_failed");
    }

    /// Reports the end of a debit that was begun on a page.
    fn end_session(&mut self, intent: &Value, payment_status: &str, kind: &str) {
        let session = self
            .all("cs")
            .find(|it| it["payment_intent"] == *intent && it["status"] == "complete")
            .cloned();
        if let Some(session) = session {
            self.change(&session["id"], json!({"payment_status": payment_status}), kind);
        }
    }

    fn add_method(&mut self, bank: Bank, customer: Option<&Value>, email: Option<&str>) -> Value {
        let mut method = if bank == Bank::Debits {
            json!({"type": "us_bank_account", "us_bank_account": {"last4": "6789"}})
        } else {
            json!({"type": "card", "card": {"brand": "visa", "last4": "4242"}})
        };
        method["object"] = json!("payment_method");
        method["customer"] = json!(customer);
        method["billing_details"] = json!({"email": email});
        let id = self.add("pm", method);
        self.banks.insert(string(&id).to_owned(), bank);
        id
    }
}
