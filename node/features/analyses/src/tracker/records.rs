//! Reads records for a [`Tracker`](super::Tracker), and writes back those that it has changed.

use std::hash::{BuildHasher as _, RandomState};
use std::ops::{Deref, DerefMut};
use std::sync::LazyLock;
use std::time::Duration;

use futures::future::BoxFuture;
use protocol::TenantId;
use protocol::records::{Check, Collection, Record, RecordId, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use tokio::sync::{Mutex, MutexGuard};
use web::app::App;
use web::error::{Problem, internal};
use web::optimistic::contended;

/// A message to the owner has at most 512 KiB, which includes the audit record.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 480 << 10;
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
/// Locks that serialize the requests of this node for one source. Concurrent updates would conflict and be repeated.
static TURNS: [Mutex<()>; 1024] = [const { Mutex::const_new(()) }; 1024];
/// Maps a source to its lock. It is random, so that a tenant cannot choose names that share another tenant's lock.
static TURN_HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The encoded size of a transaction.
pub(crate) fn bytes_of(transaction: &Transaction) -> usize {
    protocol::codec::encode(transaction)
        .map_or(protocol::codec::FRAME_BYTES_MAX, |bytes| bytes.len())
}

/// The records of one tenant.
pub(crate) trait Records: Send + Sync {
    type Error: Send;

    fn record(&self, id: RecordId) -> BoxFuture<'_, Result<Option<Record>, Self::Error>>;

    /// Whether all nodes know incidents.
    fn has_incidents(&self) -> bool;

    fn unreadable(error: serde_json::Error) -> Self::Error;
}

/// The records of a tenant, as requests and timers read them.
#[derive(Clone, Copy)]
pub(crate) struct TenantRecords<'a> {
    pub(crate) app: &'a App,
    pub(crate) tenant: TenantId,
}

impl TenantRecords<'_> {
    /// Waits until no other request of this node changes a source.
    pub(crate) async fn turn(self, source: &RecordKey) -> Result<MutexGuard<'static, ()>, Problem> {
        let turn =
            &TURNS[TURN_HASHER.hash_one((self.tenant, source.as_str())) as usize % TURNS.len()];
        tokio::time::timeout(TURN_TIMEOUT, turn.lock()).await.map_err(|_| contended())
    }
}

impl Records for TenantRecords<'_> {
    type Error = Problem;

    fn record(&self, id: RecordId) -> BoxFuture<'_, Result<Option<Record>, Problem>> {
        Box::pin(self.app.find_record(self.tenant, id))
    }

    fn has_incidents(&self) -> bool {
        self.app.check_protocol(ProtocolRange::INCIDENTS).is_ok()
    }

    fn unreadable(error: serde_json::Error) -> Problem {
        internal(error)
    }
}

/// A value and the record from which it was read. It is written if it was borrowed mutably and differs.
#[derive(Debug)]
pub(crate) struct Stored<C> {
    value: C,
    read: Option<Record>,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Read,
    Touched,
    Rewritten,
    Deleted,
}

impl<C: Collection> Stored<C> {
    /// A value without a record.
    pub(super) fn new(value: C) -> Self {
        Self { value, read: None, state: State::Read }
    }

    pub(super) async fn read<R: Records>(
        records: &R,
        key: &RecordKey,
    ) -> Result<Option<Self>, R::Error> {
        let Some(record) = records.record(RecordId::of::<C>(key.clone())).await? else {
            return Ok(None);
        };
        Ok(Some(Self {
            value: record.value().map_err(R::unreadable)?,
            read: Some(record),
            state: State::Read,
        }))
    }

    /// Whether it has a record after the transaction.
    pub(super) fn exists(&self) -> bool {
        self.is_touched() || self.state == State::Read && self.read.is_some()
    }

    pub(super) fn is_touched(&self) -> bool {
        matches!(self.state, State::Touched | State::Rewritten)
    }

    /// Writes it even if it is the same, so that the reply has its version.
    pub(crate) fn rewrite(&mut self) {
        self.state = State::Rewritten;
    }

    pub(crate) fn delete(&mut self) {
        self.state = State::Deleted;
    }

    pub(super) fn write(&self, transaction: &mut Transaction) -> serde_json::Result<()> {
        let id = RecordId::of::<C>(self.value.key());
        transaction.checks.push((
            id.clone(),
            Check::Unchanged(self.read.as_ref().map_or(0, |read| read.version)),
        ));
        let is_same = |write: &Write| matches!((write, &self.read), (Write::Put { content, .. }, Some(read)) if content.body == read.content.body);
        transaction.writes.extend(match self.state {
            State::Read => None,
            State::Touched => Some(Write::put(&self.value)?).filter(|write| !is_same(write)),
            State::Rewritten => Some(Write::put(&self.value)?),
            State::Deleted => Some(Write::Delete(id)),
        });
        Ok(())
    }
}

impl<C> Deref for Stored<C> {
    type Target = C;

    fn deref(&self) -> &C {
        &self.value
    }
}

impl<C> DerefMut for Stored<C> {
    fn deref_mut(&mut self) -> &mut C {
        if self.state == State::Read {
            self.state = State::Touched;
        }
        &mut self.value
    }
}
