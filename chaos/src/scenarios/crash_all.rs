//! Kill -9 of all nodes at once during writes on all shards. After the restart, no acknowledged write is lost.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Run, written};
use crate::checks;
use crate::history::{Counts, RoundStats};
use crate::live::Live;
use crate::report::Times;
use crate::workloads::Writers;

const NODES: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(30);
const BEFORE: std::ops::Range<u64> = 60..300;

/// Counts and recovery times over the whole scenario, for its final report.
#[derive(Default)]
struct RunSummary {
    rounds: u32,
    ready: Times,
    resumed: Times,
    counts: Counts,
}

pub(crate) async fn run(run: &Run, rounds: u32) -> Result<()> {
    let began = Instant::now();
    let mut live = Live::start(NODES, &[]).await?;
    let mut summary = RunSummary::default();
    let done = Box::pin(play(run, &mut live, rounds, &mut summary)).await;
    let RunSummary { rounds: held, ready, resumed, counts } = &summary;
    run.report.summary(&format!(
        "crash-all: {held} of {rounds} rounds held in {} s, {}; lost {}; all nodes ready after {}; writes on all \
         shards after {}",
        began.elapsed().as_secs(),
        counts.summary(),
        if done.is_ok() { "0" } else { "?" },
        ready.summary(),
        resumed.summary(),
    ));
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &mut Live, rounds: u32, summary: &mut RunSummary) -> Result<()> {
    let mut dice = StdRng::seed_from_u64(run.seed);
    let mut writers = Writers::create(&live.cluster, &mut dice).await?;
    for number in 1..=rounds {
        let line;
        (writers, line) = round(live, writers, &mut dice, summary)
            .await
            .with_context(|| format!("round {number} of {rounds}"))?;
        summary.rounds = number;
        run.report.line(&format!("round {number:>3}: {line}"));
    }
    Ok(())
}

async fn round(
    live: &mut Live,
    writers: Writers,
    dice: &mut StdRng,
    summary: &mut RunSummary,
) -> Result<(Writers, String)> {
    let shards = writers.shards();
    let stats = Arc::new(RoundStats::default());
    let working = writers.begin(&stats);
    let before = dice.random_range(BEFORE);
    written("a round's first writes", TIMEOUT, &working, || {
        stats.acks_min(&shards) >= 1 && stats.counts().acked >= before
    })
    .await?;

    live.cluster.kill_all().await?;
    // The fault counts from here, when all processes are dead: a response that was in flight at the kill does not show
    // that writes have resumed.
    stats.fault();
    let began = Instant::now();
    live.restart_all().await?;
    let ready = began.elapsed();
    written("writes after the restart", TIMEOUT, &working, || {
        stats.resumed().len() == shards.len()
    })
    .await?;
    let mut writers = working.rest().await?;
    let found = checks::ledgers(&mut writers).await?;
    live.ensure_equal().await?;
    live.ensure_alive()?;

    let resumed = stats.resumed().into_values().max().unwrap_or_default();
    summary.counts.add(stats.counts());
    summary.ready.push(ready);
    summary.resumed.push(resumed);
    let line = format!(
        "kill all, ready {:>4} ms, writes on all shards after {:>4} ms, {}, 0 lost of {} keys, {} \
         revoked, {} jobs, {} documents, 17 groups equal",
        ready.as_millis(),
        resumed.as_millis(),
        stats.counts().summary(),
        found.keys,
        found.revoked,
        found.jobs,
        found.documents,
    );
    Ok((writers, line))
}
