//! Gives a DOCX other comments. Invariant: its text stays the same.

use std::collections::HashSet;

use super::anchors::{Anchor, Anchors};
use super::splice::{self, Insertions};
use super::strip::strip;
use super::{MARGIN, append, declare, kinds};
use crate::export::markup::{Marks, content, escaped};
use crate::export::original::Original;
use crate::export::pack::Draft;
use crate::export::redline::Fate;
use crate::export::{Message, Thread, Unfit, check};

const WORD_2010: &str = "http://schemas.microsoft.com/office/word/2010/wordml";
const WORD_2012: &str = "http://schemas.microsoft.com/office/word/2012/wordml";
const KINDS_2011: &str = "http://schemas.microsoft.com/office/2011/relationships";
const COMPATIBILITY: &str = "http://schemas.openxmlformats.org/markup-compatibility/2006";

struct Writer<'a> {
    anchors: &'a Anchors<'a>,
    marks: Marks<'a>,
    /// The ids of the file's paragraphs.
    taken: HashSet<u32>,
    /// Word replaces an id of 0 or from 2^31 on, and thereby detaches the replies.
    last_paragraph: u32,
    comments: String,
    states: String,
    insertions: Insertions,
}

/// The file with only these comments. Their ranges are in its text with all changes accepted.
pub(in crate::export) fn replace(file: &[u8], threads: &[Thread]) -> Result<Vec<u8>, Unfit> {
    let stripped = strip(file)?;
    if threads.is_empty() {
        return Ok(stripped);
    }
    let original = Original::read(&stripped)?;
    let text = format!("{}\n", original.text);
    let anchors = Anchors::new(&original, &text)?;
    let mut writer = Writer::new(&original, &anchors);
    for thread in threads {
        let start = original.text.floor_char_boundary(thread.range.start);
        let range = start..original.text.floor_char_boundary(thread.range.end).max(start);
        match anchors.of(&range) {
            Some(anchor) => writer.push(thread, anchor),
            None => writer.push(
                &with_quote(thread, &text[range.clone()]),
                anchors.substitute(&range).ok_or(Unfit::Unusual)?,
            ),
        }
    }
    let bytes = writer.finish(&original)?;
    check::has_text(&bytes, &original.text)?.then_some(bytes).ok_or(Unfit::Unusual)
}

/// A thread that cannot stand at its words names them.
fn with_quote(thread: &Thread, words: &str) -> Thread {
    let mut thread = thread.clone();
    if let Some(first) = thread.messages.first_mut().filter(|_| !words.trim().is_empty()) {
        first.text.extend([MARGIN, words.trim()]);
    }
    thread
}

impl<'a> Writer<'a> {
    fn new(original: &Original<'_>, anchors: &'a Anchors<'a>) -> Self {
        let elements = original.trees.iter().flat_map(|tree| tree.top().descendants());
        let named = elements.filter(|element| matches!(element.name(), "p" | "tr"));
        let ids = named.filter_map(|it| u32::from_str_radix(&it.attribute("paraId")?, 16).ok());
        Self {
            anchors,
            marks: Marks::new(&[], original.own),
            taken: ids.collect(),
            last_paragraph: 0,
            comments: String::new(),
            states: String::new(),
            insertions: Insertions::default(),
        }
    }

    fn push(&mut self, thread: &Thread, anchor: Anchor) {
        let done = u8::from(thread.is_resolved);
        let has_range = !self.anchors.is_in_tracked_paragraph(anchor);
        let mut parent = String::new();
        let mut starts = String::new();
        let mut ends = String::new();
        for message in &thread.messages {
            let id = self.marks.id();
            let paragraph = self.paragraph_id();
            self.comments += &comment(id, &paragraph, message);
            self.states +=
                &format!(r#"<w15:commentEx w15:paraId="{paragraph}"{parent} w15:done="{done}"/>"#);
            if parent.is_empty() {
                parent = format!(r#" w15:paraIdParent="{paragraph}""#);
            }
            // Word drops a reply that has no anchors of its own.
            if has_range {
                starts += &format!(r#"<w:commentRangeStart w:id="{id}"/>"#);
                ends += &format!(r#"<w:commentRangeEnd w:id="{id}"/>"#);
            }
            ends += &format!(r#"<w:r><w:commentReference w:id="{id}"/></w:r>"#);
        }
        self.insertions.entry(anchor.start).or_default().push_str(&starts);
        self.insertions.entry(anchor.end).or_default().push_str(&ends);
    }

    fn paragraph_id(&mut self) -> String {
        self.last_paragraph += 1;
        while self.taken.contains(&self.last_paragraph) {
            self.last_paragraph += 1;
        }
        format!("{:08X}", self.last_paragraph)
    }

    fn finish(self, original: &Original<'_>) -> Result<Vec<u8>, Unfit> {
        let Original { file, trace, trees, namespace, .. } = original;
        let mut draft = Draft { original: file, ..Draft::default() };
        let main = &trace.parts[0].entry;
        draft.entries.insert(main.clone(), splice::part(&trees[0], &self.insertions));
        let name = declare(&mut draft, main, kinds(namespace), "comments")?;
        let root = format!(
            r#"w:comments xmlns:w="{namespace}" xmlns:w14="{WORD_2010}" xmlns:mc="{COMPATIBILITY}" mc:Ignorable="w14""#
        );
        append(&mut draft, &name, &root, &self.comments)?;
        let name = declare(&mut draft, main, KINDS_2011, "commentsExtended")?;
        append(
            &mut draft,
            &name,
            &format!(r#"w15:commentsEx xmlns:w15="{WORD_2012}""#),
            &self.states,
        )?;
        Ok(draft.pack()?)
    }
}

/// `paragraph` is the id of its last paragraph, by which Word finds its state.
fn comment(id: u64, paragraph: &str, Message { author, date, text }: &Message) -> String {
    let date =
        if date.is_empty() { String::new() } else { format!(r#" w:date="{}""#, escaped(date)) };
    let mut xml = format!(r#"<w:comment w:id="{id}" w:author="{}"{date}>"#, escaped(author));
    let mut lines = text.lines().map(|line| content(line, Fate::Kept));
    let last = lines.next_back().unwrap_or_default();
    lines.for_each(|line| xml.extend(["<w:p><w:r>", &line, "</w:r></w:p>"]));
    xml + &format!(r#"<w:p w14:paraId="{paragraph}"><w:r>{last}</w:r></w:p></w:comment>"#)
}
