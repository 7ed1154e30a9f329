//! Partitions a node from the others during writes on every shard through every node. The other nodes continue, and
//! acknowledged writes of both sides are there after the partition.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Run, written};
use crate::checks;
use crate::history::{Counts, RoundStats};
use crate::live::{Live, READY_WITHIN};
use crate::proxies::LinkFault;
use crate::report::Times;
use crate::workloads::Writers;

const NODES: usize = 3;
/// Time limit until every shard accepts writes after the partition began. A writer at the partitioned node gives up an
/// attempt after five seconds, and its next one may begin there too.
const RESUMED_WITHIN: Duration = Duration::from_secs(13);
/// Longer than the documented limit, so that a slow host still yields a measured time.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Number of writes before the partition, and from there to its end.
const BEFORE: u64 = 60;
const AFTER: u64 = 200;

/// Counts and recovery times over the whole scenario, for its final report.
#[derive(Default)]
struct RunSummary {
    rounds: u32,
    every: Times,
    counts: Counts,
}

pub(crate) async fn run(run: &Run, rounds: u32) -> Result<()> {
    let began = Instant::now();
    let mut live = Live::start_wired(NODES).await?;
    let mut summary = RunSummary::default();
    let done = Box::pin(play(run, &mut live, rounds, &mut summary)).await;
    let RunSummary { rounds: held, every, counts } = &summary;
    run.report.summary(&format!(
        "partition: {held} of {rounds} rounds held in {} s, {}; lost {}; writes on all shards after {}",
        began.elapsed().as_secs(),
        counts.summary(),
        if done.is_ok() { "0" } else { "?" },
        every.summary(),
    ));
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &mut Live, rounds: u32, summary: &mut RunSummary) -> Result<()> {
    let mut dice = StdRng::seed_from_u64(run.seed);
    let mut writers = Writers::create(&live.cluster, &mut dice).await?;
    for number in 1..=rounds {
        let victim = dice.random_range(0..live.cluster.len());
        let cut = [LinkFault::Silent, LinkFault::Broken][number as usize % 2];
        let line;
        (writers, line) = round(live, writers, victim, cut, summary)
            .await
            .with_context(|| format!("round {number} of {rounds}, {cut:?} cut of node {victim}"))?;
        summary.rounds = number;
        run.report.line(&format!("round {number:>3}: {cut:?} cut of node {victim}, {line}"));
    }
    Ok(())
}

async fn round(
    live: &mut Live,
    writers: Writers,
    victim: usize,
    cut: LinkFault,
    summary: &mut RunSummary,
) -> Result<(Writers, String)> {
    let shards = writers.shards();
    let stats = Arc::new(RoundStats::default());
    let working = writers.begin(&stats);
    written("a round's first writes", TIMEOUT, &working, || {
        stats.acks_min(&shards) >= 1 && stats.counts().acked >= BEFORE
    })
    .await?;

    stats.fault();
    live.proxies()?.cut(victim, cut);
    let acked = stats.counts().acked;
    let resumed = written("writes after the cut", TIMEOUT, &working, || {
        let resumed = stats.resumed();
        shards.iter().all(|shard| resumed.contains_key(shard))
            && stats.counts().acked >= acked + AFTER
    })
    .await;
    live.proxies()?.heal(victim)?;
    resumed?;
    live.cluster.wait_formed(READY_WITHIN).await?;

    let mut writers = working.rest().await?;
    let found = checks::ledgers(&mut writers).await?;
    live.ensure_alive()?;
    live.ensure_equal().await?;
    let every = stats.resumed().values().copied().max().context("no shard was written to")?;
    ensure!(every <= RESUMED_WITHIN, "a shard took no writes for {every:?}");
    summary.counts.add(stats.counts());
    summary.every.push(every);
    let line = format!(
        "writes on all shards after {:>4} ms, {}, 0 lost of {} keys, {} revoked, {} jobs, 17 groups equal",
        every.as_millis(),
        stats.counts().summary(),
        found.keys,
        found.revoked,
        found.jobs,
    );
    Ok((writers, line))
}
