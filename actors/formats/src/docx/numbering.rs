//! The numbers and bullets of the paragraphs of a DOCX. The file has only the rules; Word counts when it opens it.

use std::collections::HashMap;

use super::styles::{Look, Styles, is_on, value};
use super::trace::ListItem;
use crate::numerals::{self, Counters, LABEL_CHARS_MAX, LEVELS};
use crate::xml::Element;

#[derive(Default)]
pub(super) struct Numbering {
    definitions: HashMap<u32, Levels>,
    lists: HashMap<u32, List>,
    /// The counters by definition, because the lists of one definition continue each other.
    counters: HashMap<u32, Counters>,
    /// The paragraph that was counted last.
    pub(super) counted: Option<ListItem>,
}

type Levels = HashMap<usize, Level>;

/// A use of a definition. Paragraphs refer to it.
struct List {
    definition: u32,
    overrides: Levels,
    /// The numbers at which levels start again when the list first reaches them.
    restarts: HashMap<usize, u32>,
}

struct Level {
    start: u32,
    notation: String,
    /// The label, with `%1` for the number of the first level, and so on.
    pattern: String,
    /// The paragraph style that puts a paragraph on this level.
    style: Option<String>,
    /// Only items of so many top levels restart this level.
    restarted_by: usize,
    /// Writes all numbers of the label in digits, as in `1.1` below `Article I`.
    is_legal: bool,
}

impl Numbering {
    pub(super) fn read(top: Element<'_>, styles: &Styles) -> Self {
        let mut numbering = Self::default();
        for list in top.all("num") {
            numbering.lists.extend(list.number("numId").zip(List::read(list)));
        }
        let mut aliases: HashMap<u32, u32> = HashMap::new();
        for definition in top.all("abstractNum") {
            let Some(id) = definition.number("abstractNumId") else { continue };
            numbering.definitions.insert(id, levels(definition));
            let linked = styles.get(value(definition, "numStyleLink").as_deref()).list;
            aliases
                .extend(linked.and_then(|list| Some((id, numbering.lists.get(&list)?.definition))));
        }
        for list in numbering.lists.values_mut() {
            list.definition = *aliases.get(&list.definition).unwrap_or(&list.definition);
        }
        numbering
    }

    /// Counts a paragraph with these properties and this style, and returns its label.
    pub(super) fn next(&mut self, look: Look, style: Option<&str>) -> Option<String> {
        let list = self.lists.get_mut(&look.list?)?;
        let definition = self.definitions.get(&list.definition)?;
        let level = |depth: usize| list.overrides.get(&depth).or_else(|| definition.get(&depth));
        let has_style = |depth: &usize| {
            style.is_some() && level(*depth).is_some_and(|found| found.style.as_deref() == style)
        };
        let depth = look.level.or_else(|| (0..LEVELS).find(has_style)).unwrap_or(0);
        let own = level(depth)?;
        self.counted =
            Some(ListItem { list: look.list?, definition: list.definition, level: depth });
        let start = |depth: usize| level(depth).map_or(1, |found| found.start);
        let counters = self.counters.entry(list.definition).or_default();
        counters.count(depth, start);
        if let Some(restart) = list.restarts.remove(&depth) {
            counters.0[depth] = Some(restart);
        }
        for below in depth + 1..LEVELS {
            counters.0[below]
                .take_if(|_| level(below).is_none_or(|found| depth < found.restarted_by));
        }
        let number = |depth: usize| {
            let notation = level(depth).map_or("decimal", |found| &found.notation);
            let notation =
                if own.is_legal && notation != "decimalZero" { "decimal" } else { notation };
            numerals::written(counters.0[depth].unwrap_or_else(|| start(depth)), notation)
        };
        Some(filled(&own.pattern, number))
    }
}

impl List {
    fn read(list: Element<'_>) -> Option<Self> {
        let definition = list.child("abstractNumId")?.number("val")?;
        let mut overrides = Levels::new();
        let mut restarts = HashMap::new();
        for changed in list.children() {
            overrides.extend(levels(changed));
            let restart =
                changed.child("startOverride").and_then(|start| start.number::<u32>("val"));
            restarts.extend(changed.number::<usize>("ilvl").zip(restart));
        }
        Some(Self { definition, overrides, restarts })
    }
}

fn levels(parent: Element<'_>) -> Levels {
    let numbered = |level: Element<'_>| {
        let depth = level.number("ilvl").filter(|depth| *depth < LEVELS)?;
        Some((depth, Level::read(level)))
    };
    parent.children().filter(|child| child.name() == "lvl").filter_map(numbered).collect()
}

impl Level {
    fn read(level: Element<'_>) -> Self {
        // A custom notation comes first, and is followed by a standard one for older programs.
        let notation =
            level.all("numFmt").last().and_then(|found| found.attribute("val")).unwrap_or_default();
        let mut pattern: String =
            value(level, "lvlText").unwrap_or_default().chars().take(LABEL_CHARS_MAX).collect();
        if notation == "bullet" {
            pattern = bullet(&pattern, Look::of_run(level.child("rPr")));
        }
        Self {
            start: level.child("start").and_then(|start| start.number("val")).unwrap_or(0),
            notation: notation.into_owned(),
            pattern,
            style: value(level, "pStyle").map(Into::into),
            restarted_by: level
                .child("lvlRestart")
                .and_then(|found| found.number("val"))
                .unwrap_or(LEVELS),
            is_legal: level.child("isLgl").is_some_and(is_on),
        }
    }
}

fn bullet(pattern: &str, look: Look) -> String {
    match look.symbols() {
        Some(symbols) => symbols.decode(pattern),
        // Word draws its hollow bullet with a letter, which would be read as a word.
        None if pattern == "o" => "◦".to_owned(),
        None => pattern.replace(|next| ('\u{e000}'..='\u{f8ff}').contains(&next), "•"),
    }
}

fn filled(pattern: &str, number: impl Fn(usize) -> String) -> String {
    let mut pieces = pattern.split('%');
    let mut label = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match piece.bytes().next() {
            Some(digit @ b'1'..=b'9') => {
                label.extend([&number(usize::from(digit - b'1')), &piece[1..]])
            }
            _ => label.extend(["%", piece]),
        }
    }
    label
}
