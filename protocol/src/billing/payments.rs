//! Payments. Each is a record of its tenant in JSON and a row of the books in bytes, so its fields never change.

use serde::{Deserialize, Serialize};

use super::CURRENCY;
use crate::id::{InvoiceId, base62_of_u128};
use crate::{Name, TenantId, Time};

/// The life of the page on which a person pays.
pub const PAGE_MS: u64 = 3_600_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Payment {
    /// A `PaymentId` followed by the digits of the tenant, which an event has no other way to name.
    pub id: String,
    pub status: Status,
    pub order: Order,
    pub url: Option<String>,
    /// Nodes differ in their default, and Stripe refuses a repeated call with another one.
    pub return_url: String,
    pub created_at: Time,
    pub confirmed_at: Option<Time>,
    /// `None` is the currency of earlier releases.
    pub currency: Option<String>,
    pub source: Source,
    /// Set if its page was made long after it.
    pub renewed_at: Option<Time>,
    /// The ids of its customer, its Checkout session and its payment intent at Stripe.
    pub customer: Option<String>,
    pub session: Option<String>,
    pub intent: Option<String>,
    pub failure: Option<Decline>,
    pub refunded_minor: u64,
    pub dispute: Option<Dispute>,
}

/// The request for a payment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    pub amount_minor: u64,
    pub order_id: String,
    pub invoice: Option<String>,
    pub plan: Option<Name>,
}

/// The state of a payment at its provider.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    #[default]
    Pending,
    Confirmed,
    Failed,
    Expired,
    /// The payer has done their part, and the bank needs days.
    Processing,
}

/// The origin of a payment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// The tenant, on a page of the provider.
    #[default]
    Checkout,
    /// The reader of a mail, on such a page. The payment method is saved.
    Link,
    /// skep, with a saved payment method.
    Charge(Method),
    /// The operator, for money that came in another way.
    Manual,
}

/// A payment method that Stripe keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Method {
    pub id: String,
    /// Stripe's name of its type, such as `card`.
    pub kind: String,
    /// For its owner, such as `visa 4242`.
    pub label: String,
}

/// The reason for which a payment has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decline {
    pub code: String,
    /// Another attempt without the customer would fail too.
    pub is_final: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dispute {
    Open,
    Won,
    Lost { amount_minor: u64 },
}

impl Payment {
    /// The tenant of a payment.
    #[must_use]
    pub fn tenant_of(id: &str) -> Option<TenantId> {
        let is_id = id.len() <= 64 && id.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
        let digits = id.get(id.len().checked_sub(base62_of_u128(0).len())?..).filter(|_| is_id)?;
        TenantId::parse(&format!("tnt_{digits}")).ok()
    }

    #[must_use]
    pub fn currency(&self) -> &str {
        self.currency.as_deref().unwrap_or(CURRENCY)
    }

    /// The number of the invoice that it pays first.
    #[must_use]
    pub fn invoice(&self) -> Option<u64> {
        InvoiceId::parse(self.order.invoice.as_ref()?).ok()?.number(Self::tenant_of(&self.id)?)
    }

    #[must_use]
    pub fn expires_at(&self) -> Time {
        self.renewed_at.unwrap_or(self.created_at).plus_ms(PAGE_MS)
    }

    /// Whether skep has begun it with a saved payment method.
    #[must_use]
    pub fn is_charge(&self) -> bool {
        matches!(self.source, Source::Charge(_))
    }

    /// A page expires without a report. A charge is pending until Stripe has answered.
    #[must_use]
    pub fn status_at(&self, now: Time) -> Status {
        let is_over =
            self.status == Status::Pending && !self.is_charge() && now >= self.expires_at();
        if is_over { Status::Expired } else { self.status }
    }

    /// The money that the payer's bank has taken back.
    #[must_use]
    pub fn lost_minor(&self) -> u64 {
        let Some(Dispute::Lost { amount_minor }) = self.dispute else { return 0 };
        amount_minor.min(self.order.amount_minor.saturating_sub(self.refunded_minor))
    }

    /// The money that has arrived and has not gone back.
    #[must_use]
    pub fn kept_minor(&self) -> u64 {
        let received = if self.status == Status::Confirmed { self.order.amount_minor } else { 0 };
        received.saturating_sub(self.refunded_minor + self.lost_minor())
    }
}

impl Status {
    pub const ALL: [Self; 5] =
        [Self::Pending, Self::Processing, Self::Confirmed, Self::Failed, Self::Expired];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Processing => "processing",
            Self::Confirmed => "confirmed",
            Self::Failed => "failed",
            Self::Expired => "expired",
        }
    }

    /// Whether a report of another status is news. Reports come late, twice and in any order.
    #[must_use]
    pub fn can_become(self, next: Self) -> bool {
        match next {
            Self::Pending => false,
            Self::Expired => self == Self::Pending,
            Self::Processing => matches!(self, Self::Pending | Self::Expired),
            Self::Failed => matches!(self, Self::Pending | Self::Processing),
            Self::Confirmed => self != Self::Confirmed,
        }
    }
}

impl Source {
    /// The name in the API.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Checkout | Self::Link => "checkout",
            Self::Charge(_) => "automatic",
            Self::Manual => "manual",
        }
    }
}

impl Dispute {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Won => "won",
            Self::Lost { .. } => "lost",
        }
    }
}
