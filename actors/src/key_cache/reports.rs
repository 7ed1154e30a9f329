//! Reports the [`tallies`] and the [`measures`] of this node to the owners. Invariant: a tally is sent again only if the owner has certainly
//! not applied it, so nothing is counted twice.

use std::collections::BTreeMap;
use std::time::Duration;

use base::tallies;
use base::tallies::measures;
use futures::future::{join, join_all};
use protocol::billing::{TALLIES_MAX, Tallied, Tally};
use protocol::measures::{MEASURES_MAX, Measured};
use protocol::nodes::ClusterMap;
use protocol::versions::ProtocolRange;
use protocol::{Command, GroupId};
use raft::boxed;

use super::KeyCache;

/// Interval between two reports of meters, and between two of resources.
const METERS_EVERY_US: u64 = 5_000_000;
const RESOURCES_EVERY_US: u64 = 60_000_000;
const MEASURES_EVERY_US: u64 = 15_000_000;
/// Longest wait of a node that stops for the owners, which may be stopping too.
const DRAIN_WITHIN: Duration = Duration::from_secs(1);

/// The times at which this node last reported.
#[derive(Debug)]
pub(super) struct Reported {
    meters_us: u64,
    resources_us: u64,
    measures_us: u64,
}

impl Reported {
    pub(super) fn at(now_us: u64) -> Self {
        Self { meters_us: now_us, resources_us: now_us, measures_us: now_us }
    }
}

impl KeyCache {
    /// Sends the tallies that are due, in the background.
    pub(super) fn report_tallies(&self, last: &mut Reported, now_us: u64) {
        if now_us < last.meters_us + METERS_EVERY_US {
            return;
        }
        last.meters_us = now_us;
        let with_resources = now_us >= last.resources_us + RESOURCES_EVERY_US;
        if with_resources {
            last.resources_us = now_us;
        }
        let Some(map) = self.inner.router.get().and_then(|router| router.map()) else { return };
        if now_us >= last.measures_us + MEASURES_EVERY_US {
            last.measures_us = now_us;
            self.report_measures(&map);
        }
        for (group, all) in self.take_tallies(&map, with_resources) {
            tokio::spawn(self.clone().send_tallies(group, all));
        }
    }

    /// Reports the meters and returns the quota batches, for a node that has answered its last request.
    #[boxed]
    pub async fn drain(&self) {
        let Some(map) = self.inner.router.get().and_then(|router| router.map()) else { return };
        let mut reports = Vec::new();
        for (group, all) in self.take_tallies(&map, false) {
            reports.push(self.clone().send_tallies(group, all));
        }
        let mut of_shards = BTreeMap::<GroupId, Vec<_>>::new();
        for key in self.ended(self.inner.table.find(|key| key.remaining() > 0)) {
            of_shards.entry(key.lease.group).or_default().push(key);
        }
        let mut returns = Vec::new();
        for (&group, keys) in &of_shards {
            returns.push(self.return_batches(group, keys));
        }
        let drained = join(join_all(reports), join_all(returns));
        if tokio::time::timeout(DRAIN_WITHIN, drained).await.is_err() {
            tracing::debug!("tallies or quota batches not confirmed before the stop");
        }
    }

    fn take_tallies(
        &self,
        map: &ClusterMap,
        with_resources: bool,
    ) -> BTreeMap<GroupId, Vec<(Tallied, Tally)>> {
        for key in self.inner.table.find(super::CachedKey::has_checks) {
            key.tally_checks();
        }
        let due = tallies::take(|tally| with_resources || tally.requests + tally.searches > 0);
        if map.protocol_version < ProtocolRange::BILLING {
            return BTreeMap::new();
        }
        let mut of_shards = BTreeMap::<GroupId, Vec<_>>::new();
        for (of, tally) in due {
            of_shards.entry(map.shard_of(of.0)).or_default().push((of, tally));
        }
        of_shards
    }

    fn report_measures(&self, map: &ClusterMap) {
        let due = measures::take();
        if map.protocol_version < ProtocolRange::FEED {
            return;
        }
        let mut of_shards = BTreeMap::<GroupId, Vec<_>>::new();
        for measured in due {
            of_shards.entry(map.shard_of(measured.tenant)).or_default().push(measured);
        }
        for (group, all) in of_shards {
            tokio::spawn(self.clone().send_measures(group, all));
        }
    }

    async fn send_measures(self, group: GroupId, all: Vec<Measured>) {
        for part in all.chunks(MEASURES_MAX) {
            if let Err(error) = self.propose(group, Command::Measure(part.to_vec())).await {
                tracing::debug!(%group, %error, "measures not reported");
                if error.is_not_applied() {
                    part.iter().for_each(measures::put_back);
                }
            }
        }
    }

    async fn send_tallies(self, group: GroupId, all: Vec<(Tallied, Tally)>) {
        for part in all.chunks(TALLIES_MAX) {
            if let Err(error) = self.propose(group, Command::Tally(part.to_vec())).await {
                tracing::debug!(%group, %error, "tallies not reported");
                if error.is_not_applied() {
                    part.iter().for_each(|&(of, tally)| tallies::add(of, tally));
                }
            }
        }
    }
}
