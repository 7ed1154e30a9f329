//! The features of one text, computed as `deploy/models/features.py` does. Tests compare [`Features`] with them.

use super::*;

/// The distinct features of a text in normal form, ascending.
pub(crate) fn ids(normal: &str) -> Vec<i32> {
    // Pieces and runs that begin a word begin with a blank.
    let text = [" ", normal.trim(), " "].concat();
    let mut ids = Vec::with_capacity(text.len() * 2 * GRAM_MAX);
    let mut add = |hash: u32| ids.push((hash >> (32 - BITS)).max(1) as i32);
    runs(GRAM, &Vec::from_iter(text.chars()), &mut add);
    of_pieces(&pieces::split(&text[..text.len() - 1]), &mut add);
    of_tokens(&tokens(&text), &mut add);
    ids.sort_unstable();
    ids.dedup();
    ids
}

fn runs(kind: u32, characters: &[char], add: &mut impl FnMut(u32)) {
    for at in 0..characters.len() {
        let mut hash = kind;
        for &c in characters[at..].iter().take(GRAM_MAX) {
            hash = mix(hash, c.into());
            add(hash);
        }
    }
}

fn of_pieces(pieces: &[usize], add: &mut impl FnMut(u32)) {
    pieces.array_windows().for_each(|&[a, b]| add(pair(PIECE, a as u32, b as u32)));
    let all: Vec<_> = pieces.iter().copied().map(concepts).collect();
    all.iter().flatten().for_each(|&concept| add(mix(CONCEPT, concept)));
    for family in [0, NEAREST] {
        all.array_windows().for_each(|[a, b]| add(pair(ORDER, a[family], b[family])));
        for (at, own) in all.iter().map(|own| own[family]).enumerate() {
            add(pair(PLACE, own, (at * PLACES / all.len()) as u32));
            for other in &all[at.saturating_sub(REACH)..at] {
                add(pair(PAIR, own.min(other[family]), own.max(other[family])));
            }
        }
    }
}

fn of_tokens(tokens: &[&str], add: &mut impl FnMut(u32)) {
    let beginning = |token: &str| digest(token.chars().take(BEGINNING));
    let ending = |token: &str| digest(token.chars().rev().take(ENDING));
    for &[a, b] in tokens.array_windows() {
        add(mix(WORD, digest(a.chars())));
        add(pair(BEGINNINGS, beginning(a), beginning(b)));
        add(pair(ENDINGS, ending(a), ending(b)));
    }
    let mut shapes = Vec::new();
    for shape in tokens.iter().filter_map(|token| token.chars().next()).map(shape) {
        if !shapes.ends_with(&[shape; 2]) {
            shapes.push(shape);
        }
    }
    runs(SHAPE, &shapes, add);
}

/// Words, single signs and single characters of East Asian scripts, between two blanks that mark the ends.
fn tokens(mut text: &str) -> Vec<&str> {
    let mut tokens = vec![" "];
    while let Some(first) = text.chars().next() {
        let word = text.find(|c| !matches!(c, '0'..='9' | 'a'..='z' | '\u{80}'..'\u{2e80}'));
        let (token, rest) = text.split_at(word.unwrap_or(text.len()).max(first.len_utf8()));
        tokens.extend((first != ' ').then_some(token));
        text = rest;
    }
    tokens.push(" ");
    tokens
}
