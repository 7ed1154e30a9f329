//! A state as its rows, whatever format stores them: [`Survey`] reads those of a snapshot, and [`StateBuilder`] makes
//! a state of them again.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use encryption::Keyring;
use protocol::codec::{self, CodecError};
use protocol::hash::Blake3;
use protocol::jobs::Blob;
use protocol::nodes::ClusterMap;
use protocol::records::timers::{Action, Queue, Timer, TimerId};
use protocol::{Digest, GroupId, ReplicaId, TenantId, Time, erasure};
use serde::{Deserialize, Serialize};

use super::{BackupFileId, FileError, FileSummary, Summary};
use crate::checkpoint::CheckpointHeader;
use crate::checkpoint::staging::StagingFile;
use crate::state_machine::base::Totals;
use crate::state_machine::schema::{OUTCOMES, TENANTS, TIMERS};
use crate::state_machine::{Scalars, StateMachine};
use crate::types::{LogId, StoredMembership};

/// Bytes of rows that are collected before they are written to the staging file.
const UNSTAGED_BYTES_MAX: usize = 1 << 20;

/// The number of a table with a key, and a value.
pub type Row = (Bytes, Bytes);

/// The last log entry of a state, and its values outside the tables.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Head {
    pub(crate) applied: LogId,
    pub(crate) scalars: Scalars,
}

impl Head {
    #[must_use]
    pub fn index(&self) -> u64 {
        self.applied.index
    }

    #[must_use]
    pub fn term(&self) -> u64 {
        self.applied.committed_leader_id().term
    }

    /// The shard time.
    #[must_use]
    pub fn time(&self) -> Time {
        self.scalars.time()
    }

    #[must_use]
    pub fn rows(&self) -> u64 {
        self.scalars.rows()
    }
}

/// Checks the rows of a snapshot, and collects what a backup must know of them.
#[derive(Debug)]
pub struct Survey {
    group: GroupId,
    /// An empty state, which knows the types of rows.
    schema: Box<StateMachine>,
    totals: Totals,
    tenants: BTreeSet<TenantId>,
    /// `None` if an erasure is running.
    erasures: Option<Blake3>,
}

/// The result of a [`Survey`].
#[derive(Debug)]
pub struct Surveyed {
    /// See [`StateMachine::digest_of_totals`].
    pub digest: Digest,
    pub tenants: BTreeSet<TenantId>,
    /// Changes with each erasure; `None` while one is running.
    pub erasures: Option<Digest>,
}

impl Survey {
    #[must_use]
    pub fn new(group: GroupId) -> Self {
        let schema = Box::new(StateMachine::new(group));
        let (totals, tenants) = Default::default();
        Self { group, schema, totals, tenants, erasures: Some(Blake3::default()) }
    }

    /// Adds the blobs of a row to `blobs`, and returns the owner of the row: see [`owner_of`].
    pub fn add(
        &mut self,
        row: &Row,
        blobs: &mut Vec<(TenantId, Blob)>,
    ) -> Result<Option<TenantId>, CodecError> {
        let (name, value) = row;
        let (&table, key) = name.split_first().ok_or(CodecError::Short { bytes: 0 })?;
        self.schema.blobs_of_row(table, key, value, blobs)?;
        self.totals.replace(table, key, None, Some(value));
        let owner = owner_of(&self.schema, row);
        match table {
            TENANTS => self.tenants.extend(owner),
            TIMERS => self.note_timer(key, value)?,
            _ => {}
        }
        Ok(owner)
    }

    /// Each erasure has a timer: for its next step, or for its expiry.
    fn note_timer(&mut self, key: &[u8], value: &[u8]) -> Result<(), CodecError> {
        let (_, id): (TenantId, TimerId) = codec::decode_key(key)?;
        if !matches!(id, TimerId::Record(id) if id.collection.as_str() == erasure::COLLECTION) {
            return Ok(());
        }
        if codec::decode_row::<Timer>(key, value)?.action == Action::Wake(Queue::Erasures) {
            self.erasures = None;
        }
        if let Some(erasures) = &mut self.erasures {
            erasures.update(key);
        }
        Ok(())
    }

    /// Fails if rows are missing.
    pub fn finish(self, head: &Head) -> Result<Surveyed, CodecError> {
        head.scalars.check_counts(&self.totals)?;
        let digest =
            StateMachine::with_scalars(self.group, &head.scalars).digest_with(&self.totals);
        Ok(Surveyed {
            digest,
            tenants: self.tenants,
            erasures: self.erasures.map(|it| it.finish()),
        })
    }
}

/// The tenant whose key encrypts a row, or the cluster. `None` for the outcome of an Idempotency-Key.
pub(super) fn owner_of(schema: &StateMachine, (name, _): &Row) -> Option<TenantId> {
    let (&table, key) = name.split_first().unwrap_or((&0, &[]));
    let tenant = schema.tenant_of_row(table, key).filter(|tenant| !tenant.is_directory());
    (table != OUTCOMES).then_some(tenant.unwrap_or(TenantId::CLUSTER))
}

/// Takes the rows of a state in any order. They go to a temporary file, because they may not fit into memory. All
/// methods block.
#[derive(Debug)]
pub struct StateBuilder {
    group: GroupId,
    head: Head,
    stem: PathBuf,
    staging: Option<Box<StagingFile>>,
    unstaged: Vec<Row>,
    unstaged_bytes: usize,
    rows: u64,
    skipped: u64,
}

impl StateBuilder {
    /// The temporary file is in `dir`, which only this user may write.
    #[must_use]
    pub fn new(BackupFileId { backup, group, .. }: BackupFileId, dir: &Path, head: Head) -> Self {
        let stem = dir.join(format!("{backup}-{group}"));
        let (staging, unstaged) = Default::default();
        Self { group, head, stem, staging, unstaged, unstaged_bytes: 0, rows: 0, skipped: 0 }
    }

    pub fn add(&mut self, rows: Vec<Row>) -> Result<(), FileError> {
        self.rows += rows.len() as u64;
        self.unstaged_bytes += rows.iter().map(|(name, it)| name.len() + it.len()).sum::<usize>();
        self.unstaged.extend(rows);
        if self.unstaged_bytes >= UNSTAGED_BYTES_MAX {
            self.staging = Some(Box::new(self.stage_rows()?));
        }
        Ok(())
    }

    /// Accounts for rows that are left out, because their tenant is erased.
    pub fn skip(&mut self, table: u8, rows: u64) {
        self.skipped += rows;
        self.head.scalars.remove_rows(table, rows);
    }

    fn stage_rows(&mut self) -> Result<StagingFile, FileError> {
        let file = self.staging.take().map_or_else(
            || StagingFile::create(self.stem.clone(), &Keyring::random()),
            |file| Ok(*file),
        )?;
        file.receive(&std::mem::take(&mut self.unstaged))?;
        self.unstaged_bytes = 0;
        Ok(file)
    }

    /// Fails if rows are missing.
    pub fn finish(
        mut self,
        FileSummary { bytes, sha256 }: FileSummary,
    ) -> Result<State, FileError> {
        let Self { group, rows, skipped, .. } = self;
        if rows != self.head.rows() {
            return Err(FileError::Damaged(format!("it has {rows} of {} rows", self.head.rows())));
        }
        let Head { applied, scalars } = self.head.clone();
        let members = StoredMembership::default();
        let header = CheckpointHeader::new(group, ReplicaId(0), applied, members, scalars);
        // The file loses its name here, and its space when the state is dropped.
        let machine = Box::new(self.stage_rows()?.finish(&header, None)?.loaded.machine);
        let summary = Summary {
            index: applied.index,
            term: self.head.term(),
            digest: machine.digest(),
            rows: rows + skipped,
            bytes,
            sha256,
        };
        Ok(State { group, applied, machine, summary, is_whole: skipped == 0 })
    }
}

/// The complete state of a group that was read from a backup.
#[derive(Debug)]
pub struct State {
    pub(super) group: GroupId,
    pub(super) applied: LogId,
    pub(super) machine: Box<StateMachine>,
    summary: Summary,
    is_whole: bool,
}

impl State {
    /// Summary of the state as it was read.
    #[must_use]
    pub fn summary(&self) -> Summary {
        self.summary
    }

    /// Whether it has all rows of the backup. Without those of erased tenants it has another digest.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    #[must_use]
    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// For the changes that a restore makes.
    pub fn machine_mut(&mut self) -> &mut StateMachine {
        &mut self.machine
    }

    /// The cluster map; only the meta group has one.
    #[must_use]
    pub fn map(&self) -> Option<&ClusterMap> {
        self.machine.nodes.map()
    }
}
