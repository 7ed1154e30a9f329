//! Plans: the limits, prices and features of tenants.

use std::collections::BTreeSet;

use crate::codec::extended;
use crate::prices::{Meter, Price, Pricing, Rate, Rounding, Unit};
use crate::versions::ProtocolRange;
use crate::{Name, Time};

mod limits;
mod stored;

pub use limits::{LIMITS, Limit, Limits, Override, Overrides};

/// Most plans in a cluster.
pub const PLANS_MAX: usize = 200;
/// Most features of a plan.
pub const FEATURES_MAX: usize = 64;
/// Feature of a plan: its tenants share results in the result cache.
pub const SHARED_CACHE: &str = "shared_cache";
/// Built-in plans charge this fraction of the unit price for a cached document: a tenth.
const CACHED_SHARE: u64 = 10;
/// Most models that a plan can list.
pub const PLAN_MODELS_MAX: usize = 64;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// The built-in plans, which every new cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BuiltInPlan {
    Trial,
    Starter,
    Professional,
    Enterprise,
}

/// A plan: the limits, prices and features of its tenants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub name: Name,
    /// Number of changes, from 1; used as the `ETag`.
    pub version: u64,
    pub limits: Limits,
    /// Price of a unit in millionths of a US dollar.
    pub price_micros: u64,
    /// Price of a unit that the result cache answers. If it is above `price_micros`, that price applies.
    pub cached_price_micros: u64,
    pub features: BTreeSet<Name>,
    /// Length of the trial in days; afterwards, requests of the tenant are rejected.
    pub trial_days: Option<u32>,
    /// Models that its tenants may choose besides the built-in one; `None` is all models.
    pub models: Option<BTreeSet<Name>>,
    /// Model of requests that name none; `None` is the built-in one.
    pub default_model: Option<Name>,
    pub pricing: Pricing,
}

extended!(Plan {
    name, version, limits, price_micros, cached_price_micros, features, trial_days, models,
    default_model + pricing
});

impl Plan {
    /// The name in the API.
    #[must_use]
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// Price of one unit in millionths of a US dollar.
    #[must_use]
    pub fn unit_price_micros(&self) -> u64 {
        self.price_micros
    }

    /// Price of a unit that the result cache answers, in millionths of a US dollar. It is never above the
    /// price of other documents, so the amount that is reserved for a job is always enough.
    #[must_use]
    pub fn cached_price_micros(&self) -> u64 {
        let of_tiers = self.pricing.prices.get(&Meter::Documents).map(Price::highest_micros);
        self.cached_price_micros.min(of_tiers.unwrap_or(self.price_micros))
    }

    /// The prices of some work.
    #[must_use]
    pub fn rate(&self, unit: Unit) -> Rate<'_> {
        self.pricing.rate(unit, self.price_micros, self.cached_price_micros)
    }

    /// Whether a meter has a price or a limit, so that each use needs a log entry.
    #[must_use]
    pub fn prices(&self, meter: Meter) -> bool {
        self.pricing.prices.contains_key(&meter)
    }

    /// Whether it can cost anything.
    #[must_use]
    pub fn is_paid(&self) -> bool {
        self.pricing.base_minor > 0
            || self.price_micros > 0
            || self.pricing.prices.values().any(|price| price.highest_micros() > 0)
    }

    /// This plan at the prices of another.
    #[must_use]
    pub fn priced_as(&self, other: &Self) -> Self {
        let Self { price_micros, cached_price_micros, .. } = *other;
        Self { price_micros, cached_price_micros, pricing: other.pricing.clone(), ..self.clone() }
    }

    /// How its invoices are rounded.
    #[must_use]
    pub fn rounding(&self) -> Rounding {
        if self.pricing.prices.is_empty() { Rounding::SumUp } else { Rounding::LinesHalfUp }
    }

    /// Whether its tenants share cached results with other such tenants. Each can then learn from the
    /// response that another tenant has scored the same document.
    #[must_use]
    pub fn shares_cache(&self) -> bool {
        self.features.iter().any(|feature| feature.as_str() == SHARED_CACHE)
    }

    /// Weight of its tenants when shards and workers share inference time among tenants.
    #[must_use]
    pub fn weight(&self) -> u64 {
        let shipped = || BuiltInPlan::ALL.into_iter().find(|shipped| shipped.name() == self.name());
        self.limits.weight.unwrap_or_else(|| shipped().map_or(1, BuiltInPlan::weight))
    }

    /// Whether requests of its tenants may name this model.
    #[must_use]
    pub fn may_use(&self, model: &Name) -> bool {
        let listed = self.models.as_ref().is_none_or(|models| models.contains(model));
        listed || self.default_model.as_ref() == Some(model)
    }

    /// End of the trial of a tenant that was created at `created_at`.
    #[must_use]
    pub fn trial_ends(&self, created_at: Time) -> Option<Time> {
        self.trial_days.map(|days| created_at.plus_ms(u64::from(days) * DAY_MS))
    }
}

impl BuiltInPlan {
    /// Every plan, smallest first.
    pub const ALL: [Self; 4] = [Self::Trial, Self::Starter, Self::Professional, Self::Enterprise];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Trial => "trial",
            Self::Starter => "starter",
            Self::Professional => "professional",
            Self::Enterprise => "enterprise",
        }
    }

    /// Weight of its tenants.
    #[must_use]
    pub fn weight(self) -> u64 {
        match self {
            Self::Trial | Self::Starter => 1,
            Self::Professional => 2,
            Self::Enterprise => 4,
        }
    }

    fn features(self) -> &'static [&'static str] {
        match self {
            Self::Trial => &["basic_extraction"],
            Self::Starter => &["basic_extraction", "api_access"],
            Self::Professional => &["basic_extraction", "api_access", "batch_processing"],
            Self::Enterprise => &[
                "basic_extraction",
                "api_access",
                "batch_processing",
                "advanced_extraction",
                "custom_models",
            ],
        }
    }

    /// The plan in a cluster that is founded with a protocol version. Earlier versions have no limit on stored bytes.
    #[must_use]
    pub fn plan_at(self, protocol_version: u16) -> Plan {
        const GB: u64 = 1_000_000_000;
        let bytes = match self {
            Self::Trial => GB,
            Self::Starter => 10 * GB,
            Self::Professional => 100 * GB,
            Self::Enterprise => 1_000 * GB,
        };
        let mut plan = self.plan();
        plan.limits.max_stored_bytes =
            (protocol_version >= ProtocolRange::ADMISSION).then_some(bytes);
        plan
    }

    /// The plan without the limits that depend on the protocol version.
    #[must_use]
    pub fn plan(self) -> Plan {
        let (per_month, price_micros) = match self {
            Self::Trial => (Some(1_000), 0),
            Self::Starter => (Some(10_000), 10_000),
            Self::Professional => (Some(100_000), 5_000),
            Self::Enterprise => (None, 2_000),
        };
        let limits = Limits {
            rate: Some(100),
            burst: Some(200),
            key_rate: Some(50),
            key_burst: Some(100),
            per_month,
            max_documents: Some(10_000),
            max_backlog: Some(1_000_000),
            ..Limits::default()
        };
        let features = self.features().iter().filter_map(|name| Name::parse(name).ok());
        Plan {
            name: Name::built_in(self.name()),
            version: 1,
            limits,
            price_micros,
            cached_price_micros: price_micros / CACHED_SHARE,
            features: features.collect(),
            trial_days: (self == Self::Trial).then_some(14),
            models: None,
            default_model: None,
            pricing: Pricing::default(),
        }
    }
}
