//! Groups glyphs by their baseline. The lines keep the order in which the page draws them.

use std::collections::HashMap;
use std::rc::Rc;

use hayro_font::kurbo::{Point, Vec2};

use super::order::{self, Placed};

/// The text of a glyph without a known meaning.
pub(crate) const UNKNOWN: &str = "\u{fffd}";
/// Distances in units of the font size: from a line to the next, and between the two strikes of bold text.
const LINE_STEP: f64 = 0.5;
const STRIKE_STEP: f64 = 0.1;
/// Smallest cosine of the angle between two glyphs of a line. The words of a scanned line differ slightly.
pub(super) const PARALLEL: f64 = 0.95;
/// Earlier places of the same string that are compared with a new one.
const STRIKES_MAX: usize = 128;
const SOFT_HYPHEN: char = '\u{ad}';

/// A glyph in the coordinates of the page as it is shown, from its lower left corner.
#[derive(Clone, Debug)]
pub(crate) struct Glyph {
    pub(crate) text: Rc<str>,
    pub(crate) origin: Point,
    /// The direction of writing, with the length 1.
    pub(crate) direction: Vec2,
    pub(crate) width: f64,
    pub(crate) size: f64,
    pub(crate) ink: Ink,
}

/// How a glyph is painted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Ink {
    pub(crate) is_bold: bool,
    pub(crate) is_dark: bool,
    /// The number of covers that the page has drawn before it. `None` for a glyph without ink.
    pub(crate) covers_before: Option<u32>,
}

impl Glyph {
    /// The distance of a point along the baseline, and its height above it.
    pub(crate) fn offset(&self, point: Point) -> Vec2 {
        let offset = point - self.origin;
        Vec2::new(self.direction.dot(offset), self.direction.cross(offset))
    }

    /// The point at a distance along the baseline and at a height above it.
    pub(super) fn point(&self, along: f64, height: f64) -> Point {
        self.origin + self.direction * along + self.direction.turn_90() * height
    }

    /// Whether it stands for a known character other than a space.
    pub(crate) fn is_letter(&self) -> bool {
        !matches!(&*self.text, " " | "" | UNKNOWN)
    }

    pub(super) fn is_space(&self) -> bool {
        &*self.text == " "
    }
}

/// Glyphs that were drawn one after the other on one baseline.
#[derive(Debug)]
pub(super) struct Baseline {
    pub(super) glyphs: Vec<Glyph>,
    /// The last glyph that is neither an exponent nor an index.
    pub(super) anchor: Glyph,
}

impl Baseline {
    fn takes(&self, glyph: &Glyph) -> bool {
        let anchor = &self.anchor;
        // A large initial is as high as several lines, so a step back is measured by the smaller glyph.
        let steps_back =
            self.glyphs.last().is_some_and(|last| last.offset(glyph.origin).x < -2.0 * glyph.size);
        let size =
            if steps_back { anchor.size.min(glyph.size) } else { anchor.size.max(glyph.size) };
        anchor.direction.dot(glyph.direction) > PARALLEL
            && anchor.offset(glyph.origin).y.abs() <= LINE_STEP * size
    }

    /// Whether the line has the glyph already. A program may cut the strikes of bold text into different strings.
    fn has(&self, glyph: &Glyph) -> bool {
        let step = (STRIKE_STEP * glyph.size).min(glyph.width / 2.0);
        let steps_back = self.glyphs.last().is_some_and(|last| last.offset(glyph.origin).x < step);
        let is_same =
            |other: &Glyph| other.text == glyph.text && other.origin.distance(glyph.origin) < step;
        steps_back && self.glyphs.iter().rev().take(STRIKES_MAX).any(is_same)
    }

    fn push(&mut self, glyph: Glyph) {
        if glyph.size >= 0.9 * self.anchor.size {
            self.anchor = glyph.clone();
        }
        self.glyphs.push(glyph);
    }
}

/// The lines of a page so far.
#[derive(Debug, Default)]
pub(crate) struct Baselines {
    pub(super) all: Vec<Baseline>,
    /// The places at which each string was drawn, with the covers before it.
    strikes: HashMap<String, Vec<(Point, Option<u32>)>>,
}

impl Baselines {
    /// Adds the glyphs of one string, unless they repeat a string at the same place to make it bold.
    pub(crate) fn add(&mut self, glyphs: Vec<Glyph>) {
        let Some(first) = glyphs.first() else { return };
        let step = (STRIKE_STEP * first.size).min(first.width / 2.0);
        let string = glyphs.iter().map(|glyph| &*glyph.text).collect();
        let places = self.strikes.entry(string).or_default();
        let is_near = |one: Point, other: Point| one.distance_squared(other) < step * step;
        let covers = first.ink.covers_before;
        let mut recent = places.iter_mut().rev().take(STRIKES_MAX);
        if let Some((_, before)) = recent.find(|(place, _)| is_near(*place, first.origin)) {
            // A program that flattens transparency draws the text again above a box.
            if *before < covers {
                *before = covers;
                let lines = self.all.iter_mut().rev().take(STRIKES_MAX);
                let is_again =
                    |old: &&mut Glyph| glyphs.iter().any(|new| is_near(old.origin, new.origin));
                let own =
                    lines.filter(|line| line.anchor.offset(first.origin).y.abs() < first.size);
                let again = own.flat_map(|line| &mut line.glyphs).filter(is_again);
                again.for_each(|old| old.ink.covers_before = covers);
            }
            return;
        }
        places.push((first.origin, covers));
        for glyph in glyphs {
            match self.all.last_mut().filter(|line| line.takes(&glyph)) {
                Some(line) if line.has(&glyph) => {}
                Some(line) => line.push(glyph),
                None => self.all.push(Baseline { anchor: glyph.clone(), glyphs: vec![glyph] }),
            }
        }
    }

    pub(crate) fn append(&mut self, mut other: Self) {
        self.all.append(&mut other.all);
    }

    pub(crate) fn letters(&self) -> usize {
        self.glyphs().filter(|glyph| glyph.is_letter()).count()
    }

    pub(crate) fn glyphs(&self) -> impl Iterator<Item = &Glyph> {
        self.all.iter().flat_map(|line| &line.glyphs)
    }

    /// The lines without any layout.
    pub(crate) fn into_text(self) -> String {
        let mut all = String::new();
        for line in self.all.iter().map(|line| text(&line.glyphs)).filter(|line| !line.is_empty()) {
            match without_hyphen(&all, &line) {
                Some(length) => all.truncate(length),
                None => all.extend((!all.is_empty()).then_some('\n')),
            }
            all.push_str(&line);
        }
        all
    }
}

/// The characters of glyphs on one baseline. It is empty if none of them is known.
pub(super) fn text(glyphs: &[Glyph]) -> String {
    let Some(first) = glyphs.first() else { return String::new() };
    let place = |glyph: &Glyph| {
        let Vec2 { x: start, y: rise } = first.offset(glyph.origin);
        Placed {
            text: Rc::clone(&glyph.text),
            start,
            end: start + glyph.width,
            rise,
            size: glyph.size,
        }
    };
    let text = order::text(glyphs.iter().map(place).collect());
    if text.split(UNKNOWN).all(|known| known.trim().is_empty()) {
        return String::new();
    }
    // Some fonts call their only hyphen a soft one. Either way the page shows it.
    text.trim().replace(SOFT_HYPHEN, "-")
}

/// The length of the text without its last hyphen, if that divides a word which the next line ends.
pub(super) fn without_hyphen(text: &str, next: &str) -> Option<usize> {
    let stem = text.strip_suffix(['-', '\u{2010}'])?;
    let is_lower = stem.ends_with(char::is_alphabetic) && next.starts_with(char::is_lowercase);
    let is_capitals = |letters: &mut dyn Iterator<Item = char>| {
        letters.take(2).filter(|next| next.is_uppercase()).count() == 2
    };
    let is_upper = is_capitals(&mut stem.chars().rev()) && is_capitals(&mut next.chars());
    (is_lower || is_upper).then_some(stem.len())
}
