//! The parts that DOCX and PPTX have in common: links between entries, drawings, charts and formulas.

mod chart;
pub(crate) mod drawing;
pub(crate) mod math;

use std::collections::BTreeMap;
use std::io::{Read, Seek};

use crate::archive::resolve;
use crate::lines::Lines;
use crate::package::Package;
use crate::sink::Sink;
use crate::xml::{Element, is_among};

/// Elements that place another entry in a document.
const PLACEHOLDERS: &str = "altChunk chart OLEObject objectEmbed oleObj relIds";

/// A link from one entry to another.
pub(crate) struct Link {
    pub(crate) id: String,
    /// The last word of its type, such as `slide`.
    pub(crate) kind: String,
    pub(crate) entry: String,
}

/// The links of an entry. The final account reads the same list for its external links.
pub(crate) fn links(package: &mut Package<'_, impl Read + Seek>, entry: &str) -> Vec<Link> {
    let (folder, file) = entry.split_at(entry.rfind('/').map_or(0, |slash| slash + 1));
    let name = format!("{folder}_rels/{file}.rels");
    if !package.archive.has(&name) {
        return Vec::new();
    }
    let tree = package.archive.tree(&name).map_err(|error| package.content.leave_out(&name, error));
    let Ok(tree) = tree else { return Vec::new() };
    let link = |element: Element<'_>| {
        Some(Link {
            id: element.attribute("Id").unwrap_or_default().into_owned(),
            kind: element.attribute("Type")?.rsplit('/').next()?.to_owned(),
            entry: resolve(entry, &element.attribute("Target")?)?,
        })
    };
    let internal =
        tree.top().all("Relationship").filter(|link| !link.has("TargetMode", "External"));
    internal.filter_map(link).collect()
}

/// The id of the link that an element has. A slide also has an `id` without a prefix, which is no link.
pub(crate) fn link_id(element: Element<'_>) -> Option<String> {
    let is_link = |name: &str| name.ends_with(":id") || name.ends_with(":dm");
    element.attributes().find(|(name, _)| is_link(name)).map(|(_, id)| id.into_owned())
}

/// The branch of an `AlternateContent` that a current program shows.
pub(crate) fn chosen(alternatives: Element<'_>) -> Option<Element<'_>> {
    alternatives.children().next()
}

/// The lines of the diagrams, charts and files that an entry links to, until the reader reaches their places.
#[derive(Default)]
pub(crate) struct Objects {
    by_id: BTreeMap<String, Object>,
}

struct Object {
    link: Link,
    lines: String,
}

impl Objects {
    pub(crate) fn read(
        package: &mut Package<'_, impl Read + Seek>,
        entry: &str,
        sink: &Sink<'_>,
    ) -> Self {
        let mut by_id = BTreeMap::new();
        for link in links(package, entry) {
            if by_id.contains_key(&link.id) {
                continue;
            }
            let lines = match &*link.kind {
                "diagramData" => drawn(package, &link, "diagrams", |top| {
                    drawing::lines(top, &mut Self::default()).into_parts().0
                }),
                "chart" | "chartEx" => drawn(package, &link, "charts", chart::lines),
                "aFChunk" | "oleObject" | "package" => package.nested(&link.entry, sink),
                _ => None,
            };
            by_id.extend(lines.map(|lines| (link.id.clone(), Object { link, lines })));
        }
        Self { by_id }
    }

    /// Appends the object that this element places, if it places one.
    pub(crate) fn place(&mut self, element: Element<'_>, lines: &mut Lines) {
        if !self.by_id.is_empty() && is_among(PLACEHOLDERS, element.name()) {
            let object = link_id(element).and_then(|id| self.by_id.remove(&id));
            object.inspect(|object| lines.push_str(&object.lines));
        }
    }

    /// Hides the objects that have no visible place. Returns the lines of inserted pages, which are a part of the body.
    pub(crate) fn close(self, package: &mut Package<'_, impl Read + Seek>) -> String {
        let mut inserted = String::new();
        for Object { link, lines } in self.by_id.into_values() {
            if link.kind == "aFChunk" {
                inserted.push_str(&lines);
            } else {
                package.content.hide(link.entry, lines);
            }
        }
        inserted
    }
}

fn drawn(
    package: &mut Package<'_, impl Read + Seek>,
    link: &Link,
    part: &str,
    read: fn(Element<'_>) -> String,
) -> Option<String> {
    let tree = package.open(&link.entry)?;
    let lines = read(tree.top());
    package.close(part, &tree);
    Some(lines.split_inclusive('\n').filter(|line| !line.trim().is_empty()).collect())
}
