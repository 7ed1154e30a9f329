//! The newest checkpoint as the state machine reads it, and the totals from which digests are made.

use std::collections::BTreeMap;
use std::ops::Bound;

use protocol::hash::Blake3;
use serde::{Deserialize, Serialize};

/// Encoded keys and values of one table, or the reason why they cannot be read.
pub type StoredRows = Box<dyn Iterator<Item = Result<(Vec<u8>, Vec<u8>), String>>>;

/// The order in which rows are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Ascending,
    Descending,
}

impl Direction {
    /// The direction of a request.
    #[must_use]
    pub fn of(ascending: bool) -> Self {
        if ascending { Self::Ascending } else { Self::Descending }
    }

    /// Reverses an ascending iterator if necessary.
    pub fn walk<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || match self {
            Self::Ascending => items.next(),
            Self::Descending => items.next_back(),
        })
    }

    /// Compares two keys in this direction.
    pub fn compare<K: Ord + ?Sized>(self, a: &K, b: &K) -> std::cmp::Ordering {
        match self {
            Self::Ascending => a.cmp(b),
            Self::Descending => b.cmp(a),
        }
    }

    /// The keys from `first` to `last` that follow `after` in this direction.
    pub(super) fn bounds<K>(self, first: K, last: K, after: Option<K>) -> (Bound<K>, Bound<K>) {
        match (self, after) {
            (_, None) => (Bound::Included(first), Bound::Included(last)),
            (Self::Ascending, Some(after)) => (Bound::Excluded(after), Bound::Included(last)),
            (Self::Descending, Some(after)) => (Bound::Included(first), Bound::Excluded(after)),
        }
    }
}

/// The rows of a checkpoint. They never change; a newer checkpoint is another `Base`.
pub trait Base: std::fmt::Debug + Send + Sync {
    fn get(&self, table: u8, key: &[u8]) -> Result<Option<Vec<u8>>, String>;

    fn range(
        &self,
        table: u8,
        keys: (Bound<Vec<u8>>, Bound<Vec<u8>>),
        direction: Direction,
    ) -> StoredRows;

    fn totals(&self) -> &Totals;

    /// Ends the process because a row cannot be read. A replica that continued without it would differ from the
    /// others.
    fn fail(&self, why: &str) -> !;
}

/// Number of rows and sum of their hashes, by table. A sum does not depend on the order of the changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals(BTreeMap<u8, Total>);

/// The totals of one table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Total {
    pub rows: u64,
    sum: [u128; 2],
}

impl Totals {
    /// Accounts for a row whose value changes from `old` to `new`.
    pub fn replace(&mut self, table: u8, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        let total = self.0.entry(table).or_default();
        for (value, sign) in [(old, -1_i8), (new, 1)] {
            let Some(value) = value else { continue };
            let mut hasher = Blake3::default();
            hasher.update((key.len() as u32).to_le_bytes());
            hasher.update(key);
            hasher.update(value);
            for (sum, half) in total.sum.iter_mut().zip(hasher.finish().0.as_chunks().0) {
                *sum =
                    sum.wrapping_add_signed(i128::from_le_bytes(*half).wrapping_mul(sign.into()));
            }
            total.rows = total.rows.wrapping_add_signed(sign.into());
        }
        // An empty table has no entry, so that a build with more tables has the same digest.
        if *total == Total::default() {
            self.0.remove(&table);
        }
    }

    pub fn of(&self, table: u8) -> Total {
        self.0.get(&table).copied().unwrap_or_default()
    }

    /// The tables that have rows.
    pub fn iter(&self) -> impl Iterator<Item = (u8, Total)> {
        self.0.iter().map(|(&table, &total)| (table, total))
    }
}
