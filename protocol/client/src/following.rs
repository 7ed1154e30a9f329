//! A stream of server-sent events without an end. When its node ends, it continues at another one.

use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::lines::Lines;
use crate::{Call, Client, ClientError};

/// Longest duration of one stream; after it, the next one continues.
const STREAM_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Pause before a stream that has ended is opened again.
const REOPEN_PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(crate) struct Following {
    client: Client,
    /// Time without a line after which the stream is opened again.
    silence_max: Duration,
    lines: Option<Lines>,
}

impl Following {
    pub(crate) fn new(client: &Client, silence_max: Duration) -> Self {
        Self { client: client.clone().with_timeout(STREAM_TIMEOUT), silence_max, lines: None }
    }

    /// Waits for the next event. `call` opens the stream after the event `last`, which follows the ids that arrive.
    pub(crate) async fn next<T: DeserializeOwned>(
        &mut self,
        call: impl Fn() -> Call,
        last: &mut u64,
    ) -> Result<T, ClientError> {
        let mut id = None;
        loop {
            let Some(lines) = &mut self.lines else {
                let call = call().accept("text/event-stream").last_event_id(*last);
                self.lines = Some(Lines::new(self.client.open(call).await?.body));
                continue;
            };
            let Ok(Ok(Some(line))) = tokio::time::timeout(self.silence_max, lines.next()).await
            else {
                (self.lines, id) = (None, None);
                tokio::time::sleep(REOPEN_PAUSE).await;
                continue;
            };
            if let Some(text) = line.strip_prefix(b"id: ") {
                // An id without data has passed events that the filter leaves out.
                *last =
                    std::mem::replace(&mut id, serde_json::from_slice(text).ok()).unwrap_or(*last);
            } else if let Some(data) = line.strip_prefix(b"data: ") {
                *last = id.unwrap_or(*last);
                let failed = |source| ClientError::Decode { what: "an event".to_owned(), source };
                return serde_json::from_slice(data).map_err(failed);
            }
        }
    }
}
