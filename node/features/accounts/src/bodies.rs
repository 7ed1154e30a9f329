//! Request bodies for tenants and plans.

use std::collections::BTreeSet;

use protocol::Name;
use protocol::addresses::Addresses;
use protocol::features::Feature;
use protocol::limits::{Policies, Policy};
use protocol::plans::{
    BuiltInPlan, FEATURES_MAX, LIMITS, Limit, Limits, Override, Overrides, PLAN_MODELS_MAX, Plan,
};
use protocol::prices::{Meter, Price, Pricing};
use protocol::tenants::Change;
use web::json::fields::{ip_allow, zone};
use web::json::{FromShape, Item, Object, request_schemas};

use crate::prices::{self, PRICE_MICROS_MAX};

const TRIAL_DAYS_MAX: u32 = 3_650;

/// Body of `POST /v1/tenants`.
#[derive(Debug)]
pub(super) struct Create {
    pub(super) name: Name,
    pub(super) plan: Name,
    pub(super) overrides: Overrides,
    pub(super) domain: Option<Name>,
    pub(super) time_zone: Option<Name>,
    pub(super) region: Option<Name>,
    pub(super) ip_allow: Option<Addresses>,
}

request_schemas!(Create = "CreateTenant");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let name = object.required("name", |name| name.parsed(Name::parse));
        let plan = object.optional("plan", |plan| plan.parsed(Name::parse));
        let overrides = object.optional("overrides", limit_overrides);
        let domain = object.optional("domain", domain);
        let time_zone = object.optional("time_zone", zone);
        let region = object.optional("region", |region| region.parsed(Name::parse));
        let ip_allow = object.optional("ip_allow", ip_allow);
        let plan = plan.unwrap_or_else(|| BuiltInPlan::Trial.plan().name);
        let overrides = overrides.unwrap_or_default();
        Some(Self { name: name?, plan, overrides, domain, time_zone, region, ip_allow })
    }
}

fn domain(item: Item<'_, '_>) -> Option<Name> {
    let about = "A host name that no other tenant has; it leads to the single sign-on";
    item.about(about).example("example.com").parsed(base::host_names::parse)
}

fn limit_overrides(item: Item<'_, '_>) -> Option<Overrides> {
    let about = "Limits that differ from those of the plan; `null` is unlimited";
    item.named("LimitOverrides").about(about).object(overrides)
}

/// An override of the limit with this name.
pub(crate) fn one_override(object: &mut Object<'_, '_>, name: &str) -> Override {
    let limit = LIMITS.iter().find(|limit| limit.name == name);
    limit.map_or(Override::Plan, |limit| override_of(object, limit))
}

/// `null` lifts the limit.
fn override_of(object: &mut Object<'_, '_>, limit: &Limit) -> Override {
    match object.nullable(limit.name, |it| it.about(limit.about).integer(limit.least..=limit.most))
    {
        None => Override::Plan,
        Some(None) => Override::Unlimited,
        Some(Some(limit)) => Override::Limit(limit),
    }
}

fn overrides(object: &mut Object<'_, '_>) -> Option<Overrides> {
    let mut overrides = Overrides::default();
    for limit in LIMITS {
        *(limit.in_overrides)(&mut overrides) = override_of(object, limit);
    }
    let shadow = object.nullable("shadow", |limits| {
        policies(limits.about("Limits that count requests and never refuse them"))
    });
    let shadow = shadow.flatten();
    Some(Overrides { shadow, ..overrides })
}

fn policies(item: Item<'_, '_>) -> Option<Policies> {
    let words = Policy::ALL.map(|policy| (policy.name(), policy));
    let listed = item.list(0..=Policy::ALL.len(), |policy| policy.one_of(&words))?;
    Some(listed.into_iter().collect())
}

/// Body of `PATCH /v1/tenants/{id}`.
#[derive(Debug)]
pub(super) struct Update {
    pub(super) name: Change<Name>,
    pub(super) domain: Change<Option<Name>>,
    pub(super) time_zone: Change<Option<Name>>,
    pub(super) region: Change<Option<Name>>,
    pub(super) model: Change<Option<Name>>,
    /// `None` keeps the list.
    pub(super) ip_allow: Option<Addresses>,
}

request_schemas!(Update = "UpdateTenant");

impl FromShape for Update {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let name = object.optional("name", |name| name.parsed(Name::parse));
        let domain = object.nullable("domain", domain);
        let time_zone = object.nullable("time_zone", zone);
        let region = object.nullable("region", |region| region.parsed(Name::parse));
        let model = object.nullable("model", |model| {
            model
                .about("Model of jobs that name none; `null` is that of the plan")
                .parsed(Name::parse)
        });
        let ip_allow = object.nullable("ip_allow", ip_allow).map(Option::unwrap_or_default);
        let change = |set: Option<Option<Name>>| set.map_or(Change::Keep, Change::Set);
        Some(Self {
            name: name.map_or(Change::Keep, Change::Set),
            domain: change(domain),
            time_zone: change(time_zone),
            region: change(region),
            model: change(model),
            ip_allow,
        })
    }
}

/// Body of `PUT /v1/tenants/{id}/plan`.
#[derive(Debug)]
pub(super) struct SetPlan {
    pub(super) plan: Name,
    pub(super) overrides: Option<Overrides>,
}

request_schemas!(SetPlan = "SetTenantPlan");

impl FromShape for SetPlan {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let plan = object.required("plan", |plan| plan.parsed(Name::parse));
        let overrides = object.optional("overrides", limit_overrides);
        Some(Self { plan: plan?, overrides })
    }
}

/// Body of `PUT /v1/plans/{name}`. What is absent is unlimited (limits), free (prices) or not included (features).
#[derive(Debug)]
pub(crate) struct PutPlan {
    limits: Limits,
    price_micros: u64,
    cached_price_micros: u64,
    features: BTreeSet<Name>,
    trial_days: Option<u32>,
    models: Option<BTreeSet<Name>>,
    default_model: Option<Name>,
    pricing: Pricing,
}

impl PutPlan {
    /// The plan with this name; the state machine sets its version.
    pub(crate) fn named(self, name: Name) -> Plan {
        let Self {
            limits,
            price_micros,
            cached_price_micros,
            features,
            trial_days,
            models,
            default_model,
            pricing,
        } = self;
        let version = 0;
        Plan {
            name,
            version,
            limits,
            price_micros,
            cached_price_micros,
            features,
            trial_days,
            models,
            default_model,
            pricing,
        }
    }
}

request_schemas!(PutPlan = "PutPlan");

impl FromShape for PutPlan {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let terms = overrides(object)?;
        let price = object.optional("unit_price_micros", |price| {
            price.about("Price of a document; 10,000 are a cent").integer(0..=PRICE_MICROS_MAX)
        });
        let price = price.unwrap_or(0);
        let pricing = prices::pricing(object);
        let of_documents = pricing.prices.get(&Meter::Documents).map_or(0, Price::highest_micros);
        let highest = price.max(of_documents);
        let cached = object.optional("cached_price_micros", |cached| {
            cached.about("Price of a document whose result was cached; at most that of other documents, which is the default").integer(0..=highest)
        });
        let features = object.optional("features", |features| {
            features.list(0..=FEATURES_MAX, |feature| feature.parsed(Name::parse))
        });
        let trial_days =
            object.nullable("trial_days", |days| days.integer(0..=TRIAL_DAYS_MAX)).flatten();
        let models = object.nullable("models", |models| {
            let models =
                models.about("Models that jobs may name beside the built-in one; `null` is all");
            models.list(0..=PLAN_MODELS_MAX, |model| model.parsed(Name::parse))
        });
        let default_model = object.nullable("default_model", |model| {
            model
                .about("Model of jobs that name none; `null` is the built-in one")
                .parsed(Name::parse)
        });
        let disabled = object.optional("disabled_features", |features| {
            let words = Feature::ALL.map(|feature| (feature.name(), feature));
            let features = features.about("Features that are closed, but for reading and deleting");
            features.list(0..=words.len(), |feature| feature.one_of(&words))
        });
        let disabled_features = disabled.into_iter().flatten().collect();
        let limits = Limits { disabled_features, ..Limits::default() };
        let unlimited = Plan { limits, ..BuiltInPlan::Enterprise.plan() };
        Some(Self {
            limits: terms.over(&unlimited),
            price_micros: price,
            // Results from the cache cost the same, unless they have their own price.
            cached_price_micros: cached.unwrap_or(highest),
            features: features.unwrap_or_default().into_iter().collect(),
            trial_days,
            models: models.flatten().map(|models| models.into_iter().collect()),
            default_model: default_model.flatten(),
            pricing,
        })
    }
}
