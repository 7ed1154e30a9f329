//! How often an idle node speaks. Every node reports to every other, so in a large cluster the reports would be most
//! of its work. There, an unchanged report is repeated less often, and all that wait for one wait longer.
//!
//! All nodes take the pace from the cluster map. A change of a node's load or state is always reported at once.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use protocol::nodes::ClusterMap;
use protocol::versions::ProtocolRange;

/// A cluster with more nodes is large.
const SMALL_NODES_MAX: usize = 8;
const LARGE_FACTOR: u32 = 5;

/// A process has one node, as it has one transport.
static FACTOR: AtomicU32 = AtomicU32::new(1);

/// Sets the pace for a new cluster map.
pub fn follow(map: &ClusterMap) {
    FACTOR.store(factor_of(map.nodes.len(), map.protocol_version), Ordering::Relaxed);
}

/// Converts an interval or a time limit of a small cluster to that of this one.
pub(crate) fn stretched(time: Duration) -> Duration {
    time * factor()
}

/// The number by which [`stretched`] multiplies.
pub(crate) fn factor() -> u32 {
    FACTOR.load(Ordering::Relaxed)
}

fn factor_of(nodes: usize, protocol_version: u16) -> u32 {
    let is_known = protocol_version >= ProtocolRange::RARE_REPORTS;
    if is_known && nodes > SMALL_NODES_MAX { LARGE_FACTOR } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_cluster_slows_down_only_when_no_node_expects_the_earlier_pace() {
        let factors =
            [(8, 14), (9, 14), (200, 13)].map(|(nodes, version)| factor_of(nodes, version));
        assert_eq!(factors, [1, 5, 1]);
    }
}
