//! Tenants, their limits, and `GET /v1/me` in the HTTP API.

use protocol::keys::Scope;
use protocol::limits::{self, Policy};
use protocol::tenants::Status;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::usage::Usage;
use crate::words::Feature;

/// Effective limits; `null` is unlimited. Rates are per second.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Limits {
    pub rate: Option<u64>,
    pub burst: Option<u64>,
    pub key_rate: Option<u64>,
    pub key_burst: Option<u64>,
    /// Shared by all sessions of one user.
    #[serde(default)]
    pub user_rate: Option<u64>,
    #[serde(default)]
    pub user_burst: Option<u64>,
    pub per_minute: Option<u64>,
    pub per_day: Option<u64>,
    pub per_month: Option<u64>,
    pub concurrency: Option<u64>,
    /// Cents per calendar month.
    pub budget: Option<u64>,
    pub max_documents: Option<u64>,
    pub max_bytes: Option<u64>,
    pub max_backlog: Option<u64>,
    /// Most tasks that run at the same time.
    #[serde(default)]
    pub max_running: Option<u64>,
    /// Weight of the tenant when inference time is shared; `null` is the weight of the built-in plan.
    #[serde(default)]
    pub weight: Option<u64>,
    /// Days after which finished jobs and their results are deleted; `null` keeps them.
    #[serde(default)]
    pub retention_days: Option<u64>,
    /// Bytes of texts, versions, metadata, uploads, jobs and vectors, in one copy.
    #[serde(default)]
    pub max_stored_bytes: Option<u64>,
    /// Days for which the feed keeps an event; 7 if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events_retention_days: Option<u64>,
    /// Days for which the log keeps a question; 30 if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub questions_retention_days: Option<u64>,
    /// Limits in shadow mode: they count requests and never reject them.
    #[serde(default)]
    #[schema(value_type = Vec<Policy>)]
    pub shadow: Vec<String>,
}

impl From<protocol::plans::Limits> for Limits {
    fn from(limits: protocol::plans::Limits) -> Self {
        Self {
            rate: limits.rate,
            burst: limits.burst,
            key_rate: limits.key_rate,
            key_burst: limits.key_burst,
            user_rate: limits.user_rate,
            user_burst: limits.user_burst,
            per_minute: limits.per_minute,
            per_day: limits.per_day,
            per_month: limits.per_month,
            concurrency: limits.concurrency,
            budget: limits.budget,
            max_documents: limits.max_documents,
            max_bytes: limits.max_bytes,
            max_backlog: limits.max_backlog,
            max_running: limits.max_running,
            weight: limits.weight,
            retention_days: limits.retention_days,
            max_stored_bytes: limits.max_stored_bytes,
            events_retention_days: limits.events_retention_days,
            questions_retention_days: limits.questions_retention_days,
            shadow: limits.shadow.iter().map(|policy| policy.name().to_owned()).collect(),
        }
    }
}

/// A tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tenant {
    pub id: String,
    pub name: String,
    pub plan: String,
    /// `trial`, `active`, `suspended` or `expired`.
    #[schema(value_type = Status)]
    pub status: String,
    pub limits: Limits,
    /// The features that its plan closes, unless a flag of the tenant opens them.
    #[serde(default)]
    #[schema(value_type = Vec<Feature>)]
    pub disabled_features: Vec<String>,
    /// The addresses and ranges from which its API keys and sessions work; an empty list allows all.
    #[serde(default)]
    pub ip_allow: Vec<String>,
    #[serde(default)]
    pub time_zone: Option<String>,
    /// Model of requests that name none; `null` is that of the plan.
    #[serde(default)]
    pub model: Option<String>,
    pub domain: Option<String>,
    pub region: Option<String>,
    #[schema(format = DateTime)]
    pub trial_ends_at: Option<String>,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub updated_at: String,
    /// Number of changes; also the `ETag`.
    pub version: u64,
    /// The shard that stores the tenant.
    pub shard: u32,
}

/// A tenant in a list, with what the request asked to include.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ListedTenant {
    #[serde(flatten)]
    pub tenant: Tenant,
    /// Usage of the current month, if the request includes `usage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// The queue, if the request includes `queue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<TenantQueue>,
}

/// Queue of a tenant in a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TenantQueue {
    /// Documents of jobs without a result.
    pub documents_waiting: u64,
}

/// A new tenant and its first API key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewTenant {
    #[serde(flatten)]
    pub tenant: Tenant,
    /// The API key. It is only shown once.
    pub api_key: String,
    pub key_id: u32,
    pub key_prefix: String,
}

/// Response to a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = TenantDeleted)]
pub struct Deleted {
    pub id: String,
    pub deleted: bool,
    /// The sum of its open invoices, which stay in the books. Absent if it is 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_minor: Option<u64>,
    /// The money that it has paid and not used. Absent if it is 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prepaid_minor: Option<u64>,
}

/// State of one limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LimitState {
    #[schema(value_type = Policy)]
    pub policy: String,
    /// `tenant`, `key` or `user`.
    #[schema(value_type = limits::Scope)]
    pub scope: String,
    /// `null` is unlimited.
    pub limit: Option<u64>,
    pub remaining: Option<u64>,
}

/// Response of `GET /v1/me`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Me {
    /// The currency of all amounts in the cluster.
    #[serde(default)]
    pub currency: String,
    pub tenant: Tenant,
    pub key: MyKey,
    /// The scopes of the key. They and the plan are repeated here, because most callers need only these two.
    #[schema(value_type = Vec<Scope>)]
    pub scopes: Vec<String>,
    pub plan: String,
    pub limits: Vec<LimitState>,
    /// The user, if the credential is an access token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<MyUser>,
}

/// The user of the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MyUser {
    pub name: String,
    pub email: Option<String>,
    pub role: String,
    #[serde(default)]
    pub email_verified: bool,
    /// Whether the user has set up a second factor.
    #[serde(default)]
    pub second_factor: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
}

/// The API key of the request. A session has the id 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MyKey {
    pub key_id: u32,
    pub name: String,
    pub key_prefix: String,
    #[schema(value_type = Vec<Scope>)]
    pub scopes: Vec<String>,
}
