//! Finds text by its words and by its meaning. This crate knows no cluster: `actors` feeds it from a replica.

pub mod answer;
pub mod fields;
pub mod filter;
pub mod keywords;
mod languages;
pub mod outline;
pub mod passages;
pub mod query;
pub mod ranking;
pub mod rows;
pub mod text;
pub mod vectors;
pub mod words;

/// Names one text of a tenant in the indexes. A changed text has another key.
pub type Key = u64;

/// Keys are hashes, so they need no strong hasher.
pub type Keys = rustc_hash::FxHashSet<Key>;

/// Tells a search that its time is up. The search asks between its steps, and then ends with `None`.
pub type IsLate<'a> = &'a dyn Fn() -> bool;

/// A part of a text, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Passage {
    pub key: Key,
    pub start: u32,
    pub end: u32,
}

/// The items with the highest scores, in order. Items with equal scores are in their own order.
#[must_use]
pub fn best<T: Ord>(mut items: Vec<(T, f32)>, limit: usize) -> Vec<(T, f32)> {
    let order = |a: &(T, f32), b: &(T, f32)| b.1.total_cmp(&a.1).then_with(|| a.0.cmp(&b.0));
    if items.len() > limit {
        items.select_nth_unstable_by(limit, order);
        items.truncate(limit);
    }
    items.sort_unstable_by(order);
    items
}
