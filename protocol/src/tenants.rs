//! Tenants: their plans, overrides and status.

use serde::{Deserialize, Serialize};

use crate::addresses::Addresses;
use crate::codec::extended;
use crate::keys::NewKey;
use crate::limits::Policy;
use crate::plans::{Limits, Overrides, Plan};
use crate::usage::Report;
use crate::{Name, TenantId, Time};

/// The stored state of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tenant {
    pub id: TenantId,
    pub name: Name,
    pub plan: Plan,
    pub overrides: Overrides,
    pub domain: Option<Name>,
    /// IANA name of the time zone for daily and monthly limits; UTC if `None`.
    pub time_zone: Option<Name>,
    pub region: Option<Name>,
    /// Model of requests that name none; takes precedence over that of the plan. The tenant may always name
    /// this model, whatever its plan allows.
    pub model: Option<Name>,
    pub suspended: bool,
    pub created_at: Time,
    pub updated_at: Time,
    /// End of the trial or of a cancelled plan; `None` on a paid plan.
    pub trial_ends_at: Option<Time>,
    /// Number of changes, from 1; used as the `ETag`.
    pub version: u64,
    /// The clients that may use the tenant's API keys and sessions.
    pub ip_allow: Addresses,
    pub standing: Standing,
}

/// The part of a tenant's books that decides about its requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// It is suspended until it pays.
    pub is_unpaid: bool,
    /// Its trial ends in its paid plan.
    pub renews: bool,
    /// Its own limit below the budget of its plan.
    pub cap_minor: Option<u64>,
}

extended!(Tenant {
    id, name, plan, overrides, domain, time_zone, region, model + standing, suspended, created_at, updated_at,
    trial_ends_at + ip_allow, version
});

/// Status of a tenant. It decides whether the tenant's API keys work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    Trial,
    Active,
    Suspended,
    /// The trial is over and the tenant has no paid plan.
    Expired,
}

impl Tenant {
    /// The status at `now`, in shard time.
    #[must_use]
    pub fn status(&self, now: Time) -> Status {
        if self.suspended || self.standing.is_unpaid {
            Status::Suspended
        } else {
            self.plan_status(now)
        }
    }

    /// Whether a change to this plan holds at once. Otherwise its allowance could be used up and not paid for.
    #[must_use]
    pub fn is_upgrade(&self, plan: &Plan, now: Time) -> bool {
        let fee = self.plan.pricing.base_minor;
        self.plan_status(now) != Status::Active
            || plan.name != self.plan.name && (fee == 0 || plan.pricing.base_minor > fee)
    }

    /// The status that it would have without a suspension.
    #[must_use]
    pub fn plan_status(&self, now: Time) -> Status {
        match self.trial_ends_at {
            Some(end) if now >= end && self.standing.renews => Status::Active,
            Some(end) if now >= end => Status::Expired,
            Some(_) => Status::Trial,
            None => Status::Active,
        }
    }

    /// Weight of the tenant when inference time is shared among tenants.
    #[must_use]
    pub fn weight(&self) -> u64 {
        self.overrides.weight.over(None).unwrap_or_else(|| self.plan.weight())
    }

    /// Model of requests that name none; `None` is the built-in one.
    #[must_use]
    pub fn default_model(&self) -> Option<&Name> {
        self.model.as_ref().or(self.plan.default_model.as_ref())
    }

    /// Whether its requests may name this model.
    #[must_use]
    pub fn may_use(&self, model: &Name) -> bool {
        self.model.as_ref() == Some(model) || self.plan.may_use(model)
    }

    /// The effective limits: those of the plan, with the overrides and the tenant's cap.
    #[must_use]
    pub fn limits(&self) -> Limits {
        let mut limits = self.overrides.over(&self.plan);
        if let Some(cap) = self.standing.cap_minor {
            let enforced = limits.budget.filter(|_| !limits.shadow.has(Policy::Budget));
            limits.budget = Some(enforced.map_or(cap, |budget| budget.min(cap)));
            limits.shadow = limits.shadow.iter().filter(|&it| it != Policy::Budget).collect();
        }
        limits
    }
}

impl Status {
    /// Every status.
    pub const ALL: [Self; 4] = [Self::Trial, Self::Active, Self::Suspended, Self::Expired];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Trial => "trial",
            Self::Active => "active",
            Self::Suspended => "suspended",
            Self::Expired => "expired",
        }
    }
}

/// Filter of a tenant list. A missing field is no condition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// Text in the name, the domain or the id, in lower case.
    pub text: Option<String>,
    pub status: Option<Status>,
    pub plan: Option<Name>,
}

impl Filter {
    /// Whether a tenant matches the filter.
    #[must_use]
    pub fn wants(&self, tenant: &Tenant, status: Status) -> bool {
        let has = |text: &String| {
            let has = |name: &Name| name.as_str().to_lowercase().contains(text);
            has(&tenant.name)
                || tenant.domain.as_ref().is_some_and(has)
                || tenant.id.to_string().to_lowercase().contains(text)
        };
        self.status.is_none_or(|wanted| wanted == status)
            && self.plan.as_ref().is_none_or(|plan| *plan == tenant.plan.name)
            && self.text.as_ref().is_none_or(has)
    }
}

/// Order of a tenant list. Tenants with the same value follow in order of their id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sort {
    /// By id, which is the order of creation.
    #[default]
    Created,
    Name,
    Plan,
    Status,
    /// Documents of the current month.
    Documents,
    /// Documents that wait in jobs.
    Queue,
}

/// Most characters of a text that decide about the order. The position is part of a cursor, which is short.
const SORTED_CHARS: usize = 64;

/// The place of a tenant in a sorted list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The sorted value as bytes that have its order; empty for [`Sort::Created`].
    value: Vec<u8>,
    pub tenant: TenantId,
}

impl Position {
    /// The place of a tenant in order of creation.
    #[must_use]
    pub fn of_id(tenant: TenantId) -> Self {
        Self { value: Vec::new(), tenant }
    }

    /// The place of a tenant in order of a text, ignoring case.
    #[must_use]
    pub fn of_text(text: &str, tenant: TenantId) -> Self {
        let sorted: String = text.to_lowercase().chars().take(SORTED_CHARS).collect();
        Self { value: sorted.into_bytes(), tenant }
    }

    /// The place of a tenant in order of a number.
    #[must_use]
    pub fn of_number(number: u64, tenant: TenantId) -> Self {
        Self { value: number.to_be_bytes().to_vec(), tenant }
    }

    /// The bytes for a cursor.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        [self.value.as_slice(), &self.tenant.0.to_be_bytes()].concat()
    }

    /// The position of a cursor.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (value, tenant) = bytes.split_last_chunk()?;
        Some(Self { value: value.to_vec(), tenant: TenantId(u128::from_be_bytes(*tenant)) })
    }
}

/// A query for tenants of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListQuery {
    pub filter: Filter,
    pub sort: Sort,
    pub ascending: bool,
    /// The list starts next to this position.
    pub after: Option<Position>,
    /// Continues a search at [`ListPage::next`], unless the order is [`Sort::Created`].
    pub searched: Option<TenantId>,
    pub limit: u32,
    /// Whether [`ListedTenant::figures`] are wanted.
    pub with_figures: bool,
}

/// Tenants of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListPage {
    pub tenants: Vec<ListedTenant>,
    /// The last tenant that was searched, if there are more.
    pub next: Option<TenantId>,
}

/// A tenant in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedTenant {
    pub position: Position,
    pub tenant: Tenant,
    pub status: Status,
    pub figures: Option<Figures>,
}

/// What a tenant uses at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Figures {
    /// Usage of the current month.
    pub usage: Report,
    /// Documents that wait in jobs.
    pub documents_waiting: u64,
}

/// A field of a partial update.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change<T> {
    #[default]
    Keep,
    Set(T),
}

impl<T> Change<T> {
    /// Assigns the new value, if there is one.
    pub fn apply(self, place: &mut T) {
        if let Self::Set(value) = self {
            *place = value;
        }
    }
}

/// A new tenant and its first API key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTenant {
    pub name: Name,
    pub plan: Plan,
    pub overrides: Overrides,
    pub domain: Option<Name>,
    pub time_zone: Option<Name>,
    pub region: Option<Name>,
    pub key: NewKey,
}

/// A command for a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Creates the tenant and its first API key.
    Create(Box<NewTenant>),
    Update {
        name: Change<Name>,
        domain: Change<Option<Name>>,
        time_zone: Change<Option<Name>>,
        region: Change<Option<Name>>,
        model: Change<Option<Name>>,
        if_version: Option<u64>,
    },
    SetPlan {
        plan: Box<Plan>,
        overrides: Option<Overrides>,
    },
    Suspend,
    Resume,
    /// Deletes the tenant with its API keys and jobs.
    Delete,
    /// Applies `change` if the tenant has this version.
    Bound {
        version: u64,
        change: Box<Command>,
    },
    /// Applies `change`, and gives the tenant this list if it succeeds.
    WithAddresses {
        ip_allow: Addresses,
        change: Box<Command>,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_have_the_order_of_their_values_and_survive_a_cursor() {
        let long = "\u{1f600}".repeat(300);
        let sorted = [
            [Position::of_text("", TenantId(9)), Position::of_text("alpha", TenantId(2))],
            [Position::of_text("Alpha", TenantId(1)), Position::of_text("alpha", TenantId(2))],
            [Position::of_text("alpha", TenantId(9)), Position::of_text("Beta", TenantId(1))],
            [Position::of_text("z", TenantId(9)), Position::of_text(&long, TenantId(1))],
            [Position::of_number(9, TenantId(9)), Position::of_number(256, TenantId(1))],
            [Position::of_id(TenantId(1)), Position::of_id(TenantId(256))],
        ];
        for [first, second] in sorted {
            assert!(first < second, "{first:?} {second:?}");
            for position in [first, second] {
                let bytes = position.to_bytes();
                assert!(bytes.len() <= SORTED_CHARS * 4 + 16);
                assert_eq!(Position::from_bytes(&bytes), Some(position));
            }
        }
        assert_eq!(Position::from_bytes(&[0; 15]), None);
    }
}
