//! Kill -9 of a random node during writes on all shards. The other nodes continue, and no acknowledged write is lost
//! after the restart.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Run, written};
use crate::checks;
use crate::history::{Counts, RoundStats};
use crate::live::{Live, READY_WITHIN};
use crate::report::Times;
use crate::workloads::Writers;

const NODES: usize = 3;
/// Number of rounds between two comparisons of all digests. They are also compared at the end.
const DIGESTS_EVERY: u32 = 10;
/// Documented time limit until every shard accepts writes again after a node died.
const RESUMED_WITHIN: Duration = Duration::from_secs(6);
/// Longer than the documented limit, so that a slow host still yields a measured time.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Number of writes before the kill, and from there to the restart of the node.
const BEFORE: std::ops::Range<u64> = 60..160;
const AFTER: u64 = 60;

/// Counts and recovery times over the whole scenario, for its final report.
#[derive(Default)]
struct RunSummary {
    rounds: u32,
    first: Times,
    every: Times,
    ready: Times,
    counts: Counts,
}

pub(crate) async fn run(run: &Run, rounds: u32) -> Result<()> {
    let began = Instant::now();
    let mut live = Live::start(NODES, &[]).await?;
    let mut summary = RunSummary::default();
    let done = Box::pin(play(run, &mut live, rounds, &mut summary)).await;
    let RunSummary { rounds: held, first, every, ready, counts } = &summary;
    run.report.summary(&format!(
        "crash-one: {held} of {rounds} rounds held in {} s, {}; lost {}; first write on a shard of the victim \
         after {}; on the last of its shards after {}; ready {}",
        began.elapsed().as_secs(),
        counts.summary(),
        if done.is_ok() { "0" } else { "?" },
        first.summary(),
        every.summary(),
        ready.summary(),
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
        let compared = number % DIGESTS_EVERY == 0 || number == rounds;
        if compared {
            live.ensure_equal().await.with_context(|| format!("after round {number}"))?;
        }
        let equal = if compared { ", 17 groups equal" } else { "" };
        summary.rounds = number;
        run.report.line(&format!("round {number:>3}: {line}{equal}"));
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

    let victim = dice.random_range(0..live.cluster.len());
    let led = led_by(live, victim).await?;
    stats.fault();
    live.cluster.kill(victim).await?;
    let acked = stats.counts().acked;
    written("writes after the kill", TIMEOUT, &working, || {
        let resumed = stats.resumed();
        shards.iter().all(|shard| resumed.contains_key(shard))
            && stats.counts().acked >= acked + AFTER
    })
    .await?;

    let began = Instant::now();
    live.cluster.start(victim)?;
    live.cluster.wait_ready(victim, READY_WITHIN).await?;
    let ready = began.elapsed();
    let mut writers = working.rest().await?;
    let found = checks::ledgers(&mut writers).await?;
    live.ensure_alive()?;

    summary.counts.add(stats.counts());
    summary.ready.push(ready);
    let resumed = stats.resumed();
    let of_victim = led.iter().filter_map(|shard| resumed.get(shard).copied());
    let times = of_victim.clone().min().zip(of_victim.max());
    let mut outage = "led nothing".to_owned();
    if let Some((first, every)) = times {
        summary.first.push(first);
        summary.every.push(every);
        outage = format!(
            "led {:>2}, writes after {:>4} ms, on all after {:>4} ms",
            led.len(),
            first.as_millis(),
            every.as_millis()
        );
    }
    ensure!(
        times.is_none_or(|(_, every)| every <= RESUMED_WITHIN),
        "writes were not answered within {RESUMED_WITHIN:?}: {outage}, {resumed:?}"
    );
    let line = format!(
        "kill node {victim} ({outage}), ready {:>4} ms, {}, 0 lost of {} keys, {} revoked, {} jobs, {} documents",
        ready.as_millis(),
        stats.counts().summary(),
        found.keys,
        found.revoked,
        found.jobs,
        found.documents,
    );
    Ok((writers, line))
}

/// The shards that node `victim` leads, according to another node.
async fn led_by(live: &Live, victim: usize) -> Result<BTreeSet<u32>> {
    let other = live.cluster.admin_of((victim + 1) % live.cluster.len())?;
    let name = live.cluster.name(victim);
    let view = other.cluster().await?.body;
    let led = view.shards.iter().filter(|shard| shard.leader.as_deref() == Some(&name));
    // The meta group gets none of these writes.
    Ok(led.filter_map(|shard| shard.id.parse().ok()).filter(|shard| *shard != 0).collect())
}
