//! Cuts an event stream again and again and resumes it at another node, while jobs run and nodes die. The reader gets
//! every event once and in order.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use client::jobs::NewJob;
use launch::corpus::{documents, samples};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tests::events::{Event, Events};

use super::{Run, TestTenant};
use crate::live::{Live, READY_WITHIN};
use crate::report::Times;

const NODES: usize = 3;
/// With one slot on each of three nodes, a job takes a few seconds on any host.
const SETTINGS: [&str; 2] = ["inference.slots=1", "inference.delay_ms=20"];
const DOCUMENTS: usize = 480;
/// Largest number of events that are read before a cut.
const READ_MAX: usize = 3;
/// Number of cuts between two kills.
const KILL_EVERY: u32 = 10;
/// After a kill, streams may be refused until the shard has an owner again, at most for this time.
const RESUMED_WITHIN: Duration = Duration::from_secs(10);
/// Pause before a node that refused the stream is asked again.
const PAUSE: Duration = Duration::from_millis(20);

/// Counts and recovery times over the whole scenario, for its final report.
#[derive(Default)]
struct RunSummary {
    cuts: u32,
    kills: u32,
    jobs: u32,
    events: usize,
    resumed: Times,
}

pub(crate) async fn run(run: &Run, cuts: u32) -> Result<()> {
    let began = Instant::now();
    let mut live = Live::start(NODES, &SETTINGS.map(str::to_owned)).await?;
    let mut summary = RunSummary::default();
    let done = Box::pin(play(run, &mut live, cuts, &mut summary)).await;
    let RunSummary { cuts: held, kills, jobs, events, resumed } = &summary;
    run.report.summary(&format!(
        "events: {held} cuts and {kills} kills of the serving node in {} s, {events} events of {jobs} jobs, \
         missing, double and out of order {}; resumed after {}",
        began.elapsed().as_secs(),
        if done.is_ok() { "0" } else { "?" },
        resumed.summary(),
    ));
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &mut Live, cuts: u32, summary: &mut RunSummary) -> Result<()> {
    let mut dice = StdRng::seed_from_u64(run.seed);
    let tenant = TestTenant::create(live, "events", &[]).await?;
    while summary.cuts < cuts {
        follow(live, &tenant, &mut dice, summary).await?;
        summary.jobs += 1;
    }
    live.ensure_equal().await
}

/// Follows one job to its end, with a cut after every few events.
async fn follow(
    live: &mut Live,
    tenant: &TestTenant,
    dice: &mut StdRng,
    summary: &mut RunSummary,
) -> Result<()> {
    let samples = samples(dice.random_range(0..1_000_000), DOCUMENTS, 0);
    let client = tenant.client(live)?;
    let job = NewJob::scan(documents(&samples));
    let job = client.submit_job(&job, &client::new_idempotency_key()).await?.body.id;
    let mut seen: Vec<Event> = Vec::new();
    let mut at = dice.random_range(0..NODES);
    while seen.last().is_none_or(|event| event.name != "done") {
        let cut = Instant::now();
        // Always resumes at another node.
        at = (at + dice.random_range(1..NODES)) % NODES;
        let mut events = open(live, tenant, &job, seen.last(), &mut at, cut).await?;
        summary.resumed.push(cut.elapsed());
        for _ in 0..dice.random_range(1..=READ_MAX) {
            let Some(event) = events.next().await? else { break };
            seen.push(event);
        }
        summary.cuts += 1;
        if summary.cuts.is_multiple_of(KILL_EVERY) {
            live.cluster.kill(at).await?;
            while let Some(event) = events.next().await? {
                seen.push(event);
            }
            live.cluster.start(at)?;
            live.cluster.wait_ready(at, READY_WITHIN).await?;
            summary.kills += 1;
        }
    }
    ensure_whole(&seen)?;
    for node in 0..NODES {
        let all = Events::open(&live.cluster.url(node), &tenant.key, &job, None).await?;
        ensure!(all.rest().await? == seen, "node {node} tells other events of {job}");
    }
    summary.events += seen.len();
    Ok(())
}

/// Opens the stream at the next node that accepts it.
async fn open(
    live: &Live,
    tenant: &TestTenant,
    job: &str,
    last: Option<&Event>,
    at: &mut usize,
    cut: Instant,
) -> Result<Events> {
    loop {
        let url = live.cluster.url(*at);
        match Events::open(&url, &tenant.key, job, last.map(|event| event.id)).await {
            Ok(events) => return Ok(events),
            Err(error) if cut.elapsed() < RESUMED_WITHIN => {
                drop(error);
                *at = (*at + 1) % NODES;
                tokio::time::sleep(PAUSE).await;
            }
            Err(error) => return Err(error).context("no node goes on with the stream"),
        }
    }
}

fn ensure_whole(seen: &[Event]) -> Result<()> {
    let mut done = 0;
    for (index, event) in seen.iter().enumerate() {
        let wanted = index as u64 + 1;
        let right = event.id == wanted && event.data["seq"] == wanted;
        ensure!(right, "event {} where {wanted} should be", event.id);
        let now = event.data["counts"]["done"].as_u64().context("an event without counts")?;
        ensure!(now >= done, "{now} done after {done}");
        done = now;
    }
    ensure!(done == DOCUMENTS as u64, "{done} documents are done at the end");
    Ok(())
}
