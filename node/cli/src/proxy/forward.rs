//! Passes an admitted request to a node and its response back. Both bodies are streamed.

use std::sync::{Arc, Mutex};

use client::ClientError;
use client::relay::{Head, Relay};
use futures::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use hyper::header::{CONNECTION, HeaderMap, HeaderValue, SET_COOKIE};
use hyper::{Request, Response};
use reqwest::Body;

/// Headers that describe one connection.
const HOP_BY_HOP: [&str; 8] = [
    "connection",
    "expect",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Headers with which a client could choose its caller, its tenant or its address. The proxy decides these.
const IDENTITY: [&str; 12] = [
    "authorization",
    "cookie",
    "forwarded",
    "host",
    "origin",
    "proxy-authorization",
    "x-api-key",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
    "x-tenant-id",
];

pub(super) async fn send(
    relay: &Relay,
    tenant: Option<HeaderValue>,
    path: String,
    request: Request<Incoming>,
) -> Result<Response<Body>, ClientError> {
    let (parts, body) = request.into_parts();
    let mut headers = parts.headers;
    remove_hop_by_hop(&mut headers);
    for name in IDENTITY {
        headers.remove(name);
    }
    if let Some(tenant) = tenant {
        headers.insert("x-tenant-id", tenant);
    }
    let query = parts.uri.query().map(str::to_owned);
    let head = Head { method: parts.method, path, query, headers };
    let (received, body) = Response::from(relay.send(head, lazy(body)).await?).into_parts();

    let mut response = Response::new(body);
    *response.status_mut() = received.status;
    *response.headers_mut() = received.headers;
    remove_hop_by_hop(response.headers_mut());
    // A browser would send the cookie to every port of loopback.
    response.headers_mut().remove(SET_COOKIE);
    Ok(response)
}

fn remove_hop_by_hop(headers: &mut HeaderMap) {
    let lists = headers.get_all(CONNECTION).iter().filter_map(|list| list.to_str().ok());
    let listed: Vec<String> =
        lists.flat_map(|list| list.split(',')).map(|name| name.trim().to_owned()).collect();
    for name in listed.iter().map(String::as_str).chain(HOP_BY_HOP) {
        headers.remove(name);
    }
}

/// Makes bodies that take `body` when they are first read, so that it is still there after a failed connection.
fn lazy(body: Incoming) -> impl Fn() -> Body {
    let is_empty = body.is_end_stream();
    let unread = Arc::new(Mutex::new(Some(body)));
    move || {
        if is_empty {
            return Body::default();
        }
        let taken = stream::iter([Arc::clone(&unread)])
            .flat_map(|unread| stream::iter(unread.lock().ok().and_then(|mut body| body.take())));
        Body::wrap_stream(taken.flat_map(Incoming::into_data_stream))
    }
}
