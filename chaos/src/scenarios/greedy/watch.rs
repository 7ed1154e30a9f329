//! The scenario observes a second tenant, the requests that nodes send, and their memory and disks.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::json;
use tests::raw::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// Pause between two requests of the second tenant.
const PAUSE: Duration = Duration::from_millis(10);

/// A tenant with small requests.
pub(super) struct Neighbour {
    pub(super) urls: Vec<String>,
    pub(super) key: String,
}

/// What the second tenant has seen.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) times: Vec<Duration>,
    pub(super) failures: Vec<String>,
}

impl Neighbour {
    /// Writes, reads, searches and scans through all nodes until `work` ends. A request that is in flight then counts.
    pub(super) async fn during<T>(&self, work: impl Future<Output = T>) -> (T, Seen) {
        let is_over = std::cell::Cell::new(false);
        let work = async {
            let done = work.await;
            is_over.set(true);
            done
        };
        let calls = async {
            let mut seen = Seen::default();
            while !is_over.get() {
                self.call(&mut seen).await;
                tokio::time::sleep(PAUSE).await;
            }
            seen
        };
        tokio::join!(work, calls)
    }

    async fn call(&self, seen: &mut Seen) {
        let text = format!("The fee of order {} is due.", rand::random::<u32>());
        let (target, body) = match rand::random_range(0..4) {
            0 => ("/v1/documents", Some(json!({"text": text}))),
            1 => ("/v1/documents?limit=5", None),
            2 => ("/v1/search", Some(json!({"query": "fee"}))),
            _ => ("/v1/scan", Some(json!({"docs": [{"id": "a", "content": text}]}))),
        };
        let request = match body {
            Some(body) => Request::post(target).json(body.to_string()),
            None => Request::get(target),
        };
        let request = request.bearer(&self.key);
        let url = self.urls[rand::random_range(0..self.urls.len())].clone();
        // On a thread of its own, so that the time does not include the making of the large requests.
        let sent = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let began = Instant::now();
            (
                runtime.map_err(Into::into).and_then(|it| it.block_on(request.send(&url))),
                began.elapsed(),
            )
        });
        match sent.await {
            Ok((response, took)) => {
                seen.times.push(took);
                seen.failures.extend(match response {
                    Ok(response) if response.status < 300 => None,
                    Ok(response) => Some(format!("{target}: {}", response.text())),
                    Err(error) => Some(format!("{error:#}")),
                });
            }
            Err(panicked) => seen.failures.push(panicked.to_string()),
        }
    }
}

pub(super) fn p99(times: &mut [Duration]) -> Duration {
    times.sort_unstable();
    times.get(times.len() * 99 / 100).copied().unwrap_or_default()
}

/// A server on loopback with one page. It counts the connections of nodes.
pub(super) struct Site {
    pub(super) address: String,
    requests: Arc<AtomicU64>,
}

impl Site {
    pub(super) async fn start(page_bytes: usize) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let site = Self { address: listener.local_addr()?.to_string(), requests: Arc::default() };
        let requests = Arc::clone(&site.requests);
        let paragraph = "<p>The rent of the flat is due on the first day of each month.</p>";
        let page: Arc<str> = paragraph.repeat(page_bytes / paragraph.len()).into();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                requests.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(answer(stream, Arc::clone(&page)));
            }
        });
        Ok(site)
    }

    pub(super) fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }
}

async fn answer(mut stream: TcpStream, page: Arc<str>) -> std::io::Result<()> {
    let mut request = Vec::with_capacity(1 << 16);
    stream.read_buf(&mut request).await?;
    let issuer = format!("http://{}", stream.local_addr()?);
    // One document serves as the discovery document of an identity provider and as its keys.
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": "A".repeat(43)});
    let provider =
        json!({"issuer": issuer, "authorization_endpoint": issuer, "token_endpoint": issuer,
        "jwks_uri": format!("{issuer}/.well-known/keys"), "keys": [key]})
        .to_string();
    let body = match request.strip_prefix(b"GET /") {
        Some(path) if path.starts_with(b"page") => &*page,
        Some(path) if path.starts_with(b".well-known/") => &provider,
        Some(_) | None => "",
    };
    let head = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/html";
    stream
        .write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
        .await?;
    // Unread bytes would reset the connection.
    stream.read_to_end(&mut request).await.map(drop)
}

/// The most memory that a process has had resident.
pub(super) fn peak_memory_bytes(pid: u32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("no VmHWM")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? << 10)
}

/// The bytes of all files below a folder. Files may vanish meanwhile.
pub(super) fn disk_bytes(folder: &Path) -> u64 {
    let bytes = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => disk_bytes(&entry.path()),
        Ok(found) => found.len(),
        Err(_) => 0,
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(bytes).sum()
}
