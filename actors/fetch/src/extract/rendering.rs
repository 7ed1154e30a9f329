//! Has the renderer run a page's scripts. Invariant: each request of the browser passes the rules of a plain fetch.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use api::extract::{Extraction, PageSource, Render};
use api::files::Unread;
use base::grant::Grant;
use base::metrics::metrics;
use bytes::Bytes;
use raft::boxed;
use renderer::{Body, Header, Page, RenderError, Request, Response};

use super::fetch::{Fetched, Fetcher};
use super::{ExtractError, Extractor, Options, WAIT_MAX, parse};
use crate::outbound::{self, parse_url};

/// Bytes of all responses for one page.
const BYTES_MAX: usize = 32 << 20;
/// The part in `unread` of a page that has only a placeholder.
const SCRIPTS: &str = "scripts";
const REQUEST_HEADERS: [&str; 5] =
    ["accept", "content-type", "origin", "referer", "x-requested-with"];
const RESPONSE_HEADERS: [&str; 4] =
    ["content-type", "location", "access-control-allow-origin", "access-control-allow-credentials"];

impl Extractor {
    /// Extracts a fetched page, after its scripts have run if `render` asks for it.
    #[boxed]
    pub(super) async fn read(
        &self,
        grant: Grant,
        page: &Fetched,
        source: PageSource,
        options: Options,
        render: Render,
    ) -> Result<Extraction, ExtractError> {
        let media_type = page.content_type.clone().unwrap_or_default();
        let is_html = media_type.to_ascii_lowercase().contains("html");
        let render = if is_html { render } else { Render::Off };
        if render != Render::Always {
            let plain =
                parse(grant, page.body.clone(), media_type, source.clone(), options).await?;
            if render == Render::Off || plain.unread.iter().all(|unread| unread.part != SCRIPTS) {
                return Ok(plain);
            }
        }
        let relay = Relay {
            fetcher: &self.fetcher,
            grant,
            page,
            bytes: AtomicUsize::new(0),
            has_outage: AtomicBool::new(false),
        };
        let rendered = Box::pin(self.run_scripts(&relay)).await?;
        let final_url = Some(parse_url(&rendered.url)?.into());
        // The data of a page can change while its HTML does not.
        let source = PageSource { final_url, rendered: true, not_modified: false, ..source };
        let media_type = "text/html; charset=utf-8".to_owned();
        let mut extraction =
            parse(grant, rendered.html.into(), media_type, source, options).await?;
        note_gaps(&mut extraction.unread, rendered.failed_requests);
        if relay.has_outage.into_inner() {
            extraction.unread.push(Unread {
                part: "data".to_owned(),
                reason: "the site has failed on a request of the page".to_owned(),
            });
        }
        Ok(extraction)
    }

    async fn run_scripts(&self, relay: &Relay<'_>) -> Result<Page, ExtractError> {
        let Relay { grant, page, .. } = *relay;
        let renderer = self.renderer.as_ref().ok_or(RenderError::Disabled)?;
        let _browser = self.browsers.take(grant.tenant(), 1, WAIT_MAX).await?;
        let rendered = renderer
            .render(page.url.as_str(), move |request| Box::pin(relay.answer(request)))
            .await;
        let outcome = match rendered {
            Ok(_) => "rendered",
            Err(RenderError::Timeout | RenderError::Memory) => "limit",
            Err(RenderError::Crashed | RenderError::Navigation) => "failed",
            Err(RenderError::Disabled | RenderError::Unavailable | RenderError::Privileged) => {
                "unavailable"
            }
        };
        metrics().renders.with_label_values(&[outcome]).inc();
        Ok(rendered?)
    }
}

fn note_gaps(unread: &mut Vec<Unread>, failed_requests: usize) {
    if let Some(scripts) = unread.iter_mut().find(|unread| unread.part == SCRIPTS) {
        scripts.reason = "the page shows no text after its scripts have run".to_owned();
    }
    if failed_requests > 0 {
        let reason = format!("{failed_requests} of the page's requests failed or were refused");
        unread.push(Unread { part: "requests".to_owned(), reason });
    }
}

/// Answers the requests of one browser.
struct Relay<'a> {
    fetcher: &'a Fetcher,
    grant: Grant,
    page: &'a Fetched,
    bytes: AtomicUsize,
    /// Whether the page's own host has failed on a request. The page may then show an error instead of its text.
    has_outage: AtomicBool,
}

impl Relay<'_> {
    async fn answer(&self, request: Request) -> Option<Response> {
        if self.bytes.load(Ordering::Relaxed) >= BYTES_MAX {
            return None;
        }
        if request.body.is_none() && request.url == self.page.url.as_str() {
            let value = self.page.content_type.clone()?;
            let headers = vec![Header { name: "content-type".to_owned(), value }];
            return Some(Response { status: 200, headers, body: self.counted(&self.page.body)? });
        }
        let mut sent = outbound::Request::get(&request.url);
        sent.body = request.body.map(Bytes::from);
        for Header { name, value } in request.headers {
            if let Some(name) = REQUEST_HEADERS.into_iter().find(|known| *known == name) {
                sent.headers.push((name, value));
            }
        }
        // The browser follows a redirect, so its target comes here as a request of its own.
        let response = self.fetcher.send_once(self.grant, &sent).await;
        let has_failed = match &response {
            Ok(response) => matches!(response.status, 429 | 500..),
            Err(error) => matches!(error.reason(), "connection" | "timeout" | "busy"),
        };
        if has_failed && parse_url(&request.url).is_ok_and(|url| url.host() == self.page.url.host())
        {
            self.has_outage.store(true, Ordering::Relaxed);
        }
        let response = match response {
            Ok(response) => response,
            Err(ExtractError::Outbound(outbound::OutboundError::TooLarge(bytes))) => {
                self.bytes.fetch_add(bytes, Ordering::Relaxed);
                return None;
            }
            Err(_) => return None,
        };
        let headers = RESPONSE_HEADERS.into_iter().filter_map(|name| {
            let value = response.headers.get(name)?.to_str().ok()?.to_owned();
            Some(Header { name: name.to_owned(), value })
        });
        let headers = headers.collect();
        Some(Response { status: response.status, headers, body: self.counted(&response.body)? })
    }

    fn counted(&self, body: &[u8]) -> Option<Body> {
        let before = self.bytes.fetch_add(body.len(), Ordering::Relaxed);
        (before + body.len() <= BYTES_MAX).then(|| Body::new(body))
    }
}
