//! Metrics of the cluster's state, read at each scrape. Invariant: each scrape fills its own set of metrics, so
//! that scrapes at the same time do not mix.

pub mod books;
pub(super) mod members;
mod storage;

use actors::System;
use actors::remote::{ClusterTransport, PeerState, PeerTransport as _};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, IntCounterVec, IntGauge, IntGaugeVec, Opts};
use protocol::jobs::{Priority, TaskState};

use crate::autoscale::{Gauges, Monitor};
use members::Members;
use storage::Storage;

/// Collects the metrics of Raft, peers and queues.
#[derive(Debug)]
pub struct ClusterState {
    system: System,
    transport: ClusterTransport,
    monitor: Monitor,
    /// Describes the metrics to the registry; it is never filled.
    described: Figures,
}

/// The metrics of one scrape.
#[derive(Debug)]
struct Figures {
    queue: IntGaugeVec,
    applied: IntGaugeVec,
    leads: IntGaugeVec,
    lag: IntGaugeVec,
    log: IntGaugeVec,
    standby: GaugeVec,
    storage: Storage,
    members: Members,
    load: Gauges,
    mailbox: IntGaugeVec,
    outstanding: IntGauge,
    peers_up: IntGauge,
    active: IntGauge,
    certificate: IntGauge,
    cache: IntGauge,
    refused: IntCounterVec,
}

impl ClusterState {
    /// Observes a running node.
    pub fn new(
        system: System,
        transport: ClusterTransport,
        monitor: Monitor,
    ) -> Result<Self, prometheus::Error> {
        Ok(Self { system, transport, monitor, described: Figures::new()? })
    }
}

impl Figures {
    fn new() -> Result<Self, prometheus::Error> {
        let by =
            |name: &str, help: &str, label: &str| IntGaugeVec::new(Opts::new(name, help), &[label]);
        Ok(Self {
            queue: by("job_queue_depth", "Open tasks of owned shards", "priority")?,
            applied: by("raft_applied_index", "Last applied entry, by group", "group")?,
            leads: by("raft_leader", "1 for each group that this node leads", "group")?,
            lag: by(
                "raft_lag_entries",
                "Log entries by which the slowest follower of a led group is behind",
                "group",
            )?,
            log: by("raft_log_entries", "Entries in the log, by group", "group")?,
            standby: GaugeVec::new(
                Opts::new(
                    "standby_lag_seconds",
                    "Age of the oldest write that the copies of a region may lack",
                ),
                &["region"],
            )?,
            storage: Storage::new()?,
            members: Members::new()?,
            load: Gauges::new()?,
            mailbox: by("mailbox_depth", "Waiting messages, by owned shard", "group")?,
            outstanding: IntGauge::new(
                "limit_quota_outstanding",
                "Requests lent to nodes and not used yet, of owned shards",
            )?,
            peers_up: IntGauge::new("peers_up", "Reachable peers")?,
            active: IntGauge::new(
                "worker_active_tasks",
                "Batches that wait for a slot or use one",
            )?,
            certificate: IntGauge::new(
                "certificate_expiry_seconds",
                "Time until the certificate for peers expires",
            )?,
            cache: IntGauge::new("cache_size_bytes", "Size of cached results in memory")?,
            refused: IntCounterVec::new(
                Opts::new("peer_connections_refused_total", "Refused connections between nodes"),
                &["cause"],
            )?,
        })
    }

    fn all(&self) -> Vec<&dyn Collector> {
        let mut all = self.storage.all().to_vec();
        all.extend([
            &self.lag as &dyn Collector,
            &self.log,
            &self.standby,
            &self.queue,
            &self.applied,
            &self.leads,
            &self.mailbox,
            &self.outstanding,
            &self.peers_up,
            &self.active,
            &self.certificate,
            &self.cache,
            &self.refused,
        ]);
        all.extend(self.members.all());
        all.extend(self.load.all());
        all
    }

    fn fill(&self, system: &System, transport: &ClusterTransport) {
        self.storage.fill(system);
        self.cache.set(system.cache.bytes() as i64);
        self.members.fill(system, transport);
        let mut outstanding = 0;
        for group in system.host.groups() {
            let id = group.id().to_string();
            self.applied.with_label_values(&[&id]).set(group.applied() as i64);
            let leads = group.leadership().borrow().owned.is_some();
            self.leads.with_label_values(&[&id]).set(i64::from(leads));
            self.log.with_label_values(&[&id]).set(group.log_entries() as i64);
            if leads {
                let lag = group.members().iter().filter_map(|member| member.lag).max();
                self.lag.with_label_values(&[&id]).set(lag.unwrap_or(0) as i64);
                self.count_tasks(&group);
                outstanding += group.view().limits.outstanding();
            }
        }
        self.outstanding.set(outstanding as i64);
        for (group, depth) in system.router.depths() {
            self.mailbox.with_label_values(&[&group.to_string()]).set(depth as i64);
        }
        let states = transport.states().borrow().clone();
        let up = states.values().filter(|state| matches!(state, PeerState::Up { .. })).count();
        self.peers_up.set(up as i64);
        self.active.set(system.slots.depth() as i64);
        self.fill_trust(system);
        self.fill_standbys(system);
    }

    fn fill_standbys(&self, system: &System) {
        let Some(map) = system.host.map().borrow().clone() else { return };
        for (region, _) in map.regions().into_iter().filter(|(_, it)| it.standby.is_some()) {
            let lag_s =
                system.standbys.lag_of(&map, region).map_or(f64::INFINITY, |lag| lag.as_secs_f64());
            self.standby.with_label_values(&[region.as_str()]).set(lag_s);
        }
    }

    fn fill_trust(&self, system: &System) {
        let trust = system.host.peers().trust();
        let left_ms = trust.expires_at().ms_since(base::clock::wall());
        self.certificate.set((left_ms / 1000) as i64);
        for (reason, count) in trust.refusals().counts() {
            self.refused.with_label_values(&[reason.name()]).inc_by(count);
        }
    }

    fn count_tasks(&self, group: &raft::Group) {
        let view = group.view();
        for priority in [Priority::Low, Priority::Normal, Priority::High, Priority::Urgent] {
            let jobs = view.jobs.open().filter(|(_, job)| job.priority() == priority);
            let open =
                |state: &TaskState| matches!(state, TaskState::Queued | TaskState::Leased(_));
            let tasks = jobs.flat_map(|(_, job)| &job.tasks).filter(|task| open(&task.state));
            self.queue.with_label_values(&[priority.name()]).add(tasks.count() as i64);
        }
    }
}

impl Collector for ClusterState {
    fn desc(&self) -> Vec<&Desc> {
        self.described.all().into_iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        // The names are constants, and `described` was made with the same ones.
        let figures =
            Figures::new().unwrap_or_else(|error| unreachable!("invalid metric: {error}"));
        figures.fill(&self.system, &self.transport);
        figures.load.fill(&self.system, &self.monitor);
        figures.all().into_iter().flat_map(Collector::collect).collect()
    }
}
