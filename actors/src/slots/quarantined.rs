//! The documents that scans on this node have quarantined, until a count of their tenant is stored.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protocol::TenantId;

/// Numbers of documents by tenant. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct QuarantineCounts(Arc<Mutex<BTreeMap<TenantId, u64>>>);

impl QuarantineCounts {
    /// Counts more documents of a tenant.
    pub fn add(&self, tenant: TenantId, documents: u64) {
        if documents > 0 {
            *self.counts().entry(tenant).or_default() += documents;
        }
    }

    /// The counts since the last call.
    #[must_use]
    pub fn take(&self) -> BTreeMap<TenantId, u64> {
        std::mem::take(&mut *self.counts())
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<TenantId, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
