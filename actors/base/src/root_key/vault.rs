//! Vault: a root key in its transit engine, and secrets in its key-value engine.

use std::fmt;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::{Method, Request, StatusCode};
use serde_json::{Value, json};

use super::reference::read_file;
use super::service::{Response, Service};
use super::{RootKeyError, Variables, decode_key, refused};
use crate::origin::is_temporary;

pub(super) const KIND: &str = "vault";
const TOKEN: &str = "VAULT_TOKEN";
const NAMESPACE: &str = "VAULT_NAMESPACE";

/// A key of the transit engine. It never leaves Vault.
#[derive(Debug)]
pub(super) struct TransitKey {
    vault: Vault,
    mount: String,
    name: String,
}

/// A field of a secret in the key-value engine, version 1 or 2.
#[derive(Debug)]
pub(super) struct Field {
    vault: Vault,
    path: String,
    name: String,
}

struct Vault {
    service: Service,
    /// The token, or `file:PATH`. The file is read for each request, because an agent replaces tokens that expire.
    token: Option<String>,
    namespace: Option<String>,
}

impl TransitKey {
    pub(super) fn parse(url: &str, variable: Variables<'_>) -> Result<Self, RootKeyError> {
        let (vault, path) = Vault::parse(url, variable)?;
        let (mount, name) =
            path.rsplit_once('/').ok_or_else(|| refused("must be vault:URL/MOUNT/KEY"))?;
        Ok(Self { vault, mount: mount.to_owned(), name: name.to_owned() })
    }

    pub(super) async fn encrypt(&self, key: &[u8; 32]) -> Result<String, RootKeyError> {
        let data = self.call("encrypt", json!({ "plaintext": BASE64.encode(key) })).await?;
        let is_line = |text: &&str| text.bytes().all(|byte| byte.is_ascii_graphic());
        let text = data["ciphertext"].as_str().filter(is_line);
        text.map(str::to_owned).ok_or_else(|| self.vault.service.unexpected())
    }

    pub(super) async fn decrypt(&self, text: &str) -> Result<[u8; 32], RootKeyError> {
        let data = self.call("decrypt", json!({ "ciphertext": text })).await?;
        let key = data["plaintext"].as_str().and_then(decode_key);
        key.ok_or_else(|| self.vault.service.unexpected())
    }

    async fn call(&self, operation: &str, body: Value) -> Result<Value, RootKeyError> {
        let path = format!("{}/{operation}/{}", self.mount, self.name);
        self.vault.call(Method::POST, &path, body.to_string()).await
    }
}

impl Field {
    pub(super) fn parse(text: &str, variable: Variables<'_>) -> Result<Self, RootKeyError> {
        let malformed = || refused("must be vault:URL/PATH#FIELD");
        let (url, name) = text.split_once('#').ok_or_else(malformed)?;
        let (vault, path) = Vault::parse(url, variable)?;
        if path.is_empty() || name.is_empty() {
            return Err(malformed());
        }
        Ok(Self { vault, path, name: name.to_owned() })
    }

    pub(super) async fn read(&self) -> Result<String, RootKeyError> {
        let Self { vault, path, name } = self;
        let data = vault.call(Method::GET, path, String::new()).await?;
        let is_version_2 = data["data"].is_object() && data["metadata"].is_object();
        let fields = if is_version_2 { &data["data"] } else { &data };
        let value = fields[name].as_str().map(str::to_owned);
        value.ok_or_else(|| refused(format!("{path} has no field {name} with a text")))
    }
}

impl Vault {
    /// Returns the server and the path below `/v1/`, which the URL may leave out.
    fn parse(url: &str, variable: Variables<'_>) -> Result<(Self, String), RootKeyError> {
        let (service, path) = Service::parse("Vault", url)?;
        let of = |name: &str| variable(name).filter(|value| !value.is_empty());
        let vault = Self { service, token: of(TOKEN), namespace: of(NAMESPACE) };
        Ok((vault, path.strip_prefix("v1/").unwrap_or(&path).to_owned()))
    }

    /// Returns the `data` of the response.
    async fn call(&self, method: Method, path: &str, body: String) -> Result<Value, RootKeyError> {
        let token = self.token().await?;
        let url = self.service.url(&format!("v1/{path}"));
        let mut request =
            Request::builder().method(method).uri(url).header("x-vault-token", &token);
        if let Some(namespace) = &self.namespace {
            request = request.header("x-vault-namespace", namespace);
        }
        let request = request.body(body.into()).map_err(|_| {
            refused(format!("the URL, {TOKEN} or {NAMESPACE} has a character that HTTP forbids"))
        })?;
        let mut response = self.service.send(request).await?;
        if !response.status.is_success() {
            return Err(self.failure(&response, &token).about(path));
        }
        response.body.get_mut("data").map(Value::take).ok_or_else(|| self.service.unexpected())
    }

    async fn token(&self) -> Result<String, RootKeyError> {
        let token = self.token.as_deref().ok_or_else(|| refused(format!("{TOKEN} is not set")))?;
        match token.strip_prefix("file:") {
            Some(path) => read_file(Path::new(path)).await.map_err(|error| error.about(TOKEN)),
            None => Ok(token.to_owned()),
        }
    }

    fn failure(&self, response: &Response, token: &str) -> RootKeyError {
        let Response { status, body } = response;
        let message = body["errors"][0].as_str().or_else(|| body["warnings"][0].as_str());
        let message = message.filter(|text| !text.contains(token)).unwrap_or_default();
        let why = self.service.describe(*status, message);
        // A standby redirects during an election, and answers 412 while it is behind.
        let is_standby =
            matches!(*status, StatusCode::TEMPORARY_REDIRECT | StatusCode::PRECONDITION_FAILED);
        if is_standby || is_temporary(*status) {
            return RootKeyError::Unavailable(why);
        }
        RootKeyError::Refused(why)
    }
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.service, f)
    }
}
