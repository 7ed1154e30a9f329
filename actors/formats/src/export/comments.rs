//! The comments of a DOCX: reads them, replaces them, or adds those of a redline's revisions.

mod anchors;
mod merge;
mod places;
mod read;
mod splice;
mod strip;
mod write;

pub(super) use self::merge::{Selection, note_on_copies};
pub(super) use self::read::read;
pub(super) use self::write::replace;
use super::markup::{DECLARATION, Marks, content};
use super::pack::Draft;
use super::redline::Fate;
use crate::archive::resolve;
use crate::error::ReadError;
use crate::xml::Element;

pub(super) const WORD: &str = "http://schemas.openxmlformats.org/wordprocessingml/2006/main";
pub(super) const LINKS: &str = "http://schemas.openxmlformats.org/package/2006/relationships";
pub(super) const KINDS: &str =
    "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
pub(super) const TYPES: &str = "http://schemas.openxmlformats.org/package/2006/content-types";
pub(super) const MEDIA_TYPE: &str =
    "application/vnd.openxmlformats-officedocument.wordprocessingml";
/// The counterpart of [`KINDS`] in the strict variant of the standard.
const STRICT_KINDS: &str = "http://purl.oclc.org/ooxml/officeDocument/relationships";
const CONTENT_TYPES: &str = "[Content_Types].xml";
/// Stands between a comment and its words, if they are outside of the body.
const MARGIN: &str = "\nIn a note, header or footer: ";

/// The entry with the comments of the entry `main`, if it links to one.
pub(super) fn entry(draft: &Draft<'_>, main: &str) -> Result<Option<String>, ReadError> {
    linked(draft, main, "comments")
}

fn linked(draft: &Draft<'_>, main: &str, kind: &str) -> Result<Option<String>, ReadError> {
    let Some(links) = draft.tree(&links_of(main))? else { return Ok(None) };
    let mut all = links.top().all("Relationship");
    let link = all.find(|it| kind_of(*it) == kind);
    Ok(link.and_then(|link| resolve(main, &link.attribute("Target")?)))
}

/// Writes the comments that have anchors. `namespace` is that of the entry `main`.
pub(super) fn add(
    draft: &mut Draft<'_>,
    main: &str,
    namespace: &str,
    marks: &Marks<'_>,
) -> Result<(), ReadError> {
    if marks.comments.is_empty() {
        return Ok(());
    }
    let name = match entry(draft, main)? {
        Some(name) => name,
        None => declare(draft, main, kinds(namespace), "comments")?,
    };
    let mut xml = String::new();
    for (&revision, id) in &marks.comments {
        let text = marks.revisions.get(revision).and_then(|found| found.comment.as_deref());
        xml +=
            &format!(r#"<w:comment xmlns:w="{namespace}" w:id="{id}"{}>"#, marks.origin(revision));
        for line in text.unwrap_or_default().lines() {
            xml += &format!("<w:p><w:r>{}</w:r></w:p>", content(line, Fate::Kept));
        }
        xml += "</w:comment>";
    }
    append(draft, &name, &format!(r#"w:comments xmlns:w="{namespace}""#), &xml)
}

/// Adds the link and the media type of a new entry, and returns its name. `kind` begins with `comments`.
fn declare(
    draft: &mut Draft<'_>,
    main: &str,
    kinds: &str,
    kind: &str,
) -> Result<String, ReadError> {
    let name = format!("{}{kind}.xml", &main[..folder_bytes(main)]);
    let id = kind.replace("comments", "skepComments");
    let link = format!(r#"<Relationship Id="{id}" Type="{kinds}/{kind}" Target="{kind}.xml"/>"#);
    append(draft, &links_of(main), &format!(r#"Relationships xmlns="{LINKS}""#), &link)?;
    let part = format!("/{name}");
    let types = draft.tree(CONTENT_TYPES)?;
    if !types.is_some_and(|it| it.top().all("Override").any(|it| it.has("PartName", &part))) {
        let xml = format!(r#"<Override PartName="{part}" ContentType="{MEDIA_TYPE}.{kind}+xml"/>"#);
        append(draft, CONTENT_TYPES, &format!(r#"Types xmlns="{TYPES}""#), &xml)?;
    }
    Ok(name)
}

/// Appends to the root element of an entry. A missing entry gets a root with the tag `new`.
fn append(draft: &mut Draft<'_>, name: &str, new: &str, xml: &str) -> Result<(), ReadError> {
    let tree = draft.tree(name)?;
    let root = tree.as_ref().and_then(|tree| tree.top().children().next());
    let tag = root.map_or(new, |root| root.tag());
    let old: String = root.iter().flat_map(|root| root.children()).map(|it| it.source()).collect();
    let end = tag.split_ascii_whitespace().next().unwrap_or(tag);
    draft.entries.insert(name.to_owned(), format!("{DECLARATION}<{tag}>{old}{xml}</{end}>"));
    Ok(())
}

fn kinds(namespace: &str) -> &'static str {
    if namespace == WORD { KINDS } else { STRICT_KINDS }
}

fn is_anchor(element: Element<'_>) -> bool {
    matches!(element.name(), "commentRangeStart" | "commentRangeEnd" | "commentReference")
}

/// The last word of the type of a link.
fn kind_of(link: Element<'_>) -> String {
    link.attribute("Type").unwrap_or_default().rsplit('/').next().unwrap_or_default().to_owned()
}

fn links_of(entry: &str) -> String {
    let (folder, file) = entry.split_at(folder_bytes(entry));
    format!("{folder}_rels/{file}.rels")
}

fn folder_bytes(entry: &str) -> usize {
    entry.rfind('/').map_or(0, |slash| slash + 1)
}
