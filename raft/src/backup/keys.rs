//! The keys of the backups of one cluster: some for each tenant, and some for the rest. Invariant: an erased tenant has
//! no key, and never gets one again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use encryption::{Key, KeyId, Keyring, Undecryptable};
use protocol::codec::{self, CodecError};
use protocol::{GroupId, TenantId};

const PURPOSE: &[u8] = b"backup";
/// The id of the first pseudo-tenant for outcomes. No real id has a time in the year 10,000.
const FIRST_OF_OUTCOMES: u128 = u128::MAX << 64;

/// Clones share their keys.
#[derive(Clone, Debug, Default)]
pub struct BackupKeys(Arc<Mutex<Keys>>);

#[derive(Debug, Default)]
struct Keys {
    of: BTreeMap<TenantId, Keyring>,
    erased: BTreeSet<TenantId>,
}

/// A tenant and its keys, the oldest first. Without any, it is erased.
type Stored = (TenantId, Vec<[u8; 32]>);

impl BackupKeys {
    /// Encrypts for a tenant, which gets a key if it has none. `None` if it is erased.
    #[must_use]
    pub fn encrypt(&self, tenant: TenantId, place: &[u8], plain: &[u8]) -> Option<Vec<u8>> {
        self.keyring(tenant)?.encrypt(PURPOSE, place, plain)
    }

    /// The key with which [`Self::encrypt`] encrypts for a tenant. It is made now if there is none.
    pub fn provide(&self, tenant: TenantId) -> Option<KeyId> {
        self.keyring(tenant)?.newest()
    }

    fn keyring(&self, tenant: TenantId) -> Option<Keyring> {
        let mut keys = self.keys();
        let is_live = !keys.erased.contains(&tenant);
        is_live.then(|| keys.of.entry(tenant).or_insert_with(Keyring::random).clone())
    }

    /// The tenants that got a new key, once for each, and the erased tenants.
    #[must_use]
    pub fn changes(&self) -> (Vec<TenantId>, Vec<TenantId>) {
        let keys = self.keys();
        let rotated = keys.of.iter().flat_map(|(&it, ring)| (1..ring.all().len()).map(move |_| it));
        let erased = keys.erased.range(..TenantId(FIRST_OF_OUTCOMES)).copied();
        (rotated.collect(), erased.collect())
    }

    pub fn decrypt(
        &self,
        tenant: TenantId,
        place: &[u8],
        encrypted: &[u8],
    ) -> Result<Vec<u8>, Undecryptable> {
        let keyring = self.keys().of.get(&tenant).cloned();
        keyring.ok_or(Undecryptable)?.decrypt(PURPOSE, place, encrypted)
    }

    #[must_use]
    pub fn newest(&self, tenant: TenantId) -> Option<KeyId> {
        self.keys().of.get(&tenant)?.newest()
    }

    /// Gives a tenant a new key. Earlier backups still need the others.
    pub fn rotate(&self, tenant: TenantId) {
        if let Some(keyring) = self.keys().of.get(&tenant) {
            keyring.push(keyring.unused_key());
        }
    }

    /// The real tenants that have keys.
    #[must_use]
    pub fn tenants(&self) -> Vec<TenantId> {
        let is_real = |id: &TenantId| *id != TenantId::CLUSTER && id.0 < FIRST_OF_OUTCOMES;
        self.keys().of.keys().copied().filter(is_real).collect()
    }

    /// The number of owners with keys, which grows when [`Self::encrypt`] makes one.
    #[must_use]
    pub fn owners(&self) -> usize {
        self.keys().of.len()
    }

    /// Drops the keys of a tenant or pseudo-tenant.
    pub fn erase(&self, tenant: TenantId) {
        let mut keys = self.keys();
        keys.of.remove(&tenant);
        keys.erased.insert(tenant);
    }

    #[must_use]
    pub fn is_erased(&self, tenant: TenantId) -> bool {
        self.keys().erased.contains(&tenant)
    }

    /// The pseudo-tenant that owns a group's outcomes of Idempotency-Keys. They name no tenant, so they are erased
    /// together with any tenant of the group, and the next pseudo-tenant takes over.
    #[must_use]
    pub fn owner_of_outcomes(&self, group: GroupId) -> TenantId {
        let first = FIRST_OF_OUTCOMES + (u128::from(group.0) << 32);
        let erased = self.keys().erased.range(TenantId(first)..TenantId(first + (1 << 32))).count();
        TenantId(first + erased as u128)
    }

    /// All keys in the clear, as frames of at most a thousand tenants.
    pub fn encode(&self) -> Result<Vec<Vec<u8>>, CodecError> {
        let keys = self.keys();
        let bytes = |keyring: &Keyring| keyring.all().iter().map(Key::to_bytes).collect();
        let live = keys.of.iter().map(|(&tenant, keyring)| (tenant, bytes(keyring)));
        let erased = keys.erased.iter().map(|&tenant| (tenant, Vec::new()));
        let all: Vec<Stored> = live.chain(erased).collect();
        all.chunks(1_000).map(|part| codec::encode(&part.to_vec())).collect()
    }

    /// Adds the keys and the erasures of a frame of [`Self::encode`].
    pub fn merge(&self, frame: &[u8]) -> Result<(), CodecError> {
        for (tenant, stored) in codec::decode::<Vec<Stored>>(frame)? {
            if stored.is_empty() || self.is_erased(tenant) {
                self.erase(tenant);
                continue;
            }
            let keyring = self.keys().of.entry(tenant).or_default().clone();
            let new = stored.into_iter().map(Key::from);
            new.filter(|key| keyring.get(key.id()).is_none()).for_each(|key| keyring.push(key));
        }
        Ok(())
    }

    fn keys(&self) -> MutexGuard<'_, Keys> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
