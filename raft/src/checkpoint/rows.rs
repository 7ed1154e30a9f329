//! The rows of a checkpoint on disk: a large table with all rows, a small one with recent changes, and one with the
//! indexes that the replica derives from them.
//!
//! A changed row in a large table costs a leaf page and a branch page, anywhere on the disk: a thousand rows
//! write five megabytes in a thousand places. In the small table they are adjacent. When it is full, its rows
//! move to the large table in order, so that a page is written once for many rows.

use std::cmp::Ordering;
use std::ops::Bound::{self, Unbounded};

use protocol::codec::CodecError;
use redb::{
    AccessGuard, ReadOnlyTable, ReadTransaction, ReadableTable as _, ReadableTableMetadata as _,
    StorageError, Table, TableDefinition, TableError, WriteTransaction,
};

use super::{Failure, Row};
use crate::state_machine::base::Totals;
use crate::state_machine::schema::{FIRST_DERIVED, derived_rows};
use crate::state_machine::{Change, Direction, RowChange};

type Bytes = &'static [u8];
type Definition = TableDefinition<'static, Bytes, Bytes>;
/// Name (table number and key) and value.
type Found = Result<(AccessGuard<'static, Bytes>, AccessGuard<'static, Bytes>), StorageError>;
/// A range of row names (table number and key).
pub(super) type Names<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// Rows by table number and key.
const ROWS: Definition = TableDefinition::new("rows");
/// Rows that are newer than those in [`ROWS`]. An empty value marks a deleted row; other values are never
/// empty, because they contain a checksum.
const RECENT: Definition = TableDefinition::new("recent");
/// Rows of derived tables. Earlier releases ignore them.
const DERIVED: Definition = TableDefinition::new("derived");
/// Most rows in the small table; fewer in tests, so that they cover both tables.
const RECENT_MAX: u64 = if cfg!(test) { 64 } else { 16_384 };
/// A longer value has a page of its own in either table, so it is written to the large one at once.
const RECENT_VALUE_BYTES_MAX: usize = 2048;
/// Fewer rows are not worth the branch pages of the large table.
const ADJACENT_MIN: usize = 32;

pub(super) fn name(table: u8, key: &[u8]) -> Vec<u8> {
    [&[table], key].concat()
}

/// Writes the changed rows that `next` returns until there are none left, and accounts for them in `totals`. Returns
/// their bytes.
pub(super) fn write(
    transaction: &WriteTransaction,
    totals: &mut Totals,
    mut next: impl FnMut() -> Vec<RowChange>,
) -> Result<u64, Failure> {
    let mut rows = transaction.open_table(ROWS)?;
    let mut recent = transaction.open_table(RECENT)?;
    let mut derived = transaction.open_table(DERIVED)?;
    let mut gathers = !rows.is_empty()? || !recent.is_empty()?;
    let mut written = 0;
    loop {
        let changes = next();
        if changes.is_empty() {
            return Ok(written);
        }
        if gathers && recent.len()? >= RECENT_MAX {
            for row in recent.iter()? {
                let (name, value) = row?;
                put(&mut rows, name.value(), value.value())?;
            }
            transaction.delete_table(recent)?;
            recent = transaction.open_table(RECENT)?;
            gathers = false;
        }
        let is_scattered = gathers && !are_adjacent(&rows, &changes)?;
        for RowChange { table, change: Change { key, value } } in changes {
            let (name, new) = (name(table, &key), value.as_deref().unwrap_or_default());
            written += (name.len() + new.len()) as u64;
            let old = if table >= FIRST_DERIVED {
                put(&mut derived, &name, new)?
            } else if is_scattered && new.len() <= RECENT_VALUE_BYTES_MAX {
                match recent.insert(name.as_slice(), new)? {
                    None => rows.get(name.as_slice())?,
                    old => old,
                }
            } else {
                recent.remove(name.as_slice())?.or(put(&mut rows, &name, new)?)
            };
            let old = old.as_ref().map(AccessGuard::value).filter(|old| !old.is_empty());
            totals.replace(table, &key, old, value.as_deref());
        }
    }
}

/// Whether the changes outnumber the stored rows between them, as new documents and jobs do. They share their pages in
/// the large table too, so the small one would only write them twice.
fn are_adjacent(
    rows: &Table<'_, Bytes, Bytes>,
    changes: &[RowChange],
) -> Result<bool, StorageError> {
    let names = || changes.iter().map(|row| (row.table, &row.change.key));
    let (Some(first), Some(last)) = (names().min(), names().max()) else { return Ok(false) };
    let [first, last] = [first, last].map(|(table, key)| name(table, key));
    Ok(changes.len() >= ADJACENT_MIN
        && rows.range(first.as_slice()..=last.as_slice())?.nth(changes.len()).is_none())
}

/// Inserts a row, or deletes it if the value is empty. Returns the previous value.
fn put<'t>(
    rows: &'t mut Table<'_, Bytes, Bytes>,
    name: &[u8],
    value: &[u8],
) -> Result<Option<AccessGuard<'t, Bytes>>, StorageError> {
    if value.is_empty() { rows.remove(name) } else { rows.insert(name, value) }
}

/// Inserts received rows into a file that does not contain these rows yet.
pub(super) fn receive(transaction: &WriteTransaction, received: &[Row]) -> Result<(), Failure> {
    let mut rows = transaction.open_table(ROWS)?;
    for (name, value) in received {
        put(&mut rows, name, value)?;
    }
    Ok(())
}

/// Checks every row and writes the derived tables anew. Returns the totals of all tables.
pub(super) fn derive(from: &RowReader, to: &WriteTransaction) -> Result<Totals, Failure> {
    to.delete_table(DERIVED)?;
    let (mut derived, mut totals) = (to.open_table(DERIVED)?, Totals::default());
    for_each(
        from.replicated((Unbounded, Unbounded), Direction::Ascending)?,
        |table, key, value| {
            totals.replace(table, key, None, Some(value));
            for RowChange { table, change } in
                derived_rows(table, key, value).map_err(Failure::Codec)?
            {
                let value = change.value.unwrap_or_default();
                put(&mut derived, &name(table, &change.key), &value)?;
                totals.replace(table, &change.key, None, Some(&value));
            }
            Ok(())
        },
    )?;
    Ok(totals)
}

fn for_each(
    rows: impl Iterator<Item = Found>,
    mut visit: impl FnMut(u8, &[u8], &[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    for row in rows {
        let (name, value) = row?;
        let Some((&table, key)) = name.value().split_first() else {
            return Err(Failure::Codec(CodecError::Short { bytes: 0 }));
        };
        visit(table, key, value.value())?;
    }
    Ok(())
}

/// The rows of one checkpoint. A table is missing if the state came from a peer or from an older release.
pub(super) struct RowReader {
    rows: Option<ReadOnlyTable<Bytes, Bytes>>,
    recent: Option<ReadOnlyTable<Bytes, Bytes>>,
    derived: Option<ReadOnlyTable<Bytes, Bytes>>,
}

impl RowReader {
    pub(super) fn open(transaction: &ReadTransaction) -> Result<Self, Failure> {
        let open = |definition| match transaction.open_table(definition) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            table => table.map(Some),
        };
        Ok(Self { rows: open(ROWS)?, recent: open(RECENT)?, derived: open(DERIVED)? })
    }

    pub(super) fn get(&self, table: u8, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let name = name(table, key);
        for layer in self.layers(table).into_iter().flatten() {
            if let Some(value) = layer.get(name.as_slice())? {
                return Ok(Some(value.value().to_vec()).filter(|value| !value.is_empty()));
            }
        }
        Ok(None)
    }

    /// Rows of the tables that are not derived.
    pub(super) fn replicated(
        &self,
        names: Names<'_>,
        direction: Direction,
    ) -> Result<impl Iterator<Item = Found> + use<>, StorageError> {
        self.range(0, names, direction)
    }

    /// Rows of the tables that are stored like `table`: derived or not.
    pub(super) fn range(
        &self,
        table: u8,
        names: Names<'_>,
        direction: Direction,
    ) -> Result<impl Iterator<Item = Found> + use<>, StorageError> {
        let [recent, rows] = self
            .layers(table)
            .map(|layer| layer.map(|rows| rows.range::<&[u8]>(names)).transpose());
        let [mut recent, mut rows] =
            [recent?, rows?].map(|rows| direction.walk(rows.into_iter().flatten()).peekable());
        Ok(std::iter::from_fn(move || {
            loop {
                let order = match (rows.peek(), recent.peek()) {
                    (None, None) => return None,
                    (Some(Ok((old, _))), Some(Ok((new, _)))) => {
                        direction.compare(old.value(), new.value())
                    }
                    (Some(_), None) | (Some(Err(_)), Some(_)) => Ordering::Less,
                    (None, Some(_)) | (Some(Ok(_)), Some(Err(_))) => Ordering::Greater,
                };
                if order.is_le() {
                    let old = rows.next();
                    if order.is_lt() {
                        return old;
                    }
                }
                let new = recent.next();
                if !matches!(&new, Some(Ok((_, value))) if value.value().is_empty()) {
                    return new;
                }
            }
        }))
    }

    /// Reads all rows and adds them up.
    pub(super) fn totals(&self) -> Result<Totals, Failure> {
        let mut totals = Totals::default();
        for first in [0, FIRST_DERIVED] {
            for_each(
                self.range(first, (Unbounded, Unbounded), Direction::Ascending)?,
                |table, key, value| {
                    totals.replace(table, key, None, Some(value));
                    Ok(())
                },
            )?;
        }
        Ok(totals)
    }

    /// Where the rows of a table are, newest first.
    fn layers(&self, table: u8) -> [Option<&ReadOnlyTable<Bytes, Bytes>>; 2] {
        match table {
            FIRST_DERIVED.. => [None, self.derived.as_ref()],
            _ => [self.recent.as_ref(), self.rows.as_ref()],
        }
    }
}

/// Changes a byte in the first row, like a faulty disk.
#[cfg(test)]
pub(super) fn damage(transaction: &WriteTransaction) {
    let mut rows = transaction.open_table(ROWS).unwrap();
    let (name, mut value) = {
        let (name, value) = rows.first().unwrap().unwrap();
        (name.value().to_vec(), value.value().to_vec())
    };
    value[0] ^= 1;
    rows.insert(name.as_slice(), value.as_slice()).unwrap();
}
