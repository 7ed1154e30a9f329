//! `skep mcp`: passes messages of the Model Context Protocol from stdin to `POST /mcp`, and the replies to stdout.
//! Invariants: stdout has only JSON-RPC, one message a line, and each request gets one reply.

use std::io::{self, BufRead, Read as _};

use client::ClientError;
use client::relay::{Head, Relay};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::{Method, StatusCode};
use serde_json::Value;
use tokio::sync::mpsc;

use crate::Context;
use crate::failure::{Exit, Failure};

mod message;

use message::{Code, Message};

/// While so many calls are open, further lines wait.
const CALLS_MAX: usize = 16;
/// More than a node takes, because only the refusal of a line that was read can have its id.
const LINE_BYTES_MAX: usize = 32 << 20;
const REPLY_BYTES_MAX: usize = 256 << 20;

/// A line of stdin.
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

#[derive(Debug)]
struct Bridge {
    relay: Relay,
    /// The headers that all requests have.
    headers: HeaderMap,
}

/// Serves until stdin has ended and all calls have their replies.
pub async fn run(context: &Context) -> Result<(), Failure> {
    let bridge = Bridge::new(context)?;
    let print = |reply: Option<Value>| reply.map_or(Ok(()), |reply| context.output.json(&reply));
    let mut lines = lines_of_stdin()?;
    let mut calls = FuturesUnordered::new();
    let mut negotiated: Option<String> = None;
    loop {
        let line = tokio::select! {
            Some(reply) = calls.next() => {
                print(reply)?;
                continue;
            }
            Some(line) = lines.recv(), if calls.len() < CALLS_MAX => line?,
            else => return Ok(()),
        };
        match parse(line) {
            // The next message needs the revision that the node chooses.
            Ok(message) if message.is_initialize() => {
                let reply = bridge.call(message, None, context).await;
                negotiated = reply.as_ref().and_then(message::negotiated).or(negotiated);
                print(reply)?;
            }
            Ok(message) => calls.push(bridge.call(message, negotiated.clone(), context)),
            Err(reply) => print(Some(reply))?,
        }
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

impl Bridge {
    fn new(context: &Context) -> Result<Self, Failure> {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json, text/event-stream"));
        if let Some(tenant) = &context.global.tenant {
            let tenant = HeaderValue::from_str(tenant)
                .map_err(|_| Failure::new(Exit::Usage, "--tenant is not a tenant id"))?;
            headers.insert("x-tenant-id", tenant);
        }
        Ok(Self { relay: context.relay()?, headers })
    }

    /// Sends a message, and returns the reply if it is a request.
    async fn call(
        &self,
        message: Message,
        negotiated: Option<String>,
        context: &Context,
    ) -> Option<Value> {
        let id = message.id.as_ref().unwrap_or(&Value::Null);
        let reply = match self.post(&message, negotiated.as_deref()).await {
            Ok((StatusCode::ACCEPTED, _)) if message.id.is_none() => return None,
            Ok((status, body)) => message::reply(id, status, &body),
            Err(error) => message::error(id, Code::Internal, &error.to_string()),
        };
        // Desktop clients keep stderr as the log of a server.
        if let Some(reason) = reply["error"]["message"].as_str() {
            context.output.note(reason);
        }
        message.id.is_some().then_some(reply)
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

/// Reads on a thread of its own: a read of stdin cannot be cancelled, and would keep the runtime from ending.
fn lines_of_stdin() -> io::Result<mpsc::Receiver<io::Result<Line>>> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::Builder::new().name("stdin".to_owned()).spawn(move || {
        let mut stdin = io::stdin().lock();
        while let Some(line) = next_line(&mut stdin, LINE_BYTES_MAX).transpose() {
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
        if input.by_ref().take(bytes_max as u64 + 1).read_until(b'\n', &mut line)? == 0 {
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
    fn the_line_after_a_long_one_is_read() {
        let mut input = &b"1234\n\r\n123456789\nend"[..];
        let lines: Vec<Line> = std::iter::from_fn(|| next_line(&mut input, 4).unwrap()).collect();
        let whole = |text: &str| Line::Whole(text.into());
        assert_eq!(lines, [whole("1234\n"), Line::TooLong, whole("end")]);
    }
}
