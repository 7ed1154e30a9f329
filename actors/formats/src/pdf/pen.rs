//! The state of the text operators, which places the glyphs of a string on the page.

use std::rc::Rc;

use hayro_font::kurbo::{Affine, Point, Vec2};

use super::canvas::{Look, Run};
use super::font::Font;
use super::shapes::Paint;
use crate::layout::{Glyph, Ink};

/// Widest spacing of letters within a word, in units of the font size. Some programs make columns with a wider one.
const SPACING_MAX: f64 = 0.2;

/// The part of the graphics state that matters for text.
#[derive(Clone, Default)]
pub(super) struct Pen<'a> {
    /// From the coordinates of the content to those of the page.
    pub(super) transform: Affine,
    pub(super) font: Option<Rc<Font<'a>>>,
    pub(super) size: f64,
    pub(super) is_transparent: bool,
    pub(super) paint: Paint,
    /// The start of the line, and the position on it.
    line: Affine,
    position: Affine,
    letter_spacing: f64,
    word_spacing: f64,
    /// The horizontal scale less one.
    stretch: f64,
    leading: f64,
    rise: f64,
}

impl Pen<'_> {
    /// Applies an operator whose operands are numbers, if it affects text.
    pub(super) fn apply(&mut self, operator: &[u8], numbers: &[f64]) {
        match (operator, numbers) {
            (b"cm", &[.., a, b, c, d, e, f]) => self.transform *= Affine::new([a, b, c, d, e, f]),
            (b"Tm", &[.., a, b, c, d, e, f]) => self.begin_line(Affine::new([a, b, c, d, e, f])),
            (b"BT", _) => self.begin_line(Affine::IDENTITY),
            (b"Td", &[.., x, y]) => self.begin_line(self.line * Affine::translate((x, y))),
            (b"TD", &[.., x, y]) => {
                self.leading = -y;
                self.begin_line(self.line * Affine::translate((x, y)));
            }
            (b"T*" | b"'", _) => self.next_line(),
            (b"\"", &[.., words, letters]) => {
                self.word_spacing = words;
                self.letter_spacing = letters;
                self.next_line();
            }
            (b"Tc", &[.., spacing]) => self.letter_spacing = spacing,
            (b"Tw", &[.., spacing]) => self.word_spacing = spacing,
            (b"Tz", &[.., percent]) => self.stretch = percent / 100.0 - 1.0,
            (b"TL", &[.., leading]) => self.leading = leading,
            (b"Ts", &[.., rise]) => self.rise = rise,
            (b"Tf", &[.., size]) => self.size = size,
            (b"Tr", &[.., mode]) => self.is_transparent = mode == 3.0,
            _ => {}
        }
    }

    /// Moves back by thousandths of the font size.
    pub(super) fn kern(&mut self, thousandths: f64) {
        self.position *= Affine::translate(self.axis() * (-thousandths / 1000.0 * self.size));
    }

    /// Appends the glyphs of a string to a run, and moves behind them.
    pub(super) fn write(&mut self, string: &[u8], run: &mut Run) {
        let Some(font) = &self.font else { return };
        let to_page = self.transform * self.position;
        let on_page = |step: Vec2| to_page * step.to_point() - to_page * Point::ORIGIN;
        let axis = self.axis();
        let step = on_page(axis);
        let scale = step.length();
        // Vertical fonts advance by negative amounts.
        let sign =
            if font.glyphs.is_horizontal() { self.size.signum() } else { -self.size.signum() };
        let direction = if scale > 0.0 { step * (sign / scale) } else { Vec2::new(1.0, 0.0) };
        let size = (on_page(Vec2::new(0.0, 1.0)).length() * self.size).abs();
        let start = to_page * Point::new(0.0, self.rise);
        let is_spaced = self.letter_spacing <= SPACING_MAX * self.size.abs();
        let spacing = if is_spaced { self.letter_spacing } else { 0.0 };
        let ink = Ink { is_bold: font.is_bold, is_dark: self.paint.is_dark(), covers_before: None };
        let mut moved = 0.0;
        let mut at = 0;
        while at < string.len() {
            let (code, length) = font.glyphs.read_code(string, at);
            let letter = font.letter(code, length);
            let advance = letter.advance * self.size;
            let origin = start + step * moved;
            let width = ((advance + spacing) * sign * scale).max(0.0);
            run.is_known &= letter.is_known;
            run.glyphs.push(Glyph { text: letter.text, origin, direction, width, size, ink });
            moved += advance + self.letter_spacing;
            moved += if string[at] == b' ' && length == 1 { self.word_spacing } else { 0.0 };
            at += length;
        }
        self.position *= Affine::translate(axis * moved);
    }

    pub(super) fn look(&self) -> Look {
        if self.is_transparent { Look::Transparent } else { Look::Painted }
    }

    /// The step in the coordinates of the text for an advance of 1.
    fn axis(&self) -> Vec2 {
        let is_vertical = self.font.as_ref().is_some_and(|font| !font.glyphs.is_horizontal());
        if is_vertical { Vec2::new(0.0, 1.0) } else { Vec2::new(1.0 + self.stretch, 0.0) }
    }

    fn next_line(&mut self) {
        self.begin_line(self.line * Affine::translate((0.0, -self.leading)));
    }

    fn begin_line(&mut self, line: Affine) {
        self.line = line;
        self.position = line;
    }
}
