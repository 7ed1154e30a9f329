//! The frames of an encrypted backup file. A frame is encrypted with the cluster's key for its file and its number.
//! Inside a part, the rows of each tenant are encrypted once more with the tenant's key, so that dropping that key
//! erases them and leaves the file intact.

use bytes::Bytes;
use encryption::Undecryptable;
use protocol::codec::{self, CodecError};
use protocol::{GroupId, TenantId};
use serde::{Deserialize, Serialize};

use super::rows::owner_of;
use super::{BackupFileId, BackupKeys};
use crate::checkpoint::Row;
use crate::state_machine::StateMachine;

const ROWS_PLACE: &[u8] = b"rows";

/// Consecutive rows of one table and one owner.
#[derive(Debug, Serialize, Deserialize)]
struct Run {
    owner: TenantId,
    table: u8,
    rows: u64,
    /// Empty if the owner was erased before the file was written.
    encrypted: Bytes,
}

/// The rows of a part.
#[derive(Debug, Default)]
pub(super) struct Part {
    pub(super) rows: Vec<Row>,
    /// Tables, each with the number of its rows that are erased.
    pub(super) erased: Vec<(u8, u64)>,
}

/// Encrypts or decrypts the frames of one file, in their order.
#[derive(Debug)]
pub(super) struct Frames {
    keys: BackupKeys,
    label: BackupFileId,
    next: u64,
    /// An empty state, which knows the tenant of a row by its key.
    schema: Box<StateMachine>,
}

impl Frames {
    pub(super) fn new(keys: BackupKeys, label: BackupFileId) -> Self {
        Self { keys, label, next: 0, schema: Box::new(StateMachine::new(GroupId::META)) }
    }

    pub(super) fn encrypt(&mut self, frame: &[u8]) -> Vec<u8> {
        let place = self.next_place();
        // The cluster is never erased.
        self.keys.encrypt(TenantId::CLUSTER, &place, frame).unwrap_or_default()
    }

    pub(super) fn decrypt(&mut self, frame: &[u8]) -> Result<Vec<u8>, Undecryptable> {
        let place = self.next_place();
        self.keys.decrypt(TenantId::CLUSTER, &place, frame)
    }

    /// The header names its file itself, so that a file at the wrong place is reported as such.
    fn next_place(&mut self) -> Vec<u8> {
        let BackupFileId { backup, group, .. } = self.label;
        let number = self.next;
        self.next += 1;
        if number == 0 { Vec::new() } else { format!("{backup}/{group}/{number}").into_bytes() }
    }

    /// The frame of some rows, before [`Self::encrypt`].
    pub(super) fn join(&self, rows: &[Row]) -> Result<Vec<u8>, CodecError> {
        let outcomes = self.keys.owner_of_outcomes(self.label.group);
        let owned = |row: &Row| (table_of(row), owner_of(&self.schema, row).unwrap_or(outcomes));
        let mut runs = Vec::new();
        for run in rows.chunk_by(|a, b| owned(a) == owned(b)) {
            let (table, owner) = owned(&run[0]);
            let encrypted = self.keys.encrypt(owner, ROWS_PLACE, &codec::encode(&run.to_vec())?);
            let encrypted = encrypted.unwrap_or_default().into();
            runs.push(Run { owner, table, rows: run.len() as u64, encrypted });
        }
        codec::encode(&runs)
    }

    /// The rows of a frame of [`Self::join`]. `None` if it is damaged or a key is missing.
    pub(super) fn split(&self, frame: &[u8]) -> Option<Part> {
        let mut part = Part::default();
        for Run { owner, table, rows, encrypted } in codec::decode::<Vec<Run>>(frame).ok()? {
            if self.keys.is_erased(owner) {
                part.erased.push((table, rows));
                continue;
            }
            let plain = self.keys.decrypt(owner, ROWS_PLACE, &encrypted).ok()?;
            part.rows.extend(codec::decode::<Vec<Row>>(&plain).ok()?);
        }
        Some(part)
    }

    /// The same for the rows of a file that is not encrypted. Its erased tenants have lost their blobs.
    pub(super) fn without_erased(&self, mut rows: Vec<Row>) -> Part {
        let is_erased =
            |row: &mut Row| owner_of(&self.schema, row).is_some_and(|of| self.keys.is_erased(of));
        let erased = rows.extract_if(.., is_erased).map(|row| (table_of(&row), 1)).collect();
        Part { rows, erased }
    }
}

fn table_of((name, _): &Row) -> u8 {
    name.first().copied().unwrap_or_default()
}
