//! Client calls for invoices, credits and payments.

pub use api::billing::{
    Credit, Credits, Invoice, InvoiceLine, MeterDay, MeterExport, Party, Payment, Price, Pricing,
    TenantCosts, Tier, UnitPrice,
};
use api::records::DeletedRecord;
use protocol::billing::CURRENCY;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

/// A new payment, in the currency of the cluster.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewPayment {
    pub amount_minor: u64,
    pub order_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invoice: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
}

/// A new credit.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewCredit {
    pub amount_minor: u64,
    pub reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
}

const INVOICES: &str = "/v1/invoices";
const PAYMENTS: &str = "/v1/payments";
const TENANTS: &str = "/v1/tenants";
const EXPORT: &str = "meter-export";

impl Client {
    /// The currency of the cluster. Earlier releases name none, and have US dollars.
    pub async fn currency(&self) -> Result<String, ClientError> {
        let answer = match self.json::<Value>(Call::get("/v1/me")).await {
            // An operator is no tenant.
            Err(ClientError::Problem(problem)) if matches!(problem.status, 400 | 403) => {
                self.json(Call::get("/v1/books/terms")).await
            }
            answer => answer,
        };
        match answer {
            Ok(answer) => Ok(answer.body["currency"].as_str().unwrap_or(CURRENCY).to_owned()),
            Err(ClientError::Problem(problem)) if problem.status == 404 => Ok(CURRENCY.to_owned()),
            Err(error) => Err(error),
        }
    }

    /// A page of the invoices, oldest first.
    pub async fn invoices(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Invoice>>, ClientError> {
        self.json(Call::get(INVOICES).query("cursor", cursor)).await
    }

    pub async fn invoice(&self, id: &str) -> Result<Answer<Invoice>, ClientError> {
        self.json(Call::get(INVOICES).segment(id)).await
    }

    /// The invoice of the running period, or its usage at the prices of another plan.
    pub async fn upcoming_invoice(
        &self,
        plan: Option<&str>,
    ) -> Result<Answer<Invoice>, ClientError> {
        self.json(Call::get(INVOICES).segment("upcoming").query("plan", plan)).await
    }

    /// A line of an invoice by day and key, or without a line all meters by day. The id may be `upcoming`.
    pub async fn invoice_usage(
        &self,
        id: &str,
        line: Option<u32>,
    ) -> Result<Answer<List<MeterDay>>, ClientError> {
        let mut call = Call::get(INVOICES).segment(id);
        if let Some(line) = line {
            call = call.segment("lines").segment(line.to_string());
        }
        self.json(call.segment("usage")).await
    }

    /// Closes the running period of a tenant; for operators.
    pub async fn close_period(&self, tenant: &str) -> Result<Answer<Invoice>, ClientError> {
        let call = Call::post(TENANTS).segment(tenant).segment("invoices");
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn credits(&self) -> Result<Answer<Credits>, ClientError> {
        self.json(Call::get("/v1/credits")).await
    }

    /// Gives a tenant a credit; for operators. `idempotency_key` makes it safe to repeat.
    pub async fn grant_credit(
        &self,
        tenant: &str,
        credit: &NewCredit,
        idempotency_key: &str,
    ) -> Result<Answer<Credit>, ClientError> {
        let call = Call::post(TENANTS).segment(tenant).segment("credits").json(credit)?;
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Begins a payment. `idempotency_key` makes it safe to repeat.
    pub async fn create_payment(
        &self,
        payment: &NewPayment,
        idempotency_key: &str,
    ) -> Result<Answer<Payment>, ClientError> {
        let first = self.create_payment_in(CURRENCY, payment, idempotency_key).await;
        // Only a cluster with another currency costs further requests.
        if matches!(&first, Err(ClientError::Problem(problem)) if problem.status == 422)
            && let Ok(currency) = self.currency().await
            && currency != CURRENCY
        {
            return self.create_payment_in(&currency, payment, idempotency_key).await;
        }
        first
    }

    /// Like [`Self::create_payment`], but a cluster with another currency refuses it.
    pub async fn create_payment_in(
        &self,
        currency: &str,
        payment: &NewPayment,
        idempotency_key: &str,
    ) -> Result<Answer<Payment>, ClientError> {
        let mut body = json!(payment);
        body["currency"] = currency.into();
        self.json(Call::post(PAYMENTS).json(&body)?.idempotency_key(idempotency_key)).await
    }

    pub async fn payment(&self, id: &str) -> Result<Answer<Payment>, ClientError> {
        self.json(Call::get(PAYMENTS).segment(id)).await
    }

    /// A page of the payments, oldest first.
    pub async fn payments(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Payment>>, ClientError> {
        self.json(Call::get(PAYMENTS).query("cursor", cursor)).await
    }

    /// The resources and the money of a tenant in `current_month`, `last_month` or `ytd`; for operators.
    pub async fn tenant_costs(
        &self,
        tenant: &str,
        period: &str,
    ) -> Result<Answer<TenantCosts>, ClientError> {
        self.json(Call::get(TENANTS).segment(tenant).segment("costs").query("period", Some(period)))
            .await
    }

    /// The export of a tenant's meters to Stripe; for operators.
    pub async fn meter_export(&self, tenant: &str) -> Result<Answer<MeterExport>, ClientError> {
        self.json(Call::get(TENANTS).segment(tenant).segment(EXPORT)).await
    }

    pub async fn put_meter_export(
        &self,
        tenant: &str,
        customer: &str,
        meters: &[String],
    ) -> Result<Answer<MeterExport>, ClientError> {
        let call = Call::put(TENANTS).segment(tenant).segment(EXPORT);
        let call = call.json(&json!({"customer": customer, "meters": meters}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_meter_export(
        &self,
        tenant: &str,
    ) -> Result<Answer<DeletedRecord>, ClientError> {
        let call = Call::delete(TENANTS).segment(tenant).segment(EXPORT);
        self.json(call.idempotency_key(new_idempotency_key())).await
    }
}
