//! HTTP/2 connections, with the limits of HTTP/1.1 connections: for heads, idle clients, and clients that do not read
//! their responses.
//!
//! A connection carries many requests, so each of them also takes one of the places for connections. A client cannot
//! get more of a node with one connection than with many.

mod activity;
mod response;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::{HeaderMap, Request, Response};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use tracing::debug;
use web::error::{Code, Problem};

use self::activity::{Activity, InFlight};
use self::response::{Answer, PROGRESS, Progress};
use crate::framing::{HEAD_BYTES_MAX, HEADERS_MAX};
use crate::stream::Stream;
use crate::{Server, gate};

/// Requests at the same time on one connection.
const STREAMS_MAX: u32 = 100;
/// Bytes of request bodies that may arrive before they are read: of one request, and of a connection.
const WINDOW_BYTES: (u32, u32) = (256 << 10, 1 << 20);
/// Bytes of a response that wait for the socket.
const SEND_BYTES_MAX: usize = 64 << 10;

/// Handles all requests of one connection, and its end. `instead` replaces the routes that the client may not use.
pub(super) async fn serve(
    server: &Server,
    stream: Stream,
    peer: SocketAddr,
    instead: Option<Router>,
) {
    let activity = Arc::new(Activity::default());
    let ended = CancellationToken::new();
    // Handlers of a lost connection end with it.
    let _guard = ended.clone().drop_guard();
    let requests = Arc::new(Requests { server: server.clone(), peer, instead });
    let begun = Arc::clone(&activity);
    let service = service_fn(move |request| {
        let requests = Arc::clone(&requests);
        let in_flight = InFlight::begin(&begun);
        Box::pin(async move { requests.answer(request, in_flight).await })
    });
    let streams = Streams { write_time: server.limits.write_time, ended };
    let mut connection = pin!(
        http2::Builder::new(streams)
            .timer(TokioTimer::new())
            .max_concurrent_streams(STREAMS_MAX)
            .initial_stream_window_size(WINDOW_BYTES.0)
            .initial_connection_window_size(WINDOW_BYTES.1)
            .max_send_buf_size(SEND_BYTES_MAX)
            // A head over our own limit gets a problem; one over this limit gets a bare 431.
            .max_header_list_size(2 * HEAD_BYTES_MAX as u32)
            .serve_connection(TokioIo::new(stream), service)
    );
    let mut stopping = false;
    loop {
        tokio::select! {
            result = connection.as_mut() => {
                if let Err(cause) = result {
                    debug!(%cause, %peer, "connection ended early");
                }
                return;
            }
            () = activity.excessive_resets() => {
                debug!(%peer, "connection ended: it cancels too many requests");
                return;
            }
            () = activity.idle(&server.limits, stopping) => {
                if stopping {
                    return;
                }
            }
            () = server.shutdown.cancelled(), if !stopping => {}
        }
        stopping = true;
        connection.as_mut().graceful_shutdown();
    }
}

/// Answers the requests of one connection.
struct Requests {
    server: Server,
    peer: SocketAddr,
    instead: Option<Router>,
}

impl Requests {
    async fn answer(
        &self,
        mut request: Request<Incoming>,
        in_flight: InFlight,
    ) -> Result<Response<Answer>, Infallible> {
        request.extensions_mut().insert(ConnectInfo(self.peer));
        let instead = self.instead.as_ref().filter(|_| !gate::is_open(request.uri().path()));
        let place = self.server.place().await;
        let router = match &place {
            _ if is_too_large(&request) => self.refuse(Code::HeaderTooLarge),
            None => self.refuse(Code::Overloaded),
            Some(_) => instead.unwrap_or(&self.server.router).clone(),
        };
        let response = router.oneshot(request.map(Body::new)).await?;
        Ok(response.map(|body| Answer::new(body, in_flight, place)))
    }

    fn refuse(&self, code: Code) -> Router {
        gate::refuse(Problem::new(code), &self.server.http_state)
    }
}

fn is_too_large(request: &Request<Incoming>) -> bool {
    let path = request.uri().path_and_query().map_or(0, |path| path.as_str().len());
    let headers: &HeaderMap = request.headers();
    let fields = headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4);
    headers.len() > HEADERS_MAX || path + fields.sum::<usize>() > HEAD_BYTES_MAX
}

/// Runs the requests of one connection. It resets those whose client does not take the response.
#[derive(Clone)]
struct Streams {
    write_time: std::time::Duration,
    ended: CancellationToken,
}

impl<F> Executor<F> for Streams
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, stream: F) {
        let Self { write_time, ended } = self.clone();
        let progress = Arc::new(Progress::default());
        tokio::spawn(async move {
            tokio::select! {
                () = PROGRESS.scope(Arc::clone(&progress), stream) => {}
                () = progress.stalled(write_time) => debug!("client reads nothing: response reset"),
                () = ended.cancelled() => {}
            }
        });
    }
}

#[cfg(test)]
mod tests;
