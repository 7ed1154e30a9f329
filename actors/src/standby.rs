//! Measures how far the standby copies on this node are behind, and tells every node.
//!
//! Invariant: a copy has the entries and the blobs of all writes that were acknowledged longer ago than its lag. It
//! knows that from a linearizable read, so the measure depends on no clock of another node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use blobs::Blobs;
use bytes::Bytes;
use protocol::nodes::ClusterMap;
use protocol::{GroupId, Name, ReplicaId, codec};
use raft::{Group, NodeHost};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use tracing::debug;

use crate::remote::{Envelope, PeerTransport};

/// Envelope kind: the lag of each copy on the sender in milliseconds. It gets no answer.
pub(crate) const KIND_STANDBY: u16 = 27;
/// Interval between two measurements, and between two reports.
const INTERVAL: Duration = Duration::from_millis(200);
/// Longest wait for the entries of one measurement.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(30);

/// The lags of all standby copies. Clones share the same data.
#[derive(Clone, Debug, Default)]
pub struct Standbys {
    /// The moment until which each copy has all writes.
    complete_at: Arc<Mutex<BTreeMap<ReplicaId, Instant>>>,
}

impl Standbys {
    /// The lag of a copy. It grows while the copy or its report is held up. `None` if it has never been complete since
    /// the start of its node.
    #[must_use]
    pub fn lag(&self, copy: ReplicaId) -> Option<Duration> {
        self.all().get(&copy).map(Instant::elapsed)
    }

    /// The largest lag of the copies of a region; `None` if a shard has no copy, or one with an unknown lag.
    #[must_use]
    pub fn lag_of(&self, map: &ClusterMap, region: &Name) -> Option<Duration> {
        let mut lags = map.shards_in(Some(region)).map(|(_, at)| self.lag(at.copy()?.0));
        lags.try_fold(Duration::ZERO, |most, lag| Some(most.max(lag?)))
    }

    /// Stores the report of another node.
    pub(crate) fn receive(&self, payload: &[u8]) {
        let Ok(lags) = codec::decode::<Vec<(ReplicaId, u64)>>(payload) else { return };
        let at = |(copy, ms)| Some((copy, Instant::now().checked_sub(Duration::from_millis(ms))?));
        self.all().extend(lags.into_iter().filter_map(at));
    }

    /// Follows the copies on this node, for as long as the process runs.
    pub(crate) async fn run(
        self,
        host: Arc<NodeHost>,
        blobs: Blobs,
        transport: Arc<dyn PeerTransport>,
    ) {
        let mut maps = host.map();
        let mut tasks = JoinSet::new();
        let mut followed = BTreeMap::<ReplicaId, AbortHandle>::new();
        let mut ticks = raft::ticks::ticks(INTERVAL);
        loop {
            let map = maps.borrow_and_update().clone();
            let copies = map
                .iter()
                .flat_map(|map| map.shards())
                .filter_map(|(id, at)| Some((at.copy()?.0, id)));
            let copies: BTreeMap<ReplicaId, GroupId> = copies.collect();
            self.all().retain(|copy, _| copies.contains_key(copy));
            followed
                .extract_if(.., |copy, _| !copies.contains_key(copy))
                .for_each(|(_, task)| task.abort());
            while tasks.try_join_next().is_some() {}
            for (&copy, &id) in &copies {
                let Some(group) = host.group(id).filter(|group| group.replica() == copy) else {
                    continue;
                };
                let follow = || self.clone().follow(Arc::clone(&host), blobs.clone(), group);
                followed.entry(copy).or_insert_with(|| tasks.spawn(follow()));
            }
            if !followed.is_empty() {
                self.report(followed.keys().copied(), &*transport);
            }
            if copies.values().any(|&id| {
                map.as_ref().is_some_and(|map| map.replica_on(id, host.node()).is_some())
            }) {
                ticks.tick().await;
            } else if maps.changed().await.is_err() {
                return;
            }
        }
    }

    async fn follow(self, host: Arc<NodeHost>, blobs: Blobs, group: Group) {
        let mut ticks = raft::ticks::ticks(INTERVAL);
        let mut checked = None;
        loop {
            ticks.tick().await;
            let began = Instant::now();
            if group.follow(host.peers(), FOLLOW_TIMEOUT).await
                && let Some(now) = blobs.fetch_since(&group, checked).await
            {
                checked = Some(now);
                self.all().insert(group.replica(), began);
            }
        }
    }

    fn report(&self, copies: impl Iterator<Item = ReplicaId>, transport: &dyn PeerTransport) {
        let lags: Vec<_> =
            copies.filter_map(|copy| Some((copy, self.lag(copy)?.as_millis() as u64))).collect();
        let Ok(payload) = codec::encode(&lags) else { return };
        let envelope = Envelope::new(KIND_STANDBY, 0, Bytes::from(payload));
        for peer in transport.peers_up() {
            if let Err(error) = transport.send_unacked(peer, envelope.clone()) {
                // The next report replaces this one.
                debug!(peer, %error, "lag not sent to peer");
            }
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<ReplicaId, Instant>> {
        self.complete_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
