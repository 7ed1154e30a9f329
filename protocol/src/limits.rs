//! The limits of tenants and API keys: their names, and the commands that use them.

use serde::{Deserialize, Serialize};

use crate::jobs::NodeInstance;
use crate::{KeyId, TenantId};

/// The kind of a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Policy {
    /// Requests of the tenant: a token bucket of `burst` requests, refilled with `rate` per second.
    Rate,
    /// Requests of one API key: a token bucket of `key_burst` requests, refilled with `key_rate` per second.
    KeyRate,
    /// Requests per minute.
    PerMinute,
    /// Requests per calendar day in the tenant's time zone.
    PerDay,
    /// Units (documents) per calendar month in the tenant's time zone.
    PerMonth,
    /// Requests that run at the same time.
    Concurrency,
    /// Money per calendar month in the tenant's time zone.
    Budget,
    /// Bytes of the content that the tenant stores.
    StoredBytes,
    /// Requests of all sessions of one user: a token bucket of `user_burst` requests, refilled with `user_rate` per
    /// second.
    UserRate,
}

impl Policy {
    /// Every policy.
    pub const ALL: [Self; 9] = [
        Self::Rate,
        Self::KeyRate,
        Self::PerMinute,
        Self::PerDay,
        Self::PerMonth,
        Self::Concurrency,
        Self::Budget,
        Self::StoredBytes,
        Self::UserRate,
    ];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Rate => "rate",
            Self::KeyRate => "key_rate",
            Self::PerMinute => "per_minute",
            Self::PerDay => "per_day",
            Self::PerMonth => "per_month",
            Self::Concurrency => "concurrency",
            Self::Budget => "budget",
            Self::StoredBytes => "stored_bytes",
            Self::UserRate => "user_rate",
        }
    }

    /// The policy of a name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.name() == name)
    }

    /// The unit that the limit counts, named as in draft-ietf-httpapi-ratelimit-headers-10 where the draft
    /// has a name. `None` is requests.
    #[must_use]
    pub fn unit(self) -> Option<&'static str> {
        match self {
            Self::Rate | Self::KeyRate | Self::UserRate | Self::PerMinute | Self::PerDay => None,
            Self::PerMonth => Some("documents"),
            Self::Concurrency => Some("concurrent-requests"),
            Self::Budget => Some("cents"),
            Self::StoredBytes => Some("bytes"),
        }
    }

    /// The window of a limit that counts requests; `None` for the others.
    #[must_use]
    pub fn span(self) -> Option<Span> {
        match self {
            Self::PerMinute => Some(Span::Minute),
            Self::PerDay => Some(Span::Day),
            Self::Rate
            | Self::KeyRate
            | Self::UserRate
            | Self::PerMonth
            | Self::Concurrency
            | Self::Budget
            | Self::StoredBytes => None,
        }
    }
}

/// A window in which requests are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Span {
    Minute,
    Day,
}

impl Span {
    /// Its length in milliseconds.
    #[must_use]
    pub fn ms(self) -> u64 {
        match self {
            Self::Minute => 60_000,
            Self::Day => 86_400_000,
        }
    }
}

impl std::fmt::Display for Policy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of policies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policies(u16);

impl Policies {
    /// The limits on requests over time, without the one on concurrent requests.
    #[must_use]
    pub fn of_requests() -> Self {
        [Policy::Rate, Policy::KeyRate, Policy::UserRate, Policy::PerMinute, Policy::PerDay]
            .into_iter()
            .collect()
    }

    /// Whether the policy is in the set.
    #[must_use]
    pub fn has(self, policy: Policy) -> bool {
        self.0 & (1 << policy as u16) != 0
    }

    /// The policies in the set.
    pub fn iter(self) -> impl Iterator<Item = Policy> {
        Policy::ALL.into_iter().filter(move |&policy| self.has(policy))
    }
}

impl FromIterator<Policy> for Policies {
    fn from_iter<I: IntoIterator<Item = Policy>>(policies: I) -> Self {
        Self(policies.into_iter().fold(0, |set, policy| set | (1 << policy as u16)))
    }
}

/// Whether a limit applies to a tenant, to one API key or to one user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    Tenant,
    Key,
    User,
}

impl Scope {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Key => "key",
            Self::User => "user",
        }
    }
}

/// A concurrency slot: one running request, counted by [`Policy::Concurrency`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConcurrencySlot {
    /// The node that runs the request.
    pub worker: NodeInstance,
    /// Number of the request on this node.
    pub number: u64,
}

/// The API key that pays for a request, and the concurrency slot of the request. Requests of operators have
/// no key: they use no limits and are not metered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BillingContext {
    pub key: Option<KeyId>,
    /// The slot is held until the request ends, the node's lease expires, or the slot times out.
    pub slot: Option<ConcurrencySlot>,
}

/// Most quota batches that one command returns.
pub const RETURNED_BATCHES_MAX: usize = 256;

/// The unused part of a quota batch that a node returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReturnedQuota {
    pub tenant: TenantId,
    pub key: KeyId,
    /// Number of the request that got the batch. The return is ignored if the owner has applied a later request.
    pub number: u64,
    pub left: u64,
}

/// A command for the limits of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Spends units of one limit, or of `rate`, `key_rate`, `per_minute` and `per_day` together.
    Check { key: KeyId, units: u64, policy: Option<Policy> },
    /// Asks for a quota batch. The node has `left` requests of the previous batch and keeps them, unless `ended` is
    /// set: then it returns them. Rejected if `number` is not above that of the node's last request.
    AcquireQuota {
        key: KeyId,
        worker: NodeInstance,
        number: u64,
        left: u64,
        ended: bool,
        requested: u64,
    },
    /// Releases the concurrency slot of a request that has ended.
    Release { slot: ConcurrencySlot },
}
