//! Cuts the power of one node and of all during writes on every shard. Unlike a kill, that drops what is not synced.

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use launch::Cluster;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Run, begin_writes, check_writes};
use crate::disks::LoopDisk;
use crate::history::RoundStats;
use crate::live::Live;
use crate::pager::{Page, Pager};
use crate::workloads::Writers;

mod steps;

const NODES: usize = 3;

/// Each round cuts one node, then all. In the second round the nodes stay off until their alerts fire.
pub(crate) async fn run(run: &Run, rounds: u32) -> Result<()> {
    let trial = tempfile::tempdir()?;
    if let Err(error) = LoopDisk::create(&trial.path().join("disk")).and_then(|it| it.cut_power()) {
        run.report.summary(&format!("SKIPPED: power-cut: {error:#}"));
        return Ok(());
    }
    Box::pin(steps::run(run)).await?;
    let mount = |cluster: &mut Cluster| {
        (0..NODES).map(|node| LoopDisk::create(&cluster.data(node))).collect::<Result<Vec<_>>>()
    };
    let (mut live, disks) = Live::start_prepared(NODES, &[], mount).await?;
    let pager = Pager::start(&live, run.report)?;
    let done = Box::pin(play(run, &mut live, &disks, &pager, rounds)).await;
    pager.stop().await?;
    drop(disks);
    live.end(done, run.keep, run.report).await
}

async fn play(
    run: &Run,
    live: &mut Live,
    disks: &[LoopDisk],
    pager: &Pager,
    rounds: u32,
) -> Result<()> {
    let mut dice = StdRng::seed_from_u64(run.seed);
    let mut writers = Writers::create(&live.cluster, &mut dice).await?;
    for number in 1..=rounds {
        for victims in [vec![dice.random_range(0..NODES)], Vec::from_iter(0..NODES)] {
            let stats = Arc::new(RoundStats::default());
            let working = begin_writes(writers, &stats).await?;
            let cut = Instant::now();
            victims.iter().try_for_each(|&node| disks[node].cut_power())?;
            for &node in &victims {
                live.cluster.kill(node).await?;
                disks[node].power_on()?;
            }
            if number == 2 {
                expect_page(live, pager, &victims, cut).await?;
            }
            live.restart_all().await?;
            let checked = check_writes(live, working, &stats).await;
            let line;
            (writers, line) = checked.context(format!("round {number}, nodes {victims:?}"))?;
            run.report.summary(&format!("power-cut: round {number}, nodes {victims:?}: {line}"));
        }
    }
    Ok(())
}

async fn expect_page(live: &Live, pager: &Pager, victims: &[usize], cut: Instant) -> Result<()> {
    let &[victim] = victims else { return pager.expect_alert("SkepAbsent", cut).await.map(drop) };
    pager.expect(live, (victim + 1) % NODES, &Page::of_down(live, victim), cut).await.map(drop)
}
