//! A cluster of real processes for one scenario. Invariant: it ends only processes that it started, and keeps the
//! directory with the logs if the scenario fails.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use launch::{Cluster, Host, Ports, Spec, free_ports};
use tests::binary;

use crate::fake_clocks::FakeClocks;
use crate::proxies::{Peer, PeerProxies};
use crate::report::Report;

/// Longest time from the start of a node until it is ready.
pub(crate) const READY_WITHIN: Duration = Duration::from_secs(60);
/// Longest wait for the digests of all replicas.
const DIGESTS_WITHIN: Duration = Duration::from_secs(30);
/// Number of Raft groups: the meta group and 16 shards.
const GROUPS: usize = 17;

/// The running cluster.
#[derive(Debug)]
pub(crate) struct Live {
    pub(crate) cluster: Cluster,
    directory: PathBuf,
    proxies: Option<PeerProxies>,
    clocks: Option<FakeClocks>,
}

impl Live {
    /// Starts `n` nodes and waits until all are ready and every Raft group has its voters.
    pub(crate) async fn start(n: usize, settings: &[String]) -> Result<Live> {
        Self::start_with(n, settings, Vec::new()).await
    }

    /// Starts `n` nodes with additional arguments for each of them.
    pub(crate) async fn start_with(
        n: usize,
        settings: &[String],
        arguments: Vec<Vec<String>>,
    ) -> Result<Live> {
        let directory = fresh_directory();
        let cluster = Cluster::open(spec(&directory, free_ports(n)?, settings, arguments)?)?;
        let mut live = Live { cluster, directory, proxies: None, clocks: None };
        live.form().await?;
        Ok(live)
    }

    /// Starts `n` nodes with proxies between them, so that a node can be partitioned.
    pub(crate) async fn start_wired(n: usize) -> Result<Live> {
        // A proxy needs the id of its target node, and nodes get their ids when they join.
        let Live { cluster, directory, .. } = Live::start(n, &[]).await?;
        cluster.stop_all().await?;
        let ports: Vec<Ports> = cluster.state().nodes.iter().map(|node| node.ports).collect();
        let peer = |(i, ports): (usize, &Ports)| Peer { id: cluster.name(i), port: ports.peer };
        let peers: Vec<Peer> = ports.iter().enumerate().map(peer).collect();
        drop(cluster);
        let proxies = PeerProxies::lay(&peers).await?;
        let arguments = (0..n).map(|i| proxies.arguments(i)).collect();
        let cluster = Cluster::open(spec(&directory, ports, &[], arguments)?)?;
        let mut live = Live { cluster, directory, proxies: Some(proxies), clocks: None };
        live.form().await?;
        Ok(live)
    }

    /// Starts `n` nodes with a wall clock of their own, which the scenario can set.
    pub(crate) async fn start_walled(
        n: usize,
        settings: &[String],
        library: PathBuf,
    ) -> Result<Live> {
        let hang = |cluster: &mut Cluster| {
            let clocks = FakeClocks::hang(library, cluster.directory(), n)?;
            (0..n).for_each(|i| cluster.set_variables(i, clocks.variables(i)));
            Ok(clocks)
        };
        let (live, clocks) = Self::start_prepared(n, settings, hang).await?;
        Ok(Live { clocks: Some(clocks), ..live })
    }

    /// Starts `n` nodes after `prepare` has set up their surroundings. Also returns its result.
    pub(crate) async fn start_prepared<T>(
        n: usize,
        settings: &[String],
        prepare: impl FnOnce(&mut Cluster) -> Result<T>,
    ) -> Result<(Live, T)> {
        let directory = fresh_directory();
        let mut cluster = Cluster::open(spec(&directory, free_ports(n)?, settings, Vec::new())?)?;
        let prepared = prepare(&mut cluster)?;
        let mut live = Live { cluster, directory, proxies: None, clocks: None };
        live.form().await?;
        Ok((live, prepared))
    }

    /// Starts nodes in network namespaces, with additional arguments for each of them.
    pub(crate) async fn start_on(hosts: Vec<Host>, arguments: Vec<Vec<String>>) -> Result<Live> {
        // The first operator key is handed out on loopback only.
        let Live { cluster, directory, .. } = Live::start_with(1, &[], arguments.clone()).await?;
        cluster.stop_all().await?;
        drop(cluster);
        let ports = free_ports(hosts.len())?;
        let cluster = Cluster::open(Spec { hosts, ..spec(&directory, ports, &[], arguments)? })?;
        let mut live = Live { cluster, directory, proxies: None, clocks: None };
        live.form().await?;
        Ok(live)
    }

    async fn form(&mut self) -> Result<()> {
        self.cluster.form().await?;
        self.cluster.ensure_tenant("chaos").await?;
        Ok(())
    }

    /// The proxies of a cluster that was started with [`Live::start_wired`].
    pub(crate) fn proxies(&self) -> Result<&PeerProxies> {
        self.proxies.as_ref().context("the cluster has no wires")
    }

    /// The clocks of a cluster that was started with [`Live::start_walled`].
    pub(crate) fn clocks(&self) -> Result<&FakeClocks> {
        self.clocks.as_ref().context("the cluster has no walls")
    }

    /// The directory with the files of the cluster.
    pub(crate) fn directory(&self) -> &PathBuf {
        &self.directory
    }

    /// Starts all stopped nodes and waits until every Raft group has its voters.
    pub(crate) async fn restart_all(&mut self) -> Result<()> {
        let dead: Vec<_> = (0..self.cluster.len()).filter(|i| !self.cluster.is_alive(*i)).collect();
        for i in dead {
            self.cluster.start(i)?;
        }
        Ok(self.cluster.wait_formed(READY_WITHIN).await?)
    }

    /// Checks that all replicas of each Raft group have the same state.
    pub(crate) async fn ensure_equal(&self) -> Result<()> {
        let groups = self.cluster.digests(DIGESTS_WITHIN).await?.len();
        ensure!(groups == GROUPS, "digests of {groups} groups, not of {GROUPS}");
        Ok(())
    }

    /// The value of a metric without labels, on each node.
    pub(crate) async fn counters(&self, name: &str) -> Result<Vec<f64>> {
        let mut values = Vec::new();
        for node in 0..self.cluster.len() {
            let metrics = self.cluster.admin_of(node)?.metrics().await?.body;
            let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            values.push(value.with_context(|| format!("no metric {name}"))?.trim().parse()?);
        }
        Ok(values)
    }

    /// Checks that all nodes run and none has ended by itself.
    pub(crate) fn ensure_alive(&self) -> Result<()> {
        for i in 0..self.cluster.len() {
            let words = self.cluster.last_stderr_line(i);
            ensure!(self.cluster.is_alive(i), "node {i} ended by itself: {words}");
        }
        Ok(())
    }

    /// Kills the nodes. Removes the directory if the scenario passed and `keep` is not set.
    pub(crate) async fn end(self, done: Result<()>, keep: bool, report: Report) -> Result<()> {
        self.cluster.kill_all().await?;
        let Live { cluster, directory, .. } = self;
        drop(cluster);
        if done.is_ok() && !keep {
            std::fs::remove_dir_all(&directory)?;
        } else {
            report.summary(&format!("logs are kept in {}", directory.display()));
        }
        done
    }
}

fn fresh_directory() -> PathBuf {
    std::env::temp_dir().join(format!("skep-chaos-{}", client::new_idempotency_key()))
}

fn spec(
    directory: &Path,
    ports: Vec<Ports>,
    settings: &[String],
    arguments: Vec<Vec<String>>,
) -> Result<Spec> {
    Ok(Spec {
        binary: binary()?,
        directory: directory.to_owned(),
        ports,
        settings: settings.to_vec(),
        arguments,
        hosts: Vec::new(),
        flag_variables: BTreeSet::new(),
        own_groups: false,
        outlive: false,
    })
}
