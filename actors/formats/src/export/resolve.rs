//! Accepts or rejects tracked changes, as Word does.

use super::markup::{DECLARATION, Own};
use super::original::Original;
use super::pack::{Draft, FORMAT};
use super::redline::Side;
use crate::error::ReadError;
use crate::xml::{Element, Tree, is_among};

/// The marks of tracked text.
const CHANGES: &str = "ins del moveFrom moveTo";
/// Records of earlier formatting and the edges of moved text. They go away when the changes are accepted.
const RECORDS: &str = "rPrChange pPrChange sectPrChange tblPrChange tblPrExChange tblGridChange trPrChange \
    tcPrChange numberingChange cellIns cellDel cellMerge moveFromRangeStart moveFromRangeEnd moveToRangeStart \
    moveToRangeEnd";

struct Resolver {
    /// The sorted indexes of those among `marks` that are rejected.
    rejected: Vec<usize>,
    /// The sorted indexes of the marks to resolve.
    marks: Vec<usize>,
}

/// The file with only one side of the changes of an export.
pub(super) fn file(draft: &Draft<'_>, side: Side, own: Own) -> Result<Vec<u8>, ReadError> {
    let mut resolved = Draft { original: draft.original, ..Draft::default() };
    for (name, xml) in &draft.entries {
        let tree = Tree::parse(xml.clone(), FORMAT)?;
        let is_own = |element: &Element<'_>| {
            matches!(element.name(), "ins" | "del")
                && element.number("id").is_some_and(|id| own.has(id))
        };
        let marks: Vec<_> = tree.top().descendants().filter(is_own).map(Element::index).collect();
        let rejected = if side == Side::Old { marks.clone() } else { Vec::new() };
        let resolver = Resolver { rejected, marks };
        resolved.entries.insert(name.clone(), resolver.xml(&tree));
    }
    resolved.pack()
}

/// The original with its own tracked changes accepted; `None` if it has none.
pub(super) fn accepted(original: &Original<'_>) -> Result<Option<Vec<u8>>, ReadError> {
    let mut resolved = Draft { original: original.file, ..Draft::default() };
    for (part, tree) in original.trace.parts.iter().zip(&original.trees) {
        resolved.entries.extend(decided(tree, |_| true).map(|xml| (part.entry.clone(), xml)));
    }
    (!resolved.entries.is_empty()).then(|| resolved.pack()).transpose()
}

/// An entry with each of its changes accepted or rejected; `None` if it has none. Of all formatting, only that of
/// paragraphs can be rejected.
pub(super) fn decided(tree: &Tree, is_accepted: impl Fn(Element<'_>) -> bool) -> Option<String> {
    let is_mark = |it: &Element<'_>| is_among(CHANGES, it.name()) || is_among(RECORDS, it.name());
    let marks: Vec<_> = tree.top().descendants().filter(is_mark).map(Element::index).collect();
    let rejected = marks.iter().copied().filter(|mark| !is_accepted(tree.element(*mark))).collect();
    (!marks.is_empty()).then(|| Resolver { rejected, marks }.xml(tree))
}

impl Resolver {
    fn xml(&self, tree: &Tree) -> String {
        let mut xml = DECLARATION.to_owned();
        self.push_children(tree.top(), &mut xml);
        xml
    }

    fn push_children(&self, parent: Element<'_>, xml: &mut String) {
        // The content of paragraphs whose end has gone. It joins the next paragraph.
        let mut carried: Option<String> = None;
        let mut ends_with_paragraph = false;
        for child in parent.children() {
            if child.name() == "p" && (carried.is_some() || self.loses_end(child)) {
                let content = carried.get_or_insert_default();
                child
                    .children()
                    .filter(|it| it.name() != "pPr")
                    .for_each(|it| self.push(it, content));
                if !self.loses_end(child) {
                    xml.extend(["<", child.tag(), ">"]);
                    child.child("pPr").into_iter().for_each(|it| self.push(it, xml));
                    xml.extend([&carried.take().unwrap_or_default(), "</w:p>"]);
                    ends_with_paragraph = true;
                }
                continue;
            }
            if child.name() == "p" || child.children().next().is_some() {
                flush(carried.take(), ends_with_paragraph, xml);
                ends_with_paragraph = child.name() == "p";
            }
            self.push(child, xml);
        }
        flush(carried, ends_with_paragraph, xml);
    }

    fn push(&self, element: Element<'_>, xml: &mut String) {
        if !element.has_any(&self.marks) {
            return xml.push_str(element.source());
        }
        if let Some(record) = element.child("pPrChange").filter(|it| self.is_rejected(*it)) {
            return self.push_restored(element, record, xml);
        }
        let is_record = self.is_own(element) && is_among(RECORDS, element.name());
        if is_record
            || self.is_dropped(element)
            || self.is_dropped_row(element)
            || self.is_emptied(element)
        {
            return;
        }
        if self.is_own(element) {
            let mut content = String::new();
            self.push_children(element, &mut content);
            let content = content.replace("<w:delText", "<w:t").replace("</w:delText", "</w:t");
            return xml.push_str(
                &content
                    .replace("<w:delInstrText", "<w:instrText")
                    .replace("</w:delInstrText", "</w:instrText"),
            );
        }
        let is_gone = |child: Element<'_>| {
            child.name() != "tr" && child.all("tr").all(|row| self.is_dropped_row(row))
                || self.is_dropped_row(child)
        };
        if element.name() != "tbl" || !element.children().all(is_gone) {
            xml.extend(["<", element.tag(), ">"]);
            self.push_children(element, xml);
            xml.extend(["</", element.full_name(), ">"]);
        }
    }

    /// The properties that a paragraph had before a change.
    fn push_restored(&self, properties: Element<'_>, record: Element<'_>, xml: &mut String) {
        xml.push_str("<w:pPr>");
        xml.extend(record.children().flat_map(Element::children).map(Element::source));
        properties
            .children()
            .filter(|it| is_among("rPr sectPr", it.name()))
            .for_each(|it| self.push(it, xml));
        xml.push_str("</w:pPr>");
    }

    /// Whether a link or a content control loses all its content.
    fn is_emptied(&self, element: Element<'_>) -> bool {
        let is_gone = |it: Element<'_>| {
            it.name().ends_with("Pr")
                || self.is_dropped(it)
                || self.is_dropped_row(it)
                || self.is_emptied(it)
        };
        is_among("hyperlink sdt sdtContent", element.name()) && element.children().all(is_gone)
    }

    fn is_rejected(&self, mark: Element<'_>) -> bool {
        self.rejected.binary_search(&mark.index()).is_ok()
    }

    fn is_own(&self, element: Element<'_>) -> bool {
        self.marks.binary_search(&element.index()).is_ok()
    }

    fn is_dropped(&self, element: Element<'_>) -> bool {
        let dropped = if self.is_rejected(element) { "ins moveTo" } else { "del moveFrom" };
        self.is_own(element) && is_among(dropped, element.name())
    }

    fn is_dropped_row(&self, row: Element<'_>) -> bool {
        row.name() == "tr" && self.has_dropped(row.child("trPr"))
    }

    fn loses_end(&self, paragraph: Element<'_>) -> bool {
        self.has_dropped(paragraph.child("pPr").and_then(|found| found.child("rPr")))
    }

    fn has_dropped(&self, properties: Option<Element<'_>>) -> bool {
        properties.is_some_and(|found| found.children().any(|mark| self.is_dropped(mark)))
    }
}

/// Ends content that no paragraph follows. An empty paragraph stays where cells and tables need one.
fn flush(carried: Option<String>, is_after_paragraph: bool, xml: &mut String) {
    if let Some(content) = carried.filter(|content| !content.is_empty() || !is_after_paragraph) {
        xml.extend(["<w:p>", &content, "</w:p>"]);
    }
}
