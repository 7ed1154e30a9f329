//! Prices, invoices, credits and payments in the HTTP API.

use std::collections::BTreeMap;

use protocol::billing::{self, CURRENCY, Status};
use protocol::id::InvoiceId;
use protocol::prices::{self, Counts, Meter};
use protocol::{TenantId, Time};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Money;

/// The prices of a plan besides its unit price. A field that the plan does not set is absent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Pricing {
    /// The fee for a whole month, in cents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_minor: Option<u64>,
    /// The price of jobs with the priorities `high` and `urgent`, in percent.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub priority_percent: BTreeMap<String, u16>,
    /// By meter.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub prices: BTreeMap<String, Price>,
}

/// The price and the limit of a meter, for a calendar month.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Price {
    pub included: u64,
    /// It counts the included units too; `null` is unlimited.
    pub limit: Option<u64>,
    pub tiers: Vec<Tier>,
}

/// The price of the units after the previous tier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Tier {
    /// The last unit of the tier, counted from the first one that is not included.
    pub up_to: Option<u64>,
    /// Millionths of a US dollar.
    pub unit_micros: u64,
}

impl Pricing {
    /// The prices of a plan as the API shows them.
    #[must_use]
    pub fn of(pricing: &prices::Pricing) -> Self {
        let percents = [("high", pricing.high_percent), ("urgent", pricing.urgent_percent)];
        let percents = percents.into_iter().filter_map(|(name, it)| Some((name.to_owned(), it?)));
        let tier = |tier: &prices::Tier| Tier { up_to: tier.up_to, unit_micros: tier.unit_micros };
        let price = |(meter, price): (&Meter, &prices::Price)| {
            let tiers = price.tiers.iter().map(tier).collect();
            (meter.to_string(), Price { included: price.included, limit: price.limit, tiers })
        };
        Self {
            base_minor: (pricing.base_minor > 0).then_some(pricing.base_minor),
            priority_percent: percents.collect(),
            prices: pricing.prices.iter().map(price).collect(),
        }
    }
}

/// A count for every meter, by its name.
#[must_use]
pub fn meters(counts: &Counts) -> BTreeMap<String, u64> {
    Meter::ALL.map(|meter| (meter.to_string(), counts.get(&meter).copied().unwrap_or(0))).into()
}

/// The bill for a month, or for the part of it between two closings.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Invoice {
    pub id: String,
    /// The month, such as `2027-01`.
    pub period: String,
    #[schema(format = DateTime)]
    pub starts_at: String,
    /// For a draft, the time of the request.
    #[schema(format = DateTime)]
    pub ends_at: String,
    /// `draft`, `open` or `paid`.
    pub status: String,
    pub lines: Vec<InvoiceLine>,
    /// The part of the lines that credits pay, in cents.
    pub credit_minor: u64,
    /// The amount after credits.
    pub total: Money,
    #[schema(format = DateTime)]
    pub paid_at: Option<String>,
}

/// A line of an invoice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct InvoiceLine {
    /// A meter, or `base` for the base fee, whose quantity is days.
    pub meter: String,
    /// It counts the included units too.
    pub quantity: u64,
    pub amount_minor: u64,
}

impl Invoice {
    /// An invoice of a tenant as the API shows it.
    #[must_use]
    pub fn of(tenant: TenantId, invoice: &billing::Invoice) -> Self {
        let line = |&billing::Line { item, quantity, amount_minor }| InvoiceLine {
            meter: item.name().to_owned(),
            quantity,
            amount_minor,
        };
        Self {
            id: InvoiceId::of(tenant, invoice.number).to_string(),
            period: invoice.month.to_string(),
            starts_at: invoice.starts_at.to_string(),
            ends_at: invoice.ends_at.to_string(),
            status: invoice.status.name().to_owned(),
            lines: invoice.lines.iter().map(line).collect(),
            credit_minor: invoice.credit_minor,
            total: Money { amount_minor: invoice.total_minor(), currency: CURRENCY.to_owned() },
            paid_at: if let Status::Paid(at) = invoice.status {
                Some(at.to_string())
            } else {
                None
            },
        }
    }
}

/// The use of a meter on one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MeterDay {
    /// A meter, or `base`.
    pub meter: String,
    /// Date in the tenant's time zone.
    #[schema(format = Date)]
    pub date: String,
    /// `null` if the list is not divided by keys, and for usage that belongs to no single key.
    pub key_id: Option<u32>,
    pub quantity: u64,
    /// Millionths of a US dollar.
    pub amount_micros: u64,
}

/// Money that pays for later invoices.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Credit {
    pub id: u64,
    pub amount_minor: u64,
    /// The part that no invoice has used. It is not in the balance after `expires_at`.
    pub remaining_minor: u64,
    /// `active`, `used` or `expired`.
    pub status: String,
    pub reason: String,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub expires_at: Option<String>,
}

impl Credit {
    /// A credit as the API shows it at a time.
    #[must_use]
    pub fn of(credit: billing::Credit, now: Time) -> Self {
        let status = match (credit.remaining_minor, credit.available_minor(now)) {
            (0, _) => "used",
            (_, 0) => "expired",
            _ => "active",
        };
        Self {
            id: credit.number,
            amount_minor: credit.amount_minor,
            remaining_minor: credit.remaining_minor,
            status: status.to_owned(),
            reason: credit.reason,
            created_at: credit.created_at.to_string(),
            expires_at: credit.expires_at.map(|at| at.to_string()),
        }
    }
}

/// Response of `GET /v1/credits`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Credits {
    /// The money in all credits that have not expired, in cents.
    pub balance_minor: u64,
    /// At most 200 credits: first the active ones, and the newest among them.
    pub data: Vec<Credit>,
    pub has_more: bool,
}

/// A payment through the provider of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Payment {
    pub id: String,
    /// `pending`, `confirmed`, `failed` or `expired`. Only `confirmed` is final.
    pub status: String,
    pub amount_minor: u64,
    pub currency: String,
    pub order_id: String,
    /// The invoice that it pays; without one it becomes a credit.
    pub invoice: Option<String>,
    /// The plan that the tenant gets with it.
    pub plan: Option<String>,
    /// The provider's page on which a person pays.
    pub url: Option<String>,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub expires_at: String,
    #[schema(format = DateTime)]
    pub confirmed_at: Option<String>,
}

/// The response to an event of the payment provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PaymentEventReceipt {
    /// `false` for an event that is repeated, outdated or about something else.
    pub applied: bool,
}

/// The resources that a tenant has taken in a period, beside its money.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TenantCosts {
    pub period: String,
    /// Time in handlers of requests, inference, searches and file readers.
    pub cpu_ms: u64,
    pub request_bytes: u64,
    pub response_bytes: u64,
    pub meters: BTreeMap<String, u64>,
    /// The price of its usage in cents, without base fees.
    pub usage_minor: u64,
    /// The lines of its invoices, before credits.
    pub invoiced_minor: u64,
    /// Its confirmed payments.
    pub paid_minor: u64,
}

/// The export of a tenant's meters to Stripe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MeterExport {
    /// The id of the customer at Stripe.
    pub customer: String,
    /// The units that Stripe has accepted, by meter.
    pub sent: BTreeMap<String, u64>,
    /// The units that skep has counted and Stripe has not accepted yet.
    pub unsent: BTreeMap<String, u64>,
    /// The reason for which the last attempt failed.
    pub error: Option<String>,
    #[schema(format = DateTime)]
    pub next_at: String,
}
