//! A server of the test that receives webhooks and callbacks and serves pages.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::Html;

use crate::stage::listen;

/// Answers every path with a page that changes each time.
pub(crate) struct Site {
    pub(crate) address: String,
    is_failing: AtomicBool,
    paths: Mutex<Vec<String>>,
}

impl Site {
    pub(crate) async fn start() -> Result<Arc<Self>> {
        let listener = listen().await?;
        let address = listener.local_addr()?.to_string();
        let site = Arc::new(Self { address, is_failing: false.into(), paths: Mutex::default() });
        let router = axum::Router::new().fallback(answer).with_state(Arc::clone(&site));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(site)
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// The setting that lets nodes reach it.
    pub(crate) fn allowed(&self) -> String {
        format!("fetch.allow={}", self.address)
    }

    pub(super) fn fail(&self, is_failing: bool) {
        self.is_failing.store(is_failing, Ordering::Relaxed);
    }

    /// Number of requests whose path began like this.
    pub(crate) fn requests(&self, start: &str) -> usize {
        self.paths.lock().expect("no panic").iter().filter(|path| path.starts_with(start)).count()
    }
}

async fn answer(State(site): State<Arc<Site>>, uri: Uri) -> (StatusCode, Html<String>) {
    site.paths.lock().expect("no panic").push(uri.path().to_owned());
    let is_failing = site.is_failing.load(Ordering::Relaxed);
    let status = if is_failing { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::OK };
    let visit = site.requests("/");
    (
        status,
        Html(format!("<article><p>Bees keep {visit} cells of brood warm in winter.</article>")),
    )
}
