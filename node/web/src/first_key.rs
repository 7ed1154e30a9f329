//! The API key that a new tenant gets, whether an operator creates the tenant or a person signs up.

use protocol::addresses::Addresses;
use protocol::keys::{ApiKey, KeyOverrides, NewKey, RANDOM_BYTES, Scopes};
use protocol::{Name, TenantId};

use crate::app::App;
use crate::error::{Problem, internal};

/// A new key with every scope.
#[derive(Debug)]
pub struct FirstKey {
    /// The secret, which only the response has.
    pub api_key: ApiKey,
    /// The part that is stored.
    pub key: NewKey,
}

impl FirstKey {
    pub fn new(app: &App, tenant: TenantId) -> Result<Self, Problem> {
        let api_key = ApiKey::new(tenant, rand::random::<[u8; RANDOM_BYTES]>());
        let key = NewKey {
            name: Name::parse("default").map_err(internal)?,
            digest: app.digest("key", &[api_key.text().as_bytes()])?,
            prefix: api_key.prefix(),
            scopes: Scopes::all(),
            overrides: KeyOverrides::default(),
            expires_at: None,
            ip_allow: Addresses::default(),
        };
        Ok(Self { api_key, key })
    }
}
