//! Loads a version on every live node before it serves. The node that handles the operator's request asks all nodes
//! again and again, until each has loaded the version or one reports a failure.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use protocol::{NodeId, codec};
use raft::boxed;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Key, Models, locked};
use crate::remote::{Envelope, PeerState, PeerTransport, ReplyFrame};

/// Envelope kind: a [`Key`] to load, answered with a [`LoadStatus`] at once.
pub(crate) const KIND_WARM: u16 = 11;
/// Time that all nodes have to load a version.
const WARM_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const STATUS_TIMEOUT_MS: u32 = 2_000;
/// A node that does not answer for this long, although it is connected, counts as late.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// State of a version on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LoadStatus {
    Ready,
    Loading,
    Failed(String),
}

/// Why a version is not loaded on every node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WarmupError {
    #[error("{node} cannot serve version {version}: {why}")]
    Failed { node: NodeId, version: u32, why: String },
    #[error("{node} has not loaded version {version} within {} s", WARM_TIMEOUT.as_secs())]
    Late { node: NodeId, version: u32 },
}

impl Models {
    /// Returns when the versions are loaded on every live node.
    #[boxed]
    pub async fn warm_everywhere(&self, keys: &[Key]) -> Result<(), WarmupError> {
        let me = self.inner.host.node();
        let others = self.living();
        for &key in keys {
            let here = async {
                let ready = self.ready(key).await.map(drop);
                ready.map_err(|why| WarmupError::Failed {
                    node: me,
                    version: key.1,
                    why: why.to_string(),
                })
            };
            let there = join_all(others.iter().map(|&node| self.warm_on(node, key)));
            let (here, there) = tokio::join!(here, there);
            here?;
            there.into_iter().collect::<Result<(), WarmupError>>()?;
        }
        Ok(())
    }

    /// The other nodes that are up. A node that is down loads the serving versions when it is back.
    fn living(&self) -> Vec<NodeId> {
        let (Some(map), Some(transport)) = (self.map(), self.inner.transport.get()) else {
            return Vec::new();
        };
        let states = transport.states();
        let states = states.borrow();
        let up = |node: &NodeId| matches!(states.get(&node.0), Some(PeerState::Up { .. }));
        map.nodes.keys().copied().filter(up).collect()
    }

    async fn warm_on(&self, node: NodeId, key: Key) -> Result<(), WarmupError> {
        let Some(transport) = self.inner.transport.get() else { return Ok(()) };
        let (begun, mut heard) = (Instant::now(), Instant::now());
        while begun.elapsed() < WARM_TIMEOUT && heard.elapsed() < RESPONSE_TIMEOUT {
            match request_status(transport, node, key).await {
                Some(LoadStatus::Ready) => return Ok(()),
                Some(LoadStatus::Failed(why)) => {
                    return Err(WarmupError::Failed { node, version: key.1, why });
                }
                Some(LoadStatus::Loading) => heard = Instant::now(),
                // The node is down, so it is not waited for: it loads the serving versions when it is back.
                None if !self.living().contains(&node) => return Ok(()),
                None => {}
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(WarmupError::Late { node, version: key.1 })
    }

    /// Loads a version that another node asks for, and returns its state.
    pub(crate) async fn warm_here(&self, key: Key) -> LoadStatus {
        if self.held(key).is_some() {
            return LoadStatus::Ready;
        }
        if let Some(why) = locked(&self.inner.failed).remove(&key) {
            return LoadStatus::Failed(why);
        }
        // This node's cluster map may be older than that of the other node.
        if self.inner.host.sync_map().await.is_ok() && self.inner.turn.try_lock().is_ok() {
            let models = self.clone();
            tokio::spawn(async move { models.ready(key).await.map(drop) });
        }
        LoadStatus::Loading
    }
}

async fn request_status(
    transport: &Arc<dyn PeerTransport>,
    node: NodeId,
    key: Key,
) -> Option<LoadStatus> {
    let payload = codec::encode(&key).ok()?;
    let mut envelope = Envelope::new(KIND_WARM, u64::from(key.1), Bytes::from(payload));
    envelope.deadline_remaining_ms = STATUS_TIMEOUT_MS;
    match transport.call(node.0, envelope).await {
        Ok(ReplyFrame::Ok(answer)) => codec::decode(&answer).ok(),
        Ok(_) | Err(_) => None,
    }
}
