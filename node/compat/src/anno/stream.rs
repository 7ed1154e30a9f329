//! Anno's WebSocket: the client sends the body of a fetch, and gets the nodes of the page as messages.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{FromRequest as _, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue};
use feed::Listeners;
use feed::socket::{Handshake, Socket};
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::{Code, HttpResult, Problem, internal};
use web::json::Json;

use super::{Fetch, event};

/// Longest wait for the message of the client.
const REQUEST_WITHIN: Duration = Duration::from_secs(10);

pub(super) async fn open(app: App, caller: Caller<SCAN>, head: Parts) -> HttpResult {
    let handshake = Handshake::required(&head.headers)?;
    let place = app.feature::<Listeners>()?.enter(caller.tenant)?;
    handshake.respond(async move |mut socket| {
        let fetched = blobs::operation(Box::pin(fetch(&app, &caller, head, &mut socket))).await;
        let failure = |problem: Problem| {
            vec![event(
                "error",
                &json!({"message": problem.message(), "code": problem.code().meaning().name}),
            )]
        };
        for message in fetched.map_or_else(failure, messages) {
            if !socket.send(&message).await {
                return;
            }
        }
        socket.close(None).await;
        drop(place);
    })
}

/// Does the work of `POST /v1/content/fetch` with the first message as its body, and returns its lines.
async fn fetch(
    app: &App,
    caller: &Caller<SCAN>,
    mut head: Parts,
    socket: &mut Socket,
) -> Result<Vec<Value>, Problem> {
    let message = tokio::time::timeout(REQUEST_WITHIN, socket.receive()).await;
    let message = message.ok().flatten().ok_or(Code::RequestTimeout)?;
    head.headers =
        HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
    let body =
        Json::<Fetch>::from_request(Request::from_parts(head, Body::from(message)), app).await?;
    let response = body.value.0.answer((app, caller), body.digests, |pages| pages.concat()).await?;
    let lines = to_bytes(response.into_body(), usize::MAX).await.map_err(internal)?;
    serde_json::Deserializer::from_slice(&lines)
        .into_iter()
        .map(|line| line.map_err(internal))
        .collect()
}

fn messages(lines: Vec<Value>) -> Vec<Value> {
    let mut summary = json!({"excerpt": null});
    let mut messages = Vec::new();
    for mut line in lines {
        let mut payload = line["payload"].take();
        match line["type"].as_str().unwrap_or_default() {
            "metadata" => {
                messages.push(event(
                    "progress",
                    &json!({"stage": "fetched", "url": payload["finalUrl"]}),
                ));
                summary["title"] = payload["title"].clone();
                summary["processingTime"] = payload["durationMs"].clone();
                summary["fromCache"] = payload["fromCache"].clone();
                summary["metadata"] = payload;
            }
            "confidence" => summary["confidence"] = payload["overallConfidence"].take(),
            "node" => {
                // The client keeps only payloads of this type. `kind` still has that of the node.
                payload["type"] = "node".into();
                messages.push(event("data", &payload));
            }
            "done" => messages.push(event("complete", &summary)),
            "error" => messages.push(event("error", &payload)),
            _ => {}
        }
    }
    messages
}
