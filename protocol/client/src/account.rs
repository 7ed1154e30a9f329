//! Client calls for the billing account of a tenant: its plan, its payment method and its address.

pub use api::customers::{BillingAccount, Offer, SetupPage};
use serde::Serialize;
use serde_json::json;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const ACCOUNT: &str = "/v1/account";
const PLAN: &str = "/v1/account/plan";
const METHOD: &str = "/v1/account/payment-method";

/// New fields of a seller or a buyer. An empty text clears a field.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct PartyChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tax_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
}

/// The fields of its account that a tenant changes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct AccountChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buyer: Option<PartyChange>,
    /// `Some(None)` removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spending_cap_minor: Option<Option<u64>>,
}

impl Client {
    /// The plan, the payment method and the debts of the tenant.
    pub async fn account(&self) -> Result<Answer<BillingAccount>, ClientError> {
        self.json(Call::get(ACCOUNT)).await
    }

    /// Sets the address for the next invoices, or caps the spending.
    pub async fn update_account(
        &self,
        change: &AccountChange,
    ) -> Result<Answer<BillingAccount>, ClientError> {
        let call = Call::patch(ACCOUNT).json(change)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// The plans that the tenant can choose.
    pub async fn offered_plans(&self) -> Result<Answer<List<Offer>>, ClientError> {
        self.json(Call::get(ACCOUNT).segment("plans")).await
    }

    /// A plan with a higher fee begins at once, and another when the month ends.
    pub async fn choose_plan(&self, plan: &str) -> Result<Answer<BillingAccount>, ClientError> {
        let call = Call::put(PLAN).json(&json!({"plan": plan}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// Ends the plan with the month or with the trial.
    pub async fn cancel_plan(&self) -> Result<Answer<BillingAccount>, ClientError> {
        let call = Call::delete(PLAN);
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// Opens the page on which a person saves a payment method. The plan is chosen when that is done.
    pub async fn save_payment_method(
        &self,
        plan: Option<&str>,
    ) -> Result<Answer<SetupPage>, ClientError> {
        let body = plan.map_or_else(|| json!({}), |plan| json!({"plan": plan}));
        self.json(Call::post(METHOD).json(&body)?.idempotent()).await
    }

    /// Later invoices are no longer charged to it.
    pub async fn remove_payment_method(&self) -> Result<Answer<BillingAccount>, ClientError> {
        let call = Call::delete(METHOD);
        self.json(call.idempotency_key(new_idempotency_key())).await
    }
}
