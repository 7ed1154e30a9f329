//! Results in the memory of this node, and the size of each. Invariant: they never take more bytes than the limit.

use std::sync::Arc;
use std::time::Duration;

use api::scan::Verdict;
use protocol::{Digest, Time};
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use serde::{Deserialize, Serialize};

use super::names::Key;
use crate::verdict::RenderedVerdict;

/// Larger results are not cached: a few of them would displace thousands of others.
pub(super) const ENTRY_BYTES_MAX: usize = 16 * 1024;
/// Bytes of an entry besides its output: key, links, hashes.
const ENTRY_BYTES: usize = 200;
/// Bytes of a verdict besides its texts: its fields, and the same fields as JSON.
const VERDICT_BYTES: usize = 440;
/// Results that were computed in less time stay in memory only. Writing a result to disk and looking it up there
/// takes half of this time, and everything takes twice as long on a busy machine.
pub(super) const WORTH_DISK_US: u32 = 50;
/// Bytes of a span or a reason besides its texts.
const PART_BYTES: usize = 96;

/// The result of one text.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CachedResult {
    pub output: ModelOutput,
    /// SHA-256 of the text, which responses contain.
    pub sha256: Digest,
    /// Words of the text, for metering.
    pub words: u64,
    /// Approximate time of the computation, in microseconds.
    pub(super) pace_us: u32,
    pub(super) made_at: Time,
}

/// The output of a model for one text.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ModelOutput {
    /// Output of the built-in model and the rules.
    Verdict(Arc<RenderedVerdict>),
    /// Output of a model of the registry.
    Scores(Arc<[f32]>),
}

impl From<inference::Verdict> for ModelOutput {
    fn from(verdict: inference::Verdict) -> Self {
        Self::Verdict(Arc::new(verdict.into()))
    }
}

impl From<Vec<f32>> for ModelOutput {
    fn from(scores: Vec<f32>) -> Self {
        Self::Scores(scores.into())
    }
}

impl ModelOutput {
    fn bytes(&self) -> usize {
        match self {
            Self::Verdict(rendered) => {
                let Verdict { reasons, spans, .. } = &*rendered.verdict;
                let reasons = reasons.iter().map(|reason| reason.len() + PART_BYTES);
                let spans =
                    spans.iter().map(|span| span.text.len() + span.reason.len() + PART_BYTES);
                // The JSON contains the texts once more.
                (reasons.sum::<usize>() + spans.sum::<usize>()) * 2 + VERDICT_BYTES
            }
            Self::Scores(scores) => size_of_val(&**scores),
        }
    }
}

impl CachedResult {
    /// Approximate size in memory; it is larger than the size in a message.
    pub(super) fn bytes(&self) -> usize {
        ENTRY_BYTES + self.output.bytes()
    }

    /// Whether the result is younger than `ttl`. A result from the future was dated by a clock that has been set back
    /// since.
    pub(super) fn is_fresh(&self, now: Time, ttl: Duration) -> bool {
        u128::from(now.0.abs_diff(self.made_at.0)) < ttl.as_millis()
    }
}

/// Weighs a cache entry by its size in memory.
#[derive(Clone, Debug)]
struct Bytes;

impl Weighter<Key, CachedResult> for Bytes {
    fn weight(&self, _: &Key, entry: &CachedResult) -> u64 {
        entry.bytes() as u64
    }
}

/// Recent and frequently used results.
#[derive(Debug)]
pub(super) struct Memory {
    entries: Cache<Key, CachedResult, Bytes>,
    ttl: Duration,
}

impl Memory {
    pub(super) fn new(bytes: u64, ttl: Duration) -> Self {
        // Assumes that most results are verdicts.
        let most = bytes as usize / (ENTRY_BYTES + VERDICT_BYTES);
        Self { entries: Cache::with_weighter(most, bytes, Bytes), ttl }
    }

    pub(super) fn get(&self, key: &Key, now: Time) -> Option<CachedResult> {
        let entry = self.entries.get(key)?;
        if entry.is_fresh(now, self.ttl) {
            return Some(entry);
        }
        self.entries.remove(key);
        None
    }

    pub(super) fn put(&self, key: Key, entry: CachedResult) {
        if entry.bytes() <= ENTRY_BYTES_MAX {
            self.entries.insert(key, entry);
        }
    }

    /// Bytes in use.
    pub(super) fn bytes(&self) -> u64 {
        self.entries.weight()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use api::scan::{Signals, Span};

    use super::*;

    pub(in crate::cache) fn entry(risk: u8, made_at: u64, text: &str) -> CachedResult {
        let span = Span {
            start: 0,
            end: 1,
            text: text.to_owned(),
            reason: "why".to_owned(),
            severity: "low".to_owned(),
            field: None,
            part: None,
        };
        let signals = Signals {
            heuristic: 0.5,
            embedding: 0.25,
            unicode: 0.0,
            compression_bomb: 0.0,
            homoglyphs: 0.0,
        };
        let verdict = Verdict {
            risk,
            quarantine: false,
            reasons: vec!["r".to_owned()],
            action: "allow".to_owned(),
            decided_by: None,
            signals,
            confidence: 0.75,
            spans: vec![span],
        };
        let output = ModelOutput::Verdict(Arc::new(verdict.into()));
        CachedResult {
            output,
            sha256: Digest([5; 32]),
            words: 3,
            pace_us: WORTH_DISK_US,
            made_at: Time(made_at),
        }
    }

    #[test]
    fn a_result_is_kept_for_its_time_and_within_the_bound() {
        let memory = Memory::new(64 * 1024, Duration::from_secs(10));
        let key = |number: u32| {
            let mut bytes = [0; 32];
            bytes[..4].copy_from_slice(&number.to_be_bytes());
            Key(bytes)
        };
        memory.put(key(1), entry(7, 1_000, "x"));
        assert_eq!(memory.get(&key(1), Time(10_999)), Some(entry(7, 1_000, "x")));
        assert_eq!(memory.get(&key(1), Time(11_000)), None);
        memory.put(key(2), entry(7, 90_000, "x"));
        assert_eq!(memory.get(&key(2), Time(1_000)), None, "of the future");
        memory.put(key(3), entry(7, 1_000, &"x".repeat(ENTRY_BYTES_MAX)));
        assert_eq!(memory.get(&key(3), Time(1_000)), None, "too large");
        for number in 0..1_000 {
            memory.put(key(number), entry(7, 1_000, "x"));
        }
        assert!((1..=64 * 1024).contains(&memory.bytes()), "{}", memory.bytes());
    }
}
