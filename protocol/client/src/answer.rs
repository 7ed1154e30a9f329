//! Responses: a body, and what the response headers say about the request.

use std::ops::Deref;

use reqwest::header::HeaderMap;
use serde::{Deserialize, Serialize};

/// Values of the response headers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Meta {
    pub status: u16,
    pub request_id: Option<String>,
    /// The node that served the request (`Skep-Node`).
    pub node: Option<String>,
    /// The owner that processed the request (`Skep-Owner`); for a read of a job, the leader of its shard.
    pub owner: Option<String>,
    /// Log entry of a write as `shard:index` (`Skep-Index`).
    pub index: Option<String>,
    /// The response is the stored first response for the same `Idempotency-Key`.
    pub replayed: bool,
    /// Whether the body contains all results of the job (`Skep-Complete`).
    pub complete: Option<bool>,
}

impl Meta {
    pub(crate) fn of(status: u16, headers: &HeaderMap) -> Meta {
        let text = |name: &str| headers.get(name)?.to_str().ok().map(str::to_owned);
        let flag = |name: &str| text(name).map(|value| value == "true");
        Meta {
            status,
            request_id: text("x-request-id"),
            node: text("skep-node"),
            owner: text("skep-owner"),
            index: text("skep-index"),
            replayed: flag("idempotent-replayed").unwrap_or(false),
            complete: flag("skep-complete"),
        }
    }
}

/// A response body and its [`Meta`]. Dereferences to the body.
#[derive(Debug, Clone)]
pub struct Answer<T> {
    pub body: T,
    pub meta: Meta,
}

impl<T> Answer<T> {
    /// Converts the body and keeps the [`Meta`].
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Answer<U> {
        Answer { body: change(self.body), meta: self.meta }
    }
}

impl<T> Deref for Answer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}

/// One page of a list.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub struct List<T> {
    pub data: Vec<T>,
    #[serde(default)]
    pub has_more: bool,
    #[serde(default)]
    pub next_cursor: Option<String>,
}

/// Reads all pages of a list. `page` fetches the one at a cursor.
pub async fn all_pages<T, E>(
    page: impl AsyncFn(Option<&str>) -> Result<Answer<List<T>>, E>,
) -> Result<Vec<T>, E> {
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let List { data, next_cursor, .. } = page(cursor.as_deref()).await?.body;
        all.extend(data);
        cursor = next_cursor;
        if cursor.is_none() {
            return Ok(all);
        }
    }
}
