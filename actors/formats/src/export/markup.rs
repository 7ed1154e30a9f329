//! The XML of runs, tracked changes and comment anchors.

use std::collections::BTreeMap;

use super::redline::{Fate, Revision, allowed};

pub(super) const DECLARATION: &str = r#"<?xml version="1.0" encoding="UTF-8" standalone="yes"?>"#;

/// Numbers the tracked changes and the comments of one export.
pub(super) struct Marks<'a> {
    pub(super) revisions: &'a [Revision],
    pub(super) own: Own,
    next_id: u64,
    /// The id of the comment of each revision that has its anchor.
    pub(super) comments: BTreeMap<usize, u64>,
    /// The revision whose comment has begun and not ended.
    open: Option<usize>,
    /// The fate of the current paragraph. A comment shares it, and has no range in a tracked paragraph: `LibreOffice`
    /// would keep the range when it removes the paragraph, and give the style of that to the next one.
    pub(super) paragraph: Fate,
}

/// Tells the tracked changes of an export from those of its original: their ids are even, and at least this.
#[derive(Clone, Copy)]
pub(super) struct Own(u64);

impl Own {
    pub(super) fn above(id: u64) -> Self {
        Self((id + 1).next_multiple_of(2))
    }

    pub(super) fn has(self, id: u64) -> bool {
        id >= self.0 && id.is_multiple_of(2)
    }
}

impl<'a> Marks<'a> {
    pub(super) fn new(revisions: &'a [Revision], own: Own) -> Self {
        Self {
            revisions,
            own,
            next_id: own.0,
            comments: BTreeMap::new(),
            open: None,
            paragraph: Fate::Kept,
        }
    }

    /// A run with this content, inside of the mark of its fate.
    pub(super) fn run(&mut self, fate: Fate, properties: &str, content: &str) -> String {
        self.around(fate, &format!("<w:r>{properties}{content}</w:r>"))
    }

    /// A run or a formula inside of the mark of its fate.
    pub(super) fn around(&mut self, fate: Fate, xml: &str) -> String {
        match fate {
            Fate::Kept => xml.to_owned(),
            Fate::Deleted(by) => format!("<w:del{}>{xml}</w:del>", self.attributes(by)),
            Fate::Inserted(by) => format!("<w:ins{}>{xml}</w:ins>", self.attributes(by)),
        }
    }

    /// The mark of a row, or of the end of a paragraph.
    pub(super) fn mark(&mut self, fate: Fate) -> String {
        match fate {
            Fate::Kept => String::new(),
            Fate::Deleted(by) => format!("<w:del{}/>", self.attributes(by)),
            Fate::Inserted(by) => format!("<w:ins{}/>", self.attributes(by)),
        }
    }

    /// The anchors that stand before content with this fate. A comment covers the first change of its revision.
    pub(super) fn anchors(&mut self, fate: Fate) -> String {
        let revision = fate.revision();
        if revision == self.open {
            return String::new();
        }
        let mut xml = self.end_comment();
        if let Some(revision) = revision.filter(|revision| self.lacks_anchor(*revision)) {
            let id = self.id();
            self.comments.insert(revision, id);
            self.open = Some(revision);
            xml += &self.range("Start", id);
        }
        xml
    }

    /// Ends the open comment, and returns its anchors.
    fn end_comment(&mut self) -> String {
        let Some(&id) = self.open.take().and_then(|open| self.comments.get(&open)) else {
            return String::new();
        };
        let reference =
            self.run(self.paragraph, "", &format!(r#"<w:commentReference w:id="{id}"/>"#));
        self.range("End", id) + &reference
    }

    fn range(&self, border: &str, id: u64) -> String {
        let has_range = self.paragraph == Fate::Kept;
        if has_range { format!(r#"<w:commentRange{border} w:id="{id}"/>"#) } else { String::new() }
    }

    /// Anchors for the comments whose changes are gone, or are in places that Word allows no comment in.
    pub(super) fn remaining_anchors(&mut self) -> String {
        let fates = (0..self.revisions.len()).map(Fate::Inserted).chain([Fate::Kept]);
        fates.map(|fate| self.anchors(fate)).collect()
    }

    /// The author and the date of a revision, as attributes.
    pub(super) fn origin(&self, revision: usize) -> String {
        let attributes = |Revision { author, date, .. }: &Revision| {
            format!(r#" w:author="{}" w:date="{}""#, escaped(author), escaped(date))
        };
        self.revisions.get(revision).map_or_else(|| r#" w:author="""#.to_owned(), attributes)
    }

    pub(super) fn id(&mut self) -> u64 {
        self.next_id += 2;
        self.next_id - 2
    }

    fn lacks_anchor(&self, revision: usize) -> bool {
        self.revisions.get(revision).is_some_and(|found| found.comment.is_some())
            && !self.comments.contains_key(&revision)
    }

    fn attributes(&mut self, revision: usize) -> String {
        format!(r#" w:id="{}"{}"#, self.id(), self.origin(revision))
    }
}

/// The content of a run with this text, which has no line break.
pub(super) fn content(text: &str, fate: Fate) -> String {
    let pieces = text.split('\t').map(|piece| literal(piece, fate));
    pieces.collect::<Vec<_>>().join("<w:tab/>")
}

/// One element with exactly these characters.
pub(super) fn literal(text: &str, fate: Fate) -> String {
    if text.is_empty() {
        return String::new();
    }
    let name = if matches!(fate, Fate::Deleted(_)) { "w:delText" } else { "w:t" };
    format!(r#"<{name} xml:space="preserve">{}</{name}>"#, escaped(text))
}

/// A text for XML or HTML, also in an attribute.
pub(super) fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for next in text.chars() {
        match next {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            _ => escaped.push(allowed(next)),
        }
    }
    escaped
}
