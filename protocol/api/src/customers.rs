//! The billing account of a tenant, and the plans that it can buy.

use protocol::Time;
use protocol::billing::books::Statement;
use protocol::billing::customers::Next;
use protocol::billing::terms::decimals;
use protocol::plans::Plan;
use protocol::tenants::Status;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::billing::{Party, Pricing};

/// The plan, the payment method and the debts of a tenant.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BillingAccount {
    pub tenant_id: String,
    pub name: String,
    /// `trial`, `active`, `past_due`, `unpaid` while it is suspended for its debts, `expired`, `cancelled` or `deleted`.
    pub status: String,
    pub currency: String,
    /// The digits that an amount has after its point.
    pub decimals: u32,
    /// Whether skep charges, reminds and suspends it.
    pub collect: bool,
    /// With the prices that it pays now.
    pub plan: Option<Offer>,
    #[schema(format = DateTime)]
    pub trial_ends_at: Option<String>,
    #[schema(format = DateTime)]
    pub period_ends_at: String,
    /// Its plan from `period_ends_at` on, after a downgrade.
    pub next_plan: Option<String>,
    /// The end of its plan, after a cancellation.
    #[schema(format = DateTime)]
    pub cancels_at: Option<String>,
    /// The first month with `new_prices`.
    pub new_prices_from: Option<String>,
    pub new_prices: Option<Offer>,
    /// Such as `visa 4242`.
    pub payment_method: Option<String>,
    /// Whether it can save a payment method.
    pub can_save_method: bool,
    /// A smaller payment is refused; `null` if the cluster has no provider.
    pub payment_minor_min: Option<u64>,
    /// The id of its customer at Stripe.
    pub provider_id: Option<String>,
    pub buyer: Party,
    pub tax_percent: f64,
    pub tax_note: String,
    /// Its own limit on the usage of a month, without the base fee and the tax.
    pub spending_cap_minor: Option<u64>,
    /// The rest of all its open invoices.
    pub open_minor: u64,
    pub overdue_minor: u64,
    /// The payments that its bank is still working on.
    pub processing_minor: u64,
    pub prepaid_minor: u64,
    #[schema(format = DateTime)]
    pub next_charge_at: Option<String>,
    /// Set from the reminder on.
    #[schema(format = DateTime)]
    pub suspends_at: Option<String>,
}

/// A plan as a customer sees it.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Offer {
    pub name: String,
    pub unit_price_micros: u64,
    #[serde(flatten)]
    pub pricing: Pricing,
    pub limits: crate::tenants::Limits,
    pub features: Vec<String>,
    /// Counted from the creation of the tenant.
    pub trial_days: Option<u32>,
}

/// The page on which a person saves a payment method.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct SetupPage {
    pub url: String,
}

impl BillingAccount {
    /// An account without the fields that depend on the provider and on the list of plans.
    #[must_use]
    pub fn of(statement: &Statement) -> Self {
        let Statement { customer, terms, balance, month_ends_at, .. } = statement;
        let tenant = statement.tenant.as_ref();
        let subscription = &customer.subscription;
        let end = tenant.and_then(|it| it.trial_ends_at);
        let shown = |time: Option<Time>| time.map(|it| it.to_string());
        let (next_plan, cancels_at) = match &subscription.next {
            Some(Next::Plan(plan)) => (Some(plan.name.to_string()), None),
            Some(Next::End) => (None, Some(*month_ends_at)),
            None => (None, end.filter(|_| subscription.is_cancelled)),
        };
        let status = status(statement);
        Self {
            tenant_id: statement.id.to_string(),
            name: customer.name.clone(),
            status: status.to_owned(),
            currency: terms.currency.clone(),
            decimals: decimals(&terms.currency),
            collect: customer.is_collected(terms),
            plan: tenant.map(|it| Offer::of(&it.plan)),
            trial_ends_at: shown(end.filter(|_| status != "cancelled")),
            period_ends_at: month_ends_at.to_string(),
            next_plan,
            cancels_at: shown(cancels_at),
            new_prices_from: subscription.new_prices_from.map(|month| month.to_string()),
            new_prices: None,
            payment_method: customer.method.as_ref().map(|it| it.label.clone()),
            can_save_method: false,
            payment_minor_min: None,
            provider_id: customer.provider_id.clone(),
            buyer: customer.details.buyer.clone().into(),
            tax_percent: f64::from(customer.details.tax_rate) / 10_000.0,
            tax_note: customer.details.tax_note.clone(),
            spending_cap_minor: tenant.and_then(|it| it.standing.cap_minor),
            open_minor: balance.sums.open_minor,
            overdue_minor: balance.overdue_minor,
            processing_minor: balance.processing_minor,
            prepaid_minor: balance.prepaid_minor,
            next_charge_at: shown(customer.charges_at(terms)),
            suspends_at: shown(customer.suspends_at(terms)),
        }
    }
}

impl Offer {
    #[must_use]
    pub fn of(plan: &Plan) -> Self {
        Self {
            name: plan.name.to_string(),
            unit_price_micros: plan.price_micros,
            pricing: Pricing::of(&plan.pricing),
            limits: plan.limits.into(),
            features: plan.features.iter().map(ToString::to_string).collect(),
            trial_days: plan.trial_days,
        }
    }
}

fn status(Statement { tenant, customer, balance, now, .. }: &Statement) -> &'static str {
    let Some(tenant) = tenant else { return "deleted" };
    match tenant.plan_status(*now) {
        _ if tenant.standing.is_unpaid => "unpaid",
        Status::Expired if customer.subscription.is_cancelled => "cancelled",
        Status::Active if balance.overdue_minor > balance.processing_minor => "past_due",
        status @ (Status::Trial | Status::Active | Status::Suspended | Status::Expired) => {
            status.name()
        }
    }
}
