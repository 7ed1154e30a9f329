//! Notices formatting that differs on unchanged text. Programs move properties between styles and runs when they save,
//! so the properties are compared as they apply.

use std::collections::{BTreeSet, HashMap};

use super::script::Script;
use super::source::{Source, is_on, value};
use super::story::{Role, Unit};
use super::{NEW, OLD, SIDES};
use crate::xml::Element;

/// Longest chain of styles that are based on each other. It also ends a cycle.
const BASES_MAX: usize = 32;
const SWITCHES: [&str; 6] = ["b", "i", "u", "caps", "smallCaps", "highlight"];

/// The styles of a file by their ids.
pub(super) struct Styles<'a> {
    pub(super) by_id: HashMap<String, Element<'a>>,
    normal: Option<String>,
    defaults: Option<Element<'a>>,
}

impl<'a> Styles<'a> {
    pub(super) fn read(source: &'a Source<'_>) -> Self {
        let all = |name| source.styles.iter().flat_map(move |tree| tree.top().all(name));
        let id = |style: Element<'_>| style.attribute("styleId").map(String::from);
        Self {
            by_id: all("style").filter_map(|style| Some((id(style)?, style))).collect(),
            normal: all("style")
                .find(|it| it.has("type", "paragraph") && it.has("default", "1"))
                .and_then(id),
            defaults: all("rPrDefault").next(),
        }
    }

    /// A style and those that it is based on.
    pub(super) fn chain(&self, id: Option<String>) -> impl Iterator<Item = Element<'a>> {
        let get = |id: Option<String>| self.by_id.get(&id?).copied();
        std::iter::successors(get(id), move |style| get(value(Some(*style), "basedOn")))
            .take(BASES_MAX)
    }

    fn of_paragraph(&self, paragraph: Element<'_>) -> impl Iterator<Item = Element<'a>> {
        self.chain(value(paragraph.child("pPr"), "pStyle").or_else(|| self.normal.clone()))
    }

    fn characters(&self, paragraph: Element<'a>, run: Element<'a>) -> Vec<Option<String>> {
        let styles =
            self.chain(value(run.child("rPr"), "rStyle")).chain(self.of_paragraph(paragraph));
        let layers: Vec<_> = [run]
            .into_iter()
            .chain(styles)
            .chain(self.defaults)
            .filter_map(|it| it.child("rPr"))
            .collect();
        let get = |name, attribute| {
            layers.iter().find_map(|it| Some(it.child(name)?.attribute(attribute)?.to_lowercase()))
        };
        let switches = SWITCHES.map(|name| {
            layers
                .iter()
                .find_map(|it| it.child(name))
                .filter(|it| is_on(*it))
                .map(|_| String::new())
        });
        let color = get("color", "val").filter(|it| it != "auto" && it != "000000");
        let size = get("sz", "val").filter(|it| it != "20");
        let mut fonts = layers.iter().filter_map(|it| it.child("rFonts"));
        let font =
            fonts.find_map(|it| it.attribute("asciiTheme").or_else(|| it.attribute("ascii")));
        let font = font.filter(|it| it != "Times New Roman").map(String::from);
        switches.into_iter().chain([color, size, font]).collect()
    }

    fn alignment(&self, paragraph: Element<'a>) -> Option<String> {
        let found = [paragraph]
            .into_iter()
            .chain(self.of_paragraph(paragraph))
            .find_map(|it| value(it.child("pPr"), "jc"));
        found.filter(|it| it != "left" && it != "start").map(|it| it.replace("end", "right"))
    }
}

/// The kinds of formatting in which the unchanged words of a story differ.
pub(super) fn differences<'a>(
    script: &Script<'a>,
    styles: &[Styles<'a>; 2],
) -> BTreeSet<&'static str> {
    let mut kinds = BTreeSet::new();
    let mut runs: Vec<[Element<'_>; 2]> = Vec::new();
    for pair in script.kept() {
        let units = SIDES.map(|side| &script.stories[side].units[pair[side]]);
        let run = |unit: &Unit<'a>| {
            unit.atoms
                .iter()
                .rfind(|atom| atom.field.is_none())?
                .run
                .filter(|_| unit.role == Role::Word)
        };
        if let [Some(old), Some(new)] = units.map(run) {
            runs.push([old, new]);
        }
        if units[OLD].role != Role::End || runs.is_empty() {
            continue;
        }
        runs.dedup_by_key(|pair| pair.map(Element::index));
        for runs in runs.drain(..) {
            let [old, new] =
                SIDES.map(|side| styles[side].characters(units[side].element, runs[side]));
            kinds.extend((old != new).then_some("characters"));
        }
        let differs = styles[OLD].alignment(units[OLD].element)
            != styles[NEW].alignment(units[NEW].element)
            || measures_differ(units.map(|unit| unit.element.child("pPr")), ["ind", "spacing"]);
        kinds.extend(
            (differs && !script.restyled.contains_key(&units[OLD].element.index()))
                .then_some("paragraphs"),
        );
    }
    kinds
}

/// Whether two sets of properties state other lengths, by more than programs round them.
pub(super) fn measures_differ(properties: [Option<Element<'_>>; 2], names: [&str; 2]) -> bool {
    const TWIPS_MAX: u64 = 20;
    let length =
        |side: usize, name, attribute| properties[side]?.child(name)?.number::<i64>(attribute);
    names.into_iter().any(|name| {
        let attributes = ["left", "right", "before", "after", "line", "w", "h"].into_iter();
        attributes
            .filter_map(|it| Some(length(OLD, name, it)?.abs_diff(length(NEW, name, it)?)))
            .any(|it| it > TWIPS_MAX)
    })
}
