//! Writes and deletes the records by which background work follows a rotated key.

use std::collections::BTreeSet;

use protocol::keys::{Command, KEYS_MAX};
use protocol::people::KeyMaker;
use protocol::records::{RecordId, Transaction, Write};
use protocol::versions::ProtocolRange;
use protocol::{KeyId, TenantId};
use web::app::App;
use web::error::{Problem, internal};
use web::optimistic::replacing;
use web::reads;
use web::rotations::KeyRotation;
use web::sweep::Sweep;

use super::makers::GRACE_MS;

/// Rotations that work can follow at once. Each of its steps stores the newest key.
const REPLACED_MAX: usize = 1_000;

/// A rotation whose record is written, and whose key is about to be.
pub(super) struct PendingRotation {
    tenant: TenantId,
    record: KeyRotation,
    /// The record of the old key, which the new one includes.
    previous: Option<RecordId>,
}

impl PendingRotation {
    /// Writes the record, if the command rotates a key that exists.
    pub(super) async fn begin(
        app: &App,
        tenant: TenantId,
        command: &Command,
    ) -> Result<Option<Self>, Problem> {
        let &Command::Rotate { key: old, digest, .. } = command else { return Ok(None) };
        if app.check_protocol(ProtocolRange::SITES).is_err() {
            return Ok(None);
        }
        let keys = app.fetch(reads::keys(tenant, None, KEYS_MAX as u32)).await?.value;
        if keys.iter().all(|key| key.id != old) {
            return Ok(None);
        }
        let mut replaced = BTreeSet::from([old]);
        let mut previous = None;
        for (earlier, _) in app.all_records::<KeyRotation>(tenant, None).await? {
            if earlier.new_key(&keys) == Some(old) {
                previous = Some(RecordId::of::<KeyRotation>(earlier.id));
                replaced.extend(earlier.replaced);
            } else if earlier.replaced.contains(&old) {
                // A key can be rotated again during its overlap.
                replaced.extend(earlier.replaced.range(..old).copied());
            }
        }
        let replaced = replaced.into_iter().rev().take(REPLACED_MAX).collect();
        let record = KeyRotation { id: KeyMaker::key_of(digest), successor: None, replaced };
        app.propose_transaction(tenant, replacing(&record, 0)?).await?.written()?;
        Ok(Some(Self { tenant, record, previous }))
    }

    /// Records the id of the new key.
    pub(super) async fn confirm(self, app: &App, key: KeyId) -> Result<(), Problem> {
        let record = KeyRotation { successor: Some(key), ..self.record };
        let mut writes = vec![Write::put(&record).map_err(internal)?];
        writes.extend(self.previous.map(Write::Delete));
        let transaction = Transaction { writes, ..Transaction::default() };
        // The caller must get its key in any case, and work also finds that key by its digest.
        let _ = app.propose_transaction(self.tenant, transaction).await;
        Ok(())
    }

    /// Deletes the record of a key that was not created.
    pub(super) async fn forget(self, app: &App) -> Result<(), Problem> {
        let writes = vec![Write::Delete(RecordId::of::<KeyRotation>(self.record.id))];
        let transaction = Transaction { writes, ..Transaction::default() };
        app.propose_transaction(self.tenant, transaction).await.map(drop)
    }
}

/// Deletes the records none of whose keys exists.
pub(crate) async fn expire(sweep: &Sweep) -> Result<(), Problem> {
    if sweep.page::<KeyRotation>(None, None).records.is_empty() {
        return Ok(());
    }
    let read_at = sweep.group.view().time;
    let keys = sweep.app.fetch(reads::keys(sweep.tenant, None, KEYS_MAX as u32)).await?.value;
    let is_stale = |rotation: &KeyRotation| {
        let new = rotation.new_key(&keys);
        let is_used =
            keys.iter().any(|key| Some(key.id) == new || rotation.replaced.contains(&key.id));
        let view = sweep.group.view();
        let record =
            view.records.get(sweep.tenant, &RecordId::of::<KeyRotation>(rotation.id.clone()));
        !is_used && record.is_some_and(|it| read_at.ms_since(it.created_at) > GRACE_MS)
    };
    sweep.delete(None, is_stale).await
}
