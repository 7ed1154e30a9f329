//! Client calls that extract the content of web pages and files, and that crawl sites.

pub use api::extract::{Extraction, Format, Render};
use serde::Serialize;

use crate::jobs::Submitted;
use crate::{Answer, Call, Client, ClientError, new_idempotency_key};

/// The page or file to extract.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Input {
    Url(String),
    Html(String),
    FileId(String),
}

/// The output of an extraction. `None` is the default of the server.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct ExtractOptions {
    pub format: Format,
    pub max_nodes: Option<u32>,
    pub confidence: Option<bool>,
}

/// A crawl to submit. `None` is the default of the server.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewCrawl {
    pub url: String,
    pub max_depth: Option<u8>,
    pub max_pages: Option<u32>,
    pub concurrency: Option<u8>,
    /// Beginnings of paths; `*` is any text, and a last `$` is the end.
    pub include: Vec<String>,
    pub exclude: Vec<String>,
    pub format: Format,
    pub name: Option<String>,
    pub callback_url: Option<String>,
    /// Whether the pages in the sitemaps of the site are fetched too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sitemaps: bool,
    /// A sitemap or an index of sitemaps whose pages are fetched too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sitemap_url: Option<String>,
    /// Whether the frames of a page count as its links.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub frames: bool,
}

#[derive(Serialize)]
struct ExtractBody<'a> {
    #[serde(flatten)]
    input: &'a Input,
    #[serde(flatten)]
    options: ExtractOptions,
    #[serde(skip_serializing_if = "Render::is_off")]
    render: Render,
}

impl Client {
    /// The main content of a page or a file.
    pub async fn extract(
        &self,
        input: &Input,
        options: ExtractOptions,
    ) -> Result<Answer<Extraction>, ClientError> {
        self.extract_rendered(input, options, Render::Off).await
    }

    /// Like [`Self::extract`], for a URL whose scripts may have to run.
    pub async fn extract_rendered(
        &self,
        input: &Input,
        options: ExtractOptions,
        render: Render,
    ) -> Result<Answer<Extraction>, ClientError> {
        let call = Call::post("/v1/extract").json(&ExtractBody { input, options, render })?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// Submits a crawl as a job. Each of its results has a page in the field `extraction`.
    pub async fn crawl(&self, crawl: &NewCrawl) -> Result<Answer<Submitted>, ClientError> {
        self.json(Call::post("/v1/crawls").json(crawl)?.idempotency_key(new_idempotency_key()))
            .await
    }
}
