//! A `WebSocket` that carries JSON: its handshake and its messages.

use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{
    AUTHORIZATION, CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use futures::{SinkExt as _, StreamExt as _};
use serde::Serialize;
use server::upgrade::{Connection, Upgrade};
use tokio::io::AsyncWriteExt as _;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};
use web::boxed;
use web::error::{HttpResult, Problem};
use web::headers::{mistake, single};

use crate::Reader;

const VERSION: &str = "13";
/// The subprotocol that a response names. A browser needs one if it has offered any.
const PROTOCOL: &str = "skep";
/// Begins a subprotocol that carries a credential, because a browser cannot set a header.
const BEARER: &str = "bearer.";
/// Largest message of a client.
const MESSAGE_BYTES_MAX: usize = 16 << 10;
const BUFFER_BYTES: usize = 1 << 10;
const CLOSE_WITHIN: Duration = Duration::from_secs(2);
const CLOSE_NORMAL: u16 = 1000;
/// The close code of a problem is this plus its status.
const CLOSE_PROBLEM: u16 = 4000;

/// A layer of a route that takes a credential from the subprotocol `bearer.CREDENTIAL`.
#[boxed]
pub async fn with_offered_credential(mut request: Request) -> Request {
    let offered = words(request.headers(), &SEC_WEBSOCKET_PROTOCOL)
        .find_map(|word| word.strip_prefix(BEARER));
    if let Some(Ok(bearer)) =
        offered.map(|credential| HeaderValue::try_from(format!("Bearer {credential}")))
    {
        request.headers_mut().append(AUTHORIZATION, bearer);
    }
    request
}

/// The valid request of a client to open a WebSocket.
#[derive(Debug)]
pub struct Handshake {
    accept: String,
    names_protocol: bool,
}

impl Handshake {
    /// `None` if the request asks for no WebSocket.
    pub fn of(headers: &HeaderMap) -> Result<Option<Self>, Problem> {
        let has = |name, wanted: &str| {
            words(headers, &name).any(|word| word.eq_ignore_ascii_case(wanted))
        };
        if !has(UPGRADE, "websocket") || !has(CONNECTION, "upgrade") {
            return Ok(None);
        }
        if !has(SEC_WEBSOCKET_VERSION, VERSION) {
            return Err(mistake(&SEC_WEBSOCKET_VERSION, "must be 13").websocket_version(VERSION));
        }
        let key = single(headers, &SEC_WEBSOCKET_KEY)?;
        let key = key.ok_or_else(|| mistake(&SEC_WEBSOCKET_KEY, "is missing"))?;
        if !is_key(key) {
            return Err(mistake(&SEC_WEBSOCKET_KEY, "must be 16 bytes in base64"));
        }
        let names_protocol = has(SEC_WEBSOCKET_PROTOCOL, PROTOCOL);
        Ok(Some(Self { accept: derive_accept_key(key.as_bytes()), names_protocol }))
    }

    /// Like [`Self::of`], for a route that is nothing but a WebSocket.
    pub fn required(headers: &HeaderMap) -> Result<Self, Problem> {
        Self::of(headers)?.ok_or_else(|| mistake(&UPGRADE, "must be websocket"))
    }

    /// The response with the status 101, after which `serve` gets the connection.
    pub fn respond<F: Future<Output = ()> + Send + 'static>(
        self,
        serve: impl FnOnce(Socket) -> F + Send + 'static,
    ) -> HttpResult {
        let config = WebSocketConfig::default()
            .read_buffer_size(BUFFER_BYTES)
            .write_buffer_size(0)
            .max_write_buffer_size(16 << 20)
            .max_message_size(Some(MESSAGE_BYTES_MAX))
            .max_frame_size(Some(MESSAGE_BYTES_MAX));
        let upgrade = Upgrade::new(move |connection| {
            Box::pin(async move {
                let stream =
                    WebSocketStream::from_raw_socket(connection, Role::Server, Some(config)).await;
                serve(Socket(stream)).await;
            })
        });
        let mut response = Response::builder()
            .status(StatusCode::SWITCHING_PROTOCOLS)
            .header(CONNECTION, "Upgrade")
            .header(UPGRADE, "websocket")
            .header(SEC_WEBSOCKET_ACCEPT, self.accept)
            .extension(upgrade);
        if self.names_protocol {
            response = response.header(SEC_WEBSOCKET_PROTOCOL, PROTOCOL);
        }
        response.body(Body::empty()).map_err(web::error::internal)
    }
}

fn is_key(text: &str) -> bool {
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/');
    text.strip_suffix("==").is_some_and(|digits| digits.len() == 22 && digits.bytes().all(is_digit))
}

/// The code of RFC 6455, section 7.4.1; `None` if the connection itself has failed.
fn close_code(error: &Error) -> Option<CloseCode> {
    if matches!(error, Error::Capacity(_)) {
        return Some(CloseCode::Size);
    }
    if matches!(error, Error::Utf8(_)) {
        return Some(CloseCode::Invalid);
    }
    matches!(error, Error::Protocol(_)).then_some(CloseCode::Protocol)
}

fn words<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h str> + use<'h> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

/// An open WebSocket.
pub struct Socket(WebSocketStream<Box<dyn Connection>>);

impl std::fmt::Debug for Socket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Socket")
    }
}

impl Socket {
    /// Sends a message for each event of a reader, until either side ends.
    pub async fn follow<T: Serialize + Send + Sync>(
        mut self,
        mut reader: Reader,
        show: impl Fn(api::feed::FeedEvent) -> T,
    ) {
        loop {
            let next = tokio::select! {
                next = reader.next() => next,
                () = self.closed() => return,
            };
            let is_sent = match next {
                Ok(Some(event)) => self.send(&show(event)).await,
                Ok(None) => self.0.send(Message::Ping(Vec::new().into())).await.is_ok(),
                Err(problem) => return self.close(Some(&problem)).await,
            };
            if !is_sent {
                return;
            }
        }
    }

    /// Waits until the client has room for a message, and returns whether it is still there.
    pub async fn send(&mut self, message: &impl Serialize) -> bool {
        let Ok(json) = serde_json::to_string(message) else { return false };
        self.0.send(Message::text(json)).await.is_ok()
    }

    /// The next message with data; `None` when the client has gone. Pings are answered meanwhile.
    #[boxed]
    pub async fn receive(&mut self) -> Option<axum::body::Bytes> {
        loop {
            let message = match self.0.next().await? {
                Ok(message) => message,
                Err(error) => {
                    let code = close_code(&error)?;
                    // A client that does not read sees the end of its connection.
                    let _ = tokio::time::timeout(CLOSE_WITHIN, self.fail(code)).await;
                    return None;
                }
            };
            if message.is_text() || message.is_binary() {
                return Some(message.into_data());
            }
        }
    }

    /// Ends the connection after a bad frame.
    async fn fail(&mut self, code: CloseCode) -> Option<()> {
        self.0.close(Some(CloseFrame { code, reason: "".into() })).await.ok()?;
        let connection = self.0.get_mut();
        connection.shutdown().await.ok()?;
        // Unread bytes would reset the connection before the client has read the code.
        tokio::io::copy(connection, &mut tokio::io::sink()).await.ok().map(drop)
    }

    /// Waits until the client has gone, and drops its messages.
    #[boxed]
    pub async fn closed(&mut self) {
        while self.receive().await.is_some() {}
    }

    /// Ends the connection. The code and the reason name the problem, if there is one.
    #[boxed]
    pub async fn close(mut self, problem: Option<&Problem>) {
        let meaning = problem.map(|problem| problem.code().meaning());
        let (code, reason) =
            meaning.map_or((CLOSE_NORMAL, ""), |it| (CLOSE_PROBLEM + it.status.as_u16(), it.name));
        let closing = async {
            if self
                .0
                .close(Some(CloseFrame { code: code.into(), reason: reason.into() }))
                .await
                .is_ok()
            {
                self.closed().await;
            }
        };
        // A client that does not answer sees the end of its connection.
        let _ = tokio::time::timeout(CLOSE_WITHIN, closing).await;
    }
}
