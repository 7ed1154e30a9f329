//! ODT and ODP: the body or the slides, then notes, headers and footers. All other text is hidden.

mod body;
mod lists;
mod styles;

use std::collections::{HashMap, HashSet};
use std::io::{Read, Seek};

use structure::{Kind, Place};

use self::body::Body;
use self::styles::Styles;
use crate::archive::{Archive, resolve};
use crate::error::ReadError;
use crate::flow;
use crate::package::{Package, Review};
use crate::sink::Sink;
use crate::xml::{Element, Tree};

const CONTENT: &str = "content.xml";
const STYLES: &str = "styles.xml";
const MANIFEST: &str = "META-INF/manifest.xml";
const HIDDEN: &str = "hidden text";
/// Beginnings of the media types that this reader takes. Templates and master documents have longer ones.
const MEDIA_TYPES: [&str; 2] =
    ["application/vnd.oasis.opendocument.text", "application/vnd.oasis.opendocument.presentation"];

pub(crate) fn is_document(archive: &mut Archive<impl Read + Seek>) -> bool {
    let media_type = archive.text("mimetype").unwrap_or_default();
    MEDIA_TYPES.iter().any(|known| media_type.starts_with(known))
}

pub(crate) fn read(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    if archive.text(MANIFEST).is_ok_and(|manifest| manifest.contains(":encryption-data")) {
        return Err(ReadError::Encrypted);
    }
    let content = archive.tree(CONTENT)?;
    let mut package = Package::new(archive, sink);
    package.claim(CONTENT);
    let common = if package.archive.has(STYLES) { package.open(STYLES) } else { None };
    let styles = Styles::read(common.iter().chain([&content]).map(Tree::top));
    let mut body = Body::new(styles, objects(&mut package, content.top(), sink));
    let root =
        content.top().children().filter_map(|root| root.child("body")).flat_map(Element::children);
    for document in root {
        if document.name() == "presentation" {
            read_slides(document, &mut body, &mut package);
        } else {
            package.content.show("body", body.lines(document).trimmed());
            package.content.show("notes", flow::trimmed(&std::mem::take(&mut body.notes)));
            common.iter().for_each(|common| read_margins(common.top(), &mut body, &mut package));
        }
    }
    package.content.show("notes", flow::trimmed(&body.notes));
    package.content.hide(flow::UNMARKED, flow::trimmed(&body.unmarked));
    package.close(HIDDEN, &content);
    common.iter().for_each(|common| package.close("templates", common));
    let mut unplaced: Vec<_> = body.objects.into_iter().collect();
    unplaced.sort();
    unplaced.into_iter().for_each(|(name, lines)| package.content.hide(name, lines));
    review(content.top()).report(sink)?;
    package.finish(sink)
}

fn read_slides(
    presentation: Element<'_>,
    body: &mut Body,
    package: &mut Package<'_, impl Read + Seek>,
) {
    let slides = presentation.children().filter(|child| child.name() == "page");
    for (number, slide) in (1..).zip(slides) {
        if !body.styles.is_hidden_slide(slide) {
            package.content.show(
                format!("slide {number}"),
                body.lines(slide).trimmed().at(&Place::Slide(number)),
            );
        }
    }
}

/// Reads the headers and footers. Page styles often repeat them, so each text is shown once.
fn read_margins(top: Element<'_>, body: &mut Body, package: &mut Package<'_, impl Read + Seek>) {
    let pages =
        top.children().filter_map(|root| root.child("master-styles")).flat_map(Element::children);
    let mut seen = HashSet::new();
    for margin in pages.flat_map(Element::children).filter(|margin| !margin.has("display", "false"))
    {
        let Some(part) =
            ["header", "footer"].into_iter().find(|part| margin.name().starts_with(part))
        else {
            continue;
        };
        let lines = body.lines(margin).trimmed().with_kind(Kind::Margin);
        if seen.insert((*lines).to_owned()) {
            package.content.show(part, lines);
        }
    }
}

/// The lines of the formulas, charts and embedded files, by the link to them.
fn objects(
    package: &mut Package<'_, impl Read + Seek>,
    top: Element<'_>,
    sink: &Sink<'_>,
) -> HashMap<String, String> {
    let mut objects = HashMap::new();
    for object in
        top.descendants().filter(|element| matches!(element.name(), "object" | "object-ole"))
    {
        let Some(link) = object.attribute("href") else { continue };
        let Some(name) = resolve("", &link) else { continue };
        let inner = format!("{}/{CONTENT}", name.trim_end_matches('/'));
        let lines = if package.archive.has(&inner) {
            embedded(package, &inner)
        } else if package.archive.has(&name) {
            package.nested(&name, sink)
        } else {
            None
        };
        objects.extend(lines.map(|lines| (link.into_owned(), lines)));
    }
    objects
}

fn embedded(package: &mut Package<'_, impl Read + Seek>, entry: &str) -> Option<String> {
    let tree = package.open(entry)?;
    let lines = match tree.top().child("math") {
        // The annotation is the formula as its author typed it, such as `1 over 12`.
        Some(formula) => formula.all("annotation").next().unwrap_or(formula).take(),
        None => {
            let mut body = Body::new(Styles::read([tree.top()].into_iter()), HashMap::new());
            body.lines(tree.top()).into_parts().0 + &body.notes
        }
    };
    package.close("embedded objects", &tree);
    Some(format!("{}\n", lines.trim_end()))
}

fn review(top: Element<'_>) -> Review {
    let count = |name| top.all(name).count();
    Review {
        insertions: count("insertion"),
        deletions: count("deletion"),
        comments: count("annotation"),
        ..Review::default()
    }
}
