//! A listener of the test that serves pages and receives webhooks.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{Html, IntoResponse as _};
use serde_json::Value;

use crate::stage::listen;

/// Every page links to three others.
pub(super) const PAGE: &str = "<html lang=en><title>Bees</title><article><h2>Winter</h2>\
    <p>Bees keep their brood warm through the winter, and it costs them honey.\
    <p><a href=/a>a</a> <a href=/b>b</a> <a href=/c>c</a></article>";

pub(super) struct Site {
    address: String,
    events: Arc<Mutex<Vec<Value>>>,
}

impl Site {
    /// Paths with a dot, such as `/robots.txt`, do not exist.
    pub(super) async fn start() -> Result<Self> {
        let listener = listen().await?;
        let site = Self { address: listener.local_addr()?.to_string(), events: Arc::default() };
        let events = Arc::clone(&site.events);
        let answer = move |method: Method, uri: Uri, body: String| async move {
            if method == Method::POST {
                events.lock().expect("no panic").extend(serde_json::from_str::<Value>(&body));
            }
            if uri.path().contains('.') {
                return StatusCode::NOT_FOUND.into_response();
            }
            Html(PAGE).into_response()
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
        Ok(site)
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    pub(super) fn events(&self) -> Vec<Value> {
        self.events.lock().expect("no panic").clone()
    }
}
