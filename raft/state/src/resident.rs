//! A table in memory that records which rows changed since the last checkpoint. A checkpoint can read the table
//! as it was at one moment, while commands continue to change it.
//!
//! A checkpoint begins by freezing the table, which only marks the changed rows and so takes the same time for a
//! million rows as for one. The checkpoint then takes (reads) the frozen rows. If a command changes a frozen row before
//! that, the table first sets the old value aside.

use std::borrow::Cow;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Unbounded};
use std::ops::{Deref, RangeBounds};
use std::sync::Arc;

use protocol::codec::{self, CodecError};

use super::base::{Base, Direction};
use super::table::{Change, CheckpointTable, Garbage, Key, Rows, Value, encode};

/// Rows by key. Dereferences to a [`BTreeMap`] for reads.
#[derive(Debug, Clone)]
pub struct Table<K, V> {
    rows: BTreeMap<K, V>,
    touched: DirtyRows<K>,
}

/// The rows that changed.
#[derive(Debug, Clone)]
struct DirtyRows<K> {
    /// Rows changed since the last freeze, and whether they existed before the change.
    changed: BTreeMap<K, bool>,
    /// Frozen rows that were neither taken nor set aside.
    frozen: BTreeMap<K, bool>,
    /// Old values of frozen rows that a command changed before the checkpoint read them.
    aside: Vec<Change>,
    /// Frozen rows that were taken or set aside, until the checkpoint is on disk.
    taken: Vec<K>,
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        let (changed, frozen, aside, taken) = Default::default();
        Self { rows: BTreeMap::new(), touched: DirtyRows { changed, frozen, aside, taken } }
    }
}

impl<K, V> Deref for Table<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &BTreeMap<K, V> {
        &self.rows
    }
}

impl<K: Key, V: Value> Table<K, V> {
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let before = self.rows.insert(key.clone(), value);
        self.touched.mark(&key, before.as_ref());
        before
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let before = self.rows.remove(key)?;
        self.touched.mark(key, Some(&before));
        self.touched.forget_new(key);
        Some(before)
    }

    /// A row for modification. Marks it as changed.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let row = self.rows.get_mut(key)?;
        self.touched.mark(key, Some(&*row));
        Some(row)
    }

    /// A row for modification, created if it is missing. Marks it as changed.
    pub fn row(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        match self.rows.entry(key) {
            Entry::Occupied(row) => {
                self.touched.mark(row.key(), Some(row.get()));
                row.into_mut()
            }
            Entry::Vacant(place) => {
                self.touched.mark(place.key(), None::<&V>);
                place.insert(V::default())
            }
        }
    }

    /// Changes the rows for which `is_selected` holds.
    pub fn change(&mut self, is_selected: impl Fn(&V) -> bool, change: impl Fn(&mut V)) {
        let selected = self.rows.iter().filter(|(_, value)| is_selected(value));
        let keys: Vec<K> = selected.map(|(key, _)| key.clone()).collect();
        for key in &keys {
            self.get_mut(key).map(&change);
        }
    }

    pub fn remove_where(&mut self, is_selected: impl Fn(&K) -> bool) {
        let keys: Vec<K> = self.rows.keys().filter(|key| is_selected(key)).cloned().collect();
        for key in &keys {
            self.remove(key);
        }
    }

    pub fn remove_range(&mut self, range: impl RangeBounds<K>) {
        let keys: Vec<K> = self.rows.range(range).map(|(key, _)| key.clone()).collect();
        for key in &keys {
            self.remove(key);
        }
    }
}

impl<K: Key> DirtyRows<K> {
    /// Marks a row as changed. `before` is its previous value.
    fn mark<V: Value>(&mut self, key: &K, before: Option<&V>) {
        if !self.frozen.is_empty() && self.frozen.remove(key).is_some() {
            self.aside.push(encode(key, before));
            self.taken.push(key.clone());
        }
        if !self.changed.contains_key(key) {
            self.changed.insert(key.clone(), before.is_some());
        }
    }

    /// Drops the mark of a deleted row that was created after the last freeze, because no checkpoint has it.
    fn forget_new(&mut self, key: &K) {
        if self.changed.get(key) == Some(&false) {
            self.changed.remove(key);
        }
    }
}

impl<K: Key, V: Value> Rows for Table<K, V> {
    type Key = K;
    type Value = V;

    fn rows_from(&self, start: Bound<K>) -> impl Iterator<Item = (K, Cow<'_, V>)> {
        self.rows.range((start, Unbounded)).map(|(key, row)| (key.clone(), Cow::Borrowed(row)))
    }

    fn delete(&mut self, key: &K) {
        self.remove(key);
    }
}

impl<K: Key, V: Value> CheckpointTable for Table<K, V> {
    fn is_paged(&self) -> bool {
        false
    }

    fn open(&mut self, number: u8, base: &Arc<dyn Base>) -> Result<(), CodecError> {
        let rows = base.range(number, (Unbounded, Unbounded), Direction::Ascending).map(|row| {
            let (key, value) = row.map_err(CodecError::Shape)?;
            Ok((codec::decode_key(&key)?, codec::decode_row(&key, &value)?))
        });
        // Built from all rows at once, so that the B-tree nodes are full.
        self.rows = rows.collect::<Result<_, CodecError>>()?;
        let (found, wanted) = (self.rows.len() as u64, base.totals().of(number).rows);
        if found != wanted {
            return Err(CodecError::Shape(format!("table {number} has {found} of {wanted} rows")));
        }
        Ok(())
    }

    fn changed_rows(&self) -> usize {
        self.touched.changed.len()
    }

    fn freeze(&mut self) {
        let DirtyRows { changed, frozen, aside, taken } = &mut self.touched;
        frozen.append(changed);
        // Only a failed checkpoint leaves such rows.
        frozen.extend(taken.drain(..).map(|key| (key, true)));
        aside.clear();
    }

    fn take(&mut self, most: usize, out: &mut Vec<Change>) {
        out.append(&mut self.touched.aside);
        for _ in 0..most {
            let Some((key, _)) = self.touched.frozen.pop_first() else { return };
            out.push(encode(&key, self.rows.get(&key)));
            self.touched.taken.push(key);
        }
    }

    fn saved(&mut self, _: u8, _: &Arc<dyn Base>) -> Garbage {
        Box::new(std::mem::take(&mut self.touched.taken))
    }

    fn unsaved(&self) -> Box<dyn Iterator<Item = Change> + '_> {
        let DirtyRows { changed, frozen, taken, .. } = &self.touched;
        let keys: BTreeSet<&K> = changed.keys().chain(frozen.keys()).chain(taken).collect();
        Box::new(keys.into_iter().map(|key| encode(key, self.rows.get(key))))
    }

    fn mark_all_dirty(&mut self) {
        self.touched.changed.extend(self.rows.keys().map(|key| (key.clone(), true)));
    }
}
