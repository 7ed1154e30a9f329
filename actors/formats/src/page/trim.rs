//! Shortens HTML in one pass before it is parsed. Scripts, styles, menus and unused attributes are most of a page.
//! The time of the parser grows with the square of the depth, so tags below [`DEPTH_MAX`] go too; their text stays.

use memchr::{memchr, memmem};

use super::prepare::names_note;
use super::streamed::is_boundary;
use crate::html::elements::needs_end_tag;

const DEPTH_MAX: usize = 96;

/// The parts that stay although most extractions have no use for them.
#[derive(Clone, Copy)]
pub(super) struct Keeps {
    pub(super) menus: bool,
    /// The content of `noscript` and `noframes`.
    pub(super) fallbacks: bool,
}

pub(super) fn trim(html: &str, keeps: Keeps) -> String {
    let mut out = String::with_capacity(html.len() / 2);
    let mut rest = html;
    let mut name = String::new();
    let mut open = OpenElements::default();
    let mut in_pre = false;
    let mut in_cell = false;
    while let Some(at) = memchr(b'<', rest.as_bytes()) {
        let is_indent = at > 0 && !in_pre && rest[..at].trim_ascii_start().is_empty();
        out.push_str(if is_indent { " " } else { &rest[..at] });
        rest = &rest[at + 1..];
        if rest.starts_with("!--") {
            let end = memmem::find(rest.as_bytes(), b"-->");
            if let Some(comment) =
                end.and_then(|end| rest.get(3..end)).filter(|text| is_boundary(text))
            {
                out.extend(["<!--", comment, "-->"]);
            }
            rest = end.map_or("", |end| &rest[end + 3..]);
            continue;
        }
        let is_end = rest.starts_with('/');
        let tag = &rest[usize::from(is_end)..];
        if !tag.starts_with(|first: char| first.is_ascii_alphabetic()) {
            out.push_str(if rest.starts_with(['!', '?', '/']) { "<" } else { "&lt;" });
            continue;
        }
        let (written, attributes) = split(tag, ends_name);
        written.clone_into(&mut name);
        name.make_ascii_lowercase();
        let start = out.len();
        out.extend([if is_end { "</" } else { "<" }, &name]);
        in_cell = if matches!(&*name, "td" | "th") { !is_end } else { in_cell && name != "table" };
        rest = copy_attributes(attributes, in_cell, &mut out);
        in_pre = if name == "pre" { !is_end } else { in_pre };
        match name.as_str() {
            _ if out.ends_with("/>") && !is_end && needs_end_tag(&name) => {
                out.truncate(out.len() - 2);
                out.extend(["></", &name, ">"]);
            }
            // The parser would drop the body of a page with a frameset, and a frame outside of one.
            "frame" if !is_end => {
                out.insert(start + 1, 'i');
                out.push_str("</iframe>");
            }
            "noscript" | "noframes" if keeps.fallbacks => out.truncate(start),
            "script" | "style" | "noscript" | "noframes" | "title" if !is_end => {
                let (text, after) = rest.split_at(end_tag(rest, &name));
                if name == "title"
                    || ["ld+json", "math/tex"].iter().any(|kind| out[start..].contains(kind))
                {
                    out.extend([text, "</", &name, ">"]);
                } else {
                    out.truncate(start);
                }
                rest = after.split_once('>').map_or("", |(_, after)| after);
            }
            "frameset" | "link" | "source" | "path" | "use" | "g" => out.truncate(start),
            "aside" | "nav" | "svg"
                if is_end
                    && !keeps.menus
                    && !in_cell
                    && open.is_innermost(written)
                    && !open.may_be_note(&out) =>
            {
                out.truncate(open.elements.pop().map_or(start, |(_, start)| start));
            }
            _ if is_leaf(&name) || open.keeps(written, is_end, start) => {}
            _ => out.replace_range(start.., " "),
        }
    }
    out + rest
}

/// The contents of all `noscript` elements, trimmed.
pub(super) fn fallbacks(html: &str) -> String {
    let keeps = Keeps { menus: true, fallbacks: true };
    let elements = raw_elements(html).filter(|element| element.is("noscript"));
    trim(&elements.map(|element| element.text).collect::<String>(), keeps)
}

/// A `script` or a `noscript`, whose content [`trim`] drops.
pub(super) struct RawElement<'a> {
    name: &'a str,
    pub(super) attributes: &'a str,
    pub(super) text: &'a str,
}

impl RawElement<'_> {
    pub(super) fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }
}

pub(super) fn raw_elements(html: &str) -> impl Iterator<Item = RawElement<'_>> {
    let mut rest = html;
    std::iter::from_fn(move || {
        loop {
            rest = rest.split_once('<')?.1;
            if rest.starts_with("!--") {
                rest = rest.split_once("-->")?.1;
                continue;
            }
            let (name, tag) = split(rest, |byte| ends_name(byte) || byte == b'<');
            if name.eq_ignore_ascii_case("script") || name.eq_ignore_ascii_case("noscript") {
                let (attributes, content) = tag.split_once('>')?;
                let (text, after) = content.split_at(end_tag(content, name));
                rest = after;
                return Some(RawElement { name, attributes, text });
            }
        }
    })
}

/// An estimate of the parser's stack.
#[derive(Default)]
struct OpenElements<'a> {
    /// The name of each, and its position in the output.
    elements: Vec<(&'a str, usize)>,
    /// Start tags that were dropped and have not ended.
    dropped: usize,
}

impl<'a> OpenElements<'a> {
    fn is_innermost(&self, name: &str) -> bool {
        self.dropped == 0 && self.elements.last().is_some_and(|(last, _)| *last == name)
    }

    /// Whether the innermost element is an aside in an article, or one whose tag in `out` names a note or nothing.
    fn may_be_note(&self, out: &str) -> bool {
        let Some(&("aside", start)) = self.elements.last() else { return false };
        let tag = out[start..].split('>').next().unwrap_or_default();
        tag == "<aside"
            || names_note(tag)
            || self.elements.iter().any(|(name, _)| matches!(*name, "article" | "main"))
    }

    fn keeps(&mut self, name: &'a str, is_end: bool, position: usize) -> bool {
        if is_end && self.dropped > 0 {
            self.dropped -= 1;
            return false;
        }
        if is_end {
            let start = self.elements.iter().rposition(|(open, _)| open.eq_ignore_ascii_case(name));
            self.elements.truncate(start.unwrap_or(DEPTH_MAX));
        } else if self.elements.len() < DEPTH_MAX {
            self.elements.push((name, position));
        } else {
            self.dropped += 1;
        }
        self.dropped == 0
    }
}

/// Whether an element adds no depth when it is repeated: it is empty, or the next one ends it.
#[rustfmt::skip]
fn is_leaf(name: &str) -> bool {
    matches!(name, "a" | "area" | "base" | "br" | "col" | "dd" | "dt" | "embed" | "hr" | "img" | "input" | "li" | "meta"
        | "option" | "p" | "param" | "td" | "th" | "tr" | "track" | "wbr"
        | "circle" | "ellipse" | "line" | "polygon" | "polyline" | "rect" | "stop")
}

#[rustfmt::skip]
fn is_used(attribute: &str) -> bool {
    matches!(attribute, "aria-hidden" | "aria-modal" | "class" | "colspan" | "content" | "datetime" | "hidden" | "href"
        | "id" | "itemprop" | "lang" | "name" | "property" | "rel" | "role" | "rowspan" | "src" | "start" | "style"
        | "http-equiv" | "type" | "aria-controls" | "aria-expanded" | "data" | "srcdoc"
        | "checked" | "multiple" | "reversed" | "selected" | "value"
        | "close" | "display" | "linethickness" | "notation" | "open" | "separators")
        || (attribute.bytes().any(|byte| byte.is_ascii_uppercase()) && is_used(&attribute.to_ascii_lowercase()))
}

/// Copies the used attributes and the end of a tag, and returns the text after the tag. In a cell, the description of
/// a picture may be all of the text.
fn copy_attributes<'a>(mut rest: &'a str, in_cell: bool, out: &mut String) -> &'a str {
    loop {
        let (gap, attribute) = split(rest, |byte| !byte.is_ascii_whitespace() && byte != b'/');
        if attribute.is_empty() || attribute.starts_with('>') {
            out.push_str(if gap.ends_with('/') { " />" } else { ">" });
            return attribute.get(1..).unwrap_or_default();
        }
        let (name, after) = split(attribute, |byte| ends_name(byte) || byte == b'=');
        rest = after.trim_ascii_start().strip_prefix('=').map_or(after, skip_value);
        if is_used(name)
            || (in_cell
                && ["alt", "aria-label", "title"]
                    .iter()
                    .any(|label| name.eq_ignore_ascii_case(label)))
        {
            out.extend([" ", &attribute[..attribute.len() - rest.len()]]);
        }
    }
}

fn skip_value(text: &str) -> &str {
    let text = text.trim_ascii_start();
    match text.as_bytes() {
        [quote @ (b'"' | b'\''), value @ ..] => {
            memchr(*quote, value).map_or("", |end| &text[end + 2..])
        }
        _ => split(text, |byte| byte.is_ascii_whitespace() || byte == b'>').1,
    }
}

/// The position of the first end tag with this name, or the end of the text.
fn end_tag(text: &str, name: &str) -> usize {
    let is_named = |at: &usize| {
        text.get(at + 2..at + 2 + name.len()).is_some_and(|found| found.eq_ignore_ascii_case(name))
    };
    memmem::find_iter(text.as_bytes(), b"</").find(is_named).unwrap_or(text.len())
}

fn ends_name(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == b'/' || byte == b'>'
}

fn split(text: &str, is_end: impl Fn(u8) -> bool) -> (&str, &str) {
    text.split_at(text.bytes().position(is_end).unwrap_or(text.len()))
}
