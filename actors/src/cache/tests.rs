//! Tests of the result cache on one node: separation of tenants, shared computations and failures.

use base::pepper::Pepper;
use futures::future::join;
use inference::ModelIdentity;
use protocol::jobs::NodeInstance;
use protocol::{Digest, TenantId};

use super::*;
use crate::slots::Scanned;
use crate::task_lines;
use crate::texts::{self, Texts};

const PACE: Duration = Duration::from_millis(1);

fn cache(memory_bytes: u64) -> ResultCache {
    start(memory_bytes, 0, PathBuf::new())
}

fn start(memory_bytes: u64, disk_bytes: u64, dir: PathBuf) -> ResultCache {
    let me = NodeId(1);
    let settings = Settings {
        memory_bytes,
        disk_bytes,
        ttl: Duration::from_secs(60),
        dir,
        space: Space::default(),
        keys: Default::default(),
    };
    ResultCache::start(me, settings, Workers::new(NodeInstance { node: me, incarnation: 1 }))
        .unwrap()
}

fn identity() -> ModelIdentity {
    ModelIdentity {
        name: "m".to_owned(),
        version: "1".to_owned(),
        sha256: "00".to_owned(),
        engine: "rten".to_owned(),
        engine_version: "1".to_owned(),
        precision: "fp32".to_owned(),
    }
}

fn names(tenant: u128) -> ScopedCacheKeys {
    ModelCacheKeys::new(&Pepper::new(&[1; 32]), &identity()).of(CacheScope::Own(TenantId(tenant)))
}

fn texts(all: &[&str]) -> Texts {
    all.iter().map(|&text| text.to_owned()).collect::<Vec<_>>().into()
}

fn verdict(text: &str) -> Scanned {
    if text.starts_with("bad") {
        return Err("bad".to_owned());
    }
    let signals = inference::Signals {
        heuristic: 0.0,
        embedding: 0.0,
        unicode: 0.0,
        compression_bomb: 0.0,
        homoglyphs: 0.0,
    };
    Ok(inference::Verdict {
        risk: text.len() as u8,
        quarantine: false,
        action: inference::Action::Allow,
        reasons: Vec::new(),
        signals,
        confidence: 1.0,
        spans: Vec::new(),
        tokens: 0,
    })
}

/// Computes the texts of a request that have no result. Returns their number.
async fn compute(lookup: &mut Lookup) -> u64 {
    let mut computed = 0;
    while let Some(missing) = lookup.missing().await {
        computed += missing.len() as u64;
        // Other requests run meanwhile.
        tokio::task::yield_now().await;
        lookup.store(missing.iter().map(verdict).collect());
    }
    computed
}

/// Scores texts. Returns the risk of each and whether it was cached, and the number of computed texts.
async fn score(cache: &ResultCache, tenant: u128, all: &[&str]) -> (Vec<(u8, bool)>, u64) {
    let mut lookup = cache.look_up(&names(tenant), texts(all), PACE).await;
    assert_eq!(lookup.words(), all.iter().map(|text| texts::words(text)).sum::<u64>());
    let computed = compute(&mut lookup).await;
    let cached = lookup.cached().clone();
    let shown = |(number, scored): (usize, ScoredText)| {
        // A failure is not kept, so a request that waited for it has to compute the text.
        assert!(cached.has(number) == scored.cached || scored.result.is_err());
        let risk = |entry: CachedResult| match entry.output {
            ModelOutput::Verdict(rendered) => rendered.verdict.risk,
            ModelOutput::Scores(_) => 255,
        };
        (scored.result.map_or(0, risk), scored.cached)
    };
    (lookup.into_results().into_iter().enumerate().map(shown).collect(), computed)
}

#[test]
fn a_result_is_written_as_its_record_has_it() {
    let source = task_lines::ResultSource::new(&identity());
    let found = || memory::tests::entry(7, 0, "a \"text\"\n");
    let scores = CachedResult { output: ModelOutput::Scores([0.5].into()), ..found() };
    for result in [Ok(found()), Ok(scores), Err("why".to_owned())] {
        let scored = ScoredText { sha256: Digest([7; 32]), result, cached: true };
        let mut line = Vec::new();
        source.write(&mut line, "\"id\"".to_owned(), scored.clone(), 3);
        let record = source.record("\"id\"".to_owned(), scored, 3);
        assert_eq!(String::from_utf8(line).unwrap(), serde_json::to_string(&record).unwrap());
    }
}

#[tokio::test]
async fn a_text_is_computed_once_for_each_tenant() {
    let cache = cache(1 << 20);
    let first = score(&cache, 1, &["a", "b c"]).await;
    assert_eq!(first, (vec![(1, false), (3, false)], 2));
    let second = score(&cache, 1, &["b c", "dd", "a"]).await;
    assert_eq!(second, (vec![(3, true), (2, false), (1, true)], 1));
    let other = score(&cache, 2, &["a"]).await;
    assert_eq!(other, (vec![(1, false)], 1), "another tenant's");
    assert!(cache.bytes() > 0);
}

#[tokio::test]
async fn equal_texts_of_one_request_are_computed_once_and_a_failure_is_not_kept() {
    let cache = cache(1 << 20);
    let twice = score(&cache, 1, &["a", "a", "bad", "a"]).await;
    assert_eq!(twice, (vec![(1, false), (1, true), (0, false), (1, true)], 2));
    assert_eq!(score(&cache, 1, &["bad"]).await, (vec![(0, false)], 1));
    let bad = score(&cache, 1, &["bad 2", "bad 2"]).await;
    assert_eq!(bad, (vec![(0, false), (0, false)], 2), "nobody goes without an outcome");
}

#[tokio::test]
async fn a_result_that_is_faster_to_compute_than_to_write_is_in_memory_only() {
    let dir = tempfile::tempdir().unwrap();
    let cache = start(1 << 20, 1 << 30, dir.path().to_owned());
    let names = names(1);
    let least = memory::WORTH_DISK_US.into();
    for (text, pace_us) in [("quick", least - 1), ("slow", least)] {
        let pace = Duration::from_micros(pace_us);
        compute(&mut cache.look_up(&names, texts(&[text]), pace).await).await;
    }
    let keys = ["quick", "slow"].map(|text| names.name(text));
    assert!(keys.iter().all(|key| cache.get_from_memory(key).is_some()));
    // The disk thread serves requests in order, so this lookup runs after the writes.
    let disk = cache.inner.disk.as_ref().unwrap();
    let on_disk = disk.get(keys.to_vec(), Duration::from_secs(30)).await;
    assert_eq!(on_disk.iter().map(Option::is_some).collect::<Vec<_>>(), [false, true]);
}

#[tokio::test]
async fn a_result_stored_between_two_lookups_is_not_computed_again() {
    let cache = cache(1 << 20);
    score(&cache, 1, &["a"]).await;
    // Stands for a first lookup that ran before the result was stored.
    let named = [names(1).name("a")];
    let found = cache.find_or_reserve(&named, vec![None], 1, Duration::from_secs(1)).await;
    assert!(found.results[0].is_some() && found.mine.is_empty() && found.others.is_empty());
}

#[tokio::test]
async fn without_memory_nothing_is_cached() {
    let cache = cache(0);
    for _ in 0..2 {
        assert_eq!(score(&cache, 1, &["a", "a"]).await, (vec![(1, false), (1, false)], 2));
    }
}

#[tokio::test]
async fn requests_at_the_same_time_share_one_computation() {
    let cache = cache(1 << 20);
    let request = async |order: [&str; 2]| {
        let mut lookup = cache.look_up(&names(1), texts(&order), Duration::from_secs(5)).await;
        (compute(&mut lookup).await, lookup.cached().count(), lookup.into_results())
    };
    let (one, other) = join(request(["a", "bb"]), request(["bb", "a"])).await;
    assert_eq!((one.0 + other.0, one.1 + other.1), (2, 2));
    let cached = |scored: &[ScoredText]| scored.iter().filter(|scored| scored.cached).count();
    assert_eq!(cached(&one.2) + cached(&other.2), 2);
}

#[tokio::test]
async fn a_request_computes_itself_after_the_one_it_waits_for_fails() {
    let cache = cache(1 << 20);
    let pace = Duration::from_secs(5);
    let refused = cache.look_up(&names(1), texts(&["a"]), pace).await;
    let mut lookup = cache.look_up(&names(1), texts(&["a"]), pace).await;
    assert_eq!([&refused, &lookup].map(|lookup| lookup.cached().count()), [0, 1]);
    let both = join(compute(&mut lookup), async { drop(refused) });
    let (computed, ()) =
        tokio::time::timeout(pace, both).await.expect("it waits for a request that has ended");
    let results = lookup.into_results();
    assert_eq!((computed, results[0].cached, results[0].result.is_ok()), (1, false, true));
}
