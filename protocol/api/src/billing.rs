//! Prices, invoices, credits and payments in the HTTP API.

use std::collections::BTreeMap;

use protocol::billing::{self, Status, payments, terms};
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
    /// 10,000 are a cent, or the smallest unit of another currency.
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
    /// `draft`, `open`, `paid` or `void`.
    pub status: String,
    pub lines: Vec<InvoiceLine>,
    #[serde(default)]
    pub unit_prices: Vec<UnitPrice>,
    /// The part that credits pay at its closing, in cents.
    pub credit_minor: u64,
    /// The lines and the tax, less `credit_minor`. It never changes.
    pub total: Money,
    #[schema(format = DateTime)]
    pub paid_at: Option<String>,
    /// Counts the invoices of the customer without a gap; `null` for a draft.
    pub number: Option<String>,
    #[schema(format = DateTime)]
    pub issued_at: Option<String>,
    #[schema(format = DateTime)]
    pub due_at: Option<String>,
    /// The plan at its closing.
    pub plan: Option<String>,
    #[serde(default)]
    pub seller: Party,
    #[serde(default)]
    pub buyer: Party,
    #[serde(default)]
    pub subtotal_minor: u64,
    #[serde(default)]
    pub tax_percent: f64,
    #[serde(default)]
    pub tax_minor: u64,
    #[serde(default)]
    pub tax_note: String,
    #[serde(default)]
    pub footer: String,
    /// The money that it has got and kept, also from prepaid credits.
    #[serde(default)]
    pub paid_minor: u64,
    /// The part that the operator's credits have settled.
    #[serde(default)]
    pub granted_minor: u64,
    /// The part that was paid and given back.
    #[serde(default)]
    pub refunded_minor: u64,
    /// The amount that is left to pay now.
    #[serde(default)]
    pub due_minor: u64,
}

/// The seller or the buyer of an invoice. A field that is not known is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Party {
    pub name: String,
    pub address: String,
    pub tax_id: String,
    pub email: String,
}

impl From<terms::Party> for Party {
    fn from(terms::Party { name, address, tax_id, email }: terms::Party) -> Self {
        Self { name, address, tax_id, email }
    }
}

/// The units of a line that have one price.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UnitPrice {
    pub meter: String,
    pub quantity: u64,
    /// For the base fee, that of a whole month.
    pub unit_micros: u64,
    /// The units were priced under an earlier plan, or capped by a budget.
    pub average: bool,
}

/// A line of an invoice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct InvoiceLine {
    /// A meter, `allowance`, or `base` for the base fee, whose quantity is days.
    pub meter: String,
    /// It counts the included units too.
    pub quantity: u64,
    pub amount_minor: u64,
}

impl Invoice {
    /// An invoice of a tenant as the API shows it.
    #[must_use]
    pub fn of(tenant: TenantId, invoice: &billing::Invoice) -> Self {
        let booked = invoice.booked.as_deref().cloned().unwrap_or_default();
        let price = |it: &billing::UnitPrice| UnitPrice {
            meter: it.item.name().to_owned(),
            quantity: it.quantity,
            unit_micros: it.unit_micros,
            average: it.is_average,
        };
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
            unit_prices: booked.rates.iter().map(price).collect(),
            credit_minor: invoice.credit_minor,
            total: Money {
                amount_minor: invoice.total_minor(),
                currency: invoice.currency().to_owned(),
            },
            number: invoice.reference(tenant),
            issued_at: (booked.sequence > 0).then(|| booked.issued_at.to_string()),
            due_at: booked.due_at.map(|at| at.to_string()),
            plan: booked.plan,
            seller: booked.seller.into(),
            buyer: booked.details.buyer.into(),
            subtotal_minor: invoice.subtotal_minor(),
            tax_percent: f64::from(booked.details.tax_rate) / 10_000.0,
            tax_minor: booked.tax_minor,
            tax_note: booked.details.tax_note,
            footer: booked.footer,
            paid_minor: booked.paid_minor,
            granted_minor: booked.granted_minor,
            refunded_minor: booked.refunded_minor,
            due_minor: invoice.due_minor(),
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
    /// 10,000 are a cent, or the smallest unit of another currency.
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
    /// `pending`, `processing`, `confirmed`, `failed` or `expired`. Only `confirmed` is final.
    pub status: String,
    pub amount_minor: u64,
    pub currency: String,
    pub order_id: String,
    /// The invoice that it pays first. The rest pays other open invoices, and then becomes a credit.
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
    /// `checkout`, `automatic` for a charge of the saved payment method, or `manual`.
    #[serde(default)]
    pub source: String,
    /// The id of its payment intent at Stripe.
    pub provider_id: Option<String>,
    /// The provider's code for its failure.
    pub failure: Option<String>,
    #[serde(default)]
    pub refunded_minor: u64,
    /// `open`, `won` or `lost`.
    pub dispute: Option<String>,
    /// The money that a lost dispute has taken back.
    #[serde(default)]
    pub lost_minor: u64,
}

impl Payment {
    /// A payment as the API shows it at a time.
    #[must_use]
    pub fn of(payment: payments::Payment, now: Time) -> Self {
        Self {
            status: payment.status_at(now).name().to_owned(),
            currency: payment.currency().to_owned(),
            expires_at: payment.expires_at().to_string(),
            lost_minor: payment.lost_minor(),
            id: payment.id,
            amount_minor: payment.order.amount_minor,
            order_id: payment.order.order_id,
            invoice: payment.order.invoice,
            plan: payment.order.plan.map(|plan| plan.to_string()),
            url: payment.url,
            created_at: payment.created_at.to_string(),
            confirmed_at: payment.confirmed_at.map(|at| at.to_string()),
            source: payment.source.name().to_owned(),
            provider_id: payment.intent,
            failure: payment.failure.map(|it| it.code),
            refunded_minor: payment.refunded_minor,
            dispute: payment.dispute.map(|it| it.name().to_owned()),
        }
    }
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
