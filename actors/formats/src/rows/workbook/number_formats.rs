//! The number formats of an XLSX: applies them to the values of cells, and finds the words in them.

use std::collections::HashMap;
use std::panic::catch_unwind;

use calamine::Data;
use ssfmt::{FormatOptions, NumberFormat};

use crate::xml::{Element, Tree};

/// Longest format that Excel accepts.
const CODE_CHARACTERS_MAX: usize = 255;
/// The library prints wrong digits for numbers that a float cannot count in steps of one.
const NUMBER_MAX: f64 = (1_u64 << 53) as f64;
/// Usual formats have fewer letters besides the codes of dates, such as a currency or a unit.
const LETTERS_MIN: usize = 8;

/// The formats of a workbook. Dates and times keep the form of ISO 8601, because a format such as `m/d/yy` depends on
/// the settings of the computer.
#[derive(Default)]
pub(super) struct NumberFormats {
    /// The id of the format of each style.
    ids: Vec<u32>,
    by_id: HashMap<u32, Option<Format>>,
    /// Whether the font of each style is struck.
    struck: Vec<bool>,
}

struct Format {
    parsed: NumberFormat,
    /// Whether it divides by thousands, as `0,,"M"` does.
    is_scaled: bool,
}

impl NumberFormats {
    pub(super) fn new(styles: &Tree) -> Self {
        let list = |name| styles.top().all(name).take(1).flat_map(Element::children);
        let codes: HashMap<u32, _> = list("numFmts")
            .filter_map(|format| {
                Some((format.number("numFmtId")?, format.attribute("formatCode")?))
            })
            .collect();
        let ids: Vec<u32> =
            list("cellXfs").map(|style| style.number("numFmtId").unwrap_or(0)).collect();
        let mut by_id = HashMap::new();
        for &id in &ids {
            let code =
                codes.get(&id).map(|code| &**code).or_else(|| ssfmt::format_code_from_id(id));
            by_id.entry(id).or_insert_with(|| code.and_then(Format::parse));
        }
        let is_struck = |font: Element<'_>| {
            font.child("strike").is_some_and(|it| !it.has("val", "0") && !it.has("val", "false"))
        };
        let fonts: Vec<bool> = list("fonts").map(is_struck).collect();
        let struck = list("cellXfs")
            .map(|style| fonts.get(style.number("fontId").unwrap_or(0_usize)) == Some(&true));
        Self { ids, by_id, struck: struck.collect() }
    }

    pub(super) fn is_struck(&self, style: usize) -> bool {
        self.struck.get(style) == Some(&true)
    }

    /// The text that the sheet shows for a number or a duration. `None` leaves the value as it is.
    pub(super) fn apply(&self, style: usize, value: &Data) -> Option<String> {
        let format = self.by_id.get(self.ids.get(style)?)?.as_ref()?;
        if let Data::DateTime(serial) = value {
            let is_duration = serial.is_duration() && serial.as_f64() >= 0.0;
            return format.apply(is_duration.then(|| serial.as_f64())?);
        }
        let Data::Float(number) = *value else { return None };
        if format.parsed.is_date_format() {
            return None;
        }
        // The library rounds 1.005 down, and cuts off whole numbers that it scales. The next float avoids both.
        let is_rounded = number.fract() != 0.0 || format.is_scaled && number.abs() > 1.0;
        format.apply(if is_rounded { number.abs().next_up().copysign(number) } else { number })
    }
}

impl Format {
    /// `None` for a format that is invalid or leaves numbers as they are.
    fn parse(code: &str) -> Option<Self> {
        let is_plain = code.eq_ignore_ascii_case("general") || code == "@";
        if is_plain || code.chars().count() > CODE_CHARACTERS_MAX {
            return None;
        }
        // A format that makes the library panic must not cost the file.
        let parsed = catch_unwind(|| NumberFormat::parse(code)).ok()?.ok()?;
        let is_scaled = code.split(',').skip(1).any(|rest| !rest.starts_with(['0', '#', '?']));
        Some(Self { parsed, is_scaled })
    }

    fn apply(&self, number: f64) -> Option<String> {
        if number.abs() >= NUMBER_MAX {
            return None;
        }
        let shown = catch_unwind(|| self.parsed.try_format(number, &FormatOptions::default()));
        Some(shown.ok()?.ok()?.trim().to_owned())
    }
}

/// One line for each format that may hold a sentence.
pub(super) fn text(styles: &Tree) -> String {
    let codes = styles.top().all("numFmt").filter_map(|format| format.attribute("formatCode"));
    let lines: Vec<String> = codes.map(|code| words(&code)).filter(|it| has_words(it)).collect();
    lines.join("\n")
}

/// A format without its quotes, escapes and places for digits.
fn words(code: &str) -> String {
    let mut text = String::new();
    let mut is_quoted = false;
    let mut rest = code.chars();
    while let Some(next) = rest.next() {
        match next {
            '"' => is_quoted ^= true,
            _ if is_quoted => text.push(next),
            '\\' => text.extend(rest.next()),
            '0' | '#' | '?' | '@' | ';' | '*' | '_' | '[' | ']' | '$' => text.push(' '),
            _ => text.push(next),
        }
    }
    text.trim().to_owned()
}

fn has_words(text: &str) -> bool {
    let text = text.to_lowercase().replace("general", "");
    let letters = text.chars().filter(|next| next.is_alphabetic() && !"ymdhs".contains(*next));
    letters.count() >= LETTERS_MIN
}
