//! The derived work that waits in the whole cluster. A node with some tells the others.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use protocol::{NodeId, TenantId, codec};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::idle;
use crate::remote::Envelope;

/// Envelope kind: the [`Backlog`] of a node's shards, which gets no answer.
pub(crate) const KIND_DERIVED_BACKLOG: u16 = 30;
const AGE_MAX: Duration = Duration::from_millis(2_500);

/// Documents that lack vectors or verdicts, and the time that one slot would need for them.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Backlog {
    pub documents: u64,
    pub time: Duration,
}

impl std::iter::Sum for Backlog {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |a, b| Self {
            documents: a.documents + b.documents,
            time: a.time + b.time,
        })
    }
}

/// Clones share the same data.
#[derive(Clone, Debug, Default)]
pub struct DerivedBacklog(Arc<Mutex<Reports>>);

#[derive(Debug, Default)]
struct Reports {
    own: BTreeMap<TenantId, Backlog>,
    peers: BTreeMap<NodeId, (Backlog, Instant)>,
}

impl DerivedBacklog {
    /// The backlog of all nodes.
    #[must_use]
    pub fn total(&self) -> Backlog {
        let mut reports = self.reports();
        reports.peers.retain(|_, (_, at)| at.elapsed() < idle::stretched(AGE_MAX));
        reports
            .own
            .values()
            .chain(reports.peers.values().map(|(backlog, _)| backlog))
            .copied()
            .sum()
    }

    pub(crate) fn set(&self, tenant: TenantId, backlog: Backlog) {
        match backlog.documents {
            0 => self.reports().own.remove(&tenant),
            _ => self.reports().own.insert(tenant, backlog),
        };
    }

    /// The report of this node; `None` without a backlog.
    pub(crate) fn report(&self) -> Option<Envelope> {
        let own: Backlog = self.reports().own.values().copied().sum();
        let payload = codec::encode(&own).ok().filter(|_| own.documents > 0)?;
        Some(Envelope::new(KIND_DERIVED_BACKLOG, 0, Bytes::from(payload)))
    }

    pub(crate) fn receive(&self, node: NodeId, payload: &[u8]) {
        if let Ok(backlog) = codec::decode(payload) {
            self.reports().peers.insert(node, (backlog, Instant::now()));
        }
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
