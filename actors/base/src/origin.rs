//! Rare, small HTTP requests to a service that has keys or credentials. No error repeats a path, a header or a body.

use std::error::Error;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::{Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use object_store::client::HttpRequest;
use rustls::{ClientConfig, RootCertStore};
use url::{Host, Url};

use crate::cause::plain;

/// Longest time for a request, from connecting to the end of the response.
const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Scheme, host and port of a service.
pub(crate) struct Origin {
    text: String,
    tls: OnceLock<ClientConfig>,
}

/// Why a request has no response. The text continues the name of the service.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error("is not reachable: {0}")]
    Unreachable(String),
    #[error("did not answer within {} s", TIMEOUT.as_secs())]
    Slow,
    #[error("cannot be verified: {0}")]
    Tls(String),
}

impl Origin {
    /// Splits a URL into the origin and the path. Plain HTTP is for loopback addresses and those in `local`.
    pub(crate) fn parse(url: &str, local: &[IpAddr]) -> Result<(Self, String), &'static str> {
        const MALFORMED: &str = "the URL must begin with https://HOST or https://HOST:PORT";
        let url = Url::parse(url).map_err(|_| MALFORMED)?;
        let has_user = !url.username().is_empty() || url.password().is_some();
        if has_user || url.query().is_some() || url.fragment().is_some() {
            return Err("the URL must not have a user, a query or a fragment");
        }
        let is_local = |address: IpAddr| address.is_loopback() || local.contains(&address);
        match url.scheme() {
            "https" => {}
            "http" if address(&url).is_some_and(is_local) => {}
            "http" => return Err("http needs a loopback address such as 127.0.0.1"),
            _ => return Err(MALFORMED),
        }
        let text = url.origin().ascii_serialization();
        Ok((Self { text, tls: OnceLock::new() }, url.path().to_owned()))
    }

    /// Sends a request on a connection of its own. Follows no redirect.
    pub(crate) async fn send(&self, request: HttpRequest) -> Result<Response<Vec<u8>>, SendError> {
        let tls = self.tls().await?;
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
        let client = Client::builder(TokioExecutor::new()).build(connector.enable_http1().build());
        let exchange = async {
            let response = client.request(request).await.map_err(|error| down(&error))?;
            let (head, body) = response.into_parts();
            let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
            let body = body.map_err(|error| down(&*error))?.to_bytes();
            Ok(Response::from_parts(head, body.into()))
        };
        tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or(Err(SendError::Slow))
    }

    async fn tls(&self) -> Result<ClientConfig, SendError> {
        if let Some(config) = self.tls.get() {
            return Ok(config.clone());
        }
        let roots = if self.text.starts_with("http://") {
            RootCertStore::empty()
        } else {
            tokio::task::spawn_blocking(roots).await.map_err(|error| down(&error))??
        };
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| SendError::Tls(error.to_string()))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(self.tls.get_or_init(|| config).clone())
    }
}

/// Whether a request that got this status may succeed later.
pub(crate) fn is_temporary(status: StatusCode) -> bool {
    status.is_server_error()
        || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS)
}

/// The URL of a service of AWS in a region.
pub(crate) fn of_aws(service: &str, region: &str) -> String {
    let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    format!("https://{service}.{region}.{domain}")
}

/// A host name has none, because it may resolve to any address.
fn address(url: &Url) -> Option<IpAddr> {
    match url.host()? {
        Host::Ipv4(address) => Some(address.into()),
        Host::Ipv6(address) => Some(address.into()),
        Host::Domain(_) => None,
    }
}

fn down(error: &(dyn Error + 'static)) -> SendError {
    SendError::Unreachable(plain(error))
}

fn roots() -> Result<RootCertStore, SendError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        let why = "no root certificates: install ca-certificates or set SSL_CERT_FILE";
        return Err(SendError::Tls(why.to_owned()));
    }
    Ok(roots)
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
