//! Tests of HTTP/2 through a client that may do anything the protocol allows.

use std::time::{Duration, Instant};

use ::tests::certificates::Connect;
use axum::body::Bytes;
use axum::http::{Request, StatusCode};
use config::PlainHttp;
use futures::future::join_all;
use h2::client::{Builder, SendRequest};
use h2::{Reason, RecvStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::Limits;
use crate::tests::{Running, quick, start_with};
use crate::tls::tests::Home;

struct Client {
    send: SendRequest<Bytes>,
    /// Ends with the connection.
    connection: JoinHandle<Result<(), h2::Error>>,
}

async fn start(limits: Limits) -> (Running, Home) {
    let home = Home::new(PlainHttp::Refuse);
    (start_with(limits, Some(&home.settings)).await, home)
}

async fn connect(server: &Running, home: &Home, window: u32) -> Client {
    let connect = Connect { protocol: "h2", ..Connect::trusting(&home.authority.pem) };
    let stream = connect.to(server.address.port()).await.unwrap();
    let mut builder = Builder::new();
    let (send, connection) = builder.initial_window_size(window).handshake(stream).await.unwrap();
    Client { send, connection: tokio::spawn(connection) }
}

impl Client {
    async fn get(&self, path: &str) -> Result<(StatusCode, RecvStream), h2::Error> {
        let request = Request::get(format!("https://localhost{path}"));
        self.send(request.body(()).unwrap()).await
    }

    async fn send(&self, request: Request<()>) -> Result<(StatusCode, RecvStream), h2::Error> {
        let mut send = self.send.clone().ready().await?;
        let response = send.send_request(request, true)?.0.await?;
        Ok((response.status(), response.into_body()))
    }

    async fn ended(self) {
        timeout(Duration::from_secs(5), self.connection).await.expect("the connection ends").ok();
    }
}

async fn read(mut body: RecvStream) -> Result<Vec<u8>, h2::Error> {
    let mut all = Vec::new();
    while let Some(part) = body.data().await {
        let part = part?;
        body.flow_control().release_capacity(part.len())?;
        all.extend_from_slice(&part);
    }
    Ok(all)
}

#[tokio::test]
async fn requests_share_a_connection() {
    let (server, home) = start(quick()).await;
    let client = connect(&server, &home, 65_535).await;
    let began = Instant::now();
    let answers = join_all((0..20).map(|_| client.get("/slow"))).await;
    assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    for answer in answers {
        let (status, body) = answer.unwrap();
        assert_eq!((status, read(body).await.unwrap()), (StatusCode::OK, b"slow".to_vec()));
    }
    let (_, body) = client.get("/large").await.unwrap();
    assert_eq!(read(body).await.unwrap().len(), 1 << 20);
    assert_eq!(client.get("/nothing").await.unwrap().0, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn large_heads_are_431() {
    let (server, home) = start(quick()).await;
    let client = connect(&server, &home, 65_535).await;
    let status = async |fields: usize, bytes: usize| {
        let mut request = Request::get("https://localhost/hello");
        for _ in 0..fields {
            request = request.header("x", "y".repeat(bytes));
        }
        client.send(request.body(()).unwrap()).await.unwrap().0.as_u16()
    };
    assert_eq!(status(90, 1).await, 200);
    assert_eq!(status(101, 1).await, 431);
    assert_eq!(status(1, 8 << 10).await, 200);
    assert_eq!(status(5, 8 << 10).await, 431);
    assert_eq!(status(12, 8 << 10).await, 431);
}

#[tokio::test]
async fn each_request_takes_a_place() {
    let (server, home) = start(Limits { connections: 3, ..quick() }).await;
    let client = connect(&server, &home, 65_535).await;
    let mut hanging = Vec::new();
    for _ in 0..2 {
        let mut send = client.send.clone().ready().await.unwrap();
        let request = Request::get("https://localhost/hang").body(()).unwrap();
        hanging.push(send.send_request(request, true).unwrap());
    }
    let (status, body) = client.get("/hello").await.unwrap();
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(String::from_utf8(read(body).await.unwrap()).unwrap().contains("overloaded"));
    drop(hanging);
    let answered = async { while client.get("/hello").await.unwrap().0 != StatusCode::OK {} };
    timeout(Duration::from_secs(5), answered).await.expect("cancelled requests free their places");
}

#[tokio::test]
async fn an_unread_response_is_reset_and_others_go_on() {
    let (server, home) = start(Limits { write_time: Duration::from_millis(200), ..quick() }).await;
    let client = connect(&server, &home, 20_000).await;
    let (_, mut unread) = client.get("/large").await.unwrap();
    let reset = async {
        loop {
            // The parts are taken and never acknowledged.
            match unread.data().await {
                Some(Ok(_)) => {}
                Some(Err(error)) => break error.reason(),
                None => panic!("the whole response came"),
            }
        }
    };
    let reason = timeout(Duration::from_secs(5), reset).await.expect("a reset");
    assert_eq!(reason, Some(Reason::CANCEL));
    assert_eq!(client.get("/hello").await.unwrap().0, StatusCode::OK);
}

#[tokio::test]
async fn a_client_that_cancels_too_much_loses_its_connection() {
    let (server, home) = start(quick()).await;
    let client = connect(&server, &home, 65_535).await;
    let cancel = async {
        loop {
            let Ok(mut send) = client.send.clone().ready().await else { break };
            let request = Request::get("https://localhost/hang").body(()).unwrap();
            let Ok((_, mut stream)) = send.send_request(request, false) else { break };
            // The request reaches its handler.
            sleep(Duration::from_millis(1)).await;
            stream.send_reset(Reason::CANCEL);
        }
    };
    timeout(Duration::from_secs(10), cancel).await.expect("the connection ends");
    client.ended().await;
    let client = connect(&server, &home, 65_535).await;
    assert_eq!(client.get("/hello").await.unwrap().0, StatusCode::OK);
}

#[tokio::test]
async fn idle_connections_end_and_a_shutdown_waits_for_responses() {
    let (server, home) = start(quick()).await;
    let began = Instant::now();
    connect(&server, &home, 65_535).await.ended().await;
    assert!((250..800).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());
    let client = connect(&server, &home, 65_535).await;
    assert_eq!(client.get("/hello").await.unwrap().0, StatusCode::OK);
    let began = Instant::now();
    client.ended().await;
    assert!((850..1500).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());

    let client = connect(&server, &home, 65_535).await;
    let (answer, ()) = tokio::join!(client.get("/slow"), async {
        sleep(Duration::from_millis(50)).await;
        server.shutdown.cancel();
    });
    assert_eq!(read(answer.unwrap().1).await.unwrap(), b"slow");
    client.ended().await;
}
