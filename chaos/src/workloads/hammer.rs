//! Clients that exceed a rate limit on all nodes and record the admitted requests. One client scans documents, so that
//! limit checks and billed requests use the same rate limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use client::limits::Check;
use client::scan::Document;
use client::{Client, ClientError, Credential, Retry};
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinHandle;

use crate::history::ExpectedUsage;

/// Longest wait for a response.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two scans.
const SCAN_PAUSE: Duration = Duration::from_millis(50);

/// Start and end of an admitted request, in microseconds since the start of the run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    pub(crate) begin: u64,
    pub(crate) end: u64,
}

/// Outcome of the requests.
#[derive(Debug, Default)]
pub(crate) struct LoadResult {
    pub(crate) admitted: Vec<Span>,
    pub(crate) denied: u64,
    /// Requests without a response or with a 5xx: they may have been admitted.
    pub(crate) unknown: u64,
    /// Expected usage by the billed requests.
    pub(crate) billed: ExpectedUsage,
    pub(crate) took: Duration,
    /// Start of the run on the monotonic clock and on the wall clock.
    pub(crate) began: Option<(Instant, SystemTime)>,
}

/// Running clients.
pub(crate) struct RateLoad {
    stop: Arc<AtomicBool>,
    began: Instant,
    clients: Vec<JoinHandle<Result<LoadResult>>>,
}

impl RateLoad {
    /// Starts `clients` clients that each use one node, and one more that scans through random nodes. A node that hangs
    /// blocks only its own clients, so the load on the others stays. Each client sends a request every `pause`.
    pub(crate) fn begin(
        urls: &[String],
        key: &str,
        clients: usize,
        pause: Duration,
        seed: u64,
    ) -> Result<RateLoad> {
        let stop = Arc::new(AtomicBool::new(false));
        let began = Instant::now();
        let of_node = |url: &String| {
            let client = Client::new(vec![url.clone()], Credential::key(key))?;
            Ok::<_, ClientError>(client.with_retry(Retry::NO_RETRY).with_timeout(ATTEMPT_TIMEOUT))
        };
        let clients = (0..=clients).map(|number| {
            let nodes: Vec<Client> = urls.iter().map(of_node).collect::<Result<_, _>>()?;
            let stop = Arc::clone(&stop);
            let mut dice = StdRng::seed_from_u64(seed ^ number as u64);
            let scans = number == clients;
            Ok(tokio::spawn(async move {
                let mut taken = LoadResult::default();
                let mut ticks = tokio::time::interval(if scans { SCAN_PAUSE } else { pause });
                ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
                while !stop.load(Ordering::Relaxed) {
                    ticks.tick().await;
                    if scans {
                        let node = &nodes[dice.random_range(0..nodes.len())];
                        scan(node, began, &mut taken).await?;
                    } else {
                        check(&nodes[number % nodes.len()], began, &mut taken).await?;
                    }
                }
                Ok(taken)
            }))
        });
        let clients = clients.collect::<Result<_>>()?;
        Ok(RateLoad { stop, began, clients })
    }

    /// Stops the clients and returns their results together.
    pub(crate) async fn end(self) -> Result<LoadResult> {
        self.stop.store(true, Ordering::Relaxed);
        let took = self.began.elapsed();
        let began = SystemTime::now().checked_sub(took).map(|wall| (self.began, wall));
        let mut all = LoadResult { took, began, ..LoadResult::default() };
        for taken in try_join_all(self.clients).await? {
            let taken = taken?;
            all.admitted.extend(taken.admitted);
            all.denied += taken.denied;
            all.unknown += taken.unknown;
            all.billed.add(taken.billed);
        }
        Ok(all)
    }
}

async fn check(node: &Client, began: Instant, taken: &mut LoadResult) -> Result<()> {
    let begin = began.elapsed();
    let answer = node.check_limits(Check { units: 1, policy: None }, None).await;
    taken.note(begin, began.elapsed(), answer.map(drop))
}

async fn scan(node: &Client, began: Instant, taken: &mut LoadResult) -> Result<()> {
    let begin = began.elapsed();
    let answer = node.scan(&[Document::new("d", "Nothing new this week.")], None).await;
    match &answer {
        Ok(scan) => taken.billed.ack(1, &scan.meta),
        Err(failure) => taken.billed.fail(1, failure),
    }
    taken.note(begin, began.elapsed(), answer.map(drop))
}

impl LoadResult {
    fn note(
        &mut self,
        begin: Duration,
        end: Duration,
        answer: Result<(), ClientError>,
    ) -> Result<()> {
        match answer {
            Ok(()) => {
                let (begin, end) = (begin.as_micros() as u64, end.as_micros() as u64);
                self.admitted.push(Span { begin, end });
            }
            Err(ClientError::Problem(problem)) if problem.status == 429 => self.denied += 1,
            Err(ClientError::Problem(problem)) if problem.status >= 500 => self.unknown += 1,
            Err(ClientError::Transport { .. }) => self.unknown += 1,
            Err(error) => return Err(error).context("an answer that no fault explains"),
        }
        Ok(())
    }

    /// Checks every interval: the requests that began and ended in it are at most `burst + rate * time`. Returns the
    /// smallest reserve of all intervals.
    pub(crate) fn ensure_within(&self, rate: u64, burst: u64) -> Result<u64> {
        const SECOND: u64 = 1_000_000;
        let mut by_end = self.admitted.clone();
        by_end.sort_unstable_by_key(|span| span.end);
        let mut least = u64::MAX;
        for from in self.admitted.iter().map(|span| span.begin) {
            let mut admitted = 0;
            for span in by_end.iter().filter(|span| span.begin >= from) {
                admitted += 1;
                let allowed = burst * SECOND + rate * (span.end - from);
                ensure!(
                    admitted * SECOND <= allowed,
                    "{admitted} were admitted in the {} us after {from} us",
                    span.end - from
                );
                least = least.min(allowed / SECOND - admitted);
            }
        }
        Ok(least)
    }

    /// Only the requests that began and ended between two moments of the run.
    pub(crate) fn between(&self, from: Instant, to: Instant) -> LoadResult {
        let Some((began, _)) = self.began else { return LoadResult::default() };
        let [from, to] = [from, to].map(|at| (at - began).as_micros() as u64);
        let inside = |span: &&Span| span.begin >= from && span.end <= to;
        LoadResult {
            admitted: self.admitted.iter().filter(inside).copied().collect(),
            ..LoadResult::default()
        }
    }

    /// The largest number of requests that were admitted in one calendar window of this length. A request that may
    /// belong to another window is not counted.
    pub(crate) fn most_in(&self, window: Duration) -> u64 {
        /// Largest assumed difference between shard time and the clock of this host.
        const CLOCK_SKEW_US: u128 = 100_000;
        let since = self.began.and_then(|(_, wall)| wall.duration_since(UNIX_EPOCH).ok());
        let since = since.unwrap_or_default().as_micros();
        let mut windows = BTreeMap::<u128, u64>::new();
        for span in &self.admitted {
            let [begin, end] = [span.begin, span.end].map(|at| since + u128::from(at));
            let of = |at: u128| at / window.as_micros();
            if of(begin - CLOCK_SKEW_US) == of(end + CLOCK_SKEW_US) {
                *windows.entry(of(begin)).or_default() += 1;
            }
        }
        windows.into_values().max().unwrap_or_default()
    }

    /// Admitted requests as a share of the largest possible number.
    pub(crate) fn share(&self, rate: u64, burst: u64) -> f64 {
        self.admitted.len() as f64 / (burst as f64 + rate as f64 * self.took.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant, UNIX_EPOCH};

    use super::{LoadResult, Span};

    fn taken(spans: &[(u64, u64)]) -> LoadResult {
        let admitted = spans.iter().map(|&(begin, end)| Span { begin, end }).collect();
        LoadResult { admitted, ..LoadResult::default() }
    }

    #[test]
    fn one_request_too_many_in_any_interval_is_found() {
        // A burst of two, and one more request every 100 ms.
        let fits = taken(&[(0, 10), (5, 20), (90_000, 100_000), (190_000, 210_000)]);
        assert_eq!(fits.ensure_within(10, 2).unwrap(), 0);
        let over = taken(&[(0, 10), (5, 20), (90_000, 99_000), (190_000, 210_000)]);
        assert!(over.ensure_within(10, 2).is_err());
    }

    #[test]
    fn requests_count_for_the_minute_that_they_surely_fell_into() {
        const S: u64 = 1_000_000;
        let mut taken = taken(&[(S, 2 * S), (3 * S, 4 * S), (9 * S, 11 * S), (12 * S, 13 * S)]);
        let now = Instant::now();
        taken.began = Some((now, UNIX_EPOCH + Duration::from_secs(50 + 60 * 1_000)));
        assert_eq!(taken.most_in(Duration::from_secs(60)), 2);
        assert_eq!(taken.most_in(Duration::from_secs(3_600)), 4);
        let inside = taken.between(now + Duration::from_secs(3), now + Duration::from_secs(10));
        assert_eq!(inside.admitted.len(), 1);
    }
}
