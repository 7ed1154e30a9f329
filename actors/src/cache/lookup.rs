//! Lookup of many texts: first in the memory of this node, then on the nodes that the missing keys belong to.

use std::collections::BTreeMap;
use std::time::Duration;

use base::clock;
use base::metrics::metrics;
use futures::future::join_all;
use protocol::NodeId;
use tokio::time::Instant;

use super::ResultCache;
use super::memory::{CachedResult, ENTRY_BYTES_MAX, WORTH_DISK_US};
use super::names::Key;
use super::peers::{CacheQuery, CacheReply, QUESTION_KEYS_MAX};
use super::single_flight::{ComputeGuard, FlightRole, ResultWaiter};

/// Longest wait for the disk.
pub(super) const DISK_TIMEOUT: Duration = Duration::from_millis(50);

/// The right to compute a text; `None` if it could not be registered. Dropping it ends the registration.
pub(super) type OptionalGuard = Option<ComputeGuard>;

/// Index of a text that this request must compute.
pub(super) type Reserved = (usize, OptionalGuard);

/// Another request that computes a text.
pub(super) enum OtherCompute {
    /// A request of this node, or an equal text of the same request.
    Here(ResultWaiter),
    /// A request of some node, as reported by the node that the key belongs to.
    There(NodeId, OptionalGuard),
}

/// Result of a lookup; texts are given by their index.
#[derive(Default)]
pub(super) struct Found {
    pub(super) results: Vec<Option<CachedResult>>,
    pub(super) mine: Vec<Reserved>,
    pub(super) others: Vec<(usize, OtherCompute)>,
}

impl ResultCache {
    /// Looks up keys in the memory of this node.
    pub(super) fn get_local(&self, named: &[Key]) -> Vec<Option<CachedResult>> {
        let Some(memory) = &self.inner.memory else { return vec![None; named.len()] };
        let now = clock::now();
        let found: Vec<_> = named.iter().map(|key| memory.get(key, now)).collect();
        metrics().cache.memory.inc_by(found.iter().flatten().count() as u64);
        found
    }

    /// Looks up the missing keys on other nodes and on disk, and reserves the computation of those that no node has.
    pub(super) async fn find_or_reserve(
        &self,
        named: &[Key],
        results: Vec<Option<CachedResult>>,
        pace_us: u32,
        within: Duration,
    ) -> Found {
        let mut look = Found { results, ..Found::default() };
        if self.inner.memory.is_none() {
            look.mine = (0..named.len()).map(|number| (number, None)).collect();
            return look;
        }
        let until = Instant::now() + within;
        let mut leads = Vec::new();
        for (number, key) in named.iter().enumerate() {
            if look.results[number].is_some() {
                continue;
            }
            match self.inner.flights.enter(*key, until) {
                FlightRole::Compute(leader) => match self.get_from_memory(key) {
                    // Stored since the first lookup: a computation ends after its result is stored.
                    Some(entry) => {
                        metrics().cache.memory.inc();
                        look.results[number] = Some(entry);
                    }
                    None => leads.push((number, *key, Some(leader))),
                },
                FlightRole::Follow(follower) => {
                    look.others.push((number, OtherCompute::Here(follower)))
                }
                FlightRole::Full => look.mine.push((number, None)),
            }
        }
        if !leads.is_empty() {
            self.look_up_on_peers(&mut look, leads, pace_us >= WORTH_DISK_US, within).await;
        }
        look
    }

    /// Queries the nodes that the keys belong to.
    async fn look_up_on_peers(
        &self,
        look: &mut Found,
        leads: Vec<(usize, Key, OptionalGuard)>,
        on_disk: bool,
        within: Duration,
    ) {
        let nodes = self.nodes();
        let mut by_owner: BTreeMap<NodeId, Vec<(usize, Key, OptionalGuard)>> = BTreeMap::new();
        for lead in leads {
            let owner = lead.1.owner(nodes.iter().copied()).unwrap_or(self.inner.me);
            by_owner.entry(owner).or_default().push(lead);
        }
        let asked = by_owner.into_iter().map(|(owner, leads)| async move {
            let keys: Vec<Key> = leads.iter().map(|(_, key, _)| *key).collect();
            let words = if owner != self.inner.me {
                self.query_all(owner, &keys, on_disk, within).await
            } else if on_disk {
                let kept = self.get_from_disk(keys).await;
                kept.into_iter()
                    .map(|kept| kept.map_or(CacheReply::Compute, CacheReply::Here))
                    .collect()
            } else {
                vec![CacheReply::Compute; keys.len()]
            };
            (owner, leads, words)
        });
        for (owner, leads, words) in join_all(asked).await {
            let tier = &metrics().cache;
            let tier = if owner == self.inner.me { &tier.disk } else { &tier.node };
            for ((number, key, right), word) in leads.into_iter().zip(words) {
                match word {
                    CacheReply::Here(entry) => {
                        tier.inc();
                        self.put_in_memory(key, &entry);
                        look.results[number] = Some(entry);
                    }
                    CacheReply::Compute => look.mine.push((number, right)),
                    CacheReply::Busy => {
                        look.others.push((number, OtherCompute::There(owner, right)))
                    }
                }
            }
        }
    }

    /// Waits for results that other requests compute, at most until `until`. A text without a result must be computed
    /// after all, `within` this time.
    pub(super) async fn follow(
        &self,
        named: &[Key],
        theirs: Vec<(usize, OtherCompute)>,
        within: Duration,
        until: Instant,
    ) -> Vec<(usize, Option<CachedResult>, OptionalGuard)> {
        let waits = theirs.into_iter().map(|(number, theirs)| async move {
            let key = named[number];
            match theirs {
                OtherCompute::Here(follower) => {
                    follower.wait(until).await;
                    (number, self.get_from_memory(&key), None)
                }
                OtherCompute::There(owner, right) => {
                    let entry = self.wait(owner, key, within, until).await;
                    if let Some(entry) = &entry {
                        self.put_in_memory(key, entry);
                    }
                    (number, entry, right)
                }
            }
        });
        let ended = join_all(waits).await;
        let came = ended.iter().filter(|(_, entry, _)| entry.is_some()).count();
        metrics().cache.flight.inc_by(came as u64);
        ended
    }

    /// Stores results in the memory of this node, and sends them to the nodes that their keys belong to. `None` means
    /// that no result will come.
    pub(super) fn publish(&self, computed: Vec<(Key, Option<CachedResult>)>) {
        let nodes = self.nodes();
        let mut by_owner: BTreeMap<NodeId, Vec<(Key, Option<CachedResult>)>> = BTreeMap::new();
        for (key, entry) in computed {
            let entry = entry.filter(|entry| entry.bytes() <= ENTRY_BYTES_MAX);
            if let Some(entry) = &entry {
                self.put_in_memory(key, entry);
            }
            if let Some(owner) = key.owner(nodes.iter().copied()) {
                by_owner.entry(owner).or_default().push((key, entry));
            }
        }
        for (owner, entries) in by_owner {
            if owner == self.inner.me {
                self.put_on_disk(entries);
            } else {
                self.send_to_owner(owner, entries);
            }
        }
    }

    /// Looks up keys on the disk of this node, and copies the results that it finds into memory.
    pub(super) async fn get_from_disk(&self, keys: Vec<Key>) -> Vec<Option<CachedResult>> {
        let Some(disk) = &self.inner.disk else { return vec![None; keys.len()] };
        let now = clock::now();
        let found = disk.get(keys.clone(), DISK_TIMEOUT).await;
        let fresh = |entry: &CachedResult| entry.is_fresh(now, self.inner.ttl);
        let found: Vec<_> = found.into_iter().map(|entry| entry.filter(fresh)).collect();
        for (key, entry) in keys.into_iter().zip(&found) {
            if let Some(entry) = entry {
                self.put_in_memory(key, entry);
            }
        }
        found
    }

    /// Stores results on disk if computing them took long enough.
    pub(super) fn put_on_disk(&self, entries: Vec<(Key, Option<CachedResult>)>) {
        let worth = |entry: &CachedResult| entry.pace_us >= WORTH_DISK_US;
        let made = |(key, entry): (Key, Option<CachedResult>)| Some((key, entry.filter(worth)?));
        let entries: Vec<_> = entries.into_iter().filter_map(made).collect();
        if let Some(disk) = self.inner.disk.as_ref().filter(|_| !entries.is_empty()) {
            disk.put(entries);
        }
    }

    pub(super) fn put_in_memory(&self, key: Key, entry: &CachedResult) {
        if let Some(memory) = &self.inner.memory {
            memory.put(key, entry.clone());
        }
    }

    pub(super) fn get_from_memory(&self, key: &Key) -> Option<CachedResult> {
        self.inner.memory.as_ref()?.get(key, clock::now())
    }

    /// The nodes that share the keys: those that accept work, as this node sees them.
    fn nodes(&self) -> Vec<NodeId> {
        let nodes = self.inner.workers.working();
        if nodes.is_empty() { vec![self.inner.me] } else { nodes }
    }

    async fn query_all(
        &self,
        owner: NodeId,
        keys: &[Key],
        on_disk: bool,
        within: Duration,
    ) -> Vec<CacheReply> {
        let asked = keys.chunks(QUESTION_KEYS_MAX).map(|keys| async move {
            let question = CacheQuery::new(keys.to_vec(), on_disk, within, Duration::ZERO);
            let words = self.query(owner, question).await;
            // If a node does not answer in time, the texts are computed here.
            words.unwrap_or_else(|| keys.iter().map(|_| CacheReply::Compute).collect())
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Waits until another node has a result, or reports that it will not come.
    async fn wait(
        &self,
        owner: NodeId,
        key: Key,
        within: Duration,
        until: Instant,
    ) -> Option<CachedResult> {
        // Does not wait if too many lookups wait already.
        let _place = self.inner.waits.try_acquire().ok()?;
        // The disk need not be read: it did not have the result a moment ago.
        let wait = until.saturating_duration_since(Instant::now());
        let question = CacheQuery::new(vec![key], false, within, wait);
        match self.query(owner, question).await?.pop()? {
            CacheReply::Here(entry) => Some(entry),
            CacheReply::Compute | CacheReply::Busy => None,
        }
    }
}
