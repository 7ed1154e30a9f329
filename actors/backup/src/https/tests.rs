//! Tests of the requests that a service receives, through a loopback socket.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::super::location::{BackupLocation, S3};
use super::super::store::{Store, StoreError};
use super::*;

const MIB: usize = 1 << 20;

/// A bucket with object lock: it rejects uploads without a checksum of their body.
#[derive(Debug, Default)]
struct Locked {
    /// Errors with which the next requests are rejected.
    refusals: VecDeque<(u16, &'static str)>,
    /// Lengths of uploads, including parts of objects.
    taken: Vec<usize>,
    requests: usize,
}

#[derive(Debug, Clone, Default)]
struct Service(Arc<Mutex<Locked>>);

impl Service {
    async fn start(refusals: &[(u16, &'static str)]) -> (Self, Store) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let service = Self::default();
        service.seen().refusals.extend(refusals);
        let serving = service.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let service = serving.clone();
                // Ends with the connection.
                tokio::spawn(async move { service.serve(socket).await });
            }
        });
        (service, store(address).await)
    }

    fn seen(&self) -> MutexGuard<'_, Locked> {
        self.0.lock().unwrap()
    }

    async fn serve(&self, socket: TcpStream) -> std::io::Result<()> {
        let mut socket = BufReader::new(socket);
        loop {
            let (mut first, mut sum, mut length) = (String::new(), None, 0);
            if socket.read_line(&mut first).await? == 0 {
                return Ok(());
            }
            loop {
                let mut line = String::new();
                socket.read_line(&mut line).await?;
                let Some((name, value)) = line.trim().split_once(": ") else { break };
                match name.to_ascii_lowercase().as_str() {
                    "content-md5" => sum = Some(value.to_owned()),
                    "content-length" => length = value.parse().unwrap(),
                    _ => {}
                }
            }
            let mut body = vec![0; length];
            socket.read_exact(&mut body).await?;
            let (status, text) = self.answer(&first, sum.as_deref(), &body);
            let head = format!("HTTP/1.1 {status} -\r\netag: \"e\"\r\ncontent-length: ");
            let answer = format!("{head}{}\r\n\r\n{text}", text.len());
            socket.write_all(answer.as_bytes()).await?;
        }
    }

    fn answer(&self, first: &str, sum: Option<&str>, body: &[u8]) -> (u16, String) {
        let refusal = |code| format!("<Error><Code>{code}</Code><Message>no</Message></Error>");
        let mut seen = self.seen();
        seen.requests += 1;
        if let Some((status, code)) = seen.refusals.pop_front() {
            return (status, refusal(code));
        }
        if first.starts_with("PUT ") {
            if sum != Some(&BASE64.encode(Md5::digest(body))) {
                return (400, refusal("InvalidRequest"));
            }
            seen.taken.push(body.len());
        }
        let text = if first.contains("?uploads") {
            "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>"
        } else {
            "<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>"
        };
        (200, text.to_owned())
    }
}

async fn store(address: SocketAddr) -> Store {
    let s3 = S3 {
        endpoint: format!("http://{address}"),
        region: "us-east-1".to_owned(),
        path_style: true,
        plain_http: true,
        credentials_file: String::new(),
        role: Default::default(),
        timeout_s: 30,
    };
    let location =
        BackupLocation::parse("s3://backups/skep", &s3, &|_| Some("value".to_owned())).unwrap();
    Store::open(&location).await.unwrap()
}

async fn put(store: &Store) -> Result<(), StoreError> {
    store.put("short", Bytes::from_static(b"text")).await
}

#[tokio::test]
async fn a_checksum_is_the_md5_in_base64() {
    let sum = async |text: &'static str| checksum(Bytes::from_static(text.as_bytes()).into()).await;
    assert_eq!(sum("").await.unwrap(), "1B2M2Y8AsgTpgAmY7PhCfg==");
    assert_eq!(sum("abc").await.unwrap(), "kAFQmDzST7DWlj99KOF/cg==");
}

#[tokio::test]
async fn a_bucket_with_object_lock_takes_objects_and_parts() {
    let (service, store) = Service::start(&[]).await;
    put(&store).await.unwrap();
    let mut writer = store.writer("long");
    for _ in 0..17 {
        writer.put(Bytes::from(vec![7; MIB])).await.unwrap();
    }
    writer.end().await.unwrap();
    let mut taken = service.seen().taken.clone();
    taken.sort_unstable();
    assert_eq!(taken, [4, MIB, 8 * MIB, 8 * MIB]);
}

#[tokio::test]
async fn a_request_that_was_put_off_is_sent_again_and_a_refused_one_is_not() {
    let (service, store) =
        Service::start(&[(400, "RequestTimeout"), (409, "OperationAborted")]).await;
    put(&store).await.unwrap();
    assert_eq!(service.seen().requests, 3);
    assert_eq!(service.seen().taken, [4]);
    service.seen().refusals.push_back((400, "InvalidRequest"));
    let error = put(&store).await.unwrap_err().to_string();
    assert_eq!(error, "s3://backups/skep/short: refused with 400 InvalidRequest: no");
    assert_eq!(service.seen().requests, 4);
}

#[tokio::test]
async fn a_request_that_is_deferred_too_often_fails_with_the_error_of_the_service() {
    let (_, store) = Service::start(&[(400, "RequestTimeout"); 5]).await;
    let error = put(&store).await.unwrap_err().to_string();
    assert_eq!(error, "s3://backups/skep/short: deferred with 400 RequestTimeout: no");
}
