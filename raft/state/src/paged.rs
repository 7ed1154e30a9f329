//! A table whose rows are in the checkpoint on disk. Memory has only the rows that changed since, and pinned rows.
//!
//! A read takes the first of four layers that has the key: changed, frozen, pinned, base. Invariant: no result depends
//! on the layer in which a row is, so replicas agree although they write their checkpoints at different times.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::sync::Arc;

use protocol::codec::{self, CodecError};

use super::base::{Base, Direction, StoredRows, Totals};
use super::table::{Change, CheckpointTable, Garbage, Key, Rows, Value, encode, encode_key};

/// Rows by key; `None` is a deleted row.
type Layer<K, V> = BTreeMap<K, Option<Box<V>>>;

/// Rows by key, most of them on disk. Encoded keys must sort as the keys do, which rules out `String`.
#[derive(Debug, Clone)]
pub struct Paged<K, V> {
    changed: Layer<K, V>,
    /// The changes that the running checkpoint writes.
    frozen: Layer<K, V>,
    /// Copies of stored rows, see [`Value::is_pinned`].
    pinned: BTreeMap<K, Box<V>>,
    base: Option<BaseTable>,
    /// The least key. Queues are emptied from the front, and a search for it would pass all their deleted rows.
    first: Option<K>,
    /// Where the running checkpoint continues in `frozen`.
    next_frozen: Bound<K>,
    /// Set while a new file gets the rows of the base: where it continues, and the totals of what it has.
    copying: Option<(Bound<Vec<u8>>, Totals)>,
}

/// One table of the base. A row that cannot be read ends the process.
#[derive(Debug, Clone)]
struct BaseTable {
    number: u8,
    base: Arc<dyn Base>,
}

/// A row that is decoded only if no newer layer replaces it.
enum Found<'a, V> {
    InMemory(Option<&'a V>),
    Stored(&'a BaseTable, Vec<u8>, Vec<u8>),
}

impl<K, V> Default for Paged<K, V> {
    fn default() -> Self {
        let (changed, frozen, pinned) = Default::default();
        Self {
            changed,
            frozen,
            pinned,
            base: None,
            first: None,
            next_frozen: Unbounded,
            copying: None,
        }
    }
}

impl<K: Key, V: Value> Paged<K, V> {
    pub fn get(&self, key: &K) -> Option<Cow<'_, V>> {
        match self.changed.get(key) {
            Some(row) => row.as_deref().map(Cow::Borrowed),
            None => self.get_unchanged(key),
        }
    }

    /// A row if it is pinned. Never reads the disk.
    pub fn get_pinned(&self, key: &K) -> Option<&V> {
        let row = match self.changed.get(key).or_else(|| self.frozen.get(key)) {
            Some(row) => row.as_deref(),
            None => self.pinned.get(key).map(AsRef::as_ref),
        };
        row.filter(|row| row.is_pinned())
    }

    /// Reads a pinned row into memory after a start.
    pub fn pin(&mut self, key: K) {
        if let Some(row) = self.base.as_ref().and_then(|base| base.get(&key)) {
            self.pinned.insert(key, Box::new(row));
        }
    }

    pub fn first_key(&self) -> Option<&K> {
        self.first.as_ref()
    }

    /// The rows with these keys.
    pub fn range(
        &self,
        keys: impl RangeBounds<K>,
        direction: Direction,
    ) -> Box<dyn Iterator<Item = (K, Cow<'_, V>)> + '_> {
        let Some(keys) = self.narrow(&keys) else { return Box::new(std::iter::empty()) };
        let [changed, frozen] = [&self.changed, &self.frozen].map(|layer| {
            let rows = direction.walk(layer.range(keys.clone()));
            rows.map(|(key, row)| (key.clone(), Found::InMemory(row.as_deref())))
        });
        let stored = self.base.iter().flat_map(move |base| {
            let keys = (keys.0.as_ref().map(encode_key), keys.1.as_ref().map(encode_key));
            base.range(keys, direction).map(move |row| {
                let (key, value) = base.checked(row);
                (base.checked(codec::decode_key(&key)), Found::Stored(base, key, value))
            })
        });
        let rows = overlay(changed, overlay(frozen, stored, direction), direction);
        Box::new(rows.filter_map(|(key, found)| match found {
            Found::InMemory(row) => Some((key, Cow::Borrowed(row?))),
            Found::Stored(base, name, value) => {
                Some((key, Cow::Owned(base.checked(codec::decode_row(&name, &value)))))
            }
        }))
    }

    pub fn insert(&mut self, key: K, value: V) {
        if self.first.as_ref().is_none_or(|first| key < *first) {
            self.first = Some(key.clone());
        }
        self.changed.insert(key, Some(Box::new(value)));
    }

    /// A row for modification. Marks it as changed.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        if !self.changed.contains_key(key) {
            let row = self.get_unchanged(key)?.into_owned();
            self.changed.insert(key.clone(), Some(Box::new(row)));
        }
        self.changed.get_mut(key)?.as_deref_mut()
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let older = self.get_unchanged(key).map(Cow::into_owned);
        let newer = match older {
            Some(_) => self.changed.insert(key.clone(), None),
            None => self.changed.remove(key),
        };
        if self.first.as_ref() == Some(key) {
            let next = self.range(.., Direction::Ascending).next().map(|(key, _)| key);
            self.first = next;
        }
        newer.map_or(older, |row| row.map(|row| *row))
    }

    /// A row as it was at the last freeze.
    fn get_unchanged(&self, key: &K) -> Option<Cow<'_, V>> {
        if let Some(row) = self.frozen.get(key) {
            return row.as_deref().map(Cow::Borrowed);
        }
        if let Some(row) = self.pinned.get(key) {
            return Some(Cow::Borrowed(row));
        }
        self.base.as_ref()?.get(key).map(Cow::Owned)
    }

    /// The part of a range from the first key on; `None` if it is empty.
    fn narrow(&self, keys: &impl RangeBounds<K>) -> Option<(Bound<K>, Bound<K>)> {
        let first = self.first.as_ref()?;
        let (start, least) = match keys.start_bound() {
            start @ (Included(key) | Excluded(key)) if key >= first => (start, key),
            Included(_) | Excluded(_) | Unbounded => (Included(first), first),
        };
        let has_keys = match keys.end_bound() {
            Included(end) => least <= end,
            Excluded(end) => least < end,
            Unbounded => true,
        };
        has_keys.then(|| (start.cloned(), keys.end_bound().cloned()))
    }

    /// Takes rows of the base for a new file. Returns whether all were taken.
    ///
    /// Leaves out the rows that frozen changes replace: their bytes would stay in the free space of a page, and so
    /// outlive an erasure.
    fn copy(&mut self, most: usize, out: &mut Vec<Change>) -> bool {
        let (Some((next, copied)), Some(table)) = (&mut self.copying, &self.base) else {
            return true;
        };
        let mut rows = table.range((next.clone(), Unbounded), Direction::Ascending).peekable();
        for row in rows.by_ref().take(most) {
            let (key, value) = table.checked(row);
            copied.replace(table.number, &key, None, Some(&value));
            *next = Excluded(key.clone());
            let is_replaced = self.frozen.contains_key(&table.checked(codec::decode_key(&key)));
            // A deletion in its place, because an empty slice would end the checkpoint.
            out.push(Change { key, value: (!is_replaced).then_some(value) });
        }
        if rows.peek().is_some() {
            return false;
        }
        if copied.of(table.number) != table.base.totals().of(table.number) {
            table.base.fail(&format!("the rows of table {} do not match its totals", table.number));
        }
        self.copying = None;
        true
    }
}

impl BaseTable {
    fn get<K: Key, V: Value>(&self, key: &K) -> Option<V> {
        let key = encode_key(key);
        let value = self.checked(self.base.get(self.number, &key))?;
        Some(self.checked(codec::decode_row(&key, &value)))
    }

    fn range(&self, keys: (Bound<Vec<u8>>, Bound<Vec<u8>>), direction: Direction) -> StoredRows {
        self.base.range(self.number, keys, direction)
    }

    fn checked<T>(&self, read: Result<T, impl std::fmt::Display>) -> T {
        read.unwrap_or_else(|why| self.base.fail(&format!("table {}: {why}", self.number)))
    }
}

/// Merges two sorted sequences. Of two rows with the same key, the newer one is returned.
fn overlay<K: Ord, V>(
    newer: impl Iterator<Item = (K, V)>,
    older: impl Iterator<Item = (K, V)>,
    direction: Direction,
) -> impl Iterator<Item = (K, V)> {
    let (mut newer, mut older) = (newer.peekable(), older.peekable());
    std::iter::from_fn(move || {
        let (Some((new, _)), Some((old, _))) = (newer.peek(), older.peek()) else {
            return newer.next().or_else(|| older.next());
        };
        match direction.compare(new, old) {
            Ordering::Less => newer.next(),
            Ordering::Greater => older.next(),
            Ordering::Equal => older.next().and_then(|_| newer.next()),
        }
    })
}

impl<K: Key, V: Value> Rows for Paged<K, V> {
    type Key = K;
    type Value = V;

    fn rows_from(&self, start: Bound<K>) -> impl Iterator<Item = (K, Cow<'_, V>)> {
        self.range((start, Unbounded), Direction::Ascending)
    }

    fn delete(&mut self, key: &K) {
        self.remove(key);
    }
}

impl<K: Key, V: Value> CheckpointTable for Paged<K, V> {
    fn is_paged(&self) -> bool {
        true
    }

    fn open(&mut self, number: u8, base: &Arc<dyn Base>) -> Result<(), CodecError> {
        let table = BaseTable { number, base: Arc::clone(base) };
        if let Some(row) = table.range((Unbounded, Unbounded), Direction::Ascending).next() {
            self.first = Some(codec::decode_key(&row.map_err(CodecError::Shape)?.0)?);
        }
        self.base = Some(table);
        Ok(())
    }

    fn changed_rows(&self) -> usize {
        self.changed.len()
    }

    fn freeze(&mut self) {
        self.frozen.append(&mut self.changed);
        self.next_frozen = Unbounded;
    }

    fn take(&mut self, most: usize, out: &mut Vec<Change>) {
        if !self.copy(most, out) {
            return;
        }
        for (key, row) in self.frozen.range((self.next_frozen.clone(), Unbounded)).take(most) {
            out.push(encode(key, row.as_deref()));
            self.next_frozen = Excluded(key.clone());
        }
    }

    fn saved(&mut self, number: u8, base: &Arc<dyn Base>) -> Garbage {
        self.base = Some(BaseTable { number, base: Arc::clone(base) });
        let mut saved = std::mem::take(&mut self.frozen);
        for (key, row) in &mut saved {
            match row.take_if(|row| row.is_pinned()) {
                Some(row) => self.pinned.insert(key.clone(), row),
                None => self.pinned.remove(key),
            };
        }
        Box::new(saved)
    }

    fn unsaved(&self) -> Box<dyn Iterator<Item = Change> + '_> {
        let rows = overlay(self.changed.iter(), self.frozen.iter(), Direction::Ascending);
        Box::new(rows.map(|(key, row)| encode(key, row.as_deref())))
    }

    fn mark_all_dirty(&mut self) {
        self.copying = self.base.is_some().then(|| (Unbounded, Totals::default()));
    }
}
