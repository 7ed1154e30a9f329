//! A web site whose pages a test changes between crawls, and the texts that a tenant has stored of it.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::net::SocketAddr;

use anyhow::Result;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{Html, IntoResponse as _, Response};
use client::pipelines::RunInput;
use client::{Client, all_pages};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// The answer for a path. Other paths are 404.
#[derive(Debug, Clone)]
pub enum Page {
    Html(String),
    /// Answers 410.
    Gone,
    /// Answers 500.
    Broken,
    /// Requests wait until the page is replaced.
    Stalled,
}

impl Page {
    pub fn of(text: &str) -> Page {
        Page::Html(format!("<main><p>{text}</p></main>"))
    }

    /// A page whose text is the same for all links.
    pub fn linking(paths: &[impl AsRef<str>]) -> Page {
        let links = paths.iter().map(|path| format!("<a href=\"{}\">page</a>", path.as_ref()));
        let menu = links.collect::<Vec<_>>().concat();
        Page::Html(format!("<nav>{menu}</nav><main><p>The shop sells honey and wax.</p></main>"))
    }
}

/// A running site. Its pages have entity tags.
#[derive(Debug, Clone)]
pub struct Website {
    pub address: SocketAddr,
    pages: watch::Sender<BTreeMap<String, Page>>,
}

impl Website {
    pub fn serve(listener: TcpListener) -> Result<Website> {
        let site =
            Website { address: listener.local_addr()?, pages: watch::Sender::new(BTreeMap::new()) };
        let router = axum::Router::new().fallback(answer).with_state(site.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(site)
    }

    pub fn put(&self, path: &str, page: Page) {
        self.pages.send_modify(|pages| drop(pages.insert(path.to_owned(), page)));
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// The input of a run that starts at `/`.
    pub fn input(&self) -> RunInput {
        RunInput { urls: vec![self.url("/")], ..RunInput::default() }
    }

    /// The texts of the tenant's documents from this site, by path. Fails if a page is stored twice.
    pub async fn stored(&self, client: &Client) -> Result<BTreeMap<String, String>> {
        let origin = self.url("/");
        let mut texts = BTreeMap::new();
        for document in all_pages(async |cursor| client.documents(None, cursor).await).await? {
            let url = document.external_id.unwrap_or_default();
            let Some(name) = url.strip_prefix(&origin) else { continue };
            let text = client.document(&document.id, None).await?.body.text.unwrap_or_default();
            anyhow::ensure!(
                texts.insert(format!("/{name}"), text).is_none(),
                "{url} is stored twice"
            );
        }
        Ok(texts)
    }
}

async fn answer(State(site): State<Website>, uri: Uri, headers: HeaderMap) -> Response {
    let mut pages = site.pages.subscribe();
    let ready = pages.wait_for(|pages| !matches!(pages.get(uri.path()), Some(Page::Stalled))).await;
    let html = match ready.ok().and_then(|pages| pages.get(uri.path()).cloned()) {
        Some(Page::Html(html)) => html,
        Some(Page::Gone) => return StatusCode::GONE.into_response(),
        Some(Page::Broken | Page::Stalled) => {
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        }
        None => return StatusCode::NOT_FOUND.into_response(),
    };
    let mut hasher = DefaultHasher::new();
    hasher.write(html.as_bytes());
    let tag = format!("\"{}\"", hasher.finish());
    if headers.get("if-none-match").is_some_and(|sent| sent == tag.as_str()) {
        return StatusCode::NOT_MODIFIED.into_response();
    }
    ([("etag", tag)], Html(html)).into_response()
}
