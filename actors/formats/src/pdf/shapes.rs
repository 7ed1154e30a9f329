//! The paths of a page, as far as they matter for its text: straight lines, and opaque rectangles.

use hayro_font::kurbo::{Affine, Line, Point, Rect, Shape as _};
use hayro_syntax::object::{Array, Dict, Name};

use super::canvas::Canvas;
use crate::layout::Cover;

/// A filled shape of at most this width, in points, is a line.
const LINE_WIDTH_MAX: f64 = 3.0;
const DARK_MAX: f64 = 0.2;
/// A longer path is a drawing.
const POINTS_MAX: usize = 20_000;

/// The part of the graphics state that decides whether a fill hides what is below it.
#[derive(Clone, Copy, Default)]
pub(super) struct Paint {
    colour: Colour,
    has_alpha: bool,
    has_mask: bool,
    has_blending: bool,
    /// A form inherits the translucency with which it is drawn, whatever it sets itself.
    is_in_translucent_form: bool,
    clip: Option<Rect>,
    has_shaped_clip: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Colour {
    #[default]
    Dark,
    Other,
    Pattern,
}

/// The path that is being built, in the coordinates of the page.
#[derive(Default)]
pub(super) struct Path {
    /// Each point, and the way to it from the one before.
    steps: Vec<(Step, Point)>,
    is_clip: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Move,
    Straight,
    Curve,
}

impl Paint {
    pub(super) fn is_dark(self) -> bool {
        self.colour == Colour::Dark
    }

    /// Applies an operator that sets the colour of fills.
    pub(super) fn set_colour(&mut self, operator: &[u8], numbers: &[f64], is_pattern: bool) {
        let is_dark = match (operator, numbers) {
            (b"g", &[grey]) => grey <= DARK_MAX,
            (_, &[red, green, blue]) => red.max(green).max(blue) <= DARK_MAX,
            (_, &[.., _, _, _, black]) => black >= 1.0 - DARK_MAX,
            // One number may be a grey or the tint of an ink.
            _ => false,
        };
        self.colour = if is_pattern {
            Colour::Pattern
        } else if is_dark {
            Colour::Dark
        } else {
            Colour::Other
        };
    }

    /// Applies a named graphics state.
    pub(super) fn set_state(&mut self, state: &Dict<'_>) {
        let is = |key: &str, names: &[&[u8]]| {
            state.get::<Name<'_>>(key).is_some_and(|it| names.contains(&&*it))
        };
        self.has_alpha = state.get::<f64>("ca").map_or(self.has_alpha, |alpha| alpha < 0.95);
        if state.contains_key("SMask") {
            self.has_mask = !is("SMask", &[b"None"]);
        }
        if state.contains_key("BM") {
            self.has_blending = !is("BM", &[b"Normal", b"Compatible"]);
        }
    }

    /// Begins a form that is drawn within these bounds.
    pub(super) fn enter_form(&mut self, bounds: Option<Rect>) {
        self.is_in_translucent_form = !self.is_opaque();
        bounds.into_iter().for_each(|bounds| self.clip_to(bounds));
    }

    /// The paint of an annotation. Only a square hides text; a highlight or the background of a field does not.
    pub(super) fn of_annotation(annotation: &Dict<'_>) -> Self {
        let is_square = annotation.get::<Name<'_>>("Subtype").as_deref() == Some(b"Square");
        let has_alpha = annotation.get::<f64>("CA").is_some_and(|alpha| alpha < 0.95);
        Self { is_in_translucent_form: !is_square || has_alpha, ..Self::default() }
    }

    fn clip_to(&mut self, area: Rect) {
        self.clip = Some(self.clip.map_or(area, |clip| clip.intersect(area)));
    }

    fn is_opaque(self) -> bool {
        !(self.has_alpha || self.has_mask || self.has_blending || self.is_in_translucent_form)
    }
}

impl Path {
    /// Applies an operator that adds to the path.
    pub(super) fn extend(&mut self, operator: &[u8], numbers: &[f64], transform: Affine) {
        if self.steps.len() > POINTS_MAX {
            return;
        }
        let step = |step, x, y| (step, transform * Point::new(x, y));
        match (operator, numbers) {
            (b"m", &[.., x, y]) => self.steps.push(step(Step::Move, x, y)),
            (b"l", &[.., x, y]) => self.steps.push(step(Step::Straight, x, y)),
            (b"re", &[.., x, y, width, height]) => {
                self.steps.push(step(Step::Move, x, y));
                let corners = [(x + width, y), (x + width, y + height), (x, y + height), (x, y)];
                self.steps.extend(corners.map(|(x, y)| step(Step::Straight, x, y)));
            }
            (b"h", _) => self.close(),
            (b"W" | b"W*", _) => self.is_clip = true,
            (_, &[.., x, y]) => self.steps.push(step(Step::Curve, x, y)),
            _ => {}
        }
    }

    fn close(&mut self) {
        let start = self.steps.iter().rfind(|(step, _)| *step == Step::Move);
        self.steps.extend(start.map(|&(_, point)| (Step::Straight, point)));
    }

    /// Applies an operator that paints or ends the path. Without a canvas, the path is on a hidden layer.
    pub(super) fn end(&mut self, operator: &[u8], paint: &mut Paint, canvas: Option<&mut Canvas>) {
        if matches!(operator[0], b's' | b'b') {
            self.close();
        }
        let figures =
            || self.steps.chunk_by(|_, (next, _)| *next != Step::Move).filter(|it| it.len() > 1);
        let is_single = figures().nth(1).is_none();
        if let Some(canvas) = canvas.filter(|_| operator != b"n") {
            for figure in figures() {
                canvas.shapes += 1;
                if matches!(operator[0], b'f' | b'F' | b'b' | b'B') {
                    fill(figure, is_single, *paint, canvas);
                }
                let is_stroked = !matches!(operator[0], b'f' | b'F');
                let straight =
                    figure.windows(2).filter(|pair| is_stroked && pair[1].0 == Step::Straight);
                straight.for_each(|pair| canvas.rule(Line::new(pair[0].1, pair[1].1)));
            }
        }
        if self.is_clip {
            match figures().next().filter(|figure| is_single && is_rectangle(figure)) {
                Some(figure) => paint.clip_to(bounds(figure)),
                None => paint.has_shaped_clip = true,
            }
        }
        self.steps.clear();
        self.is_clip = false;
    }
}

/// One of several figures may be a hole in another, so it covers nothing.
fn fill(figure: &[(Step, Point)], is_single: bool, paint: Paint, canvas: &mut Canvas) {
    let whole = bounds(figure);
    let area = paint.clip.map_or(whole, |clip| clip.intersect(whole));
    let Point { x, y } = whole.center();
    if figure.iter().any(|(step, _)| *step == Step::Curve) {
        return;
    }
    if whole.height() <= LINE_WIDTH_MAX && whole.height() < whole.width() {
        canvas.rule(Line::new((whole.x0, y), (whole.x1, y)));
    } else if whole.width() <= LINE_WIDTH_MAX {
        canvas.rule(Line::new((x, whole.y0), (x, whole.y1)));
    } else if is_single
        && is_rectangle(figure)
        && paint.is_opaque()
        && !paint.has_shaped_clip
        && paint.colour != Colour::Pattern
    {
        canvas.cover(Cover { area, is_dark: paint.is_dark() });
    }
}

fn bounds(figure: &[(Step, Point)]) -> Rect {
    let start = Rect::from_origin_size(figure[0].1, (0.0, 0.0));
    figure.iter().fold(start, |bounds, (_, point)| bounds.union_pt(*point))
}

fn is_rectangle(figure: &[(Step, Point)]) -> bool {
    let is_side = |pair: &[(Step, Point)]| {
        pair[1].0 == Step::Straight
            && Line::new(pair[0].1, pair[1].1).bounding_box().size().min_side() < 0.1
    };
    (4..=6).contains(&figure.len()) && figure.windows(2).all(is_side)
}

/// The lines of an annotation that strikes text out.
pub(super) fn strikes(annotation: &Dict<'_>, transform: Affine) -> Vec<Line> {
    if annotation.get::<Name<'_>>("Subtype").as_deref() != Some(b"StrikeOut") {
        return Vec::new();
    }
    let numbers =
        |key| annotation.get::<Array<'_>>(key).map(|all| all.iter::<f64>().collect::<Vec<_>>());
    let corners = numbers("QuadPoints").or_else(|| numbers("Rect")).unwrap_or_default();
    let line = |corners: &[f64]| {
        let points = corners.as_chunks().0.iter().map(|&[x, y]| Rect::new(x, y, x, y));
        let area = points.reduce(|all, next| all.union(next))?;
        let y = area.center().y;
        Some(transform * Line::new((area.x0, y), (area.x1, y)))
    };
    corners.chunks(8).filter_map(line).collect()
}
