//! The limits of a plan, in one table. It drives their stored form, the request bodies and the flags of commands.

use serde::{Deserialize, Serialize};

use super::{Plan, stored};
use crate::features::Features;
use crate::limits::Policies;
use crate::versions::ProtocolRange;

/// Largest value of a limit; a larger one is a mistake. A limit of 0 works like a suspension.
const LIMIT_MAX: u64 = 1_000_000_000_000;
const DAYS_MAX: u64 = 36_500;

/// One row of [`LIMITS`].
#[derive(Debug)]
pub struct Limit {
    /// Its place in the stored form, so it never changes.
    pub(super) number: usize,
    pub name: &'static str,
    pub about: &'static str,
    pub least: u64,
    pub most: u64,
    /// Its value if none is set. Without one it is unlimited.
    pub default: Option<u64>,
    /// The first protocol version whose nodes can read it.
    pub since: u16,
    /// Whether one API key can have a value of its own.
    pub is_of_key: bool,
    pub in_limits: fn(&mut Limits) -> &mut Option<u64>,
    pub in_overrides: fn(&mut Overrides) -> &mut Override,
}

/// The values of a row that names no others.
const USUAL: Limit = Limit {
    number: 0,
    name: "",
    about: "",
    least: 0,
    most: LIMIT_MAX,
    default: None,
    since: 0,
    is_of_key: false,
    in_limits: |limits| &mut limits.rate,
    in_overrides: |overrides| &mut overrides.rate,
};

macro_rules! limits {
    ($($number:literal $name:ident $about:literal { $($column:ident: $value:expr),* })*) => {
        /// Effective limits of a tenant. `None` is unlimited, or the [`Limit::default`].
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(from = "stored::Limits", into = "stored::Limits")]
        pub struct Limits {
            $(#[doc = $about] pub $name: Option<u64>,)*
            /// The features that the plan closes. A flag of the tenant overrides this.
            pub disabled_features: Features,
            /// Limits in shadow mode: they count requests and never reject them.
            pub shadow: Policies,
        }

        /// Overrides of a tenant.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(from = "stored::Overrides", into = "stored::Overrides")]
        pub struct Overrides {
            $(pub $name: Override,)*
            /// Limits in shadow mode; `None` is as in the plan.
            pub shadow: Option<Policies>,
        }

        impl Overrides {
            /// The effective limits of a tenant with this plan.
            #[must_use]
            pub fn over(&self, Plan { limits, .. }: &Plan) -> Limits {
                Limits {
                    $($name: self.$name.over(limits.$name),)*
                    disabled_features: limits.disabled_features,
                    shadow: self.shadow.unwrap_or(limits.shadow),
                }
            }
        }

        /// All limits, in the order in which people see them.
        pub const LIMITS: &[Limit] = &[$(Limit {
            number: $number,
            name: stringify!($name),
            about: $about,
            in_limits: |limits| &mut limits.$name,
            in_overrides: |overrides| &mut overrides.$name,
            $($column: $value,)*
            ..USUAL
        }),*];
    };
}

// The number 18 stores the closed features.
limits! {
    0 rate "Requests of the tenant per second" {}
    1 burst "Requests of the tenant at once" {}
    2 key_rate "Requests of one API key per second" { is_of_key: true }
    3 key_burst "Requests of one API key at once" { is_of_key: true }
    16 user_rate "Requests of all sessions of one user per second" { since: ProtocolRange::PEOPLE }
    17 user_burst "Requests of all sessions of one user at once" { since: ProtocolRange::PEOPLE }
    4 per_minute "Requests per minute" { is_of_key: true }
    5 per_day "Requests per calendar day in the tenant's time zone" { is_of_key: true }
    6 per_month "Documents per calendar month in the tenant's time zone" {}
    7 concurrency "Requests that run at the same time" {}
    8 budget "Cents per calendar month" { is_of_key: true }
    9 max_documents "Documents in one request" {}
    10 max_bytes "Bytes in one request" {}
    11 max_backlog "Documents that wait for a result" {}
    12 max_running "Tasks that run at the same time" { least: 1, since: ProtocolRange::JOB_LIFECYCLE }
    13 weight "Share of inference time, relative to other tenants"
        { least: 1, most: 100, since: ProtocolRange::JOB_LIFECYCLE }
    14 retention_days "Days after which finished jobs and their results are deleted"
        { least: 1, most: DAYS_MAX, since: ProtocolRange::RECORDS }
    15 max_stored_bytes "Bytes of texts, versions, metadata, uploads, jobs and vectors"
        { most: 1_000_000_000_000_000, since: ProtocolRange::ADMISSION }
    19 events_retention_days "Days for which the feed keeps an event; `null` is 7"
        { least: 1, most: DAYS_MAX, default: Some(7), since: ProtocolRange::FEED }
    20 questions_retention_days "Days for which the log keeps a question; `null` is 30, and 0 keeps none"
        { most: DAYS_MAX, default: Some(30), since: ProtocolRange::FEED }
}

/// Override of one limit: the value of the plan, unlimited, or a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Override {
    #[default]
    Plan,
    Unlimited,
    Limit(u64),
}

impl Override {
    /// The effective limit, given that of the plan.
    #[must_use]
    pub fn over(self, plan: Option<u64>) -> Option<u64> {
        match self {
            Self::Plan => plan,
            Self::Unlimited => None,
            Self::Limit(limit) => Some(limit),
        }
    }
}
