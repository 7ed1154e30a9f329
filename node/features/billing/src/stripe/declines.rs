//! Tells a charge that a payment method has failed from one that Stripe has refused for a reason of the operator.

use protocol::billing::payments::Decline;
use serde_json::Value;

use super::{Answer, code_of};

/// After these codes the card networks and the banks allow no further attempt without the customer.
const FINAL: &str = "authentication_required incorrect_number lost_card pickup_card stolen_card \
    revocation_of_authorization revocation_of_all_authorizations highest_risk_level transaction_not_allowed \
    account_closed no_account debit_not_authorized bank_account_restricted bank_account_unusable \
    payment_method_bank_account_blocked payment_intent_mandate_invalid india_recurring_payment_mandate_canceled";
/// Stripe asks that the payer does not learn these codes.
const HIDDEN: [&str; 4] = ["fraudulent", "lost_card", "merchant_blacklist", "stolen_card"];

impl Answer {
    /// `None` unless another payment method would help.
    pub(super) fn decline(&self) -> Option<Decline> {
        let error = &self.json["error"];
        let is_invalid = matches!(self.status, 400 | 404);
        if is_invalid && is_unusable(error) {
            return Some(Decline { is_final: true, ..decline_of(error) });
        }
        let decline = decline_of(error);
        let is_of_bank =
            error["payment_intent"].is_object() || error.is_object() && decline.is_final;
        (self.status == 402 || is_invalid && is_of_bank).then_some(decline)
    }
}

/// An intent without an error was cancelled, because the bank wanted the customer.
pub(super) fn decline_of(error: &Value) -> Decline {
    let code = if error.is_null() { "authentication_required".to_owned() } else { code_of(error) };
    let is_final = FINAL.split(' ').any(|it| it == code || error["code"] == it)
        || error["advice_code"] == "do_not_try_again";
    let code = if HIDDEN.contains(&&*code) { "generic_decline".to_owned() } else { code };
    Decline { code, is_final }
}

/// Whether the method is detached, lacks its mandate, or has a type that the account no longer takes. Stripe documents
/// no code for the first, so its message counts too.
fn is_unusable(error: &Value) -> bool {
    let parameter = error["param"].as_str().unwrap_or_default();
    let message = error["message"].as_str().unwrap_or_default();
    ["payment_method", "mandate"].iter().any(|it| parameter.starts_with(it))
        || ["detached", "mandate"].iter().any(|it| message.contains(it))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn decline(status: u16, error: &Value) -> Option<Decline> {
        Answer { status, json: json!({"error": error}) }.decline()
    }

    #[test]
    fn only_a_fault_of_the_method_is_a_decline() {
        for (status, error, is_final) in [
            (402, json!({"decline_code": "insufficient_funds"}), Some(false)),
            (402, json!({"code": "account_closed", "decline_code": "generic_decline"}), Some(true)),
            (400, json!({"message": "It was detached from a Customer."}), Some(true)),
            (400, json!({"code": "payment_intent_mandate_invalid"}), Some(true)),
            (400, json!({"param": "payment_method_types"}), Some(true)),
            (400, json!({"code": "amount_too_small", "param": "amount"}), None),
            (404, Value::Null, None),
            (500, json!({"payment_intent": {}}), None),
        ] {
            assert_eq!(decline(status, &error).map(|it| it.is_final), is_final, "{error}");
        }
    }

    #[test]
    fn a_thief_does_not_learn_that_the_card_is_reported() {
        let hidden = Decline { code: "generic_decline".to_owned(), is_final: true };
        assert_eq!(decline(402, &json!({"decline_code": "stolen_card"})), Some(hidden));
    }
}
