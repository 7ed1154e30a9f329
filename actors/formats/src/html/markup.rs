//! Accounts for the parts of a page that are not its text: comments, code, attributes, frames and embedded pictures.

use std::collections::HashSet;

use dom_query::{Document, NodeData, NodeRef};

use super::elements::{FRAMES, children, frame_source, is_among};
use crate::content::Content;

pub(super) const PART: &str = "markup";
/// Attributes with text for people or models, beside those that begin with `data-`.
const TEXT_ATTRIBUTES: &str = "abbr alt alttext aria-description aria-label content href label placeholder srcdoc summary title value";
/// Any other attribute is read if it has this many plain words, or letters beyond ASCII.
const PROSE_WORDS_MIN: usize = 3;

pub(super) fn take(node: NodeRef<'_>, content: &mut Content) {
    node.query(|node| {
        if let NodeData::Comment { contents } = &node.data {
            content.hide(PART, contents.trim().to_owned());
        }
    });
    for attribute in node.attrs() {
        let name = &*attribute.name.local;
        if is_among(TEXT_ATTRIBUTES, name)
            || name.starts_with("data-")
            || is_prose(&attribute.value)
        {
            content.hide(PART, attribute.value.trim().to_owned());
        }
    }
    match &*node.node_name().unwrap_or_default() {
        "script" | "style" => return content.hide(PART, node.text().trim().to_owned()),
        "img" if node.attr("src").is_some_and(|source| source.starts_with("data:")) => {
            content.leave_out("embedded picture", "pictures are not read");
        }
        name if FRAMES.split(", ").any(|frame| frame == name) => {
            if let Some(source) = frame_source(node) {
                content.leave_out(format_args!("frame {source}"), "its content is in another file");
            }
        }
        _ => {}
    }
    children(node).for_each(|child| take(child, content));
}

/// Counts the distinct pictures in other files. An embedded picture and an attachment of a mail have their own entries.
pub(super) fn linked_pictures(document: &Document) -> usize {
    let source = |picture: &NodeRef<'_>| {
        let names = ["src", "srcset", "data-src", "href"];
        names
            .into_iter()
            .filter_map(|name| picture.attr(name))
            .map(String::from)
            .find(|link| !link.is_empty())
    };
    let pictures = document.select("img, image");
    let sources = pictures.nodes().iter().filter_map(source);
    let linked = sources.filter(|link| !link.starts_with("data:") && !link.starts_with("cid:"));
    linked.collect::<HashSet<_>>().len()
}

fn is_prose(value: &str) -> bool {
    let is_word =
        |word: &&str| word.len() > 1 && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    !value.is_ascii() || value.split_ascii_whitespace().filter(is_word).count() >= PROSE_WORDS_MIN
}
