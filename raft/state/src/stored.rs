//! Loads the state machine from a checkpoint, collects its changed rows for the next one, and lists the blobs that its
//! rows refer to.

use std::sync::Arc;

use protocol::codec::CodecError;
use protocol::jobs::Blob;
use protocol::owner::Owner;
use protocol::{GroupId, MonotonicTime, TenantId, Time};
use serde::{Deserialize, Serialize};

use super::base::{Base, Totals};
use super::schema::FIRST_DERIVED;
use super::table::{Change, Garbage};
use super::{StateMachine, limits};

/// Number of tables of the first release. Builds of that release refuse a checkpoint that counts more.
const FIRST_TABLES: usize = 14;
/// Rows that one call of [`StateMachine::blobs`] reads. Entries cannot be applied meanwhile.
const BLOB_ROWS_MAX: usize = 256;

/// The values of the state that are not in a table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Scalars {
    time: Time,
    monotonic: MonotonicTime,
    owner: Option<Owner>,
    /// The last row of limit counters that was checked for removal.
    swept: Option<limits::Row>,
    /// Number of rows in each table, to detect missing rows. Known when the rows are written.
    counts: Vec<u64>,
}

impl Scalars {
    pub fn time(&self) -> Time {
        self.time
    }

    /// Number of rows in all tables.
    pub fn rows(&self) -> u64 {
        self.counts.iter().sum()
    }

    pub fn set_counts(&mut self, totals: &Totals) {
        self.counts = counts(totals);
    }

    /// Accounts for rows of a table that are left out on purpose.
    pub fn remove_rows(&mut self, table: u8, rows: u64) {
        if let Some(count) = self.counts.get_mut(usize::from(table)) {
            *count = count.saturating_sub(rows);
        }
        while self.counts.len() > FIRST_TABLES && self.counts.pop_if(|count| *count == 0).is_some()
        {
        }
    }

    /// Fails if rows are missing.
    pub fn check_counts(&self, totals: &Totals) -> Result<(), CodecError> {
        let (found, mut wanted) = (counts(totals), self.counts.clone());
        // Checkpoints of older releases have fewer tables.
        wanted.resize(wanted.len().max(FIRST_TABLES), 0);
        if found == wanted {
            return Ok(());
        }
        Err(CodecError::Shape(format!("tables of {found:?} rows where {wanted:?} should be")))
    }
}

/// Number of rows in each table. Tables that were added after the first release stay empty until every node supports
/// them. They are left out until then, so that earlier builds can read the checkpoint.
fn counts(totals: &Totals) -> Vec<u64> {
    let mut counts = vec![0; FIRST_TABLES];
    for (table, total) in totals.iter().filter(|&(table, _)| table < FIRST_DERIVED) {
        counts.resize(counts.len().max(usize::from(table) + 1), 0);
        counts[usize::from(table)] = total.rows;
    }
    counts
}

/// A change of a row in one of the tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowChange {
    pub table: u8,
    pub change: Change,
}

/// Position in the list of all blobs. The default is its start.
#[derive(Debug, Clone, Default)]
pub struct BlobCursor {
    table: u8,
    after: Option<Vec<u8>>,
}

impl StateMachine {
    /// The state of a checkpoint. Paged tables stay on disk.
    pub fn open(
        group: GroupId,
        scalars: &Scalars,
        base: Arc<dyn Base>,
    ) -> Result<Self, CodecError> {
        let mut machine = Self::with_scalars(group, scalars);
        let known = machine.tables().map(|(number, _)| number);
        if let Some((table, _)) = base.totals().iter().find(|(table, _)| !known.contains(table)) {
            return Err(CodecError::Shape(format!("table {table} is not known")));
        }
        for (number, table) in machine.tables_mut() {
            table.open(number, &base)?;
        }
        machine.base = Some(base);
        machine.jobs.restore();
        Ok(machine)
    }

    /// A state without rows.
    pub fn with_scalars(group: GroupId, scalars: &Scalars) -> Self {
        let &Scalars { time, monotonic, owner, swept, .. } = scalars;
        let mut machine = Self { time, monotonic, owner, ..Self::new(group) };
        machine.limits.swept = swept;
        machine
    }

    /// Number of rows that are in memory only until the next checkpoint.
    pub fn changed_paged_rows(&self) -> usize {
        let paged = self.tables().into_iter().filter(|(_, table)| table.is_paged());
        paged.map(|(_, table)| table.changed_rows()).sum()
    }

    /// Freezes the rows that changed since the last checkpoint. The time it takes does not depend on their number.
    pub fn freeze(&mut self) -> Scalars {
        for (_, table) in self.tables_mut() {
            table.freeze();
        }
        let (time, monotonic, owner, swept) =
            (self.time, self.monotonic, self.owner, self.limits.swept);
        Scalars { time, monotonic, owner, swept, counts: Vec::new() }
    }

    /// Takes about `most` of the frozen rows. Empty if all were taken.
    pub fn take(&mut self, most: usize) -> Vec<RowChange> {
        let mut taken = Vec::new();
        for (number, table) in self.tables_mut() {
            let mut changes = Vec::new();
            table.take(most.saturating_sub(taken.len()), &mut changes);
            taken.extend(changes.into_iter().map(|change| RowChange { table: number, change }));
        }
        taken
    }

    /// Switches to the new checkpoint, which contains the frozen rows. Returns the replaced data for the caller to
    /// drop.
    pub fn saved(&mut self, base: Arc<dyn Base>) -> Garbage {
        let rows = self.tables_mut().map(|(number, table)| table.saved(number, &base));
        Box::new((rows, self.base.replace(base)))
    }

    /// Marks every row as changed, for a complete new checkpoint.
    pub fn change_all(&mut self) {
        for (_, table) in self.tables_mut() {
            table.mark_all_dirty();
        }
    }

    /// The next blobs that rows refer to, and the position after them if there may be more.
    #[must_use]
    pub fn blobs(&self, cursor: BlobCursor) -> (Vec<(TenantId, Blob)>, Option<BlobCursor>) {
        let (mut blobs, mut after) = (Vec::new(), cursor.after);
        for (table, rows) in self.tables().into_iter().filter(|&(table, _)| table >= cursor.table) {
            after = rows.blobs(after, BLOB_ROWS_MAX, &mut blobs);
            if after.is_some() {
                return (blobs, Some(BlobCursor { table, after }));
            }
        }
        (blobs, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_of_fewer_tables_is_whole_and_one_that_lacks_rows_is_not() {
        let scalars = StateMachine::new(GroupId(3)).freeze();
        let empty = Totals::default();
        let check = |counts: Vec<u64>| Scalars { counts, ..scalars.clone() }.check_counts(&empty);
        assert!(check(vec![0; FIRST_TABLES - 1]).is_ok());
        assert!(check(vec![1; FIRST_TABLES - 1]).is_err());
        assert!(check(vec![0; 100]).is_err(), "of a later release");
        assert_eq!(counts(&empty).len(), FIRST_TABLES, "later tables without rows are not counted");
    }

    #[test]
    fn tables_are_listed_once_and_in_order() {
        let numbers = StateMachine::new(GroupId(3)).tables().map(|(number, _)| number);
        assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
    }
}
