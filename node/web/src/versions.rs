//! Holds back the work that some nodes of the cluster cannot read yet.
//!
//! Invariant: below [`ProtocolRange::OLDEST_SERVED`] no timer or task of a feature runs, and an operation only if its
//! guards say `at_every_version`. So features check no version up to that one.

use protocol::versions::ProtocolRange;
use raft::NodeHost;

use crate::error::{Code, Outcome, Problem};

/// 503 unless the active version is at least the needed one.
pub(crate) fn check(active: Option<u16>, needed: u16) -> Result<(), Problem> {
    let detail = match active {
        Some(active) if active >= needed => return Ok(()),
        Some(active) if active < ProtocolRange::OLDEST_SERVED => format!(
            "protocol version {needed} is needed, {active} is active: this node serves once all nodes are upgraded"
        ),
        Some(active) => format!(
            "protocol version {needed} is needed, {active} is active: an upgrade is in progress"
        ),
        None => "the cluster map is not known yet".to_owned(),
    };
    Err(Problem::new(Code::NotReady).detail(detail).outcome(Outcome::NotApplied))
}

/// Waits until the active version is one at which this build serves tenants.
pub(crate) async fn until_served(host: &NodeHost) {
    let mut map = host.map();
    let served = map.wait_for(|map| {
        map.as_ref().is_some_and(|map| map.protocol_version >= ProtocolRange::OLDEST_SERVED)
    });
    // The host has the sender, so the wait cannot fail.
    let _ = served.await;
}
