//! The state of the node, for the probes and the outermost layer.

use axum::http::HeaderValue;
use protocol::versions::ProtocolRange;
use serde::Serialize;
use utoipa::ToSchema;

use crate::report::{ProtocolVersions, Report};

/// The state of the node that the probes report.
pub trait Status: Send + Sync + 'static {
    /// The node id for `Skep-Node`, once it is known.
    fn node(&self) -> Option<HeaderValue>;
    /// The conditions of readiness. The node is ready when all of them hold.
    fn checks(&self) -> Vec<Check>;
    /// The details that `/readyz?verbose` shows besides the checks.
    fn report(&self) -> Option<Report> {
        None
    }
    /// The protocol versions, as far as they are known.
    fn wire(&self) -> ProtocolVersions {
        let ProtocolRange { min, max } = ProtocolRange::SUPPORTED;
        ProtocolVersions { active: None, min, max }
    }
    /// The load of the cluster, for autoscalers.
    fn load(&self) -> Load;
}

/// One condition of readiness.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct Check {
    /// Its name, e.g. `model_warm`.
    pub name: &'static str,
    /// Whether it holds.
    pub ok: bool,
    /// Details for people.
    pub detail: String,
}

/// Response of `/autoscale`.
#[derive(Debug, Clone, Copy, Serialize, ToSchema)]
pub struct Load {
    /// Time that the cluster needs for its backlog at its recent speed, relative to the allowed 30 s: 1.0 is full.
    pub pressure: f64,
    /// Nodes that are up and take tasks.
    pub nodes: u64,
    /// Nodes that would bring the pressure to 1.0, at most twice as many as now; at least three if there are
    /// three, because groups need three replicas.
    pub desired_nodes: u64,
    /// Earlier name of `desired_nodes`.
    #[schema(deprecated)]
    pub wanted: u64,
}

impl Load {
    /// Sets the earlier name, too.
    #[must_use]
    pub fn new(pressure: f64, nodes: u64, desired_nodes: u64) -> Self {
        Self { pressure, nodes, desired_nodes, wanted: desired_nodes }
    }
}
