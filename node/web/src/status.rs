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
    /// The conditions under which a load balancer should send requests to this node.
    fn traffic_checks(&self) -> Vec<Check> {
        self.checks()
    }
    /// The details that `/readyz?verbose` shows besides the checks.
    fn report(&self) -> Option<Report> {
        None
    }
    /// The protocol versions, as far as they are known.
    fn wire(&self) -> ProtocolVersions {
        let ProtocolRange { min, max } = ProtocolRange::SUPPORTED;
        ProtocolVersions { active: None, min, max }
    }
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
