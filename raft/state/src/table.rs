//! The common interface of the state's tables, in memory and on disk.

use std::borrow::Cow;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use protocol::TenantId;
use protocol::codec::{self, CodecError};
use protocol::jobs::Blob;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::base::Base;

/// Memory that the caller frees after it has unlocked the state.
pub type Garbage = Box<dyn Send>;

/// An encoded row; without a value, the row was deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub key: Vec<u8>,
    pub value: Option<Vec<u8>>,
}

/// The key of a row.
pub trait Key: Ord + Clone + Serialize + DeserializeOwned + Send + 'static {
    /// The tenant that owns the row. Deleting the tenant deletes the row.
    fn tenant(&self) -> Option<TenantId>;

    /// For a key of another tenant: the key at which the next rows of `tenant` would begin. If it is not greater than
    /// this one, there are none.
    fn seek(&self, tenant: TenantId) -> Option<Self>;
}

/// The value of a row.
pub trait Value: Clone + Serialize + DeserializeOwned + Send + 'static {
    /// Lists the blobs that a value refers to; `None` if no value does.
    const BLOBS: Option<fn(&Self) -> Vec<Blob>>;

    /// Whether a paged table keeps the row in memory.
    fn is_pinned(&self) -> bool {
        false
    }
}

/// Typed access to either kind of table.
pub(super) trait Rows {
    type Key: Key;
    type Value: Value;

    fn rows_from(
        &self,
        start: Bound<Self::Key>,
    ) -> impl Iterator<Item = (Self::Key, Cow<'_, Self::Value>)>;

    fn delete(&mut self, key: &Self::Key);

    /// Up to `most` keys of a tenant. It skips the rows of other tenants without reading them.
    fn keys_of(&self, tenant: TenantId, most: usize) -> Vec<Self::Key> {
        let (mut keys, mut rows) = (Vec::new(), self.rows_from(Unbounded));
        while keys.len() < most
            && let Some((key, _)) = rows.next()
        {
            if key.tenant() == Some(tenant) {
                keys.push(key);
                continue;
            }
            let Some(next) = key.seek(tenant).filter(|next| *next > key) else { break };
            rows = self.rows_from(Included(next));
        }
        keys
    }
}

/// A table as checkpoints see it. A checkpoint calls `freeze`, `take` until no row is left, and `saved`. If it fails,
/// the next one begins with `freeze` and gets the same rows again.
pub trait CheckpointTable {
    /// Whether unchanged rows are only on disk.
    fn is_paged(&self) -> bool;
    /// Makes an empty table the table `number` of a checkpoint.
    fn open(&mut self, number: u8, base: &Arc<dyn Base>) -> Result<(), CodecError>;
    /// Number of rows that changed since the last freeze.
    fn changed_rows(&self) -> usize;
    fn freeze(&mut self);
    /// Adds about `most` frozen rows to `out`, with the values that they had at the freeze.
    fn take(&mut self, most: usize, out: &mut Vec<Change>);
    /// Continues on the checkpoint that has the frozen rows.
    fn saved(&mut self, number: u8, base: &Arc<dyn Base>) -> Garbage;
    /// The present values of all rows that may differ from the checkpoint.
    fn unsaved(&self) -> Box<dyn Iterator<Item = Change> + '_>;
    /// Makes the freeze that follows include every row.
    fn mark_all_dirty(&mut self);
}

/// A table without the types of its rows.
pub trait AnyTable: CheckpointTable {
    /// The tenant that owns the row with this encoded key.
    fn tenant_of(&self, key: &[u8]) -> Option<TenantId>;

    /// Checks an encoded row, and adds its blobs to `out`.
    fn blobs_of(
        &self,
        key: &[u8],
        value: &[u8],
        out: &mut Vec<(TenantId, Blob)>,
    ) -> Result<(), CodecError>;

    /// Removes up to `most` rows of a tenant, and returns their number.
    fn remove_tenant(&mut self, tenant: TenantId, most: usize) -> usize;

    /// Adds the blobs of `most` rows after a key to `out`. Returns the last key if there may be more.
    fn blobs(
        &self,
        after: Option<Vec<u8>>,
        most: usize,
        out: &mut Vec<(TenantId, Blob)>,
    ) -> Option<Vec<u8>>;
}

impl<T: Rows + CheckpointTable> AnyTable for T {
    fn tenant_of(&self, key: &[u8]) -> Option<TenantId> {
        codec::decode_key::<T::Key>(key).ok()?.tenant()
    }

    fn blobs_of(
        &self,
        key: &[u8],
        value: &[u8],
        out: &mut Vec<(TenantId, Blob)>,
    ) -> Result<(), CodecError> {
        let Some(blobs) = T::Value::BLOBS else { return codec::check_row(key, value) };
        let tenant = self.tenant_of(key).unwrap_or(TenantId::CLUSTER);
        out.extend(blobs(&codec::decode_row(key, value)?).into_iter().map(|blob| (tenant, blob)));
        Ok(())
    }

    fn remove_tenant(&mut self, tenant: TenantId, most: usize) -> usize {
        let keys = self.keys_of(tenant, most);
        keys.iter().for_each(|key| self.delete(key));
        keys.len()
    }

    fn blobs(
        &self,
        after: Option<Vec<u8>>,
        most: usize,
        out: &mut Vec<(TenantId, Blob)>,
    ) -> Option<Vec<u8>> {
        let blobs = T::Value::BLOBS?;
        let after = after.and_then(|key| codec::decode_key(&key).ok());
        for (count, (key, row)) in (1..).zip(self.rows_from(after.map_or(Unbounded, Excluded))) {
            let tenant = key.tenant().unwrap_or(TenantId::CLUSTER);
            out.extend(blobs(&row).into_iter().map(|blob| (tenant, blob)));
            if count == most {
                return Some(encode_key(&key));
            }
        }
        None
    }
}

pub fn encode<K: Key, V: Value>(key: &K, value: Option<&V>) -> Change {
    let key = encode_key(key);
    Change { value: value.map(|value| encoded(codec::encode_row(&key, value))), key }
}

pub(super) fn encode_key<K: Key>(key: &K) -> Vec<u8> {
    encoded(codec::encode_key(key))
}

fn encoded(bytes: Result<Vec<u8>, CodecError>) -> Vec<u8> {
    // A row comes from log entries, which were within the size limit.
    bytes.unwrap_or_else(|error| unreachable!("a row that does not encode: {error}"))
}
