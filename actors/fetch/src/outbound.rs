//! The one HTTP client for URLs that tenants name.
//!
//! Invariant: every connection for a tenant goes to an address that was checked after name resolution. The check is in
//! the connector, so neither a redirect nor a name that changes its address gets past it. Errors contain no URL,
//! address or text of the server.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt as _};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioIo};
use quick_cache::sync::Cache;
use raft::boxed;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};
use url::{Host, Url};

mod addresses;
mod coding;
mod retry_after;
#[cfg(test)]
mod tests;

pub use addresses::AllowList;
use coding::Coding;
pub use retry_after::RETRY_AFTER_MAX;

pub const URL_BYTES_MAX: usize = 2048;
pub(crate) const REDIRECTS_MAX: usize = 5;
/// Time limit for connecting to one address of a host, and for the check of a URL.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// Hosts whose rate is remembered.
const HOSTS_MAX: usize = 10_000;
/// Name resolutions at the same time. Each holds a thread, also after its caller has stopped waiting.
static RESOLUTIONS: Semaphore = Semaphore::const_new(64);

/// Why a URL cannot be called.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutboundError {
    #[error("must be an http or https URL without a user, of at most {URL_BYTES_MAX} bytes")]
    Url,
    #[error("the address is not public, and fetch.allow does not name it")]
    Forbidden,
    #[error("the host name cannot be resolved")]
    Unresolved,
    #[error("no connection: {0}")]
    Connect(io::ErrorKind),
    #[error("the TLS handshake failed")]
    Tls,
    #[error("the answer is not complete HTTP")]
    Broken,
    #[error("no complete answer within {0:?}")]
    Timeout(Duration),
    #[error("the answer has more than {0} bytes")]
    TooLarge(usize),
    #[error("the answer cannot be decoded: it is damaged, or not in gzip, deflate or br")]
    Encoding,
    #[error("more than {REDIRECTS_MAX} redirects")]
    Redirects,
    #[error("too many requests wait for this host")]
    Rate,
}

/// The limits of a client.
#[derive(Clone, Debug)]
pub struct Settings {
    pub allow: AllowList,
    /// For a request with all its redirects and its body.
    pub timeout: Duration,
    pub bytes_max: usize,
    /// Requests per second from this node to one host.
    pub host_rate: u32,
}

/// A `GET`, or with a body a `POST`.
#[derive(Debug)]
pub struct Request<'a> {
    pub url: &'a str,
    pub headers: Vec<(&'a str, String)>,
    pub body: Option<Bytes>,
    /// Whether the caller needs the body of the response.
    pub reads_body: bool,
}

impl<'a> Request<'a> {
    pub fn get(url: &'a str) -> Self {
        Self { url, headers: Vec::new(), body: None, reads_body: true }
    }
}

/// The author of a URL. The address policy applies to tenants.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NamedBy {
    Tenant,
    Operator,
}

/// The response of a server.
#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub headers: http::HeaderMap,
    /// With a status of 2xx, it is decoded by its `Content-Encoding`.
    pub body: Bytes,
    /// The target of a redirect that is still to be followed.
    pub(crate) redirect: Option<Url>,
}

impl Response {
    /// The time for which the server asks its client to wait.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        retry_after::retry_after(&self.headers, base::clock::wall())
    }
}

/// Name resolution and connections. Tests supply their own.
trait Network: std::fmt::Debug + Send + Sync {
    fn resolve(&self, host: String) -> BoxFuture<'_, io::Result<Vec<IpAddr>>>;

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<TcpStream>>;
}

/// The resolver and the sockets of the operating system.
#[derive(Debug)]
struct SystemNetwork;

impl Network for SystemNetwork {
    fn resolve(&self, host: String) -> BoxFuture<'_, io::Result<Vec<IpAddr>>> {
        Box::pin(async move {
            let permit = RESOLUTIONS.acquire().await.map_err(io::Error::other)?;
            let resolve = move || {
                let _permit = permit;
                Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect())
            };
            tokio::task::spawn_blocking(resolve).await?
        })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<TcpStream>> {
        Box::pin(TcpStream::connect(address))
    }
}

/// The client. Clones share the rates.
#[derive(Clone, Debug)]
pub struct Outbound(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    settings: Settings,
    network: Arc<dyn Network>,
    /// Earliest time of the next request, by host.
    turns: Cache<String, Arc<Mutex<Instant>>>,
    /// Made at the first request, because reading the root certificates takes a while.
    tls: OnceLock<Option<ClientConfig>>,
}

/// Checks the form of a URL and returns it in its normal form, in which `0x7f.1` is `127.0.0.1`.
pub fn parse_url(text: &str) -> Result<Url, OutboundError> {
    let mut url = Url::parse(text).map_err(|_| OutboundError::Url)?;
    url.set_fragment(None);
    let is_valid = matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().is_none()
        && url.as_str().len() <= URL_BYTES_MAX;
    is_valid.then_some(url).ok_or(OutboundError::Url)
}

impl Outbound {
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self::on(Arc::new(SystemNetwork), settings)
    }

    fn on(network: Arc<dyn Network>, settings: Settings) -> Self {
        Self(Arc::new(Inner {
            settings,
            network,
            turns: Cache::new(HOSTS_MAX),
            tls: OnceLock::new(),
        }))
    }

    /// Refuses a URL that may not be called, without connecting. A name that cannot be resolved now passes.
    #[boxed]
    pub async fn check(&self, url: &str) -> Result<(), OutboundError> {
        match timeout(STEP_TIMEOUT, self.addresses(&parse_url(url)?, NamedBy::Tenant)).await {
            Ok(Err(OutboundError::Unresolved)) | Err(_) => Ok(()),
            Ok(addresses) => addresses.map(drop),
        }
    }

    /// Sends a request. A `POST` follows only the redirects that keep its body, and never from TLS to plain HTTP.
    #[boxed]
    pub async fn send(&self, request: &Request<'_>) -> Result<Response, OutboundError> {
        self.send_with_secrets(request, &[]).await
    }

    /// Like [`Self::send`], with headers that no redirect takes to another origin.
    #[boxed]
    pub async fn send_with_secrets(
        &self,
        request: &Request<'_>,
        secrets: &[(String, String)],
    ) -> Result<Response, OutboundError> {
        let limit = self.0.settings.timeout;
        timeout(limit, self.follow(request, secrets))
            .await
            .map_err(|_| OutboundError::Timeout(limit))?
    }

    /// Sends a request to a URL that the operator has set, so any address is allowed, and follows no redirect. Returns
    /// the status and the parts of the body as they arrive. `limit` and the size limit cover the whole body.
    #[boxed]
    pub async fn stream_trusted(
        &self,
        request: &Request<'_>,
        limit: Duration,
    ) -> Result<(u16, BoxStream<'static, Result<Bytes, OutboundError>>), OutboundError> {
        let (deadline, url) = (Instant::now() + limit, parse_url(request.url)?);
        let (late, bytes_max) = (move |_| OutboundError::Timeout(limit), self.0.settings.bytes_max);
        let response = timeout_at(deadline, self.exchange(&url, request, NamedBy::Operator));
        let (head, body) = response.await.map_err(late)??.into_parts();
        let body = Limited::new(body, bytes_max).into_data_stream();
        let parts = futures::stream::try_unfold(body, move |mut body| async move {
            let part = timeout_at(deadline, body.next()).await.map_err(late)?.transpose();
            Ok(part.map_err(|error| body_error(&*error, bytes_max))?.map(|part| (part, body)))
        });
        Ok((head.status.as_u16(), parts.boxed()))
    }

    /// Like [`Self::stream_trusted`], for a whole response with its headers.
    #[boxed]
    pub async fn send_trusted(
        &self,
        request: &Request<'_>,
        limit: Duration,
    ) -> Result<Response, OutboundError> {
        let bytes_max = self.0.settings.bytes_max;
        let exchange = async {
            let url = parse_url(request.url)?;
            let (head, body) = self.exchange(&url, request, NamedBy::Operator).await?.into_parts();
            let body = Limited::new(body, bytes_max).collect().await;
            let body = body.map_err(|error| body_error(&*error, bytes_max))?.to_bytes();
            Ok(Response {
                status: head.status.as_u16(),
                headers: head.headers,
                body,
                redirect: None,
            })
        };
        timeout(limit, exchange).await.map_err(|_| OutboundError::Timeout(limit))?
    }

    /// The time limit of a request.
    pub fn timeout(&self) -> Duration {
        self.0.settings.timeout
    }

    /// Sends a request and leaves its redirect and its time limit to the caller.
    pub(crate) async fn send_once(&self, request: &Request<'_>) -> Result<Response, OutboundError> {
        self.send_to(request.url, request).await
    }

    /// Unpacks a body that is a gzip file, within the size limit. Any other body stays as it is.
    #[boxed]
    pub async fn unpacked(&self, body: Bytes) -> Result<Bytes, OutboundError> {
        let codings = Vec::from_iter(body.starts_with(b"\x1f\x8b").then_some(Coding::Gzip));
        coding::decode(body, codings, self.0.settings.bytes_max).await
    }

    async fn follow(
        &self,
        request: &Request<'_>,
        mut secrets: &[(String, String)],
    ) -> Result<Response, OutboundError> {
        let mut url = request.url.to_owned();
        for _ in 0..=REDIRECTS_MAX {
            let mut hop = Request {
                headers: request.headers.clone(),
                body: request.body.clone(),
                ..*request
            };
            for (name, value) in secrets {
                hop.headers.push((name.as_str(), value.clone()));
            }
            let response = self.send_to(&url, &hop).await?;
            let Some(next) = response.redirect else { return Ok(response) };
            if next.origin() != parse_url(&url)?.origin() {
                secrets = &[];
            }
            url = next.into();
        }
        Err(OutboundError::Redirects)
    }

    async fn send_to(&self, url: &str, request: &Request<'_>) -> Result<Response, OutboundError> {
        let url = parse_url(url)?;
        self.wait_for_turn(&url).await?;
        let (head, body) = self.exchange(&url, request, NamedBy::Tenant).await?.into_parts();
        let (status, headers) = (head.status.as_u16(), head.headers);
        let is_followed = |next: &Url| match request.body {
            None => matches!(status, 301..=303 | 307 | 308),
            Some(_) => {
                matches!(status, 307 | 308) && (url.scheme(), next.scheme()) != ("https", "http")
            }
        };
        let location = headers.get("location").map(|next| String::from_utf8_lossy(next.as_bytes()));
        let redirect = location.and_then(|next| url.join(&next).ok()).filter(is_followed);
        if redirect.is_some() || !request.reads_body {
            return Ok(Response { status, headers, body: Bytes::new(), redirect });
        }
        let bytes_max = self.0.settings.bytes_max;
        let (mut parts, mut body) = (Limited::new(body, bytes_max).into_data_stream(), Vec::new());
        // The parts are copied, because a list of tiny ones would take many times their size.
        while let Some(part) = parts.next().await {
            body.extend_from_slice(&part.map_err(|error| body_error(&*error, bytes_max))?);
        }
        let mut body = Bytes::from(body.into_boxed_slice());
        if head.status.is_success() {
            body = coding::decode(body, coding::declared(&headers)?, bytes_max).await?;
        }
        Ok(Response { status, headers, body, redirect })
    }

    /// One request on a connection of its own. Idle connections to hosts that tenants choose would have no limit.
    async fn exchange(
        &self,
        url: &Url,
        request: &Request<'_>,
        by: NamedBy,
    ) -> Result<http::Response<ResponseBody>, OutboundError> {
        let method = if request.body.is_some() { "POST" } else { "GET" };
        let mut head = http::Request::builder().method(method).uri(url.as_str());
        for (name, value) in &request.headers {
            head = head.header(*name, value);
        }
        // A stream for the operator is not decoded.
        if by == NamedBy::Tenant && request.reads_body {
            head = head.header("accept-encoding", coding::ACCEPTED);
        }
        let head = head.header("user-agent", concat!("skep/", env!("CARGO_PKG_VERSION")));
        let request = head.body(Full::new(request.body.clone().unwrap_or_default()));
        let request = request.map_err(|_| OutboundError::Url)?;
        let (outbound, url) = (self.clone(), url.clone());
        let connector =
            tower::service_fn(move |_: http::Uri| outbound.clone().connect(url.clone(), by));
        let tls = self.0.tls.get_or_init(tls_config).clone().ok_or(OutboundError::Tls)?;
        let tls = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1();
        let client = Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(0)
            .build(tls.wrap_connector(connector));
        match client.request(request).await {
            Ok(response) => Ok(response.map(|body| body.map_err(io::Error::other).boxed())),
            Err(error) if error.is_connect() => {
                let ours = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref());
                Err(ours.cloned().unwrap_or(OutboundError::Tls))
            }
            Err(_) => Err(OutboundError::Broken),
        }
    }

    async fn connect(self, url: Url, by: NamedBy) -> Result<TokioIo<TcpStream>, OutboundError> {
        let mut failure = OutboundError::Unresolved;
        for address in self.addresses(&url, by).await? {
            let stream = timeout(STEP_TIMEOUT, self.0.network.connect(address)).await;
            match stream.unwrap_or_else(|late| Err(late.into())) {
                Ok(stream) => return Ok(TokioIo::new(stream)),
                Err(error) => failure = OutboundError::Connect(error.kind()),
            }
        }
        Err(failure)
    }

    /// The addresses of a URL that may be called.
    async fn addresses(&self, url: &Url, by: NamedBy) -> Result<Vec<SocketAddr>, OutboundError> {
        let port = url.port_or_known_default().ok_or(OutboundError::Url)?;
        let all = match url.host().ok_or(OutboundError::Url)? {
            Host::Ipv4(address) => vec![address.into()],
            Host::Ipv6(address) => vec![address.into()],
            Host::Domain(name) => self
                .0
                .network
                .resolve(name.to_owned())
                .await
                .map_err(|_| OutboundError::Unresolved)?,
        };
        let all =
            all.into_iter().map(|address: IpAddr| SocketAddr::new(address.to_canonical(), port));
        let allowed: Vec<_> = all
            .filter(|&address| by == NamedBy::Operator || self.0.settings.allow.permits(address))
            .collect();
        if allowed.is_empty() { Err(OutboundError::Forbidden) } else { Ok(allowed) }
    }

    async fn wait_for_turn(&self, url: &Url) -> Result<(), OutboundError> {
        let Inner { settings, turns, .. } = &*self.0;
        let (host, now) = (url.host_str().unwrap_or_default(), Instant::now());
        let next = turns.get_or_insert_with(host, || Ok(Arc::new(Mutex::new(now))))?;
        let turn = {
            let mut next = next.lock().unwrap_or_else(|_| std::process::abort());
            let turn = now.max(*next);
            if turn - now > settings.timeout / 2 {
                return Err(OutboundError::Rate);
            }
            *next = turn + Duration::from_secs(1) / settings.host_rate.max(1);
            turn
        };
        tokio::time::sleep_until(turn).await;
        Ok(())
    }
}

type ResponseBody = http_body_util::combinators::BoxBody<Bytes, io::Error>;

fn body_error(error: &(dyn std::error::Error + 'static), bytes_max: usize) -> OutboundError {
    if error.is::<LengthLimitError>() {
        OutboundError::TooLarge(bytes_max)
    } else {
        OutboundError::Broken
    }
}

fn tls_config() -> Option<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Some(config.ok()?.with_root_certificates(roots).with_no_client_auth())
}
