//! A web site on a listener of the test.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use tests::Options;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::stage::listen;

pub(super) const PROSE: &str =
    "Bees keep their brood warm through the winter, and it costs them honey.";
const DATE: &str = "Thu, 01 Jan 2026 00:00:00 GMT";
/// The robots.txt in gzip, as the site sends it under the name `localhost`.
const PACKED_ROBOTS: &[u8] = b"\
    \x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x0b\x2d\x4e\x2d\xd2\x4d\x4c\x4f\xcd\x2b\xb1\x52\
    \xd0\xe2\x72\xc9\x2c\x4e\xcc\xc9\xc9\x2f\xb7\x52\xd0\x2f\x4e\x4d\x2e\x4a\x2d\x01\x00\x40\
    \xc6\xbb\xa8\x1f\x00\x00\x00";

pub(super) struct Site {
    address: String,
    paths: Mutex<Vec<String>>,
    /// Requests for this path wait until it is replaced.
    held: watch::Sender<&'static str>,
}

impl Site {
    /// A site that the shared nodes may call.
    pub(super) async fn start() -> Result<Arc<Self>> {
        Self::serve(listen().await?)
    }

    /// A site that also has the name `localhost`.
    pub(super) async fn on_localhost() -> Result<Arc<Self>> {
        Self::serve(TcpListener::bind("127.0.0.1:0").await?)
    }

    fn serve(listener: TcpListener) -> Result<Arc<Self>> {
        let (address, held) = (listener.local_addr()?.to_string(), watch::Sender::new(""));
        let site = Arc::new(Self { address, paths: Mutex::default(), held });
        let router = axum::Router::new().fallback(answer).with_state(Arc::clone(&site));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(site)
    }

    pub(super) fn settings(&self, options: Options) -> Options {
        options.set(&format!("fetch.allow={}", self.address))
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    pub(super) fn hold(&self, path: &'static str) {
        self.held.send_replace(path);
    }

    /// Number of requests whose path began like this.
    pub(super) fn requests(&self, start: &str) -> usize {
        self.paths.lock().expect("no panic").iter().filter(|path| path.starts_with(start)).count()
    }
}

pub(super) fn page(menu: &str) -> String {
    format!(
        "<html lang=en><title>Bees</title><nav>{menu}</nav><article><h2>Winter</h2><p>{PROSE}</article>"
    )
}

async fn answer(State(site): State<Arc<Site>>, uri: Uri, headers: HeaderMap) -> Response {
    let (path, query) = (uri.path(), uri.query().unwrap_or_default());
    site.paths.lock().expect("no panic").push(path.to_owned());
    drop(site.held.subscribe().wait_for(|held| *held != path).await);
    let has = |name: &str, value: &str| headers.get(name).is_some_and(|sent| sent == value);
    let plain = Html(page("Menu"));
    match path {
        "/robots.txt" if has("host", &site.address.replace("127.0.0.1", "localhost")) => {
            PACKED_ROBOTS.into_response()
        }
        "/robots.txt" => "User-agent: *\nDisallow: /secret".into_response(),
        "/tagged" if has("if-none-match", "\"1\"") => StatusCode::NOT_MODIFIED.into_response(),
        "/tagged" => ([("etag", "\"1\"")], plain).into_response(),
        "/dated" if has("if-modified-since", DATE) => StatusCode::NOT_MODIFIED.into_response(),
        "/dated" => ([("last-modified", DATE)], plain).into_response(),
        "/count" => ([("etag", "\"2\"")], site.requests(path).to_string()).into_response(),
        "/to" => Redirect::temporary(query).into_response(),
        "/large" => "a ".repeat(1 << 20).into_response(),
        "/image" => Html(&b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR"[..]).into_response(),
        "/nofollow" => {
            ([("x-robots-tag", "noindex, nofollow")], Html(page("<a href=/1/>link</a>")))
                .into_response()
        }
        "/links" => {
            let links = query.split(',').map(|url| format!("<a href={url}>link</a>"));
            Html(page(&links.collect::<String>())).into_response()
        }
        // An endless tree: `/1/` links to `/4/`, `/5/` and `/6/`, and every page to `/0/`.
        _ => match path.trim_matches('/').parse::<u32>() {
            Ok(n) => {
                let link = |to| format!("<a href=../{to}/#{n}>link</a>");
                Html(page(&[0, 3 * n + 1, 3 * n + 2, 3 * n + 3].map(link).concat())).into_response()
            }
            Err(_) => StatusCode::NOT_FOUND.into_response(),
        },
    }
}
