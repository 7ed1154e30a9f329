//! Client calls for the operator's terms and books.

pub use api::books::{
    BillingTerms, BookCustomer, BookEntry, BookInvoice, BookPayment, BooksComparison, BooksSummary,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::account::{BillingAccount, PartyChange};
use crate::billing::Invoice;
use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const BOOKS: &str = "/v1/books";
const TERMS: &str = "/v1/books/terms";
const CUSTOMERS: &str = "/v1/books/customers";
const PAGE: u32 = 1_000;

/// The fields of the terms that change.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct TermsChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller: Option<PartyChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub footer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collect: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due_days: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_days: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_days: Option<Vec<u16>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notice_days: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minimum_minor: Option<u64>,
    /// `Some(None)` removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events_tenant: Option<Option<String>>,
}

/// The fields of a customer that the operator changes.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct CustomerChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buyer: Option<PartyChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tax_percent: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tax_note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collect: Option<bool>,
}

/// Selects rows of the books.
#[derive(Debug, Clone, Default)]
pub struct BooksFilter {
    /// The id of a tenant.
    pub customer: Option<String>,
    /// Not for customers.
    pub since: Option<String>,
    /// Not for customers.
    pub before: Option<String>,
    /// Only for invoices and payments.
    pub status: Option<String>,
}

/// A new entry that corrects the books.
#[derive(Debug, Clone, Serialize)]
pub struct Correction {
    #[serde(flatten)]
    pub kind: CorrectionKind,
    /// The default is all that is left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_minor: Option<u64>,
    /// The customer sees it.
    pub reason: String,
}

/// An invoice is named by its id or its number.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum CorrectionKind {
    Void {
        invoice: String,
    },
    Credit {
        invoice: String,
    },
    /// Money that has come without the provider.
    Payment {
        #[serde(skip_serializing_if = "Option::is_none")]
        invoice: Option<String>,
    },
    Refund {
        payment: String,
    },
}

/// The money of a deleted tenant, which stays in the books.
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct FinalBalance {
    pub open_minor: Option<u64>,
    pub prepaid_minor: Option<u64>,
}

impl BooksFilter {
    fn page(&self, list: &str, cursor: Option<&str>) -> Call {
        Call::get(BOOKS)
            .segment(list)
            .query("customer", self.customer.as_ref())
            .query("since", self.since.as_ref())
            .query("before", self.before.as_ref())
            .query("status", self.status.as_ref())
            .query("limit", Some(PAGE))
            .query("cursor", cursor)
    }
}

impl Client {
    /// The sums over all customers.
    pub async fn books_summary(&self) -> Result<Answer<BooksSummary>, ClientError> {
        self.json(Call::get(BOOKS)).await
    }

    /// The terms on which the cluster sells.
    pub async fn billing_terms(&self) -> Result<Answer<BillingTerms>, ClientError> {
        self.json(Call::get(TERMS)).await
    }

    /// Closed invoices keep their terms.
    pub async fn set_billing_terms(
        &self,
        change: &TermsChange,
    ) -> Result<Answer<BillingTerms>, ClientError> {
        let call = Call::patch(TERMS).json(change)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// A page of up to 1,000 invoices.
    pub async fn books_invoices(
        &self,
        filter: &BooksFilter,
        cursor: Option<&str>,
    ) -> Result<Answer<List<BookInvoice>>, ClientError> {
        self.json(filter.page("invoices", cursor)).await
    }

    /// A page of up to 1,000 payments.
    pub async fn books_payments(
        &self,
        filter: &BooksFilter,
        cursor: Option<&str>,
    ) -> Result<Answer<List<BookPayment>>, ClientError> {
        self.json(filter.page("payments", cursor)).await
    }

    /// A page of up to 1,000 entries.
    pub async fn books_entries(
        &self,
        filter: &BooksFilter,
        cursor: Option<&str>,
    ) -> Result<Answer<List<BookEntry>>, ClientError> {
        self.json(filter.page("entries", cursor)).await
    }

    /// A page of up to 1,000 customers.
    pub async fn books_customers(
        &self,
        filter: &BooksFilter,
        cursor: Option<&str>,
    ) -> Result<Answer<List<BookCustomer>>, ClientError> {
        self.json(filter.page("customers", cursor)).await
    }

    /// The account of a tenant, also of a deleted one.
    pub async fn books_customer(
        &self,
        tenant: &str,
    ) -> Result<Answer<BillingAccount>, ClientError> {
        self.json(Call::get(CUSTOMERS).segment(tenant)).await
    }

    /// Sets the tax rate and the address for the next invoices of a tenant.
    pub async fn update_customer(
        &self,
        tenant: &str,
        change: &CustomerChange,
    ) -> Result<Answer<BillingAccount>, ClientError> {
        let call = Call::patch(CUSTOMERS).segment(tenant).json(change)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// An invoice by its id or its number.
    pub async fn books_invoice(
        &self,
        tenant: &str,
        invoice: &str,
    ) -> Result<Answer<Invoice>, ClientError> {
        self.json(invoice_call(tenant, invoice)).await
    }

    /// An invoice as a page that can be printed or sent.
    pub async fn books_invoice_html(
        &self,
        tenant: &str,
        invoice: &str,
    ) -> Result<Answer<Bytes>, ClientError> {
        self.fetch(invoice_call(tenant, invoice).accept("text/html")).await
    }

    /// Books a correction. `idempotency_key` makes it safe to repeat.
    pub async fn correct_books(
        &self,
        tenant: &str,
        correction: &Correction,
        idempotency_key: &str,
    ) -> Result<Answer<BillingAccount>, ClientError> {
        let call = Call::post(CUSTOMERS).segment(tenant).segment("corrections").json(correction)?;
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Compares the payments in the books with those at Stripe.
    pub async fn compare_books(
        &self,
        since: Option<&str>,
        before: Option<&str>,
    ) -> Result<Answer<BooksComparison>, ClientError> {
        self.json(
            Call::get(BOOKS).segment("comparison").query("since", since).query("before", before),
        )
        .await
    }

    /// Like [`Self::delete_tenant`], and returns the money that is left.
    pub async fn delete_tenant_with_balance(
        &self,
        id: &str,
    ) -> Result<Answer<FinalBalance>, ClientError> {
        self.json(Call::delete("/v1/tenants").segment(id)).await
    }
}

fn invoice_call(tenant: &str, invoice: &str) -> Call {
    Call::get(CUSTOMERS).segment(tenant).segment("invoices").segment(invoice)
}
