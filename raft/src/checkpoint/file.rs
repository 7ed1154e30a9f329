//! The redb file of a checkpoint: how it is opened, and what it has beside the rows.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use encryption::Keyring;
use protocol::codec::{self, CodecError};
use redb::backends::FileBackend;
use redb::{Database, ReadTransaction, ReadableDatabase as _, TableDefinition, WriteTransaction};
use serde::{Deserialize, Serialize};

use super::encrypted_pages::EncryptedPages;
use super::rows::{self, RowReader};
use super::throttled_file::{self, ThrottledFile, WriteThrottle};
use super::{CheckpointError, CheckpointHeader, FORMAT, FORMAT_MIN};
use crate::space::Space;
use crate::state_machine::RowChange;
use crate::state_machine::base::Totals;
use crate::state_machine::schema::DERIVED_VERSION;
use crate::types::LogId;

/// Longest wait until the previous user has closed a file, and the interval between two attempts.
const CLOSED_WITHIN: Duration = Duration::from_secs(60);
const CLOSED_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// A table with one value.
type Single = TableDefinition<'static, (), &'static [u8]>;
pub(super) const HEAD: Single = TableDefinition::new("head");
const SUMMARY: Single = TableDefinition::new("summary");

/// The totals of the rows, and the entry for which they and the derived tables are valid. An earlier release writes
/// the file without updating either.
#[derive(Serialize, Deserialize)]
struct Summary {
    applied: LogId,
    derived_version: u32,
    totals: Totals,
}

/// How a file is opened.
#[derive(Debug, Clone)]
pub(crate) struct FileOptions {
    /// Size of redb's page cache.
    pub(super) cache_bytes: usize,
    pub(super) pace: WriteThrottle,
    keys: Keyring,
}

impl FileOptions {
    /// For a file that is open only for a while.
    pub(crate) fn with_keys(keys: &Keyring) -> Self {
        Self { cache_bytes: 8 << 20, pace: WriteThrottle::default(), keys: keys.clone() }
    }

    pub(crate) fn with_cache(self, cache_bytes: usize) -> Self {
        Self { cache_bytes, ..self }
    }

    /// Lets writes use the ballast of this disk.
    pub(crate) fn on(mut self, space: Space) -> Self {
        self.pace.space = space;
        self
    }
}

/// Without encryption.
impl Default for FileOptions {
    fn default() -> Self {
        Self::with_keys(&Keyring::default())
    }
}

/// An error before the affected file is known.
#[derive(Debug)]
pub(super) enum Failure {
    Store(redb::Error),
    Codec(CodecError),
    Format(u32),
    Missing(&'static str),
}

impl<E: Into<redb::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Store(error.into())
    }
}

impl Failure {
    pub(super) fn of(self, file: PathBuf) -> CheckpointError {
        let damaged = |detail: String| CheckpointError::Damaged { file: file.clone(), detail };
        match self {
            Self::Codec(CodecError::Version { got }) => {
                CheckpointError::Version { file, format: u32::from(got) }
            }
            Self::Format(format) => CheckpointError::Version { file, format },
            Self::Missing(part) => damaged(format!("it has no {part}")),
            Self::Codec(error) => damaged(error.to_string()),
            Self::Store(redb::Error::Io(cause)) if is_of_the_disk(&cause) => {
                CheckpointError::Io { file, cause }
            }
            Self::Store(error) => damaged(error.to_string()),
        }
    }
}

/// Whether the disk failed. redb also reports a file that is too short or has a wrong header as an I/O error.
fn is_of_the_disk(cause: &io::Error) -> bool {
    !matches!(cause.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

/// Opens the file, and waits until its previous user has closed it. With `verified`, redb checks every page
/// first; otherwise it trusts the file and panics if it was altered. Blocks.
pub(super) fn open_file(
    path: &Path,
    verified: bool,
    how: &FileOptions,
) -> Result<Database, Failure> {
    let began = Instant::now();
    loop {
        match try_open_file(path, verified, how) {
            Err(Failure::Store(redb::Error::DatabaseAlreadyOpen))
                if began.elapsed() < CLOSED_WITHIN =>
            {
                throttled_file::pause(CLOSED_CHECK_INTERVAL);
            }
            opened => return opened,
        }
    }
}

fn try_open_file(path: &Path, verified: bool, how: &FileOptions) -> Result<Database, Failure> {
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut options = std::fs::OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    let file = options.open(path).map_err(redb::Error::Io)?;
    let backend = ThrottledFile::new(FileBackend::new(file)?, how.pace.clone());
    let backend = EncryptedPages::open(backend, how.keys.clone()).map_err(redb::Error::Io)?;
    let mut builder = redb::Builder::new();
    builder.set_cache_size(how.cache_bytes).set_check_integrity_on_open(verified);
    Ok(builder.create_with_backend(backend)?)
}

/// The file whose existence makes the next start check all of a checkpoint.
pub(super) fn suspect_marker(checkpoint: &Path) -> PathBuf {
    checkpoint.with_extension("suspect")
}

/// Writes changed rows and the header in one transaction, and sets the counts of the header. Returns the bytes of the
/// rows.
pub(super) fn write(
    database: &Database,
    head: &mut CheckpointHeader,
    next: impl FnMut() -> Vec<RowChange>,
) -> Result<u64, Failure> {
    let before = database.begin_read()?;
    let mut totals = match read_head(&before)? {
        Some(head) => read_totals(&before, &head)?.ok_or(Failure::Missing("totals"))?,
        None => Totals::default(),
    };
    let transaction = database.begin_write()?;
    let written = rows::write(&transaction, &mut totals, next)?;
    head.scalars.set_counts(&totals);
    commit(transaction, head, Some(totals))?;
    Ok(written)
}

/// Adds totals and derived tables to a file that lacks them, which checks every row. Returns whether the file has a
/// state.
pub(super) fn complete(database: &Database) -> Result<bool, Failure> {
    let stored = database.begin_read()?;
    let Some(head) = read_head(&stored)? else { return Ok(false) };
    if read_totals(&stored, &head)?.is_none() {
        let transaction = database.begin_write()?;
        let totals = rows::derive(&RowReader::open(&stored)?, &transaction)?;
        head.scalars.check_counts(&totals).map_err(Failure::Codec)?;
        commit(transaction, &head, Some(totals))?;
    }
    Ok(true)
}

pub(super) fn commit(
    mut transaction: WriteTransaction,
    head: &CheckpointHeader,
    totals: Option<Totals>,
) -> Result<(), Failure> {
    let mut bytes = FORMAT.to_le_bytes().to_vec();
    bytes.extend(codec::encode(head).map_err(Failure::Codec)?);
    transaction.open_table(HEAD)?.insert((), bytes.as_slice())?;
    if let Some(totals) = totals {
        let summary = Summary { applied: head.applied, derived_version: DERIVED_VERSION, totals };
        let bytes = codec::encode(&summary).map_err(Failure::Codec)?;
        transaction.open_table(SUMMARY)?.insert((), bytes.as_slice())?;
    }
    // Makes the file open quickly after a crash, however large it is.
    transaction.set_quick_repair(true);
    Ok(transaction.commit()?)
}

pub(super) fn read_head(
    transaction: &ReadTransaction,
) -> Result<Option<CheckpointHeader>, Failure> {
    let Some(bytes) = read(transaction, HEAD)? else { return Ok(None) };
    let (format, head) = bytes.split_first_chunk().ok_or(Failure::Missing("format"))?;
    // Check the format first: another release may encode the rest differently.
    let format = u32::from_le_bytes(*format);
    if !(FORMAT_MIN..=FORMAT).contains(&format) {
        return Err(Failure::Format(format));
    }
    codec::decode(head).map(Some).map_err(Failure::Codec)
}

/// The totals, if they belong to this header.
pub(super) fn read_totals(
    transaction: &ReadTransaction,
    head: &CheckpointHeader,
) -> Result<Option<Totals>, Failure> {
    let Some(bytes) = read(transaction, SUMMARY)? else { return Ok(None) };
    let Summary { applied, derived_version, totals } =
        codec::decode(&bytes).map_err(Failure::Codec)?;
    Ok((applied == head.applied && derived_version == DERIVED_VERSION).then_some(totals))
}

fn read(transaction: &ReadTransaction, table: Single) -> Result<Option<Vec<u8>>, Failure> {
    match transaction.open_table(table) {
        Ok(table) => Ok(table.get(())?.map(|value| value.value().to_vec())),
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
