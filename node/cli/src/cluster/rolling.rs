//! `skep cluster restart --rolling`: restarts the nodes gracefully, one after another, and each one only when the
//! whole cluster is healthy.

use std::time::{Duration, Instant};

use client::Retry;
use client::cluster::{ClusterView, NodeView};

use crate::Context;
use crate::failure::{Exit, Failure};

/// How long the cluster may take to become healthy, before and after each restart.
const WHOLE_WITHIN: Duration = Duration::from_secs(120);
/// How long leaderships may take to return to a node.
const LEADING_WITHIN: Duration = Duration::from_secs(10);
/// A probe that takes longer counts as unanswered.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two probes.
const PAUSE: Duration = Duration::from_millis(20);
/// A follower with at most this lag has caught up.
const LAG_MAX: u64 = 100;

pub(super) async fn run(context: &Context) -> Result<(), Failure> {
    let mut nodes = context.client()?.cluster().await?.body.nodes;
    let leader = context.client()?.cluster().await?.body.leader;
    // The leader of the meta group comes last, so that this leadership moves only once.
    nodes.sort_by_key(|node| Some(&node.id) == leader.as_ref());
    wait_whole(context, &nodes, "before the first restart").await?;
    for node in &nodes {
        let began = Instant::now();
        let before = incarnation(node);
        context.client_of(&node.http)?.restart_node(&node.id).await?;
        wait_back(context, node, before).await?;
        wait_whole(context, &nodes, &format!("after the restart of {}", node.id)).await?;
        wait_leading(context, node).await?;
        let took = began.elapsed().as_secs_f32();
        context.output.line(&format!("{} is back after {took:.1} s", node.id))?;
    }
    Ok(())
}

fn incarnation(node: &NodeView) -> u64 {
    node.incarnation.as_u64().unwrap_or(0)
}

async fn wait_back(context: &Context, node: &NodeView, before: u64) -> Result<(), Failure> {
    let client = context.client_of(&node.http)?;
    let client = client.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT);
    let what = format!("the return of {}", node.id);
    let back = until(&what, WHOLE_WITHIN, async || {
        let view = client.cluster().await.map_err(|error| error.to_string())?.body;
        let own = view.nodes.iter().find(|seen| seen.id == node.id);
        match own.map(incarnation) {
            Some(now) if now > before => Ok(()),
            now => Err(format!("its incarnation is {now:?}")),
        }
    });
    back.await
}

/// Waits until a restarted node leads its shards again. A timeout does not stop the rolling restart.
async fn wait_leading(context: &Context, node: &NodeView) -> Result<(), Failure> {
    let client = context.client_of(&node.http)?;
    let client = client.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT);
    let leads = until("leaderships", LEADING_WITHIN, async || {
        let view = client.cluster().await.map_err(|error| error.to_string())?.body;
        let own = view.nodes.iter().find(|seen| seen.id == node.id);
        let back = own.is_some_and(|own| own.shards_led >= node.shards_led);
        if back { Ok(()) } else { Err("not yet".to_owned()) }
    });
    if let Err(failure) = leads.await {
        context.output.note(&format!("{}: {}", node.id, failure.message));
    }
    Ok(())
}

/// Waits until every node is ready and every follower has caught up, as its leader reports.
async fn wait_whole(context: &Context, nodes: &[NodeView], when: &str) -> Result<(), Failure> {
    let mut clients = Vec::new();
    for node in nodes {
        let client = context.client_of(&node.http)?;
        clients.push(client.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT));
    }
    let what = format!("a whole cluster {when}");
    let whole = until(&what, WHOLE_WITHIN, async || {
        for (node, client) in nodes.iter().zip(&clients) {
            match client.readiness().await {
                Ok(found) if found.ready => {}
                Ok(_) => return Err(format!("{} is not ready", node.id)),
                Err(error) => return Err(error.to_string()),
            }
            match client.cluster().await {
                Ok(view) => {
                    if let Some(why) = lacking(&view.body) {
                        return Err(format!("{} says: {why}", node.id));
                    }
                }
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(())
    });
    whole.await
}

/// Repeats a check until it succeeds. Its last reason becomes part of the failure.
async fn until(
    what: &str,
    within: Duration,
    check: impl AsyncFn() -> Result<(), String>,
) -> Result<(), Failure> {
    let began = Instant::now();
    while let Err(reason) = check().await {
        if began.elapsed() >= within {
            let message = format!("{what} did not happen within {} s: {reason}", within.as_secs());
            return Err(Failure::new(Exit::Unavailable, message));
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

fn lacking(view: &ClusterView) -> Option<String> {
    let away = view.nodes.iter().find(|node| ["down", "lost"].contains(&node.state.as_str()));
    if let Some(away) = away {
        return Some(format!("{} is {}", away.id, away.state));
    }
    let behind = |shard: &client::cluster::ShardView| {
        shard.replicas.iter().any(|replica| replica.lag.is_some_and(|lag| lag > LAG_MAX))
    };
    let shard = view.shards.iter().find(|shard| behind(shard))?;
    Some(format!("a replica of shard {} is behind", shard.id))
}
