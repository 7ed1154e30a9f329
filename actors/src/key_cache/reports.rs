//! Reports the [`tallies`] and the [`measures`] of this node to the owners. Invariant: a tally is sent again only if the owner has certainly
//! not applied it, so nothing is counted twice.

use std::collections::BTreeMap;

use base::tallies;
use base::tallies::measures;
use protocol::billing::{TALLIES_MAX, Tallied, Tally};
use protocol::measures::{MEASURES_MAX, Measured};
use protocol::nodes::ClusterMap;
use protocol::versions::ProtocolRange;
use protocol::{Command, GroupId};

use super::KeyCache;

/// Interval between two reports of meters, and between two of resources.
const METERS_EVERY_US: u64 = 5_000_000;
const RESOURCES_EVERY_US: u64 = 60_000_000;
const MEASURES_EVERY_US: u64 = 15_000_000;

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
        for key in self.inner.table.find(super::CachedKey::has_checks) {
            key.tally_checks();
        }
        let Some(map) = self.inner.router.get().and_then(|router| router.map()) else { return };
        if now_us >= last.measures_us + MEASURES_EVERY_US {
            last.measures_us = now_us;
            self.report_measures(&map);
        }
        let due = tallies::take(|tally| with_resources || tally.requests + tally.searches > 0);
        if map.protocol_version < ProtocolRange::BILLING {
            return;
        }
        let mut of_shards = BTreeMap::<GroupId, Vec<_>>::new();
        for (of, tally) in due {
            of_shards.entry(map.shard_of(of.0)).or_default().push((of, tally));
        }
        for (group, all) in of_shards {
            tokio::spawn(self.clone().send_tallies(group, all));
        }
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
