//! `skep proxy`: a server on loopback that adds the key to the requests of clients that cannot send one.
//! Invariant: a request gets the key only after [`Gate::admit`] has accepted it.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use client::relay::Relay;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use reqwest::Body;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use crate::Context;
use crate::failure::{Exit, Failure};
use crate::output::Output;

mod cors;
mod forward;
mod gate;

use gate::Gate;

/// Further connections wait in the backlog of the socket.
const CONNECTIONS_MAX: usize = 256;
/// Largest head of a request, and largest buffer of a connection.
const BUFFER_BYTES_MAX: usize = 64 << 10;
/// Longest wait for the head of a request. It also ends idle connections.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a failed `accept`, which usually means that no file descriptor is free.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A loopback address with a port; port 0 takes a free one
    #[arg(long, env = "SKEP_PROXY_LISTEN", value_name = "ADDRESS", value_parser = gate::loopback)]
    listen: SocketAddr,
    /// The origin of a web page that may call, such as `http://localhost:3000`; may be repeated
    #[arg(
        long,
        env = "SKEP_PROXY_ORIGIN",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = gate::origin
    )]
    origin: Vec<String>,
    /// A path that is put before every path, such as `/anno`; other routes are then out of reach
    #[arg(long, env = "SKEP_PROXY_PREFIX", value_name = "PATH", value_parser = gate::prefix)]
    prefix: Option<String>,
}

#[derive(Debug)]
struct Proxy {
    gate: Gate,
    relay: Relay,
    /// The tenant for which an operator key acts.
    tenant: Option<HeaderValue>,
    output: Output,
}

/// Prints the URL of the proxy, and serves until a signal ends the process.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let tenant = context.global.tenant.as_deref().map(HeaderValue::from_str).transpose();
    let proxy = Arc::new(Proxy {
        gate: Gate { origins: args.origin, prefix: args.prefix.unwrap_or_default() },
        relay: context.relay()?,
        tenant: tenant.map_err(|_| Failure::new(Exit::Usage, "--tenant is not a tenant id"))?,
        output: context.output,
    });
    let listener = TcpListener::bind(args.listen).await.map_err(|error| {
        Failure::new(Exit::Refused, format!("cannot listen on {}: {error}", args.listen))
    })?;
    context.output.line(&format!("http://{}", listener.local_addr()?))?;
    context.output.note("every program on this machine can use the key through this address");

    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let proxy = Arc::clone(&proxy);
        tokio::spawn(async move {
            proxy.serve(stream).await;
            drop(place);
        });
    }
    Ok(())
}

impl Proxy {
    async fn serve(&self, stream: TcpStream) {
        // Without it, the events of a stream would only arrive later.
        let _ = stream.set_nodelay(true);
        let service = service_fn(|request| async move {
            Ok::<_, Infallible>(Box::pin(self.respond(request)).await)
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_buf_size(BUFFER_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), service);
        // An error means that the client has left, or that hyper has refused its request.
        let _ = connection.await;
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        // The query is left out, because it may have the signature of a URL.
        let call = format!("{} {}", request.method(), request.uri().path());
        let admitted = match self.gate.admit(&request) {
            Ok(admitted) => admitted,
            Err(refusal) => {
                self.output.note(&format!("{call} is refused: {refusal}"));
                return problem(StatusCode::FORBIDDEN, "proxy_refused", &refusal.to_string());
            }
        };
        let mut response = match cors::preflight(&request) {
            Some(response) => response,
            None => {
                let sent = forward::send(&self.relay, self.tenant.clone(), admitted.path, request);
                sent.await.unwrap_or_else(|error| {
                    self.output.note(&format!("{call} has failed: {error}"));
                    problem(StatusCode::BAD_GATEWAY, "proxy_failed", "no node has answered")
                })
            }
        };
        cors::announce(admitted.origin, response.headers_mut());
        self.output.detail(&format!("{call} {}", response.status().as_u16()));
        response
    }
}

/// An error of the proxy itself, with the fields in which the clients of the facades look for the reason.
fn problem(status: StatusCode, code: &str, detail: &str) -> Response<Body> {
    let body = json!({
        "status": status.as_u16(), "code": code, "detail": detail, "error": code, "message": detail,
    });
    let mut response = Response::new(Body::from(body.to_string()));
    *response.status_mut() = status;
    let media_type = HeaderValue::from_static("application/problem+json");
    response.headers_mut().insert(CONTENT_TYPE, media_type);
    response
}
