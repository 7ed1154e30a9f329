//! Turns URLs, HTML and files into their main content. Pages are parsed in a parser process, never in the node.

use std::sync::Arc;
use std::time::Duration;

use api::extract::{ContentNode, Extraction, PageLink, PageSource, TokenCounts};
pub use api::extract::{Format, Render};
use bytes::Bytes;
use formats::ReadError;
use formats::page::{self, Block, Kind, Page};
use formats::process::Request;
use protocol::{Digest, TenantId};
use raft::boxed;
use renderer::BROWSERS_MAX;
pub use renderer::{RenderError, Renderer};

use base::clock;
use base::grant::Grant;
use base::shares::{Busy, Permit, Pool};

use crate::outbound::{Outbound, OutboundError, parse_url};
use crate::parsers;

mod fetch;
mod rendering;
pub mod robots;
pub mod sitemap;
pub mod spelling;

use fetch::Fetcher;

/// Pages in the memory of this node at a time: of all tenants, and of one.
const PAGES_MAX: usize = 32;
const TENANT_PAGES_MAX: usize = 12;
/// Pages of one tenant that this node renders at a time.
pub const TENANT_BROWSERS_MAX: usize = 2;
/// Longest wait for a place among these pages, and for a browser.
const WAIT_MAX: Duration = Duration::from_secs(8);

/// Selects the output of an extraction.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    pub format: Format,
    pub max_nodes: Option<usize>,
    pub confidence: bool,
    /// Lists the links of the whole page instead of those of the main content.
    pub all_links: bool,
    /// With `all_links`, also lists the frames inside `noscript`. Other frames are always links.
    pub frames: bool,
    /// Asks the server only whether a cached page has changed.
    pub uses_cache: bool,
}

/// Why there is no content. Messages may be shown to the tenant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExtractError {
    #[error(transparent)]
    Outbound(#[from] OutboundError),
    #[error("the robots.txt of the site disallows the page")]
    Robots,
    #[error("the server answered {0} for its robots.txt")]
    RobotsStatus(u16),
    #[error("the server answered {0}")]
    Status(u16),
    /// The server has asked for a pause before the next request.
    #[error("{cause}")]
    RetryLater { cause: Box<Self>, wait: Duration },
    #[error("the file is not a sitemap")]
    NoSitemap,
    #[error("the page redirects to another page of the crawl")]
    Duplicate,
    #[error("the page redirects to another origin or to an excluded path")]
    Excluded,
    #[error(transparent)]
    Unreadable(ReadError),
    #[error(transparent)]
    Render(#[from] RenderError),
    #[error("the node has no capacity for another page")]
    Busy,
    #[error("the tenant uses its whole share of {pool}")]
    ShareUsed { pool: &'static str, share: usize },
}

impl ExtractError {
    /// Whether the error does not depend on the page.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        matches!(self, Self::Busy | Self::ShareUsed { .. })
    }

    /// The cause as a word of the API.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Outbound(OutboundError::Url) => "invalid_url",
            Self::Outbound(OutboundError::Forbidden) => "private_address",
            Self::Outbound(OutboundError::Unresolved) => "unresolved",
            Self::Outbound(OutboundError::Connect(_) | OutboundError::Broken) => "connection",
            Self::Outbound(OutboundError::Tls) => "tls",
            Self::Outbound(OutboundError::Timeout(_)) => "timeout",
            Self::Outbound(OutboundError::TooLarge(_)) => "too_large",
            Self::Outbound(OutboundError::Encoding) => "encoding",
            Self::Outbound(OutboundError::Redirects) => "redirects",
            Self::Outbound(OutboundError::Rate) | Self::Busy | Self::ShareUsed { .. } => "busy",
            Self::Robots | Self::RobotsStatus(_) => "robots",
            Self::Status(_) => "status",
            Self::RetryLater { cause, .. } => cause.reason(),
            Self::Render(RenderError::Timeout | RenderError::Memory) => "render_limit",
            Self::Render(RenderError::Crashed | RenderError::Navigation) => "render_failed",
            Self::Render(
                RenderError::Disabled | RenderError::Unavailable | RenderError::Privileged,
            ) => "renderer_unavailable",
            Self::Duplicate => "duplicate",
            Self::Excluded => "excluded",
            Self::Unreadable(_) | Self::NoSitemap => "unreadable",
        }
    }
}

impl From<Busy> for ExtractError {
    fn from(busy: Busy) -> Self {
        match busy {
            Busy::Share { pool, share } => Self::ShareUsed { pool, share },
            Busy::Pool { .. } => Self::Busy,
        }
    }
}

/// Fetches and extracts pages. Clones share the caches and the limits.
#[derive(Clone, Debug)]
pub struct Extractor {
    fetcher: Arc<Fetcher>,
    places: Pool,
    renderer: Option<Arc<Renderer>>,
    browsers: Pool,
}

impl Extractor {
    #[must_use]
    pub fn new(outbound: Outbound) -> Self {
        Self {
            fetcher: Arc::new(Fetcher::new(outbound)),
            places: Pool::new("pages", PAGES_MAX, TENANT_PAGES_MAX),
            renderer: None,
            browsers: Pool::new("browsers", BROWSERS_MAX, TENANT_BROWSERS_MAX),
        }
    }

    #[must_use]
    pub fn with_renderer(self, renderer: Option<Renderer>) -> Self {
        Self { renderer: renderer.map(Arc::new), ..self }
    }

    /// The option as this node applies it: without a renderer, `auto` is off and `true` is refused.
    pub fn resolve(&self, render: Render) -> Result<Render, RenderError> {
        if self.renderer.is_some() {
            return Ok(render);
        }
        match render {
            Render::Always => Err(RenderError::Disabled),
            Render::Off | Render::Auto => Ok(Render::Off),
        }
    }

    /// Fetches a page and extracts it.
    #[boxed]
    pub async fn url(
        &self,
        grant: Grant,
        url: &str,
        options: Options,
    ) -> Result<Extraction, ExtractError> {
        self.url_rendered(grant, url, options, Render::Off).await
    }

    /// Like [`Self::url`], for a page whose scripts may have to run.
    #[boxed]
    pub async fn url_rendered(
        &self,
        grant: Grant,
        url: &str,
        options: Options,
        render: Render,
    ) -> Result<Extraction, ExtractError> {
        let render = self.resolve(render)?;
        let _places = self.enter(grant.tenant()).await?;
        let page = match self.fetcher.get(grant, parse_url(url)?, options.uses_cache).await {
            Err(ExtractError::Outbound(OutboundError::Rate)) => return Err(ExtractError::Busy),
            page => page?,
        };
        let source = PageSource {
            url: Some(url.to_owned()),
            final_url: Some(page.url.to_string()),
            content_type: page.content_type.clone(),
            fetched_at: Some(clock::now().to_string()),
            not_modified: page.not_modified,
            ..PageSource::default()
        };
        let mut extraction = self.read(grant, &page, source, options, render).await?;
        if options.all_links && page.is_nofollow {
            extraction.links.clear();
        }
        Ok(extraction)
    }

    /// Extracts a page or a file. With an empty media type, the format is recognized by the content.
    #[boxed]
    pub async fn bytes(
        &self,
        grant: Grant,
        content: Bytes,
        media_type: &str,
        options: Options,
    ) -> Result<Extraction, ExtractError> {
        let _places = self.enter(grant.tenant()).await?;
        parse(grant, content, media_type.to_owned(), PageSource::default(), options).await
    }

    async fn enter(&self, tenant: TenantId) -> Result<Permit, ExtractError> {
        Ok(self.places.take(tenant, 1, WAIT_MAX).await?)
    }
}

async fn parse(
    grant: Grant,
    content: Bytes,
    media_type: String,
    mut source: PageSource,
    Options { format, max_nodes, confidence, all_links, frames, .. }: Options,
) -> Result<Extraction, ExtractError> {
    source.sha256 = Digest::of(&content).to_string();
    let options = page::Options {
        url: source.final_url.clone(),
        markdown: format == Format::Markdown,
        as_blocks: format == Format::Nodes,
        blocks_max: max_nodes,
        confidence,
        all_links,
        frames,
    };
    match parsers::call(grant, Request::Page { media_type, options }, content).await {
        Ok(page) => Ok(extraction(page, format, source)),
        Err(ReadError::Unavailable(_)) => Err(ExtractError::Busy),
        Err(ReadError::ShareUsed(share)) => {
            Err(ExtractError::ShareUsed { pool: parsers::POOL, share })
        }
        Err(error) => Err(ExtractError::Unreadable(error)),
    }
}

fn extraction(page: Page, format: Format, source: PageSource) -> Extraction {
    let (original, extracted) = (page.tokens_original, page.tokens_extracted);
    let reduction = if original == 0 { 0.0 } else { 1.0 - extracted as f64 / original as f64 };
    Extraction {
        title: page.title,
        byline: page.byline,
        language: page.language,
        published_at: page.published_at,
        content: (format != Format::Nodes).then_some(page.content),
        nodes: (format == Format::Nodes).then(|| page.blocks.into_iter().map(node).collect()),
        truncated: page.is_truncated,
        links: page.links.into_iter().map(|(url, text)| PageLink { url, text }).collect(),
        // Rounded, so that the number is the same after it was stored as JSON.
        tokens: TokenCounts { original, extracted, reduction: (reduction * 1e12).round() / 1e12 },
        confidence: page.confidence,
        unread: parsers::unread(page.unread),
        source,
    }
}

fn node(Block { kind, text }: Block) -> ContentNode {
    let (kind, level) = match kind {
        Kind::Paragraph => ("paragraph", None),
        Kind::Heading(level) => ("heading", Some(level)),
        Kind::ListItem => ("list_item", None),
        Kind::Quote => ("quote", None),
        Kind::Code => ("code", None),
        Kind::Table => ("table", None),
    };
    ContentNode { kind: kind.to_owned(), level, text }
}
