//! The part of the index that erasures use. They have marks of their own, because the garbage collection counts the
//! time for which a blob was unused, and marks blobs from lists that may be outdated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use protocol::{Digest, TenantId};

use super::{Bits, Index};

impl Index {
    /// Marks all blobs as unclaimed.
    pub(crate) fn begin_erasure(&self) {
        self.state().packs.values_mut().for_each(|pack| pack.unclaimed = Bits::below(pack.all.0));
    }

    /// Keeps a blob through a running erasure and the next sweep. Returns whether it is here.
    pub(crate) fn claim(&self, tenant: TenantId, digest: Digest) -> bool {
        let mut state = self.state();
        let Some(location) = state.find((digest, tenant)) else { return false };
        let pack = state.packs.entry(location.pack).or_default();
        pack.unused.remove(location.slot);
        pack.unclaimed.remove(location.slot);
        true
    }

    /// Removes the unclaimed blobs of some tenants. Blocks.
    pub(crate) fn remove_unclaimed(&self, is_covered: impl Fn(TenantId) -> bool) -> io::Result<()> {
        self.for_each(|((_, tenant), location)| {
            let mut state = self.state();
            let pack = state.pack_of(location);
            if pack.is_some_and(|pack| pack.unclaimed.has(location.slot)) && is_covered(tenant) {
                state.forget(location);
            }
        })
    }

    /// The tenants that have blobs here. Blocks.
    pub(crate) fn tenants(&self) -> io::Result<BTreeSet<TenantId>> {
        let mut tenants = BTreeSet::new();
        self.for_each(|((_, tenant), location)| {
            if !tenants.contains(&tenant) && self.state().pack_of(location).is_some() {
                tenants.insert(tenant);
            }
        })?;
        Ok(tenants)
    }

    /// The packs that have or had blobs of these tenants. Blocks.
    pub(crate) fn packs_of(&self, tenants: &BTreeSet<TenantId>) -> io::Result<BTreeSet<u32>> {
        let mut packs = BTreeSet::new();
        self.for_each(|((_, tenant), location)| {
            packs.extend(tenants.contains(&tenant).then_some(location.pack));
        })?;
        Ok(packs)
    }

    /// The closed packs, each with the number of its present blobs and their bytes.
    pub(crate) fn closed_packs(&self) -> BTreeMap<u32, (u32, u64)> {
        let state = self.state();
        let closed = state.packs.iter().filter(|(_, pack)| pack.is_closed);
        closed.map(|(&number, pack)| (number, pack.known)).collect()
    }
}
