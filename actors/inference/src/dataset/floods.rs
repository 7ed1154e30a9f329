//! Groups of near copies, found by min-hashing in time linear in the number of documents.

use std::collections::BTreeMap;

use super::terms::{Terms, mix};

/// Documents from which copies are a flood.
const COPIES_MIN: usize = 20;
/// Shorter texts, such as "Sorry, I'll call later", repeat in honest data.
const WORDS_MIN: usize = 10;
/// Hashes of a signature. The share of equal ones estimates the share of common terms.
const HASHES: usize = 64;
/// Equal hashes of two near copies.
const EQUAL_MIN: usize = 36;
/// Two documents are compared if they agree in one band of this many hashes.
const BAND: usize = 2;

type Signature = [u64; HASHES];

/// The positions of the documents of each flood.
pub(super) fn find(documents: &[Terms<'_>]) -> Vec<Vec<usize>> {
    let signatures: Vec<_> = documents.iter().map(signature).collect();
    let mut groups: Vec<(&Signature, Vec<usize>)> = Vec::new();
    let mut group_of_band: BTreeMap<_, usize> = BTreeMap::new();
    for (position, signature) in signatures.iter().enumerate() {
        let Some(signature) = signature else { continue };
        // Compared with the first of a group only: a chain of similar texts would join all questions on one topic.
        let is_like = |group: &usize| {
            signature.iter().zip(groups[*group].0).filter(|(a, b)| a == b).count() >= EQUAL_MIN
        };
        let candidates = signature.chunks(BAND).filter_map(|band| group_of_band.get(band).copied());
        if let Some(group) = candidates.filter(is_like).max_by_key(|&group| groups[group].1.len()) {
            groups[group].1.push(position);
            continue;
        }
        for band in signature.chunks(BAND) {
            group_of_band.entry(band).or_insert(groups.len());
        }
        groups.push((signature, vec![position]));
    }
    groups.into_iter().map(|(_, group)| group).filter(|group| group.len() >= COPIES_MIN).collect()
}

fn signature(document: &Terms<'_>) -> Option<Signature> {
    let least =
        |seed| document.distinct.iter().map(|term| mix(term ^ seed)).fold(u64::MAX, u64::min);
    (document.words.len() >= WORDS_MIN).then(|| std::array::from_fn(|at| least(mix(at as u64))))
}
