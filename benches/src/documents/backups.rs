//! Backups and a restore of one tenant with very many documents. The node reaches an S3 server through a proxy, which
//! delays and counts its requests.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use formats::process::memory;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use super::node::Node;
use crate::claims::Claims;
use crate::cpu;
use crate::table::{Table, line, preamble};
use crate::texts::corpus::Corpus;

const BATCH: usize = 1_000;
const EDITS: usize = 100;
/// Documents that are compared after the restore.
const SAMPLES: usize = 2_000;
const POLL_PAUSE: Duration = Duration::from_millis(100);
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// Time for the allocator to return free memory, and for the node to record the last use of the key in its shard.
const IDLE: Duration = Duration::from_secs(75);
const SECONDS_MAX: f64 = 600.0;
const REQUESTS_MAX: u64 = 5_000;
const UNCHANGED_REQUESTS_MAX: u64 = 100;
const MIB_MAX: u64 = 500;

/// Options of this benchmark. The credentials are those of the environment.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// The port of an S3 server on 127.0.0.1, without TLS
    #[arg(long, value_name = "PORT")]
    s3_port: u16,
    /// An existing bucket; the backups stay in it
    #[arg(long, default_value = "bench")]
    bucket: String,
    /// Added to each request
    #[arg(long, default_value_t = 20)]
    latency_ms: u64,
    /// A text file, or a folder of them, with English prose; by default invented words
    #[arg(long, value_name = "PATH")]
    english: Option<PathBuf>,
    /// Documents of 1 kB
    #[arg(long, default_value_t = 1_000_000)]
    documents: usize,
}

/// The counters of the proxy.
#[derive(Debug, Default)]
struct Traffic {
    requests: AtomicU64,
    sent_bytes: AtomicU64,
}

/// The results so far.
struct Report {
    traffic: Arc<Traffic>,
    table: Table,
    claims: Claims,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("backups: documents of 1 kB in one tenant of one node, and a bucket");
    let corpus = Corpus::open(plan.english.as_deref())?;
    let traffic = Arc::<Traffic>::default();
    let proxy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let location = format!("s3://{}/{}", plan.bucket, rand::random::<u64>());
    let settings = [
        format!("backup.location={location}"),
        format!("s3.endpoint=http://{}", proxy.local_addr()?),
        "s3.plain_http=true".to_owned(),
    ];
    tokio::spawn(relay_all(
        proxy,
        plan.s3_port,
        Duration::from_millis(plan.latency_ms),
        Arc::clone(&traffic),
    ));
    let mut node = Node::start(&settings).await?;
    for first in (0..plan.documents).step_by(BATCH) {
        node.add(&Vec::from_iter(
            (first..plan.documents.min(first + BATCH)).map(|it| corpus.text(it)),
        ))
        .await?;
    }
    // Memory that the load has freed would hide that of a backup.
    node.skep.end(0).await?;
    node.skep.start_again(0)?;
    node.skep.wait_ready(0, START_TIMEOUT).await?;
    let pid = node.pid()?;
    // After a start the node compares its index with the records, which takes memory too. A search waits for that.
    let indexed = async {
        while node.connect().await.is_err()
            || node.session.find_words(&corpus.query(0, plan.documents)).await.is_err()
        {
            sleep(POLL_PAUSE).await;
        }
    };
    timeout(START_TIMEOUT, indexed).await.context("the index is not ready")?;
    cpu::wait_quiet(|| cpu::used_ms(&[pid])).await?;
    sleep(IDLE).await;
    let idle = (pid, memory(pid, "RssAnon:")?);
    line(&format!("the idle node has {} MiB without mapped files", idle.1 >> 20));

    let table = Table::new(&["step", "seconds", "requests", "MiB sent", "MiB above idle"]);
    let mut report = Report { traffic, table, claims: Claims::default() };
    report.measure("first backup", REQUESTS_MAX, idle, back_up(&node)).await?;
    report.measure("without changes", UNCHANGED_REQUESTS_MAX, idle, back_up(&node)).await?;
    node.connect().await?;
    for document in (0..plan.documents).step_by(plan.documents.div_ceil(EDITS)) {
        node.prepend(document, "edited").await?;
    }
    report.measure("after 100 edits", REQUESTS_MAX, idle, back_up(&node)).await?;
    let before = node.read_some(SAMPLES).await?;

    node.skep.kill(0).await?;
    std::fs::remove_dir_all(node.skep.data(0))?;
    let mut restore = tokio::process::Command::new(crate::skep::binary()?);
    restore.args(["-q", "cluster", "restore", "--from", &location, "--set", &settings.join("\n")]);
    let mut restore = restore
        .arg("--data")
        .arg(node.skep.data(0))
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let process = (restore.id().context("the restore has ended")?, 0);
    let restored =
        async { restore.wait().await?.success().then_some(()).context("the restore has failed") };
    report.measure("restore", REQUESTS_MAX, process, restored).await?;
    let after = timeout(START_TIMEOUT, read_restored(&node))
        .await
        .context("the restored node does not answer")?;
    ensure!(after? == before, "the restored documents differ");
    report.table.print();
    report.claims.judge()
}

/// Starts the node itself, because the launcher ties it to the old cluster.
async fn read_restored(node: &Node) -> Result<Vec<Vec<u8>>> {
    let mut serve = tokio::process::Command::new(crate::skep::binary()?);
    serve.args(["serve", "--peer", "127.0.0.1:0", "--http", &node.skep.address(0), "--data"]);
    let mut serve =
        serve.arg(node.skep.data(0)).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    loop {
        if let Ok(responses) = node.read_some(SAMPLES).await {
            serve.kill().await?;
            return Ok(responses);
        }
        sleep(POLL_PAUSE).await;
    }
}

async fn back_up(node: &Node) -> Result<()> {
    let admin = node.skep.admin()?;
    let id = admin.begin_backup(&client::new_idempotency_key()).await?.body.id;
    loop {
        let backup = admin.backup(&id).await?.body;
        if backup.is_over() {
            return (backup.state == "complete")
                .then_some(())
                .with_context(|| format!("{backup:?}"));
        }
        sleep(POLL_PAUSE).await;
    }
}

impl Report {
    /// Watches the memory of a process, and the proxy, until a step has ended.
    async fn measure(
        &mut self,
        name: &str,
        requests_max: u64,
        (pid, idle_bytes): (u32, u64),
        step: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let take = || {
            [&self.traffic.requests, &self.traffic.sent_bytes]
                .map(|it| it.swap(0, Ordering::Relaxed))
        };
        take();
        let begin = Instant::now();
        let mut step = Box::pin(step);
        let mut peak = idle_bytes;
        while timeout(POLL_PAUSE, &mut step).await.ok().transpose()?.is_none() {
            peak = peak.max(memory(pid, "RssAnon:").unwrap_or(0));
        }
        let seconds = begin.elapsed().as_secs_f64();
        let [requests, sent] = take();
        let mib = (peak - idle_bytes) >> 20;
        let sent = format!("{:.1}", sent as f64 / f64::from(1 << 20));
        self.table.row(vec![
            name.to_owned(),
            format!("{seconds:.1}"),
            requests.to_string(),
            sent,
            mib.to_string(),
        ]);
        self.claims.hold(
            &format!("{name}: at most {SECONDS_MAX} s, {requests_max} requests and {MIB_MAX} MiB"),
            seconds <= SECONDS_MAX && requests <= requests_max && mib <= MIB_MAX,
            &format!("{seconds:.0} s, {requests} requests, {mib} MiB"),
        );
        Ok(())
    }
}

async fn relay_all(proxy: TcpListener, port: u16, latency: Duration, traffic: Arc<Traffic>) {
    while let Ok((client, _)) = proxy.accept().await {
        tokio::spawn(relay(client, port, latency, Arc::clone(&traffic)));
    }
}

/// Each request of skep states its length.
async fn relay(
    mut client: TcpStream,
    port: u16,
    latency: Duration,
    traffic: Arc<Traffic>,
) -> Result<()> {
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, mut to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    let [mut from_client, mut from_server] =
        [from_client, from_server].map(|it| BufReader::with_capacity(1 << 18, it));
    let requests = async {
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                ensure!(from_client.read_line(&mut head).await? > 0, "the client has gone");
            }
            let length = head
                .lines()
                .find_map(|it| it.strip_prefix("content-length: ")?.parse().ok())
                .unwrap_or(0);
            traffic.requests.fetch_add(1, Ordering::Relaxed);
            traffic.sent_bytes.fetch_add(length, Ordering::Relaxed);
            sleep(latency).await;
            to_server.write_all(head.as_bytes()).await?;
            tokio::io::copy_buf(&mut (&mut from_client).take(length), &mut to_server).await?;
        }
    };
    tokio::select! {
        ended = requests => ended,
        ended = tokio::io::copy_buf(&mut from_server, &mut to_client) => Ok(ended.map(drop)?),
    }
}
