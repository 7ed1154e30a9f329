//! Cluster events: every node lists the same ones, also after the owner of several shards was killed and after a restart
//! of all nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::events::{ClusterEvent, EventFilter};
use tests::raw::Request;
use tests::{Cluster, Options, Probe, until};

use crate::stage::{on_shared_nodes, on_three_nodes, same};

const WITHIN: Duration = Duration::from_secs(60);
/// Longest time without an owner after a kill, on a busy machine.
const GAP_MS_MAX: u64 = 10_000;
/// More than a cluster has in this test.
const ALL: u32 = 1_000;

#[tier::api]
async fn every_node_lists_the_joins_of_all_nodes() {
    on_shared_nodes(async |cluster| {
        let events = until_all_are_up(cluster).await?;
        let joined = of_kind(&events, "node_joined", |event| event.node.clone());
        same("nodes that joined", joined.len(), 3)
    })
    .await;
}

async fn until_all_are_up(cluster: &Cluster) -> Result<Vec<ClusterEvent>> {
    let up = BTreeSet::from(["n1 1", "n2 1", "n3 1"].map(str::to_owned));
    until_all_list(cluster, "all nodes are up", |events| of_kind(events, "node_up", presence) == up)
        .await
}

async fn list(cluster: &Cluster, i: usize) -> Result<Vec<ClusterEvent>> {
    let (admin, filter) = (cluster.admin(i)?, EventFilter::default());
    let page = admin.cluster_events(&filter, Some(ALL), None).await?.body;
    ensure!(!page.has_more, "more than {ALL} events");
    let mut events = page.data;
    events.reverse();
    Ok(events)
}

/// Waits until every running node has the same events, and `wanted` accepts them.
async fn until_all_list(
    cluster: &Cluster,
    what: &str,
    wanted: impl Fn(&[ClusterEvent]) -> bool,
) -> Result<Vec<ClusterEvent>> {
    let running: Vec<usize> = (0..cluster.len()).filter(|&i| cluster.is_alive(i)).collect();
    let events = until(what, WITHIN, async || {
        let mut lists = Vec::new();
        for &i in &running {
            match list(cluster, i).await {
                Ok(events) => lists.push(events),
                Err(error) => return Ok(Probe::NotYet(format!("{error:#}"))),
            }
        }
        let are_same = lists.iter().all(|events| *events == lists[0]);
        let events = lists.swap_remove(0);
        Ok(if are_same && wanted(&events) {
            Probe::Done(events)
        } else {
            Probe::NotYet(format!("{:?}", events.iter().rev().take(20).collect::<Vec<_>>()))
        })
    })
    .await?;
    let numbers = events.iter().map(|event| event.id);
    same("numbers", numbers.collect::<Vec<_>>(), (1..=events.len() as u64).collect())?;
    let epochs = of_kind(&events, "shard_opened", |event| Some((event.shard.clone(), event.epoch)));
    let opened = events.iter().filter(|event| event.kind == "shard_opened");
    same("epochs that are listed once", epochs.len(), opened.count())?;
    Ok(events)
}

fn of_kind<T: Ord>(
    events: &[ClusterEvent],
    kind: &str,
    read: impl Fn(&ClusterEvent) -> Option<T>,
) -> BTreeSet<T> {
    events.iter().filter(|event| event.kind == kind).filter_map(read).collect()
}

/// The node and the incarnation, such as `n2 1`.
fn presence(event: &ClusterEvent) -> Option<String> {
    Some(format!("{} {}", event.node.as_ref()?, event.incarnation?))
}

#[tier::faults]
async fn a_killed_owner_is_in_the_history() {
    on_three_nodes(Options::default().set("cluster.shards=16"), async |cluster| {
        until_all_are_up(cluster).await?;
        let view = cluster.admin(0)?.cluster().await?.body;
        let owner = view.nodes.iter().max_by_key(|node| node.shards_led).context("no nodes")?;
        let owner = owner.id.clone();
        let led = view.shards.iter().filter(|shard| shard.leader.as_ref() == Some(&owner));
        let led: BTreeSet<String> = led.map(|shard| shard.id.clone()).collect();
        ensure!(led.len() >= 4, "{owner} leads only {led:?}");
        let before = list(cluster, 0).await?.last().map_or(0, |event| event.id);
        let dead = cluster.index_of(&owner).context("no such node")?;
        cluster.kill(dead).await?;
        let later = |events: &[ClusterEvent]| -> Vec<ClusterEvent> {
            events.iter().filter(|event| event.id > before).cloned().collect()
        };
        let others = |event: &ClusterEvent| {
            let is_other = event.node.as_ref() != Some(&owner);
            event.shard.clone().filter(|_| is_other)
        };
        let events = until_all_list(cluster, "the loss of a node is listed", |events| {
            let events = later(events);
            let is_down = of_kind(&events, "node_down", presence).contains(&format!("{owner} 1"));
            is_down && of_kind(&events, "shard_opened", others).is_superset(&led)
        })
        .await?;
        for event in later(&events).iter().filter(|event| event.kind == "shard_opened") {
            let gap = event.gap_ms.context("no gap")?;
            ensure!(gap <= GAP_MS_MAX, "{event:?}");
        }
        cluster.restart(dead).await?;
        until_all_list(cluster, "the node is up again", |events| {
            of_kind(&later(events), "node_up", presence).contains(&format!("{owner} 2"))
        })
        .await?;
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn a_restart_of_all_nodes_keeps_the_history() {
    on_three_nodes(Options::default(), async |cluster| {
        let before = until_all_are_up(cluster).await?;
        cluster.kill_all().await?;
        cluster.restart_all().await?;
        let after = until_all_list(cluster, "the starts are listed", |events| {
            of_kind(events, "node_up", presence).len() == 6
        })
        .await?;
        ensure!(after.starts_with(&before), "the history changed: {after:?}, before {before:?}");
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn a_follower_gets_the_stored_and_the_new_events() {
    on_three_nodes(Options::default().patient(), async |cluster| {
        until_all_are_up(cluster).await?;
        let states = EventFilter { kinds: vec!["node_state".to_owned()], since: None };
        let mut states = cluster.admin(1)?.follow_cluster_events(states, 0);
        let stored = list(cluster, 0).await?;
        let mut all = cluster.admin(2)?.follow_cluster_events(EventFilter::default(), 1);
        for event in &stored[1..] {
            let next = tokio::time::timeout(WITHIN, all.next()).await??;
            same("event", &next, event)?;
        }
        cluster.admin(0)?.drain_node("n2").await?;
        for state in ["draining", "drained"] {
            let next = tokio::time::timeout(WITHIN, states.next()).await??;
            same(
                "state",
                (next.node.as_deref(), next.state.as_deref()),
                (Some("n2"), Some(state)),
            )?;
        }
        cluster.admin(0)?.undrain_node("n2").await?;
        Ok(())
    })
    .await;
}

#[tier::api]
async fn invalid_requests_are_refused() {
    on_shared_nodes(async |cluster| {
        const EVENTS: &str = "/admin/v1/events";
        let admin = cluster.admin_key()?;
        for i in 0..cluster.len() {
            let url = cluster.url(i);
            for query in
                ["kind=", "kind=node_up,x", "since=yesterday", "limit=0", "cursor=x", "to=1"]
            {
                let request = Request::get(&format!("{EVENTS}?{query}")).bearer(admin);
                request.send(&url).await?.problem(400, "malformed").context(query)?;
            }
            for wrong in ["x", "-1", "", "1000000"] {
                let request = Request::get(EVENTS).bearer(admin).header("Last-Event-ID", wrong);
                let request = request.header("Accept", "text/event-stream");
                request.send(&url).await?.problem(400, "malformed").context(wrong)?;
            }
            let request = Request::get(EVENTS).bearer(&cluster.tenant()?.api_key);
            request.send(&url).await?.problem(403, "scope_missing")?;
        }
        Ok(())
    })
    .await;
}
