//! Checks a local cluster from outside: whether it is ready and complete, and its replicas are equal.

use std::collections::BTreeMap;
use std::time::Duration;

use client::cluster::{ClusterView, Digest, ShardView};
use client::{Client, ClientError, Retry};

use crate::{Cluster, LaunchError, Probe, until};

/// Replicas that a group has once there are enough nodes.
const REPLICAS: usize = 3;
/// A probe that takes longer counts as unanswered.
const PROBE_TIMEOUT: Duration = Duration::from_secs(7);

/// The digest of each shard at the marker where all its replicas were found equal.
pub type Digests = BTreeMap<String, Digest>;

impl Cluster {
    /// Waits until node `i` answers `/readyz` with 200.
    pub async fn wait_ready(&self, i: usize, within: Duration) -> Result<(), LaunchError> {
        let client = self.admin_of(i)?.with_timeout(PROBE_TIMEOUT);
        until(&format!("readiness of node {i}"), within, async || {
            self.fail_if_ended(i)?;
            Ok(match client.readiness().await {
                Ok(found) if found.ready => Probe::Done(()),
                Ok(found) => Probe::NotYet(found.report.to_string()),
                Err(error) => Probe::NotYet(error.to_string()),
            })
        })
        .await
    }

    /// Waits until every node is ready and every group has min(3, nodes) voters.
    pub async fn wait_formed(&self, within: Duration) -> Result<(), LaunchError> {
        let waits = (0..self.len()).map(|i| self.wait_ready(i, within));
        futures::future::try_join_all(waits).await?;
        let wanted = self.len().min(REPLICAS);
        let admin = self.admin()?.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT);
        until("a full set of voters in every group", within, async || {
            (0..self.len()).try_for_each(|i| self.fail_if_ended(i))?;
            Ok(match admin.cluster().await {
                Ok(view) => whole(&view, self.len(), wanted),
                Err(error) => Probe::NotYet(error.to_string()),
            })
        })
        .await
    }

    /// Waits until no leader is about to move: every node sees each group led by its preferred node, and the placement
    /// prefers no other.
    pub async fn wait_settled(&self, within: Duration) -> Result<(), LaunchError> {
        let quick = |client: Client| client.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT);
        let nodes = (0..self.len()).map(|i| self.admin_of(i).map(quick));
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        until("settled leaders", within, async || {
            (0..self.len()).try_for_each(|i| self.fail_if_ended(i))?;
            Ok(settled(&nodes).await.unwrap_or_else(|error| Probe::NotYet(error.to_string())))
        })
        .await
    }

    /// Commits a marker in every group and waits until all replicas on live nodes have the same digest there. A
    /// difference is an error at once, because waiting cannot repair it.
    pub async fn digests(&self, within: Duration) -> Result<Digests, LaunchError> {
        let view = self.admin()?.cluster().await?.body;
        let mut digests = Digests::new();
        for shard in &view.shards {
            let digest = until(&format!("the digest of shard {}", shard.id), within, async || {
                self.digest_of(shard).await
            })
            .await?;
            digests.insert(shard.id.clone(), digest);
        }
        Ok(digests)
    }

    async fn digest_of(&self, shard: &ShardView) -> Result<Probe<Digest>, LaunchError> {
        let marker = match self.admin()?.mark_digest(&shard.id).await {
            Ok(marker) => marker.body,
            Err(error) => return Ok(Probe::NotYet(error.to_string())),
        };
        let mut found: Vec<(String, Digest)> = Vec::new();
        for replica in &shard.replicas {
            let Some(i) = self.index_of(&replica.node).filter(|i| self.is_alive(*i)) else {
                continue;
            };
            let node = self.admin_of(i)?.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT);
            match node.digest(&shard.id, Some(marker.applied)).await {
                Ok(digest) => found.push((replica.node.clone(), digest.body)),
                Err(error) => return Ok(Probe::NotYet(format!("node {i}: {error}"))),
            }
        }
        agree(shard, marker.applied, found)
    }

    fn fail_if_ended(&self, i: usize) -> Result<(), LaunchError> {
        match self.exit_status(i) {
            Some(status) => {
                Err(LaunchError::Exited { node: i, status, stderr: self.last_stderr_line(i) })
            }
            None => Ok(()),
        }
    }

    /// The cluster as one of its live nodes sees it.
    pub async fn view(&self) -> Result<ClusterView, ClientError> {
        Ok(self.admin()?.cluster().await?.body)
    }
}

fn whole(view: &ClusterView, nodes: usize, voters: usize) -> Probe<()> {
    if view.nodes.len() < nodes {
        return Probe::NotYet(format!("{} of {nodes} nodes are known", view.nodes.len()));
    }
    // The shards of a small region want fewer voters. An earlier release does not say how many.
    let is_known = view.shards.iter().any(|shard| shard.voters_wanted >= voters);
    let wanted =
        |shard: &ShardView| if is_known { shard.voters_wanted.clamp(1, voters) } else { voters };
    let lacking = view.shards.iter().filter(|shard| shard.voters() < wanted(shard)).count();
    if lacking > 0 {
        return Probe::NotYet(format!("{lacking} groups have fewer than {voters} voters"));
    }
    Probe::Done(())
}

async fn settled(nodes: &[Client]) -> Result<Probe<()>, ClientError> {
    let Some(first) = nodes.first() else { return Ok(Probe::Done(())) };
    let planned = first.plan_of_placement().await?.body.changes.len();
    if planned > 0 {
        return Ok(Probe::NotYet(format!("the placement plans {planned} changes")));
    }
    for node in nodes {
        let shards = node.cluster().await?.body.shards;
        let moves = |shard: &&ShardView| shard.leader.as_ref() != Some(&shard.preferred);
        if let Some(shard) = shards.iter().find(moves) {
            return Ok(Probe::NotYet(format!(
                "{} does not lead group {}",
                shard.preferred, shard.id
            )));
        }
    }
    Ok(Probe::Done(()))
}

fn agree(
    shard: &ShardView,
    applied: u64,
    found: Vec<(String, Digest)>,
) -> Result<Probe<Digest>, LaunchError> {
    let all: Vec<_> =
        found.iter().map(|(node, digest)| format!("{node}={}", digest.sha256)).collect();
    let mut digests = found.into_iter().map(|(_, digest)| digest);
    let Some(first) = digests.next() else {
        return Ok(Probe::NotYet("no live node has a replica".to_owned()));
    };
    if digests.all(|digest| digest.sha256 == first.sha256 && digest.applied == first.applied) {
        return Ok(Probe::Done(first));
    }
    Err(LaunchError::Diverged { shard: shard.id.clone(), applied, digests: all.join(" ") })
}
