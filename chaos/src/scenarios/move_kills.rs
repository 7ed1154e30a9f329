//! Kills nodes at every step of a replica's move. Whichever node dies, every shard ends with three voters, no move
//! stays unfinished, and no data is lost.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::Retry;
use client::cluster::{ClusterView, ShardView};
use launch::Cluster;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tokio::time::timeout;

use super::Run;
use crate::checks;
use crate::history::RoundStats;
use crate::live::{Live, READY_WITHIN};
use crate::workloads::Writers;

/// Failpoints at which a node dies or stops. The first two are reached by the leader of the meta group, `move` by
/// leaders of shards, `host` by the node that gets a replica, and the last one by the node that loses it.
pub(crate) const FAILPOINTS: [&str; 12] = [
    "place-add",
    "place-remove",
    "move-add",
    "move-promote",
    "move-tell",
    "move-transfer",
    "move-demote",
    "move-drop",
    "move-done",
    "host-noted",
    "host-running",
    "retire-stopped",
];
/// Number of rounds that cover every victim at every failpoint.
pub(crate) const ROUNDS: u32 = (FAILPOINTS.len() * VICTIMS.len()) as u32;
const VICTIMS: [Victim; 4] = [Victim::Executor, Victim::MetaLeader, Victim::Source, Victim::Target];
/// A removal may pass a failpoint by: a node that leads no shard transfers none. Such a round is checked and repeated.
const ATTEMPTS_MAX: u32 = 5;
const NODES: usize = 4;
const VOTERS: usize = 3;
/// Time limit until the node is removed and every shard has its voters again.
const WHOLE_WITHIN: Duration = Duration::from_secs(120);
/// Longest wait for a response. The node that is asked may be stopped, or be without a majority.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// Pause between two checks for dead nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The node that is killed when a node reaches the failpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    /// The node that reached the failpoint and executes the step.
    Executor,
    /// The leader of the meta group, which plans the moves.
    MetaLeader,
    /// The node whose replicas move away.
    Source,
    /// A node that gets some of the replicas and did not reach the failpoint.
    Target,
}

pub(crate) async fn run(run: &Run, rounds: Range<u32>) -> Result<()> {
    let began = Instant::now();
    let mut deaths = 0;
    let count = rounds.len();
    for number in rounds.map(|number| number as usize) {
        let place = FAILPOINTS[number % FAILPOINTS.len()];
        let victim = VICTIMS[number / FAILPOINTS.len() % VICTIMS.len()];
        let before = deaths;
        for _ in 0..ATTEMPTS_MAX {
            let mut live = Live::start(NODES, &[]).await?;
            let done = Box::pin(round(&mut live, place, victim, run.seed ^ number as u64)).await;
            let done = done.with_context(|| format!("death of {victim:?} at {place}"));
            if let Ok((died, line)) = &done {
                deaths += died;
                run.report.line(&format!("{place:>15}, {victim:?}: {line}"));
            }
            live.end(done.map(drop), run.keep, run.report).await?;
            if deaths > before {
                break;
            }
        }
        ensure!(deaths > before, "no node has reached {place} in {ATTEMPTS_MAX} attempts");
    }
    run.report.summary(&format!(
        "kill-during-move: {count} rounds held in {} s, {deaths} deaths at their places, lost 0",
        began.elapsed().as_secs()
    ));
    Ok(())
}

/// Sets the failpoint on every node and removes the last node during writes. Nodes that die are restarted without the
/// failpoint.
async fn round(live: &mut Live, place: &str, victim: Victim, seed: u64) -> Result<(usize, String)> {
    let mut dice = StdRng::seed_from_u64(seed);
    let writers = Writers::create(&live.cluster, &mut dice).await?;
    let action = if victim == Victim::Executor { "abort" } else { "stop" };
    for i in 0..NODES {
        let armed = ("SKEP_FAILPOINTS".to_owned(), format!("{place}={action}"));
        live.cluster.set_variables(i, vec![armed]);
        live.cluster.stop(i).await?;
        live.cluster.start(i)?;
        live.cluster.set_variables(i, Vec::new());
    }
    let stats = Arc::new(RoundStats::default());
    let working = writers.begin(&stats);
    let began = Instant::now();
    let leaving = live.cluster.name(NODES - 1);
    let deaths = heal(live, victim, &leaving).await?;
    let healed = began.elapsed();
    disarm(&mut live.cluster).await?;
    let mut writers = working.rest().await?;
    writers.writers.iter_mut().for_each(|writer| writer.leave_out(NODES - 1));
    let found = checks::ledgers(&mut writers).await?;
    live.ensure_equal().await?;
    let line = format!(
        "{deaths} deaths, whole after {:.1} s, {}, 0 lost of {} keys, {} jobs",
        healed.as_secs_f32(),
        stats.counts().summary(),
        found.keys,
        found.jobs
    );
    Ok((deaths, line))
}

/// Repeats the removal until it is accepted, and restarts dead nodes until the cluster is complete without the removed
/// one.
async fn heal(live: &mut Live, victim: Victim, leaving: &str) -> Result<usize> {
    let began = Instant::now();
    // A node may have stopped at the failpoint already. If there are several, only the first stays stopped: without a
    // majority there would be no leader.
    (0..NODES).filter(|&i| live.cluster.is_frozen(i)).skip(1).for_each(|i| live.cluster.thaw(i));
    let view = timeout(ANSWER_WITHIN, live.cluster.view()).await.ok().and_then(Result::ok);
    let meta = view.and_then(|view| view.shards.into_iter().find(|shard| shard.id == "0"));
    let meta = meta.and_then(|meta| live.cluster.index_of(&meta.leader?));
    let (mut deaths, mut asked) = (0, false);
    loop {
        let stopped: Vec<usize> = (0..NODES).filter(|&i| live.cluster.is_frozen(i)).collect();
        if let (Some(&comer), 0) = (stopped.first(), deaths) {
            let doomed = doomed(victim, comer, meta);
            live.cluster.kill(doomed).await?;
            // A node that has lost its last replica exits, possibly before the other nodes know. Then the node at the
            // failpoint is killed instead.
            if live.cluster.exit_status(doomed).is_some_and(|status| status.success()) {
                live.cluster.kill(comer).await?;
            }
        }
        stopped.into_iter().for_each(|i| live.cluster.thaw(i));
        for i in 0..NODES {
            let over = live.cluster.exit_status(i);
            // A removed node exits with success and is not restarted.
            if over.is_some_and(|status| !status.success()) {
                deaths += 1;
                live.cluster.start(i)?;
            }
        }
        let alive = (0..NODES).find(|i| live.cluster.is_alive(*i)).context("nobody lives")?;
        let admin = live.cluster.admin_of(alive)?.with_retry(Retry::NO_RETRY);
        if !asked {
            let taken = timeout(ANSWER_WITHIN, admin.remove_node(leaving)).await;
            asked = taken.is_ok_and(|taken| taken.is_ok());
        }
        let last = match timeout(ANSWER_WITHIN, admin.cluster()).await {
            Ok(Ok(view)) => match lacking(&view.body, leaving) {
                None => return Ok(deaths),
                Some(why) => why,
            },
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no answer".to_owned(),
        };
        ensure!(began.elapsed() < WHOLE_WITHIN, "not whole after {WHOLE_WITHIN:?}: {last}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Restarts the remaining nodes without the failpoint. Those that still have it may stop or die at it meanwhile.
async fn disarm(cluster: &mut Cluster) -> Result<()> {
    let mut armed = BTreeSet::from_iter(0..NODES - 1);
    while let Some(i) = armed.pop_first() {
        cluster.stop(i).await?;
        cluster.start(i)?;
        loop {
            let dead = tokio::select! {
                ready = cluster.wait_ready(i, READY_WITHIN) => break ready?,
                dead = next_death(cluster, &armed) => dead,
            };
            armed.remove(&dead);
            cluster.start(dead)?;
        }
    }
    Ok(())
}

/// Continues every node that stops at the failpoint, until one of these has died.
async fn next_death(cluster: &Cluster, nodes: &BTreeSet<usize>) -> usize {
    loop {
        (0..NODES).filter(|&i| cluster.is_frozen(i)).for_each(|i| cluster.thaw(i));
        if let Some(&dead) = nodes.iter().find(|&&i| cluster.exit_status(i).is_some()) {
            return dead;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn doomed(victim: Victim, comer: usize, meta_leader: Option<usize>) -> usize {
    match victim {
        Victim::Executor => comer,
        Victim::MetaLeader => meta_leader.unwrap_or(comer),
        Victim::Source => NODES - 1,
        // Each of the remaining nodes gets a third of the replicas.
        Victim::Target => usize::from(comer == 0),
    }
}

fn lacking(view: &ClusterView, leaving: &str) -> Option<String> {
    if view.nodes.iter().any(|node| node.id == leaving) {
        return Some(format!("{leaving} is there"));
    }
    if !view.moves.is_empty() {
        return Some(format!("{} replicas are on their way", view.moves.len()));
    }
    let right = |shard: &ShardView| {
        let voters = shard.replicas.iter().filter(|replica| replica.role == "voter");
        voters.count() == VOTERS && shard.replicas.len() == VOTERS && shard.leader.is_some()
    };
    let wrong = view.shards.iter().find(|shard| !right(shard))?;
    Some(format!("{wrong:?}"))
}
