//! Reads one checkpoint: for the paged tables of the running state machine, for snapshots and for backups.

use std::collections::BTreeSet;
use std::io;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use protocol::codec::CodecError;
use redb::{Database, ReadableDatabase as _};
use tracing::error;

use super::file::{self, Failure};
use super::rows::{RowReader, name};
use super::{CheckpointHeader, Loaded, Row};
use crate::background;
use crate::state_machine::base::{Base, StoredRows, Totals};
use crate::state_machine::{Direction, StateMachine};

/// Enough for the new records and timers of the largest batch.
const ABSENT_MAX: usize = 7_168;

/// The state on disk after one entry. It does not change while the reader exists.
pub(crate) struct Reader {
    head: CheckpointHeader,
    totals: Totals,
    rows: RowReader,
    /// Names without a row. A write looks for each new record about five times, and each search decrypts pages.
    absent: Mutex<BTreeSet<Vec<u8>>>,
    path: PathBuf,
    _open: Open,
}

/// Keeps the file open. Closing it commits and syncs, so this runs in the background and not on the threads
/// that drop readers, such as those of Raft.
struct Open(Option<Arc<Database>>);

impl Drop for Open {
    fn drop(&mut self) {
        if let Some(database) = self.0.take().and_then(Arc::into_inner) {
            background::spawn_detached(move || drop(database));
        }
    }
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "checkpoint of {} at {}", self.head.group, self.head.applied)
    }
}

/// Opens the state in a file that is, or becomes, the one at `path`. `None` if its first transaction was interrupted.
pub(super) fn load(database: Arc<Database>, path: &Path) -> Result<Option<Loaded>, Failure> {
    if !file::complete(&database)? {
        return Ok(None);
    }
    let open = Arc::downgrade(&database);
    let reader = Reader::open(database, path)?;
    let head = reader.head.clone();
    let machine = StateMachine::open(head.group, &head.scalars, Arc::new(reader));
    Ok(Some(Loaded { head, machine: machine.map_err(Failure::Codec)?, open }))
}

impl Reader {
    pub(super) fn open(database: Arc<Database>, path: &Path) -> Result<Self, Failure> {
        let transaction = database.begin_read()?;
        let head = file::read_head(&transaction)?.ok_or(Failure::Missing("header"))?;
        let totals = file::read_totals(&transaction, &head)?.ok_or(Failure::Missing("totals"))?;
        let rows = RowReader::open(&transaction)?;
        let absent = Mutex::default();
        Ok(Self { head, totals, rows, absent, path: path.to_owned(), _open: Open(Some(database)) })
    }

    pub(crate) fn head(&self) -> &CheckpointHeader {
        &self.head
    }

    /// Size of the file, including free pages.
    pub(crate) fn bytes(&self) -> u64 {
        std::fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    /// Rows after the key `after`, in order, about `bytes_max` bytes; empty at the end.
    pub(crate) fn rows(&self, after: &[u8], bytes_max: usize) -> io::Result<Vec<Row>> {
        let read = || -> Result<Vec<Row>, Failure> {
            let (mut taken, mut bytes) = (Vec::new(), 0);
            for row in self.rows.replicated((Excluded(after), Unbounded), Direction::Ascending)? {
                let (key, value) = row?;
                let row: Row = (key.value().to_vec().into(), value.value().to_vec().into());
                bytes += row.0.len() + row.1.len();
                taken.push(row);
                if bytes >= bytes_max {
                    break;
                }
            }
            Ok(taken)
        };
        read().map_err(|failure| io::Error::other(failure.of(PathBuf::from("snapshot"))))
    }

    /// Reads all rows and compares them with the stored totals.
    pub(super) fn verify(&self) -> Result<(), Failure> {
        let is_whole = self.rows.totals()? == self.totals;
        if is_whole { Ok(()) } else { Err(Failure::Codec(CodecError::Checksum)) }
    }
}

impl Base for Reader {
    fn get(&self, table: u8, key: &[u8]) -> Result<Option<Vec<u8>>, String> {
        let name = name(table, key);
        let absent = || self.absent.lock().unwrap_or_else(PoisonError::into_inner);
        if absent().contains(&name) {
            return Ok(None);
        }
        let found = guarded(|| self.rows.get(table, key))?;
        if found.is_none() {
            let mut absent = absent();
            if absent.len() == ABSENT_MAX {
                absent.clear();
            }
            absent.insert(name);
        }
        Ok(found)
    }

    fn range(
        &self,
        table: u8,
        (start, end): (Bound<Vec<u8>>, Bound<Vec<u8>>),
        direction: Direction,
    ) -> StoredRows {
        let within = |bound: Bound<Vec<u8>>, edge| match bound {
            Unbounded => edge,
            Included(_) | Excluded(_) => bound.map(|key| name(table, &key)),
        };
        let (start, end) =
            (within(start, Included(vec![table])), within(end, Excluded(vec![table + 1])));
        let names = (start.as_ref().map(Vec::as_slice), end.as_ref().map(Vec::as_slice));
        let mut rows = match guarded(|| self.rows.range(table, names, direction)) {
            Ok(rows) => rows,
            Err(why) => return Box::new(std::iter::once(Err(why))),
        };
        let mut next = move || {
            let row = rows.next().transpose()?;
            Ok(row.map(|(name, value)| (name.value()[1..].to_vec(), value.value().to_vec())))
        };
        Box::new(std::iter::from_fn(move || guarded(&mut next).transpose()))
    }

    fn totals(&self) -> &Totals {
        &self.totals
    }

    fn fail(&self, why: &str) -> ! {
        let is_marked = std::fs::write(file::suspect_marker(&self.path), why).is_ok();
        let file = self.path.display();
        error!(%file, why, is_marked, "checkpoint cannot be read; the next start checks all of it");
        std::process::abort()
    }
}

/// redb panics on some kinds of damage.
fn guarded<T>(read: impl FnOnce() -> Result<T, redb::StorageError>) -> Result<T, String> {
    match catch_unwind(AssertUnwindSafe(read)) {
        Ok(read) => read.map_err(|error| error.to_string()),
        Err(_) => Err("a page is damaged".to_owned()),
    }
}
