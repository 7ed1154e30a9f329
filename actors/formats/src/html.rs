//! HTML: all text of a page, also that of navigation and of elements that a style hides.

use dom_query::{Document, NodeData, NodeRef};
use encoding_rs::Encoding;

use crate::content::Content;
use crate::error::ReadError;

/// The time of the parser grows with the square of the depth. Browsers stop at this depth, too.
const DEPTH_MAX: usize = 512;
/// Bytes at the start of a page in which its encoding is looked for.
const HEAD_BYTES: usize = 4_096;
const VOID: &str = "area base br col embed frame hr img input link meta param source track wbr";
/// Elements whose end tag may be left out.
const SELF_ENDING: &str = "a dd dt li option p rp rt tbody td th thead tr";
/// Elements whose content is not markup.
const RAW_TEXT: &str = "iframe noembed noframes noscript script style textarea title xmp";
/// Elements that begin and end a line. Other elements may be inside a word.
const BLOCKS: &str = "address article aside blockquote br button caption dd details div dt figcaption footer form \
    h1 h2 h3 h4 h5 h6 header hr li main nav option p pre section summary td textarea th title tr";
/// Attributes with text for people or models, beside those that begin with `data-`.
const TEXT_ATTRIBUTES: &str =
    "alt aria-description aria-label content placeholder srcdoc title value";

fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// Whether a text begins as a web page does.
pub(crate) fn is_page(head: &str) -> bool {
    let begin = head.trim_start().chars().take(400).collect::<String>().to_ascii_lowercase();
    begin.starts_with('<') && (begin.contains("<!doctype html") || begin.contains("<html"))
}

/// The encoding that the head of a page names. `None` for UTF-8, because a page that was saved as UTF-8 often keeps
/// the declaration of its first encoding.
pub(crate) fn declared_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    if str::from_utf8(bytes).is_ok() {
        return None;
    }
    charset(&String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD_BYTES)]))
}

/// The encoding after the first `charset=`.
pub(crate) fn charset(text: &str) -> Option<&'static Encoding> {
    let text = text.to_ascii_lowercase();
    let name = text.split_once("charset=")?.1.trim_start_matches(['"', '\'']);
    Encoding::for_label(name.split(['"', '\'', ';', ' ', '/', '>']).next()?.as_bytes())
}

/// Refuses endless nesting before it costs time. The depth is an estimate; the limits of the process cover the rest.
pub fn check_depth(html: &str) -> Result<(), ReadError> {
    let mut open: Vec<String> = Vec::new();
    for tag in html.split('<').skip(1) {
        let (is_end, tag) = tag.strip_prefix('/').map_or((false, tag), |tag| (true, tag));
        let Some((tag, _)) = tag.split_once('>') else { continue };
        let name =
            tag.split([' ', '\t', '\r', '\n', '/']).next().unwrap_or_default().to_ascii_lowercase();
        let is_in_code = open.last().is_some_and(|last| last == "script" || last == "style");
        if is_end && (!is_in_code || open.last() == Some(&name)) {
            open.truncate(open.iter().rposition(|other| *other == name).unwrap_or(open.len()));
        }
        let is_element = name.starts_with(|first: char| first.is_ascii_alphabetic());
        if is_end || is_in_code || !is_element || tag.ends_with('/') || is_among(VOID, &name) {
            continue;
        }
        if is_among(SELF_ENDING, &name) {
            let ends = |other: &String| *other == name || is_among("dl ol table ul", other);
            let sibling = open.iter().rposition(ends).filter(|&at| open[at] == name);
            open.truncate(sibling.unwrap_or(open.len()));
        }
        open.push(name);
        if open.len() > DEPTH_MAX {
            return Err(ReadError::TooDeep);
        }
    }
    Ok(())
}

/// The text collected so far. Comments, code and attributes go last, so that they do not split a sentence.
#[derive(Default)]
struct Texts {
    visible: String,
    hidden: Vec<String>,
}

/// The text of a page as the part `body`, and its comments, code and attributes as hidden text.
pub(crate) fn content(html: &str) -> Result<Content, ReadError> {
    check_depth(html)?;
    let document = Document::from(with_end_tags(html));
    let mut texts = Texts::default();
    texts.take(document.root(), false);
    let mut content = Content::of("body", texts.visible.trim().to_owned());
    texts.hidden.iter().for_each(|text| content.hide("markup", text.trim().to_owned()));
    Ok(content)
}

/// XHTML has `<title/>` and `<script …/>`, after which a parser of HTML takes the rest of the page as their content.
fn with_end_tags(html: &str) -> String {
    let mut closed = String::with_capacity(html.len());
    for piece in html.split_inclusive("/>") {
        closed.push_str(piece);
        let tag = piece
            .rsplit_once('<')
            .and_then(|(_, tag)| tag.strip_suffix("/>"))
            .filter(|tag| !tag.contains('>'));
        let name = tag.and_then(|tag| tag.split_whitespace().next());
        if let Some(name) = name.filter(|name| is_among(RAW_TEXT, name)) {
            closed.extend(["</", name, ">"]);
        }
    }
    closed
}

impl Texts {
    fn take(&mut self, node: NodeRef<'_>, keeps_spaces: bool) {
        let name = node.node_name().unwrap_or_default();
        let mut content = node;
        node.query(|node| match &node.data {
            NodeData::Text { contents } if keeps_spaces => self.visible.push_str(contents),
            NodeData::Text { contents } => self.push_words(contents),
            NodeData::Comment { contents } => self.hidden.push(contents.to_string()),
            NodeData::Element(element) => {
                content.id = element.template_contents.unwrap_or(content.id)
            }
            NodeData::Document
            | NodeData::Fragment
            | NodeData::Doctype { .. }
            | NodeData::ProcessingInstruction { .. } => {}
        });
        for attribute in node.attrs() {
            let name = &*attribute.name.local;
            if is_among(TEXT_ATTRIBUTES, name) || name.starts_with("data-") {
                self.hidden.push(attribute.value.to_string());
            }
        }
        if matches!(&*name, "script" | "style") {
            return self.hidden.push(node.text().to_string());
        }
        let is_block = is_among(BLOCKS, &name);
        if is_block {
            self.end_line();
        }
        for child in content.children_it(false) {
            self.take(child, keeps_spaces || &*name == "pre");
        }
        if is_block {
            self.end_line();
        }
    }

    fn push_words(&mut self, text: &str) {
        for next in text.chars() {
            if !next.is_ascii_whitespace() {
                self.visible.push(next);
            } else if !self.visible.ends_with([' ', '\n']) {
                self.visible.push(' ');
            }
        }
    }

    fn end_line(&mut self) {
        self.visible.truncate(self.visible.trim_ascii_end().len());
        self.visible.push('\n');
    }
}
