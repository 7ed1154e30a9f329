//! DOCX as Word shows it: the body, then its notes, headers and footers. All other text is hidden.

mod body;
mod margins;
mod notes;
mod numbering;
mod styles;
pub(crate) mod trace;

use std::collections::HashMap;
use std::io::{Read, Seek};

use self::body::Body;
pub(crate) use self::margins::MarginOrder;
use self::notes::Notes;
use self::numbering::Numbering;
use self::styles::Styles;
use self::trace::{Kind, Trace};
use crate::archive::Archive;
use crate::error::ReadError;
use crate::lines::Lines;
use crate::ooxml::{self, Link, Objects};
use crate::package::{Package, Review};
use crate::sink::Sink;
use crate::xml::{Element, Tree};
use crate::{flow, markup};

/// The beginning of the name of the main entry. Word for the web calls it `word/document2.xml`.
pub(crate) const BODY: &str = "word/document";
const HIDDEN: &str = "hidden text";

struct Reader<'a, R> {
    package: Package<'a, R>,
    body: Body,
    /// The links of the main entry.
    links: Vec<Link>,
}

/// Whether a file is a DOCX. It reads only the directory of the archive.
pub fn is_docx(file: impl Read + Seek) -> bool {
    let archive = Archive::open(file, "DOCX");
    archive.is_ok_and(|archive| archive.names().iter().any(|name| name.starts_with(BODY)))
}

pub(crate) fn read(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    read_traced(archive, sink, &mut Trace::default())
}

/// Reads a file, and records the origin of its text.
pub(crate) fn read_traced(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
    trace: &mut Trace,
) -> Result<(), ReadError> {
    let mut package = Package::new(archive, sink);
    let entry = main_entry(&mut package);
    let document = package.archive.tree(&entry)?;
    package.claim(&entry);
    let links = ooxml::links(&mut package, &entry);
    let body = Body { trace: std::mem::take(trace), ..Body::default() };
    let mut reader = Reader { package, body, links };
    reader.read_definitions(&document);
    let lines = reader.lines(&entry, &document, sink, |body| body.lines(document.top()));
    reader.package.content.show("body", lines);
    reader.read_notes("footnotes", sink, |body| &mut body.footnotes);
    reader.read_notes("endnotes", sink, |body| &mut body.endnotes);
    reader.read_margins("header", &document, sink);
    reader.read_margins("footer", &document, sink);
    reader.package.content.hide(flow::UNMARKED, flow::trimmed(&reader.body.unmarked));
    *trace = reader.body.trace;
    trace.has_hidden_text = reader.body.review.hidden_runs > 0;
    reader.body.review.report(sink)?;
    reader.package.finish(sink)
}

fn main_entry(package: &mut Package<'_, impl Read + Seek>) -> String {
    let links = ooxml::links(package, "");
    let declared =
        links.iter().filter(|link| link.kind == "officeDocument").map(|link| &link.entry);
    let named = package
        .archive
        .names()
        .iter()
        .filter(|name| name.starts_with(BODY) && name.ends_with(".xml"));
    let found = declared.chain(named).find(|name| package.archive.has(name));
    found.cloned().unwrap_or_else(|| format!("{BODY}.xml"))
}

impl<R: Read + Seek> Reader<'_, R> {
    /// The entries of a kind: those that the document links to, then those with the usual name.
    fn entries(&self, kind: &str) -> Vec<String> {
        let usual = format!("word/{kind}");
        let is_usual = |name: &&String| {
            let number = name.strip_prefix(&usual).and_then(|rest| rest.strip_suffix(".xml"));
            number.is_some_and(|number| number.bytes().all(|digit| digit.is_ascii_digit()))
        };
        let linked = self.links.iter().filter(|link| link.kind == kind).map(|link| &link.entry);
        let all = linked.chain(self.package.archive.names().iter().filter(is_usual));
        all.filter(|name| self.package.archive.has(name)).cloned().collect()
    }

    fn open_first(&mut self, kind: &str) -> Option<Tree> {
        let entry = self.entries(kind).into_iter().next()?;
        self.package.open(&entry)
    }

    fn read_definitions(&mut self, document: &Tree) {
        if let Some(styles) = self.open_first("styles") {
            self.body.styles = Styles::read(styles.top());
            if self.package.with_hidden {
                self.package.content.hide("styles", markup::of_styles(&styles));
            }
        }
        if let Some(numbering) = self.open_first("numbering") {
            self.body.numbering = Numbering::read(numbering.top(), &self.body.styles);
            self.package.close("numbering", &numbering);
        }
        self.body.footnotes = Notes::new(document.top().all("footnotePr").next(), "decimal");
        self.body.endnotes = Notes::new(document.top().all("endnotePr").next(), "lowerRoman");
    }

    fn read_notes(&mut self, kind: &str, sink: &Sink<'_>, notes: fn(&mut Body) -> &mut Notes) {
        let Some(entry) = self.entries(kind).into_iter().next() else { return };
        let Some(tree) = self.package.open(&entry) else { return };
        let cited = notes(&mut self.body).cited(tree.top());
        let read =
            |body: &mut Body| cited.into_iter().map(|note| Lines::from(body.note(note))).collect();
        let lines = self.lines(&entry, &tree, sink, read);
        self.package.content.show(kind, lines);
    }

    /// Reads the headers or the footers. Sections often repeat them, so each text is shown once.
    fn read_margins(&mut self, kind: &str, document: &Tree, sink: &Sink<'_>) {
        let linked = self.entries(kind);
        let entries = match self.body.trace.margin_order {
            MarginOrder::Sections => margins::by_sections(&linked, document, &self.links),
            MarginOrder::Links => linked,
        };
        let mut seen = HashMap::new();
        for entry in entries {
            let Some(tree) = self.package.open(&entry) else { continue };
            let lines = self.lines(&entry, &tree, sink, |body| body.lines(tree.top()));
            if let Some(earlier) = seen.get(&*lines) {
                self.body.trace.repeat(*earlier);
                continue;
            }
            seen.insert((*lines).to_owned(), self.body.trace.parts.len() - 1);
            self.package.content.show(kind, lines.with_kind(structure::Kind::Margin));
        }
    }

    /// The visible text of an entry, with its objects in their places. The rest of the entry becomes hidden text.
    fn lines(
        &mut self,
        entry: &str,
        tree: &Tree,
        sink: &Sink<'_>,
        read: impl FnOnce(&mut Body) -> Lines,
    ) -> Lines {
        self.body.objects = Objects::read(&mut self.package, entry, sink);
        let mut lines = read(&mut self.body);
        let inserted = std::mem::take(&mut self.body.objects).close(&mut self.package);
        lines.push_str(&inserted);
        self.body.trace.push(Kind::Fixed, tree.top(), &inserted);
        self.body.trace.end_part(entry);
        count_marks(tree.top(), &mut self.body.review);
        self.package.close(HIDDEN, tree);
        lines.trimmed()
    }
}

fn count_marks(top: Element<'_>, review: &mut Review) {
    for element in top.descendants() {
        match element.name() {
            "ins" | "moveTo" => review.insertions += 1,
            "del" | "moveFrom" => review.deletions += 1,
            "commentReference" => review.comments += 1,
            _ => {}
        }
    }
}
