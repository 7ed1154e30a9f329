//! Loads one page through the debugging protocol, and decides when it is complete.

use std::io;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use crate::channel::Channel;
use crate::messages::{Page, RenderError};

mod requests;

use requests::Requests;

const START_TIMEOUT: Duration = Duration::from_secs(20);
/// A page is complete after this time without a request or a change in the length of its text.
const QUIET: Duration = Duration::from_millis(500);
/// A short text may be a placeholder that a timer replaces, so it gets longer.
const SHORT_TEXT_QUIET: Duration = Duration::from_secs(2);
const SHORT_TEXT_LENGTH: u64 = 200;
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
const TEXT_LENGTH: &str =
    "document.readyState == 'complete' ? document.documentElement.innerText.length : null";
const SNAPSHOT: &str = "
    document.querySelectorAll('noscript').forEach(element => element.remove());
    ({
        url: location.href,
        status: performance.getEntriesByType('navigation')[0]?.responseStatus ?? 200,
        html: '<!doctype html>' + document.documentElement.outerHTML.toWellFormed(),
    })";

#[derive(Debug, Deserialize)]
struct Snapshot {
    url: String,
    status: u16,
    html: String,
}

#[derive(Debug)]
pub(crate) struct Tab {
    browser: Channel,
    session: Value,
    last_id: u64,
    requests: Requests,
    active_at: Instant,
}

impl Tab {
    pub(crate) async fn open(mut browser: Channel) -> Result<Self, RenderError> {
        let Ok(Ok(session)) = timeout(START_TIMEOUT, attach(&mut browser)).await else {
            return Err(RenderError::Unavailable);
        };
        let requests = Requests::default();
        Ok(Self { browser, session, last_id: 0, requests, active_at: Instant::now() })
    }

    /// A page that never gets quiet, such as one that polls, is read as it is after `wait_max`.
    pub(crate) async fn load(
        mut self,
        node: &mut Channel,
        url: &str,
        wait_max: Duration,
    ) -> Result<Page, RenderError> {
        let deadline = Instant::now() + wait_max;
        self.send("Page.enable", &json!({}));
        let navigation = self.send("Page.navigate", &json!({"url": url}));
        self.result(node, navigation).await?;
        self.settle(node, deadline).await?;
        let snapshot = serde_json::from_value(self.evaluate(node, SNAPSHOT).await?);
        let Snapshot { url, status, html } = snapshot.map_err(|_| RenderError::Crashed)?;
        // An error page, of the browser or of a server, is not the content.
        if !url.starts_with("http") || status >= 400 {
            return Err(RenderError::Navigation);
        }
        Ok(Page { url, html, failed_requests: self.requests.failed_or_open() })
    }

    async fn settle(&mut self, node: &mut Channel, deadline: Instant) -> Result<(), RenderError> {
        let mut previous = None;
        while Instant::now() < deadline {
            let length = self.evaluate(node, TEXT_LENGTH).await?.as_u64();
            if length.is_none() || length != previous || !self.requests.is_idle() {
                self.active_at = Instant::now();
            }
            previous = length;
            let quiet = if length < Some(SHORT_TEXT_LENGTH) { SHORT_TEXT_QUIET } else { QUIET };
            if self.active_at.elapsed() >= quiet {
                break;
            }
            // No command has this id, so the pause only serves the page.
            if let Ok(Err(error)) = timeout(PROBE_INTERVAL, self.result(node, u64::MAX)).await {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Null if the script fails, as it does during a navigation.
    async fn evaluate(&mut self, node: &mut Channel, script: &str) -> Result<Value, RenderError> {
        let id =
            self.send("Runtime.evaluate", &json!({"expression": script, "returnByValue": true}));
        let mut reply = self.result(node, id).await?;
        Ok(reply.pointer_mut("/result/result/value").map(Value::take).unwrap_or_default())
    }

    fn send(&mut self, method: &str, params: &Value) -> u64 {
        self.last_id += 1;
        let id = self.last_id;
        self.browser.queue(
            &json!({"id": id, "sessionId": self.session, "method": method, "params": params}),
        );
        id
    }

    /// Serves the page until the browser has replied to a command.
    async fn result(&mut self, node: &mut Channel, id: u64) -> Result<Value, RenderError> {
        loop {
            self.requests.forward(node);
            tokio::select! {
                reply = node.receive() => {
                    let reply = reply.map_err(|_| RenderError::Unavailable)?;
                    self.requests.complete(reply, &mut self.browser);
                    self.active_at = Instant::now();
                }
                message = self.browser.receive::<Value>() => {
                    let message = message.map_err(|_| RenderError::Crashed)?;
                    if message["id"] == id {
                        return Ok(message);
                    }
                    self.handle(&message)?;
                }
            }
        }
    }

    fn handle(&mut self, event: &Value) -> Result<(), RenderError> {
        match event["method"].as_str().unwrap_or_default() {
            "Fetch.requestPaused" => self.requests.accept(&event["params"], &mut self.browser),
            "Page.javascriptDialogOpening" => {
                self.send("Page.handleJavaScriptDialog", &json!({"accept": false}));
            }
            "Inspector.targetCrashed" | "Inspector.detached" => return Err(RenderError::Crashed),
            _ => {}
        }
        Ok(())
    }
}

/// Opens an empty tab and returns the id of its session.
async fn attach(browser: &mut Channel) -> io::Result<Value> {
    call(browser, "Browser.setDownloadBehavior", json!({"behavior": "deny"})).await?;
    let target = call(browser, "Target.createTarget", json!({"url": "about:blank"})).await?;
    let params = json!({"targetId": target["targetId"], "flatten": true});
    let attached = call(browser, "Target.attachToTarget", params).await?;
    // For the whole browser, so that it covers frames and workers.
    call(browser, "Fetch.enable", json!({})).await?;
    Ok(attached["sessionId"].clone())
}

async fn call(browser: &mut Channel, method: &str, params: Value) -> io::Result<Value> {
    browser.queue(&json!({"id": 0, "method": method, "params": params}));
    loop {
        let message: Value = browser.receive().await?;
        if message["id"] == 0 {
            return Ok(message.get("result").ok_or(io::ErrorKind::Unsupported)?.clone());
        }
    }
}
