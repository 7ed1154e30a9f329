//! HTML: all text of a page, also that of navigation and of elements that a style hides.

use std::collections::HashSet;

use dom_query::Document;

use crate::content::Content;
use crate::error::ReadError;
use crate::flow::UNMARKED;
use crate::lines::Lines;
use crate::package::Media;

mod charset;
mod controls;
pub(crate) mod elements;
mod lines;
pub(crate) mod lists;
mod marks;
mod markup;
mod math;
pub(crate) mod notation;
pub(crate) mod table;

pub(crate) use charset::{declared_encoding, media_type_encoding};
use elements::{is_among, needs_end_tag};
use lines::Reading;

/// The time of the parser grows with the square of the depth. Browsers stop at this depth, too.
const DEPTH_MAX: usize = 512;
const VOID: &str = "area base br col embed frame hr img input link meta param source track wbr";
const FURNITURE: &str = "nav, body > footer, [role=navigation], [role=banner], [role=contentinfo]";
/// Elements whose end tag may be left out.
const SELF_ENDING: &str = "a dd dt li option p rp rt tbody td th thead tr";

/// Whether a text begins as a web page does.
pub(crate) fn is_page(head: &str) -> bool {
    let begin = head.trim_start().chars().take(400).collect::<String>().to_ascii_lowercase();
    begin.starts_with('<') && (begin.contains("<!doctype html") || begin.contains("<html"))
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

/// The text of a page as the part `body`, and its comments, code and attributes as hidden text.
///
/// Marks such as `~~` and `^` can split a sentence, so each paragraph that has them is also hidden text without them.
pub(crate) fn content(html: &str) -> Result<Content, ReadError> {
    let document = parse(html)?;
    let media = Media { pictures: markup::linked_pictures(&document), recordings: 0 };
    let mut content = account(&document, html);
    media.report(&mut content);
    Ok(content)
}

/// The main content of a page. Unless `extraction` is sure of it, the page only loses the parts that it marks as
/// menus, banners and footers.
pub(crate) fn main_content(
    html: &str,
    extraction: fn(&str) -> Option<Content>,
) -> Result<Content, ReadError> {
    let document = parse(html)?;
    let media = Media { pictures: markup::linked_pictures(&document), recordings: 0 };
    let main = document.select("main, [role=main]");
    let mut content = match main.nodes() {
        [only] if only.normalized_char_count() > 0 => {
            let title = document.select_single("head > title").html();
            let title = if main.select("h1").exists() { "" } else { &title };
            let page = Document::from(format!("{title}{}", only.html()));
            page.select("nav, [role=navigation]").remove();
            account(&page, html)
        }
        _ if let Some(content) = extraction(html) => content,
        _ => {
            let length = document.root().normalized_char_count();
            let furniture = document.select(FURNITURE);
            // A table of contents is all menu.
            if furniture.nodes().iter().map(|node| node.normalized_char_count()).sum::<usize>()
                < length * 9 / 10
            {
                furniture.remove();
            }
            account(&document, html)
        }
    };
    media.report(&mut content);
    Ok(content)
}

/// The [`content`] of a page whose container reports the pictures that the page refers to.
pub(crate) fn without_pictures(html: &str) -> Result<Content, ReadError> {
    Ok(account(&parse(html)?, html))
}

fn parse(html: &str) -> Result<Document, ReadError> {
    check_depth(html)?;
    Ok(Document::from(with_end_tags(html)))
}

fn account(document: &Document, html: &str) -> Content {
    let mut content = Content::default();
    markup::take(document.root(), &mut content);
    if document.select_single("frameset").exists() {
        // The parser drops all text in and after a frameset.
        content.hide(markup::PART, html.to_owned());
    }
    let unmarked = [Reading::All, Reading::Standing]
        .map(|reading| lines::paragraphs(document.root(), reading));
    let rewritten = notation::rewrite(document.root());
    let visible = lines::paragraphs(document.root(), Reading::Numbered);
    let mut body = Lines::default();
    for (kind, text) in &visible {
        body.push_block(
            *kind,
            if body.is_empty() { text.trim_start_matches(' ') } else { text },
            None,
        );
        body.push_str("\n");
    }
    content.show("body", body.trimmed());
    let mut seen: HashSet<&String> = visible.iter().map(|(_, text)| text).collect();
    for text in unmarked
        .iter()
        .flatten()
        .map(|(_, text)| text)
        .chain(&rewritten.removed)
        .filter(|text| seen.insert(text))
    {
        content.hide(UNMARKED, text.trim().to_owned());
    }
    rewritten.unread.iter().for_each(|unread| content.leave_out(&unread.part, &unread.reason));
    content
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
        if let Some(name) = name.filter(|name| needs_end_tag(name)) {
            closed.extend(["</", name, ">"]);
        }
    }
    closed
}
