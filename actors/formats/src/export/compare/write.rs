//! Writes the blocks and properties of a script as XML. Whatever comes from the new file is translated on the way.

use std::collections::HashSet;

use super::ledger::Mark;
use super::output::Output;
use super::script::Script;
use super::{NEW, OLD};
use crate::export::markup::escaped;
use crate::xml::{Element, is_among};

/// The properties of a paragraph that Word wants before `numPr`.
const EARLY: &str = "pStyle keepNext keepLines pageBreakBefore framePr widowControl";
/// Elements whose ids must not collide with those of the old file.
const NUMBERED: &str =
    "footnote endnote footnoteReference endnoteReference bookmarkStart bookmarkEnd";
/// Elements of the new file that refer to things which are not copied.
const OMITTED: &str = "bookmarkStart bookmarkEnd commentRangeStart commentRangeEnd commentReference permStart permEnd dataBinding placeholder";

pub(super) struct Writer<'w, 'a> {
    pub(super) output: &'w mut Output<'a>,
    pub(super) script: &'w Script<'a>,
    /// The entry that gets the XML.
    pub(super) entry: &'w str,
    /// The content controls that were written. Each may stand only once.
    pub(super) opened: HashSet<usize>,
    /// The id of the open range of a move, for each side.
    pub(super) moves: [Option<u32>; 2],
}

impl<'a> Writer<'_, 'a> {
    pub(super) fn children(&mut self, side: usize, parent: Element<'a>) -> String {
        self.some_children(side, Some(parent), |_| true)
    }

    pub(super) fn element(&mut self, side: usize, element: Element<'a>) -> String {
        let script = self.script;
        let index = element.index();
        let name = element.name();
        let content = match name {
            "p" if script.stories[side].paragraphs.contains_key(&index) => {
                return self.paragraph(side, element);
            }
            "p" if side == NEW => {
                let properties = self.properties(side, element, None, None);
                properties + &self.some_children(side, Some(element), |name| name != "pPr")
            }
            "tr" if script.rows[side].contains_key(&index) => {
                self.row(side, element, script.rows[side][&index])
            }
            "sectPr" => {
                let references =
                    self.output.references[side].get(&index).cloned().unwrap_or_default();
                references
                    + &self.some_children(side, Some(element), |name| !name.ends_with("Reference"))
            }
            "body" => self.children(side, element) + &self.output.last_section,
            _ if side == NEW && is_among(OMITTED, name) => return String::new(),
            _ if side == OLD && name != "tc" && element.all("p").next().is_none() => {
                return element.source().to_owned();
            }
            _ if element.children().next().is_none() => escaped(&element.text()),
            _ => self.children(side, element),
        };
        let tag = self.tag(side, element);
        if content.is_empty() {
            format!("<{tag}/>")
        } else {
            format!("<{tag}>{content}</{}>", element.full_name())
        }
    }

    /// The name and the attributes of an element.
    pub(super) fn tag(&mut self, side: usize, element: Element<'_>) -> String {
        if side == OLD {
            return element.tag().to_owned();
        }
        let mut tag = element.full_name().to_owned();
        for (name, value) in
            element.attributes().filter(|(name, _)| !matches!(*name, "w14:paraId" | "w14:textId"))
        {
            let link = self.script.parts[NEW]
                .links
                .get(&*value)
                .filter(|_| name.starts_with("r:") || name == "o:relid");
            let id = || i64::from(value.parse::<i32>().unwrap_or(0));
            let value = match (name, link) {
                (_, Some(link)) => self.output.package.import(self.entry, &value, link),
                ("w:val", None) if is_among("pStyle rStyle tblStyle", element.name()) => {
                    self.output.definitions.style(&value)
                }
                ("w:id", None) if is_among(NUMBERED, element.name()) => {
                    (id() + self.output.offset).to_string()
                }
                // Any id will do that is unlikely to be in the old file.
                ("id", None) if element.name() == "docPr" => {
                    (super::source::hash(self.output.package.renamed(&value)) >> 34).to_string()
                }
                _ => value.into_owned(),
            };
            tag += &format!(r#" {name}="{}""#, escaped(&value));
        }
        tag
    }

    /// The `pPr` of a paragraph, with the mark of its end. `partner` is the paragraph that it becomes.
    pub(super) fn properties(
        &mut self,
        side: usize,
        paragraph: Element<'a>,
        mark: Option<Mark>,
        partner: Option<Element<'a>>,
    ) -> String {
        let own = paragraph.child("pPr");
        let mut layout = self.layout(side, paragraph);
        let mut record = String::new();
        if let Some((partner, mark)) = partner.zip(self.script.restyled.get(&paragraph.index())) {
            record = format!(
                "<w:pPrChange {}><w:pPr>{layout}</w:pPr></w:pPrChange>",
                self.output.ledger.attributes(*mark)
            );
            layout = self.layout(NEW, partner);
        }
        let mut end = mark.map(|mark| self.empty_mark(side, mark)).unwrap_or_default();
        end += &self.some_children(side, own.and_then(|it| it.child("rPr")), |_| true);
        let section = self.some_children(side, own, |name| name == "sectPr");
        wrapped("w:pPr", &[layout, wrapped("w:rPr", &end), section, record].concat())
    }

    fn layout(&mut self, side: usize, paragraph: Element<'a>) -> String {
        let own = paragraph.child("pPr");
        if side == OLD {
            return self.some_children(side, own, |name| !is_among("rPr sectPr", name));
        }
        let early = self.some_children(side, own, |name| is_among(EARLY, name));
        let list = self
            .output
            .definitions
            .numbering(own, self.script.parts[NEW].items.get(&paragraph.index()));
        early
            + &list
            + &self.some_children(side, own, |name| {
                !is_among(EARLY, name) && !is_among("numPr rPr sectPr", name)
            })
    }

    fn row(&mut self, side: usize, row: Element<'a>, mark: Mark) -> String {
        let exceptions = self.some_children(side, Some(row), |name| name == "tblPrEx");
        let properties =
            self.some_children(side, row.child("trPr"), |_| true) + &self.empty_mark(side, mark);
        let cells = self.some_children(side, Some(row), |name| !is_among("tblPrEx trPr", name));
        format!("{exceptions}<w:trPr>{properties}</w:trPr>{cells}")
    }

    fn empty_mark(&mut self, side: usize, mark: Mark) -> String {
        format!("<{} {}/>", mark.name(side), self.output.ledger.attributes(mark))
    }

    /// The children with some names, and the new blocks among them.
    pub(super) fn some_children(
        &mut self,
        side: usize,
        parent: Option<Element<'a>>,
        is_wanted: fn(&str) -> bool,
    ) -> String {
        let script = self.script;
        let mut xml = String::new();
        let mut inside = parent.and_then(|it| script.inside.get(&it.index()));
        for child in
            parent.into_iter().flat_map(Element::children).filter(|it| is_wanted(it.name()))
        {
            xml += &self.inserted(side, inside.take_if(|_| child.name() == "sectPr"));
            xml += &self.inserted(side, script.before.get(&child.index()));
            xml += &self.element(side, child);
            xml += &self.inserted(side, script.after.get(&child.index()));
        }
        xml + &self.inserted(side, inside)
    }

    fn inserted(&mut self, side: usize, blocks: Option<&Vec<Element<'a>>>) -> String {
        blocks
            .filter(|_| side == OLD)
            .into_iter()
            .flatten()
            .map(|block| self.element(NEW, *block))
            .collect()
    }
}

fn wrapped(name: &str, content: &str) -> String {
    if content.is_empty() { String::new() } else { format!("<{name}>{content}</{name}>") }
}
