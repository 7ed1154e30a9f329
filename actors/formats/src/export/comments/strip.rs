//! Removes the comments of a DOCX, with their anchors, their pictures and the list of their authors.

use std::collections::BTreeSet;
use std::io::Cursor;

use super::{CONTENT_TYPES, is_anchor, kind_of, links_of};
use crate::archive::{Archive, resolve};
use crate::error::ReadError;
use crate::export::markup::DECLARATION;
use crate::export::pack::{Draft, FORMAT};
use crate::xml::{Element, Tree, is_among};

/// The kinds of links to entries about comments, which are also the usual names of those entries.
const KINDS: &str = "comments commentsExtended commentsIds commentsExtensible people documenttasks";

/// An entry with the links of another one.
struct Links {
    name: String,
    tree: Tree,
}

/// A file without comments keeps its bytes.
pub(super) fn strip(file: &[u8]) -> Result<Vec<u8>, ReadError> {
    let mut archive = Archive::open(Cursor::new(file), FORMAT)?;
    let names = archive.names().to_vec();
    let mut all_links = Vec::new();
    for name in names.iter().filter(|name| name.ends_with(".rels")) {
        all_links.push(Links { name: name.clone(), tree: archive.tree(name)? });
    }
    let removed = entries(&names, &all_links);
    let mut draft = Draft { original: file, ..Draft::default() };
    for links in all_links.iter().filter(|links| !removed.contains(&links.name)) {
        let is_gone =
            |link: Element<'_>| links.target(link).is_some_and(|it| removed.contains(&it));
        draft.entries.extend(without(&links.tree, is_gone).map(|xml| (links.name.clone(), xml)));
    }
    let is_type = |element: Element<'_>| {
        element.attribute("PartName").is_some_and(|it| removed.contains(it.trim_start_matches('/')))
    };
    for name in names.iter().filter(|name| name.ends_with(".xml") && !removed.contains(*name)) {
        let xml = archive.text(name)?;
        if name == CONTENT_TYPES || xml.contains("commentR") {
            let xml = without(&Tree::parse(xml, FORMAT)?, |it| is_type(it) || has_only_anchors(it));
            draft.entries.extend(xml.map(|xml| (name.clone(), xml)));
        }
    }
    if removed.is_empty() && draft.entries.is_empty() {
        return Ok(file.to_vec());
    }
    draft.pack_without(&removed)
}

/// The entries about comments, and those that only they link to.
fn entries(names: &[String], all_links: &[Links]) -> BTreeSet<String> {
    let is_usual = |name: &&String| {
        let stem = name.strip_prefix("word/").and_then(|rest| rest.strip_suffix(".xml"));
        stem.is_some_and(|stem| is_among(KINDS, stem))
    };
    let mut removed: BTreeSet<_> = names.iter().filter(is_usual).cloned().collect();
    for links in all_links {
        let about = links.all().filter(|link| is_among(KINDS, &kind_of(*link)));
        removed.extend(about.filter_map(|link| links.target(link)));
    }
    let own_links: BTreeSet<_> = removed.iter().map(|name| links_of(name)).collect();
    let mut attached = BTreeSet::new();
    let mut needed = BTreeSet::new();
    for links in all_links {
        let targets = if own_links.contains(&links.name) { &mut attached } else { &mut needed };
        targets.extend(links.all().filter_map(|link| links.target(link)));
    }
    removed.extend(attached.difference(&needed).cloned().chain(own_links));
    removed
}

impl Links {
    fn all(&self) -> impl Iterator<Item = Element<'_>> {
        self.tree.top().all("Relationship")
    }

    fn target(&self, link: Element<'_>) -> Option<String> {
        let target = link.attribute("Target").filter(|_| !link.has("TargetMode", "External"))?;
        resolve(&self.name.replace("_rels/", ""), &target)
    }
}

/// A tracked change around an anchor would keep the name of the comment's author.
fn has_only_anchors(element: Element<'_>) -> bool {
    if !matches!(element.name(), "r" | "ins" | "del" | "moveFrom" | "moveTo") {
        return is_anchor(element);
    }
    let mut content = element.children().filter(|child| child.name() != "rPr").peekable();
    content.peek().is_some() && content.all(has_only_anchors)
}

/// The XML of an entry without some elements; `None` if it has none of them.
fn without(tree: &Tree, is_gone: impl Fn(Element<'_>) -> bool) -> Option<String> {
    let gone = tree.top().descendants().filter(|element| is_gone(*element));
    let gone: Vec<_> = gone.map(Element::index).collect();
    (!gone.is_empty()).then(|| {
        let mut xml = DECLARATION.to_owned();
        push_children(tree.top(), &gone, &mut xml);
        xml
    })
}

fn push_children(parent: Element<'_>, gone: &[usize], xml: &mut String) {
    for child in parent.children() {
        if !child.has_any(gone) {
            xml.push_str(child.source());
        } else if gone.binary_search(&child.index()).is_err() {
            xml.extend(["<", child.tag(), ">"]);
            push_children(child, gone, xml);
            xml.extend(["</", child.full_name(), ">"]);
        }
    }
}
