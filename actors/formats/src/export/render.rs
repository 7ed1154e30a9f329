//! Writes the XML of a part with its planned changes. Invariant: an element without a change is copied as it is.

mod runs;

use std::borrow::Cow;
use std::collections::HashMap;

use self::runs::Runs;
use super::markup::{DECLARATION, Marks, content};
use super::plan::{Block, NewCell, NewParagraph, Plan, Properties};
use super::redline::Fate;
use crate::xml::{Element, Tree};

struct Renderer<'a, 'b> {
    plan: &'a Plan,
    marks: &'a mut Marks<'b>,
    /// The sorted indexes of the elements that change.
    changed: Vec<usize>,
    /// The text box that each copy for older programs stands for.
    mirrors: HashMap<usize, Element<'a>>,
    /// Word allows comments only in the body, outside of text boxes.
    takes_comments: bool,
}

/// A child of an element that is being written.
enum Child<'a> {
    Paragraph(Paragraph<'a>),
    Other { xml: Cow<'a, str>, is_block: bool },
}

struct Paragraph<'a> {
    /// Its XML, while it has no change.
    source: Option<&'a str>,
    tag: &'a str,
    properties: Properties,
    content: String,
    /// The fate of its end.
    fate: Fate,
}

/// The new XML of a part. `None` if it stays as it is.
pub(super) fn part(tree: &Tree, plan: &Plan, marks: &mut Marks<'_>) -> Option<String> {
    let root = tree.top().children().next()?;
    let body = root.child("body");
    let has_comments = marks.revisions.iter().any(|revision| revision.comment.is_some());
    let mut changed: Vec<_> = plan.indexes().collect();
    changed.extend(body.filter(|_| has_comments).map(Element::index));
    changed.sort_unstable();
    let mirrors = mirrors(root, &changed);
    changed.extend(mirrors.keys());
    changed.sort_unstable();
    let has_changes = !changed.is_empty();
    let mut renderer = Renderer { plan, marks, changed, mirrors, takes_comments: body.is_some() };
    has_changes.then(|| format!("{DECLARATION}{}", renderer.element(root)))
}

fn mirrors<'a>(root: Element<'a>, changed: &[usize]) -> HashMap<usize, Element<'a>> {
    let mut mirrors = HashMap::new();
    for alternatives in root.all("AlternateContent").filter(|it| it.has_any(changed)) {
        let [shown, copies] = ["Choice", "Fallback"].map(|name| -> Vec<_> {
            alternatives.child(name).iter().flat_map(|branch| branch.all("txbxContent")).collect()
        });
        if shown.len() == copies.len() {
            let pairs = copies.into_iter().map(Element::index).zip(shown);
            mirrors.extend(pairs.filter(|(_, shown)| shown.has_any(changed)));
        }
    }
    mirrors
}

impl<'a> Renderer<'a, '_> {
    fn element(&mut self, element: Element<'a>) -> Cow<'a, str> {
        if !element.has_any(&self.changed) {
            return element.source().into();
        }
        if element.name() == "r" {
            return Runs::of_run(self, element).into();
        }
        let took_comments = self.takes_comments;
        self.takes_comments &= element.name() != "txbxContent";
        let mut children = self.children(*self.mirrors.get(&element.index()).unwrap_or(&element));
        self.takes_comments = took_comments;
        if let Some(fate) = self.plan.deleted.get(&element.index()) {
            self.mark_row(element, *fate, &mut children);
        }
        if element.name() == "body" {
            self.anchor_remaining(&mut children);
        }
        continue_insertions(&mut children);
        keep_last_end(&mut children);
        let mut xml = format!("<{}>", element.tag());
        for child in children {
            match child {
                Child::Paragraph(paragraph) => xml += &self.paragraph(&paragraph),
                Child::Other { xml: other, .. } => xml += &other,
            }
        }
        xml.extend(["</", element.full_name(), ">"]);
        xml.into()
    }

    fn children(&mut self, parent: Element<'a>) -> Vec<Child<'a>> {
        let plan = self.plan;
        let mut children = Vec::new();
        for child in parent.children() {
            let [before, after] = [&plan.before, &plan.after].map(|side| side.get(&child.index()));
            children.extend(before.into_iter().flatten().map(|block| self.block(block)));
            if child.name() == "p" {
                children.extend(Runs::of_paragraph(self, child).into_iter().map(Child::Paragraph));
            } else {
                let is_block = matches!(child.name(), "tbl" | "sdt" | "customXml" | "altChunk");
                children.push(Child::Other { xml: self.element(child), is_block });
            }
            children.extend(after.into_iter().flatten().map(|block| self.block(block)));
        }
        children
    }

    fn block(&mut self, block: &Block) -> Child<'a> {
        match block {
            Block::Paragraph(new) => Child::Paragraph(self.new_paragraph(new)),
            Block::Row { properties, cells, fate } => {
                let mut xml =
                    format!("<w:tr><w:trPr>{properties}{}</w:trPr>", self.marks.mark(*fate));
                for NewCell { properties, paragraph } in cells {
                    let paragraph = self.new_paragraph(paragraph);
                    let paragraph = self.paragraph(&paragraph);
                    xml += &format!("<w:tc><w:tcPr>{properties}</w:tcPr>{paragraph}</w:tc>");
                }
                Child::Other { xml: (xml + "</w:tr>").into(), is_block: true }
            }
        }
    }

    fn new_paragraph(&mut self, new: &NewParagraph) -> Paragraph<'a> {
        self.begin_paragraph(new.fate);
        let mut runs = String::new();
        for (text, fate) in &new.runs {
            runs += &self.anchors(*fate);
            runs += &self.marks.run(*fate, &new.run_properties, &content(text, *fate));
        }
        runs += &self.anchors(Fate::Kept);
        let properties = new.properties.clone();
        Paragraph { source: None, tag: "w:p", properties, content: runs, fate: new.fate }
    }

    fn paragraph(&mut self, paragraph: &Paragraph<'_>) -> String {
        let Paragraph { source, tag, properties, content, fate } = paragraph;
        match source.filter(|_| *fate == Fate::Kept) {
            Some(source) => source.to_owned(),
            None => format!("<{tag}>{}{content}</w:p>", properties.xml(&self.marks.mark(*fate))),
        }
    }

    /// Puts the mark of a deleted row into its properties, which follow its exceptions from those of the table.
    fn mark_row(&mut self, row: Element<'a>, fate: Fate, children: &mut Vec<Child<'a>>) {
        let old = row.child("trPr");
        let (changes, others): (Vec<_>, Vec<_>) =
            old.into_iter().flat_map(Element::children).partition(|it| it.name() == "trPrChange");
        let [changes, others] =
            [changes, others].map(|all| all.into_iter().map(Element::source).collect::<String>());
        let xml = format!("<w:trPr>{others}{}{changes}</w:trPr>", self.marks.mark(fate));
        let start = row.children().take_while(|child| child.name() == "tblPrEx").count();
        let end = start + usize::from(old.is_some());
        children.splice(start..end, [Child::Other { xml: xml.into(), is_block: false }]);
    }

    fn anchor_remaining(&mut self, children: &mut Vec<Child<'a>>) {
        self.begin_paragraph(Fate::Kept);
        let anchors = self.marks.remaining_anchors();
        if anchors.is_empty() {
            return;
        }
        match children.iter_mut().rev().find_map(Child::paragraph) {
            Some(last) => {
                last.source = None;
                last.content += &anchors;
            }
            None => {
                let xml = format!("<w:p>{anchors}</w:p>").into();
                children.insert(0, Child::Other { xml, is_block: true });
            }
        }
    }

    fn begin_paragraph(&mut self, fate: Fate) {
        if self.takes_comments {
            self.marks.paragraph = fate;
        }
    }

    fn anchors(&mut self, fate: Fate) -> String {
        if self.takes_comments { self.marks.anchors(fate) } else { String::new() }
    }
}

impl<'a> Child<'a> {
    fn paragraph(&mut self) -> Option<&mut Paragraph<'a>> {
        match self {
            Self::Paragraph(paragraph) => Some(paragraph),
            Self::Other { .. } => None,
        }
    }
}

/// Where an insertion goes on in a new paragraph that looks alike, the end between them is the inserted one.
/// `LibreOffice` would otherwise reject that end together with the insertions around it.
fn continue_insertions(children: &mut [Child<'_>]) {
    for index in 1..children.len() {
        if let [Child::Paragraph(first), Child::Paragraph(second)] =
            &mut children[index - 1..=index]
            && first.fate == Fate::Kept
            && matches!(second.fate, Fate::Inserted(_))
            && first.content.ends_with("</w:ins>")
            && first.properties.is_like(&second.properties)
        {
            std::mem::swap(&mut first.fate, &mut second.fate);
        }
    }
}

/// Word never removes the last end of a paragraph in a body or a cell. If that end is tracked, the marks move up by one
/// paragraph, provided that the paragraphs look alike.
fn keep_last_end(children: &mut [Child<'_>]) {
    let last = children.iter_mut().rev();
    let last = last.take_while(|child| !matches!(child, Child::Other { is_block: true, .. }));
    let mut tail: Vec<_> = last.filter_map(Child::paragraph).collect();
    let Some(kept) = tail.iter().position(|paragraph| paragraph.fate == Fate::Kept) else { return };
    if tail[..kept].iter().all(|paragraph| paragraph.properties.is_like(&tail[kept].properties)) {
        let mut fate = Fate::Kept;
        tail[..=kept]
            .iter_mut()
            .for_each(|paragraph| std::mem::swap(&mut paragraph.fate, &mut fate));
    }
}
