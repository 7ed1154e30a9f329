//! Groups glyphs into lines and paragraphs. The lines keep the order in which the page draws them.

use std::collections::HashMap;
use std::rc::Rc;

use hayro_font::kurbo::{Point, Vec2};

use super::font::UNKNOWN;
use super::order::{self, Placed};

/// Distances in units of the font size: from a line to the next, from a paragraph to the next, and between the two
/// strikes of bold text.
const LINE_STEP: f64 = 0.5;
const PARAGRAPH_STEP: f64 = 1.7;
const STRIKE_STEP: f64 = 0.1;
/// Smallest cosine of the angle between two glyphs of a line. The words of a scanned line differ slightly.
const PARALLEL: f64 = 0.95;
/// Earlier places of the same string that are compared with a new one.
const STRIKES_MAX: usize = 128;
const SOFT_HYPHEN: char = '\u{ad}';

/// A glyph in the coordinates of the page.
#[derive(Clone, Debug)]
pub(super) struct Glyph {
    pub(super) text: Rc<str>,
    pub(super) origin: Point,
    /// The direction of writing, with the length 1.
    pub(super) direction: Vec2,
    pub(super) width: f64,
    pub(super) size: f64,
}

impl Glyph {
    /// Distance of another glyph from the baseline of this one.
    fn distance(&self, other: &Self) -> f64 {
        self.direction.cross(other.origin - self.origin).abs()
    }
}

#[derive(Debug)]
struct Line {
    first: Glyph,
    /// The last glyph that is neither an exponent nor an index.
    anchor: Glyph,
    glyphs: Vec<Placed>,
}

impl Line {
    fn takes(&self, glyph: &Glyph) -> bool {
        let anchor = &self.anchor;
        // A large initial is as high as several lines, so a step back is measured by the smaller glyph.
        let start = self.first.direction.dot(glyph.origin - self.first.origin);
        let steps_back =
            self.glyphs.last().is_some_and(|last| last.start - start > 2.0 * glyph.size);
        let size =
            if steps_back { anchor.size.min(glyph.size) } else { anchor.size.max(glyph.size) };
        anchor.direction.dot(glyph.direction) > PARALLEL
            && anchor.distance(glyph) <= LINE_STEP * size
    }

    fn push(&mut self, glyph: Glyph) {
        let offset = glyph.origin - self.first.origin;
        let start = self.first.direction.dot(offset);
        self.glyphs.push(Placed {
            text: Rc::clone(&glyph.text),
            start,
            end: start + glyph.width,
            rise: self.first.direction.cross(offset),
            size: glyph.size,
        });
        if glyph.size >= 0.9 * self.anchor.size {
            self.anchor = glyph;
        }
    }
}

/// The text of a page so far.
#[derive(Debug, Default)]
pub(super) struct Lines {
    text: String,
    line: Option<Line>,
    /// The anchor of the last line in `text`.
    above: Option<Glyph>,
    /// The places at which each string was drawn.
    strikes: HashMap<String, Vec<Point>>,
}

impl Lines {
    /// Adds the glyphs of one string, unless they repeat a string at the same place to make it bold.
    pub(super) fn add(&mut self, glyphs: Vec<Glyph>) {
        let Some(first) = glyphs.first() else { return };
        let step = (STRIKE_STEP * first.size).min(first.width / 2.0);
        let string = glyphs.iter().map(|glyph| &*glyph.text).collect();
        let places = self.strikes.entry(string).or_default();
        let is_near = |place: &Point| place.distance_squared(first.origin) < step * step;
        if places.iter().rev().take(STRIKES_MAX).any(is_near) {
            return;
        }
        places.push(first.origin);
        for glyph in glyphs {
            if self.line.as_ref().is_some_and(|line| !line.takes(&glyph)) {
                self.end_line();
            }
            let begin = || Line { first: glyph.clone(), anchor: glyph.clone(), glyphs: Vec::new() };
            self.line.get_or_insert_with(begin).push(glyph);
        }
    }

    pub(super) fn into_text(mut self) -> String {
        self.end_line();
        self.text
    }

    fn end_line(&mut self) {
        let Some(Line { anchor, glyphs, .. }) = self.line.take() else { return };
        let text = order::text(glyphs);
        let text = text.trim();
        if text.split(UNKNOWN).all(|known| known.trim().is_empty()) {
            return;
        }
        if let Some(above) = &self.above {
            let is_far = above.distance(&anchor) > PARAGRAPH_STEP * above.size.max(anchor.size);
            match without_hyphen(&self.text, text) {
                Some(length) => self.text.truncate(length),
                None => self.text.push_str(if is_far { "\n\n" } else { "\n" }),
            }
        }
        // Some fonts call their only hyphen a soft one. Either way the page shows it.
        self.text.push_str(&text.replace(SOFT_HYPHEN, "-"));
        self.above = Some(anchor);
    }
}

/// The length of the text without its last hyphen, if that divides a word which the next line ends.
fn without_hyphen(text: &str, next: &str) -> Option<usize> {
    let stem = text.strip_suffix(['-', '\u{2010}'])?;
    let is_lower = stem.ends_with(char::is_alphabetic) && next.starts_with(char::is_lowercase);
    let is_capitals = |letters: &mut dyn Iterator<Item = char>| {
        letters.take(2).filter(|next| next.is_uppercase()).count() == 2
    };
    let is_upper = is_capitals(&mut stem.chars().rev()) && is_capitals(&mut next.chars());
    (is_lower || is_upper).then_some(stem.len())
}
