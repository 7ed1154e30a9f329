//! The state that all stories of a comparison share while they are written.

use std::collections::{HashMap, HashSet};

use super::definitions::Definitions;
use super::ledger::Ledger;
use super::notes::renumber;
use super::package::{Package, document};
use super::script::Script;
use super::settle::CHANGES_MAX;
use super::source::Source;
use super::write::Writer;
use super::{Attempt, Compared, Credits, NEW, OLD, SIDES, looks};
use crate::export::{Formatting, Unfit};
use crate::xml::{Element, is_among};

pub(super) struct Output<'a> {
    pub(super) sources: [&'a Source<'a>; 2],
    pub(super) ledger: Ledger<'a>,
    pub(super) definitions: Definitions<'a>,
    pub(super) package: Package<'a>,
    /// The references to headers and footers for each `sectPr` of the body, by its index.
    pub(super) references: [HashMap<usize, String>; 2],
    /// One change for all headers, and one for all footers. The text has equal ones only once, so they cannot be
    /// decided apart.
    pub(super) margin_changes: [u32; 2],
    /// A last `sectPr` for an old file that has none.
    pub(super) last_section: String,
    /// The ids of the bookmarks that only the new file has.
    pub(super) bookmarks: HashSet<String>,
    /// Is added to the ids of new notes and bookmarks.
    pub(super) offset: i64,
}

/// A comparison that is not checked yet. Its text and its parts end before the headers.
pub(super) struct Written {
    pub(super) compared: Compared,
    pub(super) margin_changes: [u32; 2],
}

impl<'a> Output<'a> {
    pub(super) fn write(
        sources: [&'a Source<'a>; 2],
        credits: &'a Credits,
        attempt: &'a Attempt,
    ) -> Result<Written, Unfit> {
        let mut ledger = Ledger::new(credits, attempt);
        let parts = sources.map(|source| &source.parts[0]);
        let body = Script::new(parts, parts.map(|part| part.root.child("body")), None, &mut ledger);
        let elements = sources[OLD].parts.iter().flat_map(|part| part.root.descendants());
        let ids = elements
            .filter(|it| is_among("footnote endnote bookmarkStart", it.name()))
            .filter_map(|it| it.number::<i32>("id"));
        let mut output = Self {
            sources,
            margin_changes: [ledger.open(), ledger.open()],
            ledger,
            definitions: Definitions::new(sources, &body, attempt),
            package: Package::new(sources[OLD].original.file, sources[NEW].original.file),
            references: Default::default(),
            last_section: String::new(),
            bookmarks: new_bookmarks(&body),
            offset: i64::from(ids.max().unwrap_or(0)) + 1,
        };
        output.notes(&body, "footnote");
        output.notes(&body, "endnote");
        output.margins(&body)?;
        let content = output.writer(&body, parts[OLD].entry).children(OLD, parts[OLD].root);
        output
            .package
            .draft
            .entries
            .insert(parts[OLD].entry.to_owned(), document(&parts.map(|part| part.root), &content));
        for part in sources.iter().flat_map(|source| &source.parts[1..]) {
            renumber(&mut output.package.draft, parts[OLD].entry, part.entry)?;
        }
        output.finish()
    }

    pub(super) fn writer<'w>(
        &'w mut self,
        script: &'w Script<'a>,
        entry: &'w str,
    ) -> Writer<'w, 'a> {
        self.ledger.untracked.extend(looks::differences(script, &self.definitions.styles));
        Writer { output: self, script, entry, opened: HashSet::new(), moves: Default::default() }
    }

    fn finish(mut self) -> Result<Written, Unfit> {
        let Ledger { places, changes, untracked, replaces_objects, .. } = self.ledger;
        if changes.keys().any(|id| *id >= CHANGES_MAX) {
            return Err(Unfit::Unreachable);
        }
        let texts = self.sources.map(|source| &*source.original.text);
        let regions = self.sources.map(Source::regions);
        let [body, footnotes, endnotes, headers] =
            std::array::from_fn(|at| SIDES.map(|side| regions[side][at].clone()));
        let margins_start = SIDES.map(|side| headers[side].start);
        let mut parts = places.parts(texts, &[body, footnotes, endnotes]);
        let mut changes: Vec<_> = changes.into_values().collect();
        for change in &mut changes {
            change.parts = parts.remove(&change.id).unwrap_or_default();
        }
        let mut notes = Vec::new();
        if !untracked.is_empty() {
            let kinds = Vec::from_iter(untracked).join(" and ");
            notes.push(format!(
                "the newer file formats some {kinds} differently, which is not tracked"
            ));
        }
        if replaces_objects {
            notes.push("a changed text box, chart or form field is replaced as a whole".to_owned());
        }
        let formatting = if replaces_objects { Formatting::Partial } else { Formatting::Kept };
        self.definitions.write(&mut self.package);
        let bytes = if changes.is_empty() {
            self.sources[OLD].original.file.to_vec()
        } else {
            self.package.pack()?
        };
        let text = texts[NEW][..margins_start[NEW]].to_owned();
        let compared = Compared { bytes, formatting, notes, changes, margins_start, text };
        Ok(Written { compared, margin_changes: self.margin_changes })
    }
}

/// The bookmarks that only the new body has, and to which it refers. Inserted references need them.
fn new_bookmarks(body: &Script<'_>) -> HashSet<String> {
    let [old, new] = body.parts.map(|part| part.root);
    let known: HashSet<_> =
        old.all("bookmarkStart").filter_map(|it| it.attribute("name")).collect();
    let reference = |element: Element<'_>| match element.name() {
        "instrText" => Some(element.text()),
        "fldChar" => Some(" ".to_owned()),
        "fldSimple" => Some(format!(" {} ", element.attribute("instr")?)),
        "hyperlink" => Some(format!(" {} ", element.attribute("anchor")?)),
        _ => None,
    };
    let references: String = new.descendants().filter_map(reference).collect();
    let cited: HashSet<_> = references.split([' ', '"']).collect();
    let is_needed = |it: &Element<'_>| {
        it.attribute("name").is_some_and(|name| cited.contains(&*name) && !known.contains(&name))
    };
    new.all("bookmarkStart")
        .filter(is_needed)
        .filter_map(|it| Some(it.attribute("id")?.into_owned()))
        .collect()
}
