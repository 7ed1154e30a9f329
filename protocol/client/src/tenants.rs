//! Calls for operators: tenants. Also `me`, for the tenant itself.

use std::collections::BTreeMap;

pub use api::tenants::{MyUser, TenantQueue};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::plans::Limits;
use crate::usage::Usage;
use crate::{Answer, Call, Client, ClientError, List, Method};

/// Limits by name; `None` is written as `null` and means unlimited.
pub type Overrides = BTreeMap<String, Option<u64>>;

/// Limits that a plan has and that an override can replace.
pub const LIMITS: [&str; 14] = [
    "rate",
    "burst",
    "key_rate",
    "key_burst",
    "per_minute",
    "per_day",
    "per_month",
    "concurrency",
    "budget",
    "max_documents",
    "max_bytes",
    "max_backlog",
    "max_running",
    "weight",
];

/// Overrides that lift every limit that a built-in plan has.
pub fn unlimited() -> Overrides {
    LIMITS.into_iter().chain(["max_stored_bytes"]).map(|name| (name.to_owned(), None)).collect()
}

/// A tenant. `api_key` is only present in the response that created it.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Tenant {
    pub id: String,
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub plan: String,
    #[serde(default)]
    pub status: String,
    /// Effective limits: those of the plan, with the overrides of the tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Model of requests that name none; `None` is that of the plan.
    #[serde(default)]
    pub model: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_ends_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
    /// Number of changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_key: Option<String>,
}

/// A tenant with the fields that [`Tenant`] lacks.
#[derive(Debug, Clone, Deserialize, Serialize)]
#[non_exhaustive]
pub struct TenantDetails {
    #[serde(flatten)]
    pub tenant: Tenant,
    /// The addresses and ranges from which its API keys and sessions work; an empty list allows all.
    #[serde(default)]
    pub ip_allow: Vec<String>,
    /// The features that its plan closes, unless a flag of the tenant opens them.
    #[serde(default)]
    pub disabled_features: Vec<String>,
    /// The shard that stores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u32>,
}

/// Filter and order of a tenant list. A missing field is no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TenantFilter {
    /// Text in the name, the domain or the id, ignoring case.
    pub query: Option<String>,
    /// `trial`, `active`, `suspended` or `expired`.
    pub status: Option<String>,
    pub plan: Option<String>,
    /// `created_at`, `name`, `plan`, `status`, `documents` or `queue`; `None` is `created_at`.
    pub sort: Option<String>,
    /// `asc`, the default, or `desc`.
    pub order: Option<String>,
    /// Additional figures to return for each tenant: `usage`, `queue`.
    pub include: Vec<String>,
}

/// A tenant in a list.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct ListedTenant {
    #[serde(flatten)]
    pub tenant: Tenant,
    /// Usage of the current month, if the filter asks for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// The queue, if the filter asks for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<TenantQueue>,
}

/// A new tenant.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewTenant {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overrides: Option<Overrides>,
}

/// A new tenant with the fields that [`NewTenant`] lacks.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct NewTenantDetails {
    #[serde(flatten)]
    pub tenant: NewTenant,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ip_allow: Vec<String>,
    /// The region that stores and serves it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// The new plan of a tenant.
#[derive(Debug, Clone, Default, Serialize)]
pub struct SetPlan {
    pub plan: String,
    /// New overrides, which replace all existing ones; `None` keeps the existing ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overrides: Option<Value>,
}

/// Response of `GET /v1/me`.
#[derive(Debug, Clone, Deserialize)]
pub struct Me {
    pub tenant: Value,
    #[serde(default)]
    pub key: Value,
    #[serde(default)]
    pub scopes: Vec<String>,
    #[serde(default)]
    pub plan: Value,
    #[serde(default)]
    pub limits: Value,
    #[serde(default)]
    pub user: Option<MyUser>,
}

/// Response to a deletion.
#[derive(Debug, Clone, Deserialize)]
pub struct Deleted {
    pub deleted: bool,
}

const TENANTS: &str = "/v1/tenants";

impl Client {
    /// Creates a tenant and its first key. `idempotency_key` makes it safe to repeat.
    pub async fn create_tenant(
        &self,
        tenant: &NewTenant,
        idempotency_key: &str,
    ) -> Result<Answer<Tenant>, ClientError> {
        self.json(Call::post(TENANTS).json(tenant)?.idempotency_key(idempotency_key)).await
    }

    /// Like [`Self::create_tenant`], with a domain or a list of addresses.
    pub async fn create_tenant_with_details(
        &self,
        tenant: &NewTenantDetails,
        idempotency_key: &str,
    ) -> Result<Answer<TenantDetails>, ClientError> {
        self.json(Call::post(TENANTS).json(tenant)?.idempotency_key(idempotency_key)).await
    }

    pub async fn tenants(
        &self,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Tenant>>, ClientError> {
        self.json(Call::get(TENANTS).query("limit", limit).query("cursor", cursor)).await
    }

    /// A page of the tenants that match the filter. A page can be empty although more follow.
    pub async fn find_tenants(
        &self,
        filter: &TenantFilter,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<ListedTenant>>, ClientError> {
        let include = Some(filter.include.join(",")).filter(|include| !include.is_empty());
        let call = Call::get(TENANTS)
            .query("query", filter.query.as_ref())
            .query("status", filter.status.as_ref())
            .query("plan", filter.plan.as_ref())
            .query("sort", filter.sort.as_ref())
            .query("order", filter.order.as_ref())
            .query("include", include)
            .query("limit", limit)
            .query("cursor", cursor);
        self.json(call).await
    }

    pub async fn tenant(&self, id: &str) -> Result<Answer<Tenant>, ClientError> {
        self.json(Call::get(TENANTS).segment(id)).await
    }

    pub async fn tenant_details(&self, id: &str) -> Result<Answer<TenantDetails>, ClientError> {
        self.json(Call::get(TENANTS).segment(id)).await
    }

    /// Changes the fields that `changes` contains.
    pub async fn change_tenant(
        &self,
        id: &str,
        changes: &Value,
    ) -> Result<Answer<Tenant>, ClientError> {
        self.json(Call::new(Method::PATCH, TENANTS).segment(id).json(changes)?).await
    }

    pub async fn delete_tenant(&self, id: &str) -> Result<Answer<Deleted>, ClientError> {
        self.json(Call::delete(TENANTS).segment(id)).await
    }

    /// Suspends a tenant: every node rejects its API keys. `idempotency_key` makes it safe to repeat.
    pub async fn suspend_tenant(
        &self,
        id: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Tenant>, ClientError> {
        let call = Call::post(TENANTS).segment(id).segment("suspend");
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Ends the suspension of a tenant. `idempotency_key` makes it safe to repeat.
    pub async fn resume_tenant(
        &self,
        id: &str,
        idempotency_key: &str,
    ) -> Result<Answer<Tenant>, ClientError> {
        let call = Call::post(TENANTS).segment(id).segment("resume");
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Moves a tenant to a plan. `idempotency_key` makes it safe to repeat.
    pub async fn put_tenant_plan(
        &self,
        id: &str,
        plan: &SetPlan,
        idempotency_key: &str,
    ) -> Result<Answer<Tenant>, ClientError> {
        let call = Call::put(TENANTS).segment(id).segment("plan").json(plan)?;
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Reads the tenant, API key, scopes, plan and limits of the credential.
    pub async fn me(&self) -> Result<Answer<Me>, ClientError> {
        self.json(Call::get("/v1/me")).await
    }
}
