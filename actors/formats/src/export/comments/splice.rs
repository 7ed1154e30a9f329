//! Writes anchors into the XML of a part, and splits the runs in which they stand.

use std::collections::BTreeMap;

use crate::export::markup::{DECLARATION, literal};
use crate::export::redline::Fate;
use crate::xml::{Element, Tree};

/// A position in the XML of a part.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Spot {
    pub(super) node: usize,
    pub(super) edge: Edge,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Edge {
    Before,
    /// After so many bytes of a `t`.
    Byte(usize),
    /// After the content of a paragraph.
    Last,
    After,
}

/// The XML to insert at each spot.
pub(super) type Insertions = BTreeMap<Spot, String>;

struct Splicer<'a> {
    insertions: &'a Insertions,
    nodes: Vec<usize>,
    xml: String,
    /// Content of the current run that is not written yet.
    pending: String,
}

impl Edge {
    pub(super) fn of(self, element: Element<'_>) -> Spot {
        Spot { node: element.index(), edge: self }
    }
}

pub(super) fn part(tree: &Tree, insertions: &Insertions) -> String {
    let nodes = insertions.keys().map(|spot| spot.node).collect();
    let mut splicer =
        Splicer { insertions, nodes, xml: DECLARATION.to_owned(), pending: String::new() };
    tree.top().children().for_each(|root| splicer.push(root));
    splicer.xml
}

impl Splicer<'_> {
    fn push(&mut self, element: Element<'_>) {
        if !element.has_any(&self.nodes) {
            return self.xml.push_str(element.source());
        }
        self.insert(Edge::Before.of(element));
        if element.name() == "r" {
            self.push_run(element);
        } else {
            self.xml.extend(["<", element.tag(), ">"]);
            element.children().for_each(|child| self.push(child));
            self.insert(Edge::Last.of(element));
            self.xml.extend(["</", element.full_name(), ">"]);
        }
        self.insert(Edge::After.of(element));
    }

    fn push_run(&mut self, run: Element<'_>) {
        for child in run.children().filter(|child| child.name() != "rPr") {
            self.split(run, Edge::Before.of(child));
            let text = child.text();
            let mut done = 0;
            for (&spot, _) in self.insertions.range(Edge::Before.of(child)..Edge::After.of(child)) {
                if let Edge::Byte(at) = spot.edge {
                    self.pending += &literal(&text[done..at], Fate::Kept);
                    self.split(run, spot);
                    done = at;
                }
            }
            match done {
                0 => self.pending += child.source(),
                _ => self.pending += &literal(&text[done..], Fate::Kept),
            }
            self.split(run, Edge::After.of(child));
        }
        self.flush(run);
    }

    fn split(&mut self, run: Element<'_>, spot: Spot) {
        if self.insertions.contains_key(&spot) {
            self.flush(run);
            self.insert(spot);
        }
    }

    fn flush(&mut self, run: Element<'_>) {
        let content = std::mem::take(&mut self.pending);
        if !content.is_empty() {
            let properties = run.child("rPr").map_or("", Element::source);
            self.xml.extend([
                "<",
                run.tag(),
                ">",
                properties,
                &content,
                "</",
                run.full_name(),
                ">",
            ]);
        }
    }

    fn insert(&mut self, spot: Spot) {
        self.xml.extend(self.insertions.get(&spot).map(String::as_str));
    }
}
