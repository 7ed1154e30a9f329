//! Grows a cluster from one node to three and five and shrinks it to three, under a steady load of clients that retry
//! once. No request fails, no data is lost, and leadership is balanced at the end.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use client::cluster::ClusterView;
use launch::{Probe, free_ports, until};

use super::{Run, hold};
use crate::live::Live;
use crate::workloads::steady::{RATE, Seen, SteadyLoad};

/// A change may prolong the longest wait of a client by this much.
const INTERRUPTION_MAX: Duration = Duration::from_secs(1);
/// Time limit until all replicas and leaders are in place.
const EVEN_WITHIN: Duration = Duration::from_secs(60);
/// Time limit until a new node leads a shard.
const WORKING_WITHIN: Duration = Duration::from_secs(5);
/// Number of replicas of each shard.
const REPLICAS: usize = 3;

pub(crate) async fn run(run: &Run, secs: u64) -> Result<()> {
    let began = Instant::now();
    let mut live = Live::start(1, &[]).await?;
    let done = Box::pin(play(run, &mut live, secs)).await;
    let outcome = if done.is_ok() { "held" } else { "did not hold" };
    run.report.summary(&format!("grow: {outcome} in {} s", began.elapsed().as_secs()));
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &mut Live, secs: u64) -> Result<()> {
    let pause = Duration::from_secs(secs);
    let load = SteadyLoad::begin(live).await?;
    tokio::time::sleep(pause).await;
    let plain = load.snapshot();
    report(run, &format!("1 node at {RATE}/s"), &plain, None);
    plain.ensure_none_failed()?;
    let mut longest = Duration::ZERO;
    for nodes in [3, 5, 3] {
        let before = live.cluster.urls().len();
        let began = Instant::now();
        let name = if alive(live).len() < nodes {
            grow(live, &load, nodes).await?
        } else {
            shrink(live, &load, nodes).await?
        };
        let even = wait_even(live, nodes).await?;
        let took = began.elapsed();
        tokio::time::sleep(pause).await;
        let seen = load.snapshot();
        let figure = format!("{name}; even after {:.1} s, leaders {even}", took.as_secs_f32());
        report(run, &figure, &seen, Some(&plain));
        seen.ensure_none_failed().with_context(|| format!("from {before} to {nodes} nodes"))?;
        longest = longest.max(seen.longest.saturating_sub(plain.longest));
    }
    let there = load.end(live).await?;
    run.report.summary(&format!("grow: {there}"));
    live.ensure_equal().await?;
    hold(longest, INTERRUPTION_MAX)
}

fn report(run: &Run, what: &str, seen: &Seen, plain: Option<&Seen>) {
    let beyond = plain.map(|plain| seen.longest.saturating_sub(plain.longest).as_millis());
    let beyond = beyond.map(|ms| format!(" ({ms} ms beyond)")).unwrap_or_default();
    run.report.summary(&format!("grow: {what}: {}{beyond}", seen.summary()));
}

fn alive(live: &Live) -> Vec<usize> {
    (0..live.cluster.len()).filter(|i| live.cluster.is_alive(*i)).collect()
}

async fn grow(live: &mut Live, load: &SteadyLoad, nodes: usize) -> Result<String> {
    let mut working = Duration::ZERO;
    let before = alive(live).len();
    while alive(live).len() < nodes {
        let ports = free_ports(1)?;
        let ports = ports.first().copied().context("no ports")?;
        let i = live.cluster.add(ports).await?;
        let began = Instant::now();
        wait_working(live, i).await?;
        working = working.max(began.elapsed());
        load.ask(alive(live).into_iter().map(|i| live.cluster.url(i)).collect());
    }
    Ok(format!(
        "{before} to {nodes} nodes, each at work {} ms after it was ready",
        working.as_millis()
    ))
}

/// Waits until node `i` leads a shard, so that it handles requests.
async fn wait_working(live: &Live, i: usize) -> Result<()> {
    let name = live.cluster.name(i);
    until(&format!("work for {name}"), WORKING_WITHIN, async || {
        let view = live.cluster.admin_of(i)?.cluster().await?.body;
        let led = view.nodes.iter().find(|node| node.id == name).and_then(|node| node.shards_led);
        Ok(match led {
            Some(1..) => Probe::Done(()),
            Some(0) | None => Probe::NotYet("it leads nothing".to_owned()),
        })
    })
    .await?;
    Ok(())
}

async fn shrink(live: &mut Live, load: &SteadyLoad, nodes: usize) -> Result<String> {
    let before = alive(live).len();
    // Removes the first nodes, which lead most shards.
    for i in alive(live).into_iter().take(before - nodes) {
        let name = live.cluster.name(i);
        let others: Vec<usize> = alive(live).into_iter().filter(|other| *other != i).collect();
        live.cluster.admin_of(others[0])?.remove_node(&name).await?;
        until(&format!("the end of {name}"), EVEN_WITHIN, async || {
            let over = live.cluster.exit_status(i);
            Ok(match over {
                Some(status) if status.success() => Probe::Done(()),
                over => Probe::NotYet(format!("it runs, or ended with {over:?}")),
            })
        })
        .await?;
        load.ask(others.into_iter().map(|i| live.cluster.url(i)).collect());
    }
    Ok(format!("{before} to {nodes} nodes"))
}

/// Waits until every shard has its voters, no move is in progress and leadership is balanced. Returns how many shards
/// each node leads.
async fn wait_even(live: &Live, nodes: usize) -> Result<String> {
    let any = alive(live).first().copied().context("nobody lives")?;
    let led = until("even leaders", EVEN_WITHIN, async || {
        let view = match live.cluster.admin_of(any)?.cluster().await {
            Ok(view) => view.body,
            Err(error) => return Ok(Probe::NotYet(error.to_string())),
        };
        Ok(evenness(&view, nodes))
    });
    Ok(led.await?)
}

fn evenness(view: &ClusterView, nodes: usize) -> Probe<String> {
    let led: Vec<u64> = view.nodes.iter().filter_map(|node| node.shards_led).collect();
    let shards = view.shards.len().saturating_sub(1) as u64;
    let whole = view.nodes.len() == nodes
        && view.moves.is_empty()
        && view.voters_min() >= nodes.min(REPLICAS)
        && led.iter().sum::<u64>() == shards;
    let spread = led.iter().max().zip(led.iter().min()).map_or(0, |(most, least)| most - least);
    if whole && spread <= 1 {
        return Probe::Done(format!("{led:?}"));
    }
    Probe::NotYet(format!("{led:?} of {shards} led, {} moves", view.moves.len()))
}
