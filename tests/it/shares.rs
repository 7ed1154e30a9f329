//! Tests that a tenant which takes all it can of a node's memory or slots is refused alone, and that pages end at a size.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::Response;
use tests::{Cluster, Options};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use crate::stage::{account, call, eventually, same, text};

pub(crate) const WAIT: Duration = Duration::from_secs(60);

/// Sends `METHOD target` to the only node with the key of the cluster's tenant. `null` is no body.
pub(crate) async fn send(cluster: &Cluster, line: &str, body: Value) -> Result<Response> {
    send_as(cluster, &cluster.tenant()?.api_key, line, body).await
}

pub(crate) async fn send_as(
    cluster: &Cluster,
    key: &str,
    line: &str,
    body: Value,
) -> Result<Response> {
    let (method, target) = line.split_once(' ').context("no request line")?;
    call(cluster, 0, key, method, target, Some(&body).filter(|body| !body.is_null())).await
}

pub(crate) async fn store(cluster: &Cluster, document: Value) -> Result<String> {
    text(&send(cluster, "POST /v1/documents", document).await?.ok(201)?, "id")
}

/// The rows of a page.
pub(crate) fn rows(page: &Value) -> &[Value] {
    page["data"].as_array().map_or(&[], Vec::as_slice)
}

/// Begins a request on a connection that takes little of the response.
async fn begin(cluster: &Cluster, line: &str, rest: &str) -> Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(4096)?;
    let mut stream = socket.connect(cluster.url(0).trim_start_matches("http://").parse()?).await?;
    let key = &cluster.tenant()?.api_key;
    let request = format!("{line} HTTP/1.1\r\nHost: skep\r\nAuthorization: Bearer {key}\r\n{rest}");
    stream.write_all(request.as_bytes()).await?;
    Ok(stream)
}

async fn status_of(stream: &mut TcpStream) -> Result<String> {
    let mut line = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut line).await?;
    Ok(String::from_utf8_lossy(&line[line.len() - 3..]).into_owned())
}

#[tier::faults]
async fn slow_bodies_of_a_tenant_refuse_only_that_tenant() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    let other = account(&cluster, "other", json!({})).await?;
    let head = format!("Content-Type: application/json\r\nContent-Length: {}\r\n\r\n", 64 << 20);
    let mut slow = Vec::new();
    for _ in 0..9 {
        slow.push(
            begin(&cluster, "POST /v1/documents", &(head.clone() + &" ".repeat(70_000))).await?,
        );
    }
    let statuses = slow.iter_mut().map(|stream| Box::pin(status_of(stream)));
    same("the first answer", futures::future::select_all(statuses).await.0?.as_str(), "429")?;
    let document = json!({"text": "a ".repeat(35_000)});
    send_as(&cluster, &other.key, "POST /v1/documents", document).await?.ok(201).map(drop)
}

#[tier::faults]
async fn unread_responses_of_a_tenant_refuse_only_that_tenant_until_they_end() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    let other = account(&cluster, "other", json!({})).await?;
    // Each character takes six bytes of JSON.
    let document = json!({"text": "\u{1}".repeat(4_000_000)});
    let line = format!("GET /v1/documents/{}?text=true", store(&cluster, document).await?);
    let mut unread = Vec::new();
    for _ in 0..5 {
        let mut stream = begin(&cluster, &line, "\r\n").await?;
        same("a response within the share", status_of(&mut stream).await?.as_str(), "200")?;
        unread.push(stream);
    }
    let refusal = send(&cluster, &line, Value::Null).await?.problem(429, "concurrency_exceeded")?;
    same("the policy", &refusal["policy"], &json!("responses"))?;

    let small = json!({"text": "a ".repeat(50_000)});
    let id =
        text(&send_as(&cluster, &other.key, "POST /v1/documents", small).await?.ok(201)?, "id")?;
    let read = format!("GET /v1/documents/{id}?text=true");
    send_as(&cluster, &other.key, &read, Value::Null).await?.ok(200)?;
    drop(unread);
    eventually("room", WAIT, async || {
        let status = status_of(&mut begin(&cluster, &line, "\r\n").await?).await?;
        same("the status", status.as_str(), "200")
    })
    .await
}

/// The number of rows of each page of a list, none of which has more than 8 MiB.
async fn page_sizes(cluster: &Cluster, first: &str) -> Result<Vec<usize>> {
    let mut sizes = Vec::new();
    let mut line = first.to_owned();
    loop {
        let response = send(cluster, &line, Value::Null).await?;
        ensure!(response.body.len() <= 8 << 20, "a page of {} bytes", response.body.len());
        let page = response.ok(200)?;
        sizes.push(rows(&page).len());
        let Some(cursor) = page["next_cursor"].as_str() else { return Ok(sizes) };
        line = format!("{first}&cursor={cursor}");
    }
}

#[tier::faults]
async fn pages_of_documents_and_of_occurrences_end_at_8_mib() -> Result<()> {
    let cluster = Cluster::start(1, Options::default()).await?;
    let metadata = json!({"note": "n".repeat(16_000)});
    for batch in 0..6 {
        let document =
            |number| json!({"id": format!("{batch}-{number}"), "text": "x", "metadata": metadata});
        let body = json!({"documents": (0..100).map(document).collect::<Value>()});
        send(&cluster, "POST /anno/v1/semantic/index", body).await?.ok(202)?;
    }
    let sizes = page_sizes(&cluster, "GET /v1/documents?limit=1000").await?;
    same("pages and documents", (sizes.len(), sizes.iter().sum()), (2, 600))?;

    store(&cluster, json!({"text": format!("rent{}", "\u{1}".repeat(100)).repeat(900)})).await?;
    let sizes =
        page_sizes(&cluster, "GET /v1/documents/search?q=rent&buffer=1000&limit=1000").await?;
    same("pages and occurrences", (sizes.len(), sizes.iter().sum()), (2, 900))
}

#[tier::faults]
async fn a_scan_passes_the_waiting_scans_of_another_tenant() -> Result<()> {
    let options = Options::default().set("inference.slots=1").set("inference.delay_ms=20");
    let cluster = Cluster::start(1, options).await?;
    let other = account(&cluster, "other", json!({})).await?;
    let scan = |name: &str, count: usize| {
        let document = |id: usize| json!({"id": id.to_string(), "content": format!("{name} {id}")});
        json!({"docs": (0..count).map(document).collect::<Vec<_>>()})
    };
    // Each is one batch, and together they take ten seconds.
    let ended = AtomicUsize::new(0);
    let many = futures::future::try_join_all((0..32).map(async |number: usize| {
        send(&cluster, "POST /v1/scan", scan(&number.to_string(), 16)).await?.ok(200)?;
        anyhow::Ok(ended.fetch_add(1, Ordering::Relaxed))
    }));
    let one = async {
        let began = async || same("a first scan", ended.load(Ordering::Relaxed) > 0, true);
        eventually("the end of a scan", WAIT, began).await?;
        send_as(&cluster, &other.key, "POST /v1/scan", scan("other", 1)).await?.ok(200)?;
        anyhow::Ok(ended.load(Ordering::Relaxed))
    };
    let (_, before) = tokio::try_join!(many, one)?;
    ensure!(before < 24, "the scan waited for {before} of 32 others");
    Ok(())
}
