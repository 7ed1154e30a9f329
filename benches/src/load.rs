//! A closed loop over HTTP/1.1: each connection sends the next request when it has a response. It uses one task per
//! connection and no client library, whose cost would be measured too.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Barrier;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::answer::Answer;
use crate::cpu;
use crate::sample::{Sample, Seen};
use crate::texts::{STAMP_LETTERS, stamp};

/// Longest wait for a response, and for the last one of a run.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);
/// The place in a request at which [`Loop::run_stamped`] puts a new word.
pub(crate) const STAMP: &str = "########";

/// Number of words that were put into requests.
static STAMPED: AtomicU64 = AtomicU64::new(0);

/// The bytes of a request.
pub(crate) fn request(line: &str, address: &str, key: Option<&str>, body: Option<&str>) -> Vec<u8> {
    request_for(line, address, key, None, body)
}

/// The bytes of an operator's request for a tenant.
pub(crate) fn request_for(
    line: &str,
    address: &str,
    key: Option<&str>,
    tenant: Option<&str>,
    body: Option<&str>,
) -> Vec<u8> {
    let mut text = format!("{line} HTTP/1.1\r\nHost: {address}\r\n");
    if let Some(key) = key {
        text.push_str(&format!("Authorization: Bearer {key}\r\n"));
    }
    if let Some(tenant) = tenant {
        text.push_str(&format!("X-Tenant-Id: {tenant}\r\n"));
    }
    if let Some(body) = body {
        let length = body.len();
        text.push_str(&format!("Content-Type: application/json\r\nContent-Length: {length}\r\n"));
    }
    text.push_str("\r\n");
    text.push_str(body.unwrap_or_default());
    text.into_bytes()
}

/// Requests that one connection repeats in this order.
pub(crate) type Cycle = Arc<[Vec<u8>]>;

/// Repeats each of `requests` on its own connection for `time`. Measures the CPU time of `pids`, without that for
/// connecting.
pub(crate) async fn closed_loop(
    address: &str,
    requests: Vec<Vec<u8>>,
    time: Duration,
    pids: &[u32],
) -> Result<Sample> {
    let cycles = requests.into_iter().map(|request| Cycle::from([request])).collect();
    Loop { address, cycles, lead_in: Duration::ZERO, time, pids }.run().await
}

/// A closed loop with one connection per cycle.
#[derive(Debug)]
pub(crate) struct Loop<'a> {
    pub(crate) address: &'a str,
    pub(crate) cycles: Vec<Cycle>,
    /// Unmeasured time at the start, at least one turn of each cycle, for work that only the first requests cause.
    /// Errors count nevertheless.
    pub(crate) lead_in: Duration,
    pub(crate) time: Duration,
    /// Processes whose CPU time is measured.
    pub(crate) pids: &'a [u32],
}

impl Loop<'_> {
    pub(crate) async fn run(self) -> Result<Sample> {
        self.run_with(None).await
    }

    /// Replaces [`STAMP`] by a new word each time, so that no server has seen the content before. All requests must
    /// have it at the same place.
    pub(crate) async fn run_stamped(self) -> Result<Sample> {
        let first = self.cycles.first().and_then(|cycle| cycle.first()).context("no clients")?;
        let at = first.windows(STAMP_LETTERS).position(|bytes| bytes == STAMP.as_bytes());
        self.run_with(Some(at.context("the request has no place for a stamp")?)).await
    }

    async fn run_with(self, stamp_at: Option<usize>) -> Result<Sample> {
        let Loop { address, cycles, lead_in, time, pids } = self;
        let connections = try_join_all(cycles.iter().map(|_| Connection::open(address))).await?;
        let start = Arc::new(Barrier::new(connections.len() + 1));
        let askers = connections.into_iter().zip(cycles).map(|(connection, cycle)| {
            let mut asker = Asker { connection, cycle, stamp_at, next: 0, seen: Seen::default() };
            let start = Arc::clone(&start);
            tokio::spawn(async move {
                let led_in = asker.lead_in(lead_in).await;
                // Waits also after an error, because all connections wait for each other.
                start.wait().await;
                led_in?;
                asker.ask_for(time).await?;
                anyhow::Ok(asker.seen)
            })
        });
        let askers: Vec<_> = askers.collect();
        start.wait().await;
        let cpu_before = cpu::used_ms(pids)?;
        let begin = Instant::now();
        let mut seen = Seen::default();
        for asked in try_join_all(askers).await? {
            seen.add(asked?);
        }
        let mut sample = seen.sample(begin.elapsed());
        sample.cpu_ms = cpu::used_ms(pids)? - cpu_before;
        if sample.ops == 0 {
            bail!("no request to {address} succeeded: {}", sample.complaint.unwrap_or_default());
        }
        Ok(sample)
    }
}

/// One connection of a closed loop.
struct Asker {
    connection: Connection,
    cycle: Cycle,
    stamp_at: Option<usize>,
    next: usize,
    seen: Seen,
}

impl Asker {
    async fn lead_in(&mut self, least: Duration) -> Result<()> {
        if least.is_zero() {
            return Ok(());
        }
        let begin = Instant::now();
        for turn in 0.. {
            if turn >= self.cycle.len() && begin.elapsed() >= least {
                break;
            }
            self.ask().await?;
        }
        self.seen.latencies_us.clear();
        Ok(())
    }

    async fn ask_for(&mut self, time: Duration) -> Result<()> {
        let until = Instant::now() + time;
        while Instant::now() < until {
            self.ask().await?;
        }
        Ok(())
    }

    async fn ask(&mut self) -> Result<()> {
        let request = &self.cycle[self.next];
        let stamped = self.stamp_at.map(|at| stamped(request, at));
        let since = Instant::now();
        match self.connection.ask(stamped.as_ref().unwrap_or(request)).await? {
            200..=202 => self.seen.success(since.elapsed()),
            status => self.seen.error(|| format!("{status} {}", self.connection.text())),
        }
        self.next = (self.next + 1) % self.cycle.len();
        Ok(())
    }
}

fn stamped(request: &[u8], at: usize) -> Vec<u8> {
    let word = stamp(STAMPED.fetch_add(1, Ordering::Relaxed));
    let mut request = request.to_vec();
    request[at..at + STAMP_LETTERS].copy_from_slice(word.as_bytes());
    request
}

/// A closed loop that ends after a number of requests, so that two servers do the same work.
#[derive(Debug)]
pub(crate) struct FixedLoad<'a> {
    pub(crate) address: &'a str,
    pub(crate) connections: usize,
    /// The connections share it: each takes the next request.
    pub(crate) cycle: Cycle,
}

impl FixedLoad<'_> {
    /// Sends `count` requests and returns the time until the last response. Fails at the first response that is no
    /// success or has an unexpected body.
    pub(crate) async fn send(
        &self,
        count: usize,
        is_expected: impl Fn(&str) -> bool + Copy + Send + 'static,
    ) -> Result<Duration> {
        let opened = (0..self.connections).map(|_| Connection::open(self.address));
        let connections = try_join_all(opened).await?;
        let taken = Arc::new(AtomicUsize::new(0));
        let begin = Instant::now();
        let mut tasks = JoinSet::new();
        for mut connection in connections {
            let cycle = Arc::clone(&self.cycle);
            let taken = Arc::clone(&taken);
            tasks.spawn(async move {
                loop {
                    let number = taken.fetch_add(1, Ordering::Relaxed);
                    if number >= count {
                        return anyhow::Ok(());
                    }
                    connection.succeed(&cycle[number % cycle.len()]).await?;
                    let body = String::from_utf8_lossy(connection.body());
                    ensure!(is_expected(&body), "unexpected response: {body:.500}");
                }
            });
        }
        while let Some(ended) = tasks.join_next().await {
            ended??;
        }
        Ok(begin.elapsed())
    }
}

/// A persistent connection and its last response.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    answer: Answer,
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Result<Connection> {
        let stream = TcpStream::connect(address).await.with_context(|| address.to_owned())?;
        stream.set_nodelay(true)?;
        Ok(Connection { stream, answer: Answer::new() })
    }

    /// Sends a request and returns the status of the response.
    pub(crate) async fn ask(&mut self, request: &[u8]) -> Result<u16> {
        let answered = timeout(ANSWER_WITHIN, self.exchange(request));
        answered.await.context("no answer in time")?
    }

    /// Sends a request, and fails unless the response is a success.
    pub(crate) async fn succeed(&mut self, request: &[u8]) -> Result<()> {
        let status = self.ask(request).await?;
        ensure!((200..300).contains(&status), "{status} {}", self.text());
        Ok(())
    }

    /// The text in `field` of each object in the array `list` of the last response.
    pub(crate) fn strings(&self, list: &str, field: &str) -> Result<Vec<String>> {
        let body: Value = serde_json::from_slice(self.body())?;
        let text = |item: &Value| item[field].as_str().map(str::to_owned);
        let texts = body[list].as_array().and_then(|items| items.iter().map(text).collect());
        texts.with_context(|| format!("the response has no {list} with {field}"))
    }

    /// Body of the last response.
    pub(crate) fn body(&self) -> &[u8] {
        self.answer.body()
    }

    /// Body of the last response as text.
    pub(crate) fn text(&self) -> String {
        self.answer.text()
    }

    async fn exchange(&mut self, request: &[u8]) -> Result<u16> {
        self.stream.write_all(request).await?;
        self.answer.begin();
        loop {
            let read = self.stream.read(self.answer.space()?).await?;
            if let Some(status) = self.answer.arrived(read)? {
                return Ok(status);
            }
        }
    }
}
