//! Calls for operators: operator keys with their rights. Also `whoami`, for every key.

pub use api::whoami::TenantOfKey;
use serde::{Deserialize, Serialize};

use crate::tenants::Deleted;
use crate::{Answer, Call, Client, ClientError, List};

/// An operator key. `api_key` is only present in the response that created it.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct OperatorKey {
    pub key_id: u64,
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub key_prefix: String,
    #[serde(default)]
    pub rights: Vec<String>,
    #[serde(default)]
    pub created_at: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_key: Option<String>,
}

/// A new operator key.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewOperatorKey {
    pub name: String,
    /// `read`, `tenants`, `cluster` or `all`.
    pub rights: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
}

/// The caller: an operator with `rights`, or the key of a tenant with `scopes`.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Whoami {
    /// `operator` or `api_key`.
    pub kind: String,
    pub key_id: u64,
    #[serde(default)]
    pub name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rights: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<TenantOfKey>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
}

const KEYS: &str = "/admin/v1/keys";

impl Client {
    /// The holder of the key of this client.
    pub async fn whoami(&self) -> Result<Answer<Whoami>, ClientError> {
        self.json(Call::get("/v1/whoami")).await
    }

    /// Creates an operator key. `idempotency_key` makes it safe to repeat.
    pub async fn create_operator_key(
        &self,
        key: &NewOperatorKey,
        idempotency_key: &str,
    ) -> Result<Answer<OperatorKey>, ClientError> {
        self.json(Call::post(KEYS).json(key)?.idempotency_key(idempotency_key)).await
    }

    pub async fn operator_keys(&self) -> Result<Answer<List<OperatorKey>>, ClientError> {
        self.json(Call::get(KEYS)).await
    }

    pub async fn operator_key(&self, key_id: u64) -> Result<Answer<OperatorKey>, ClientError> {
        self.json(Call::get(KEYS).segment(key_id.to_string())).await
    }

    /// Revokes an operator key on every node, which takes two seconds.
    pub async fn revoke_operator_key(&self, key_id: u64) -> Result<Answer<Deleted>, ClientError> {
        self.json(Call::delete(KEYS).segment(key_id.to_string())).await
    }
}
