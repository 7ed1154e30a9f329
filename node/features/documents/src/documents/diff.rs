//! The redline that turns one text into another: clauses first, then the words of changed ones. When the time is up,
//! the rest is replaced in larger pieces, which is still correct.

use std::time::{Duration, Instant};

use api::documents::{Replacement, TextRange};
use protocol::documents::Unit;
use structure::clauses;

const TIME_LIMIT: Duration = Duration::from_secs(1);

/// How a diff treats the numbers of clauses and the marks of notes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Numbers {
    /// As any other text, so that the changes give the new text.
    #[default]
    Text,
    /// Mere renumbering is left out.
    Computed,
}

impl Numbers {
    pub(super) const NAMES: [(&str, Self); 2] =
        [("text", Self::Text), ("computed", Self::Computed)];
}

/// Neighbouring changes are joined if there are more than `changes_max`.
pub(super) fn diff(
    old: &str,
    new: &str,
    unit: Unit,
    numbers: Numbers,
    changes_max: usize,
) -> Vec<Replacement> {
    let deadline = Instant::now() + TIME_LIMIT;
    let hunks = match numbers {
        Numbers::Text => clauses::hunks(old, new, deadline),
        Numbers::Computed => clauses::changes(old, new, deadline),
    };
    let mut changes = Vec::new();
    let mut byte = 0;
    let mut end = 0;
    for joined in hunks.chunks(hunks.len().div_ceil(changes_max).max(1)) {
        let [from, to] =
            [0, 1].map(|side| joined[0][side].start..joined[joined.len() - 1][side].end);
        let start = end + unit.count(&old[byte..from.start]);
        byte = from.end;
        let old = old[from].to_owned();
        end = start + unit.count(&old);
        let range = TextRange { start, end };
        changes.push(Replacement { range, old, replacement: new[to].to_owned() });
    }
    changes
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn an_amount_changes_as_a_whole() {
        let changes =
            diff("Pay 100,000.50, now.", "Pay 50,000.50, now.", Unit::Char, Numbers::Text, 9);
        let words: Vec<_> = changes.iter().map(|it| (&*it.old, &*it.replacement)).collect();
        assert_eq!(words, [("100,000.50", "50,000.50")]);
    }

    #[test]
    fn a_diff_gives_the_new_text_with_any_number_of_changes() {
        let mut random = StdRng::seed_from_u64(1);
        for round in 0..1_000 {
            let [old, new]: [String; 2] = [round % 30, round % 23].map(|length| {
                (0..length)
                    .map(|_| ["a", "ö", " ", "😀", "\r\n", "\n1. "][random.random_range(0..6)])
                    .collect()
            });
            let changes = diff(&old, &new, Unit::Char, Numbers::Text, round % 7 + 1);
            let mut text: Vec<char> = old.chars().collect();
            assert!(changes.len() <= round % 7 + 1);
            for Replacement { range, old, replacement } in changes.iter().rev() {
                let replaced = text.splice(range.start..range.end, replacement.chars());
                assert_eq!(replaced.collect::<String>(), *old);
            }
            assert_eq!(String::from_iter(text), new);
        }
    }
}
