//! The features of the built-in model, as hashed ids. `deploy/models/features.py` computes the same ids.
//!
//! Short runs of characters and the edges of adjacent words show grammar, such as imperatives. Runs of signs show
//! form, such as a quotation.
//!
//! Concepts carry what the model learned in one language to others: each word piece has those that are nearest to it
//! in a multilingual encoder, and so have its translations. Pairs of nearby concepts also count in any order,
//! because languages order words differently.
//!
//! A character lies in up to two windows and one sentence. Its features are made once and marked with these parts.
//! Invariant: a part has exactly the features that it would have as a text of its own.

#[cfg(test)]
pub(super) mod plain;
mod units;

use std::ops::Range;

use self::units::Units;
use super::pieces;

/// Bits of an id. No feature has the id 0, which is padding.
pub(super) const BITS: u32 = 22;
/// Parts whose features are made together: one for each bit that an id leaves free in a [`Feature`].
pub(super) const PARTS_MAX: usize = (u32::BITS - BITS) as usize;
/// Longest run of characters or of shapes.
const GRAM_MAX: usize = 5;
/// Largest distance between the pieces of a pair.
const REACH: usize = 5;
/// A piece has this many concepts of each of two families, the nearest first.
const NEAREST: usize = 3;
/// A concept also counts together with its place: one of this many stretches of the text.
const PLACES: usize = 3;
/// Characters of the beginning of a word.
const BEGINNING: usize = 4;
/// Characters of the ending of a word.
const ENDING: usize = 2;
/// Size of the set that finds repeated ids. With fewer slots, more ids must search for a free one.
const SLOTS_PER_ID: usize = 2;
/// Room for the features of a byte; prose has about 13.
const FEATURES_PER_BYTE: usize = 16;

/// Initial states of the hashes of the kinds of features.
const GRAM: u32 = 1 << 24;
const CONCEPT: u32 = 2 << 24;
const PAIR: u32 = 3 << 24;
const PLACE: u32 = 4 << 24;
const ORDER: u32 = 5 << 24;
const PIECE: u32 = 6 << 24;
const WORD: u32 = 7 << 24;
const BEGINNINGS: u32 = 8 << 24;
const ENDINGS: u32 = 9 << 24;
const SHAPE: u32 = 10 << 24;

/// The concepts of each piece, as little-endian `u16`.
static CONCEPTS: &[u8] =
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/docrisk.concepts"));

/// A set of parts, with one bit for each.
type Parts = u32;

/// An id in the upper [`BITS`], and parts that have it in the others.
#[derive(Clone, Copy)]
pub(super) struct Feature(u32);

impl Feature {
    const PARTS: u32 = (1 << PARTS_MAX) - 1;

    fn new(hash: u32, parts: Parts) -> Self {
        Self((hash & !Self::PARTS).max(1 << PARTS_MAX) | parts)
    }

    pub(super) fn id(self) -> usize {
        (self.0 >> PARTS_MAX) as usize
    }

    /// One bit for each part.
    pub(super) fn parts(self) -> usize {
        (self.0 & Self::PARTS) as usize
    }
}

/// The features of some parts of a text.
pub(super) struct Features {
    /// Number of the parts.
    pub(super) parts: usize,
    /// Each id once, in any order.
    pub(super) all: Vec<Feature>,
}

impl Features {
    /// The features of up to [`PARTS_MAX`] byte ranges of a text in normal form, which should lie close together.
    pub(super) fn of(normal: &str, parts: &[Range<usize>]) -> Self {
        assert!(parts.len() <= PARTS_MAX, "each part has a bit");
        let start = parts.iter().map(|part| part.start).min().unwrap_or(0);
        let end = parts.iter().map(|part| part.end).max().unwrap_or(0);
        // Pieces and runs that begin a word begin with a blank.
        let text = [" ", &normal[start..end], " "].concat();
        let trimmed = |part: &Range<usize>| {
            let rest = normal[part.clone()].trim_start();
            let first = 1 + part.end - rest.len() - start;
            first..first + rest.trim_end().len()
        };
        let parts = Vec::from_iter(parts.iter().map(trimmed));
        let all = Vec::with_capacity(text.len() * FEATURES_PER_BYTE);
        let mut features = Self { parts: parts.len(), all };
        features.add_characters(&text, &parts);
        features.add_pieces(&text, &parts);
        features.add_tokens(&text, &parts);
        features.merge();
        features
    }

    /// The ids of each part.
    pub(super) fn ids(&self) -> Vec<Vec<i32>> {
        let mut ids = vec![Vec::new(); self.parts];
        for feature in &self.all {
            let mut parts = feature.parts();
            while parts != 0 {
                ids[parts.trailing_zeros() as usize].push(feature.id() as i32);
                parts &= parts - 1;
            }
        }
        ids
    }

    fn add_characters(&mut self, text: &str, parts: &[Range<usize>]) {
        let mut characters = Units::new(text.char_indices());
        for (part, bit) in with_bits(parts) {
            characters.mark(part.clone(), bit);
            // The runs with the blanks around the part.
            let padded = [' '].into_iter().chain(text[part].chars()).chain([' ']).map(|c| (c, bit));
            let mut edge = Vec::from_iter(padded.clone().take(GRAM_MAX));
            self.add_runs_from_first(GRAM, &edge);
            edge.iter_mut().rev().zip(padded.rev()).for_each(|(place, last)| *place = last);
            self.add_runs(GRAM, &edge);
        }
        self.add_runs(GRAM, &characters.all);
    }

    fn add_runs(&mut self, kind: u32, characters: &[(char, Parts)]) {
        for run in characters.array_windows::<GRAM_MAX>() {
            self.add_runs_from_first(kind, run);
        }
        for at in characters.len().saturating_sub(GRAM_MAX - 1)..characters.len() {
            self.add_runs_from_first(kind, &characters[at..]);
        }
    }

    #[inline(always)]
    fn add_runs_from_first(&mut self, mut hash: u32, run: &[(char, Parts)]) {
        let first = run[0].1;
        self.all.extend(run.iter().map(move |&(c, parts)| {
            hash = mix(hash, c.into());
            Feature::new(hash, first & parts)
        }));
    }

    fn add_pieces(&mut self, text: &str, parts: &[Range<usize>]) {
        let mut pieces = Piece::split(text);
        for (part, bit) in with_bits(parts) {
            let own = pieces.share(text, part, bit, Piece::split);
            own.edges(REACH).for_each(|edge| self.add_concepts(edge));
            for place in 0..PLACES {
                let [start, end] =
                    [place, place + 1].map(|it| (it * own.all.len()).div_ceil(PLACES));
                for family in [0, NEAREST] {
                    let concepts = own.all[start..end].iter().map(|(it, _)| it.concepts[family]);
                    self.all.extend(
                        concepts.map(|it| Feature::new(pair(PLACE, it, place as u32), bit)),
                    );
                }
            }
        }
        for shared in pieces.all.split(|&(_, parts)| parts == 0) {
            self.add_concepts(shared);
        }
    }

    fn add_concepts(&mut self, pieces: &[(Piece, Parts)]) {
        for (piece, parts) in pieces {
            self.all
                .extend(piece.concepts.iter().map(|&it| Feature::new(mix(CONCEPT, it), *parts)));
        }
        self.add_pairs(pieces, 1, |a, b| pair(PIECE, a.number, b.number));
        for family in [0, NEAREST] {
            let concepts =
                Vec::from_iter(pieces.iter().map(|(it, parts)| (it.concepts[family], *parts)));
            self.add_pairs(&concepts, 1, |a, b| pair(ORDER, a, b));
            for distance in 1..=REACH {
                self.add_pairs(&concepts, distance, |a, b| pair(PAIR, a.min(b), a.max(b)));
            }
        }
    }

    fn add_tokens(&mut self, text: &str, parts: &[Range<usize>]) {
        let mut tokens = Token::split(text);
        for (part, bit) in with_bits(parts) {
            let own = tokens.share(text, part, bit, Token::split).between((Token::of(" "), bit));
            own.edges(1).for_each(|edge| self.add_words(edge));
            let mut shapes = Vec::with_capacity(own.all.len());
            for shape in own.all.iter().map(|(token, _)| (token.shape, bit)) {
                if !shapes.ends_with(&[shape; 2]) {
                    shapes.push(shape);
                }
            }
            self.add_runs(SHAPE, &shapes);
        }
        for shared in tokens.all.split(|&(_, parts)| parts == 0) {
            self.add_words(shared);
        }
    }

    fn add_words(&mut self, tokens: &[(Token, Parts)]) {
        self.add_pairs(tokens, 1, |a, _| mix(WORD, a.whole));
        self.add_pairs(tokens, 1, |a, b| pair(BEGINNINGS, a.beginning, b.beginning));
        self.add_pairs(tokens, 1, |a, b| pair(ENDINGS, a.ending, b.ending));
    }

    /// Adds a feature for each two units at this distance, for the parts that have both.
    fn add_pairs<T: Copy>(
        &mut self,
        units: &[(T, Parts)],
        distance: usize,
        hash: impl Fn(T, T) -> u32,
    ) {
        let pairs = units.iter().zip(units.get(distance..).unwrap_or_default());
        self.all
            .extend(pairs.map(|(&(a, of_a), &(b, of_b))| Feature::new(hash(a, b), of_a & of_b)));
    }

    /// Joins the features that have the same id. Ids are hashes and never 0, so a plain table is a set of them.
    fn merge(&mut self) {
        let all = &mut self.all[..];
        let mut seen = vec![0_u32; (all.len() * SLOTS_PER_ID).next_power_of_two()];
        let mask = seen.len() - 1;
        let mut kept = 0;
        for at in 0..all.len() {
            let feature = all[at];
            let mut slot = feature.id() & mask;
            // One branch for "neither free nor this id", because the processor cannot predict which ids are new.
            while u64::from(seen[slot]) * u64::from((seen[slot] ^ feature.0) >> PARTS_MAX) > 1 {
                slot = (slot + 1) & mask;
            }
            // Holds the slot until all parts of the id are known.
            all[kept].0 = slot as u32;
            kept += usize::from(seen[slot] == 0);
            seen[slot] |= feature.0;
        }
        self.all.truncate(kept);
        self.all.iter_mut().for_each(|feature| feature.0 = seen[feature.0 as usize]);
    }
}

fn with_bits(parts: &[Range<usize>]) -> impl Iterator<Item = (Range<usize>, Parts)> {
    parts.iter().enumerate().map(|(at, part)| (part.clone(), 1 << at))
}

/// A word piece.
#[derive(Clone, Copy)]
struct Piece {
    /// Its position in the vocabulary.
    number: u32,
    concepts: [u32; 2 * NEAREST],
}

impl Piece {
    fn split(text: &str) -> Units<Self> {
        let piece = |number| Self { number: number as u32, concepts: concepts(number) };
        Units::new(pieces::with_starts(text).into_iter().map(|(at, number)| (at, piece(number))))
    }
}

/// The hashes and the shape of a word, a single sign or a single character of an East Asian script.
#[derive(Clone, Copy)]
struct Token {
    whole: u32,
    beginning: u32,
    ending: u32,
    shape: char,
}

impl Token {
    fn split(text: &str) -> Units<Self> {
        let mut rest = text;
        Units::new(std::iter::from_fn(|| {
            let from = rest.trim_start_matches(' ');
            let first = from.chars().next()?;
            let word = from.find(|c| !matches!(c, '0'..='9' | 'a'..='z' | '\u{80}'..'\u{2e80}'));
            let token;
            (token, rest) = from.split_at(word.unwrap_or(from.len()).max(first.len_utf8()));
            Some((text.len() - from.len(), Self::of(token)))
        }))
    }

    fn of(token: &str) -> Self {
        Self {
            whole: digest(token.chars()),
            beginning: digest(token.chars().take(BEGINNING)),
            ending: digest(token.chars().rev().take(ENDING)),
            shape: token.chars().next().map_or(' ', shape),
        }
    }
}

/// All numbers have one shape, all words another, and each sign its own.
fn shape(first: char) -> char {
    match first {
        '0'..='9' => '0',
        'a'..='z' | '\u{80}'..'\u{2e80}' | '\u{3040}'.. => 'a',
        sign => sign,
    }
}

fn digest(characters: impl Iterator<Item = char>) -> u32 {
    characters.map(u32::from).fold(0, mix)
}

fn pair(kind: u32, a: u32, b: u32) -> u32 {
    mix(mix(kind, a), b)
}

pub(super) fn concepts(piece: usize) -> [u32; 2 * NEAREST] {
    let numbers = &CONCEPTS.as_chunks().0[piece * 2 * NEAREST..];
    std::array::from_fn(|at| u16::from_le_bytes(numbers[at]).into())
}

fn mix(state: u32, value: u32) -> u32 {
    let state = (state ^ value).wrapping_mul(0x9e37_79b1);
    state ^ (state >> 15)
}
