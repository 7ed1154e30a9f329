//! The feed of events and the exports of tables: delay, the cost of idle and stalled readers, and memory.

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use client::analytics::TableQuery;
use client::documents::NewDocument;
use client::feed::FeedFilter;
use client::{Client, Credential};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep};

use crate::cpu;
use crate::load::{closed_loop, request};
use crate::scale::memory::resident_kib;
use crate::skep::{Limits, Skep};
use crate::table::{line, preamble};

const DELAYS: usize = 200;
const KILLS: u64 = 8;
const EVENTS_OF_KILL: u64 = 50;
const WRITE_PAUSE: Duration = Duration::from_millis(50);
const POLL_PAUSE: Duration = Duration::from_millis(200);
const CONNECTIONS: usize = 64;

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Open streams
    #[arg(long, default_value_t = 1_000)]
    streams: usize,
    /// Seconds of each idle phase; a stream has a sign of life every 20
    #[arg(long, default_value_t = 20)]
    secs: u64,
    /// Rows of the exported audit
    #[arg(long, default_value_t = 1_000_000)]
    rows: u64,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("feed: readers at a follower of three nodes, then exports on one node");
    failover().await?;
    streams(plan).await?;
    exports(plan).await
}

fn client(skep: &Skep, node: usize, key: &str) -> Result<Client> {
    Ok(Client::new(vec![skep.urls().remove(node)], Credential::key(key))?)
}

/// The delay of events from their acknowledgement on, for readers at a follower while the owner is killed.
async fn failover() -> Result<()> {
    let mut delays = [Vec::new(), Vec::new()];
    for kill in 0..KILLS {
        let skep = Skep::start().await?;
        let key = skep.tenant_led(Limits::None, |leader| leader == 0).await?.key;
        let client = client(&skep, 1, &key)?;
        let write = async {
            let mut acknowledged = Vec::new();
            for number in 0..EVENTS_OF_KILL {
                client.create_document(&NewDocument::of("Bees dance.")).await?;
                acknowledged.push(Instant::now());
                sleep(WRITE_PAUSE).await;
                // Each kill meets another phase of the heartbeats.
                if number == EVENTS_OF_KILL / 2 + kill {
                    skep.kill(0).await?;
                }
            }
            anyhow::Ok(acknowledged)
        };
        let stream = async {
            let mut feed = client.follow_feed(FeedFilter::default(), 0);
            let mut arrived = Vec::new();
            for seq in 1..=EVENTS_OF_KILL {
                ensure!(feed.next().await?.seq == seq, "event {seq} is missing");
                arrived.push(Instant::now());
            }
            Ok(arrived)
        };
        let poll = async {
            let mut arrived = Vec::new();
            while (arrived.len() as u64) < EVENTS_OF_KILL {
                let page =
                    client.feed_page(&FeedFilter::default(), arrived.len() as u64).await?.body;
                arrived.extend(page.data.iter().map(|_| Instant::now()));
                sleep(POLL_PAUSE).await;
            }
            Ok(arrived)
        };
        let (acknowledged, streamed, polled) = tokio::try_join!(write, stream, poll)?;
        for (delays, arrived) in delays.iter_mut().zip([streamed, polled]) {
            delays
                .extend(arrived.into_iter().zip(&acknowledged).map(|(arrived, &at)| arrived - at));
        }
        skep.stop().await?;
    }
    for (reader, delays) in ["stream", "list"].into_iter().zip(delays) {
        let late = delays.iter().filter(|delay| delay.as_secs() >= 1).count();
        let longest = delays.iter().max().copied().unwrap_or_default();
        line(&format!(
            "{reader}, {KILLS} kills of the owner: {late} of {} events later than 1 s, at most {longest:.1?}",
            delays.len()
        ));
    }
    Ok(())
}

async fn streams(plan: &Plan) -> Result<()> {
    let skep = Skep::start().await?;
    let key = skep.tenant_led(Limits::None, |leader| leader == 0).await?.key;
    let writer = client(&skep, 0, &key)?;
    let mut feed = client(&skep, 1, &key)?.follow_feed(FeedFilter::default(), 0);
    let mut delays = Vec::new();
    for _ in 0..DELAYS {
        let began = Instant::now();
        writer.create_document(&NewDocument::of("Bees dance.")).await?;
        feed.next().await?;
        delays.push(began.elapsed());
    }
    drop(feed);
    delays.sort_unstable();
    let median = delays[DELAYS / 2];
    let longest = delays[DELAYS - 1];
    line(&format!(
        "from a request until its event: p50 {median:.1?}, at most {longest:.1?} of {DELAYS}"
    ));

    let pids = skep.pids();
    let idle = async || {
        cpu::settle("the nodes", &pids).await?;
        let before = cpu::used_ms(&pids)?;
        sleep(Duration::from_secs(plan.secs)).await;
        anyhow::Ok((cpu::used_ms(&pids)? - before) / plan.secs as f64 / 10.0)
    };
    let without = idle().await?;
    let mut open = Vec::new();
    for _ in 0..plan.streams {
        open.push(stalled_stream(&skep.address(1), &key).await?);
    }
    let with = idle().await?;
    line(&format!(
        "three idle nodes: {without:.1} % of a core, and {with:.1} % with {} streams",
        open.len()
    ));

    let body =
        serde_json::json!({"documents": vec![NewDocument::of("Bees dance."); 100]}).to_string();
    let batch = request("POST /v1/documents/batch", &skep.address(0), Some(&key), Some(&body));
    let mut events = DELAYS as u64;
    for _ in 0..2 {
        let time = Duration::from_secs(plan.secs / 2);
        events += 100 * closed_loop(&skep.address(0), vec![batch.clone()], time, &pids).await?.ops;
        cpu::wait_quiet(|| cpu::used_ms(&pids)).await?;
        let readers = resident_kib(pids[1])? >> 10;
        let other = resident_kib(pids[2])? >> 10;
        line(&format!(
            "{events} events that no stream reads: their node has {readers} MiB, the other follower {other}"
        ));
    }
    skep.stop().await
}

/// Opens a stream, and reads no more than its status.
async fn stalled_stream(address: &str, key: &str) -> Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(4 << 10)?;
    let mut stream = socket.connect(address.parse()?).await?;
    let headers =
        format!("Host: {address}\r\nAuthorization: Bearer {key}\r\nAccept: text/event-stream");
    stream
        .write_all(
            format!("GET /v1/events?after={DELAYS} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes(),
        )
        .await?;
    let mut status = [0; 12];
    stream.read_exact(&mut status).await?;
    ensure!(status.ends_with(b"200"), "{}", String::from_utf8_lossy(&status));
    Ok(stream)
}

async fn exports(plan: &Plan) -> Result<()> {
    let skep = Skep::start_with(1, &[]).await?;
    let key = skep.tenant("exports", Limits::None).await?.key;
    let address = skep.address(0);
    let pids = skep.pids();
    let write =
        |name| request(&format!("PUT /v1/datasets/{name}"), &address, Some(&key), Some("{}"));
    let mut rows = 0;
    while rows < plan.rows {
        let requests = (0..CONNECTIONS).map(write).collect();
        let written = closed_loop(&address, requests, Duration::from_secs(2), &pids).await?.ops;
        ensure!(written > 0, "no write succeeds");
        rows += written;
    }
    for format in ["parquet", "ndjson"] {
        cpu::wait_quiet(|| cpu::used_ms(&pids)).await?;
        let idle = resident_kib(pids[0])?;
        let began = Instant::now();
        let query = TableQuery { format: Some(format.to_owned()), ..TableQuery::default() };
        let mut export = client(&skep, 0, &key)?.export_table("audit", query).await?;
        let mut peak = idle;
        let mut bytes = 0;
        while let Some(chunk) = export.chunk().await? {
            bytes += chunk.len();
            peak = peak.max(resident_kib(pids[0])?);
        }
        let size = bytes >> 20;
        let took = began.elapsed();
        let above = (peak - idle) >> 10;
        line(&format!(
            "{rows} audit records as {format}: {size} MiB in {took:.1?}, {above} MiB above idle"
        ));
    }
    skep.stop().await
}
