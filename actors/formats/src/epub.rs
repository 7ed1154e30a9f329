//! EPUB: the chapters in reading order.

use std::io::{Read, Seek};

use quick_xml::events::Event;
use url::Url;

use crate::archive::{Archive, attribute};
use crate::error::ReadError;
use crate::html;

pub(crate) const CONTAINER: &str = "META-INF/container.xml";
/// Lists the encrypted entries. In many books these are only fonts.
const ENCRYPTION: &str = "META-INF/encryption.xml";

pub(crate) fn text(
    archive: &mut Archive<impl Read + Seek>,
    with_hidden: bool,
) -> Result<String, ReadError> {
    let missing = |part| ReadError::damaged("EPUB", format!("{part} is missing"));
    let packages = elements(archive, CONTAINER, "rootfile", ["full-path"])?;
    let [package] = packages.first().ok_or_else(|| missing("the list of chapters"))?;
    let spine = elements(archive, package, "itemref", ["idref"])?;
    let place = |id: &String| spine.iter().position(|[chapter]| chapter == id);
    let mut items = elements(archive, package, "item", ["id", "href", "media-type"])?;
    items.retain(|[id, _, media]| place(id).is_some() || with_hidden && media.contains("html"));
    items.sort_by_cached_key(|[id, ..]| place(id).unwrap_or(usize::MAX));
    let mut encrypted = Vec::new();
    if archive.names().iter().any(|name| name == ENCRYPTION) {
        encrypted = elements(archive, ENCRYPTION, "CipherReference", ["URI"])?;
    }
    let mut chapters = Vec::new();
    for [_, href, _] in items {
        let name = resolve(package, &href).ok_or_else(|| missing("a chapter"))?;
        if encrypted.iter().any(|[uri]| resolve("", uri).as_ref() == Some(&name)) {
            return Err(ReadError::Encrypted);
        }
        chapters.push(html::text(&archive.text(&name)?, with_hidden)?);
    }
    Ok(chapters.join("\n\n"))
}

/// Some attributes of all elements with a name.
pub(crate) fn elements<const N: usize>(
    archive: &mut Archive<impl Read + Seek>,
    entry: &str,
    name: &str,
    attributes: [&str; N],
) -> Result<Vec<[String; N]>, ReadError> {
    let mut found = Vec::new();
    archive.walk(entry, |event| {
        if let Event::Start(element) = event
            && element.local_name().into_inner() == name
        {
            found.push(attributes.map(|name| attribute(&element, name).unwrap_or_default()));
        }
    })?;
    Ok(found)
}

/// The name of the entry that a link in the entry `base` refers to.
pub(crate) fn resolve(base: &str, link: &str) -> Option<String> {
    let path =
        Url::from_file_path(format!("/{base}")).ok()?.join(link).ok()?.to_file_path().ok()?;
    Some(path.to_str()?.trim_start_matches('/').to_owned())
}
