//! Finds the glyphs that a line strikes out or a box covers, and the ticks of forms.

use hayro_font::kurbo::{Line, Rect};

use super::glyphs::{self, Baseline, Glyph};

/// The heights above the baseline, in units of the font size, at which a line strikes a glyph.
const STRIKE_HEIGHTS: std::ops::Range<f64> = 0.14..0.56;
/// A line that reaches further beyond the text belongs to a chart or a frame.
const STRIKE_OVERHANG_MAX: f64 = 1.5;
/// A higher dark box behind dark text is a background, on which lighter shapes may lie.
const BAR_HEIGHT_MAX: f64 = 2.5;
/// The sides of a box of a form, in points.
const TICK_SIDES: std::ops::Range<f64> = 5.0..16.0;
/// A page with more is a chart.
const TICKS_MAX: usize = 200;
/// Stands for the words under a dark box.
const BLOT: &str = "█";

/// An opaque rectangle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cover {
    pub(crate) area: Rect,
    pub(crate) is_dark: bool,
}

/// The small squares that two lines cross out, as a printed form ticks its boxes.
pub(super) fn ticks(rules: &[Line]) -> Vec<Rect> {
    let tick = |pair: &[Line]| {
        let [area, other] = [pair[0], pair[1]].map(|line| Rect::from_points(line.p0, line.p1));
        let [one, next] =
            [pair[0], pair[1]].map(|line| (line.p1.x - line.p0.x) * (line.p1.y - line.p0.y));
        let is_square = [area.width(), area.height()].iter().all(|side| TICK_SIDES.contains(side));
        (is_square && one * next < 0.0 && area.center().distance(other.center()) < 1.0)
            .then_some(area)
    };
    rules.windows(2).filter_map(tick).take(TICKS_MAX).collect()
}

/// Puts each tick that stands before a word of a line into that line.
pub(super) fn tick(line: &mut Baseline, ticks: &mut Vec<Rect>) {
    ticks.retain(|tick| {
        let is_after = |glyph: &Glyph| {
            let offset = glyph.offset(tick.center());
            glyph.is_letter()
                && (-3.0 * glyph.size..0.0).contains(&offset.x)
                && (0.0..glyph.size).contains(&offset.y)
        };
        let is_level = line.anchor.offset(tick.center()).y.abs() < 2.0 * line.anchor.size;
        let Some(at) = line.glyphs.iter().position(|glyph| is_level && is_after(glyph)) else {
            return true;
        };
        let next = &line.glyphs[at];
        let origin = next.point(next.offset(tick.center()).x - tick.width() / 2.0, 0.0);
        let width = -next.offset(origin).x - 0.3 * next.size;
        line.glyphs.insert(at, Glyph { text: "☒".into(), origin, width, ..next.clone() });
        false
    });
}

/// Removes the covered glyphs of a line. Returns whether it had any.
pub(super) fn uncover(line: &mut Baseline, covers: &[Cover]) -> bool {
    let middle = |glyph: &Glyph| glyph.point(glyph.width / 2.0, 0.3 * glyph.size);
    let start = Rect::from_origin_size(middle(&line.anchor), (0.0, 0.0));
    let bounds = line.glyphs.iter().map(middle).fold(start, |bounds, point| bounds.union_pt(point));
    let near: Vec<_> = (0..).zip(covers).filter(|(_, cover)| cover.area.overlaps(bounds)).collect();
    if near.is_empty() {
        return false;
    }
    let cover_of = |glyph: &Glyph| {
        let (number, top) = near.iter().rfind(|(_, cover)| cover.area.contains(middle(glyph)))?;
        let height = top.area.size().min_side() / glyph.size;
        let is_bar = top.is_dark && glyph.ink.is_dark && height <= BAR_HEIGHT_MAX;
        let is_above = *number >= glyph.ink.covers_before?;
        (height >= 0.5 && (is_above || is_bar)).then_some(top.is_dark)
    };
    let mut has_covered = false;
    let mut kept: Vec<Glyph> = Vec::with_capacity(line.glyphs.len());
    for glyph in std::mem::take(&mut line.glyphs) {
        let Some(is_dark) = cover_of(&glyph) else {
            kept.push(glyph);
            continue;
        };
        has_covered |= !glyph.is_space();
        match kept.last_mut() {
            Some(last) if is_dark && &*last.text == BLOT => {
                last.width = last.offset(glyph.origin).x + glyph.width;
            }
            _ if glyph.is_space() => kept.push(glyph),
            _ if is_dark => kept.push(Glyph { text: BLOT.into(), ..glyph }),
            Some(_) | None => {}
        }
    }
    line.glyphs = kept;
    has_covered
}

/// Puts `~~` around the struck words of a line. If it has any, returns its text without the marks.
pub(super) fn strike(line: &mut Baseline, rules: &[Line]) -> Option<String> {
    let anchor = &line.anchor;
    let is_through = |point| (0.0..anchor.size).contains(&anchor.offset(point).y);
    let mut near: Vec<_> =
        rules.iter().filter(|rule| is_through(rule.p0) && is_through(rule.p1)).collect();
    if near.is_empty() {
        return None;
    }
    let along = |point| anchor.offset(point).x;
    let overhang = STRIKE_OVERHANG_MAX * anchor.size;
    let start = line.glyphs.iter().map(|glyph| along(glyph.origin)).reduce(f64::min)? - overhang;
    let end = line.glyphs.iter().map(|it| along(it.origin) + it.width).reduce(f64::max)? + overhang;
    near.retain(|rule| {
        [rule.p0, rule.p1].iter().all(|&point| (start..end).contains(&along(point)))
    });
    let is_struck = |glyph: &Glyph| {
        near.iter().any(|rule| {
            let [from, to] = [rule.p0, rule.p1].map(|point| glyph.offset(point));
            let shared = from.x.max(to.x).min(glyph.width) - from.x.min(to.x).max(0.0);
            (from.y - to.y).abs() < 0.1 * glyph.size
                && STRIKE_HEIGHTS.contains(&(from.y / glyph.size))
                && shared >= 0.7 * glyph.width
        })
    };
    let struck: Vec<bool> = line.glyphs.iter().map(is_struck).collect();
    let unmarked = struck.contains(&true).then(|| glyphs::text(&line.glyphs))?;
    let mut has_marks = false;
    let mut rest = &mut line.glyphs[..];
    for run in struck.chunk_by(bool::eq) {
        let glyphs = rest.split_off_mut(..run.len())?;
        if run[0] {
            // A struck row of a table gets marks in each of its cells.
            let is_near =
                |one: &Glyph, next: &Glyph| one.offset(next.origin).x.abs() < one.width + one.size;
            glyphs.chunk_by_mut(is_near).for_each(|words| has_marks |= mark(words).is_some());
        }
    }
    has_marks.then_some(unmarked)
}

/// As in other formats, mere punctuation gets no marks.
fn mark(glyphs: &mut [Glyph]) -> Option<()> {
    glyphs.iter().find(|glyph| glyph.text.contains(char::is_alphanumeric))?;
    let first = glyphs.iter_mut().find(|glyph| !glyph.is_space())?;
    first.text = format!("~~{}", first.text).into();
    let last = glyphs.iter_mut().rfind(|glyph| !glyph.is_space())?;
    last.text = format!("{}~~", last.text).into();
    Some(())
}
