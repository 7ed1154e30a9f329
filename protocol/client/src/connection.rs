//! The client: addresses of the nodes, the credential, and the retry loop.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use boxed::boxed;
use bytes::{Bytes, BytesMut};
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue, LOCATION, RETRY_AFTER};
use reqwest::redirect::{Action, Attempt, Policy};
use reqwest::{Response, Url};
use serde::de::DeserializeOwned;

use crate::answer::{Answer, Meta};
use crate::call::Call;
use crate::error::{ClientError, Problem, innermost};
use crate::retry::{Attempts, Retry};
use crate::tls::Tls;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Redirects of one request that are followed.
const REDIRECTS_MAX: usize = 10;
/// Largest response body. The results of the largest job, with reasons and spans, are much smaller.
pub(crate) const ANSWER_BYTES_MAX: usize = 256 << 20;

/// An API key, or none. `Debug` hides it.
#[derive(Clone, Default)]
pub struct Credential(Option<String>);

impl Credential {
    pub fn none() -> Credential {
        Credential(None)
    }

    /// An API key of a tenant or an operator key.
    pub fn key(key: impl Into<String>) -> Credential {
        Credential(Some(key.into()))
    }

    pub fn is_none(&self) -> bool {
        self.0.is_none()
    }

    /// The value of `Authorization`.
    pub(crate) fn header(self) -> Result<Option<HeaderValue>, ClientError> {
        self.0.map(|key| secret_header(&key)).transpose()
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Credential(…)" } else { "Credential(none)" })
    }
}

/// A client for one cluster. Cheap to clone; clones share connections.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    nodes: Arc<[Url]>,
    /// Index in `nodes` of the node that answered last.
    preferred: Arc<AtomicUsize>,
    authorization: Option<HeaderValue>,
    tenant: Option<HeaderValue>,
    retry: Retry,
    timeout: Duration,
}

impl Client {
    /// Creates a client for the nodes at `base_urls`. It tries the first one first.
    pub fn new(base_urls: Vec<String>, credential: Credential) -> Result<Client, ClientError> {
        Client::with_tls(base_urls, credential, &Tls::default())
    }

    /// Like [`Client::new`], with settings for nodes at `https://` addresses.
    pub fn with_tls(
        base_urls: Vec<String>,
        credential: Credential,
        tls: &Tls,
    ) -> Result<Client, ClientError> {
        let nodes = parse_bases(&base_urls)?;
        let http = builder(&nodes, tls)?.redirect(Policy::custom(follow));
        let http = http.build().map_err(|error| ClientError::Setup(error.to_string()))?;
        let authorization = credential.header()?;
        Ok(Client {
            http,
            nodes: nodes.into(),
            preferred: Arc::default(),
            authorization,
            tenant: None,
            retry: Retry::DEFAULT,
            timeout: REQUEST_TIMEOUT,
        })
    }

    /// Sets how requests are retried.
    pub fn with_retry(mut self, retry: Retry) -> Client {
        self.retry = retry;
        self
    }

    /// Sets the timeout after which the client gives up on a node.
    pub fn with_timeout(mut self, timeout: Duration) -> Client {
        self.timeout = timeout;
        self
    }

    /// Sets the tenant for which an operator acts.
    pub fn for_tenant(mut self, tenant: &str) -> Result<Client, ClientError> {
        let value = HeaderValue::from_str(tenant)
            .map_err(|_| ClientError::Setup(format!("{tenant:?} is not a tenant id")))?;
        self.tenant = Some(value);
        Ok(self)
    }

    /// Sends `call` and reads the whole response.
    pub async fn fetch(&self, call: Call) -> Result<Answer<Bytes>, ClientError> {
        let mut tries = self.tries();
        loop {
            let failure = match self.fetch_once(&call, tries.node).await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            tries.pause(&call, failure).await?;
        }
    }

    /// Sends `call` and parses the response as JSON.
    pub async fn json<T: DeserializeOwned>(&self, call: Call) -> Result<Answer<T>, ClientError> {
        let what = format!("the answer to {} {}", call.method, call.url(&self.nodes[0]).path());
        let answer = self.fetch(call).await?;
        let body = serde_json::from_slice(&answer.body)
            .map_err(|source| ClientError::Decode { what, source })?;
        Ok(Answer { body, meta: answer.meta })
    }

    /// Sends `call` and returns the response as a stream.
    pub(crate) async fn open(&self, call: Call) -> Result<Answer<Stream>, ClientError> {
        let mut tries = self.tries();
        loop {
            let failure = match self.send_once(&call, tries.node).await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            tries.pause(&call, failure).await?;
        }
    }

    fn tries(&self) -> Attempts {
        Attempts::new(self.retry, self.preferred.load(Ordering::Relaxed))
    }

    async fn fetch_once(&self, call: &Call, node: usize) -> Result<Answer<Bytes>, ClientError> {
        let mut answer = self.send_once(call, node).await?;
        let mut body = BytesMut::new();
        while let Some(chunk) = answer.body.chunk().await? {
            if body.len() + chunk.len() > ANSWER_BYTES_MAX {
                return Err(ClientError::TooLarge { what: "the answer", limit: ANSWER_BYTES_MAX });
            }
            body.extend_from_slice(&chunk);
        }
        Ok(answer.map(|_| body.freeze()))
    }

    #[boxed]
    async fn send_once(&self, call: &Call, node: usize) -> Result<Answer<Stream>, ClientError> {
        let base = &self.nodes[node % self.nodes.len()];
        let response = self.request(base, call).send().await.map_err(|e| transport(base, e))?;
        let status = response.status();
        let meta = Meta::of(status.as_u16(), response.headers());
        if status.is_success() {
            self.preferred.store(node % self.nodes.len(), Ordering::Relaxed);
            return Ok(Answer { body: Stream { base: base.clone(), response }, meta });
        }
        if let Some(target) = response.headers().get(LOCATION).filter(|_| status.is_redirection()) {
            let target = String::from_utf8_lossy(target.as_bytes());
            return Err(ClientError::Setup(format!("{base} refers to {target}: use that address")));
        }
        let header = response.headers().get(RETRY_AFTER);
        let retry_after_s = header.and_then(|value| value.to_str().ok()?.parse().ok());
        let body = response.bytes().await.map_err(|error| transport(base, error))?;
        let problem = Problem::read(&meta, retry_after_s, &body);
        Err(ClientError::Problem(Box::new(problem)))
    }

    fn request(&self, base: &Url, call: &Call) -> reqwest::RequestBuilder {
        let mut request = self
            .http
            .request(call.method.clone(), call.url(base))
            .timeout(self.timeout)
            .header(ACCEPT, call.accept);
        if let Some(body) = &call.body {
            request = request.header(CONTENT_TYPE, call.content_type).body(body.clone());
        }
        for (name, value) in &call.headers {
            request = request.header(name, value);
        }
        if let Some(tag) = &call.if_match {
            request = request.header("if-match", tag);
        }
        if let Some(id) = call.last_event_id {
            request = request.header("last-event-id", id);
        }
        if let Some(key) = &call.idempotency_key {
            request = request.header("idempotency-key", key);
        }
        if let Some(value) = &self.authorization {
            request = request.header(AUTHORIZATION, value);
        }
        if let Some(value) = &self.tenant {
            request = request.header("x-tenant-id", value);
        }
        request
    }
}

/// A response body that is read as it arrives.
#[derive(Debug)]
pub(crate) struct Stream {
    base: Url,
    response: Response,
}

impl Stream {
    pub(crate) fn header(&self, name: &str) -> Option<String> {
        self.response.headers().get(name)?.to_str().ok().map(str::to_owned)
    }

    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>, ClientError> {
        self.response.chunk().await.map_err(|error| transport(&self.base, error))
    }
}

/// The settings of all connections to these nodes.
pub(crate) fn builder(nodes: &[Url], tls: &Tls) -> Result<reqwest::ClientBuilder, ClientError> {
    let http = reqwest::Client::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .tls_backend_preconfigured(tls.config(nodes)?);
    // A proxy that the environment sets cannot reach the loopback address of this machine.
    Ok(if nodes.iter().all(is_local) { http.no_proxy() } else { http })
}

/// Follows redirects except from HTTP to HTTPS: the credential would cross the network in clear text each time.
fn follow(attempt: Attempt<'_>) -> Action {
    let changes = |last: &Url| last.scheme() != attempt.url().scheme();
    if attempt.previous().last().is_some_and(changes) {
        return attempt.stop();
    }
    if attempt.previous().len() > REDIRECTS_MAX {
        return attempt.error("too many redirects");
    }
    attempt.follow()
}

pub(crate) fn transport(base: &Url, source: reqwest::Error) -> ClientError {
    let node = base.as_str().trim_end_matches('/').to_owned();
    let why = innermost(&source);
    if why.starts_with("invalid peer certificate") {
        // Another try cannot succeed.
        return ClientError::Setup(format!("{node} is not trusted: {why}"));
    }
    // Only a failed connection attempt proves that nothing was sent.
    let sent = !source.is_connect();
    ClientError::Transport { node, sent, source: source.without_url() }
}

/// Parses the addresses of at least one node.
pub(crate) fn parse_bases(urls: &[String]) -> Result<Vec<Url>, ClientError> {
    if urls.is_empty() {
        return Err(ClientError::Setup("no node is given".to_owned()));
    }
    urls.iter().map(|url| parse_base(url)).collect()
}

fn parse_base(text: &str) -> Result<Url, ClientError> {
    let with_scheme = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let unusable = |reason: String| ClientError::Setup(format!("{text:?} is not a URL: {reason}"));
    let url = Url::parse(&with_scheme).map_err(|error| unusable(error.to_string()))?;
    if url.cannot_be_a_base() || url.host_str().is_none() {
        return Err(unusable("it has no host".to_owned()));
    }
    if !["http", "https"].contains(&url.scheme()) {
        return Err(unusable("it must begin with http:// or https://".to_owned()));
    }
    Ok(url)
}

fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn secret_header(key: &str) -> Result<HeaderValue, ClientError> {
    let mut value = HeaderValue::from_str(&format!("Bearer {key}"))
        .map_err(|_| ClientError::Setup("the key has invalid characters".to_owned()))?;
    value.set_sensitive(true);
    Ok(value)
}
