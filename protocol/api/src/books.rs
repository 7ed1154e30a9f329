//! The operator's terms and books.

use protocol::TenantId;
use protocol::billing::books::{Balance, Summary};
use protocol::billing::customers::Sums;
use protocol::billing::entries::Entry;
use protocol::billing::terms::{Terms, decimals};
use protocol::id::InvoiceId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::billing::{Invoice, Party, Payment};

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

/// Invoices count for their period unless they are void, and payments for their day in UTC.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BookSums {
    /// With tax. It is the sum of `paid_minor`, `credited_minor` and `open_minor`.
    pub invoiced_minor: u64,
    pub paid_minor: u64,
    /// By the operator's credits and by refunds.
    pub credited_minor: u64,
    pub open_minor: u64,
    /// The part of `paid_minor` and `open_minor` that is no tax.
    pub revenue_minor: u64,
    /// By confirmed payments.
    pub received_minor: u64,
    /// By refunds and lost disputes.
    pub returned_minor: u64,
}

/// The money of all customers.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BooksSummary {
    pub currency: String,
    /// The digits that an amount has after its point.
    pub decimals: u32,
    /// It counts deleted tenants too.
    pub customers: u64,
    /// The customers that are suspended for their debts.
    pub suspended: u64,
    pub overdue_invoices: u64,
    pub overdue_minor: u64,
    /// The payments that a bank has not completed yet.
    pub processing_minor: u64,
    /// The money that no invoice has used yet.
    pub prepaid_minor: u64,
    #[serde(flatten)]
    pub sums: BookSums,
    /// The oldest first.
    pub months: Vec<BookMonth>,
}

/// The money of all customers in one month.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BookMonth {
    /// Such as `2027-01`.
    pub period: String,
    #[serde(flatten)]
    pub sums: BookSums,
}

/// A closed invoice in the operator's list.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BookInvoice {
    pub tenant_id: String,
    pub tenant_name: String,
    pub currency: String,
    pub id: String,
    pub number: Option<String>,
    pub period: String,
    /// `open`, `paid` or `void`.
    pub status: String,
    /// It is open after its due date, and is no small amount that is carried forward.
    pub overdue: bool,
    #[schema(format = DateTime)]
    pub issued_at: Option<String>,
    #[schema(format = DateTime)]
    pub due_at: Option<String>,
    #[schema(format = DateTime)]
    pub paid_at: Option<String>,
    pub plan: Option<String>,
    pub buyer_name: String,
    pub buyer_tax_id: String,
    pub subtotal_minor: u64,
    pub tax_percent: f64,
    pub tax_minor: u64,
    pub paid_minor: u64,
    pub granted_minor: u64,
    pub refunded_minor: u64,
    pub due_minor: u64,
}

/// A payment in the operator's list. Its `url` is always `null`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct BookPayment {
    pub tenant_id: String,
    pub tenant_name: String,
    #[serde(flatten)]
    pub payment: Payment,
}

/// The money of one customer in all months.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BookCustomer {
    pub tenant_id: String,
    pub tenant_name: String,
    pub currency: String,
    #[serde(flatten)]
    pub sums: BookSums,
    pub overdue_minor: u64,
    pub processing_minor: u64,
    pub prepaid_minor: u64,
    /// Whether it is suspended for its debts.
    pub suspended: bool,
    pub deleted: bool,
}

/// The payments of the books beside those of Stripe. Each amount is net of refunds and lost disputes.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct BooksComparison {
    pub currency: String,
    /// The number of payments that either side has as received.
    pub payments: u64,
    pub books_minor: u64,
    pub provider_minor: u64,
    pub differences: Vec<BookDifference>,
}

/// A payment about which the books and Stripe disagree.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct BookDifference {
    pub tenant_id: String,
    pub payment: String,
    /// The id of the payment intent.
    pub provider_id: Option<String>,
    pub books_minor: u64,
    pub provider_minor: u64,
    /// `missing_in_books`, `missing_at_provider`, `paid_twice`, `status`, `amount`, `refund` or `dispute`.
    pub reason: String,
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

impl From<Sums> for BookSums {
    fn from(sums: Sums) -> Self {
        Self {
            invoiced_minor: sums.invoiced_minor,
            paid_minor: sums.paid_minor,
            credited_minor: sums.credited_minor,
            open_minor: sums.open_minor,
            revenue_minor: sums.revenue_minor,
            received_minor: sums.received_minor,
            returned_minor: sums.returned_minor,
        }
    }
}

impl BooksSummary {
    #[must_use]
    pub fn of(currency: &str, summary: Summary) -> Self {
        let Summary { balance, months, .. } = summary;
        let months = months
            .into_iter()
            .map(|(month, sums)| BookMonth { period: month.to_string(), sums: sums.into() });
        Self {
            currency: currency.to_owned(),
            decimals: decimals(currency),
            customers: balance.customers,
            suspended: balance.suspended,
            overdue_invoices: balance.overdue_invoices,
            overdue_minor: balance.overdue_minor,
            processing_minor: balance.processing_minor,
            prepaid_minor: balance.prepaid_minor,
            sums: balance.sums.into(),
            months: months.collect(),
        }
    }
}

impl BookInvoice {
    #[must_use]
    pub fn of(tenant: TenantId, tenant_name: String, invoice: Invoice, overdue: bool) -> Self {
        Self {
            tenant_id: tenant.to_string(),
            tenant_name,
            currency: invoice.total.currency,
            id: invoice.id,
            number: invoice.number,
            period: invoice.period,
            status: invoice.status,
            overdue,
            issued_at: invoice.issued_at,
            due_at: invoice.due_at,
            paid_at: invoice.paid_at,
            plan: invoice.plan,
            buyer_name: invoice.buyer.name,
            buyer_tax_id: invoice.buyer.tax_id,
            subtotal_minor: invoice.subtotal_minor,
            tax_percent: invoice.tax_percent,
            tax_minor: invoice.tax_minor,
            paid_minor: invoice.paid_minor,
            granted_minor: invoice.granted_minor,
            refunded_minor: invoice.refunded_minor,
            due_minor: invoice.due_minor,
        }
    }
}

impl BookCustomer {
    #[must_use]
    pub fn of(tenant: TenantId, tenant_name: String, currency: &str, balance: &Balance) -> Self {
        Self {
            tenant_id: tenant.to_string(),
            tenant_name,
            currency: currency.to_owned(),
            sums: balance.sums.into(),
            overdue_minor: balance.overdue_minor,
            processing_minor: balance.processing_minor,
            prepaid_minor: balance.prepaid_minor,
            suspended: balance.suspended > 0,
            deleted: balance.deleted > 0,
        }
    }
}
