//! Table of the cached keys of a node, by digest.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

use protocol::{Digest, GroupId, TenantId};

use super::cached_key::CachedKey;
use super::terms::LimitPolicies;

/// Cached keys of one node, at most; above it, those that were idle longest are dropped.
pub(super) const KEYS_MAX: usize = 200_000;
/// Number of locks over which the keys are divided.
const PARTS: usize = 64;
/// Counters of removals, over which groups and tenants are spread. A prime.
const FENCES: usize = 1_021;

/// Different policies that cached keys share. Above it, each key has its own copy.
const POLICIES_MAX: usize = 1_024;

/// Hasher that returns its input: a digest is evenly distributed, so eight bytes of it are as good as any hash.
#[derive(Debug, Default)]
struct Itself(u64);

impl Hasher for Itself {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        // Not called for the keys of this table, which are numbers.
        self.0 = bytes.iter().fold(self.0, |sum, byte| sum.rotate_left(8) ^ u64::from(*byte));
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = number;
    }
}

/// Keys by the first eight bytes of the digest, so that the maps are small enough for the CPU cache; the cached key
/// has the rest. Of two keys that agree in these bytes, the later one stays.
type Part = HashMap<u64, Arc<CachedKey>, BuildHasherDefault<Itself>>;

fn first_bytes(digest: &Digest) -> u64 {
    u64::from_le_bytes(*digest.0.first_chunk().unwrap_or(&[0; 8]))
}

/// The cached keys. Its locks are held for a lookup or a walk, never across an await.
#[derive(Debug)]
pub(super) struct Table {
    parts: Vec<RwLock<Part>>,
    /// Count the removals of groups and of tenants: a key that was requested before a removal of its own group or
    /// tenant is not inserted after it.
    fences: Vec<AtomicU64>,
    /// Keys that were evicted to make room, until their quota is returned.
    evicted: Mutex<Vec<Arc<CachedKey>>>,
    policies: Mutex<HashMap<Box<str>, Arc<LimitPolicies>>>,
}

impl Default for Table {
    fn default() -> Self {
        let parts = (0..PARTS).map(|_| RwLock::default()).collect();
        Self {
            parts,
            fences: (0..FENCES).map(|_| AtomicU64::new(0)).collect(),
            evicted: Mutex::default(),
            policies: Mutex::default(),
        }
    }
}

impl Table {
    fn part(&self, digest: &Digest) -> &RwLock<Part> {
        // A byte that is not in the hash of the map.
        &self.parts[usize::from(digest.0[31]) % PARTS]
    }

    pub(super) fn get(&self, digest: &Digest) -> Option<Arc<CachedKey>> {
        self.with(digest, Arc::clone)
    }

    /// Calls `act` with a cached key in place: a clone of its `Arc` would write to one more cache line. Meanwhile
    /// this part of the table is locked against changes.
    pub(super) fn with<R>(
        &self,
        digest: &Digest,
        act: impl FnOnce(&Arc<CachedKey>) -> R,
    ) -> Option<R> {
        let part = self.part(digest).read().unwrap_or_else(|_| std::process::abort());
        part.get(&first_bytes(digest)).filter(|key| key.digest == *digest).map(act)
    }

    /// Shares equal policies between cached keys: most tenants have the limits of one of a few plans.
    pub(super) fn share(&self, policies: LimitPolicies) -> Arc<LimitPolicies> {
        let mut shared = self.policies.lock().unwrap_or_else(|_| std::process::abort());
        if let Some(equal) = shared.get(&policies.text) {
            return Arc::clone(equal);
        }
        if shared.len() >= POLICIES_MAX {
            shared.retain(|_, policies| Arc::strong_count(policies) > 1);
        }
        let policies = Arc::new(policies);
        if shared.len() < POLICIES_MAX {
            shared.insert(policies.text.clone(), Arc::clone(&policies));
        }
        policies
    }

    fn removals(&self, group: GroupId, tenant: Option<TenantId>) -> &AtomicU64 {
        let number = tenant.map_or_else(|| group.0.into(), |tenant| tenant.0);
        &self.fences[(number % FENCES as u128) as usize]
    }

    /// Number of the removals that may concern a tenant, for [`Self::insert`].
    pub(super) fn fence(&self, group: GroupId, tenant: TenantId) -> u64 {
        [None, Some(tenant)].map(|it| self.removals(group, it).load(Ordering::SeqCst)).iter().sum()
    }

    /// Inserts a key and returns it, or the one that another request has inserted meanwhile. `None` when keys of
    /// its tenant were removed since `fence`.
    pub(super) fn insert(&self, fence: u64, key: Arc<CachedKey>) -> Option<Arc<CachedKey>> {
        let number = first_bytes(&key.digest);
        let mut part = self.part(&key.digest).write().unwrap_or_else(|_| std::process::abort());
        if self.fence(key.lease.group, key.tenant.id) != fence {
            return None;
        }
        let now_us = base::clock::boot_us();
        let same = |other: &&Arc<CachedKey>| other.digest == key.digest && other.is_valid(now_us);
        if let Some(other) = part.get(&number).filter(same) {
            return Some(Arc::clone(other));
        }
        if part.len() >= KEYS_MAX / PARTS {
            self.evict(evict(&mut part));
        }
        self.evict(part.insert(number, Arc::clone(&key)));
        Some(key)
    }

    fn evict(&self, keys: impl IntoIterator<Item = Arc<CachedKey>>) {
        self.evicted().extend(keys.into_iter().inspect(|key| key.revoke()));
    }

    fn evicted(&self) -> MutexGuard<'_, Vec<Arc<CachedKey>>> {
        self.evicted.lock().unwrap_or_else(|_| std::process::abort())
    }

    /// Takes the evicted keys, to return their quota.
    pub(super) fn take_evicted(&self) -> Vec<Arc<CachedKey>> {
        std::mem::take(&mut *self.evicted())
    }

    /// Removes the keys of a group, or of one of its tenants, and returns them. A key that is inserted during the walk
    /// was requested after the fence was raised, or the walk sees it.
    pub(super) fn remove(&self, group: GroupId, tenant: Option<TenantId>) -> Vec<Arc<CachedKey>> {
        self.removals(group, tenant).fetch_add(1, Ordering::SeqCst);
        self.forget(|key| key.lease.group == group && tenant.is_none_or(|it| key.tenant.id == it))
    }

    /// Removes idle keys and returns them. This is no invalidation: keys that are being fetched are still inserted.
    pub(super) fn forget(&self, gone: impl Fn(&CachedKey) -> bool) -> Vec<Arc<CachedKey>> {
        let mut removed = Vec::new();
        for part in &self.parts {
            let mut part = part.write().unwrap_or_else(|_| std::process::abort());
            removed.extend(part.extract_if(|_, key| gone(key)).map(|(_, key)| key));
        }
        removed
    }

    pub(super) fn find(&self, wanted: impl Fn(&CachedKey) -> bool) -> Vec<Arc<CachedKey>> {
        let mut found = Vec::new();
        for part in &self.parts {
            let part = part.read().unwrap_or_else(|_| std::process::abort());
            found.extend(part.values().filter(|key| wanted(key)).cloned());
        }
        found
    }

    pub(super) fn len(&self) -> usize {
        let len = |part: &RwLock<Part>| part.read().unwrap_or_else(|_| std::process::abort()).len();
        self.parts.iter().map(len).sum()
    }
}

/// Makes room: removes the half of the keys that was idle longest.
fn evict(part: &mut Part) -> Vec<Arc<CachedKey>> {
    let now_us = base::clock::boot_us();
    let mut idle: Vec<_> = part.values().map(|key| key.idle_for(now_us)).collect();
    let middle = idle.len() / 2;
    let (_, median, _) = idle.select_nth_unstable(middle);
    let median = *median;
    part.extract_if(|_, key| key.idle_for(now_us) >= median).map(|(_, key)| key).collect()
}
