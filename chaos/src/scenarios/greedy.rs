//! One tenant sends every route its largest valid input, 32 at a time: within its plan, over its quota, and suspended.
//! No node ends or needs more than 2 GiB of memory or disk. A second tenant gets no error, and its p99 stays within
//! three times that of the quiet cluster plus 100 ms. In the last two phases nothing is stored or fetched, but
//! for the certificates of erasures, which no quota refuses.
//!
//! Memory and disks are observed, not limited: the peak of each node's own process, and its files after each route.

mod watch;

use std::collections::BTreeMap;
use std::iter::zip;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::join_all;
use launch::{Probe, until};
use serde_json::{Value, json};
use tests::raw::{Request, Response, send_bytes};
use tests::routes::{self, Ids, Input, Route, SMALL_BYTES, id_of};

use super::{Run, TestTenant, put_plan};
use crate::live::Live;
use watch::{Neighbour, Site};

const NODES: usize = 3;
const AT_ONCE: usize = 32;
const PLAN: &str = "greedy";
const STORED_BYTES_MAX: u64 = 200 << 20;
const MEMORY_BYTES_MAX: u64 = 2 << 30;
const DISK_BYTES_MAX: u64 = 2 << 30;
/// Bytes that a request may add to a disk without storing content: its audit record in the log and a checkpoint.
const AUDIT_BYTES: u64 = 4 << 10;
/// Bytes that a write of the second tenant may add to the blobs of a node.
const NEIGHBOUR_BYTES: u64 = 256;
/// Bytes of its small texts that may still be on their way from the log to the packs when the next route begins.
const LATE_BYTES: u64 = 512;
/// Bytes of an erasure's certificate and its draft.
const CERTIFICATE_BYTES: u64 = 8 << 10;
/// The log and the checkpoints grow in steps.
const STEP_BYTES: u64 = 64 << 20;
/// Time in which the second tenant's p99 on a quiet cluster is measured.
const QUIET: Duration = Duration::from_secs(5);
/// Admitted work has ended when nothing was stored or fetched for this long.
const SETTLED: Duration = Duration::from_secs(3);
const SETTLES_WITHIN: Duration = Duration::from_secs(120);

/// How large requests get.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Size {
    /// Up to 32 KiB
    Quick,
    /// Up to the limit of each route
    Full,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    WithinPlan,
    OverQuota,
    Suspended,
}

/// A running scenario.
struct Game<'a> {
    run: &'a Run,
    live: &'a Live,
    site: &'a Site,
    greedy: TestTenant,
    neighbour: Neighbour,
    /// The promises that were broken so far.
    broken: Vec<String>,
}

pub(crate) async fn run(run: &Run, size: Size) -> Result<()> {
    let began = Instant::now();
    let bytes = match size {
        Size::Quick => 32 << 10,
        Size::Full => 64 << 20,
    };
    let site = Site::start(bytes.min(1 << 20)).await?;
    let live = Live::start(NODES, &[format!("fetch.allow={}", site.address)]).await?;
    let done = play(run, &live, &site, bytes).await;
    let verdict = if done.is_ok() { "held" } else { "did not hold" };
    run.report.summary(&format!("greedy: {verdict} in {} s", began.elapsed().as_secs()));
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &Live, site: &Site, bytes: usize) -> Result<()> {
    let urls = live.cluster.urls();
    let document = Request::get("/openapi.json").send(&urls[0]).await?.ok(200)?;
    let routes = routes::all(&document)?;
    let plan = json!({"max_stored_bytes": STORED_BYTES_MAX});
    let greedy = TestTenant::create_on(live, PLAN, &plan).await?;
    let neighbour = Neighbour { urls, key: TestTenant::create(live, "neighbour", &[]).await?.key };
    let mut game = Game { run, live, site, greedy, neighbour, broken: Vec::new() };

    let ((), mut quiet) = game.neighbour.during(tokio::time::sleep(QUIET)).await;
    let quiet_p99 = watch::p99(&mut quiet.times);
    run.report.summary(&format!("greedy: {} routes; quiet p99 {quiet_p99:.1?}", routes.len()));
    let ids =
        routes::fixtures(&routes, &live.cluster.url(0), &game.greedy.key, &site.address).await?;
    let mut inputs = Vec::new();
    for route in &routes {
        inputs.push(game.largest(route, &ids, bytes).await?);
    }
    for phase in [Phase::WithinPlan, Phase::OverQuota, Phase::Suspended] {
        game.enter(phase).await?;
        game.phase(phase, routes.iter().zip(&inputs), 3 * quiet_p99 + Duration::from_millis(100))
            .await?;
    }
    ensure!(game.broken.is_empty(), "broken promises:\n{}", game.broken.join("\n"));
    Ok(())
}

impl Game<'_> {
    async fn send(&self, request: Request) -> Result<Response> {
        request.send(&self.live.cluster.url(0)).await
    }

    /// Makes the input of a route smaller by a quarter until the route takes it.
    async fn largest(&mut self, route: &Route<'_>, ids: &Ids, mut bytes: usize) -> Result<Input> {
        // Deletions name nothing that exists: the other routes need it. The scenario deletes what those create.
        let nothing = Ids::new();
        let ids = if route.method == "DELETE" { &nothing } else { ids };
        loop {
            let input = route.input(ids, bytes);
            if route.is_endless() {
                return Ok(input);
            }
            let response = self.send(input.request(&self.greedy.key)).await?;
            self.clean_up(route, &response).await;
            if ![400, 413, 415, 422].contains(&response.status) {
                return Ok(input);
            }
            if bytes <= SMALL_BYTES {
                self.broken.push(format!(
                    "{} has no valid sample: {}",
                    route.name(),
                    response.text()
                ));
                return Ok(input);
            }
            bytes = bytes.min(input.bytes()) * 3 / 4;
        }
    }

    /// Deletes what a request has created, so that the next route finds the tenant within its plan.
    async fn clean_up(&self, route: &Route<'_>, response: &Response) {
        let is_new = [201, 202].contains(&response.status) && !route.path.contains('{');
        let created = is_new.then(|| response.json().ok()).flatten();
        let Some(id) = created.as_ref().and_then(id_of) else { return };
        let path = if id.starts_with("job_") { "/v1/jobs" } else { route.path };
        // Not everything can be cancelled or deleted.
        for request in [
            Request::post(&format!("{path}/{id}/cancel")),
            Request::new("DELETE", &format!("{path}/{id}")),
        ] {
            drop(self.send(request.bearer(&self.greedy.key)).await);
        }
    }

    /// Changes the tenant for a phase, and waits for the end of the work that was admitted before.
    async fn enter(&self, phase: Phase) -> Result<()> {
        match phase {
            Phase::WithinPlan => return Ok(()),
            Phase::OverQuota => {
                let spent =
                    json!({"max_stored_bytes": STORED_BYTES_MAX, "per_day": 0, "per_month": 0});
                put_plan(self.live, PLAN, &spent).await?;
            }
            Phase::Suspended => {
                let admin =
                    self.live.cluster.state().admin_key.as_deref().context("no operator key")?;
                let suspend = Request::post(&format!("/v1/tenants/{}/suspend", self.greedy.id));
                self.send(suspend.bearer(admin)).await?.ok(200)?;
                put_plan(self.live, PLAN, &json!({"max_stored_bytes": STORED_BYTES_MAX})).await?;
            }
        }
        let began = Instant::now();
        while began.elapsed() < SETTLES_WITHIN {
            let before = (self.site.requests(), self.new_blob_bytes().await?);
            tokio::time::sleep(SETTLED).await;
            if before == (self.site.requests(), self.new_blob_bytes().await?) {
                return Ok(());
            }
        }
        bail!("{phase:?}: the tenant's work goes on after {SETTLES_WITHIN:?}")
    }

    async fn phase<'a>(
        &mut self,
        phase: Phase,
        routes: impl Iterator<Item = (&'a Route<'a>, &'a Input)>,
        p99_max: Duration,
    ) -> Result<()> {
        let disk_before = self.disk_bytes();
        let mut times = Vec::new();
        let mut slowest = Vec::new();
        let mut requests = 0;
        for (route, input) in routes {
            let name = format!("{phase:?}, {}", route.name());
            let fetched = self.site.requests();
            let stored = self.new_blob_bytes().await?;
            // Made first, because a real client does that on another machine.
            let volley = (0..AT_ONCE).map(|_| input.request(&self.greedy.key).bytes()).collect();
            let (statuses, seen) = self.neighbour.during(self.volley(route, volley)).await;
            self.run.report.line(&format!(
                "{name}, {} bytes: {statuses:?}; {} of {} slow; peak {} MiB",
                input.bytes(),
                seen.times.iter().filter(|&&time| time > p99_max).count(),
                seen.times.len(),
                self.memory_bytes()? >> 20
            ));
            self.live
                .ensure_alive()
                .with_context(|| format!("{name}; before: {:?}", self.broken))?;
            self.check_room(&name)?;
            if let Some(first) = seen.failures.first() {
                let count = seen.failures.len();
                self.broken
                    .push(format!("{name}: {count} requests of the second tenant failed: {first}"));
            }
            let mut erasures = 0;
            if phase != Phase::WithinPlan && route.name() == "POST /v1/erasures" {
                erasures = statuses.get(&202).copied().unwrap_or(0) as u64;
                self.wait_for_erasures().await?;
            }
            let fetched = self.site.requests() - fetched;
            let grown = zip(self.new_blob_bytes().await?, stored).map(|(now, then)| now - then);
            let stored = grown.fold(0.0, f64::max) as u64;
            let of_neighbour = NEIGHBOUR_BYTES * (seen.times.len() as u64 + 1);
            let allowed = of_neighbour + LATE_BYTES + CERTIFICATE_BYTES * erasures;
            if phase != Phase::WithinPlan && (fetched > 0 || stored > allowed) {
                self.broken.push(format!("{name}: {fetched} fetches, {stored} bytes of blobs"));
            }
            requests += (AT_ONCE + seen.times.len()) as u64;
            slowest.extend(seen.times.iter().max().map(|&time| (time, route.name())));
            times.extend(seen.times);
        }
        let p99 = watch::p99(&mut times);
        let grown = self.disk_bytes().saturating_sub(disk_before);
        let figures = format!(
            "p99 {p99:.1?} of {} requests; a disk grew by {} MiB",
            times.len(),
            grown >> 20
        );
        self.run.report.summary(&format!(
            "greedy: {phase:?}: {figures}; peak memory {} MiB",
            self.memory_bytes()? >> 20
        ));
        if p99 > p99_max {
            slowest.sort_unstable_by(|a, b| b.cmp(a));
            slowest.truncate(5);
            self.broken.push(format!(
                "{phase:?}: p99 {p99:.1?} is above {p99_max:.1?}; slowest during {slowest:.1?}"
            ));
        }
        if phase != Phase::WithinPlan && grown > requests * AUDIT_BYTES + STEP_BYTES {
            self.broken
                .push(format!("{phase:?}: a disk grew by {grown} bytes in {requests} requests"));
        }
        Ok(())
    }

    async fn wait_for_erasures(&self) -> Result<()> {
        let ended = until("the end of the erasures", SETTLES_WITHIN, async || {
            let request = Request::get("/v1/erasures?limit=100").bearer(&self.greedy.key);
            let listed = self.send(request).await.and_then(|response| response.json());
            let is_running = |erasure: &Value| erasure["status"] != "completed";
            Ok(match listed {
                Ok(list) if list["data"].as_array().into_iter().flatten().any(is_running) => {
                    Probe::NotYet("one is running".to_owned())
                }
                Ok(_) => Probe::Done(()),
                Err(error) => Probe::NotYet(error.to_string()),
            })
        });
        Ok(ended.await?)
    }

    /// Sends requests at once, and counts the statuses. 0 is no response.
    async fn volley(&self, route: &Route<'_>, requests: Vec<Vec<u8>>) -> BTreeMap<u16, usize> {
        let within = if route.is_endless() { Duration::from_secs(1) } else { Duration::MAX };
        let sent = requests.into_iter().enumerate().map(|(number, request)| {
            let url = self.live.cluster.url(number % NODES);
            tokio::spawn(
                async move { tokio::time::timeout(within, send_bytes(&url, &request)).await },
            )
        });
        let mut statuses = BTreeMap::new();
        for outcome in join_all(sent).await {
            let response = if let Ok(Ok(Ok(response))) = outcome { Some(response) } else { None };
            *statuses
                .entry(response.as_ref().map_or(0, |response| response.status))
                .or_insert(0) += 1;
            if let Some(response) = response {
                self.clean_up(route, &response).await;
            }
        }
        statuses
    }

    /// A node that needs more than it may have would have ended, so the scenario ends too.
    fn check_room(&self, name: &str) -> Result<()> {
        let memory = self.memory_bytes()?;
        let disk = self.disk_bytes();
        ensure!(
            memory <= MEMORY_BYTES_MAX && disk <= DISK_BYTES_MAX,
            "{name}: a node has used {} MiB of memory and {} MiB of disk; before: {:#?}",
            memory >> 20,
            disk >> 20,
            self.broken
        );
        Ok(())
    }

    /// The highest peak of any node.
    fn memory_bytes(&self) -> Result<u64> {
        let mut pids = (0..NODES).filter_map(|node| self.live.cluster.pid(node));
        pids.try_fold(0, |most, pid| Ok(watch::peak_memory_bytes(pid)?.max(most)))
    }

    /// The size of the largest data directory.
    fn disk_bytes(&self) -> u64 {
        (0..NODES).map(|node| watch::disk_bytes(&self.live.cluster.data(node))).max().unwrap_or(0)
    }

    /// The blobs that each node has received. Their files would not tell: an erasure writes them anew.
    async fn new_blob_bytes(&self) -> Result<Vec<f64>> {
        self.live.counters("skep_blob_bytes_received_total").await
    }
}
