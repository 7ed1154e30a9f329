//! Client calls for the configuration and the flags of a tenant. Operators write them, and a tenant reads its own.

pub use api::flags::{Config, ConfigVersion, Flag, FlagValues, FlagVersion};
use api::records::DeletedRecord;
use serde::Serialize;
use serde_json::json;

use crate::{Answer, Call, Client, ClientError, List, Method, new_idempotency_key};

/// The fields of a flag that an operator sets.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct FlagFields {
    pub enabled: bool,
    /// The share of subjects for which an enabled flag is on; `None` is all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per_mille: Option<u16>,
}

#[derive(Serialize)]
struct PutConfig<'a, T> {
    values: &'a T,
}

impl Client {
    /// The configuration of the credential's tenant.
    pub async fn config(&self) -> Result<Answer<Config>, ClientError> {
        self.json(Call::get("/v1/config")).await
    }

    /// The flags of the credential's tenant for a subject. Without one, it is the calling user, or else the tenant.
    pub async fn features(&self, subject: Option<&str>) -> Result<Answer<FlagValues>, ClientError> {
        self.json(Call::get("/v1/features").query("subject", subject)).await
    }

    /// The current configuration of a tenant, or a version in its history.
    pub async fn tenant_config(
        &self,
        id: &str,
        version: Option<u64>,
    ) -> Result<Answer<Config>, ClientError> {
        self.json(config(Method::GET, id).query("version", version)).await
    }

    /// Replaces the configuration with values that serialize as a JSON object. With a version, only if it has this one.
    pub async fn put_tenant_config(
        &self,
        id: &str,
        values: &impl Serialize,
        if_version: Option<u64>,
    ) -> Result<Answer<Config>, ClientError> {
        let call = config(Method::PUT, id).json(&PutConfig { values })?;
        self.json(once(call, if_version)).await
    }

    /// A page of the history of the configuration, the oldest version first.
    pub async fn tenant_config_versions(
        &self,
        id: &str,
        cursor: Option<&str>,
    ) -> Result<Answer<List<ConfigVersion>>, ClientError> {
        self.json(config(Method::GET, id).segment("versions").query("cursor", cursor)).await
    }

    /// Makes the values of an earlier version the new version. With `if_version`, only if that is the current one.
    pub async fn restore_tenant_config(
        &self,
        id: &str,
        version: u64,
        if_version: Option<u64>,
    ) -> Result<Answer<Config>, ClientError> {
        let call =
            config(Method::POST, id).segment("restore").json(&json!({"version": version}))?;
        self.json(once(call, if_version)).await
    }

    /// All flags of a tenant, by name.
    pub async fn tenant_flags(&self, id: &str) -> Result<Answer<List<Flag>>, ClientError> {
        self.json(flags(Method::GET, id)).await
    }

    pub async fn tenant_flag(&self, id: &str, name: &str) -> Result<Answer<Flag>, ClientError> {
        self.json(flags(Method::GET, id).segment(name)).await
    }

    /// Creates or replaces a flag. With a version, only if it has this one; 0 means that it does not exist yet.
    pub async fn put_tenant_flag(
        &self,
        id: &str,
        name: &str,
        fields: FlagFields,
        if_version: Option<u64>,
    ) -> Result<Answer<Flag>, ClientError> {
        self.json(once(flags(Method::PUT, id).segment(name).json(&fields)?, if_version)).await
    }

    pub async fn delete_tenant_flag(
        &self,
        id: &str,
        name: &str,
    ) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(once(flags(Method::DELETE, id).segment(name), None)).await
    }

    /// A page of the history of a flag, the oldest change first.
    pub async fn tenant_flag_versions(
        &self,
        id: &str,
        name: &str,
        cursor: Option<&str>,
    ) -> Result<Answer<List<FlagVersion>>, ClientError> {
        let call = flags(Method::GET, id).segment(name).segment("versions");
        self.json(call.query("cursor", cursor)).await
    }
}

fn config(method: Method, tenant: &str) -> Call {
    Call::new(method, "/v1/tenants").segment(tenant).segment("config")
}

fn flags(method: Method, tenant: &str) -> Call {
    Call::new(method, "/v1/tenants").segment(tenant).segment("features")
}

/// Makes a write safe to repeat, and binds it to a version.
fn once(call: Call, if_version: Option<u64>) -> Call {
    let call = call.idempotency_key(new_idempotency_key());
    match if_version {
        Some(version) => call.if_match(format!("\"{version}\"")),
        None => call,
    }
}
