//! Compares headers and footers. They are paired by their section and their type, whatever their entries are called.

use std::collections::{HashMap, HashSet};

use super::looks::measures_differ;
use super::output::Output;
use super::package::{document, links_of};
use super::script::Script;
use super::source::is_on;
use super::{NEW, OLD, SIDES};
use crate::export::Unfit;
use crate::export::markup::escaped;
use crate::xml::Element;

/// A section of the result.
struct Section<'a> {
    /// Whether each file has it.
    is_in: [bool; 2],
    properties: [Option<Element<'a>>; 2],
}

/// A place for a header or a footer in a section.
#[derive(Clone, Copy)]
struct Slot {
    kind: &'static str,
    pages: &'static str,
    change: u32,
}

/// The indexes of an old and a new part.
type Pair = [Option<usize>; 2];

/// The id of the link to each pair that is written.
type Links = HashMap<Pair, String>;

impl<'a> Output<'a> {
    pub(super) fn margins(&mut self, body: &Script<'a>) -> Result<(), Unfit> {
        let sections = sections(body);
        let mut references = vec![String::new(); sections.len()];
        let mut links = Links::new();
        for (kind, change) in ["header", "footer"].into_iter().zip(self.margin_changes) {
            let slots = ["default", "first", "even"].map(|pages| Slot { kind, pages, change });
            let looks_same = slots.iter().all(|slot| self.looks_same(&sections, *slot));
            for slot in slots {
                let found = self.slot(&sections, slot, looks_same, &mut links)?;
                references.iter_mut().zip(found).for_each(|(all, one)| *all += &one);
            }
        }
        for (section, references) in sections.iter().zip(references) {
            self.refer(section, references);
        }
        Ok(())
    }

    /// The reference of each section for a slot. `LibreOffice` empties the slots that no page shows, or fills them with
    /// copies. That alone is no change.
    fn slot(
        &mut self,
        sections: &[Section<'_>],
        slot: Slot,
        looks_same: bool,
        links: &mut Links,
    ) -> Result<Vec<String>, Unfit> {
        let Slot { kind, pages, .. } = slot;
        let is_stable = sections.iter().all(|section| section.is_in == [true; 2]);
        let shown = self.shown(sections, slot);
        let mut references = vec![String::new(); sections.len()];
        let mut previous = None;
        for (pair, reference) in self.pairs(sections, slot).into_iter().zip(&mut references) {
            let is_ignored = looks_same && !shown.contains(&pair) && self.is_known(pair);
            let is_inherited = is_stable && previous == Some(pair);
            let is_needless =
                previous.is_none() && pair[OLD].is_none() && (is_ignored || self.is_empty(pair));
            if pair == [None; 2] || is_inherited || is_needless {
                continue;
            }
            previous = Some(pair);
            let own = pair[OLD].and_then(|old| self.link_to(old)).filter(|_| is_ignored);
            let id = own.map_or_else(|| self.margin(pair, slot, links), Ok)?;
            *reference =
                format!(r#"<w:{kind}Reference w:type="{pages}" r:id="{}"/>"#, escaped(&id));
        }
        Ok(references)
    }

    fn refer(&mut self, section: &Section<'_>, references: String) {
        let differs = section.has_title(OLD) != section.has_title(NEW)
            || measures_differ(section.properties, ["pgSz", "pgMar"]);
        self.ledger.untracked.extend((differs && section.is_in == [true; 2]).then_some("pages"));
        let side = if section.is_in[OLD] { OLD } else { NEW };
        if let Some(properties) = section.properties[side] {
            self.references[side].insert(properties.index(), references);
        } else if !references.is_empty() {
            self.last_section = format!("<w:sectPr>{references}</w:sectPr>");
        }
    }

    /// The parts that each section shows in a slot. A section without its own has that of the one before.
    fn pairs(&self, sections: &[Section<'_>], slot: Slot) -> Vec<Pair> {
        let name = format!("{}Reference", slot.kind);
        let fits = |it: &Element<'_>| {
            it.name() == name && it.attribute("type").as_deref().unwrap_or("default") == slot.pages
        };
        let mut current = [None; 2];
        let mut pairs = Vec::new();
        for section in sections {
            let own = |side: usize| {
                self.sources[side].margin(section.properties[side]?.children().find(fits)?)
            };
            current = SIDES.map(|side| own(side).or(current[side]));
            pairs.push(SIDES.map(|side| current[side].filter(|_| section.is_in[side])));
        }
        // A section that only one file has shares the header of a section that stays, if it can.
        let shared = |(pair, section): (&Pair, &Section<'_>)| {
            let fits = |other: &&Pair| {
                SIDES.into_iter().all(|side| {
                    other[side].is_some() && (!section.is_in[side] || other[side] == pair[side])
                })
            };
            *pairs.iter().find(fits).unwrap_or(pair)
        };
        pairs.iter().zip(sections).map(shared).collect()
    }

    fn letters(&self, pair: Pair) -> [String; 2] {
        SIDES.map(|side| {
            pair[side]
                .map(|at| &self.sources[side].parts[at])
                .map(|it| it.letters(it.root))
                .unwrap_or_default()
        })
    }

    fn is_empty(&self, pair: Pair) -> bool {
        let is_shown = |it: Element<'_>| {
            matches!(it.name(), "t" | "drawing" | "pict" | "fldChar" | "fldSimple")
        };
        pair[NEW].is_none_or(|at| !self.sources[NEW].parts[at].root.descendants().any(is_shown))
    }

    /// The pairs of a slot that a page of either file can show.
    fn shown(&self, sections: &[Section<'_>], slot: Slot) -> HashSet<Pair> {
        let shows = |section: &Section<'_>| {
            SIDES.into_iter().any(|side| {
                is_shown(slot.pages, section.properties[side], self.sources[side].has_even_pages)
            })
        };
        let pairs = self.pairs(sections, slot).into_iter().zip(sections);
        pairs.filter(|(_, section)| shows(section)).map(|(pair, _)| pair).collect()
    }

    fn looks_same(&self, sections: &[Section<'_>], slot: Slot) -> bool {
        self.shown(sections, slot)
            .into_iter()
            .map(|pair| self.letters(pair))
            .all(|[old, new]| old == new)
    }

    /// Whether the new part has no text that the old file lacks.
    fn is_known(&self, pair: Pair) -> bool {
        let [_, new] = self.letters(pair);
        new.is_empty() || self.sources[OLD].parts[1..].iter().any(|it| it.letters(it.root) == new)
    }

    fn link_to(&self, old: usize) -> Option<String> {
        let parts = &self.sources[OLD].parts;
        let links = parts[0]
            .links
            .iter()
            .filter(|(_, link)| link.entry.as_deref() == Some(parts[old].entry));
        links.map(|(id, _)| id.clone()).min()
    }

    /// Writes the entry of a pair once, and returns the id of its link.
    fn margin(&mut self, pair: Pair, slot: Slot, written: &mut Links) -> Result<String, Unfit> {
        let Slot { kind, change, .. } = slot;
        if let Some(id) = written.get(&pair) {
            return Ok(id.clone());
        }
        let sources = self.sources;
        let found = SIDES.map(|side| pair[side].map(|at| &sources[side].parts[at]));
        let side = if found[OLD].is_some() { OLD } else { NEW };
        let first = found[side].ok_or(Unfit::Unusual)?;
        let parts = found.map(|part| part.unwrap_or(first));
        let own = pair[OLD]
            .and_then(|old| self.link_to(old))
            .filter(|id| !written.values().any(|it| it == id));
        let is_new = own.is_none();
        let entry = if is_new {
            self.package.renamed(&format!("word/{kind}{}.xml", written.len()))
        } else {
            first.entry.to_owned()
        };
        let id =
            own.unwrap_or_else(|| self.package.declare(sources[OLD].parts[0].entry, &entry, kind));
        if let Some(links) =
            self.package.draft.tree(&links_of(first.entry))?.filter(|_| is_new && side == OLD)
        {
            self.package
                .draft
                .entries
                .insert(links_of(&entry), links.top().children().map(Element::source).collect());
        }
        let script =
            Script::new(parts, found.map(|part| Some(part?.root)), Some(change), &mut self.ledger);
        let content = self.writer(&script, &entry).children(side, first.root);
        if is_new || script.is_changed() {
            self.package
                .draft
                .entries
                .insert(entry, document(&parts.map(|part| part.root), &content));
        }
        written.insert(pair, id.clone());
        Ok(id)
    }
}

impl Section<'_> {
    fn has_title(&self, side: usize) -> bool {
        is_shown("first", self.properties[side], false)
    }
}

/// Whether a section has the pages of a type of header.
pub(super) fn is_shown(pages: &str, section: Option<Element<'_>>, has_even_pages: bool) -> bool {
    match pages {
        "first" => section.and_then(|it| it.child("titlePg")).is_some_and(is_on),
        "even" => has_even_pages,
        _ => true,
    }
}

fn sections<'a>(body: &Script<'a>) -> Vec<Section<'a>> {
    let section = |units: Pair| Section {
        is_in: units.map(|unit| unit.is_some()),
        properties: SIDES.map(|side| body.stories[side].units[units[side]?].section()),
    };
    let last = Section {
        is_in: [true; 2],
        properties: body.parts.map(|part| part.root.child("body")?.child("sectPr")),
    };
    body.merged(|unit| unit.section().is_some()).into_iter().map(section).chain([last]).collect()
}
