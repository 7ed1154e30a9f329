//! The words that OCR has found on scanned pages, and their way into the layout of a file.

use std::collections::BTreeMap;

use hayro_font::kurbo::{Affine, Line, Point, Size, Vec2};
use serde::{Deserialize, Serialize};

use crate::content::{Content, page_names};
use crate::layout::{Drawing, Glyph, Ink};

/// Most pages of one file that OCR reads.
const PAGES_MAX: usize = 1_000;
/// The width that the page of a picture has in the layout, whose tolerances are in points.
const PICTURE_WIDTH: f64 = 612.0;

/// The results of OCR by the numbers of their pages.
pub type Recognitions = BTreeMap<u32, Recognition>;

/// The result of OCR for one page.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Recognition {
    Read(Words),
    /// With the reason.
    Unread(String),
}

/// The words of a straightened page, in pixels from its upper left corner.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Words {
    pub(crate) words: Vec<Word>,
    /// The ends of straight lines.
    pub(crate) rules: Vec<[i32; 4]>,
    /// The width and the height of the page as it is shown.
    pub(crate) size: [u32; 2],
    /// Leads to the pixels of that page.
    pub(crate) to_shown: [f64; 6],
}

/// A text, its left edge, its baseline, its width and the size of its font.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Word(pub(crate) String, pub(crate) [i32; 4]);

/// The scanned pages of a file while it is read.
pub(crate) struct Scans<'a> {
    known: Option<&'a Recognitions>,
    waiting: Vec<u32>,
    unread: BTreeMap<&'a str, Vec<u32>>,
    count: usize,
}

impl<'a> Scans<'a> {
    pub(crate) fn new(known: Option<&'a Recognitions>) -> Self {
        Self { known, waiting: Vec::new(), unread: BTreeMap::new(), count: 0 }
    }

    /// Adds the words of a scanned page to its drawing. Returns whether OCR has accounted for the page.
    pub(crate) fn draw(&mut self, page: u32, drawing: &mut Drawing) -> bool {
        let Some(known) = self.known else { return false };
        self.count += 1;
        match known.get(&page) {
            Some(Recognition::Read(words)) => words.draw(drawing),
            Some(Recognition::Unread(reason)) => self.unread.entry(reason).or_default().push(page),
            None if self.count > PAGES_MAX => {
                self.unread.entry("OCR reads 1,000 pages of a file").or_default().push(page);
            }
            None => {
                self.waiting.push(page);
                return false;
            }
        }
        true
    }

    pub(crate) fn has_pages(&self) -> bool {
        self.count > 0
    }

    pub(crate) fn report(self, content: &mut Content) {
        content.scanned_pages = self.waiting;
        self.unread
            .into_iter()
            .for_each(|(reason, pages)| content.leave_out(page_names(&pages), reason));
    }
}

impl Words {
    fn draw(&self, drawing: &mut Drawing) {
        let [width, height] = self.size.map(|pixels| f64::from(pixels.max(1)));
        if drawing.size.is_zero_area() {
            drawing.size = Size::new(PICTURE_WIDTH, PICTURE_WIDTH * height / width);
        }
        let scale = drawing.size.width / width;
        let to_page = Affine::new([scale, 0.0, 0.0, -scale, 0.0, drawing.size.height])
            * Affine::new(self.to_shown);
        let direction = (to_page * Point::new(1.0, 0.0) - to_page * Point::ORIGIN).normalize();
        // OCR also reads a stamp that the page has as text.
        let typed: Vec<Point> =
            drawing.text.glyphs().filter(|it| it.is_letter()).map(|it| it.origin).collect();
        for Word(text, edges) in &self.words {
            let [x, y, width, size] = edges.map(f64::from);
            let origin = to_page * Point::new(x, y);
            let glyph = Glyph {
                text: (**text).into(),
                origin,
                direction,
                width: width * scale,
                size: size * scale,
                ink: Ink::default(),
            };
            let is_inside = |point: &Point| {
                let Vec2 { x: along, y: height } = glyph.offset(*point);
                (-0.3 * glyph.size..glyph.width).contains(&along) && height.abs() < 0.5 * glyph.size
            };
            if !typed.iter().any(is_inside) {
                let space = Glyph { text: " ".into(), width: 0.0, ..glyph.clone() };
                drawing.text.add(vec![space, glyph]);
            }
        }
        let line = |&ends: &[i32; 4]| {
            let [x0, y0, x1, y1] = ends.map(f64::from);
            to_page * Line::new((x0, y0), (x1, y1))
        };
        // The shapes of a scanned page may be its letters.
        drawing.rules = self.rules.iter().map(line).collect();
    }
}
