//! The settings `http.tls.*`.

use serde::Deserialize;

use crate::ConfigError;

/// TLS on the client port.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// PEM file with the certificate chain; empty: no TLS.
    pub certificate: String,
    pub key: String,
    pub plain: PlainHttp,
    pub client_ca: String,
    pub client_auth: ClientAuth,
}

/// The answer to plain HTTP on a port with TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PlainHttp {
    Refuse,
    Redirect,
    Allow,
}

/// Whether clients need a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuth {
    Required,
    Optional,
}

impl Tls {
    pub fn is_on(&self) -> bool {
        !self.certificate.is_empty()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let others = [("http.tls.key", &self.key), ("http.tls.client_ca", &self.client_ca)];
        match others.into_iter().find(|(_, file)| !self.is_on() && !file.is_empty()) {
            Some((key, _)) => Err(ConfigError::Value(format!("{key} needs http.tls.certificate"))),
            None => Ok(()),
        }
    }
}
