//! The form of a relayed request and of its response. HTTP/2 has no upgrades, so the bytes of a `WebSocket` travel as the
//! two bodies.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{
    CONNECTION, CONTENT_LENGTH, EXPECT, HOST, TE, TRANSFER_ENCODING, UPGRADE,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, Version};
use axum::response::Response;
use base::shares::Permit;
use futures::StreamExt as _;
use http_body_util::BodyExt as _;
use protocol::NodeId;
use protocol::nodes::ClusterMap;
use server::upgrade::Upgrade;
use tokio::io::{AsyncRead, DuplexStream, duplex, join};
use tokio::sync::watch;
use tokio_util::io::{ReaderStream, StreamReader};
use web::error::Problem;
use web::front_door::RelayedFor;

/// Requests that a node relays at the same time.
pub(super) const REQUESTS_MAX: u32 = 2_048;
/// Bytes of one body that are under way. The window of a connection has room for all its requests, so none stalls
/// another.
pub(super) const WINDOW_BYTES: u32 = 512 << 10;
pub(super) const HEAD_BYTES_MAX: u32 = 256 << 10;
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(1);
/// A connection ends if the other node is silent for this long.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(4);
const TUNNEL_BYTES: usize = 8 << 10;

/// The address of the client; empty if it is unknown.
const CLIENT: HeaderName = HeaderName::from_static("skep-relayed-for");
/// Headers that HTTP/2 would drop or reject, each with the name under which it travels.
const CARRIED: [(HeaderName, HeaderName); 3] = [
    (HOST, HeaderName::from_static("skep-relayed-host")),
    (CONNECTION, HeaderName::from_static("skep-relayed-connection")),
    (UPGRADE, HeaderName::from_static("skep-relayed-upgrade")),
];
/// Marks a request whose body is the rest of a connection, and a response whose real status is 101.
const TUNNEL: HeaderName = HeaderName::from_static("skep-relayed-tunnel");
const YES: HeaderValue = HeaderValue::from_static("1");

/// Also returns the end for the client's bytes, if the request asks for an upgrade.
pub(super) fn pack_request(
    request: Request,
    client: Option<IpAddr>,
) -> Result<(Request, Option<DuplexStream>), Problem> {
    let (mut head, mut body) = request.into_parts();
    let headers = &mut head.headers;
    let is_upgrade = head.method == Method::GET && headers.contains_key(UPGRADE);
    if let Some(Ok(host)) = head.uri.authority().map(|host| HeaderValue::from_str(host.as_str())) {
        headers.entry(HOST).or_insert(host);
    }
    for name in [EXPECT, TE, TRANSFER_ENCODING, TUNNEL] {
        headers.remove(name);
    }
    CARRIED.into_iter().for_each(|(name, carried)| rename(headers, &name, carried));
    let client = client.map(|address| address.to_string()).unwrap_or_default();
    headers.insert(CLIENT, HeaderValue::try_from(client).unwrap_or(HeaderValue::from_static("")));
    let mut tunnel = None;
    if is_upgrade {
        let (near, far) = duplex(TUNNEL_BYTES);
        headers.remove(CONTENT_LENGTH);
        headers.insert(TUNNEL, YES);
        body = Body::from_stream(ReaderStream::new(far));
        tunnel = Some(near);
    }
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
    let uri = Uri::builder().scheme("https").authority("relay").path_and_query(target).build();
    head.uri =
        uri.map_err(|_| Problem::malformed("the target of the request cannot be relayed"))?;
    head.version = Version::HTTP_2;
    Ok((Request::from_parts(head, body), tunnel))
}

/// Also returns the client's bytes after an upgrade.
pub(super) fn unpack_request(request: Request) -> (Request, Option<Body>) {
    let (mut head, body) = request.into_parts();
    CARRIED.into_iter().for_each(|(name, carried)| rename(&mut head.headers, &carried, name));
    let client = head.headers.remove(CLIENT).and_then(|client| client.to_str().ok()?.parse().ok());
    head.extensions.insert(RelayedFor(client));
    head.uri = head.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    match head.headers.remove(TUNNEL) {
        Some(_) => (Request::from_parts(head, Body::empty()), Some(body)),
        None => (Request::from_parts(head, body), None),
    }
}

pub(super) fn pack_response(mut response: Response, tunnel: Option<Body>) -> Response {
    CARRIED.into_iter().for_each(|(name, carried)| rename(response.headers_mut(), &name, carried));
    let Some((upgrade, incoming)) = response.extensions_mut().remove::<Upgrade>().zip(tunnel)
    else {
        return response;
    };
    let (near, far) = duplex(TUNNEL_BYTES);
    tokio::spawn(async move { upgrade.serve(Box::new(join(reader(incoming), near))).await });
    *response.status_mut() = StatusCode::OK;
    response.headers_mut().remove(CONTENT_LENGTH);
    response.headers_mut().insert(TUNNEL, YES);
    response.map(|_| Body::from_stream(ReaderStream::new(far)))
}

/// The response for the client. It keeps the place of its request until it has ended.
pub(super) fn unpack_response(
    response: Response,
    tunnel: Option<DuplexStream>,
    place: Permit,
) -> Response {
    let (mut head, body) = response.into_parts();
    let body = Body::new(body.map_frame(move |frame| {
        let _kept = &place;
        frame
    }));
    CARRIED.into_iter().for_each(|(name, carried)| rename(&mut head.headers, &carried, name));
    head.version = Version::default();
    let Some((_, outgoing)) = head.headers.remove(TUNNEL).zip(tunnel) else {
        return Response::from_parts(head, body);
    };
    head.status = StatusCode::SWITCHING_PROTOCOLS;
    head.extensions.insert(Upgrade::new(move |client| {
        Box::pin(async move {
            let (mut from_client, mut to_client) = tokio::io::split(client);
            let mut incoming = reader(body);
            let mut outgoing = outgoing;
            // The end of either direction ends the WebSocket.
            tokio::select! {
                _ = tokio::io::copy(&mut from_client, &mut outgoing) => {}
                _ = tokio::io::copy(&mut incoming, &mut to_client) => {}
            }
        })
    }));
    Response::from_parts(head, Body::empty())
}

/// Returns when a node is no longer a member of the cluster.
pub(super) async fn removed(mut map: watch::Receiver<Option<Arc<ClusterMap>>>, node: NodeId) {
    let lacks = |map: &ClusterMap| node.0 < map.next_node && !map.nodes.contains_key(&node);
    // An error means that this process ends.
    let _ = map.wait_for(|map| map.as_deref().is_some_and(lacks)).await;
}

fn reader(body: Body) -> impl AsyncRead + Send + Unpin {
    StreamReader::new(body.into_data_stream().map(|part| part.map_err(std::io::Error::other)))
}

/// Replaces all values of `to`, so that a client cannot set them.
fn rename(headers: &mut HeaderMap, from: &HeaderName, to: HeaderName) {
    let values: Vec<HeaderValue> = headers.get_all(from).into_iter().cloned().collect();
    headers.remove(from);
    headers.remove(&to);
    headers.extend(values.into_iter().map(|value| (to.clone(), value)));
}
