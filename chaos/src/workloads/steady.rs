//! Clients that send requests at a steady rate, retry each at most once and record how long they waited. At the end,
//! the acknowledged requests are compared with the state of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::jobs::NewJob;
use client::keys::NewKey;
use client::limits::Check;
use client::scan::Document;
use client::{Client, ClientError, Credential, Meta, Retry};
use futures::future::try_join_all;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

use crate::checks;
use crate::history::ExpectedUsage;
use crate::live::Live;
use crate::scenarios::TestTenant;

/// Requests per second of all clients together.
pub(crate) const RATE: u32 = 200;
/// Number of clients. Each has its own tenant, enough to reach every shard.
const CLIENTS: u32 = 40;
/// Retry once, at the next node.
const ONCE_MORE: Retry = Retry {
    tries_max: 2,
    deadline: Duration::from_secs(10),
    pause: Duration::from_millis(50),
    pause_max: Duration::from_millis(50),
};
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Each client repeats its sequence of request kinds after this many requests.
const KINDS: u64 = 10;

/// Running clients.
pub(crate) struct SteadyLoad {
    urls: watch::Sender<Vec<String>>,
    stop: watch::Sender<bool>,
    stats: Arc<LoadStats>,
    clients: Vec<JoinHandle<Result<Done>>>,
}

/// Results since the last snapshot.
#[derive(Debug, Clone, Default)]
pub(crate) struct Seen {
    pub(crate) answered: u64,
    /// Requests that failed after their retry.
    pub(crate) failed: Vec<String>,
    /// The longest wait for a response.
    pub(crate) longest: Duration,
    /// Request with the longest wait, and the node that it was first sent to.
    pub(crate) longest_of: String,
}

#[derive(Default)]
struct LoadStats(Mutex<Seen>);

/// The result of a client that has stopped.
struct Done {
    tenant: TestTenant,
    tally: ExpectedUsage,
    keys: BTreeMap<u64, String>,
    jobs: BTreeSet<String>,
}

impl SteadyLoad {
    /// Creates the tenants and starts all clients.
    pub(crate) async fn begin(live: &Live) -> Result<SteadyLoad> {
        let (urls, nodes) = watch::channel(live.cluster.urls());
        let (stop, stopped) = watch::channel(false);
        let stats = Arc::new(LoadStats::default());
        let mut clients = Vec::new();
        for number in 0..CLIENTS {
            let tenant = TestTenant::create(live, &format!("steady {number}"), &[]).await?;
            let client = Asker {
                done: Done {
                    tenant,
                    tally: ExpectedUsage::default(),
                    keys: BTreeMap::new(),
                    jobs: BTreeSet::new(),
                },
                nodes: nodes.clone(),
                number: u64::from(number),
                made: 0,
            };
            let (stopped, stats) = (stopped.clone(), Arc::clone(&stats));
            clients.push(tokio::spawn(client.work(stopped, stats)));
        }
        Ok(SteadyLoad { urls, stop, stats, clients })
    }

    /// Replaces the list of nodes that the clients use.
    pub(crate) fn ask(&self, urls: Vec<String>) {
        self.urls.send_replace(urls);
    }

    /// Returns the results since the last snapshot.
    pub(crate) fn snapshot(&self) -> Seen {
        std::mem::take(&mut *self.stats.seen())
    }

    /// Stops all clients and compares the responses with the state of the cluster. Returns a summary of the checks.
    pub(crate) async fn end(self, live: &Live) -> Result<String> {
        self.stop.send_replace(true);
        let mut calls = 0;
        let (mut keys, mut jobs) = (0, 0);
        for done in try_join_all(self.clients).await? {
            let done = done?;
            keys += done.keys.len();
            jobs += done.jobs.len();
            calls += done.tally.acked.calls;
            let tenant = done.tenant.id.clone();
            done.ensure_there(live).await.with_context(|| format!("tenant {tenant}"))?;
        }
        Ok(format!("{keys} keys, {jobs} jobs and {calls} billed calls, lost 0"))
    }
}

impl LoadStats {
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One client of the load.
struct Asker {
    done: Done,
    nodes: watch::Receiver<Vec<String>>,
    number: u64,
    made: u64,
}

impl Asker {
    async fn work(mut self, stopped: watch::Receiver<bool>, stats: Arc<LoadStats>) -> Result<Done> {
        let period = Duration::from_secs(1) * CLIENTS / RATE;
        let mut ticks = tokio::time::interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        while !*stopped.borrow() {
            ticks.tick().await;
            let urls = self.urls();
            let first = urls.first().cloned().unwrap_or_default();
            let client = self.client(urls)?;
            self.made += 1;
            let began = Instant::now();
            let asked = self.ask(&client).await;
            let took = began.elapsed();
            let mut seen = stats.seen();
            if took > seen.longest {
                seen.longest = took;
                seen.longest_of = format!("{} at {first}", self.kind());
            }
            match asked {
                Ok(()) => seen.answered += 1,
                Err(error) => seen.failed.push(format!("after {took:.1?}: {error}")),
            }
        }
        Ok(self.done)
    }

    /// The URLs of the nodes, with another one first for each request.
    fn urls(&self) -> Vec<String> {
        let mut urls = self.nodes.borrow().clone();
        let turns = (self.number + self.made) as usize % urls.len();
        urls.rotate_left(turns);
        urls
    }

    fn kind(&self) -> &'static str {
        match (self.number + self.made) % KINDS {
            0 | 1 => "a key made",
            2..=4 => "a scan",
            5 => "a job submitted",
            6 | 7 => "usage read",
            _ => "a limit checked",
        }
    }

    fn client(&self, urls: Vec<String>) -> Result<Client, ClientError> {
        let client = Client::new(urls, Credential::key(&self.done.tenant.key))?;
        Ok(client.with_retry(ONCE_MORE).with_timeout(ATTEMPT_TIMEOUT))
    }

    async fn ask(&mut self, client: &Client) -> Result<(), ClientError> {
        let once = client::new_idempotency_key();
        match (self.number + self.made) % KINDS {
            0 | 1 => {
                let name = format!("key {}", self.made);
                let key = NewKey { name: name.clone(), ..NewKey::default() };
                let made = client.create_key(&key, &once).await?.body;
                self.done.keys.insert(made.key_id, name);
                Ok(())
            }
            2..=4 => {
                let text = format!("Note {} of {}: nothing new.", self.made, self.done.tenant.id);
                let scanned = client.scan(&[Document::new("d", &text)], Some(&once)).await;
                self.note(scanned.map(|scanned| scanned.meta))
            }
            5 => {
                let documents = (0..2).map(|i| {
                    let text = format!("Part {i} of {} for {}.", self.made, self.done.tenant.id);
                    Document::new(format!("d{i}"), text)
                });
                let job = NewJob::scan(documents.collect());
                let submitted = client.submit_job(&job, &once).await;
                if let Ok(job) = &submitted {
                    self.done.jobs.insert(job.body.id.clone());
                }
                self.note_of(2, submitted.map(|job| job.meta))
            }
            6 | 7 => client.usage().await.map(drop),
            _ => {
                let check = Check { units: 1, policy: None };
                client.check_limits(check, Some(&once)).await.map(drop)
            }
        }
    }

    fn note(&mut self, asked: Result<Meta, ClientError>) -> Result<(), ClientError> {
        self.note_of(1, asked)
    }

    fn note_of(
        &mut self,
        documents: u64,
        asked: Result<Meta, ClientError>,
    ) -> Result<(), ClientError> {
        match asked {
            Ok(meta) => {
                self.done.tally.ack(documents, &meta);
                Ok(())
            }
            Err(failure) => {
                self.done.tally.fail(documents, &failure);
                Err(failure)
            }
        }
    }
}

impl Done {
    /// Checks that everything acknowledged is there, complete and billed once.
    async fn ensure_there(self, live: &Live) -> Result<()> {
        let alive: Vec<String> = (0..live.cluster.len())
            .filter(|i| live.cluster.is_alive(*i))
            .map(|i| live.cluster.url(i))
            .collect();
        let client = Client::new(alive, Credential::key(&self.tenant.key))?;
        let jobs = checks::whole_jobs(&client).await?;
        let lost: Vec<_> = self.jobs.difference(&jobs).collect();
        ensure!(lost.is_empty(), "jobs are lost: {lost:?}");
        for job in &jobs {
            let results = client.job_results(job).await?;
            ensure!(results.body.len() == 2, "{} results of job {job}", results.body.len());
        }
        let rows = checks::pages(&client, "/v1/keys").await?;
        let found: BTreeMap<u64, &str> = rows
            .iter()
            .filter_map(|row| Some((row["key_id"].as_u64()?, row["name"].as_str()?)))
            .collect();
        let gone = self.keys.iter().find(|(id, name)| found.get(id) != Some(&name.as_str()));
        ensure!(gone.is_none(), "key {gone:?} is lost");
        checks::usage(&client, &self.tally).await.map(drop)
    }
}

impl Seen {
    /// A line such as `1200 answered, 0 failed, longest wait 210 ms (a scan at http://127.0.0.1:7700)`.
    pub(crate) fn summary(&self) -> String {
        let longest = self.longest.as_millis();
        let (answered, failed) = (self.answered, self.failed.len());
        format!(
            "{answered} answered, {failed} failed, longest wait {longest} ms ({})",
            self.longest_of
        )
    }

    /// Fails with the first failed request, if there is one.
    pub(crate) fn ensure_none_failed(&self) -> Result<()> {
        let first = self.failed.first().map_or("", String::as_str);
        ensure!(self.failed.is_empty(), "{} requests failed: {first}", self.failed.len());
        Ok(())
    }
}
