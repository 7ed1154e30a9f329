//! A DOCX that is about to be changed: its text, the origin of that text, and the XML of its parts.

use std::time::{Duration, Instant};

use structure::clauses;

use super::check;
use super::markup::Own;
use super::pack::Draft;
use super::{Unfit, comments};
use crate::docx::MarginOrder;
use crate::docx::trace::{Token, Trace};
use crate::xml::{Element, Tree, is_among};

/// For each comparison that chooses the order of headers.
const TIME_LIMIT: Duration = Duration::from_secs(1);

/// Marks of tracked changes in properties. A copy of the properties must not repeat them.
const MARKS: &str =
    "ins del moveFrom moveTo rPrChange pPrChange trPrChange tcPrChange cellIns cellDel cellMerge";

pub(super) struct Original<'a> {
    pub(super) file: &'a [u8],
    pub(super) text: String,
    pub(super) trace: Trace,
    /// One for each part of the trace.
    pub(super) trees: Vec<Tree>,
    parents: Vec<Vec<u32>>,
    pub(super) namespace: String,
    pub(super) own: Own,
}

impl<'a> Original<'a> {
    pub(super) fn read(file: &'a [u8]) -> Result<Self, Unfit> {
        Self::read_in(file, MarginOrder::Sections)
    }

    /// Reads the headers and footers in the order that a stored text has. No version records it.
    pub(super) fn read_like(file: &'a [u8], text: &str) -> Result<Self, Unfit> {
        let original = Self::read(file)?;
        let roots = original.trees.iter().flat_map(|tree| tree.top().children());
        let margins = roots.filter(|it| is_among("hdr ftr", it.name())).count();
        if original.text == text || margins < 2 {
            return Ok(original);
        }
        let linked = Self::read_in(file, MarginOrder::Links)?;
        let distance = |own: &str| -> usize {
            let hunks = clauses::hunks(own, text, Instant::now() + TIME_LIMIT);
            hunks.iter().map(|[from, to]| from.len() + to.len()).sum()
        };
        let is_nearer =
            linked.text != original.text && distance(&linked.text) < distance(&original.text);
        Ok(if is_nearer { linked } else { original })
    }

    pub(super) fn read_in(file: &'a [u8], order: MarginOrder) -> Result<Self, Unfit> {
        let mut trace = Trace::on(order);
        let text = check::text(file, &mut trace)?;
        let draft = Draft { original: file, ..Draft::default() };
        let mut trees = Vec::new();
        for part in &trace.parts {
            trees.push(draft.tree(&part.entry)?.ok_or(Unfit::Unusual)?);
        }
        let mut namespaces = trees.iter().map(|tree| {
            let root =
                tree.top().children().next().filter(|it| it.full_name().starts_with("w:"))?;
            Some(root.attribute("w").map_or_else(|| comments::WORD.to_owned(), Into::into))
        });
        let namespace = namespaces.next().flatten().ok_or(Unfit::Unusual)?;
        if namespaces.any(|found| found.is_none()) {
            return Err(Unfit::Unusual);
        }
        let comments = match comments::entry(&draft, &trace.parts[0].entry)? {
            Some(entry) => draft.tree(&entry)?,
            None => None,
        };
        let elements = trees.iter().chain(&comments).flat_map(|tree| tree.top().descendants());
        let named = elements.filter(|element| element.full_name().starts_with("w:"));
        let last_id = named.filter_map(|element| element.number::<u32>("id")).max();
        let own = Own::above(last_id.unwrap_or(0).into());
        let parents = trees.iter().map(Tree::parents).collect();
        Ok(Self { file, text, trace, trees, parents, namespace, own })
    }

    /// Whether another file has the same text, as [`check::lines`] sees it.
    pub(super) fn has_text_of(&self, other: &[u8]) -> Result<bool, Unfit> {
        let text = check::text(other, &mut Trace::on(self.trace.margin_order))?;
        Ok(check::lines(&text).eq(check::lines(&self.text)))
    }

    pub(super) fn element(&self, token: &Token) -> Element<'_> {
        self.trees[token.part].element(token.node)
    }

    /// The elements around that of a token, from its parent on.
    pub(super) fn ancestors(&self, token: &Token) -> impl Iterator<Item = Element<'_>> + use<'_> {
        let parents = &self.parents[token.part];
        let tree = &self.trees[token.part];
        let parent = |node: &usize| Some(parents[*node] as usize).filter(|parent| *parent > 0);
        std::iter::successors(parent(&token.node), parent).map(|node| tree.element(node))
    }

    pub(super) fn ancestor(&self, token: &Token, name: &str) -> Option<Element<'_>> {
        self.ancestors(token).find(|element| element.name() == name)
    }

    /// The properties of the run of a token, for a new run.
    pub(super) fn run_properties(&self, token: &Token) -> String {
        let properties = self.ancestor(token, "r").and_then(|run| run.child("rPr"));
        properties.map(|it| format!("<w:rPr>{}</w:rPr>", copied(Some(it), ""))).unwrap_or_default()
    }
}

/// The children of some properties, without tracked changes and without those that `omitted` names.
pub(super) fn copied(properties: Option<Element<'_>>, omitted: &str) -> String {
    let all = properties.into_iter().flat_map(Element::children);
    let kept = all.filter(|it| !is_among(MARKS, it.name()) && !is_among(omitted, it.name()));
    kept.map(Element::source).collect()
}
