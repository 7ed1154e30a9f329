//! Fetches pages. It asks robots.txt before every request, also after a redirect, and revalidates cached pages.
//!
//! Invariant: the caches are keyed by tenant, so one tenant cannot tell which pages another has fetched.

use std::sync::Arc;
use std::time::Duration;

use base::grant::Grant;
use bytes::Bytes;
use protocol::TenantId;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use tokio::time::{Instant, timeout};
use url::Url;

use super::ExtractError;
use super::robots::Robots;
use crate::outbound::{Outbound, OutboundError, REDIRECTS_MAX, Request, Response, parse_url};

const PAGES_BYTES_MAX: u64 = 32 << 20;
const ROBOTS_BYTES_MAX: u64 = 16 << 20;
const ROBOTS_AGE_MAX: Duration = Duration::from_secs(300);
/// The pause after a 429 without `Retry-After`.
const DEFAULT_WAIT: Duration = Duration::from_secs(2);
/// Longer values of a response's headers are ignored.
const HEADER_BYTES_MAX: usize = 256;
/// Upper bound of the key and the headers of a cache entry.
const ENTRY_BYTES: usize = 4096;
const ACCEPT: &str = "text/html, application/xhtml+xml, */*;q=0.8";
/// The headers of a response that a later request returns, each with its name there.
const VALIDATORS: [(&str, &str); 2] =
    [("etag", "if-none-match"), ("last-modified", "if-modified-since")];

type Key = (TenantId, Url);

/// An HTTP client with caches of pages and of robots.txt files.
#[derive(Debug)]
pub(super) struct Fetcher {
    outbound: Outbound,
    pages: Cache<Key, Fetched, BySize>,
    robots: Cache<Key, (Arc<Robots>, Instant), BySize>,
}

/// A downloaded page.
#[derive(Clone, Debug)]
pub(super) struct Fetched {
    pub(super) url: Url,
    pub(super) body: Bytes,
    pub(super) content_type: Option<String>,
    pub(super) not_modified: bool,
    /// Whether `X-Robots-Tag` forbids a crawl to follow its links.
    pub(super) is_nofollow: bool,
    conditions: Vec<(&'static str, String)>,
}

impl Fetcher {
    pub(super) fn new(outbound: Outbound) -> Self {
        // Few expected entries give a cache few shards, each with room for a large entry.
        let pages = Cache::with_weighter(128, PAGES_BYTES_MAX, BySize);
        Self { outbound, pages, robots: Cache::with_weighter(128, ROBOTS_BYTES_MAX, BySize) }
    }

    /// One time limit covers robots.txt, the redirects and the page.
    pub(super) async fn get(
        &self,
        grant: Grant,
        url: Url,
        uses_cache: bool,
    ) -> Result<Fetched, ExtractError> {
        let limit = self.outbound.timeout();
        let fetched = timeout(limit, Box::pin(self.follow(grant, url, uses_cache))).await;
        fetched.map_err(|_| OutboundError::Timeout(limit))?
    }

    /// The content of a file, which is unpacked if it is a gzip file.
    pub(super) async fn file(&self, grant: Grant, url: Url) -> Result<Bytes, ExtractError> {
        Ok(self.outbound.unpacked(self.get(grant, url, true).await?.body).await?)
    }

    /// Sends a request if robots.txt allows it, without the cache, and follows no redirect.
    pub(super) async fn send_once(
        &self,
        grant: Grant,
        request: &Request<'_>,
    ) -> Result<Response, ExtractError> {
        let url = parse_url(request.url)?;
        if !self.robots(grant, &url).await?.allows(&url) {
            return Err(ExtractError::Robots);
        }
        let limit = self.outbound.timeout();
        let response = timeout(limit, Box::pin(self.outbound.send_once(request))).await;
        Ok(response.map_err(|_| OutboundError::Timeout(limit))??)
    }

    async fn follow(
        &self,
        grant: Grant,
        mut url: Url,
        uses_cache: bool,
    ) -> Result<Fetched, ExtractError> {
        for _ in 0..=REDIRECTS_MAX {
            if !self.robots(grant, &url).await?.allows(&url) {
                return Err(ExtractError::Robots);
            }
            let key = (grant.tenant(), url.clone());
            let cached = self.pages.get(&key).filter(|_| uses_cache);
            let mut request = Request::get(url.as_str());
            request.headers.push(("accept", ACCEPT.to_owned()));
            request.headers.extend(cached.iter().flat_map(|page| page.conditions.clone()));
            let response = self.outbound.send_once(&request).await?;
            if let Some(next) = response.redirect {
                url = parse_url(next.as_str())?;
                continue;
            }
            return match (response.status, cached) {
                (304, Some(page)) => Ok(Fetched { not_modified: true, ..page }),
                (200..300, _) => Ok(self.store(key, &response.headers, response.body)),
                (status, _) => Err(refusal(ExtractError::Status(status), &response)),
            };
        }
        Err(OutboundError::Redirects.into())
    }

    fn store(&self, key: Key, headers: &http::HeaderMap, body: Bytes) -> Fetched {
        let header = |name: &str| {
            let value = headers.get(name)?.to_str().ok()?;
            (value.len() <= HEADER_BYTES_MAX).then(|| value.to_owned())
        };
        let conditions = VALIDATORS.iter().filter_map(|&(name, sent)| Some((sent, header(name)?)));
        let mut robots = headers.get_all("x-robots-tag").iter().filter_map(|tag| tag.to_str().ok());
        let page = Fetched {
            url: key.1.clone(),
            body,
            content_type: header("content-type"),
            not_modified: false,
            is_nofollow: robots.any(formats::page::forbids_links),
            conditions: conditions.collect(),
        };
        let is_forbidden = header("cache-control").is_some_and(|value| value.contains("no-store"));
        if is_forbidden || page.conditions.is_empty() {
            self.pages.remove(&key);
        } else {
            self.pages.insert(key, page.clone());
        }
        page
    }

    pub(super) async fn robots(
        &self,
        grant: Grant,
        page: &Url,
    ) -> Result<Arc<Robots>, ExtractError> {
        let key = (grant.tenant(), page.join("/robots.txt").map_err(|_| OutboundError::Url)?);
        self.robots.remove_if(&key, |(_, read_at)| read_at.elapsed() > ROBOTS_AGE_MAX);
        let read = async {
            let robots = match self.outbound.send(&Request::get(key.1.as_str())).await {
                // Object stores send a file in gzip if it was stored so, also without the header.
                Ok(Response { status: 200..300, body, .. }) => {
                    Robots::parse(&self.outbound.unpacked(body).await?)
                }
                Ok(response) if matches!(response.status, 429 | 500..) => {
                    return Err(refusal(ExtractError::RobotsStatus(response.status), &response));
                }
                Ok(_) | Err(OutboundError::Redirects) => Robots::default(),
                Err(error) => return Err(error.into()),
            };
            Ok((Arc::new(robots), Instant::now()))
        };
        Ok(self.robots.get_or_insert_async(&key, Box::pin(read)).await?.0)
    }
}

/// Adds the pause to an error if the server has asked for one.
fn refusal(cause: ExtractError, response: &Response) -> ExtractError {
    let wait = match (response.status, response.retry_after()) {
        (429 | 503, Some(wait)) => wait,
        (429, None) => DEFAULT_WAIT,
        _ => return cause,
    };
    ExtractError::RetryLater { cause: Box::new(cause), wait }
}

/// Weighs the entries of a cache by their bytes.
#[derive(Clone, Debug)]
struct BySize;

impl Weighter<Key, Fetched> for BySize {
    fn weight(&self, _: &Key, page: &Fetched) -> u64 {
        (ENTRY_BYTES + page.url.as_str().len() + page.body.len()) as u64
    }
}

impl Weighter<Key, (Arc<Robots>, Instant)> for BySize {
    fn weight(&self, _: &Key, (robots, _): &(Arc<Robots>, Instant)) -> u64 {
        (ENTRY_BYTES + robots.bytes()) as u64
    }
}
