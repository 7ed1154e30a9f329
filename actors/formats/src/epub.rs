//! EPUB: the chapters in reading order. Other pages, the tables of contents and the metadata are hidden text.

use std::collections::{HashMap, HashSet};
use std::io::{Read, Seek};

use crate::archive::{Archive, resolve};
use crate::content::{Joined, Unread};
use crate::error::ReadError;
use crate::lines::Lines;
use crate::package::{FONTS, Media, PICTURES, Package, RECORDINGS, UNKNOWN};
use crate::sink::Sink;
use crate::xml::{Element, Tree, is_among};
use crate::{flow, html, markup};

pub(crate) const CONTAINER: &str = "META-INF/container.xml";
/// Lists the encrypted entries. In many books these are only fonts.
const ENCRYPTION: &str = "META-INF/encryption.xml";
const KNOWN: [&str; 5] =
    ["mimetype", CONTAINER, ENCRYPTION, "META-INF/signatures.xml", "META-INF/rights.xml"];
const STYLES: &str = "css xpgt";
const MISSING: &str = "it is missing from the book";

struct Book<'a, R> {
    package: Package<'a, R>,
    encrypted: HashSet<String>,
    media: Media,
}

pub(crate) fn read(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let container = archive.tree(CONTAINER)?;
    let entry = container.top().all("rootfile").find_map(|root| root.attribute("full-path"));
    let entry =
        entry.ok_or_else(|| ReadError::damaged("EPUB", "the list of chapters is missing"))?;
    let publication = archive.tree(&entry)?;
    let chapters = chapters(&entry, &publication);
    let encrypted = encrypted(archive)?;
    if !chapters.is_empty() && chapters.iter().all(|name| encrypted.contains(name)) {
        return Err(ReadError::Encrypted);
    }
    let mut book =
        Book { package: Package::new(archive, sink), encrypted, media: Media::default() };
    book.read_chapters(&chapters);
    for name in book.package.archive.names().to_vec() {
        if !book.package.is_claimed(&name) && !book.package.archive.is_blank(&name) {
            book.account(&name, sink);
        }
    }
    book.report_missing(&entry, &publication);
    book.media.report(&mut book.package.content);
    sink.whole(book.package.content)
}

fn chapters(entry: &str, publication: &Tree) -> Vec<String> {
    let located = |item: Element<'_>| {
        Some((item.attribute("id")?.into_owned(), resolve(entry, &item.attribute("href")?)?))
    };
    let mut items: HashMap<_, _> = publication.top().all("item").filter_map(located).collect();
    publication
        .top()
        .all("itemref")
        .filter_map(|place| items.remove(&*place.attribute("idref")?))
        .collect()
}

fn encrypted(archive: &mut Archive<impl Read + Seek>) -> Result<HashSet<String>, ReadError> {
    if !archive.has(ENCRYPTION) {
        return Ok(HashSet::new());
    }
    let list = archive.tree(ENCRYPTION)?;
    Ok(list
        .top()
        .all("CipherReference")
        .filter_map(|entry| resolve("", &entry.attribute("URI")?))
        .collect())
}

fn ending(name: &str) -> String {
    name.rsplit('.').next().unwrap_or(name).to_ascii_lowercase()
}

impl<R: Read + Seek> Book<'_, R> {
    fn read_chapters(&mut self, chapters: &[String]) {
        let mut gap = "";
        for name in chapters {
            let text = match &*ending(name) {
                "svg" => self.drawn_page(name).into(),
                ending if is_among(PICTURES, ending) => {
                    let is_new = self.package.archive.has(name) && self.package.claim(name);
                    self.media.pictures += usize::from(is_new);
                    continue;
                }
                _ => self.page(name),
            };
            if !text.is_empty() {
                self.package.content.show(&**name, Lines::from_iter([gap.to_owned().into(), text]));
                gap = "\n";
            }
        }
    }

    /// Reports the entries of the manifest and the spine that the archive lacks, unless they cannot hold text.
    fn report_missing(&mut self, entry: &str, publication: &Tree) {
        let mut ids = HashSet::new();
        for item in publication.top().all("item") {
            ids.extend(item.attribute("id"));
            let Some(link) = item.attribute("href") else { continue };
            let name = resolve(entry, &link).unwrap_or_else(|| link.into_owned());
            let ending = ending(&name);
            let may_have_text = !is_among(FONTS, &ending) && !is_among(STYLES, &ending);
            if may_have_text && !self.package.archive.has(&name) && self.package.claim(&name) {
                self.package.content.leave_out(name, MISSING);
            }
        }
        let spine = publication.top().all("itemref").filter_map(|place| place.attribute("idref"));
        for id in spine.filter(|id| !ids.contains(id)) {
            self.package.content.leave_out(format_args!("chapter {id}"), MISSING);
        }
    }

    /// The text of a page. A damaged or encrypted page is unread.
    fn page(&mut self, name: &str) -> Lines {
        if !self.package.claim(name) {
            return Lines::default();
        }
        let page = if self.encrypted.contains(name) {
            Err(ReadError::Encrypted)
        } else {
            self.package.archive.text(name)
        };
        let page = page.and_then(|page| html::without_pictures(&page));
        let content = &mut self.package.content;
        let page = page.map_err(|error| content.leave_out(name, error)).unwrap_or_default();
        let Joined { text, blocks, unread, .. } = page.join(self.package.with_hidden);
        for Unread { part, reason } in unread {
            content.leave_out(format_args!("{name}: {part}"), reason);
        }
        Lines::of(text, blocks)
    }

    /// The text elements of a page in SVG. It also counts as a picture, because letters may be drawn as paths.
    fn drawn_page(&mut self, name: &str) -> String {
        let Some(tree) = self.package.open(name) else { return String::new() };
        self.media.pictures += 1;
        let mut lines = String::new();
        for text in tree.top().all("text") {
            lines.push_str(&markup::text(text));
            text.take();
        }
        self.package.close(name, &tree);
        flow::trimmed(&lines)
    }

    fn account(&mut self, name: &str, sink: &Sink<'_>) {
        let with_hidden = self.package.with_hidden;
        let ending = ending(name);
        match &*ending {
            _ if KNOWN.contains(&name) || is_among(FONTS, &ending) => {}
            _ if is_among(STYLES, &ending) => {}
            _ if is_among(PICTURES, &ending) => self.media.pictures += 1,
            _ if is_among(RECORDINGS, &ending) => self.media.recordings += 1,
            "js" => self.package.content.leave_out("scripts", "scripts are not read"),
            "htm" | "html" | "xhtml" | "ncx" | "opf" | "plist" | "pls" | "smil" | "xml" | "txt"
                if !with_hidden => {}
            "htm" | "html" | "xhtml" => {
                let text = self.page(name);
                self.package.content.hide(name, text);
            }
            "ncx" | "opf" | "plist" | "pls" | "smil" | "xml" => {
                self.package
                    .open(name)
                    .into_iter()
                    .for_each(|tree| self.package.close(name, &tree));
            }
            "txt" => {
                let text = self.package.nested(name, sink).unwrap_or_default();
                self.package.content.hide(name, text);
            }
            _ => self.package.content.leave_out(name, UNKNOWN),
        }
    }
}
