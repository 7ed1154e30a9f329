//! Collects the glyphs and pictures of a page, and separates the text that a person sees from the hidden text.

use std::collections::BTreeSet;

use hayro_font::kurbo::{Affine, Line, Rect, Size};

use super::font;
use super::gaps::Gap;
use crate::layout::{Baselines, Cover, Drawing, Glyph};

/// Share of a page that pictures must cover for it to count as a scan.
const SCAN_SHARE: f64 = 0.5;
/// A scan with fewer letters has only a stamp or a page number as text.
const STAMP_LETTERS_MAX: usize = 200;
/// A page without text and with more shapes may have its letters drawn as shapes.
const ORNAMENT_SHAPES_MAX: usize = 20;
/// Most lines, and most covers, of a page.
const SHAPES_MAX: usize = 10_000;
/// Most glyphs, and most characters, of a replacement text that spells a ligature or a syllable.
const SPELLING_MAX: usize = 8;

/// How a string appears in a viewer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Look {
    Painted,
    /// Selectable, but without ink. Programs for OCR lay such text over the picture.
    Transparent,
    Hidden,
}

/// The glyphs of one string.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) glyphs: Vec<Glyph>,
    pub(super) look: Look,
    /// Whether the fonts name the characters of all glyphs.
    pub(super) is_known: bool,
}

/// The result for one page.
#[derive(Debug)]
pub(super) struct Drawn {
    pub(super) visible: Drawing,
    pub(super) hidden: String,
    pub(super) gaps: BTreeSet<Gap>,
    /// Whether its words are in pictures or shapes, so that only OCR can read them.
    pub(super) is_scanned: bool,
}

#[derive(Debug, Default)]
pub(super) struct Canvas {
    pub(super) gaps: BTreeSet<Gap>,
    /// Number of figures so far that are filled or stroked.
    pub(super) shapes: usize,
    /// Hidden text that follows the hidden lines.
    pub(super) descriptions: Vec<String>,
    /// Number of strings so far that have more than spaces.
    pub(super) strings: usize,
    /// `None` for content that belongs to no page.
    page: Option<Rect>,
    picture_area: f64,
    visible: Drawing,
    transparent: Baselines,
    hidden: Baselines,
    /// The strings since the start of a replacement text.
    replaced: Option<Vec<Run>>,
}

impl Canvas {
    pub(super) fn of_page(page: Rect, size: Size) -> Self {
        Self {
            page: Some(page),
            visible: Drawing { size, ..Drawing::default() },
            ..Self::default()
        }
    }

    /// Adds visible text that follows the lines.
    pub(super) fn value(&mut self, text: &str) {
        self.visible.values.extend((!text.is_empty()).then(|| text.to_owned()));
    }

    pub(super) fn rule(&mut self, line: Line) {
        self.visible.rules.extend((self.visible.rules.len() < SHAPES_MAX).then_some(line));
    }

    /// A box over half of the page is a background, below which some programs put a copy of the text.
    pub(super) fn cover(&mut self, cover: Cover) {
        let is_small = self.page.is_some_and(|page| cover.area.area() < SCAN_SHARE * page.area());
        self.visible
            .covers
            .extend((is_small && self.visible.covers.len() < SHAPES_MAX).then_some(cover));
    }

    pub(super) fn picture(&mut self, transform: Affine) {
        let frame = transform.transform_rect_bbox(Rect::new(0.0, 0.0, 1.0, 1.0));
        self.picture_area += self.page.map_or(frame, |page| page.intersect(frame)).area();
        self.gaps.insert(Gap::Picture);
    }

    pub(super) fn write(&mut self, mut run: Run) {
        if let Some(replaced) = &mut self.replaced {
            return replaced.push(run);
        }
        if !run.is_known {
            self.gaps.insert(Gap::Glyphs);
        }
        self.strings += usize::from(run.glyphs.iter().any(|glyph| &*glyph.text != " "));
        let is_on_page = |glyph: &Glyph| {
            self.page.is_none_or(|page| page.inflate(glyph.size, glyph.size).contains(glyph.origin))
        };
        match run.look {
            _ if !run.glyphs.iter().any(is_on_page) => self.hidden.add(run.glyphs),
            Look::Painted => {
                let covers_before = Some(self.visible.covers.len() as u32);
                run.glyphs.iter_mut().for_each(|glyph| glyph.ink.covers_before = covers_before);
                self.visible.text.add(run.glyphs);
            }
            Look::Transparent if self.picture_area > 0.0 => self.visible.text.add(run.glyphs),
            Look::Transparent => self.transparent.add(run.glyphs),
            Look::Hidden => self.hidden.add(run.glyphs),
        }
    }

    /// Starts the glyphs that an `ActualText` replaces. Returns `false` inside of another one.
    pub(super) fn begin_replacement(&mut self) -> bool {
        let is_outermost = self.replaced.is_none();
        self.replaced.get_or_insert_default();
        is_outermost
    }

    /// Shows the replacement if it spells out a few glyphs or unknown ones, and otherwise the glyphs, which a person
    /// sees. The other of the two is hidden text.
    pub(super) fn end_replacement(&mut self, replacement: String) {
        let runs = self.replaced.take().unwrap_or_default();
        let glyphs = || runs.iter().flat_map(|run| &run.glyphs);
        let printed: String = glyphs().map(|glyph| &*glyph.text).collect();
        let is_same = printed.split_whitespace().eq(replacement.split_whitespace());
        let is_short = glyphs().count().max(replacement.chars().count()) <= SPELLING_MAX;
        let is_known = runs.iter().all(|run| run.is_known);
        let spelling = font::typed(&replacement)
            .filter(|text| !is_known || is_short && !is_same && !text.trim().is_empty());
        let (Some(text), Some(first), Some(run)) = (spelling, glyphs().next(), runs.first()) else {
            self.descriptions.extend((!is_same).then_some(replacement));
            return runs.into_iter().for_each(|run| self.write(run));
        };
        let along = |glyph: &Glyph| first.direction.dot(glyph.origin - first.origin);
        let start = glyphs().map(along).fold(0.0, f64::min);
        let end = glyphs().map(|glyph| along(glyph) + glyph.width).fold(0.0, f64::max);
        let origin = first.origin + first.direction * start;
        let whole = Glyph { text: text.into(), origin, width: end - start, ..first.clone() };
        self.write(Run { glyphs: vec![whole], look: run.look, is_known: true });
        runs.into_iter().for_each(|run| self.hidden.add(run.glyphs));
    }

    pub(super) fn finish(mut self) -> Drawn {
        let mut hidden = vec![self.hidden.into_text()];
        // Some programs draw the picture after its text, or paint the letters as shapes.
        if self.picture_area > 0.0 || self.visible.text.letters() == 0 {
            self.visible.text.append(self.transparent);
        } else {
            hidden.push(self.transparent.into_text());
        }
        hidden.append(&mut self.descriptions);
        hidden.retain(|text| !text.is_empty());
        let letters = self.visible.text.letters();
        let mut is_scanned = false;
        if self.page.is_some_and(|page| self.picture_area > SCAN_SHARE * page.area()) {
            self.gaps.remove(&Gap::Picture);
            self.gaps.insert(Gap::Scan);
            let has_older_ocr = self.visible.text.glyphs().any(|it| it.ink.covers_before.is_none());
            is_scanned = letters == 0 || letters < STAMP_LETTERS_MAX && !has_older_ocr;
        } else if self.page.is_some() && letters == 0 && self.visible.values.is_empty() {
            is_scanned = self.gaps.remove(&Gap::Picture)
                || self.gaps.contains(&Gap::Glyphs)
                || self.shapes > ORNAMENT_SHAPES_MAX;
            self.gaps.insert(Gap::NoText);
        }
        Drawn { visible: self.visible, hidden: hidden.join("\n"), gaps: self.gaps, is_scanned }
    }
}
