//! HTTP client below the S3 client, with TLS from *ring* and the root certificates of the machine.
//!
//! Invariants: every wait has a limit; every upload has a checksum; of a failed response, only the code and message
//! are passed on, because its body may repeat the request with the session token.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use base::cause::plain;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use futures::{SinkExt as _, TryStreamExt as _, channel::mpsc};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector as TcpConnector;
use hyper_util::client::legacy::{Client, Error as ClientError};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use md5::{Digest as _, Md5};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, HeaderValue};
use rustls::{ClientConfig, RootCertStore};
use tokio::time::{Instant, timeout};

/// Time limit for connecting to one address of a host.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle time after which a connection is closed. Services close theirs a little later.
const IDLE: Duration = Duration::from_secs(15);
/// Idle connections that are kept: as many as are used in parallel.
const IDLE_MAX: usize = 8;
/// Minimum transfer rate. A body may take the timeout and its transfer time at this rate.
const BYTES_PER_S_MIN: u64 = 64 << 10;
/// Maximum length of the body of a failed response.
const REFUSAL_BYTES_MAX: usize = 64 << 10;
/// Maximum length of a service's error message.
const MESSAGE_CHARS_MAX: usize = 300;
/// S3 error codes after which the same request may succeed a moment later. With any other code, their status is
/// final.
const PASSING: [&str; 13] = [
    "RequestTimeout",
    "OperationAborted",
    "ConditionalRequestConflict",
    "PriorRequestNotComplete",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "RequestThrottled",
    "RequestLimitExceeded",
    "BandwidthLimitExceeded",
    "TooManyRequests",
    // The service received other bytes than were sent.
    "BadDigest",
    "IncompleteBody",
];
/// Pieces of a body that wait for the reader.
const CHUNKS_MAX: usize = 1;

/// Why the client cannot be created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum S3ClientError {
    #[error(
        "no root certificates on this machine ({0}): install ca-certificates or set SSL_CERT_FILE"
    )]
    NoRoots(String),
    #[error("TLS: {0}")]
    Tls(String),
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum S3RequestError {
    #[error("cannot connect: {0}")]
    Unreachable(String),
    #[error("no answer within {} s", .0.as_secs())]
    Slow(Duration),
    #[error("the connection broke: {0}")]
    Broken(String),
    /// A retry would fail too.
    #[error("refused with {status} {code}: {message}")]
    Refused { status: u16, code: String, message: String },
    /// A retry may succeed.
    #[error("deferred with {status} {code}: {message}")]
    PutOff { status: u16, code: String, message: String },
}

impl S3RequestError {
    fn kind(&self) -> HttpErrorKind {
        match self {
            Self::Unreachable(_) => HttpErrorKind::Connect,
            Self::Slow(_) => HttpErrorKind::Timeout,
            Self::Broken(_) => HttpErrorKind::Interrupted,
            Self::Refused { .. } => HttpErrorKind::Unknown,
            // This kind is retried for every method, because the service has not executed the request.
            Self::PutOff { .. } => HttpErrorKind::Request,
        }
    }

    fn into_error(self) -> HttpError {
        HttpError::new(self.kind(), self)
    }
}

/// Creates a client that reuses connections. With `tls`, it rejects plain HTTP.
pub(super) fn client(tls: bool, stall_timeout: Duration) -> Result<HttpClient, S3ClientError> {
    let mut tcp = TcpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    // Plain HTTP needs no root certificates.
    let roots = if tls { roots()? } else { RootCertStore::empty() };
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| S3ClientError::Tls(error.to_string()))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let builder = HttpsConnectorBuilder::new().with_tls_config(config);
    let builder = if tls { builder.https_only() } else { builder.https_or_http() };
    let client = Client::builder(TokioExecutor::new())
        .pool_idle_timeout(IDLE)
        .pool_max_idle_per_host(IDLE_MAX)
        .pool_timer(TokioTimer::new())
        .build(builder.enable_http1().wrap_connector(tcp));
    Ok(HttpClient::new(Https { client, stall_timeout }))
}

fn roots() -> Result<RootCertStore, S3ClientError> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    let (added, _) = roots.add_parsable_certificates(found.certs);
    if added > 0 {
        return Ok(roots);
    }
    let why: Vec<String> = found.errors.iter().map(ToString::to_string).collect();
    Err(S3ClientError::NoRoots(why.join("; ")))
}

/// Makes the S3 client use an existing HTTP client.
#[derive(Debug)]
pub(super) struct Given(pub(super) HttpClient);

impl HttpConnector for Given {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.0.clone())
    }
}

/// Sends the requests of the S3 client through hyper.
#[derive(Debug)]
struct Https {
    client: Client<HttpsConnector<TcpConnector>, HttpRequestBody>,
    stall_timeout: Duration,
}

impl HttpService for Https {
    fn call<'a, 'b>(
        &'a self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'b>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async move { self.send(request).await.map_err(S3RequestError::into_error) })
    }
}

impl Https {
    async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, S3RequestError> {
        if request.method() == "PUT" {
            let sum = checksum(request.body().clone()).await?;
            request.headers_mut().insert("content-md5", sum);
        }
        let schedule = self.stall_timeout + time_of(request.body().content_length() as u64);
        let token = request.headers().get("x-amz-security-token").cloned();
        let answer = timeout(schedule, self.client.request(request)).await;
        let (parts, body) = match answer {
            Ok(answer) => answer.map_err(|error| fault(&error))?.into_parts(),
            Err(_) => return Err(S3RequestError::Slow(schedule)),
        };
        if parts.status.is_success() {
            return Ok(HttpResponse::from_parts(
                parts,
                with_stall_timeout(body, self.stall_timeout),
            ));
        }
        let read =
            timeout(self.stall_timeout, Limited::new(body, REFUSAL_BYTES_MAX).collect()).await;
        // The status is known even if the body cannot be read.
        let text = match read {
            Ok(Ok(body)) => String::from_utf8_lossy(&body.to_bytes()).into_owned(),
            Ok(Err(_)) | Err(_) => String::new(),
        };
        let status = parts.status.as_u16();
        let code = element(&text, "Code");
        let code = code.or_else(|| parts.status.canonical_reason().map(str::to_owned));
        let code = code.unwrap_or_default();
        let token = token.as_ref().and_then(|token| token.to_str().ok());
        let message = element(&text, "Message");
        let message = message.filter(|text| token.is_none_or(|token| !text.contains(token)));
        let message = message.unwrap_or_else(|| meaning(status).to_owned());
        if status < 500 && PASSING.contains(&&*code) {
            return Err(S3RequestError::PutOff { status, code, message });
        }
        if is_final(status, &code) {
            return Err(S3RequestError::Refused { status, code, message });
        }
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        Ok(HttpResponse::from_parts(parts, HttpResponseBody::from(body)))
    }
}

/// The MD5 of a body. A bucket with object lock rejects uploads without a checksum, and this is the one that every
/// service supports: some reject requests with `x-amz-checksum-sha256`. It need not be signed.
async fn checksum(body: HttpRequestBody) -> Result<HeaderValue, S3RequestError> {
    let broken = |error: &(dyn std::error::Error + 'static)| S3RequestError::Broken(plain(error));
    let pieces: Vec<Bytes> =
        body.into_data_stream().try_collect().await.map_err(|error| broken(&error))?;
    let sum = move || {
        let mut hasher = Md5::new();
        pieces.iter().for_each(|piece| hasher.update(piece));
        BASE64.encode(hasher.finalize())
    };
    // Hashing a part of an object takes some ten milliseconds.
    let sum = tokio::task::spawn_blocking(sum).await.map_err(|error| broken(&error))?;
    HeaderValue::try_from(sum).map_err(|error| broken(&error))
}

/// Whether the response must bypass the S3 client, which would retry the request or take a missing bucket for a
/// missing object.
fn is_final(status: u16, code: &str) -> bool {
    match status {
        404 => code == "NoSuchBucket",
        304 | 408 | 409 | 412 | 416 | 429 => false,
        _ => status < 500,
    }
}

/// Explains a refusal without a body, such as that of a HEAD request.
fn meaning(status: u16) -> &'static str {
    match status {
        300..=399 => "the bucket is elsewhere: see s3.endpoint and s3.region",
        401 | 403 => "the credentials are wrong or may not do this",
        _ => "no details given",
    }
}

/// The text of an XML element, without characters that would break a log line.
fn element(text: &str, name: &str) -> Option<String> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    let plain = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    Some(plain.take(MESSAGE_CHARS_MAX).collect::<String>()).filter(|text| !text.is_empty())
}

fn time_of(bytes: u64) -> Duration {
    Duration::from_millis(bytes * 1000 / BYTES_PER_S_MIN)
}

/// Limits the time of a body: it fails if too little arrives for too long. A task of its own reads the body, so that
/// pauses of the consumer do not count.
fn with_stall_timeout<B, E>(mut body: B, schedule: Duration) -> HttpResponseBody
where
    B: BodyExt<Data = Bytes, Error = E> + Unpin + Send + 'static,
    E: std::error::Error + Send + 'static,
{
    if body.is_end_stream() {
        return HttpResponseBody::from(Bytes::new());
    }
    let (mut send, receive) = mpsc::channel(CHUNKS_MAX);
    tokio::spawn(async move {
        let mut left = schedule;
        loop {
            let began = Instant::now();
            let piece = match timeout(left, body.frame()).await {
                Ok(Some(piece)) => piece.map_err(|error| S3RequestError::Broken(plain(&error))),
                Ok(None) => return,
                Err(_) => Err(S3RequestError::Slow(schedule)),
            };
            let bytes =
                piece.as_ref().ok().and_then(|frame| frame.data_ref()).map_or(0, Bytes::len);
            let earned = time_of(bytes as u64);
            left = schedule.min(left.saturating_sub(began.elapsed()) + earned);
            let is_over = piece.is_err();
            // The consumer may have stopped reading.
            if send.send(piece.map_err(S3RequestError::into_error)).await.is_err() || is_over {
                return;
            }
        }
    });
    HttpResponseBody::new(StreamBody::new(receive))
}

fn fault(error: &ClientError) -> S3RequestError {
    let text = plain(error);
    if error.is_connect() {
        S3RequestError::Unreachable(text)
    } else {
        S3RequestError::Broken(text)
    }
}

#[cfg(test)]
mod tests;
