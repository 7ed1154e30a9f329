//! The requests of a page, on their way to the node and back.

use std::collections::VecDeque;

use serde_json::{Value, json};

use crate::channel::Channel;
use crate::messages::{
    Body, Header, OPEN_REQUESTS_MAX, REQUESTS_MAX, Reply, Request, Response, ToNode,
};

/// Types of resources that add no text, or never end.
const SKIPPED: [&str; 7] =
    ["Image", "Media", "Font", "Ping", "Prefetch", "EventSource", "CSPViolationReport"];
/// Largest request as the browser describes it, which includes the body twice.
const REQUEST_BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Requests {
    waiting: VecDeque<ToNode>,
    accepted: usize,
    open: usize,
    failed: usize,
}

impl Requests {
    /// Takes a request that the browser has paused.
    pub(super) fn accept(&mut self, paused: &Value, browser: &mut Channel) {
        let id = paused["requestId"].as_str().unwrap_or_default().to_owned();
        let is_icon = paused["request"]["url"].as_str().is_some_and(|url| url.ends_with(".ico"));
        if is_icon || SKIPPED.iter().any(|kind| paused["resourceType"] == *kind) {
            return refuse(&id, browser);
        }
        if paused["request"]["method"] == "OPTIONS" {
            return fulfill(&id, &preflight(&paused["request"]["headers"]), browser);
        }
        let Some(request) = parse(&paused["request"]).filter(|_| self.accepted < REQUESTS_MAX)
        else {
            self.failed += 1;
            return refuse(&id, browser);
        };
        self.accepted += 1;
        self.waiting.push_back(ToNode::Fetch { id, request });
    }

    pub(super) fn forward(&mut self, node: &mut Channel) {
        while self.open < OPEN_REQUESTS_MAX
            && let Some(request) = self.waiting.pop_front()
        {
            self.open += 1;
            node.queue(&request);
        }
    }

    pub(super) fn complete(&mut self, Reply { id, response }: Reply, browser: &mut Channel) {
        self.open = self.open.saturating_sub(1);
        let Some(response) = response else {
            self.failed += 1;
            return refuse(&id, browser);
        };
        self.failed += usize::from(matches!(response.status, 429 | 500..));
        fulfill(&id, &response, browser);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open == 0
    }

    pub(super) fn failed_or_open(&self) -> usize {
        self.failed + self.open + self.waiting.len()
    }
}

fn parse(request: &Value) -> Option<Request> {
    let url = request["url"].as_str()?.to_owned();
    if !url.starts_with("http") || request.to_string().len() > REQUEST_BYTES_MAX {
        return None;
    }
    let body = match request["method"].as_str()? {
        "GET" => None,
        "POST" if request["hasPostData"] == true => Some(request["postData"].as_str()?.to_owned()),
        "POST" => Some(String::new()),
        _ => return None,
    };
    let mut headers = Vec::new();
    for (name, value) in request["headers"].as_object()? {
        headers.push(Header { name: name.to_ascii_lowercase(), value: value.as_str()?.to_owned() });
    }
    Some(Request { url, headers, body })
}

/// Grants a CORS preflight, which the node cannot send. The real response still has to allow the origin.
fn preflight(asked: &Value) -> Response {
    let allow = |name: &str, value: Option<&str>| Header {
        name: format!("access-control-allow-{name}"),
        value: value.unwrap_or("*").to_owned(),
    };
    let headers = vec![
        allow("origin", asked["Origin"].as_str()),
        allow("headers", asked["Access-Control-Request-Headers"].as_str()),
        allow("credentials", Some("true")),
    ];
    Response { status: 204, headers, body: Body::new(b"") }
}

fn fulfill(id: &str, response: &Response, browser: &mut Channel) {
    // Without a phrase, the browser rejects a status that it does not know.
    let params = json!({
        "requestId": id, "responseCode": response.status, "responsePhrase": "-",
        "responseHeaders": response.headers, "body": response.body,
    });
    browser.queue(&json!({"id": 0, "method": "Fetch.fulfillRequest", "params": params}));
}

fn refuse(id: &str, browser: &mut Channel) {
    let params = json!({"requestId": id, "errorReason": "AccessDenied"});
    browser.queue(&json!({"id": 0, "method": "Fetch.failRequest", "params": params}));
}
