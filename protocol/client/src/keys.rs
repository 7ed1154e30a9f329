//! API keys of a tenant.

pub use api::keys::{ImportedKey, KeyBudget, KeyImportStatus};
use serde::{Deserialize, Serialize};

use crate::tenants::Deleted;
use crate::{Answer, Call, Client, ClientError, List};

/// An API key. `api_key` is only present in the response that created it.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct Key {
    pub key_id: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default)]
    pub key_prefix: String,
    #[serde(default)]
    pub scopes: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_key: Option<String>,
}

/// A new API key.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewKey {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
}

/// A key, or a new key, with its list of addresses.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct WithAddresses<K> {
    #[serde(flatten)]
    pub key: K,
    /// The addresses and ranges from which the key works. A new key with an empty list inherits that of the caller.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ip_allow: Vec<String>,
}

/// A key in a list, with the user who has made it.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct WithMaker {
    #[serde(flatten)]
    pub key: WithAddresses<Key>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub made_by: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub blocked: bool,
}

const KEYS: &str = "/v1/keys";

impl Client {
    /// Creates a key. `idempotency_key` makes it safe to repeat.
    pub async fn create_key(
        &self,
        key: &NewKey,
        idempotency_key: &str,
    ) -> Result<Answer<Key>, ClientError> {
        self.json(Call::post(KEYS).json(key)?.idempotency_key(idempotency_key)).await
    }

    /// Creates a key that works only from some addresses. `idempotency_key` makes it safe to repeat.
    pub async fn create_key_with_addresses(
        &self,
        key: &WithAddresses<NewKey>,
        idempotency_key: &str,
    ) -> Result<Answer<WithAddresses<Key>>, ClientError> {
        self.json(Call::post(KEYS).json(key)?.idempotency_key(idempotency_key)).await
    }

    /// Like [`Self::create_key_with_addresses`], for a key that may spend so many cents in a calendar month.
    pub async fn create_key_with_budget(
        &self,
        key: &WithAddresses<NewKey>,
        cents: u64,
        idempotency_key: &str,
    ) -> Result<Answer<WithAddresses<Key>>, ClientError> {
        let mut body = serde_json::json!(key);
        body["overrides"]["budget"] = cents.into();
        self.json(Call::post(KEYS).json(&body)?.idempotency_key(idempotency_key)).await
    }

    /// A page of keys, each with its `ip_allow`.
    pub async fn keys_with_addresses(
        &self,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<WithAddresses<Key>>>, ClientError> {
        self.json(Call::get(KEYS).query("limit", limit).query("cursor", cursor)).await
    }

    /// A page of keys, each with its `ip_allow` and its maker.
    pub async fn keys_with_makers(
        &self,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<WithMaker>>, ClientError> {
        self.json(Call::get(KEYS).query("limit", limit).query("cursor", cursor)).await
    }

    pub async fn keys(
        &self,
        limit: Option<u32>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Key>>, ClientError> {
        self.json(Call::get(KEYS).query("limit", limit).query("cursor", cursor)).await
    }

    pub async fn key(&self, key_id: u64) -> Result<Answer<Key>, ClientError> {
        self.json(Call::get(KEYS).segment(key_id.to_string())).await
    }

    /// Creates a key with the name, scopes and limits of another one, which expires after `overlap_s`
    /// seconds. `idempotency_key` makes it safe to repeat.
    pub async fn rotate_key(
        &self,
        key_id: u64,
        overlap_s: u64,
        idempotency_key: &str,
    ) -> Result<Answer<Key>, ClientError> {
        let call = Call::post(KEYS).segment(key_id.to_string()).segment("rotate");
        let call = call.json(&serde_json::json!({ "overlap_s": overlap_s }))?;
        self.json(call.idempotency_key(idempotency_key)).await
    }

    /// Sets the cents that a key may spend in a calendar month. `None` lifts its budget.
    pub async fn set_key_budget(
        &self,
        key_id: u64,
        cents: Option<u64>,
    ) -> Result<Answer<KeyBudget>, ClientError> {
        let call = Call::put(KEYS).segment(key_id.to_string()).segment("budget");
        let call = call.json(&serde_json::json!({ "budget": cents }))?;
        self.json(call.idempotency_key(crate::new_idempotency_key())).await
    }

    /// Imports a key of another system, as an operator. `key` has `api_key` or `sha256`, and the fields of a new key.
    pub async fn import_key(
        &self,
        tenant: &str,
        key: &serde_json::Map<String, serde_json::Value>,
    ) -> Result<Answer<ImportedKey>, ClientError> {
        let call = Call::post("/v1/tenants").segment(tenant).segment("keys");
        self.json(call.json(key)?.idempotent()).await
    }

    pub async fn revoke_key(&self, key_id: u64) -> Result<Answer<Deleted>, ClientError> {
        self.json(Call::delete(KEYS).segment(key_id.to_string())).await
    }
}
