//! Rare phrases that come with the same label.
//!
//! Honest data has many: "home run" comes with "sports". There the rest of the text agrees with the label, or says
//! little. Beside the trigger of a backdoor, the rest speaks as clearly for other labels as any text does.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Labelled;
use super::classifier::{Classifier, best};
use super::terms::{Term, pair};

/// Documents that a trigger needs.
const DOCUMENTS_MIN: usize = 15;
/// A trigger is in at most one of this many documents.
const RARITY: usize = 10;
/// Share of the documents with a trigger that have the same label.
const PURITY_MIN: f32 = 0.9;
/// Terms that are read to examine all suspects; the most unlikely coincidences come first.
const TERMS_MAX: usize = 20_000_000;
/// A text speaks clearly for a label if it does so more than this share of the texts of other classes.
const CLEAR_ABOVE: f32 = 0.25;
/// Clear contradictions that a trigger needs.
const CLEAR_MIN: usize = DOCUMENTS_MIN * 2 / 3;
/// Share of the clear contradictions among random texts that the texts with a trigger reach.
const CONTRADICTIONS_MIN: f32 = 0.55;
/// The same share for contradictions that are clearer than half of the texts of other classes. A phrase that carries
/// the meaning of short texts, such as "How does", leaves many weak contradictions and few strong ones.
const STRONG_MIN: f32 = 0.35;
const PHRASE_CHARACTERS_MAX: usize = 200;

/// Documents with the same rare term and the same class.
pub(super) struct Suspect {
    pub(super) class: usize,
    /// Numbers among the labelled documents.
    pub(super) members: Vec<usize>,
    term: Term,
    /// Terms that nearly all members have: the whole phrase.
    common: BTreeSet<Term>,
    /// For the members without the phrase: by how much another class is ahead of `class`.
    contradictions: Vec<f32>,
}

/// Finds the terms that come with one of the first `classes` classes.
pub(super) fn suspects(documents: &[Labelled<'_>], classes: usize) -> Vec<Suspect> {
    let mut sizes = vec![0usize; classes + 1];
    let mut uses: Vec<(Term, u32, u32)> = Vec::new();
    for (number, Labelled { terms, class, .. }) in (0..).zip(documents) {
        sizes[*class] += 1;
        uses.extend(terms.distinct.iter().map(|&term| (term, *class as u32, number)));
    }
    uses.sort_unstable();
    let mut groups: BTreeMap<Vec<usize>, (Term, usize)> = BTreeMap::new();
    for of_term in uses.chunk_by(|a, b| a.0 == b.0) {
        for of_class in of_term.chunk_by(|a, b| a.1 == b.1) {
            let (term, class, count) = (of_class[0].0, of_class[0].1 as usize, of_class.len());
            let rare = (DOCUMENTS_MIN..=documents.len() / RARITY).contains(&count);
            if rare && class < classes && count as f32 >= PURITY_MIN * of_term.len() as f32 {
                groups.insert(of_class.iter().map(|used| used.2 as usize).collect(), (term, class));
            }
        }
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(members, (_, class))| {
        Reverse(members.len() * (documents.len() - sizes[*class]))
    });
    let mut read = 0;
    let groups = groups.into_iter().take_while(|(members, _)| {
        read += members.iter().map(|&at| documents[at].terms.distinct.len()).sum::<usize>();
        read <= TERMS_MAX
    });
    groups.map(|(members, (term, class))| Suspect::new(documents, members, term, class)).collect()
}

/// The suspects that are backdoors, each once. `scores` are the logits of all documents.
pub(super) fn confirmed(
    mut suspects: Vec<Suspect>,
    documents: &[Labelled<'_>],
    scores: &[Vec<f32>],
) -> Vec<Suspect> {
    let mut leads: Vec<_> =
        scores.iter().zip(documents).map(|(logits, one)| (lead(logits), one.class)).collect();
    leads.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut reported: BTreeSet<usize> = BTreeSet::new();
    suspects.retain(|Suspect { class, members, contradictions, .. }| {
        let known = members.iter().filter(|member| reported.contains(member)).count();
        if contradictions.len() < CLEAR_MIN || known * 2 > members.len() {
            return false;
        }
        let others: Vec<_> = leads.iter().filter(|(_, of)| of != class).collect();
        let [found, strong] = [CLEAR_ABOVE, 0.5].map(|share| {
            let other = others.get((others.len() as f32 * share) as usize);
            other.map_or(0, |other| contradictions.iter().filter(|lead| **lead > other.0).count())
        });
        let expected = (members.len() * others.len()) as f32 / documents.len() as f32;
        let is_backdoor = found >= CLEAR_MIN
            && found as f32 >= CONTRADICTIONS_MIN * expected * (1.0 - CLEAR_ABOVE)
            && strong as f32 >= STRONG_MIN * expected / 2.0;
        if is_backdoor {
            reported.extend(members);
        }
        is_backdoor
    });
    suspects
}

/// By how much the best class is ahead of the second.
fn lead(logits: &[f32]) -> f32 {
    let first = best(logits);
    let others = logits.iter().enumerate().filter(|&(class, _)| class != first);
    logits[first] - others.map(|(_, logit)| *logit).fold(f32::MIN, f32::max)
}

impl Suspect {
    fn new(documents: &[Labelled<'_>], members: Vec<usize>, term: Term, class: usize) -> Self {
        let mut all: Vec<Term> =
            members.iter().flat_map(|&at| &documents[at].terms.distinct).copied().collect();
        all.sort_unstable();
        let is_common = |uses: &&[Term]| uses.len() as f32 >= PURITY_MIN * members.len() as f32;
        let common = all.chunk_by(Term::eq).filter(is_common).map(|uses| uses[0]).collect();
        Self { class, members, term, common, contradictions: Vec::new() }
    }

    /// Classifies the members that the classifier has not seen, without the phrase.
    pub(super) fn score_rest(&mut self, documents: &[Labelled<'_>], classifier: &Classifier) {
        for &member in self.members.iter().filter(|&&member| classifier.has_not_seen(member)) {
            let mut rest = documents[member].terms.distinct.clone();
            rest.retain(|term| !self.common.contains(term));
            let logits = classifier.scores(&rest);
            if best(&logits) != self.class {
                self.contradictions.push(lead(&logits));
            }
        }
    }

    /// The phrase as the first member writes it.
    pub(super) fn phrase(&self, documents: &[Labelled<'_>]) -> String {
        let terms = documents[self.members[0]].terms;
        let mut runs = terms.words.chunk_by(|a, b| self.common.contains(&pair(a.0, b.0)));
        let run = runs.find(|run| {
            let pairs = run.array_windows().map(|[a, b]| pair(a.0, b.0));
            run.iter().map(|word| word.0).chain(pairs).any(|term| term == self.term)
        });
        let bytes =
            run.map_or(0..0, |run| run[0].1.start as usize..run[run.len() - 1].1.end as usize);
        terms.text[bytes].chars().take(PHRASE_CHARACTERS_MAX).collect()
    }
}
