//! A cluster of real `skep` processes for benchmarks.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use client::cluster::ClusterView;
use client::tenants::{NewTenant, Overrides, unlimited};
use client::{Client, Credential};
use launch::{Cluster, Spec, free_ports};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::programs::{self, SKEP_BIN};
use crate::table::line;

pub(crate) const NODES: usize = 3;
/// Shards of a cluster by default.
pub(crate) const SHARDS: usize = 16;
const SPREAD_WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(200);
const JOBS_WITHIN: Duration = Duration::from_secs(300);
const JOBS_POLL: Duration = Duration::from_millis(100);
/// A view of the cluster asks every node, so a large cluster is asked less often.
const PLACEMENT_POLL: Duration = Duration::from_secs(1);
/// Largest number of tenants that are created to find one with the right leader. Each fails with a probability of at
/// most 2/3.
const TENANTS_MAX: usize = 64;
/// A limit that no benchmark reaches in a second, a minute or a day.
const VAST: u64 = 1_000_000_000;

/// A cluster in a temporary directory.
#[derive(Debug)]
pub(crate) struct Skep {
    cluster: Cluster,
    directory: TempDir,
    /// Nodes whose processes are stopped by SIGSTOP.
    asleep: BTreeSet<usize>,
}

/// Limits of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Limits {
    /// No limits, so nothing is counted.
    None,
    /// Every limit that counts requests, but too large to be reached. Every request is admitted from a quota batch.
    Vast,
}

impl Limits {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Limits::None => "no limits",
            Limits::Vast => "with limits",
        }
    }

    pub(crate) fn overrides(self) -> Overrides {
        let mut overrides = unlimited();
        if self == Limits::Vast {
            let counted = ["rate", "burst", "key_rate", "key_burst", "per_minute", "per_day"];
            overrides.extend(counted.map(|name| (name.to_owned(), Some(VAST))));
        }
        overrides
    }
}

/// A tenant of a benchmark.
#[derive(Debug)]
pub(crate) struct Tenant {
    pub(crate) key: String,
    pub(crate) shard: String,
    /// The node that led its shard when the tenant was created.
    pub(crate) leader: usize,
}

impl Skep {
    /// Starts the nodes and waits until leadership is balanced.
    pub(crate) async fn start() -> Result<Skep> {
        Self::start_with(NODES, &[]).await
    }

    /// Starts a cluster with this number of nodes and these settings.
    pub(crate) async fn start_with(nodes: usize, settings: &[String]) -> Result<Skep> {
        Self::start_binary(binary()?, nodes, settings).await
    }

    /// The same with any build.
    pub(crate) async fn start_binary(
        binary: PathBuf,
        nodes: usize,
        settings: &[String],
    ) -> Result<Skep> {
        Self::form(binary, nodes, settings, Vec::new()).await
    }

    /// Starts a cluster with this number of shards.
    pub(crate) async fn start_sharded(
        nodes: usize,
        shards: usize,
        settings: &[String],
    ) -> Result<Skep> {
        // Earlier builds have the default number and lack the flag.
        let flag = (shards != SHARDS).then(|| vec!["--shards".to_owned(), shards.to_string()]);
        Self::form(binary()?, nodes, settings, Vec::from_iter(flag)).await
    }

    async fn form(
        binary: PathBuf,
        nodes: usize,
        settings: &[String],
        arguments: Vec<Vec<String>>,
    ) -> Result<Skep> {
        let directory = tempfile::Builder::new().prefix("skep-bench-").tempdir()?;
        let cluster = Cluster::open(Spec {
            binary,
            directory: directory.path().to_owned(),
            ports: free_ports(nodes)?,
            settings: settings.to_vec(),
            arguments,
            hosts: Vec::new(),
            flag_variables: BTreeSet::new(),
            own_groups: false,
            outlive: false,
        })?;
        let mut skep = Skep { cluster, directory, asleep: BTreeSet::new() };
        skep.cluster.form().await?;
        skep.wait_spread().await?;
        Ok(skep)
    }

    /// Process ids of the running nodes.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.alive().into_iter().filter_map(|i| self.cluster.pid(i)).collect()
    }

    pub(crate) fn admin(&self) -> Result<Client> {
        Ok(self.cluster.admin_of(0)?)
    }

    pub(crate) fn nodes(&self) -> usize {
        self.cluster.len()
    }

    /// Nodes that run and are not stopped.
    pub(crate) fn alive(&self) -> Vec<usize> {
        let runs = |i: &usize| self.cluster.is_alive(*i) && !self.asleep.contains(i);
        (0..self.cluster.len()).filter(runs).collect()
    }

    /// Stops the process of a node with SIGSTOP. The node then sends nothing and counts as not running.
    pub(crate) fn put_to_sleep(&mut self, i: usize) -> Result<()> {
        self.signal(i, Signal::STOP)?;
        self.asleep.insert(i);
        Ok(())
    }

    /// Continues a stopped process.
    pub(crate) fn wake(&mut self, i: usize) -> Result<()> {
        self.signal(i, Signal::CONT)?;
        self.asleep.remove(&i);
        Ok(())
    }

    fn signal(&self, i: usize, signal: Signal) -> Result<()> {
        let pid = self.cluster.pid(i).and_then(|pid| Pid::from_raw(pid.cast_signed()));
        Ok(kill_process(pid.context("the node has no process")?, signal)?)
    }

    pub(crate) fn admin_key(&self) -> Result<String> {
        self.cluster.state().admin_key.clone().context("the cluster has no operator")
    }

    /// Kills a node and waits until it has ended.
    pub(crate) async fn kill(&self, i: usize) -> Result<()> {
        Ok(self.cluster.kill(i).await?)
    }

    /// Stops a node cleanly.
    pub(crate) async fn end(&self, i: usize) -> Result<()> {
        let status = self.cluster.stop(i).await?.context("the node was no child")?;
        ensure!(status.success(), "a node ended badly: {status}");
        Ok(())
    }

    /// Kills all nodes at once.
    pub(crate) async fn kill_all(&self) -> Result<()> {
        Ok(self.cluster.kill_all().await?)
    }

    /// Starts a node again with the same command line.
    pub(crate) fn start_again(&mut self, i: usize) -> Result<()> {
        Ok(self.cluster.start(i)?)
    }

    /// Waits until a node is ready.
    pub(crate) async fn wait_ready(&self, i: usize, within: Duration) -> Result<()> {
        Ok(self.cluster.wait_ready(i, within).await?)
    }

    /// Size of a node's log in bytes. Whole segments are allocated ahead.
    pub(crate) fn log_bytes(&self, i: usize) -> Result<u64> {
        let segments = std::fs::read_dir(self.cluster.data(i).join("wal"))?;
        let lengths = segments.map(|segment| Ok(segment?.metadata()?.len()));
        lengths.sum()
    }

    /// The data directory of a node.
    pub(crate) fn data(&self, i: usize) -> PathBuf {
        self.cluster.data(i)
    }

    /// URLs of the nodes.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.cluster.urls()
    }

    /// `host:port` of node `i`.
    pub(crate) fn address(&self, i: usize) -> String {
        self.cluster.url(i).replace("http://", "")
    }

    /// The metrics of each node.
    pub(crate) async fn metrics(&self) -> Result<Vec<String>> {
        let mut pages = Vec::new();
        for i in 0..self.nodes() {
            pages.push(self.metrics_of(i).await?);
        }
        Ok(pages)
    }

    /// The metrics of one node.
    pub(crate) async fn metrics_of(&self, i: usize) -> Result<String> {
        Ok(self.cluster.admin_of(i)?.metrics().await?.body)
    }

    /// Creates a tenant.
    pub(crate) async fn tenant(&self, name: &str, limits: Limits) -> Result<Tenant> {
        let tenant = NewTenant {
            name: name.to_owned(),
            plan: Some("enterprise".to_owned()),
            overrides: Some(limits.overrides()),
        };
        let admin = self.cluster.admin()?;
        let made = admin.create_tenant(&tenant, &client::new_idempotency_key()).await?.body;
        let key = made.api_key.context("the new tenant has no key")?;
        let me = Client::new(self.cluster.urls(), Credential::key(&key))?.me().await?.body;
        let shard = me.tenant["shard"].to_string();
        let leader = self.leader(&shard).await?;
        Ok(Tenant { key, shard, leader })
    }

    /// Creates tenants until the shard of one has a suitable leader.
    pub(crate) async fn tenant_led(
        &self,
        limits: Limits,
        fits: impl Fn(usize) -> bool,
    ) -> Result<Tenant> {
        for i in 0..TENANTS_MAX {
            let tenant = self.tenant(&format!("bench {i}"), limits).await?;
            if fits(tenant.leader) {
                return Ok(tenant);
            }
        }
        bail!("no tenant of {TENANTS_MAX} is led where it should be")
    }

    /// A client of all nodes with the key of a tenant.
    pub(crate) fn client(&self, tenant: &Tenant) -> Result<Client> {
        Ok(Client::new(self.urls(), Credential::key(&tenant.key))?)
    }

    /// Waits until all jobs of a tenant have run.
    pub(crate) async fn wait_for_jobs(&self, tenant: &Tenant) -> Result<()> {
        let client = self.client(tenant)?;
        let deadline = Instant::now() + JOBS_WITHIN;
        while client.queue().await?.body.documents_waiting > 0 {
            ensure!(Instant::now() < deadline, "the jobs have not run in {JOBS_WITHIN:?}");
            tokio::time::sleep(JOBS_POLL).await;
        }
        Ok(())
    }

    /// Prints a warning if the leader of a tenant's shard has changed since the tenant was created.
    pub(crate) async fn warn_if_moved(&self, tenant: &Tenant) -> Result<()> {
        if self.leader(&tenant.shard).await? != tenant.leader {
            line(&format!("WARNING: shard {} changed its leader meanwhile", tenant.shard));
        }
        Ok(())
    }

    /// The node that leads a shard.
    pub(crate) async fn leader(&self, shard: &str) -> Result<usize> {
        let view = self.view().await?;
        let shard = view.shards.iter().find(|seen| seen.id == shard).context("no such shard")?;
        let leader = shard.leader.as_deref().context("the shard has no leader")?;
        self.cluster.index_of(leader).context("an unknown node leads")
    }

    async fn view(&self) -> Result<ClusterView> {
        Ok(self.cluster.admin()?.cluster().await?.body)
    }

    /// Waits until every shard is led by a running node.
    pub(crate) async fn wait_led(&self) -> Result<()> {
        let alive: Vec<String> = self.alive().into_iter().map(|i| self.cluster.name(i)).collect();
        let deadline = Instant::now() + SPREAD_WITHIN;
        loop {
            let view = self.view().await?;
            let led = |leader: Option<&str>| alive.iter().any(|name| Some(name.as_str()) == leader);
            if view.shards.iter().all(|shard| led(shard.leader.as_deref())) {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "a shard has no leader in {SPREAD_WITHIN:?}");
            tokio::time::sleep(POLL).await;
        }
    }

    /// Waits until leadership is balanced.
    pub(crate) async fn wait_spread(&self) -> Result<()> {
        let deadline = Instant::now() + SPREAD_WITHIN;
        loop {
            let view = self.view().await?;
            let led = |id: &str| {
                let led = |leader: Option<&str>| leader == Some(id);
                let shards = view.shards.iter().filter(|shard| shard.id != "0");
                shards.filter(|shard| led(shard.leader.as_deref())).count()
            };
            let least = view.shards.len().saturating_sub(1) / self.nodes();
            if view.nodes.iter().filter(|node| led(&node.id) >= least).count() == self.nodes() {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "leadership is not spread in {SPREAD_WITHIN:?}");
            tokio::time::sleep(POLL).await;
        }
    }

    /// Adds nodes, one after the other, and waits until they have their share of replicas and leaders.
    pub(crate) async fn grow(&mut self, nodes: usize, within: Duration) -> Result<()> {
        while self.nodes() < nodes {
            self.cluster.add(free_ports(1)?[0]).await?;
        }
        self.wait_placed(nodes, within).await
    }

    /// Removes all but the first `nodes` at once, and waits until those have all replicas and the others have ended.
    pub(crate) async fn shrink(&self, nodes: usize, within: Duration) -> Result<()> {
        let admin = self.cluster.admin()?;
        for i in nodes..self.nodes() {
            admin.remove_node(&self.cluster.name(i)).await?;
        }
        self.wait_placed(nodes, within).await
    }

    /// Waits until exactly `nodes` are members and run, and placement has nothing left to change.
    async fn wait_placed(&self, nodes: usize, within: Duration) -> Result<()> {
        let admin = self.cluster.admin_of(0)?;
        let deadline = Instant::now() + within;
        loop {
            let view = admin.cluster().await?.body;
            let members = view.nodes.len();
            let running = self.alive().len();
            let moves = view.moves.len();
            let planned = admin.plan_of_placement().await?.body.changes.len();
            if members == nodes && running == nodes && moves + planned == 0 {
                return Ok(());
            }
            ensure!(running >= nodes, "only {running} of {nodes} nodes run");
            ensure!(
                Instant::now() < deadline,
                "after {within:?}: {members} members, {running} running, {moves} moves, {planned} planned"
            );
            tokio::time::sleep(PLACEMENT_POLL).await;
        }
    }

    pub(crate) async fn stop(self) -> Result<()> {
        self.cluster.kill_all().await?;
        drop(self.cluster);
        Ok(self.directory.close()?)
    }
}

/// Path of the `skep` binary: `SKEP_BIN`, or the one in the directory of this program, which has the same profile.
pub(crate) fn binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os(SKEP_BIN) {
        return std::path::absolute(path).context(SKEP_BIN);
    }
    let binary = std::env::current_exe()?.with_file_name("skep");
    ensure!(
        binary.is_file(),
        "{} is missing: cargo build --profile {} -p skep, or set {SKEP_BIN}",
        binary.display(),
        programs::profile()
    );
    Ok(binary)
}
