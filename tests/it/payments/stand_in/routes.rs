//! The calls of Stripe's API that skep makes, with the refusals that its documents name.

use serde_json::{Value, json};

use super::objects::{Objects, number, string};
use super::{Call, Reply};

const AMOUNT_MIN: u64 = 50;
/// A session lives for 30 minutes to a day.
const SESSION_LIFE_S: std::ops::RangeInclusive<i64> = 1_800..=86_400;

type Answer = Result<Value, Reply>;

impl Objects {
    pub(super) fn route(&mut self, call: &Call) -> Reply {
        let path = call.path.split('?').next().unwrap_or_default();
        let segments: Vec<_> = path.split('/').skip(2).collect();
        let answer = match (&*call.method, &segments[..]) {
            ("POST", ["customers"]) => Ok(self.create_customer(call)),
            ("POST", ["checkout", "sessions"]) => self.create_session(call),
            ("POST", ["checkout", "sessions", id, "expire"]) => self.expire(&json!(id)),
            ("POST", ["payment_intents"]) => self.create_intent(call),
            ("POST", ["refunds"]) => self.create_refund(call),
            ("GET", ["checkout", "sessions"]) => Ok(self.list("cs", call)),
            ("GET", ["payment_intents"]) => Ok(self.list("pi", call)),
            ("GET", ["setup_intents"]) => Ok(self.list("seti", call)),
            ("GET", ["refunds"]) => Ok(self.list("re", call)),
            ("GET", ["disputes"]) => Ok(self.list("dp", call)),
            ("GET", [.., id]) if self.get(&json!(id)).is_object() => {
                Ok(self.expanded(self.get(&json!(id)), call, ""))
            }
            _ => Err(Reply { status: 404, ..invalid("resource_missing", "id") }),
        };
        answer.map_or_else(|refusal| refusal, |body| Reply { status: 200, body })
    }

    fn create_customer(&mut self, call: &Call) -> Value {
        let id = self.add("cus", json!({"object": "customer", "metadata": map(call, "metadata")}));
        self.get(&id)
    }

    fn create_session(&mut self, call: &Call) -> Answer {
        let now = self.now().as_second();
        let expires_at: i64 =
            call.field("expires_at").parse().unwrap_or_else(|_| now + SESSION_LIFE_S.end());
        if !SESSION_LIFE_S.contains(&(expires_at - now)) {
            return Err(invalid("parameter_invalid_integer", "expires_at"));
        }
        let customer = self.customer(call)?;
        let is_setup = call.field("mode") == "setup";
        let data = if is_setup {
            json!({"object": "setup_intent", "customer": customer,
                "metadata": map(call, "setup_intent_data[metadata]")})
        } else {
            json!({"object": "payment_intent", "customer": customer, "amount_received": 0,
                "amount": amount(call, "line_items[0][price_data][unit_amount]")?,
                "currency": call.field("line_items[0][price_data][currency]"),
                "setup_future_usage": optional(call, "payment_intent_data[setup_future_usage]"),
                "metadata": map(call, "payment_intent_data[metadata]")})
        };
        let payment_status = if is_setup { "no_payment_required" } else { "unpaid" };
        let session = json!({"object": "checkout.session", "mode": call.field("mode"), "status": "open",
            "payment_status": payment_status, "customer": customer, "expires_at": expires_at,
            "amount_total": data["amount"], "currency": data["currency"], "metadata": map(call, "metadata")});
        let id = self.add("cs", session);
        let page = optional(call, "client_reference_id").unwrap_or_else(|| string(&id).to_owned());
        self.set(&id, json!({"url": format!("https://checkout.example/{page}")}));
        self.intent_data.insert(string(&id).to_owned(), data);
        Ok(self.get(&id))
    }

    fn expire(&mut self, id: &Value) -> Answer {
        if self.get(id)["status"] != "open" {
            return Err(invalid("status_transition_invalid", "session"));
        }
        Ok(self.change(id, json!({"status": "expired"}), "checkout.session.expired"))
    }

    /// Charges a saved payment method while its owner is away.
    fn create_intent(&mut self, call: &Call) -> Answer {
        let customer = self.customer(call)?;
        let method = self.get(&json!(call.field("payment_method")));
        let kind = optional(call, "payment_method_types[0]").unwrap_or_else(|| "card".to_owned());
        if customer.is_null() || method["customer"] != customer || method["type"] != kind {
            return Err(invalid("resource_missing", "payment_method"));
        }
        if call.field("confirm") != "true" || call.field("off_session") != "true" {
            return Err(invalid("parameter_missing", "off_session"));
        }
        let intent = json!({"object": "payment_intent", "customer": customer, "amount_received": 0,
            "amount": amount(call, "amount")?, "currency": call.field("currency"),
            "metadata": map(call, "metadata")});
        let id = self.add("pi", intent);
        self.confirm(&id, &method["id"], self.banks[string(&method["id"])]);
        let intent = self.get(&id);
        let mut error = intent["last_payment_error"].clone();
        if error.is_null() {
            return Ok(self.expanded(intent, call, ""));
        }
        error["payment_intent"] = intent;
        Err(Reply { status: 402, body: json!({"error": error}) })
    }

    fn create_refund(&mut self, call: &Call) -> Answer {
        let amount = call.field("amount").parse().unwrap_or(0);
        let refund = self.refund(&json!(call.field("payment_intent")), amount);
        let id = refund.map_err(|_| invalid("charge_already_refunded", "amount"))?;
        self.set(&id, json!({"metadata": map(call, "metadata")}));
        Ok(self.get(&id))
    }

    /// A page of objects, newest first.
    fn list(&self, prefix: &str, call: &Call) -> Value {
        let mut found: Vec<&Value> = match optional(call, "customer") {
            Some(customer) => self.of_customer(&customer, prefix),
            None => self.all(prefix).collect(),
        };
        for (name, value) in call.fields() {
            found.retain(|it| match &*name {
                "payment_intent" | "charge" | "status" => it[&name] == value,
                "starting_after" => string(&it["id"]) < value.as_str(),
                "created[gte]" => number(&it["created"]) >= value.parse::<u64>().unwrap_or(0),
                _ => true,
            });
        }
        let limit = call.field("limit").parse().unwrap_or(10_usize).min(100);
        let page =
            found.iter().rev().take(limit).map(|&it| self.expanded(it.clone(), call, "data."));
        json!({"object": "list", "data": Value::from_iter(page), "has_more": found.len() > limit})
    }

    fn expanded(&self, mut object: Value, call: &Call, prefix: &str) -> Value {
        for (_, path) in call.fields().filter(|(name, _)| name.starts_with("expand[")) {
            let mut place = &mut object;
            for name in path.strip_prefix(prefix).into_iter().flat_map(|it| it.split('.')) {
                let Some(member) = place.get_mut(name) else { break };
                if member.is_string() {
                    *member = self.get(member);
                }
                place = member;
            }
        }
        object
    }

    /// The id of the customer that a call names, or `null`.
    fn customer(&self, call: &Call) -> Answer {
        let id = json!(optional(call, "customer"));
        if id.is_string() && self.get(&id).is_null() {
            return Err(invalid("resource_missing", "customer"));
        }
        Ok(id)
    }
}

fn optional(call: &Call, name: &str) -> Option<String> {
    Some(call.field(name)).filter(|value| !value.is_empty())
}

fn amount(call: &Call, name: &str) -> Result<u64, Reply> {
    let amount = call.field(name).parse::<u64>().ok().filter(|&amount| amount >= AMOUNT_MIN);
    amount.ok_or_else(|| invalid("amount_too_small", name))
}

/// The parameters `NAME[KEY]` as an object.
fn map(call: &Call, name: &str) -> Value {
    let member = |(key, value): (String, String)| {
        Some((key.strip_prefix(name)?.trim_matches(['[', ']']).to_owned(), value))
    };
    call.fields().filter_map(member).collect()
}

fn invalid(code: &str, param: &str) -> Reply {
    let error = json!({"type": "invalid_request_error", "code": code, "param": param});
    Reply { status: 400, body: json!({"error": error}) }
}
