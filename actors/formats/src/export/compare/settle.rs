//! Accepts some changes of a comparison, and rejects the others. Invariant: the id of each mark, modulo
//! [`CHANGES_MAX`], is the id of its change. Stored comparisons depend on that.

use std::collections::{BTreeSet, HashSet};

use super::notes::renumber;
use super::package::{document, links_of};
use crate::export::original::Original;
use crate::export::pack::{Draft, FORMAT};
use crate::export::{Unfit, resolve};
use crate::xml::{Element, Tree};

pub(super) const CHANGES_MAX: u32 = 1 << 16;
/// Keeps the ids below 2³¹, as Word needs them.
const SERIALS: u32 = 30_000;

pub(super) fn mark_id(change: u32, serial: u32) -> u32 {
    (serial % SERIALS + 1) * CHANGES_MAX + change % CHANGES_MAX
}

/// A comparison with these changes accepted, and all others rejected.
pub(in crate::export) fn settle(file: &[u8], accepted: &BTreeSet<u32>) -> Result<Vec<u8>, Unfit> {
    settled(&Original::read(file)?, accepted)
}

pub(super) fn settled(original: &Original<'_>, accepted: &BTreeSet<u32>) -> Result<Vec<u8>, Unfit> {
    let mut draft = Draft { original: original.file, ..Draft::default() };
    let is_accepted = |mark: Element<'_>| {
        mark.number::<u32>("id").is_some_and(|id| accepted.contains(&(id % CHANGES_MAX)))
    };
    let mut lost_notes = HashSet::new();
    for (part, tree) in original.trace.parts.iter().zip(&original.trees) {
        let Some(xml) = resolve::decided(tree, is_accepted) else { continue };
        let after = Tree::parse(xml.clone(), FORMAT)?;
        draft.entries.insert(part.entry.clone(), xml);
        if !lost_notes.is_empty() {
            remove(&mut draft, &part.entry, |it| {
                note(it.name(), it).is_some_and(|note| lost_notes.contains(&note))
            })?;
        }
        lost_notes.extend(&cited(tree) - &cited(&after));
        // The reader shows a chart for as long as there is a link to it.
        let lost_links = &linked(tree) - &linked(&after);
        if !lost_links.is_empty() {
            remove(&mut draft, &links_of(&part.entry), |it| {
                it.attribute("Id").is_some_and(|id| lost_links.contains(&*id))
            })?;
        }
    }
    for part in &original.trace.parts[1..] {
        renumber(&mut draft, &original.trace.parts[0].entry, &part.entry)?;
    }
    Ok(draft.pack()?)
}

fn note(kind: &str, element: Element<'_>) -> Option<String> {
    Some(format!("{kind} {}", element.attribute("id")?))
}

fn cited(tree: &Tree) -> HashSet<String> {
    tree.top()
        .descendants()
        .filter_map(|it| note(it.name().strip_suffix("Reference")?, it))
        .collect()
}

fn linked(tree: &Tree) -> HashSet<String> {
    let elements = tree
        .top()
        .descendants()
        .filter(|it| it.tag().contains("r:") && !it.name().ends_with("Reference"));
    elements
        .flat_map(Element::attributes)
        .filter(|(name, _)| name.starts_with("r:"))
        .map(|(_, id)| id.into_owned())
        .collect()
}

/// Removes children of the root of an entry.
fn remove(
    draft: &mut Draft<'_>,
    entry: &str,
    is_lost: impl Fn(Element<'_>) -> bool,
) -> Result<(), Unfit> {
    let tree = draft.tree(entry)?;
    if let Some(root) = tree.as_ref().and_then(|tree| tree.top().children().next()) {
        let content: String =
            root.children().filter(|it| !is_lost(*it)).map(Element::source).collect();
        draft.entries.insert(entry.to_owned(), document(&[root], &content));
    }
    Ok(())
}
