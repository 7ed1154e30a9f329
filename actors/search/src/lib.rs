//! Finds text by its words and by its meaning. This crate knows no cluster: `actors` feeds it from a replica.

pub mod answer;
pub mod passages;
pub mod query;
pub mod ranking;
pub mod text;
pub mod vectors;
pub mod words;

/// Names one text of a tenant in the indexes. A changed text has another key.
pub type Key = u64;

/// A part of a text, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Passage {
    pub key: Key,
    pub start: u32,
    pub end: u32,
}
