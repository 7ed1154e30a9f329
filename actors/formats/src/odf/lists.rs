//! The numbers and bullets of lists and headings in `OpenDocument`.

use std::collections::HashMap;

use crate::numerals::{self, Counters, LABEL_CHARS_MAX, LEVELS};
use crate::xml::Element;

/// The first characters of notations, and their names in Word.
const NOTATIONS: [(&str, &str); 13] = [
    ("a", "lowerColumn"),
    ("A", "upperColumn"),
    ("i", "lowerRoman"),
    ("I", "upperRoman"),
    ("0", "decimalZero"),
    ("а", "russianLower"),
    ("А", "russianUpper"),
    ("α", "lowerGreek"),
    ("Α", "upperGreek"),
    ("一", "chineseCounting"),
    ("①", "decimalEnclosedCircle"),
    ("１", "decimalFullWidth"),
    ("ア", "aiueoFullWidth"),
];

/// The labels of a list, by level from 0.
#[derive(Default)]
pub(super) struct ListStyle(HashMap<usize, Level>);

struct Level {
    notation: &'static str,
    /// The text before the number, or the bullet.
    prefix: String,
    suffix: String,
    start: u32,
    /// Number of levels in the label, such as 2 in `1.1`.
    shown: usize,
}

impl ListStyle {
    pub(super) fn read(style: Element<'_>) -> Self {
        let numbered = |level: Element<'_>| {
            Some((level.number::<usize>("level")?.checked_sub(1)?, Level::read(level)))
        };
        Self(style.children().filter_map(numbered).collect())
    }

    /// Counts an item, or gives it the number `restart`, and returns its label.
    pub(super) fn next(
        &self,
        counters: &mut Counters,
        depth: usize,
        restart: Option<u32>,
    ) -> String {
        let depth = depth.min(LEVELS - 1);
        counters.count(depth, |depth| self.0.get(&depth).map_or(1, |level| level.start));
        counters.0[depth] = restart.or(counters.0[depth]);
        counters.0[depth + 1..].fill(None);
        let Some(own) = self.0.get(&depth) else { return String::new() };
        let number = |depth: usize| {
            Some(numerals::written(counters.0[depth]?, self.0.get(&depth)?.notation))
        };
        let shown = (depth + 1).saturating_sub(own.shown)..=depth;
        let numbers: Vec<_> =
            shown.filter_map(number).filter(|number| !number.is_empty()).collect();
        format!("{}{}{}", own.prefix, numbers.join("."), own.suffix)
    }
}

impl Level {
    fn read(level: Element<'_>) -> Self {
        let text = |name| {
            level
                .attribute(name)
                .unwrap_or_default()
                .chars()
                .take(LABEL_CHARS_MAX)
                .collect::<String>()
        };
        if level.attribute("bullet-char").is_some() {
            let prefix = text("bullet-char")
                .replace(|next| next == 'o' || ('\u{e000}'..='\u{f8ff}').contains(&next), "•");
            return Self { notation: "none", prefix, suffix: String::new(), start: 1, shown: 0 };
        }
        let format = text("num-format");
        let repeats_letters = level.has("num-letter-sync", "true");
        let notation = match &*format {
            "" => "none",
            "a" if repeats_letters => "lowerLetter",
            "A" if repeats_letters => "upperLetter",
            _ => NOTATIONS
                .iter()
                .find(|(first, _)| format.starts_with(first))
                .map_or("decimal", |(_, name)| name),
        };
        Self {
            notation,
            prefix: text("num-prefix"),
            suffix: text("num-suffix"),
            start: level.number("start-value").unwrap_or(1),
            shown: if format.is_empty() { 0 } else { level.number("display-levels").unwrap_or(1) },
        }
    }
}
