//! Records: versioned values of a tenant in named collections, and the transactions that change them.
//!
//! A feature declares a [`Collection`] and needs no command, table or migration of its own. A write carries what the
//! declaration says about the record (index entries, blobs, timer), so the state machine decodes no record, and
//! nodes of different releases apply it alike.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::billing::books::Booking;
use crate::encryption::Encryption;
use crate::jobs::{self, Blob};
use crate::limits::BillingContext;
use crate::outbox::{Event, Message};
use crate::prices::Meter;

mod collections;
mod key;
pub mod timers;

pub use key::{BadKey, KEY_BYTES_MAX, RecordKey};
use timers::{Action, Timer};

/// Largest body of a record. Larger content belongs in a blob.
pub const RECORD_BYTES_MAX: usize = 64 << 10;
/// A page of records ends after this many bytes, so that it fits into a message of 512 KiB with its last record.
pub const PAGE_BYTES_MAX: usize = 384 << 10;

/// Begins the names of the collections that the [directory](crate::TenantId::directory_of) takes.
pub const DIRECTORY_PREFIX: &str = "directory_";

/// A type that is stored as records. It is stored as JSON: a new field with `#[serde(default)]` needs no migration.
pub trait Collection: Serialize + DeserializeOwned {
    /// Stored with each record, so it never changes.
    const NAME: &'static str;
    /// Whether records may contain personal data.
    const IS_PERSONAL: bool;
    /// Most records of one tenant.
    const RECORDS_MAX: u64;

    /// The key of the record in its collection.
    fn key(&self) -> RecordKey;

    /// The values under which [`Query::index`] finds the record. A new index has only records that are written later.
    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::new()
    }

    /// The blobs that are kept, copied and backed up as long as the record exists.
    fn blobs(&self) -> Vec<Blob> {
        Vec::new()
    }

    /// The record's timer. It fires unless the record is replaced or deleted first.
    fn timer(&self) -> Option<Timer> {
        None
    }
}

/// Identifies a record of a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RecordId {
    pub collection: RecordKey,
    pub key: RecordKey,
}

impl RecordId {
    /// The id of a key in the collection `C`.
    #[must_use]
    pub fn of<C: Collection>(key: RecordKey) -> Self {
        Self { collection: RecordKey::constant(C::NAME), key }
    }

    /// A timer that deletes this record.
    #[must_use]
    pub fn expiry(self, due: Time) -> Timer {
        let delete = Transaction { writes: vec![Write::Delete(self)], ..Transaction::default() };
        Timer { due, action: Action::Transact(Box::new(delete)) }
    }
}

/// The name of an index, and the value of a record in it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IndexEntry {
    pub index: RecordKey,
    pub value: RecordKey,
}

/// The part of a record that its writer supplies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    pub encryption: Encryption,
    /// JSON, encrypted as `encryption` says.
    #[serde(with = "crate::codec::byte_string")]
    pub body: Vec<u8>,
    pub is_personal: bool,
    pub indexes: Vec<IndexEntry>,
    pub blobs: Vec<Blob>,
}

/// A stored record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Counts the writes of the tenant to the collection, so a record that is deleted and created again never has
    /// an earlier version.
    pub version: u64,
    pub created_at: Time,
    pub updated_at: Time,
    pub content: Content,
}

/// The version and times that a write has given to a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordVersion {
    pub version: u64,
    pub created_at: Time,
    pub updated_at: Time,
}

impl Record {
    /// Its version and times.
    #[must_use]
    pub fn version(&self) -> RecordVersion {
        RecordVersion {
            version: self.version,
            created_at: self.created_at,
            updated_at: self.updated_at,
        }
    }

    /// Decodes the body.
    pub fn value<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_slice(&self.content.body)
    }
}

/// Changes that take effect together or not at all. The audit record and the idempotency key of the request are in
/// the same proposal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// Compared with the state before the transaction.
    pub checks: Vec<(RecordId, Check)>,
    pub admission: Admission,
    /// Applied in order.
    pub writes: Vec<Write>,
}

impl Transaction {
    /// Whether the directory takes the transaction: it is free, and writes only collections of the directory.
    #[must_use]
    pub fn fits_directory(&self) -> bool {
        let fits = |write: &Write| match write {
            Write::Put { id, .. } | Write::Delete(id) => {
                id.collection.as_str().starts_with(DIRECTORY_PREFIX)
            }
            Write::Send(_)
            | Write::Publish(_)
            | Write::Backdate(..)
            | Write::Meter(..)
            | Write::Deposit(_)
            | Write::Book(_) => false,
        };
        self.admission == Admission::Free && self.writes.iter().all(fits)
    }

    /// Stores a value if its record still has the version that was read; 0 if there was none.
    pub fn replace<C: Collection>(&mut self, value: &C, read: u64) -> serde_json::Result<()> {
        self.writes.push(Write::put(value)?);
        self.checks.push((RecordId::of::<C>(value.key()), Check::Unchanged(read)));
        Ok(())
    }
}

/// A precondition of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Check {
    Exists,
    Absent,
    /// A record that does not exist has version 0.
    Version(u64),
    /// Like [`Self::Version`], for a version that the proposer has read and not the client.
    Unchanged(u64),
}

/// The amount that a transaction takes from the limits of its tenant. If they refuse, nothing is written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admission {
    /// Nothing; for work of the system. It also succeeds for a suspended tenant.
    #[default]
    Free,
    /// One request, and units of the monthly quota.
    Request { billing: BillingContext, units: u64 },
    /// A command for a job, such as a submission with its tasks and its charge. Its reply is that of the transaction.
    Job(jobs::Command),
    /// Content that was sent to an upload URL.
    Upload(Upload),
}

/// The announcement of a file pays for its first content. Content that replaces it counts as a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Upload {
    First,
    Repeated,
}

/// Money that has arrived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deposit {
    pub amount_minor: u64,
    /// The number of the invoice that it pays. If that is not open, the money becomes a credit.
    pub invoice: Option<u64>,
    /// The reason of that credit.
    pub reason: String,
}

/// One change of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write {
    /// Creates or replaces the record and its timer.
    Put { id: RecordId, content: Content, timer: Option<Timer>, records_max: u64 },
    /// Deletes the record and its timer, if it exists.
    Delete(RecordId),
    /// Adds a message to the outbox.
    Send(Message),
    /// Adds an event to the feed of the tenant, and a message for each webhook that has chosen it.
    Publish(Event),
    /// Gives a record the version and the times that it had in another cluster.
    Backdate(RecordId, RecordVersion),
    /// Names the work that an [`Admission::Request`] pays for. A transaction has at most one.
    Meter(Meter, u64),
    /// Puts money into the tenant's account.
    Deposit(Deposit),
    /// Changes the books. A transaction of this write alone also works for a deleted tenant.
    Book(Booking),
}

impl Write {
    /// Stores a value as its collection declares.
    pub fn put<C: Collection>(value: &C) -> serde_json::Result<Self> {
        let content = Content {
            encryption: Encryption::NONE,
            body: serde_json::to_vec(value)?,
            is_personal: C::IS_PERSONAL,
            indexes: value.indexes(),
            blobs: value.blobs(),
        };
        let id = RecordId::of::<C>(value.key());
        Ok(Self::Put { id, content, timer: value.timer(), records_max: C::RECORDS_MAX })
    }
}

/// Selects a page of a tenant's records, in the order of their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// `None` selects all collections.
    pub collection: Option<RecordKey>,
    /// Selects the records of the collection that have this entry.
    pub index: Option<IndexEntry>,
    /// The last record of the previous page.
    pub after: Option<RecordId>,
    pub limit: u32,
    pub ascending: bool,
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub records: Vec<(RecordId, Record)>,
    pub has_more: bool,
}
