//! The feed of a tenant's events, and the stored positions of its readers.

use std::time::Duration;

pub use api::feed::{Consumer, FeedEvent, FeedPage};
use serde_json::json;

use crate::following::Following;
use crate::{Answer, Call, Client, ClientError, DeletedRecord, List, new_idempotency_key};

const CONSUMERS: &str = "/v1/events/consumers";
/// Nodes send a line every 20 s.
const SILENCE_MAX: Duration = Duration::from_secs(45);

/// Filter of a feed. An empty or missing field is no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedFilter {
    /// Such as `document.created`.
    pub types: Vec<String>,
    /// Happened at this time or later, in RFC 3339.
    pub since: Option<String>,
}

impl FeedFilter {
    fn call(&self) -> Call {
        let types = Some(self.types.join(",")).filter(|types| !types.is_empty());
        Call::get("/v1/events").query("types", types).query("since", self.since.as_ref())
    }
}

impl Client {
    /// A page of the events after the number `after`. Its `position` is the `after` of the next page.
    pub async fn feed_page(
        &self,
        filter: &FeedFilter,
        after: u64,
    ) -> Result<Answer<FeedPage>, ClientError> {
        self.json(filter.call().query("after", Some(after)).query("limit", Some(100))).await
    }

    /// Follows the feed: first the stored events after the number `after`, then new ones as they happen.
    pub fn follow_feed(&self, filter: FeedFilter, after: u64) -> Feed {
        Feed { stream: Following::new(self, SILENCE_MAX), filter, last: after }
    }

    /// A token that only reads the feed, for the URL of a browser. It lasts a day by default.
    pub async fn create_feed_token(
        &self,
        ttl_s: Option<u64>,
    ) -> Result<Answer<api::users::AccessToken>, ClientError> {
        let call = Call::post("/v1/events/tokens").json(&json!({"ttl_s": ttl_s}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// A page of the readers, by name.
    pub async fn consumers(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Consumer>>, ClientError> {
        self.json(Call::get(CONSUMERS).query("cursor", cursor)).await
    }

    pub async fn consumer(&self, name: &str) -> Result<Answer<Consumer>, ClientError> {
        self.json(Call::get(CONSUMERS).segment(name)).await
    }

    /// Stores the number of the last event that a reader has handled.
    pub async fn put_consumer(
        &self,
        name: &str,
        seq: u64,
    ) -> Result<Answer<Consumer>, ClientError> {
        let call = Call::put(CONSUMERS).segment(name).json(&json!({"seq": seq}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_consumer(&self, name: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(CONSUMERS).segment(name).idempotency_key(new_idempotency_key()))
            .await
    }
}

/// A stream of a tenant's events. When its node ends, it continues at another one.
#[derive(Debug)]
pub struct Feed {
    stream: Following,
    filter: FeedFilter,
    last: u64,
}

impl Feed {
    /// Waits for the next event.
    pub async fn next(&mut self) -> Result<FeedEvent, ClientError> {
        self.stream.next(|| self.filter.call(), &mut self.last).await
    }
}
