//! DOCX: a line for each paragraph of the body, then of notes, headers and footers.

use std::collections::BTreeSet;
use std::io::{Read, Seek};

use quick_xml::escape::unescape;
use quick_xml::events::Event;

use crate::archive::{Archive, attribute};
use crate::error::ReadError;
use crate::sink::Sink;
use crate::{epub, html};

pub(crate) const BODY: &str = "word/document";
const LINKS: &str = "word/_rels/document.xml.rels";
const COMMENTS: &str = "word/comments";
/// Beginnings of the names of entries with text, in the order in which they are read.
const PARTS: [&str; 6] =
    [BODY, "word/footnotes", "word/endnotes", "word/header", "word/footer", COMMENTS];

/// The text collected so far. Hidden text goes after the visible text, so that it does not split a sentence.
#[derive(Default)]
struct Texts {
    visible: String,
    hidden: String,
    /// Local names of the open elements.
    open: Vec<String>,
}

pub(crate) fn read(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let with_hidden = sink.options.with_hidden;
    let (names, mut texts) = (archive.names().to_vec(), Texts::default());
    for part in PARTS.into_iter().filter(|part| with_hidden || *part != COMMENTS) {
        for name in names.iter().filter(|name| name.starts_with(part) && name.ends_with(".xml")) {
            archive.walk(name, |event| texts.take(&event))?;
        }
    }
    for name in inserted(archive)? {
        let ending = name.rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
        if !["htm", "html", "xhtml", "txt"].contains(&&*ending) || !names.contains(&name) {
            sink.note(format!("the inserted part {name} is not read"))?;
            continue;
        }
        let content = archive.text(&name)?;
        texts.visible.push_str(&html::text(&content, with_hidden)?);
        texts.visible.push('\n');
    }
    if with_hidden {
        texts.visible.push_str(&texts.hidden);
    }
    texts.visible.truncate(texts.visible.trim_end().len());
    let mut content = crate::content::Content::of("body", texts.visible);
    let chunks = inserted(archive)?;
    let is_read =
        |name: &str| PARTS.iter().any(|part| name.starts_with(part)) || chunks.contains(name);
    content.append(crate::package::account(archive, sink, is_read));
    sink.whole(content)
}

/// The entries that Word inserts when it opens the file. Converters put a whole page of HTML there.
fn inserted(archive: &mut Archive<impl Read + Seek>) -> Result<BTreeSet<String>, ReadError> {
    if !archive.names().iter().any(|name| name == LINKS) {
        return Ok(BTreeSet::new());
    }
    let links = epub::elements(archive, LINKS, "Relationship", ["Type", "Target"])?;
    let chunks = links.iter().filter(|[kind, _]| kind.ends_with("/aFChunk"));
    Ok(chunks.filter_map(|[_, target]| epub::resolve(BODY, target)).collect())
}

impl Texts {
    fn take(&mut self, event: &Event<'_>) {
        let parent = self.open.last().map_or("", String::as_str);
        let is_text = matches!(parent, "t" | "delText" | "instrText");
        match event {
            Event::Start(element) => {
                let name = element.local_name().into_inner();
                match (parent, name) {
                    ("r", "tab") => self.push("\t"),
                    ("r", "br" | "cr") => self.push("\n"),
                    ("r", "noBreakHyphen") => self.push("-"),
                    // Word writes an emoji as its number, and as text only in the fallback.
                    (_, "symEx") => {
                        let number = attribute(element, "w16se:char")
                            .and_then(|hex| u32::from_str_radix(&hex, 16).ok());
                        self.push(&String::from_iter(number.and_then(char::from_u32)));
                    }
                    (_, "docPr") => {
                        self.hidden.extend(attribute(element, "descr").map(|text| text + "\n"))
                    }
                    _ => {}
                }
                self.open.push(name.to_owned());
            }
            Event::End(_) => {
                if matches!(parent, "p" | "del" | "instrText") {
                    self.push("\n");
                }
                self.open.pop();
            }
            Event::Text(_) | Event::CData(_) if is_text => self.push(event),
            Event::GeneralRef(name) if is_text => {
                let reference = format!("&{};", &**name);
                self.push(unescape(&reference).as_deref().unwrap_or(&reference));
            }
            Event::Text(_)
            | Event::CData(_)
            | Event::GeneralRef(_)
            | Event::Empty(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_)
            | Event::Eof => {}
        }
    }

    fn push(&mut self, text: &str) {
        // A fallback repeats a text box for older programs.
        let hides =
            |name: &String| matches!(name.as_str(), "del" | "moveFrom" | "instrText" | "Fallback");
        let target = if self.open.iter().any(hides) { &mut self.hidden } else { &mut self.visible };
        target.push_str(text);
    }
}
