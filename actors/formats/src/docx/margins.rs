//! The order of the headers and of the footers. Programs name and list their entries anew whenever they save a file,
//! so only the sections give an order that lasts.

use std::collections::HashMap;

use crate::ooxml::Link;
use crate::xml::Tree;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum MarginOrder {
    #[default]
    Sections,
    /// That of the links of the main entry. Texts that earlier releases have stored have it.
    Links,
}

/// Sorts entries by the first section that refers to each. Those without a section come last.
pub(super) fn by_sections(entries: &[String], document: &Tree, links: &[Link]) -> Vec<String> {
    let targets: HashMap<_, _> = links.iter().map(|link| (&*link.id, &link.entry)).collect();
    let mut ranks = HashMap::new();
    for section in document.top().all("sectPr") {
        let mut references: Vec<_> = section.children().collect();
        references.sort_by_key(|it| (it.has("type", "even"), it.has("type", "first")));
        for entry in references.iter().filter_map(|it| targets.get(&*it.attribute("id")?)) {
            let next = ranks.len();
            ranks.entry(*entry).or_insert(next);
        }
    }
    let mut sorted = entries.to_vec();
    sorted.sort_by_key(|entry| ranks.get(entry).copied().unwrap_or(usize::MAX));
    sorted
}
