//! Half failures during writes on every shard: a link that works in one direction, a stalled disk, a slow disk. The
//! owners give way, every tenant is served through the nodes that take traffic, and the leaders then stay.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::Call;
use futures::future::try_join_all;
use launch::{Probe, until};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tests::raw::Request;

use super::{Run, begin_writes, check_writes};
use crate::disks::SlowDisks;
use crate::history::RoundStats;
use crate::live::{Live, READY_WITHIN};
use crate::pager::{Page, Pager};
use crate::proxies::LinkFault;
use crate::workloads::Writers;

const NODES: usize = 3;
/// The six one-way cuts, and a node that takes no connections.
pub(crate) const CUTS: usize = 7;
/// A stalled disk and a slow one.
pub(crate) const DISKS: usize = 2;
const SERVED_WITHIN: Duration = Duration::from_secs(10);
/// Least time for which the leaders are watched afterwards: longer than the pause between two transfers.
const WATCHED_FOR: Duration = Duration::from_secs(7);
const STALLED: Duration = Duration::from_hours(1);
const SLOW: Duration = Duration::from_millis(300);

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// The connections that one node opens to another fail.
    Cut {
        from: usize,
        to: usize,
        how: LinkFault,
    },
    /// The connections that any node opens to this one fail.
    Deaf(usize),
    Stalled(usize),
    Slow(usize),
}

/// A cluster, and the means to harm and to watch it.
struct Stage<'a> {
    live: &'a Live,
    disks: Option<&'a SlowDisks>,
    pager: &'a Pager,
    /// A tenant on each shard, apart from those whose writes are counted.
    visitors: Writers,
}

pub(crate) async fn run_cuts(run: &Run, count: usize) -> Result<()> {
    let mut dice = StdRng::seed_from_u64(run.seed);
    let mut faults = vec![Fault::Deaf(dice.random_range(0..NODES))];
    for from in 0..NODES {
        for to in (0..NODES).filter(|&to| to != from) {
            let how = if dice.random() { LinkFault::Silent } else { LinkFault::Broken };
            faults.push(Fault::Cut { from, to, how });
        }
    }
    faults.shuffle(&mut dice);
    faults.truncate(count);
    play(run, Live::start_wired(NODES).await?, None, &faults).await
}

pub(crate) async fn run_disks(run: &Run, count: usize) -> Result<()> {
    let mut dice = StdRng::seed_from_u64(run.seed);
    let mut faults = [Fault::Stalled, Fault::Slow].map(|fault| fault(dice.random_range(0..NODES)));
    faults.shuffle(&mut dice);
    let (live, disks) = Live::start_prepared(NODES, &[], SlowDisks::install).await?;
    play(run, live, Some(&disks), &faults[..count]).await
}

async fn play(run: &Run, live: Live, disks: Option<&SlowDisks>, faults: &[Fault]) -> Result<()> {
    let pager = Pager::start(&live, run.report)?;
    let done = async {
        let mut dice = StdRng::seed_from_u64(run.seed);
        let mut writers = Writers::create(&live.cluster, &mut dice).await?;
        let visitors = Writers::create(&live.cluster, &mut dice).await?;
        let stage = Stage { live: &live, disks, pager: &pager, visitors };
        for &fault in faults {
            let line;
            (writers, line) = stage.round(writers, fault).await.context(format!("{fault:?}"))?;
            run.report.summary(&format!("give way: {fault:?}: {line}"));
        }
        Ok(())
    };
    let done = Box::pin(done).await;
    pager.stop().await?;
    live.end(done, run.keep, run.report).await
}

impl Fault {
    /// The nodes that must give way.
    fn victims(self) -> Vec<usize> {
        match self {
            Self::Cut { from, to, .. } => vec![from, to],
            Self::Deaf(node) | Self::Stalled(node) | Self::Slow(node) => vec![node],
        }
    }

    /// The nodes that must take traffic: both ends of a cut still reach the new owner.
    fn serving(self) -> Vec<usize> {
        let serves = |node: &usize| matches!(self, Self::Cut { .. }) || self.victims() != [*node];
        (0..NODES).filter(serves).collect()
    }

    fn page(self, live: &Live) -> Page {
        let name = |node: usize| live.cluster.name(node);
        let unreachable = |from, to| {
            let from = name(from);
            let to = name(to);
            (
                format!("FAIL  network: {from}: it cannot reach these running nodes: {to}"),
                "SkepNodeUnreachable",
            )
        };
        let (line, alert) = match self {
            Self::Cut { from, to, .. } => unreachable(from, to),
            Self::Deaf(node) => unreachable((node + 1) % NODES, node),
            Self::Stalled(node) => {
                (format!("FAIL  disks: {}: a write to its disk", name(node)), "SkepDiskStalled")
            }
            Self::Slow(node) => {
                (format!("WARN  disks: {}: its disk syncs in", name(node)), "SkepDiskSlow")
            }
        };
        Page { line, alert }
    }
}

impl Stage<'_> {
    async fn round(&self, writers: Writers, fault: Fault) -> Result<(Writers, String)> {
        let page = fault.page(self.live);
        self.pager.wait_quiet(page.alert).await?;
        let stats = Arc::new(RoundStats::default());
        let working = begin_writes(writers, &stats).await?;
        self.set(fault, true)?;
        let observed = self.observe(fault, &page).await;
        self.set(fault, false)?;
        let observed = observed?;
        self.live.cluster.wait_formed(READY_WITHIN).await?;
        // The shards return.
        self.live.cluster.wait_settled(READY_WITHIN).await?;
        let (writers, checked) = check_writes(self.live, working, &stats).await?;
        Ok((writers, format!("{observed}; {checked}")))
    }

    fn set(&self, fault: Fault, is_on: bool) -> Result<()> {
        let delay = |node, by: Duration| {
            self.disks.context("no disks")?.delay(node, if is_on { by } else { Duration::ZERO })
        };
        let cut = |from: Option<usize>, to, how| {
            self.live.proxies().map(|proxies| proxies.cut_one_way(from, to, is_on.then_some(how)))
        };
        match fault {
            Fault::Cut { from, to, how } => cut(Some(from), to, how),
            Fault::Deaf(node) => cut(None, node, LinkFault::Silent),
            Fault::Stalled(node) => delay(node, STALLED),
            Fault::Slow(node) => delay(node, SLOW),
        }
    }

    async fn observe(&self, fault: Fault, page: &Page) -> Result<String> {
        let began = Instant::now();
        let victims = fault.victims();
        let witness = (0..NODES).find(|node| !victims.contains(node)).context("no witness")?;
        let names: Vec<String> = victims.iter().map(|&node| self.live.cluster.name(node)).collect();
        let admin = self.live.cluster.admin_of(witness)?;
        until("other leaders", SERVED_WITHIN, async || {
            let shards = admin.cluster().await?.body.shards.into_iter();
            let waiting =
                shards.filter(|it| it.leader.as_ref().is_none_or(|by| names.contains(by)));
            let waiting: Vec<String> = waiting.map(|shard| shard.id).collect();
            Ok(if waiting.is_empty() { Probe::Done(()) } else { Probe::NotYet(waiting.join(" ")) })
        })
        .await?;
        let moved = began.elapsed();
        tokio::time::sleep(SERVED_WITHIN.saturating_sub(moved)).await;

        let epochs = async || {
            let shards = admin.cluster().await?.body.shards.into_iter();
            anyhow::Ok(shards.map(|shard| (shard.leader, shard.epoch)).collect::<Vec<_>>())
        };
        let before = epochs().await?;
        let serving = self.taking_traffic().await?;
        ensure!(serving == fault.serving(), "the nodes {serving:?} take traffic");
        self.visit(&serving).await?;
        let paged = self.pager.expect(self.live, witness, page, began).await?;
        tokio::time::sleep((SERVED_WITHIN + WATCHED_FOR).saturating_sub(began.elapsed())).await;
        let after = epochs().await?;
        ensure!(before == after, "the leaders moved from {before:?} to {after:?}");
        Ok(format!(
            "leaders moved in {moved:.1?}, {} nodes serve, paged within {paged:.0?}",
            serving.len()
        ))
    }

    async fn taking_traffic(&self) -> Result<Vec<usize>> {
        let mut taking = Vec::new();
        for node in 0..NODES {
            let probe = Request::get("/trafficz").send(&self.live.cluster.url(node)).await?;
            taking.extend((probe.status == 200).then_some(node));
        }
        Ok(taking)
    }

    /// Stores and finds documents on every shard through each of the nodes, without a second attempt.
    async fn visit(&self, nodes: &[usize]) -> Result<()> {
        for &node in nodes {
            try_join_all(self.visitors.writers.iter().map(async |visitor| {
                let word = client::new_idempotency_key();
                let texts = [format!("first {word}"), tests::inline::too_long(&word)];
                let documents = texts.map(|text| json!({"text": text}));
                let batch =
                    Call::post("/v1/documents/batch").json(&json!({"documents": documents}))?;
                let place = |call| format!("{call} on shard {} at node {node}", visitor.shard());
                visitor.client_at(node).json::<Value>(batch).await.context(place("a batch"))?;
                let search = Call::post("/v1/search").json(&json!({"query": word}))?;
                visitor.client_at(node).json::<Value>(search).await.context(place("a search"))
            }))
            .await?;
        }
        Ok(())
    }
}
