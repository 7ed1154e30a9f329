//! The operator's terms and books.

use protocol::TenantId;
use protocol::billing::entries::Entry;
use protocol::billing::terms::{Terms, decimals};
use protocol::id::InvoiceId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::billing::Party;

/// The terms on which the operator sells.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BillingTerms {
    pub currency: String,
    /// The digits that an amount has after its point.
    pub decimals: u32,
    pub seller: Party,
    pub footer: String,
    /// Whether skep charges, reminds and suspends customers.
    pub collect: bool,
    pub due_days: u16,
    pub grace_days: u16,
    pub retry_days: Vec<u16>,
    pub notice_days: u16,
    /// A smaller debt is carried forward.
    pub minimum_minor: u64,
    /// The tenant whose feed gets all entries as `books.entry`.
    pub events_tenant: Option<String>,
    pub version: u64,
}

/// Something that has happened to the money or the plan of a customer.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BookEntry {
    pub tenant_id: String,
    pub tenant_name: String,
    /// Counted from 1 for each customer.
    pub number: u64,
    #[schema(format = DateTime)]
    pub at: String,
    /// Such as `invoice.created` or `payment.refunded`.
    #[serde(rename = "type")]
    pub kind: String,
    pub amount_minor: u64,
    pub currency: String,
    pub invoice: Option<String>,
    pub payment: Option<String>,
    /// A reason, the number of an invoice, or the name of a plan.
    pub note: String,
}

impl From<Terms> for BillingTerms {
    fn from(terms: Terms) -> Self {
        Self {
            decimals: decimals(&terms.currency),
            minimum_minor: terms.collected_minor_min(),
            currency: terms.currency,
            seller: terms.seller.into(),
            footer: terms.footer,
            collect: terms.collects,
            due_days: terms.due_days,
            grace_days: terms.grace_days,
            retry_days: terms.retry_days,
            notice_days: terms.notice_days,
            events_tenant: terms.events_tenant.map(|it| it.to_string()),
            version: terms.version,
        }
    }
}

impl BookEntry {
    #[must_use]
    pub fn of(tenant: TenantId, tenant_name: &str, currency: &str, entry: Entry) -> Self {
        Self {
            tenant_id: tenant.to_string(),
            tenant_name: tenant_name.to_owned(),
            number: entry.number,
            at: entry.at.to_string(),
            kind: entry.kind.name().to_owned(),
            amount_minor: entry.amount_minor,
            currency: currency.to_owned(),
            invoice: entry.invoice.map(|number| InvoiceId::of(tenant, number).to_string()),
            payment: entry.payment,
            note: entry.note,
        }
    }
}
