//! A page as lines of text, each cut at its wide gaps. Positions are in the frame of the page: x runs along most of its
//! text, and y downwards from line to line.

use std::collections::BTreeMap;

use hayro_font::kurbo::{Affine, Line, Point, Rect, Size, Vec2};
use structure::AREA_UNITS;

use super::glyphs::{self, Baseline, Baselines, Glyph, PARALLEL};
use super::marks::{self, Cover};
use super::order::is_right_to_left;
use super::rules::Rules;

/// Smallest gap between two segments, in units of the font size. The space of a typewriter is 0.6.
const SEGMENT_GAP: f64 = 0.7;
/// The same between two digits, where a narrower space may separate thousands.
const NUMBER_GAP: f64 = 0.45;
const ASCENT: f64 = 0.8;
const DESCENT: f64 = 0.2;

/// All that a page shows.
#[derive(Debug, Default)]
pub(crate) struct Drawing {
    pub(crate) size: Size,
    pub(crate) text: Baselines,
    pub(crate) rules: Vec<Line>,
    pub(crate) covers: Vec<Cover>,
    /// Text without a position, such as the values of form fields.
    pub(crate) values: Vec<String>,
}

/// Words that stand close together on a line.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) text: String,
    pub(super) area: Rect,
    pub(super) baseline: f64,
    pub(super) size: f64,
    pub(super) is_bold: bool,
}

/// Segments that were drawn one after the other on one baseline, from left to right. There is at least one.
#[derive(Clone, Debug)]
pub(super) struct TextLine {
    pub(super) segments: Vec<Segment>,
    /// Whether it runs in another direction than most text of its page.
    pub(super) is_turned: bool,
}

/// A page whose glyphs have become words.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub(super) lines: Vec<TextLine>,
    pub(super) rules: Rules,
    pub(super) values: Vec<String>,
    pub(super) bounds: Rect,
    to_frame: Affine,
    size: Size,
    /// The lines with covered words as the file has them, and those with struck words without the marks.
    pub(crate) hidden: Vec<String>,
    pub(crate) has_covered_text: bool,
}

impl Page {
    pub(crate) fn new(Drawing { size, text, rules, covers, values }: Drawing) -> Self {
        let direction = usual_direction(&text);
        let to_frame = Affine::new([direction.x, direction.y, direction.y, -direction.x, 0.0, 0.0]);
        let mut page = Self {
            rules: Rules::new(&rules, to_frame),
            bounds: to_frame.transform_rect_bbox(size.to_rect()),
            values,
            to_frame,
            size,
            ..Self::default()
        };
        let mut ticks = marks::ticks(&rules);
        for mut line in text.all {
            let whole = (!covers.is_empty()).then(|| line.glyphs.clone());
            if marks::uncover(&mut line, &covers) {
                page.has_covered_text = true;
                page.hidden.extend(whole.as_deref().map(glyphs::text));
            }
            page.hidden.extend(marks::strike(&mut line, &rules));
            marks::tick(&mut line, &mut ticks);
            let is_turned = line.anchor.direction.dot(direction) <= PARALLEL;
            let segments = page.segments(line, is_turned);
            page.lines.extend((!segments.is_empty()).then_some(TextLine { segments, is_turned }));
        }
        page
    }

    pub(crate) fn has_text(&self) -> bool {
        !self.lines.is_empty() || !self.values.is_empty()
    }

    /// An area of the frame as a block has it.
    pub(super) fn shown(&self, area: Rect) -> [u16; 4] {
        let Rect { x0, y0, x1, y1 } = self.to_frame.inverse().transform_rect_bbox(area);
        let Size { width, height } = self.size;
        [x0 / width, 1.0 - y1 / height, x1 / width, 1.0 - y0 / height]
            .map(|share| (share.clamp(0.0, 1.0) * f64::from(AREA_UNITS)).round() as u16)
    }

    fn segments(&self, Baseline { mut glyphs, anchor }: Baseline, is_turned: bool) -> Vec<Segment> {
        if is_turned {
            return Vec::from_iter(self.segment(&glyphs));
        }
        let along = |glyph: &Glyph| (self.to_frame * glyph.origin).x;
        // Programs draw text that runs from right to left in any order.
        if glyphs.iter().any(|glyph| is_right_to_left(&glyph.text)) {
            glyphs.sort_by(|one, other| along(one).total_cmp(&along(other)));
        }
        let middle = (self.to_frame * anchor.origin).y - 0.3 * anchor.size;
        let mut segments = Vec::new();
        let mut first = 0;
        let mut last: Option<(&Glyph, f64)> = None;
        for (at, glyph) in glyphs.iter().enumerate().filter(|(_, glyph)| !glyph.is_space()) {
            let start = along(glyph);
            let mut end = start + glyph.width;
            if let Some((before, before_end)) = last {
                let size = glyph.size.max(before.size);
                let gap = (start - before_end) / size;
                let are_digits = || {
                    before.text.ends_with(char::is_numeric)
                        && glyph.text.starts_with(char::is_numeric)
                };
                if gap > SEGMENT_GAP
                    || along(before) - end > size
                    || gap > NUMBER_GAP && are_digits()
                    || gap > 0.1 && self.rules.divide(before_end - 0.5, start + 0.5, middle)
                {
                    segments.extend(self.segment(&glyphs[std::mem::replace(&mut first, at)..at]));
                } else {
                    end = end.max(before_end);
                }
            }
            last = Some((glyph, end));
        }
        segments.extend(self.segment(&glyphs[first..]));
        segments.sort_by(|one, other| one.area.x0.total_cmp(&other.area.x0));
        segments
    }

    fn segment(&self, glyphs: &[Glyph]) -> Option<Segment> {
        let text = Some(glyphs::text(glyphs)).filter(|text| !text.is_empty())?;
        let inked = || glyphs.iter().filter(|glyph| !glyph.is_space());
        // The glyph in the middle is neither a large initial nor the mark of a note.
        let middle = inked().nth(inked().count() / 2)?;
        let usual =
            inked().find(|glyph| glyph.size > 1.1 * middle.size && glyph.size < 1.8 * middle.size);
        let usual = usual.filter(|_| text.len() < 20).unwrap_or(middle);
        let corners = |glyph: &Glyph| {
            let size = glyph.size.min(usual.size);
            let corner = |along, height| self.to_frame * glyph.point(along, height * size);
            Rect::from_points(corner(0.0, -DESCENT), corner(glyph.width, ASCENT))
        };
        Some(Segment {
            area: inked()
                .map(corners)
                .reduce(|all, next| all.union(next))
                .filter(Rect::is_finite)
                .unwrap_or_default(),
            baseline: (self.to_frame * usual.origin).y,
            size: usual.size,
            is_bold: inked().all(|glyph| glyph.ink.is_bold),
            text,
        })
    }
}

impl Segment {
    pub(super) fn middle(&self) -> Point {
        self.area.center()
    }

    /// Whether it has enough words for a line of running text.
    pub(super) fn is_long(&self) -> bool {
        self.area.width() > 12.0 * self.size
            && (self.text.split(' ').nth(3).is_some() || !self.text.is_ascii())
    }
}

impl TextLine {
    /// The segments as one.
    pub(super) fn whole(&self) -> Segment {
        let longest = self.longest();
        let mut texts: Vec<&str> = self.segments.iter().map(|segment| &*segment.text).collect();
        if texts.len() > 1 && is_right_to_left(&longest.text) {
            texts.reverse();
        }
        Segment { text: texts.join(" "), area: self.area(), ..*longest }
    }

    pub(super) fn area(&self) -> Rect {
        self.segments.iter().fold(self.segments[0].area, |all, segment| all.union(segment.area))
    }

    pub(super) fn longest(&self) -> &Segment {
        self.segments.iter().max_by_key(|segment| segment.text.len()).unwrap_or(&self.segments[0])
    }
}

/// The median direction of the glyphs.
fn usual_direction(text: &Baselines) -> Vec2 {
    let weighed = text.all.iter().map(|line| (line.anchor.direction, line.glyphs.len()));
    let mut directions: Vec<_> = weighed.filter(|(direction, _)| direction.is_finite()).collect();
    // The angles begin on a diagonal, so that those of an inverted page stay together.
    let angle = |direction: &Vec2| (direction.x + direction.y).atan2(direction.x - direction.y);
    directions.sort_by(|(one, _), (other, _)| angle(one).total_cmp(&angle(other)));
    let mut half = directions.iter().map(|(_, count)| count).sum::<usize>() / 2;
    for (direction, count) in directions {
        let Some(rest) = half.checked_sub(count) else { return direction };
        half = rest;
    }
    Vec2::new(1.0, 0.0)
}

/// The font size with the most text.
pub(super) fn usual_size<'a>(lines: impl Iterator<Item = &'a TextLine>) -> f64 {
    let mut bytes = BTreeMap::<u32, usize>::new();
    for segment in lines.flat_map(|line| &line.segments) {
        *bytes.entry((segment.size * 10.0).round() as u32).or_default() += segment.text.len();
    }
    bytes
        .into_iter()
        .max_by_key(|&(_, bytes)| bytes)
        .map_or(0.0, |(tenths, _)| f64::from(tenths) / 10.0)
}
