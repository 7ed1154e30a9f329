//! Straightens a scanned page. Tesseract loses whole lines of a page that is tilted by a degree or two.

use hayro_font::kurbo::{Affine, Point, Vec2};
use image::{GrayImage, Luma};

/// The angles that are tried, in tenths of a degree to each side.
const TENTHS_MAX: i32 = 60;
/// A smaller tilt does less harm than the blur of a rotation.
const TENTHS_MIN: i32 = 4;
/// The width in samples at which the tilt is measured.
const SAMPLES: u32 = 800;
/// Least step of brightness at the edge of a letter.
const CONTRAST_MIN: u8 = 60;

/// The page after a clockwise turn by some degrees and the correction of its tilt, and the way back to its pixels.
pub(super) fn straightened(shown: &GrayImage, degrees: u16) -> (GrayImage, Affine) {
    let turn = -f64::from(degrees).to_radians();
    let tenths = tilt(shown, turn);
    let tenths = if tenths.abs() < TENTHS_MIN { 0 } else { tenths };
    if degrees == 0 && tenths == 0 {
        return (shown.clone(), Affine::IDENTITY);
    }
    let (width, height) = if degrees.is_multiple_of(180) {
        shown.dimensions()
    } else {
        (shown.height(), shown.width())
    };
    let middle =
        |width: u32, height: u32| Vec2::new(f64::from(width - 1), f64::from(height - 1)) / 2.0;
    let to_shown = Affine::translate(middle(shown.width(), shown.height()))
        * Affine::rotate(turn + radians(tenths))
        * Affine::translate(-middle(width, height));
    let pixel = |x: u32, y: u32| Luma([sample(shown, to_shown * Point::new(x.into(), y.into()))]);
    (GrayImage::from_fn(width, height, pixel), to_shown)
}

fn radians(tenths: i32) -> f64 {
    (f64::from(tenths) / 10.0).to_radians()
}

/// The angle at which the edges of the letters gather in the fewest rows.
fn tilt(shown: &GrayImage, turn: f64) -> i32 {
    let step = (shown.width().max(shown.height()) / SAMPLES).max(1);
    let mut edges = Vec::new();
    let upright = Affine::rotate(-turn);
    for y in (step..shown.height()).step_by(step as usize) {
        for x in (step..shown.width()).step_by(step as usize) {
            let brightest = shown[(x - step, y)][0].max(shown[(x, y - step)][0]);
            if brightest.saturating_sub(shown[(x, y)][0]) > CONTRAST_MIN {
                edges.push(upright * Point::new((x / step).into(), (y / step).into()));
            }
        }
    }
    let reach = (shown.width() + shown.height()) / step;
    let sharpness = |tenths: i32| {
        let (sin, cos) = radians(tenths).sin_cos();
        let mut rows = vec![0_u64; 2 * reach as usize + 2];
        for edge in &edges {
            rows[(edge.y * cos - edge.x * sin + f64::from(reach) + 0.5) as usize] += 1;
        }
        rows.windows(2).map(|pair| (pair[0] + pair[1]).pow(2)).sum::<u64>()
    };
    let best = |angles: &mut dyn Iterator<Item = i32>| {
        angles.max_by_key(|&it| (sharpness(it), -it.abs())).unwrap_or(0)
    };
    let rough = best(&mut (-TENTHS_MAX..=TENTHS_MAX).step_by(5));
    best(&mut (rough - 4..=rough + 4))
}

/// The brightness between pixels. Outside of the page it is white.
fn sample(shown: &GrayImage, at: Point) -> u8 {
    let corner = at.floor();
    let Vec2 { x: right, y: down } = at - corner;
    let pixel = |x: f64, y: f64| {
        let found = shown.get_pixel_checked((corner.x + x) as u32, (corner.y + y) as u32);
        f64::from(
            found.filter(|_| corner.x >= 0.0 && corner.y >= 0.0).map_or(u8::MAX, |pixel| pixel[0]),
        )
    };
    let row = |y: f64| pixel(0.0, y) * (1.0 - right) + pixel(1.0, y) * right;
    (row(0.0) * (1.0 - down) + row(1.0) * down).round() as u8
}
