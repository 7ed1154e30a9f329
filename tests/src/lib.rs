//! Starts a cluster of real `skep` processes for the tests, in a temporary directory and on free ports. Dropping the
//! cluster kills the processes. The directory with the logs is kept when a test fails.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::tenants::{NewTenant, unlimited};
use client::{Client, Credential};
use launch::{Digests, Spec, State};

pub mod certificates;
pub mod damage;
pub mod disk;
pub mod disks;
pub mod events;
pub mod host;
pub mod inline;
pub mod raw;
pub mod residency;
pub mod routes;
pub mod tree;
pub mod website;

pub use launch::corpus;
pub use launch::{Ports, Probe, TenantKey, free_ports, until};

/// Longest time from the start of a node until it is ready.
pub const READY_WITHIN: Duration = Duration::from_secs(60);
/// Longest wait for the digests of all replicas.
pub const DIGESTS_WITHIN: Duration = Duration::from_secs(30);

/// Shards of a cluster whose options do not set `cluster.shards`. Each shard makes the start of a cluster longer.
const SHARDS: usize = 4;
/// See [`Options::patient`].
const PATIENCE: u32 = 5;

const SHARED: &str = "other tests use these nodes; a test that stops one needs nodes of its own";

static STARTED: AtomicUsize = AtomicUsize::new(0);

/// Options for the start of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Settings as `key=value`, passed to every node with `--set`.
    pub settings: Vec<String>,
    /// Additional arguments of node `i`, such as `--peer-dial`.
    pub arguments: Vec<Vec<String>>,
    /// Variables of every node, as names and values.
    pub variables: Vec<(String, String)>,
    /// Fixed ports, for tests that need them before the start, such as those with a proxy between nodes.
    pub ports: Option<Vec<Ports>>,
    /// Path of another `skep` binary than that of this build.
    pub binary: Option<PathBuf>,
    /// Gives each node a disk of its own with this size; see [`disks::SmallDisk::check_allowed`].
    pub disk_mib: Option<u64>,
    /// Lets the test call [`Cluster::advance_clock`].
    pub has_test_clock: bool,
    /// The test clock starts so far ahead.
    pub clock_ahead: Duration,
    /// See [`Options::patient`].
    pub is_patient: bool,
}

impl Options {
    /// Adds a setting, such as `inference.delay_ms=20`.
    pub fn set(mut self, setting: &str) -> Options {
        self.settings.push(setting.to_owned());
        self
    }

    pub fn with_test_clock(self) -> Options {
        Options { has_test_clock: true, ..self }.set("cluster.clock_jump_max_s=0")
    }

    /// Lets the nodes wait five times as long for each other, so that a busy machine causes no election. It is for tests
    /// that stop and cut no node.
    pub fn patient(self) -> Options {
        Options { is_patient: true, ..self }
    }

    fn failpoints(&self) -> Vec<String> {
        let mut failpoints = Vec::new();
        let mut words = self.settings.iter().chain(self.arguments.iter().flatten());
        if !words.any(|word| word.starts_with("cluster.shards=") || word.starts_with("--shards")) {
            failpoints.push(format!("shards={SHARDS}"));
        }
        if self.is_patient {
            failpoints.push(format!("patience={PATIENCE}"));
        }
        failpoints
    }
}

/// A running cluster with an operator key and a tenant without limits.
#[derive(Debug)]
pub struct Cluster {
    /// Has several handles if tests share the nodes.
    inner: Arc<launch::Cluster>,
    /// The tenant of this handle, if it is not that of the launcher.
    tenant: Option<TenantKey>,
    shards: usize,
    /// Dropped after the nodes and before the directory.
    disks: Vec<disks::SmallDisk>,
    directory: Option<tempfile::TempDir>,
}

impl Cluster {
    /// Starts `n` nodes and waits until all are ready, and every Raft group has its voters and its leader.
    pub async fn start(n: usize, options: Options) -> Result<Cluster> {
        let directory = tempfile::Builder::new().prefix("skep-test-").tempdir()?;
        let ports = options.ports.clone().map_or_else(|| free_ports(n), Ok)?;
        ensure!(ports.len() == n, "{n} nodes need {n} pairs of ports");
        let inner = launch::Cluster::open(Spec {
            binary: options.binary.clone().map_or_else(binary, Ok)?,
            directory: directory.path().to_owned(),
            ports,
            settings: options.settings.clone(),
            arguments: options.arguments.clone(),
            hosts: Vec::new(),
            flag_variables: BTreeSet::new(),
            // The nodes stay in the process group of the test, so that a kill by the test runner ends them too.
            own_groups: false,
            outlive: false,
        })?;
        let mount = |i| options.disk_mib.map(|mib| disks::SmallDisk::mount(&inner.data(i), mib));
        let disks = (0..n).filter_map(mount).collect::<Result<_>>()?;
        let mut cluster = Cluster::form(inner, disks, directory, &options).await?;
        cluster.launcher().ensure_tenant("test").await?;
        Ok(cluster)
    }

    /// Starts a cluster whose data directories exist already, from `home/node-0/data` on. It has one node, or as many
    /// as the options have ports. The keys are those of the cluster that wrote the data.
    pub async fn revive(
        home: tempfile::TempDir,
        admin_key: &str,
        tenant: &TenantKey,
        options: Options,
    ) -> Result<Cluster> {
        let ports = options.ports.clone().map_or_else(|| free_ports(1), Ok)?;
        let (admin_key, tenant) = (Some(admin_key.to_owned()), Some(tenant.clone()));
        let state = State { cluster_id: None, admin_key, tenant, nodes: Vec::new() };
        launch::write_private(&home.path().join("dev.keys"), &state)?;
        let inner = launch::Cluster::open(Spec {
            binary: binary()?,
            directory: home.path().to_owned(),
            ports,
            settings: options.settings.clone(),
            arguments: options.arguments.clone(),
            hosts: Vec::new(),
            flag_variables: BTreeSet::new(),
            own_groups: false,
            outlive: false,
        })?;
        Cluster::form(inner, Vec::new(), home, &options).await
    }

    async fn form(
        inner: launch::Cluster,
        disks: Vec<disks::SmallDisk>,
        directory: tempfile::TempDir,
        options: &Options,
    ) -> Result<Cluster> {
        STARTED.fetch_add(1, Ordering::Relaxed);
        let mut cluster = Cluster {
            inner: Arc::new(inner),
            tenant: None,
            shards: 0,
            disks,
            directory: Some(directory),
        };
        let mut failpoints = options.failpoints();
        if options.has_test_clock {
            std::fs::write(cluster.clock_file(), options.clock_ahead.as_millis().to_string())?;
            failpoints.push(format!("clock={}", cluster.clock_file().display()));
        }
        let mut variables = options.variables.clone();
        variables.push(("SKEP_FAILPOINTS".to_owned(), failpoints.join(",")));
        for i in 0..cluster.len() {
            cluster.launcher().set_variables(i, variables.clone());
        }
        cluster.launcher().form().await?;
        // The view lists the meta group too.
        cluster.shards = cluster.inner.view().await?.shards.len() - 1;
        Ok(cluster)
    }

    /// Another handle of the same nodes, with a new tenant. While it exists, no handle can stop a node.
    pub async fn share(&self) -> Result<Cluster> {
        self.check_alive()?;
        let new = NewTenant {
            name: "test".to_owned(),
            plan: Some("enterprise".to_owned()),
            overrides: Some(unlimited()),
        };
        let made = self.admins()?.create_tenant(&new, &client::new_idempotency_key()).await?.body;
        let tenant = Some(TenantKey { id: made.id, api_key: made.api_key.context("no key")? });
        Ok(Cluster {
            inner: Arc::clone(&self.inner),
            tenant,
            shards: self.shards,
            disks: Vec::new(),
            directory: None,
        })
    }

    /// Fails if a node has ended.
    pub fn check_alive(&self) -> Result<()> {
        for i in 0..self.len() {
            ensure!(self.is_alive(i), "node {i} has ended: {}", self.inner.last_stderr_line(i));
        }
        Ok(())
    }

    /// Moves the clocks of all nodes ahead at once, also of stopped ones, as if the machine had been suspended. Timers
    /// that are due by then fire; timeouts of requests and of Raft do not notice it.
    pub fn advance_clock(&self, by: Duration) -> Result<()> {
        let file = self.clock_file();
        let ahead = std::fs::read_to_string(&file).context("the options have no test clock")?;
        let next = file.with_extension("next");
        std::fs::write(&next, (ahead.parse::<u128>()? + by.as_millis()).to_string())?;
        Ok(std::fs::rename(next, file)?)
    }

    fn clock_file(&self) -> PathBuf {
        self.inner.directory().join("clock")
    }

    /// Keeps the directory after the end of the nodes, and says where it is.
    #[expect(clippy::print_stderr, reason = "a failed test must say where its logs are")]
    pub fn keep_logs(&mut self) {
        if let Some(directory) = self.directory.take() {
            eprintln!("the logs of the cluster are kept in {}", directory.keep().display());
        }
    }

    /// The launcher, for stopping nodes.
    fn unshared(&self) -> Result<&launch::Cluster> {
        ensure!(Arc::strong_count(&self.inner) == 1, SHARED);
        Ok(&self.inner)
    }

    /// The underlying launcher, for functions that `Cluster` does not offer.
    pub fn launcher(&mut self) -> &mut launch::Cluster {
        Arc::get_mut(&mut self.inner).expect(SHARED)
    }

    pub fn len(&self) -> usize {
        self.inner.len()
    }

    /// The number of shards at the start.
    pub fn shards(&self) -> usize {
        self.shards
    }

    pub fn is_empty(&self) -> bool {
        self.inner.is_empty()
    }

    /// A client for node `i` only, with the tenant's API key.
    pub fn client(&self, i: usize) -> Result<Client> {
        self.client_of(i, &self.tenant()?.api_key)
    }

    /// A client for all nodes, with the tenant's API key.
    pub fn clients(&self) -> Result<Client> {
        self.clients_of(&self.tenant()?.api_key)
    }

    /// A client for node `i` only, with the operator key.
    pub fn admin(&self, i: usize) -> Result<Client> {
        Ok(self.inner.admin_of(i)?)
    }

    /// A client for all nodes, with the operator key.
    pub fn admins(&self) -> Result<Client> {
        Ok(self.inner.admin()?)
    }

    /// Base URL of node `i`, for requests that the client library cannot send.
    pub fn url(&self, i: usize) -> String {
        self.inner.url(i)
    }

    /// The operator key.
    pub fn admin_key(&self) -> Result<&str> {
        self.inner.state().admin_key.as_deref().context("the cluster has no operator's key")
    }

    /// The tenant and its API key.
    pub fn tenant(&self) -> Result<&TenantKey> {
        let tenant = self.tenant.as_ref().or_else(|| self.inner.state().tenant.as_ref());
        tenant.context("the cluster has no tenant")
    }

    /// A client for node `i` only, with any API key.
    pub fn client_of(&self, i: usize, key: &str) -> Result<Client> {
        Ok(self.inner.client(vec![self.url(i)], Credential::key(key))?)
    }

    /// A client for all nodes, with any API key.
    pub fn clients_of(&self, key: &str) -> Result<Client> {
        Ok(self.inner.client(self.inner.urls(), Credential::key(key))?)
    }

    pub fn data(&self, i: usize) -> PathBuf {
        self.inner.data(i)
    }

    /// The disks of the nodes, if the options ask for them.
    pub fn disks(&self) -> &[disks::SmallDisk] {
        &self.disks
    }

    pub fn is_alive(&self, i: usize) -> bool {
        self.inner.is_alive(i)
    }

    pub fn pid(&self, i: usize) -> Option<u32> {
        self.inner.pid(i)
    }

    /// Index of the node that has this id in the cluster.
    pub fn index_of(&self, id: &str) -> Option<usize> {
        self.inner.index_of(id)
    }

    /// Sends SIGKILL to node `i` and waits until the process has ended.
    pub async fn kill(&self, i: usize) -> Result<()> {
        Ok(self.unshared()?.kill(i).await?)
    }

    /// Sends SIGKILL to all nodes at once.
    pub async fn kill_all(&self) -> Result<()> {
        Ok(self.unshared()?.kill_all().await?)
    }

    /// Sends SIGTERM to node `i` and returns its exit status.
    pub async fn stop(&self, i: usize) -> Result<Option<ExitStatus>> {
        Ok(self.unshared()?.stop(i).await?)
    }

    /// Sends SIGTERM to all nodes at once.
    pub async fn stop_all(&self) -> Result<()> {
        Ok(self.unshared()?.stop_all().await?)
    }

    /// Starts a stopped node and waits until it is ready.
    pub async fn restart(&mut self, i: usize) -> Result<()> {
        self.launcher().start(i)?;
        self.wait_ready(i).await
    }

    /// Starts all stopped nodes and waits until every Raft group has its voters.
    pub async fn restart_all(&mut self) -> Result<()> {
        for i in (0..self.len()).filter(|i| !self.inner.is_alive(*i)).collect::<Vec<_>>() {
            self.launcher().start(i)?;
        }
        self.wait_whole().await
    }

    /// Waits until node `i` is ready.
    pub async fn wait_ready(&self, i: usize) -> Result<()> {
        Ok(self.inner.wait_ready(i, READY_WITHIN).await?)
    }

    /// Waits until all nodes are ready and every Raft group has its voters.
    pub async fn wait_whole(&self) -> Result<()> {
        Ok(self.inner.wait_formed(READY_WITHIN).await?)
    }

    /// Waits until every node has all writes in its checkpoints, see [`inline::wait_checkpoints`].
    pub async fn wait_checkpoints(&self) -> Result<()> {
        self.digests().await?;
        for i in 0..self.len() {
            inline::wait_checkpoints(&self.admin(i)?).await?;
        }
        Ok(())
    }

    /// Returns the digest of every Raft group. Fails if live replicas of a group have different digests.
    pub async fn digests(&self) -> Result<Digests> {
        Ok(self.inner.digests(DIGESTS_WITHIN).await?)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.keep_logs();
        }
    }
}

/// Number of clusters that this process has started.
pub fn clusters_started() -> usize {
    STARTED.load(Ordering::Relaxed)
}

/// Path of the `skep` binary: `SKEP_BIN`, or the one that cargo built with this program.
pub fn binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("SKEP_BIN") {
        return std::path::absolute(&path).context("SKEP_BIN");
    }
    let program = std::env::current_exe()?;
    // Test programs are in `deps`, one level below the binaries.
    let mut beside = program.ancestors().skip(1).take(2).map(|folder| folder.join("skep"));
    let found = beside.find(|path| path.is_file());
    found.context("no skep: run `cargo test`, or set SKEP_BIN")
}
