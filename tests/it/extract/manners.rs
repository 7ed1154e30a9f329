//! Fetches and crawls of a site that compresses its answers, asks for pauses and has sitemaps.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{Html, IntoResponse as _, Response};
use client::extract::NewCrawl;
use flate2::Compression;
use flate2::read::{GzEncoder, ZlibEncoder};
use serde_json::json;
use tests::Cluster;
use tokio::time::Instant;

use super::crawls::WITHIN;
use super::site::{PROSE, page};
use super::{EXTRACT, get, post};
use crate::stage::{eventually, listen, on_shared_nodes, same, text};

/// Runs a test on the shared nodes, with a [`Site`] of its own.
async fn beside_a_site(script: impl AsyncFnOnce(&Cluster, &Site) -> Result<()>) {
    let site = Site::start().await.expect("a site");
    on_shared_nodes(async |cluster| script(cluster, &site).await).await;
}

#[tier::api]
async fn codings_are_decoded_or_refused() {
    beside_a_site(async |cluster, site| {
        let page = post(cluster, EXTRACT, json!({"url": site.url("/deflate")})).await?.ok(200)?;
        same("content", &page["content"], &json!(format!("## Winter\n\n{PROSE}")))?;
        for (path, reason) in [
            ("/zstd", "encoding"),
            ("/large", "too_large"),
            ("/a-*.html", "robots"),
            ("/{x}", "robots"),
        ] {
            let response = post(cluster, EXTRACT, json!({"url": site.url(path)})).await?;
            same(path, &response.problem(422, "fetch_failed")?["reason"], &json!(reason))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn spellings_of_a_url_are_one_page() {
    beside_a_site(async |cluster, site| {
        let pages = crawled(cluster, site, site.crawl("/same")).await?;
        same("pages", &*pages, "/same, /~a, /caf%C3%A9")
    })
    .await;
}

#[tier::api]
async fn a_crawl_waits_as_long_as_the_site_asks() {
    beside_a_site(async |cluster, site| {
        let pages = crawled(cluster, site, site.crawl("/limited")).await?;
        same(
            "pages",
            &*pages,
            "/limited, /429, /503, /tomorrow [status: the server answered 429]",
        )?;
        for path in ["/429", "/503"] {
            let times = site.requests(path);
            ensure!(times.len() == 2 && times[1] - times[0] >= Duration::from_secs(1), "{times:?}");
        }
        same("requests before tomorrow", site.requests("/tomorrow").len(), 1)
    })
    .await;
}

#[tier::api]
async fn sitemaps_add_pages_on_request() {
    beside_a_site(async |cluster, site| {
        same("by default", &*crawled(cluster, site, site.crawl("/")).await?, "/, /linked")?;
        let all = NewCrawl { sitemaps: true, exclude: vec!["/old".to_owned()], ..site.crawl("/") };
        let pages = "/ [/gone.xml was not read: the server answered 404], /1?a&b, /2, /linked";
        same("from robots.txt", &*crawled(cluster, site, all).await?, pages)?;
        let sitemap_url = Some(site.url("/pages.xml.gz"));
        let named = NewCrawl { sitemap_url, max_pages: Some(2), ..site.crawl("/") };
        same("named", &*crawled(cluster, site, named).await?, "/, /1?a&b")
    })
    .await;
}

/// The path of each result, with its error or note.
async fn crawled(cluster: &Cluster, site: &Site, crawl: NewCrawl) -> Result<String> {
    let client = cluster.clients()?;
    let job = client.crawl(&crawl).await?.body.id;
    eventually("the end", WITHIN, async || {
        same("status", &*client.job(&job).await?.body.status, "completed")
    })
    .await?;
    let mut pages = Vec::new();
    let results = get(cluster, &format!("/v1/jobs/{job}/results")).await?;
    for result in results["data"].as_array().into_iter().flatten() {
        let remark = result["error"].as_str().or_else(|| result["note"].as_str());
        let remark = remark.map(|remark| format!(" [{remark}]")).unwrap_or_default();
        pages.push(text(result, "doc_id")? + &remark);
    }
    Ok(pages.join(", ").replace(&site.url(""), ""))
}

struct Site {
    address: String,
    /// The times of the requests, by path.
    requests: Mutex<BTreeMap<String, Vec<Instant>>>,
}

impl Site {
    async fn start() -> Result<Arc<Self>> {
        let listener = listen().await?;
        let address = listener.local_addr()?.to_string();
        let site = Arc::new(Self { address, requests: Mutex::default() });
        let router = axum::Router::new().fallback(answer).with_state(Arc::clone(&site));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(site)
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    fn crawl(&self, path: &str) -> NewCrawl {
        NewCrawl { url: self.url(path), ..NewCrawl::default() }
    }

    fn requests(&self, path: &str) -> Vec<Instant> {
        self.requests.lock().expect("no panic").get(path).cloned().unwrap_or_default()
    }

    fn sitemap(&self, root: &str, paths: &[&str]) -> String {
        let entries = paths.iter().map(|path| format!("<loc>{}</loc>", self.url(path)));
        format!("<{root}>{}</{root}>", entries.collect::<String>())
    }
}

async fn answer(State(site): State<Arc<Site>>, uri: Uri, headers: HeaderMap) -> Response {
    let path = uri.path();
    let is_first = site.requests(path).is_empty();
    site.requests
        .lock()
        .expect("no panic")
        .entry(path.to_owned())
        .or_default()
        .push(Instant::now());
    if headers.get("accept-encoding").is_none_or(|sent| sent != "gzip, deflate, br") {
        return StatusCode::NOT_ACCEPTABLE.into_response();
    }
    let later = |status: StatusCode, wait_s: &'static str| (status, [("retry-after", wait_s)]);
    match path {
        "/robots.txt" => deflated(&format!(
            "User-agent: *\nDisallow: /a-%2A.html\nDisallow: /{{x}}\nSitemap: {}",
            site.url("/index.xml")
        )),
        "/deflate" => deflated(&page("Menu")),
        "/large" => deflated(&"a ".repeat(1 << 20)),
        "/zstd" => ([("content-encoding", "zstd")], PROSE).into_response(),
        "/same" => links(&["/~a", "/%7Ea", "/café", "/caf%c3%a9", "/%73ame?"]),
        "/limited" => links(&["/429", "/503", "/tomorrow"]),
        "/429" if is_first => later(StatusCode::TOO_MANY_REQUESTS, "1").into_response(),
        "/503" if is_first => later(StatusCode::SERVICE_UNAVAILABLE, "1").into_response(),
        "/tomorrow" => later(StatusCode::TOO_MANY_REQUESTS, "86400").into_response(),
        "/" => links(&["/linked"]),
        "/index.xml" => site
            .sitemap("sitemapindex", &["/index.xml", "/gone.xml", "/pages.xml.gz"])
            .into_response(),
        "/gone.xml" => StatusCode::NOT_FOUND.into_response(),
        "/pages.xml.gz" => {
            let xml = site.sitemap("urlset", &["/", "/1?a&amp;b", "/old", "/2"]);
            let mut file = Vec::new();
            let mut encoder = GzEncoder::new(xml.as_bytes(), Compression::fast());
            encoder.read_to_end(&mut file).expect("in memory");
            file.into_response()
        }
        _ => links(&[]),
    }
}

fn links(paths: &[&str]) -> Response {
    let links = paths.iter().map(|path| format!("<a href='{path}'>link</a>"));
    Html(page(&links.collect::<String>())).into_response()
}

fn deflated(text: &str) -> Response {
    let mut body = Vec::new();
    let mut encoder = ZlibEncoder::new(text.as_bytes(), Compression::fast());
    encoder.read_to_end(&mut body).expect("in memory");
    ([("content-encoding", "deflate")], Html(body)).into_response()
}
