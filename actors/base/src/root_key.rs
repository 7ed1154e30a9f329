//! The root key, which wraps the keys of nodes and backups. It is in a file, in Vault or in AWS KMS.
//!
//! Invariants: a wrapped key is one line, `KIND:TEXT`. No error or `{:?}` output contains a key or a credential.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use raft::boxed;

use crate::credentials::CredentialSettings;

mod file;
mod kms;
mod reference;
mod service;
mod vault;

pub use reference::Reference;

use file::KeyFile;
use kms::KmsKey;
use vault::TransitKey;

const SETTING: &str = "encryption.root_key";
const PREVIOUS_SETTING: &str = "encryption.previous_root_key";
/// The kind of a key that is not wrapped.
const PLAIN: &str = "plain";
const KINDS: [&str; 3] = [file::KIND, vault::KIND, kms::KIND];

/// Reads a variable of the environment.
pub type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The root key, and the one that it replaces. The default has neither.
#[derive(Clone, Debug, Default)]
pub struct RootKeys {
    current: Option<Arc<RootKey>>,
    previous: Option<Arc<RootKey>>,
}

/// The settings that name the root keys. An empty one is not set.
#[derive(Debug, Clone, Copy, Default)]
pub struct RootKeySettings<'a> {
    pub root_key: &'a str,
    pub previous_root_key: &'a str,
    /// The credentials for AWS KMS.
    pub credentials: CredentialSettings<'a>,
}

/// A key that was unwrapped.
pub struct Unwrapped {
    pub key: [u8; 32],
    /// Whether the root key wrapped it. If not, it should be wrapped again.
    pub is_current: bool,
}

/// Why a key or a secret cannot be had.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RootKeyError {
    /// The service is down, sealed, throttled or slow. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// A key, a credential or a setting is wrong or missing.
    #[error("{0}")]
    Refused(String),
}

#[derive(Debug)]
enum RootKey {
    File(KeyFile),
    Vault(TransitKey),
    Kms(KmsKey),
}

impl RootKeys {
    /// Parses the settings. Reads no file and contacts no service, so that they can be checked on any machine.
    pub fn parse(
        settings: RootKeySettings<'_>,
        variable: Variables<'_>,
    ) -> Result<Self, RootKeyError> {
        let parse = |setting: &str, text: &str| {
            if text.is_empty() {
                return Ok(None);
            }
            let key = RootKey::parse(text, settings.credentials, variable);
            key.map(|key| Some(Arc::new(key))).map_err(|error| error.about(setting))
        };
        Ok(Self {
            current: parse(SETTING, settings.root_key)?,
            previous: parse(PREVIOUS_SETTING, settings.previous_root_key)?,
        })
    }

    /// Where the root key is: `file`, `vault`, `aws-kms`, or `cluster` if none is set.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.current.as_deref().map_or("cluster", RootKey::kind)
    }

    /// Wraps a key with the root key. Without a root key, the result is the key itself.
    #[boxed]
    pub async fn wrap(&self, key: &[u8; 32]) -> Result<String, RootKeyError> {
        let Some(root) = &self.current else {
            return Ok(format!("{PLAIN}:{}", BASE64.encode(key)));
        };
        let text = root.encrypt(key).await.map_err(|error| error.about(SETTING))?;
        Ok(format!("{}:{text}", root.kind()))
    }

    /// Unwraps a key with the root key, or else with the previous one. A key that is not wrapped needs neither.
    #[boxed]
    pub async fn unwrap(&self, wrapped: &str) -> Result<Unwrapped, RootKeyError> {
        let (kind, text) = wrapped.trim().split_once(':').ok_or_else(damaged)?;
        if kind == PLAIN {
            let key = decode_key(text).ok_or_else(damaged)?;
            return Ok(Unwrapped { key, is_current: self.current.is_none() });
        }
        if !KINDS.contains(&kind) {
            return Err(damaged());
        }
        let mut failure: Option<RootKeyError> = None;
        for (setting, root) in [(SETTING, &self.current), (PREVIOUS_SETTING, &self.previous)] {
            let Some(root) = root.as_deref().filter(|root| root.kind() == kind) else { continue };
            let error = match root.decrypt(text).await {
                Ok(key) => return Ok(Unwrapped { key, is_current: setting == SETTING }),
                Err(error) => error.about(setting),
            };
            failure = Some(match failure {
                Some(first) => first.and(&error),
                None => error,
            });
        }
        Err(failure.unwrap_or_else(|| self.lacks(kind)))
    }

    fn lacks(&self, kind: &str) -> RootKeyError {
        let remedy = match &self.current {
            Some(root) => {
                let set = root.kind();
                format!("{SETTING} is of the kind {set}; name the old key in {PREVIOUS_SETTING}")
            }
            None => format!("{SETTING} is not set"),
        };
        RootKeyError::Refused(format!(
            "the keys are wrapped by a root key of the kind {kind}, but {remedy}"
        ))
    }
}

impl RootKey {
    fn parse(
        text: &str,
        credentials: CredentialSettings<'_>,
        variable: Variables<'_>,
    ) -> Result<Self, RootKeyError> {
        match text.split_once(':') {
            Some((file::KIND, path)) => KeyFile::parse(path).map(Self::File),
            Some((vault::KIND, url)) => TransitKey::parse(url, variable).map(Self::Vault),
            Some((kms::KIND, arn)) => KmsKey::parse(arn, credentials, variable).map(Self::Kms),
            Some(_) | None => Err(refused("must be file:PATH, vault:URL/MOUNT/KEY or aws-kms:ARN")),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::File(_) => file::KIND,
            Self::Vault(_) => vault::KIND,
            Self::Kms(_) => kms::KIND,
        }
    }

    async fn encrypt(&self, key: &[u8; 32]) -> Result<String, RootKeyError> {
        match self {
            Self::File(root) => root.encrypt(key).await,
            Self::Vault(root) => root.encrypt(key).await,
            Self::Kms(root) => root.encrypt(key).await,
        }
    }

    async fn decrypt(&self, text: &str) -> Result<[u8; 32], RootKeyError> {
        match self {
            Self::File(root) => root.decrypt(text).await,
            Self::Vault(root) => root.decrypt(text).await,
            Self::Kms(root) => root.decrypt(text).await,
        }
    }
}

impl RootKeyError {
    /// Puts the name of what failed before the message.
    #[must_use]
    pub fn about(self, subject: &str) -> Self {
        match self {
            Self::Unavailable(why) => Self::Unavailable(format!("{subject}: {why}")),
            Self::Refused(why) => Self::Refused(format!("{subject}: {why}")),
        }
    }

    /// Joins the failures of two keys. A key whose service is down may be the right one.
    fn and(&self, other: &Self) -> Self {
        let both = format!("{self}; {other}");
        match (self, other) {
            (Self::Refused(_), Self::Refused(_)) => Self::Refused(both),
            (Self::Unavailable(_), _) | (_, Self::Unavailable(_)) => Self::Unavailable(both),
        }
    }
}

impl std::fmt::Debug for Unwrapped {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Unwrapped").field("is_current", &self.is_current).finish_non_exhaustive()
    }
}

fn refused(why: impl Into<String>) -> RootKeyError {
    RootKeyError::Refused(why.into())
}

fn damaged() -> RootKeyError {
    refused("the wrapped key is damaged")
}

fn decode_key(base64: &str) -> Option<[u8; 32]> {
    BASE64.decode(base64).ok()?.try_into().ok()
}

/// Runs work that reads files off the executor's threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, RootKeyError> + Send + 'static,
) -> Result<T, RootKeyError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| RootKeyError::Unavailable(error.to_string()))?
}

#[cfg(test)]
mod tests;
