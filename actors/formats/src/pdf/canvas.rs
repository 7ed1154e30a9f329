//! Collects the glyphs and pictures of a page, and separates the text that a person sees from the hidden text.

use std::collections::BTreeSet;

use hayro_font::kurbo::{Affine, Rect};

use super::font;
use super::gaps::Gap;
use super::lines::{Glyph, Lines};

/// Share of a page that pictures must cover for it to count as a scan.
const SCAN_SHARE: f64 = 0.5;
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
    pub(super) visible: String,
    pub(super) hidden: String,
    pub(super) gaps: BTreeSet<Gap>,
}

#[derive(Debug, Default)]
pub(super) struct Canvas {
    pub(super) gaps: BTreeSet<Gap>,
    /// Visible text that follows the lines.
    pub(super) values: Vec<String>,
    /// Hidden text that follows the hidden lines.
    pub(super) descriptions: Vec<String>,
    /// Number of strings so far that have more than spaces.
    pub(super) strings: usize,
    /// `None` for content that belongs to no page.
    page: Option<Rect>,
    picture_area: f64,
    visible: Lines,
    transparent: Lines,
    hidden: Lines,
    /// The strings since the start of a replacement text.
    replaced: Option<Vec<Run>>,
}

impl Canvas {
    pub(super) fn of_page(page: Rect) -> Self {
        Self { page: Some(page), ..Self::default() }
    }

    pub(super) fn picture(&mut self, transform: Affine) {
        let frame = transform.transform_rect_bbox(Rect::new(0.0, 0.0, 1.0, 1.0));
        self.picture_area += self.page.map_or(frame, |page| page.intersect(frame)).area();
        self.gaps.insert(Gap::Picture);
    }

    pub(super) fn write(&mut self, run: Run) {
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
            Look::Painted => self.visible.add(run.glyphs),
            Look::Transparent if self.picture_area > 0.0 => self.visible.add(run.glyphs),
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
        let mut visible = vec![self.visible.into_text()];
        let mut hidden = vec![self.hidden.into_text()];
        // Some programs draw the picture after its text, or paint the letters as shapes.
        let is_text_layer = self.picture_area > 0.0 || visible[0].is_empty();
        let shown = if is_text_layer { &mut visible } else { &mut hidden };
        shown.push(self.transparent.into_text());
        visible.append(&mut self.values);
        hidden.append(&mut self.descriptions);
        visible.retain(|text| !text.is_empty());
        hidden.retain(|text| !text.is_empty());
        if self.page.is_some_and(|page| self.picture_area > SCAN_SHARE * page.area()) {
            self.gaps.remove(&Gap::Picture);
            self.gaps.insert(Gap::Scan);
        } else if self.page.is_some() && visible.is_empty() {
            self.gaps.remove(&Gap::Picture);
            self.gaps.insert(Gap::NoText);
        }
        Drawn { visible: visible.join("\n"), hidden: hidden.join("\n"), gaps: self.gaps }
    }
}
