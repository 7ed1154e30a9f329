//! The archive of a comparison: the old file, with the links and the entries that it takes from the new one.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{Cursor, Write as _};

use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{DateTime, ZipWriter};

use crate::archive::{Archive, resolve};
use crate::error::ReadError;
use crate::export::comments::{KINDS, LINKS, MEDIA_TYPE, TYPES};
use crate::export::markup::{DECLARATION, escaped};
use crate::export::pack::{Draft, FORMAT};
use crate::xml::{Element, Tree};

const TYPES_ENTRY: &str = "[Content_Types].xml";

#[derive(Clone)]
pub(super) struct Link {
    pub(super) kind: String,
    target: String,
    /// `None` for a link that leaves the file.
    pub(super) entry: Option<String>,
}

pub(super) struct Package<'a> {
    pub(super) draft: Draft<'a>,
    new: &'a [u8],
    /// Begins the new names and ids, which so differ from those of earlier comparisons.
    prefix: String,
    /// The new links of each entry, by their ids.
    links: BTreeMap<String, BTreeMap<String, String>>,
    types: String,
    /// Entries of the new file that are still to be copied.
    wanted: Vec<String>,
}

impl<'a> Package<'a> {
    pub(super) fn new(old: &'a [u8], new: &'a [u8]) -> Self {
        let draft = Draft { original: old, ..Draft::default() };
        let prefix = format!("c{:08x}", super::source::hash(old) as u32);
        Self {
            draft,
            new,
            prefix,
            links: BTreeMap::new(),
            types: String::new(),
            wanted: Vec::new(),
        }
    }

    /// A name that the old file does not have, in the same folder.
    pub(super) fn renamed(&self, entry: &str) -> String {
        let (folder, file) = split(entry);
        format!("{folder}{}{file}", self.prefix)
    }

    /// Gives an entry a link of the new file, and returns its id.
    pub(super) fn import(&mut self, from: &str, id: &str, link: &Link) -> String {
        let id = format!("{}{id}", self.prefix);
        self.copy_link(from, &id, link);
        id
    }

    /// Links the main entry to a new one of a kind such as `footer`, and returns the id of the link.
    pub(super) fn declare(&mut self, main: &str, entry: &str, kind: &str) -> String {
        let id = format!("{}{kind}{}", self.prefix, self.types.len());
        self.add_type(entry, &format!("{MEDIA_TYPE}.{kind}+xml"));
        self.add_link(main, &id, &format!("{KINDS}/{kind}"), &target(main, entry));
        id
    }

    pub(super) fn pack(mut self) -> Result<Vec<u8>, ReadError> {
        let types = Draft { original: self.new, ..Draft::default() }.tree(TYPES_ENTRY)?;
        let mut copies = BTreeMap::new();
        let mut seen = HashSet::new();
        while let Some(entry) = self.wanted.pop() {
            if !seen.insert(entry.clone()) {
                continue;
            }
            let name = self.renamed(&entry);
            let sorted: BTreeMap<_, _> = links(self.new, &entry)?.into_iter().collect();
            sorted.iter().for_each(|(id, link)| self.copy_link(&name, id, link));
            if let Some(media_type) = types.as_ref().and_then(|types| media_type(types, &entry)) {
                self.add_type(&name, &media_type);
            }
            copies.insert(name, bytes(self.new, &entry)?);
        }
        for (entry, links) in self.links {
            let xml: String = links.into_values().collect();
            append(&mut self.draft, &links_of(&entry), "Relationships", LINKS, &xml)?;
        }
        if !self.types.is_empty() {
            append(&mut self.draft, TYPES_ENTRY, "Types", TYPES, &self.types)?;
        }
        with_entries(self.draft.pack()?, copies).map_err(|error| ReadError::damaged(FORMAT, error))
    }

    fn copy_link(&mut self, from: &str, id: &str, link: &Link) {
        let target = match &link.entry {
            Some(entry) => target(from, &self.renamed(entry)),
            None => format!(r#"Target="{}" TargetMode="External""#, escaped(&link.target)),
        };
        self.wanted.extend(link.entry.clone());
        self.add_link(from, id, &link.kind, &target);
    }

    fn add_link(&mut self, from: &str, id: &str, kind: &str, target: &str) {
        let xml =
            format!(r#"<Relationship Id="{}" Type="{}" {target}/>"#, escaped(id), escaped(kind));
        self.links.entry(from.to_owned()).or_default().insert(id.to_owned(), xml);
    }

    fn add_type(&mut self, entry: &str, media_type: &str) {
        self.types += &format!(
            r#"<Override PartName="/{}" ContentType="{}"/>"#,
            escaped(entry),
            escaped(media_type)
        );
    }
}

/// The links of an entry by their ids.
pub(super) fn links(file: &[u8], entry: &str) -> Result<HashMap<String, Link>, ReadError> {
    let tree = Draft { original: file, ..Draft::default() }.tree(&links_of(entry))?;
    let link = |element: Element<'_>| {
        let target = element.attribute("Target")?.into_owned();
        let entry = resolve(entry, &target)
            .filter(|_| !element.has("TargetMode", "External") && !target.starts_with('#'));
        Some((
            element.attribute("Id")?.into_owned(),
            Link { kind: element.attribute("Type")?.into_owned(), target, entry },
        ))
    };
    Ok(tree.iter().flat_map(|tree| tree.top().all("Relationship")).filter_map(link).collect())
}

pub(super) fn bytes(file: &[u8], entry: &str) -> Result<Vec<u8>, ReadError> {
    Archive::open(Cursor::new(file), FORMAT)?.bytes(entry)
}

pub(super) fn links_of(entry: &str) -> String {
    let (folder, file) = split(entry);
    format!("{folder}_rels/{file}.rels")
}

/// An entry with this content. Its root is like the first of `roots`, and has the namespaces of them all.
pub(super) fn document(roots: &[Element<'_>], content: &str) -> String {
    let mut attributes: BTreeMap<&str, String> = BTreeMap::new();
    for (name, value) in roots.iter().flat_map(|root| root.attributes()) {
        let known = attributes.entry(name).or_insert_with(|| value.clone().into_owned());
        for prefix in value.split_whitespace().filter(|_| name.ends_with(":Ignorable")) {
            if !known.split(' ').any(|it| it == prefix) {
                known.extend([" ", prefix]);
            }
        }
    }
    let name = roots.first().map_or("", |root| root.full_name());
    let tag = attributes.iter().fold(name.to_owned(), |tag, (name, value)| {
        format!(r#"{tag} {name}="{}""#, escaped(value))
    });
    format!("{DECLARATION}<{tag}>{content}</{name}>")
}

fn split(entry: &str) -> (&str, &str) {
    entry.split_at(entry.rfind('/').map_or(0, |slash| slash + 1))
}

fn target(from: &str, entry: &str) -> String {
    let path = entry.strip_prefix(split(from).0).map_or_else(|| format!("/{entry}"), String::from);
    format!(r#"Target="{}""#, escaped(&path))
}

fn media_type(types: &Tree, entry: &str) -> Option<String> {
    let extension = entry.rsplit('.').next()?;
    let own = types.top().all("Override").find(|it| it.has("PartName", &format!("/{entry}")));
    let is_usual = |it: &Element<'_>| {
        it.attribute("Extension").is_some_and(|it| it.eq_ignore_ascii_case(extension))
    };
    Some(
        own.or_else(|| types.top().all("Default").find(is_usual))?
            .attribute("ContentType")?
            .into_owned(),
    )
}

fn append(
    draft: &mut Draft<'_>,
    entry: &str,
    root: &str,
    namespace: &str,
    xml: &str,
) -> Result<(), ReadError> {
    let tree = draft.tree(entry)?;
    let xml = match tree.as_ref().and_then(|tree| tree.top().children().next()) {
        Some(root) => {
            document(&[root], &(root.children().map(Element::source).collect::<String>() + xml))
        }
        None => format!(r#"{DECLARATION}<{root} xmlns="{namespace}">{xml}</{root}>"#),
    };
    draft.entries.insert(entry.to_owned(), xml);
    Ok(())
}

fn with_entries(file: Vec<u8>, entries: BTreeMap<String, Vec<u8>>) -> ZipResult<Vec<u8>> {
    if entries.is_empty() {
        return Ok(file);
    }
    let mut zip = ZipWriter::new_append(Cursor::new(file))?;
    for (name, bytes) in entries {
        zip.start_file(name, SimpleFileOptions::default().last_modified_time(DateTime::DEFAULT))?;
        zip.write_all(&bytes)?;
    }
    Ok(zip.finish()?.into_inner())
}
