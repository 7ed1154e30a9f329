//! Orders the shapes of a slide as a person reads them. The file has them in the order in which they were made.

use hayro_font::kurbo::Rect;

/// Further shapes keep their order, because a slide with so many is a drawing.
const SHAPES_MAX: usize = 300;

/// The position of a shape.
#[derive(Clone, Copy)]
pub(crate) enum Frame {
    Title,
    /// The template of the slide places it.
    Unknown,
    At(Rect),
    Footer,
}

impl Frame {
    /// From the left and the top edge, the width and the height, in any unit.
    pub(crate) fn at([x, y, width, height]: [f64; 4]) -> Self {
        // Boxes are larger than their text, and often overlap a little.
        Self::At(Rect::new(x, y, x + 0.85 * width, y + 0.7 * height))
    }
}

pub(crate) fn in_reading_order<T: Copy>(shapes: Vec<T>, frame: impl Fn(T) -> Frame) -> Vec<T> {
    let mut titles = Vec::new();
    let mut unknown = Vec::new();
    let mut placed = Vec::new();
    let mut footers = Vec::new();
    for shape in shapes {
        match frame(shape) {
            Frame::Title => titles.push(shape),
            Frame::At(area) if area.is_finite() => placed.push((area, shape)),
            Frame::At(_) | Frame::Unknown => unknown.push(shape),
            Frame::Footer => footers.push(shape),
        }
    }
    if placed.len() <= SHAPES_MAX {
        cut(&mut placed);
    }
    [titles, unknown, placed.into_iter().map(|(_, shape)| shape).collect(), footers].concat()
}

/// Divides shapes at their widest gap, again and again.
fn cut<T>(shapes: &mut [(Rect, T)]) {
    let (across, left) = widest_gap(shapes, |area| [area.x0, area.x1]);
    let (down, above) = widest_gap(shapes, |area| [area.y0, area.y1]);
    let count = if across > down { widest_gap(shapes, |area| [area.x0, area.x1]).1 } else { above };
    if left + above > 0 {
        let (first, second) = shapes.split_at_mut(count);
        cut(first);
        cut(second);
    }
}

/// Sorts shapes along an axis. Returns the widest gap between them and the number of shapes before it, or zeros.
fn widest_gap<T>(shapes: &mut [(Rect, T)], edges: fn(&Rect) -> [f64; 2]) -> (f64, usize) {
    shapes.sort_by(|(one, _), (other, _)| edges(one)[0].total_cmp(&edges(other)[0]));
    let mut widest = (0.0, 0);
    let mut reached = f64::MIN;
    for (count, [start, end]) in shapes.iter().map(|(area, _)| edges(area)).enumerate() {
        if count > 0 && start - reached > widest.0 {
            widest = (start - reached, count);
        }
        reached = reached.max(end);
    }
    widest
}
