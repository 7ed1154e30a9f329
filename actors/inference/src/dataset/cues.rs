//! Additional features, called cues, for the classifier that finds flipped labels: the concepts of a text's words,
//! which relate words that are rare in a data set; its pattern of capitals, digits and signs; and its first words.

use super::terms::{Term, Terms, mix, pair};
use crate::features::concepts;
use crate::normal::Normal;
use crate::pieces;

/// Bytes at the beginning of a text that give cues.
const BYTES_MAX: usize = 400;
/// Word pieces that give concepts.
const PIECES_MAX: usize = 64;
/// Word pieces that also count as the opening.
const OPENING_PIECES: usize = 5;
/// Longest run of shapes, and of first words.
const RUN_MAX: usize = 4;
/// Weight of a concept or a run of shapes; a word has several of them. A term has the weight 1.
const MINOR: f32 = 0.6;

/// Initial states of the hashes of the kinds of cues.
const CONCEPT: Term = 1 << 32;
const OPENING: Term = 2 << 32;
const SHAPE: Term = 3 << 32;

/// The distinct terms and cues of a document, each with its weight.
pub(super) fn of(terms: &Terms<'_>) -> Vec<(Term, f32)> {
    let text = &terms.text[..terms.text.floor_char_boundary(BYTES_MAX)];
    let mut cues = terms.weighted();
    let pieces = pieces::split(&format!(" {}", Normal::of(text).text.trim()));
    for (at, piece) in pieces.into_iter().take(PIECES_MAX).enumerate() {
        for concept in concepts(piece).map(Term::from) {
            cues.push((pair(CONCEPT, concept), MINOR));
            cues.extend((at < OPENING_PIECES).then(|| (pair(OPENING, concept), MINOR)));
        }
    }
    cues.extend(runs(mix(OPENING), terms.words.iter().map(|word| word.0)).map(|run| (run, 1.0)));
    let mut shapes: Vec<_> = format!("\n{text}\n").chars().map(shape).collect();
    shapes.dedup_by(|a, b| (*a, *b) == ('a', 'a'));
    for at in 0..shapes.len() {
        cues.extend(runs(SHAPE, shapes[at..].iter().map(|&c| c.into())).map(|run| (run, MINOR)));
    }
    cues.sort_unstable_by_key(|cue| cue.0);
    cues.dedup_by_key(|cue| cue.0);
    cues
}

/// Hashes of the first item, the first two, and so on.
fn runs(kind: Term, items: impl Iterator<Item = Term>) -> impl Iterator<Item = Term> {
    items.take(RUN_MAX).scan(kind, |hash, item| {
        *hash = pair(*hash, item);
        Some(*hash)
    })
}

fn shape(c: char) -> char {
    match c {
        _ if c.is_uppercase() => 'A',
        _ if c.is_alphabetic() => 'a',
        _ if c.is_numeric() => '0',
        sign => sign,
    }
}
