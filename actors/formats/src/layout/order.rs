//! Turns the glyphs of one line into its characters in the order of reading, with spaces between the words.

use std::rc::Rc;

use unicode_bidi::{BidiClass, Level, ParagraphBidiInfo, bidi_class};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

/// Smallest gap between two words, in units of the font size.
const WORD_GAP: f64 = 0.12;
/// The same between two ideographs, which a justified line moves apart.
const IDEOGRAPH_GAP: f64 = 0.6;
/// The same between a letter and its index, which is at least `INDEX_SHIFT` above or below it.
const INDEX_GAP: f64 = 0.03;
const INDEX_SHIFT: f64 = 0.1;
/// An exponent is at most so large, and at least so far above the line, in units of the size of its base.
const EXPONENT_SIZE: f64 = 0.85;
const EXPONENT_RISE: f64 = 0.2;
const DIGITS: &str = "0123456789+-−";
const RAISED_DIGITS: &str = "⁰¹²³⁴⁵⁶⁷⁸⁹⁺⁻⁻";
/// Accents that TeX prints over a letter, and the combining marks for them.
const ACCENTS: &str = "`´ˆ˜¯˘˙¨˚˝ˇ¸˛";
const MARKS: &str =
    "\u{300}\u{301}\u{302}\u{303}\u{304}\u{306}\u{307}\u{308}\u{30a}\u{30b}\u{30c}\u{327}\u{328}";
const OPENING: &str = "([{";
const CLOSING: &str = ")]}";

/// A glyph in the coordinates of its line.
#[derive(Clone, Debug)]
pub(super) struct Placed {
    pub(super) text: Rc<str>,
    pub(super) start: f64,
    pub(super) end: f64,
    /// Height of its baseline.
    pub(super) rise: f64,
    pub(super) size: f64,
}

impl Placed {
    fn first(&self) -> char {
        self.text.chars().next().unwrap_or(' ')
    }

    fn middle(&self) -> f64 {
        self.start.midpoint(self.end)
    }

    /// Whether the next glyph begins another word.
    fn is_apart_from(&self, next: &Self) -> bool {
        let size = self.size.max(next.size);
        let gap = next.start - self.end;
        let is_shifted = (next.rise - self.rise).abs() > INDEX_SHIFT * size;
        let are_both = |is: fn(char) -> bool| is(self.first()) && is(next.first());
        let is_stacked = is_shifted
            && next.start < self.middle()
            && are_both(char::is_alphanumeric)
            && !next.is_mark();
        let gap_max = if is_shifted && are_both(char::is_alphabetic) {
            INDEX_GAP
        } else if gap > 0.0 && are_both(is_ideograph) {
            IDEOGRAPH_GAP
        } else {
            WORD_GAP
        };
        is_stacked || gap > gap_max * size || self.start - next.end > size
    }

    fn is_mark(&self) -> bool {
        !self.text.is_empty() && self.text.chars().all(is_combining_mark)
    }
}

/// Whether a text begins with a letter of a script that runs from right to left.
pub(super) fn is_right_to_left(text: &str) -> bool {
    text.starts_with(|first: char| {
        !first.is_ascii() && matches!(bidi_class(first), BidiClass::R | BidiClass::AL)
    })
}

/// The text of a line whose glyphs are in the order in which the page draws them.
pub(super) fn text(mut glyphs: Vec<Placed>) -> String {
    let is_ascii = glyphs.iter().all(|glyph| glyph.text.is_ascii());
    if !is_ascii && glyphs.iter().any(|glyph| is_right_to_left(&glyph.text)) {
        return logical(&spaced(from_left(glyphs))).nfc().collect();
    }
    raise_exponents(&mut glyphs);
    if is_ascii {
        return spaced(glyphs).concat();
    }
    spaced(with_accents(glyphs)).concat().nfc().collect()
}

/// The texts of the glyphs, with one space at each gap.
fn spaced(glyphs: Vec<Placed>) -> Vec<Rc<str>> {
    let space: Rc<str> = " ".into();
    let mut texts = Vec::with_capacity(glyphs.len());
    let mut last: Option<Placed> = None;
    let mut has_space = false;
    for mut glyph in glyphs {
        if &*glyph.text == " " {
            has_space = true;
            continue;
        }
        if let Some(last) = last {
            if has_space || last.is_apart_from(&glyph) {
                texts.push(Rc::clone(&space));
            } else {
                // A mark or a narrow glyph may end before the glyph that it overlaps.
                glyph.end = glyph.end.max(last.end);
            }
        }
        has_space = false;
        texts.push(Rc::clone(&glyph.text));
        last = Some(glyph);
    }
    texts
}

pub(super) fn is_ideograph(character: char) -> bool {
    matches!(character, '\u{2e80}'..='\u{9fff}' | '\u{ff00}'..='\u{ffef}')
}

/// Writes small raised numbers as such, because 10⁶ would otherwise become 106.
fn raise_exponents(glyphs: &mut [Placed]) {
    let mut at = 1;
    while at < glyphs.len() {
        let (before, after) = glyphs.split_at_mut(at);
        let base = &before[at - 1];
        let is_raised = |glyph: &&Placed| {
            glyph.size < EXPONENT_SIZE * base.size
                && glyph.rise - base.rise > EXPONENT_RISE * base.size
        };
        let length = after.iter().take_while(is_raised).count();
        let exponent = &mut after[..length];
        let raised = |glyph: &Placed| counterpart(&glyph.text, DIGITS, RAISED_DIGITS);
        if let Some(digits) = exponent.iter().map(raised).collect::<Option<Vec<_>>>() {
            for (glyph, digit) in exponent.iter_mut().zip(digits) {
                glyph.text = digit.to_string().into();
            }
        }
        at += length + 1;
    }
}

/// Joins each accent with the letter that it is printed over.
fn with_accents(glyphs: Vec<Placed>) -> Vec<Placed> {
    let join = |letter: &Placed, accent: &Placed| {
        let is_over = (letter.start..letter.end).contains(&accent.middle());
        let is_over_letter = is_over && letter.first().is_alphabetic();
        let mark = is_over_letter.then(|| counterpart(&accent.text, ACCENTS, MARKS))??;
        let text = format!("{}{mark}", letter.text.replace('ı', "i")).into();
        Some(Placed { text, ..letter.clone() })
    };
    let mut joined: Vec<Placed> = Vec::with_capacity(glyphs.len());
    for glyph in glyphs {
        match joined.last_mut() {
            Some(last) if let Some(both) = join(&glyph, last).or_else(|| join(last, &glyph)) => {
                *last = both
            }
            Some(_) | None => joined.push(glyph),
        }
    }
    joined
}

/// The character of `to` at the position that the text has in `from`.
fn counterpart(text: &str, from: &str, to: &str) -> Option<char> {
    let only: char = text.parse().ok()?;
    to.chars().nth(from.chars().position(|next| next == only)?)
}

/// Sorts the glyphs by their position, and appends each vowel mark to the letter below it. Programs draw text that
/// runs from right to left in any order.
fn from_left(glyphs: Vec<Placed>) -> Vec<Placed> {
    let (marks, mut letters): (Vec<_>, Vec<_>) = glyphs.into_iter().partition(Placed::is_mark);
    letters.sort_by(|one, other| one.middle().total_cmp(&other.middle()));
    let mut added = vec![String::new(); letters.len()];
    for mark in marks {
        // A mark without a width often stands exactly at the left edge of its letter.
        let position = mark.middle() + 0.05 * mark.size;
        let after = letters.partition_point(|letter| letter.start <= position);
        if let Some(marks) = added.get_mut(after.saturating_sub(1)) {
            marks.push_str(&mark.text);
        }
    }
    for (letter, marks) in letters.iter_mut().zip(added).filter(|(_, marks)| !marks.is_empty()) {
        letter.text = format!("{}{marks}", letter.text).into();
    }
    letters
}

/// Reorders texts that are given from left to right. The algorithm that arranges a line for display also undoes that
/// arrangement. It gets one character for each glyph, so that the letters of a ligature keep their order.
fn logical(texts: &[Rc<str>]) -> String {
    let texts: Vec<_> = texts.iter().filter(|text| !text.is_empty()).collect();
    let firsts: String = texts.iter().filter_map(|text| text.chars().next()).collect();
    let count = |wanted: &[BidiClass]| {
        firsts.chars().filter(|&next| wanted.contains(&bidi_class(next))).count()
    };
    // Latin words in a Hebrew or Arabic line are more common than the reverse, and they have more letters.
    let is_left_to_right = count(&[BidiClass::L]) > 2 * count(&[BidiClass::R, BidiClass::AL]);
    let direction = if is_left_to_right { Level::ltr() } else { Level::rtl() };
    let line = ParagraphBidiInfo::new(&firsts, Some(direction));
    let levels: Vec<_> = firsts.char_indices().map(|(at, _)| line.levels[at]).collect();
    let order = ParagraphBidiInfo::reorder_visual(&levels);
    // Some programs name a bracket by its shape and others by its meaning, so the first one of the line decides.
    let is_bracket = |text: &str| OPENING.contains(text) || CLOSING.contains(text);
    let first_bracket = order.iter().find(|&&at| levels[at].is_rtl() && is_bracket(texts[at]));
    let is_mirrored = first_bracket.is_some_and(|&at| CLOSING.contains(&**texts[at]));
    let mut text = String::new();
    for at in order {
        let mirrored = || {
            counterpart(texts[at], OPENING, CLOSING)
                .or_else(|| counterpart(texts[at], CLOSING, OPENING))
        };
        match (is_mirrored && levels[at].is_rtl()).then(mirrored).flatten() {
            Some(bracket) => text.push(bracket),
            None => text.push_str(texts[at]),
        }
    }
    text
}
