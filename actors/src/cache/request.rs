//! The steps of a request: it looks up its texts, computes those without a result, and stores their results.
//! Invariant: of the requests for a text, one computes it and the others wait for the result. A request that ends
//! early passes its texts on.

use std::time::Duration;

use base::clock;
use base::metrics::metrics;
use protocol::Digest;
use protocol::usage::Cached;
use raft::boxed;
use tokio::time::Instant;

use super::lookup::{Found, OtherCompute, Reserved};
use super::memory::{CachedResult, ModelOutput};
use super::names::{Key, ScopedCacheKeys};
use super::{COMPUTE_MAX, ResultCache};
use crate::texts::{self, Texts};

/// Time that is added to twice the expected time of a computation.
const COMPUTE_SLACK: Duration = Duration::from_millis(500);

/// The result of one text.
#[derive(Clone, Debug)]
pub struct ScoredText {
    /// SHA-256 of the text.
    pub sha256: Digest,
    pub result: Result<CachedResult, String>,
    /// Whether the result was found, and not computed for this request.
    pub cached: bool,
}

impl ScoredText {
    #[cfg(test)]
    pub(crate) fn made(scores: Vec<f32>, made_at: protocol::Time) -> Self {
        let sha256 = Digest([7; 32]);
        let entry = CachedResult { output: scores.into(), sha256, words: 1, pace_us: 1, made_at };
        Self { sha256, result: Ok(entry), cached: false }
    }

    fn remembered(entry: CachedResult) -> Self {
        Self { sha256: entry.sha256, result: Ok(entry), cached: true }
    }
}

/// The texts of one request, with the results that are known so far.
pub struct Lookup {
    cache: ResultCache,
    texts: Texts,
    keys: Vec<Key>,
    words: Vec<u64>,
    /// Texts that this request need not compute, as far as the lookup can tell.
    cached: Cached,
    results: Vec<Option<ScoredText>>,
    /// Texts that this request must compute.
    mine: Vec<Reserved>,
    /// Texts that other requests compute.
    others: Vec<(usize, OtherCompute)>,
    /// Expected time for one text.
    pace: Duration,
    /// Time for which texts are reserved.
    within: Duration,
    /// Latest time until which this request waits for others.
    until: Instant,
}

impl std::fmt::Debug for Lookup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "lookup of {} texts", self.texts.len())
    }
}

impl ResultCache {
    /// Looks up the results of some texts, and reserves the texts that no request computes. `pace` is the expected
    /// time for one text.
    #[boxed]
    pub async fn look_up(&self, names: &ScopedCacheKeys, texts: Texts, pace: Duration) -> Lookup {
        let keys: Vec<Key> = texts.iter().map(|text| names.name(text)).collect();
        let within = (pace * 2 * keys.len() as u32 + COMPUTE_SLACK).min(COMPUTE_MAX);
        let until = Instant::now() + within;
        let results = self.get_local(&keys);
        let Found { results, mine, others } = if results.iter().all(Option::is_some) {
            Found { results, ..Found::default() }
        } else {
            // Boxed, because this future is large and requests with only cached texts do not need it.
            Box::pin(self.find_or_reserve(&keys, results, micros(pace), within)).await
        };
        // A cached result already has the number of words.
        let words = texts.iter().zip(&results).map(|(text, found)| match found {
            Some(entry) => entry.words,
            None => texts::words(text),
        });
        let words = words.collect();
        let mut cached = vec![true; keys.len()];
        mine.iter().for_each(|&(number, _)| cached[number] = false);
        let cached = cached.into_iter().collect();
        let results = results.into_iter().map(|found| found.map(ScoredText::remembered)).collect();
        let cache = self.clone();
        Lookup { cache, texts, keys, words, cached, results, mine, others, pace, within, until }
    }
}

impl Lookup {
    /// The texts that had a result at the lookup, and those that another request was computing.
    #[must_use]
    pub fn cached(&self) -> &Cached {
        &self.cached
    }

    /// Words of all texts, for metering.
    #[must_use]
    pub fn words(&self) -> u64 {
        self.words.iter().sum()
    }

    /// The texts that this request must compute now and [`Self::store`]; `None` if there are no more. After the first
    /// ones it waits for the results of other requests, and returns the texts whose results did not come.
    #[boxed]
    pub async fn missing(&mut self) -> Option<Texts> {
        if self.mine.is_empty() && !self.others.is_empty() {
            // Boxed, because this future is large and few requests need it.
            Box::pin(self.follow()).await;
        }
        let numbers: Vec<usize> = self.mine.iter().map(|&(number, _)| number).collect();
        (!numbers.is_empty()).then(|| self.texts.choose(&numbers))
    }

    /// Waits for results that other requests compute.
    async fn follow(&mut self) {
        let others = std::mem::take(&mut self.others);
        let ended = self.cache.follow(&self.keys, others, self.within, self.until).await;
        for (number, entry, right) in ended {
            match entry {
                Some(entry) => self.results[number] = Some(ScoredText::remembered(entry)),
                None => self.mine.push((number, right)),
            }
        }
    }

    /// Stores the results of the texts that [`Self::missing`] returned, in the same order.
    pub fn store<M: Into<ModelOutput>>(&mut self, made: Vec<Result<M, String>>) {
        let (numbers, rights): (Vec<usize>, Vec<_>) =
            std::mem::take(&mut self.mine).into_iter().unzip();
        let made_at = clock::now();
        let pace_us = micros(self.pace);
        let chosen = self.texts.choose(&numbers);
        let mut computed = Vec::with_capacity(numbers.len());
        for ((number, text), made) in numbers.into_iter().zip(chosen.iter()).zip(made) {
            let (words, sha256) = (self.words[number], Digest::of(text));
            let result = made.map(|made| CachedResult {
                output: made.into(),
                sha256,
                words,
                pace_us,
                made_at,
            });
            computed.push((self.keys[number], result.as_ref().ok().cloned()));
            self.results[number] = Some(ScoredText { sha256, result, cached: false });
        }
        metrics().cache.misses.inc_by(computed.len() as u64);
        self.cache.publish(computed);
        // Released after the results are published, so that the next request finds them.
        drop(rights);
    }

    /// The results of all texts, in order.
    #[must_use]
    pub fn into_results(mut self) -> Vec<ScoredText> {
        let results = std::mem::take(&mut self.results);
        let missing = |text: &str| ScoredText {
            sha256: Digest::of(text),
            result: Err("there is no result for this document".to_owned()),
            cached: false,
        };
        let results = results.into_iter().zip(self.texts.iter());
        results.map(|(result, text)| result.unwrap_or_else(|| missing(text))).collect()
    }
}

impl Drop for Lookup {
    /// Other requests that wait for texts of this one need not wait until their deadline.
    fn drop(&mut self) {
        if !self.mine.is_empty() {
            let none = self.mine.iter().map(|&(number, _)| (self.keys[number], None));
            self.cache.publish(none.collect());
        }
    }
}

fn micros(pace: Duration) -> u32 {
    u32::try_from(pace.as_micros()).unwrap_or(u32::MAX)
}
