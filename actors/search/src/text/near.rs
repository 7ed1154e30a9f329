//! Fuzzy search: finds the indexed terms within an edit distance of a word. The automaton leaves a branch of the
//! dictionary as soon as it has too many typing errors, so the time hardly grows with the vocabulary.

use std::sync::LazyLock;

use levenshtein_automata::{DFA, Distance, LevenshteinAutomatonBuilder, SINK_STATE};
use tantivy_fst::Automaton;

use crate::query::Pattern;

/// For one and for two errors. A swap of neighbours is one.
static BUILDERS: LazyLock<[LevenshteinAutomatonBuilder; 2]> =
    LazyLock::new(|| [1, 2].map(|errors| LevenshteinAutomatonBuilder::new(errors, true)));

/// An automaton that accepts the exact `prefix`, followed by a word within the edit distance.
pub(super) struct Near<'a> {
    prefix: &'a [u8],
    word: DFA,
}

impl<'a> Near<'a> {
    /// `None` unless the pattern allows errors.
    pub(super) fn of(prefix: &'a str, pattern: &Pattern) -> Option<Self> {
        let Pattern::Fuzzy(word, errors) = pattern else { return None };
        let word = BUILDERS[errors - 1].build_dfa(&String::from_iter(word));
        Some(Self { prefix: prefix.as_bytes(), word })
    }
}

impl Automaton for Near<'_> {
    /// The bytes that were read, and the state for the word.
    type State = (usize, u32);

    fn start(&self) -> Self::State {
        (0, self.word.initial_state())
    }

    fn is_match(&self, &(read, state): &Self::State) -> bool {
        read > self.prefix.len() && matches!(self.word.distance(state), Distance::Exact(_))
    }

    fn can_match(&self, &(_, state): &Self::State) -> bool {
        state != SINK_STATE
    }

    fn accept(&self, &(read, state): &Self::State, byte: u8) -> Self::State {
        let next = match self.prefix.get(read) {
            Some(&expected) if expected == byte => state,
            Some(_) => SINK_STATE,
            None => self.word.transition(state, byte),
        };
        (read + 1, next)
    }
}
