//! Nodes that stand still for a moment, as on a busy machine or during the snapshot of a virtual one. The cluster neither
//! refuses nor elects without need, and the log says why it has refused.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::raw::Request;
use tests::{Cluster, Options};
use tokio::time::sleep;

use crate::stage::{NODES, eventually, on_three_nodes, operator, same, text};

/// Longer than the lease of a leader, and shorter than the time limit of a read.
const SHORT_PAUSE: Duration = Duration::from_millis(1_100);
/// Longer than the lease of a leader and an election timeout together.
const LONG_PAUSE: Duration = Duration::from_secs(3);

#[tier::faults]
async fn a_read_waits_for_late_followers_and_its_failure_has_a_cause_in_the_log() {
    on_three_nodes(Options::default(), async |cluster| {
        let owner = cluster.clients()?.usage().await?.meta.owner;
        let owner = owner.and_then(|id| cluster.index_of(&id)).context("no owner")?;
        let followers = [(owner + 1) % NODES, (owner + 2) % NODES];
        let url = cluster.url(owner);
        let key = cluster.tenant()?.api_key.clone();
        let read = async || Request::get("/v1/keys").bearer(&key).send(&url).await;
        read().await?.ok(200)?;

        let (_, late) = tokio::join!(biased; pause(cluster, &followers, SHORT_PAUSE), read());
        late?.ok(200)?;

        for node in followers {
            cluster.kill(node).await?;
        }
        let problem = read().await?.ok(503)?;
        let cause = logged_cause(cluster, owner, &text(&problem, "request_id")?).await?;
        let expected = format!("{}: {} (", text(&problem, "code")?, text(&problem, "detail")?);
        ensure!(cause.starts_with(&expected) && cause.contains(".rs:"), "{cause}");
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn a_pause_of_all_nodes_causes_no_election() {
    on_three_nodes(Options::default(), async |cluster| {
        let before = epochs(cluster).await?;
        for _ in 0..2 {
            pause(cluster, &[0, 1, 2], LONG_PAUSE).await;
            // An election would begin in this time; a request could prevent it.
            sleep(Duration::from_secs(1)).await;
        }
        same("the owner epochs", epochs(cluster).await?, before)
    })
    .await;
}

async fn pause(cluster: &mut Cluster, nodes: &[usize], time: Duration) {
    for &node in nodes {
        cluster.launcher().freeze(node);
    }
    sleep(time).await;
    for &node in nodes {
        cluster.launcher().thaw(node);
    }
}

/// The owner epoch of each group, once all replicas agree.
async fn epochs(cluster: &Cluster) -> Result<Vec<u64>> {
    cluster.digests().await?;
    let view = operator(cluster, 0, "GET", "/admin/v1/cluster", None).await?.ok(200)?;
    let groups = view["shards"].as_array().context("no shards")?;
    groups.iter().map(|group| group["epoch"].as_u64().context("no epoch")).collect()
}

async fn logged_cause(cluster: &Cluster, node: usize, request_id: &str) -> Result<String> {
    eventually("the access line", Duration::from_secs(20), async || {
        let log = std::fs::read_to_string(cluster.data(node).join("log/skep.log"))?;
        let line = log.lines().find(|line| line.contains(request_id)).context("no line")?;
        text(&serde_json::from_str::<Value>(line)?, "cause")
    })
    .await
}
