//! HTTP requests to a key service. Keys and credentials travel without TLS only to a loopback address.

use std::error::Error;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::StatusCode;
use http_body_util::{BodyExt as _, Limited};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use object_store::client::HttpRequest;
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use url::{Host, Url};

use super::{RootKeyError, blocking, refused};
use crate::cause::plain;

/// Longest time for a request, from connecting to the end of the response.
const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Longest message of a service in an error.
const MESSAGE_CHARS_MAX: usize = 300;

/// Vault or KMS.
pub(super) struct Service {
    name: &'static str,
    /// Scheme, host and port.
    origin: String,
    tls: OnceLock<ClientConfig>,
}

/// A response of a service.
pub(super) struct Response {
    pub(super) status: StatusCode,
    /// Null if it is not JSON.
    pub(super) body: Value,
}

impl Service {
    /// Splits a URL into the service and the path. An error does not repeat the URL, which may have a password.
    pub(super) fn parse(name: &'static str, url: &str) -> Result<(Self, String), RootKeyError> {
        let malformed = || refused("the URL must begin with https://HOST or https://HOST:PORT");
        let url = Url::parse(url).map_err(|_| malformed())?;
        let has_user = !url.username().is_empty() || url.password().is_some();
        if has_user || url.query().is_some() || url.fragment().is_some() {
            return Err(refused("the URL must not have a user, a query or a fragment"));
        }
        match url.scheme() {
            "https" => {}
            "http" if is_loopback(&url) => {}
            "http" => return Err(refused("http needs a loopback address such as 127.0.0.1")),
            _ => return Err(malformed()),
        }
        let origin = url.origin().ascii_serialization();
        let path = url.path().trim_matches('/').to_owned();
        Ok((Self { name, origin, tls: OnceLock::new() }, path))
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/{path}", self.origin)
    }

    /// Sends a request on a connection of its own, because requests are rare. Follows no redirect.
    pub(super) async fn send(&self, request: HttpRequest) -> Result<Response, RootKeyError> {
        let tls = self.tls().await?;
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
        let client = Client::builder(TokioExecutor::new()).build(connector.enable_http1().build());
        let exchange = async {
            let response = client.request(request).await.map_err(|error| self.down(&error))?;
            let status = response.status();
            let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
            let body = body.map_err(|error| self.down(&*error))?.to_bytes();
            Ok(Response { status, body: serde_json::from_slice(&body).unwrap_or_default() })
        };
        tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or_else(|_| {
            let seconds = TIMEOUT.as_secs();
            Err(RootKeyError::Unavailable(format!("{self} did not answer within {seconds} s")))
        })
    }

    /// Describes a failed response in one line.
    pub(super) fn describe(&self, status: StatusCode, message: &str) -> String {
        let words: Vec<&str> = message.split_whitespace().collect();
        let line = words.join(" ");
        let line: String =
            line.chars().filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect();
        let reason = if line.is_empty() { "no details given" } else { &line };
        format!("{self} answered {}: {reason}", status.as_u16())
    }

    /// The error for a successful response without the expected fields.
    pub(super) fn unexpected(&self) -> RootKeyError {
        refused(format!("the response of {self} is not one of {}", self.name))
    }

    fn down(&self, error: &(dyn Error + 'static)) -> RootKeyError {
        RootKeyError::Unavailable(format!("{self} is not reachable: {}", plain(error)))
    }

    async fn tls(&self) -> Result<ClientConfig, RootKeyError> {
        if let Some(config) = self.tls.get() {
            return Ok(config.clone());
        }
        let is_plain = self.origin.starts_with("http://");
        let roots = if is_plain { RootCertStore::empty() } else { blocking(roots).await? };
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| refused(format!("TLS: {error}")))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(self.tls.get_or_init(|| config).clone())
    }
}

/// Whether a request that got this status may succeed later.
pub(super) fn is_temporary(status: StatusCode) -> bool {
    status.is_server_error()
        || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS)
}

/// Accepts only IP addresses, because a host name may resolve to any address.
fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        Some(Host::Domain(_)) | None => false,
    }
}

fn roots() -> Result<RootCertStore, RootKeyError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        return Err(refused("no root certificates: install ca-certificates or set SSL_CERT_FILE"));
    }
    Ok(roots)
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.origin)
    }
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
