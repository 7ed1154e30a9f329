//! Finds the API key that has replaced a rotated one, so that background work goes on under it.

use std::collections::BTreeSet;

use protocol::keys::{KEYS_MAX, Key};
use protocol::people::KeyMaker;
use protocol::records::{Collection, RecordKey};
use protocol::versions::ProtocolRange;
use protocol::{KeyId, TenantId};
use raft::boxed;
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::error::Problem;
use crate::reads;

/// The keys that an API key has replaced. It is written before that key, so work is never without one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyRotation {
    /// [`KeyMaker::key_of`] the new key, whose id is not known beforehand.
    pub id: RecordKey,
    /// Set after the rotation. It tells a revoked key from one that was never made.
    pub successor: Option<KeyId>,
    /// Also those of earlier rotations.
    pub replaced: BTreeSet<KeyId>,
}

impl Collection for KeyRotation {
    const NAME: &'static str = "key_rotations";
    const IS_PERSONAL: bool = false;
    /// Those of revoked keys stay for a while.
    const RECORDS_MAX: u64 = 10_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }
}

impl KeyRotation {
    /// The new key, if it is known to have been made. `keys` are those of the tenant.
    #[must_use]
    pub fn new_key(&self, keys: &[Key]) -> Option<KeyId> {
        let is_new = |key: &&Key| KeyMaker::key_of(key.digest) == self.id;
        self.successor.or_else(|| keys.iter().find(is_new).map(|key| key.id))
    }
}

impl App {
    /// The key for which the work of `key` counts now: its newest successor, or else itself. It may be revoked.
    #[boxed]
    pub async fn current_key(
        &self,
        tenant: TenantId,
        key: Option<KeyId>,
    ) -> Result<Option<KeyId>, Problem> {
        let Some(id) = key.and_then(KeyId::of_api_key) else { return Ok(key) };
        if self.check_protocol(ProtocolRange::SITES).is_err() {
            return Ok(key);
        }
        let before = KeyId(id.0.saturating_sub(1));
        let found = self.fetch(reads::keys(tenant, Some(before), 1)).await?.value;
        // A rotation deletes a key or gives it an end.
        if found.iter().any(|it| it.id == id && it.expires_at.is_none()) {
            return Ok(key);
        }
        let keys = self.fetch(reads::keys(tenant, None, KEYS_MAX as u32)).await?.value;
        let rotations = self.all_records::<KeyRotation>(tenant, None).await?;
        let own = rotations.iter().filter(|(it, _)| it.replaced.contains(&id));
        Ok(own.filter_map(|(it, _)| it.new_key(&keys)).max().or(key))
    }
}
