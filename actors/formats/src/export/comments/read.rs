//! Reads the comments of a DOCX as threads on its text.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use super::places::{self, Place};
use crate::export::original::Original;
use crate::export::pack::Draft;
use crate::export::{Message, Thread, Unfit};
use crate::xml::{Element, Tree};

/// Word has one level of replies. Other programs chain them, and a damaged file may do so in a circle.
const DEPTH_MAX: usize = 100;

/// The relation of a comment to its thread.
#[derive(Clone, Copy, Default)]
struct State {
    /// The position of the comment to which it replies.
    parent: Option<usize>,
    is_resolved: bool,
}

/// The marks of one comment in a part, as indexes of elements.
struct Marks {
    first: usize,
    start: Option<usize>,
    end: Option<usize>,
}

/// The threads that Word shows, in the order of the file. Their ranges are in its text with all changes accepted.
pub(in crate::export) fn read(file: &[u8]) -> Result<Vec<Thread>, Unfit> {
    threads(&Original::read(file)?)
}

/// Does the work of [`read`] for a file that is open.
pub(in crate::export) fn threads(original: &Original<'_>) -> Result<Vec<Thread>, Unfit> {
    let Some(tree) = linked_tree(original, "comments")? else { return Ok(Vec::new()) };
    let comments: Vec<_> = tree.top().all("comment").collect();
    let states = states(&comments, linked_tree(original, "commentsExtended")?.as_ref());
    let ranges = ranges(original)?;
    let mut threads = BTreeMap::new();
    let mut order: Vec<_> = (0..comments.len()).collect();
    order.sort_by_key(|index| states[*index].parent.is_some());
    for index in order {
        let comment = comments[index];
        let chain = std::iter::successors(Some(index), |it| states[*it].parent);
        let root = chain.take(DEPTH_MAX).last().unwrap_or(index);
        if let Some(Thread { messages, .. }) = threads.get_mut(&root) {
            messages.push(message(comment));
        } else if let Some(range) = comment.attribute("id").and_then(|id| ranges.get(&*id)) {
            let thread = Thread {
                range: range.clone(),
                quote: original.text[range.clone()].to_owned(),
                is_resolved: states[index].is_resolved,
                messages: vec![message(comment)],
            };
            threads.insert(root, at_quote(thread, &original.text));
        }
    }
    Ok(threads.into_values().collect())
}

pub(super) fn linked_tree(original: &Original<'_>, kind: &str) -> Result<Option<Tree>, Unfit> {
    let draft = Draft { original: original.file, ..Draft::default() };
    match super::linked(&draft, &original.trace.parts[0].entry, kind)? {
        Some(entry) => Ok(draft.tree(&entry)?),
        None => Ok(None),
    }
}

/// Returns a thread to the words in a note, a header or a footer that an export has named in it.
fn at_quote(mut thread: Thread, text: &str) -> Thread {
    let first = &mut thread.messages[0].text;
    if let Some((said, quote)) = first.rsplit_once(super::MARGIN) {
        if let Some(start) = text.rfind(quote) {
            thread.range = start..start + quote.len();
        }
        thread.quote = quote.to_owned();
        first.truncate(said.len());
    }
    thread
}

fn states(comments: &[Element<'_>], extended: Option<&Tree>) -> Vec<State> {
    // Word names a comment by its last paragraph, and other programs by the first one or by the comment itself.
    let mut positions = HashMap::new();
    for (index, &comment) in comments.iter().enumerate() {
        let ids = comment.all("p").chain([comment]).filter_map(|it| it.attribute("paraId"));
        positions.extend(ids.map(|id| (id.to_ascii_uppercase(), index)));
    }
    let mut states = vec![State::default(); comments.len()];
    for record in extended.iter().flat_map(|tree| tree.top().all("commentEx")) {
        let position = |name| positions.get(&record.attribute(name)?.to_ascii_uppercase()).copied();
        if let Some(index) = position("paraId") {
            let is_resolved =
                matches!(record.attribute("done").as_deref(), Some("1" | "true" | "on"));
            states[index] = State { parent: position("paraIdParent"), is_resolved };
        }
    }
    states
}

fn message(comment: Element<'_>) -> Message {
    let mut text = String::new();
    push_text(comment, &mut text);
    Message {
        author: comment.attribute("author").unwrap_or_default().into_owned(),
        date: comment.attribute("date").and_then(|it| date(&it)).unwrap_or_default(),
        text: text.trim().to_owned(),
    }
}

fn push_text(parent: Element<'_>, text: &mut String) {
    for element in parent.children() {
        match element.name() {
            "pPr" | "rPr" | "del" | "moveFrom" | "Choice" => {}
            "t" => text.push_str(&element.text()),
            "tab" => text.push('\t'),
            "noBreakHyphen" => text.push('-'),
            "p" | "br" | "cr" => {
                push_text(element, text);
                text.push('\n');
            }
            _ => push_text(element, text),
        }
    }
}

/// Drops fractions and the zone. Word writes the author's local time and calls it UTC, so no date is more exact.
fn date(written: &str) -> Option<String> {
    const FORM: &str = "0000-00-00T00:00:00";
    let head = written.get(..FORM.len())?;
    let form = head.chars().map(|next| if next.is_ascii_digit() { '0' } else { next });
    (form.eq(FORM.chars()) && head != FORM).then(|| format!("{head}Z"))
}

/// The bytes that each comment covers, by its id.
fn ranges(original: &Original<'_>) -> Result<HashMap<String, Range<usize>>, Unfit> {
    let text = format!("{}\n", original.text);
    let mut places = places::of(original, &text)?;
    places.sort_by_key(|place| (place.token.part, place.token.node));
    let limit = original.text.len();
    let mut ranges = HashMap::new();
    for (part, tree) in original.trees.iter().enumerate() {
        let first = |part| places.partition_point(|place| place.token.part < part);
        let places = &places[first(part)..first(part + 1)];
        let parents = tree.parents();
        for (id, marks) in marks(tree) {
            let range = covered(places, &marks).unwrap_or_else(|| {
                let at = point(places, marks.first, paragraph(tree, &parents, marks.first));
                at.map_or(limit..limit, |at| at..at)
            });
            ranges.entry(id).or_insert_with(|| range.start.min(limit)..range.end.min(limit));
        }
    }
    Ok(ranges)
}

fn marks(tree: &Tree) -> HashMap<String, Marks> {
    let mut all = HashMap::new();
    for mark in tree.top().descendants().filter(|it| super::is_anchor(*it)) {
        let id = mark.attribute("id").unwrap_or_default().into_owned();
        let node = mark.index();
        let marks = all.entry(id).or_insert(Marks { first: node, start: None, end: None });
        let is_start = mark.name() == "commentRangeStart";
        if is_start { &mut marks.start } else { &mut marks.end }.get_or_insert(node);
    }
    all
}

/// The indexes of the paragraph around an element, or else of the element.
fn paragraph(tree: &Tree, parents: &[u32], node: usize) -> Range<usize> {
    let mut around = places::ancestors(tree, parents, node);
    around.find(|it| it.name() == "p").map_or(node..node, places::nodes)
}

fn covered(places: &[Place<'_>], marks: &Marks) -> Option<Range<usize>> {
    let mut inside = words(places, marks.start?..marks.end?);
    let first = inside.next()?;
    let last = inside.next_back().unwrap_or(first);
    // The text of a box follows its paragraph, although its XML is inside.
    Some(first.start.min(last.start)..first.end.max(last.end))
}

/// The offset of a mark that covers no text.
fn point(places: &[Place<'_>], node: usize, paragraph: Range<usize>) -> Option<usize> {
    let next_line = places.get(places.partition_point(|it| it.token.node < paragraph.start));
    let before = words(places, paragraph.start..node).next_back().map(|bytes| bytes.end);
    before
        .or_else(|| Some(words(places, node..paragraph.end).next()?.start))
        .or_else(|| {
            let next_word = words(places, node..usize::MAX).next().map(|bytes| bytes.start);
            next_line.map(|place| place.bytes.start).into_iter().chain(next_word).min()
        })
        .or_else(|| Some(places.last()?.bytes.end))
}

/// The bytes of the content of runs among some elements.
fn words<'a>(
    places: &'a [Place<'_>],
    nodes: Range<usize>,
) -> impl DoubleEndedIterator<Item = &'a Range<usize>> {
    let first = |node| places.partition_point(|place| place.token.node < node);
    let inside = places.get(first(nodes.start)..first(nodes.end)).unwrap_or_default();
    inside.iter().filter(|place| place.token.kind.is_in_paragraph()).map(|place| &place.bytes)
}
