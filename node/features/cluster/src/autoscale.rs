//! `/autoscale`: how many nodes the backlog of the cluster and the resources of this node ask for.

use actors::System;
use actors::jobs::WorkerState;
use axum::Json;
use prometheus::core::Collector;
use prometheus::{GaugeVec, IntGauge, Opts};
use protocol::nodes::{NODES_MAX, REPLICAS};
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::error::Problem;
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;

use crate::machine::Fill;

mod monitor;

pub use monitor::Monitor;
use monitor::{Cores, Resources};

/// Time for the backlog above which another node is worthwhile.
const DRAIN_S: f64 = 30.0;
/// Utilization above which another node is worthwhile. The rest is room for bursts and for the work of a failed node.
const CPU_TARGET: f64 = 0.7;
const MEMORY_TARGET: f64 = 0.8;
const DISK_TARGET: f64 = 0.8;
/// Largest growth at a time, because measurements under load are only roughly right.
const GROWTH_MAX: u64 = 2;

/// Response of `/autoscale`.
#[derive(Debug, Serialize, ToSchema)]
struct Load {
    /// Time that the cluster needs for its backlog at its recent speed, relative to the allowed 30 s: 1.0 is full.
    pressure: f64,
    /// Nodes that are up and take tasks.
    nodes: u64,
    /// Nodes that would bring the pressure to 1.0, at most twice as many as now; at least three if there are
    /// three, because groups need three replicas.
    desired_nodes: u64,
    /// Earlier name of `desired_nodes`.
    #[schema(deprecated)]
    wanted: u64,
    /// Nodes that are enough for backlog, CPU, memory and disk: the largest of the four `desired_nodes`.
    recommended_nodes: u64,
    /// The vectors and verdicts that stored documents lack. They count towards the pressure.
    derived: DerivedLoad,
    /// The CPU of the answering node over the last minute; null if it is unknown, as in the first second.
    cpu: Option<CpuLoad>,
    /// The memory of the answering node, without cached files; null if it is unknown.
    memory: Option<SpaceLoad>,
    /// The disk of the answering node's data directory; null if it is unknown.
    disk: Option<SpaceLoad>,
}

/// The derived work that waits in the cluster.
#[derive(Debug, Default, Serialize, ToSchema)]
struct DerivedLoad {
    /// A document counts once for its vectors and once for its verdicts.
    pending_documents: u64,
    /// The time that all slots together need for them.
    drain_s: f64,
}

/// The use of the CPU by a node's control group if that has a limit, else by its machine.
#[derive(Debug, Serialize, ToSchema)]
struct CpuLoad {
    used_cores: f64,
    total_cores: f64,
    /// The used part, from 0 to 1.
    utilization: f64,
    /// Nodes that would bring the utilization to 0.7, if all nodes are like this one.
    desired_nodes: u64,
}

/// The use of a node's memory or disk.
#[derive(Debug, Serialize, ToSchema)]
struct SpaceLoad {
    used_bytes: u64,
    total_bytes: u64,
    /// The used part, from 0 to 1.
    utilization: f64,
    /// Nodes that would bring the utilization to 0.8, if all nodes are like this one.
    desired_nodes: u64,
}

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(autoscale), Guards::OPEN.at_every_version())
}

/// How many nodes does this load need
#[utoipa::path(get, path = "/autoscale", tag = "operations",
    operation_id = "operations_autoscale", responses(
    (status = 200, description = "Backlog, CPU, memory and disk, and the nodes that they need", body = Load),
))]
async fn autoscale(app: App, _: NoQuery) -> Result<Json<Load>, Problem> {
    Ok(Json(Load::now(&app.system, app.feature()?)))
}

impl Load {
    fn now(system: &System, monitor: &Monitor) -> Self {
        let loads = system.workers.loads();
        let working = loads.values().filter(|load| load.state == WorkerState::Working);
        let working: Vec<_> = working.collect();
        let backlog: u64 =
            system.cluster_stats.all().values().map(|node_stats| node_stats.backlog).sum();
        // Leased tasks are in both numbers; scans are only in that of the nodes.
        let documents = loads.values().map(|load| load.documents).sum::<u64>().max(backlog);
        let per_s: f64 = working.iter().map(|load| load.documents_per_s()).sum();
        let waiting = system.cluster_stats.derived.total();
        let slots: u32 = working.iter().map(|load| load.slots).sum();
        let derived = DerivedLoad {
            pending_documents: waiting.documents,
            drain_s: (waiting.time / slots.max(1)).as_secs_f64(),
        };
        let drain_s = documents as f64 / per_s.max(0.001) + derived.drain_s;
        let map = system.host.map().borrow().clone();
        let members = map.iter().flat_map(|map| map.nodes.values()).filter(|it| it.takes_more());
        let load = Self::of(working.len().max(1) as u64, drain_s, monitor.latest());
        Self { derived, ..load }.with_members(members.count() as u64)
    }

    /// A cluster should not shrink while some of its nodes are down.
    fn with_members(mut self, members: u64) -> Self {
        if self.nodes < members {
            self.recommended_nodes = self.recommended_nodes.max(members);
        }
        self
    }

    /// The load of a cluster with this number of nodes that needs `drain_s` seconds for its backlog.
    fn of(nodes: u64, drain_s: f64, resources: Resources) -> Self {
        let pressure = drain_s / DRAIN_S;
        let desired_nodes = desired(nodes, pressure);
        let cpu = resources.cpu.map(|cores| CpuLoad::of(nodes, cores));
        let memory = resources.memory.map(|fill| SpaceLoad::of(nodes, fill, MEMORY_TARGET));
        let disk = resources.disk.map(|fill| SpaceLoad::of(nodes, fill, DISK_TARGET));
        let for_cpu = cpu.iter().map(|cpu| cpu.desired_nodes);
        let for_space = memory.iter().chain(&disk).map(|space| space.desired_nodes);
        let recommended_nodes = for_cpu.chain(for_space).fold(desired_nodes, u64::max);
        let wanted = desired_nodes;
        let derived = DerivedLoad::default();
        Self {
            pressure,
            nodes,
            desired_nodes,
            wanted,
            recommended_nodes,
            derived,
            cpu,
            memory,
            disk,
        }
    }
}

impl CpuLoad {
    fn of(nodes: u64, cores: Cores) -> Self {
        let utilization = cores.used / cores.total;
        let desired_nodes = desired(nodes, utilization / CPU_TARGET);
        Self { used_cores: cores.used, total_cores: cores.total, utilization, desired_nodes }
    }
}

impl SpaceLoad {
    fn of(nodes: u64, Fill { used_bytes, total_bytes }: Fill, target: f64) -> Self {
        let utilization = (used_bytes as f64 / total_bytes.max(1) as f64).min(1.0);
        let desired_nodes = desired(nodes, utilization / target);
        Self { used_bytes, total_bytes, utilization, desired_nodes }
    }
}

/// The nodes that would bring a load to 1.0, within the limits of one step.
fn desired(nodes: u64, load: f64) -> u64 {
    let least = nodes.min(REPLICAS as u64);
    let most = (nodes * GROWTH_MAX).min(NODES_MAX as u64);
    ((nodes as f64 * load).ceil() as u64).clamp(least, most.max(least))
}

/// The figures of `/autoscale` as metrics.
#[derive(Debug)]
pub(crate) struct Gauges {
    utilization: GaugeVec,
    recommended: IntGauge,
}

impl Gauges {
    pub(crate) fn new() -> Result<Self, prometheus::Error> {
        let help = "Used part of the cpu, memory or disk of this node";
        Ok(Self {
            utilization: GaugeVec::new(Opts::new("utilization_ratio", help), &["resource"])?,
            recommended: IntGauge::new(
                "recommended_nodes",
                "Nodes that the backlog and the resources of this node ask for",
            )?,
        })
    }

    pub(crate) fn all(&self) -> [&dyn Collector; 2] {
        [&self.utilization, &self.recommended]
    }

    pub(crate) fn fill(&self, system: &System, monitor: &Monitor) {
        let load = Load::now(system, monitor);
        self.recommended.set(load.recommended_nodes as i64);
        for (resource, utilization) in [
            ("cpu", load.cpu.map(|cpu| cpu.utilization)),
            ("memory", load.memory.map(|memory| memory.utilization)),
            ("disk", load.disk.map(|disk| disk.utilization)),
        ] {
            let Some(utilization) = utilization else { continue };
            self.utilization.with_label_values(&[resource]).set(utilization);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_down_keeps_the_cluster_from_shrinking() {
        let idle = |up| Load::of(up, 0.0, Resources::default()).with_members(6).recommended_nodes;
        assert_eq!([6, 5].map(idle), [3, 6]);
    }

    #[test]
    fn the_desired_nodes_follow_the_time_that_the_backlog_takes() {
        let load = |nodes, drain_s| Load::of(nodes, drain_s, Resources::default());
        let nodes = |nodes, drain_s| load(nodes, drain_s).desired_nodes;
        assert_eq!(nodes(3, 0.0), 3, "three replicas need three nodes");
        assert_eq!(nodes(1, 0.0), 1);
        assert_eq!(nodes(6, 15.0), 3);
        assert_eq!(nodes(6, 30.0), 6);
        assert_eq!(nodes(6, 31.0), 7);
        assert_eq!(nodes(6, 3_000.0), 12, "no more than twice as many at once");
        assert_eq!(nodes(150, 3_000.0), 200);
        assert!((load(3, 60.0).pressure - 2.0).abs() < 1e-9);
    }

    #[test]
    fn the_scarcest_resource_decides_and_leaves_the_figures_of_the_backlog_alone() {
        let nodes = |drain_s, cpu: u32, memory, disk| {
            let percent = |used_bytes| Some(Fill { used_bytes, total_bytes: 100 });
            let cpu = Some(Cores { used: f64::from(cpu), total: 100.0 });
            let resources = Resources { cpu, memory: percent(memory), disk: percent(disk) };
            let load = Load::of(10, drain_s, resources);
            (load.desired_nodes, load.recommended_nodes)
        };
        assert_eq!(nodes(0.0, 1, 1, 1), (3, 3));
        assert_eq!(nodes(0.0, 69, 79, 79), (3, 10));
        assert_eq!(nodes(0.0, 75, 1, 1), (3, 11));
        assert_eq!(nodes(0.0, 1, 90, 1), (3, 12));
        assert_eq!(nodes(0.0, 1, 1, 100), (3, 13));
        assert_eq!(nodes(0.0, 1, 1, 60), (3, 8), "an idle cluster keeps room for its data");
        assert_eq!(nodes(45.0, 75, 90, 100), (15, 15));
    }
}
