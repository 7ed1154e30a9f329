//! Passes messages of the Model Context Protocol from lines to `POST /mcp`. Invariant: each request gets one reply.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::Arc;

use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderMap, HeaderValue};
use reqwest::{Method, StatusCode};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::ClientError;
use crate::relay::{Head, Relay};

mod message;

use message::{Code, Message};

/// While so many calls are open, further lines wait.
const CALLS_MAX: usize = 16;
/// More than a node takes, because only the refusal of a line that was read can have its id.
const LINE_BYTES_MAX: usize = 32 << 20;
const REPLY_BYTES_MAX: usize = 256 << 20;

/// A line of the input.
#[derive(Debug, PartialEq)]
enum Line {
    Whole(Vec<u8>),
    TooLong,
}

#[derive(Debug, thiserror::Error)]
enum Unanswered {
    #[error("{0}")]
    Unreachable(#[from] ClientError),
    #[error("the reply of the node has broken off")]
    BrokenOff(#[from] reqwest::Error),
    #[error("the reply of the node has more than {REPLY_BYTES_MAX} bytes")]
    TooLong,
}

/// The connections of a client without HTTP to one cluster.
#[derive(Debug)]
pub struct Bridge {
    relay: Relay,
    /// The headers that all requests have.
    headers: HeaderMap,
}

impl Bridge {
    /// An operator's key acts for `tenant`.
    pub fn new(relay: Relay, tenant: Option<&str>) -> Result<Self, ClientError> {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json, text/event-stream"));
        if let Some(tenant) = tenant {
            let tenant = HeaderValue::from_str(tenant)
                .map_err(|_| ClientError::Setup("the tenant is not a tenant id".to_owned()))?;
            headers.insert("x-tenant-id", tenant);
        }
        Ok(Self { relay, headers })
    }

    /// Serves until `input` has ended and all calls have their replies.
    pub async fn serve(
        self,
        input: impl Read + Send + 'static,
        write: impl Fn(&Value) -> io::Result<()>,
    ) -> io::Result<()> {
        let bridge = Arc::new(self);
        let mut lines = lines_of(input)?;
        let mut calls = JoinSet::<Option<Value>>::new();
        let mut negotiated: Option<String> = None;
        loop {
            let line = tokio::select! {
                Some(reply) = calls.join_next() => {
                    reply?.iter().try_for_each(&write)?;
                    continue;
                }
                Some(line) = lines.recv(), if calls.len() < CALLS_MAX => line?,
                else => return Ok(()),
            };
            match parse(line) {
                // The next message needs the revision that the node chooses.
                Ok(message) if message.is_initialize() => {
                    let reply = Arc::clone(&bridge).call(message, None).await;
                    negotiated = reply.as_ref().and_then(message::negotiated).or(negotiated);
                    reply.iter().try_for_each(&write)?;
                }
                Ok(message) => {
                    calls.spawn(Arc::clone(&bridge).call(message, negotiated.clone()));
                }
                Err(reply) => write(&reply)?,
            }
        }
    }

    /// Sends a message, and returns the reply if it is a request.
    async fn call(self: Arc<Self>, message: Message, negotiated: Option<String>) -> Option<Value> {
        let sent = self.post(&message, negotiated.as_deref()).await;
        let id = message.id?;
        Some(match sent {
            Ok((status, body)) => message::reply(&id, status, &body),
            Err(error) => message::error(&id, Code::Internal, &error.to_string()),
        })
    }

    async fn post(
        &self,
        message: &Message,
        negotiated: Option<&str>,
    ) -> Result<(StatusCode, Vec<u8>), Unanswered> {
        let mut headers = self.headers.clone();
        headers.extend(message.headers(negotiated));
        let head = Head { method: Method::POST, path: "/mcp".to_owned(), query: None, headers };
        let mut response = self.relay.send(head, || message.bytes.clone().into()).await?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            if body.len() + chunk.len() > REPLY_BYTES_MAX {
                return Err(Unanswered::TooLong);
            }
            body.extend_from_slice(&chunk);
        }
        Ok((response.status(), body))
    }
}

/// The message of a line, or the reply that refuses it.
fn parse(line: Line) -> Result<Message, Value> {
    match line {
        Line::Whole(bytes) => Message::parse(bytes),
        Line::TooLong => {
            let reason = format!("the line has more than {LINE_BYTES_MAX} bytes");
            Err(message::error(&Value::Null, Code::InvalidRequest, &reason))
        }
    }
}

/// Reads on a thread of its own: a read of stdin cannot be cancelled, and would keep the runtime from ending.
fn lines_of(input: impl Read + Send + 'static) -> io::Result<mpsc::Receiver<io::Result<Line>>> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::Builder::new().name("mcp-input".to_owned()).spawn(move || {
        let mut input = BufReader::new(input);
        while let Some(line) = next_line(&mut input, LINE_BYTES_MAX).transpose() {
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    })?;
    Ok(receiver)
}

/// The next line that is not blank. The rest of a long line is dropped.
fn next_line(input: &mut impl BufRead, bytes_max: usize) -> io::Result<Option<Line>> {
    loop {
        let mut line = Vec::new();
        if Read::take(&mut *input, bytes_max as u64 + 1).read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }
        if line.len() > bytes_max && !line.ends_with(b"\n") {
            input.skip_until(b'\n')?;
            return Ok(Some(Line::TooLong));
        }
        if !line.trim_ascii().is_empty() {
            return Ok(Some(Line::Whole(line)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_of_half_an_emoji_has_the_id_of_its_request() {
        let line = br#"{"params": {"text": "\ud83d"}, "id": 7}"#;
        assert_eq!(parse(Line::Whole(line.to_vec())).unwrap_err()["id"], 7);
    }

    #[test]
    fn the_line_after_a_long_one_is_read() {
        let mut input = &b"1234\n\r\n123456789\nend"[..];
        let lines: Vec<Line> = std::iter::from_fn(|| next_line(&mut input, 4).unwrap()).collect();
        let whole = |text: &str| Line::Whole(text.into());
        assert_eq!(lines, [whole("1234\n"), Line::TooLong, whole("end")]);
    }
}
