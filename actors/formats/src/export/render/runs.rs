//! Writes the content of a paragraph: it splits runs, and the links and insertions around them, where changes begin.

use std::ops::Range;

use super::{Paragraph, Renderer};
use crate::export::markup::literal;
use crate::export::plan::{Action, Edit, Properties, WHOLE};
use crate::export::redline::Fate;
use crate::xml::Element;

/// A paragraph of the original while it is written.
pub(super) struct Runs<'r, 'a, 'b> {
    renderer: &'r mut Renderer<'a, 'b>,
    /// The content and the fate of the end of each paragraph that an insertion has split off.
    ended: Vec<(String, Fate)>,
    content: String,
    /// The elements around the current run, outermost first.
    open: Vec<Element<'a>>,
}

impl<'r, 'a, 'b> Runs<'r, 'a, 'b> {
    /// The paragraphs that one becomes. The last one has its end.
    pub(super) fn of_paragraph(
        renderer: &'r mut Renderer<'a, 'b>,
        element: Element<'a>,
    ) -> Vec<Paragraph<'a>> {
        let plan = renderer.plan;
        let edits = plan.edits.get(&element.index());
        let is_changed =
            edits.is_some() || element.children().any(|it| it.has_any(&renderer.changed));
        let fate = plan.deleted.get(&element.index()).copied().unwrap_or(Fate::Kept);
        renderer.begin_paragraph(fate);
        let mut runs = Self::new(renderer);
        element.children().filter(|child| child.name() != "pPr").for_each(|child| runs.push(child));
        edits.into_iter().flatten().for_each(|edit| runs.insert(edit));
        runs.anchor(Fate::Kept);
        let split = |(content, fate)| {
            let properties = Properties::like(element);
            Paragraph { source: None, tag: "w:p", properties, content, fate }
        };
        let last = Paragraph {
            source: (!is_changed).then(|| element.source()),
            tag: element.tag(),
            properties: Properties::of(element),
            content: runs.content,
            fate,
        };
        runs.ended.into_iter().map(split).chain([last]).collect()
    }

    /// The XML of a run inside of a run, such as the base of a ruby.
    pub(super) fn of_run(renderer: &'r mut Renderer<'a, 'b>, run: Element<'a>) -> String {
        let mut runs = Self::new(renderer);
        runs.push(run);
        runs.content
    }

    fn new(renderer: &'r mut Renderer<'a, 'b>) -> Self {
        Self { renderer, ended: Vec::new(), content: String::new(), open: Vec::new() }
    }

    fn push(&mut self, element: Element<'a>) {
        if !element.has_any(&self.renderer.changed) {
            if element.name() == "r" {
                self.anchor(Fate::Kept);
            }
            self.content += element.source();
        } else if let Some(edits) = self.renderer.plan.edits.get(&element.index()) {
            self.push_formula(element, edits);
        } else if element.name() == "r" {
            self.push_run(element);
        } else {
            self.content.extend(["<", element.tag(), ">"]);
            self.open.push(element);
            element.children().for_each(|child| self.push(child));
            self.open.pop();
            self.content.extend(["</", element.full_name(), ">"]);
        }
    }

    fn push_formula(&mut self, formula: Element<'a>, edits: &[Edit]) {
        self.edit(edits, WHOLE, |runs, _, fate| {
            runs.anchor(fate);
            runs.content += &runs.renderer.marks.around(fate, formula.source());
        });
    }

    fn push_run(&mut self, run: Element<'a>) {
        let properties = run.child("rPr").map_or("", Element::source);
        for child in run.children().filter(|child| child.name() != "rPr") {
            let Some(edits) = self.renderer.plan.edits.get(&child.index()) else {
                let xml = self.renderer.element(child);
                self.run(Fate::Kept, properties, &xml);
                continue;
            };
            let text = child.text();
            let length = if child.name() == "t" { text.len() } else { WHOLE };
            self.edit(edits, length, |runs, bytes, fate| {
                let xml = match child.name() {
                    "t" => literal(
                        text.get(bytes.start..bytes.end.min(length)).unwrap_or_default(),
                        fate,
                    ),
                    "instrText" => child.source().replace("w:instrText", "w:delInstrText"),
                    _ => child.source().to_owned(),
                };
                runs.run(fate, properties, &xml);
            });
        }
    }

    /// Applies the edits of an element with this length. `old` writes some of its bytes.
    fn edit(&mut self, edits: &[Edit], length: usize, old: impl Fn(&mut Self, Range<usize>, Fate)) {
        let mut done = 0;
        for edit in edits {
            if done < edit.source.start {
                old(self, done..edit.source.start, Fate::Kept);
            }
            done = done.max(edit.source.end);
            match edit.action {
                Action::Delete => old(self, edit.source.clone(), edit.fate),
                Action::Insert { .. } | Action::EndParagraph => self.insert(edit),
            }
        }
        if done < length {
            old(self, done..length, Fate::Kept);
        }
    }

    fn insert(&mut self, edit: &Edit) {
        // An insertion cannot be inside of an earlier one.
        let earlier = self.open.iter().position(|it| matches!(it.name(), "ins" | "moveTo"));
        let is_end = matches!(edit.action, Action::EndParagraph);
        let closed =
            self.open[if is_end { 0 } else { earlier.unwrap_or(self.open.len()) }..].to_vec();
        closed.iter().rev().for_each(|it| self.content.extend(["</", it.full_name(), ">"]));
        match &edit.action {
            Action::Insert { properties, content } => self.run(edit.fate, properties, content),
            Action::EndParagraph | Action::Delete => {
                self.ended.push((std::mem::take(&mut self.content), edit.fate));
            }
        }
        for element in closed {
            // The second half of an earlier change needs an id of its own.
            let id = format!(r#"w:id="{}""#, element.attribute("id").unwrap_or_default());
            let new = format!(r#"w:id="{}""#, self.renderer.marks.id() + 1);
            self.content.extend(["<", &element.tag().replacen(&id, &new, 1), ">"]);
        }
    }

    fn run(&mut self, fate: Fate, properties: &str, content: &str) {
        self.anchor(fate);
        self.content += &self.renderer.marks.run(fate, properties, content);
    }

    fn anchor(&mut self, fate: Fate) {
        self.content += &self.renderer.anchors(fate);
    }
}
