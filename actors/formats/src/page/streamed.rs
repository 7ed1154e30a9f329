//! Puts the parts that React streams at the end of a page into their places, as its scripts would.

use std::collections::HashMap;

use dom_query::{Document, NodeData, NodeRef};
use memchr::memmem;

/// Deepest place that takes a part. Parts in parts could otherwise make a tree of any depth.
const DEPTH_MAX: usize = 128;
/// Bytes of a call in which its first two arguments are looked for.
const CALL_BYTES_MAX: usize = 128;

/// Follows the calls in `html`: `$RC("B:0","S:0")` and `$RR` replace a fallback, and `$RS("S:1","P:1")` a placeholder.
pub(super) fn assemble(document: &Document, html: &str) {
    let mut calls =
        memmem::find_iter(html.as_bytes(), b"$R").filter_map(|at| call(&html[at + 2..])).peekable();
    if calls.peek().is_none() {
        return;
    }
    let named = document.select("[id*=':']");
    let mut nodes: HashMap<String, NodeRef<'_>> =
        named.nodes().iter().filter_map(|node| Some((node.id_attr()?.into(), *node))).collect();
    for Call { place, part } in calls {
        let (Some(place), Some(part)) = (nodes.remove(place), nodes.remove(part)) else { continue };
        let around = place.ancestors(Some(DEPTH_MAX));
        if around.len() >= DEPTH_MAX || around.iter().any(|outer| outer.id == part.id) {
            part.remove_attr("hidden");
            continue;
        }
        if place.prev_sibling().and_then(comment).is_some_and(|text| text == "$?") {
            remove_fallback(place);
        }
        part.children().iter().for_each(|child| place.insert_before(child));
        place.remove_from_parent();
    }
}

/// Whether a comment begins or ends a part that may be replaced.
pub(super) fn is_boundary(comment: &str) -> bool {
    matches!(comment, "$" | "$?" | "$!" | "/$")
}

/// The ids in a call.
struct Call<'a> {
    place: &'a str,
    part: &'a str,
}

fn call(text: &str) -> Option<Call<'_>> {
    let mut pieces = text[..text.floor_char_boundary(CALL_BYTES_MAX)].split('"');
    let name = pieces.next()?;
    let first = pieces.next()?;
    let second = pieces.nth(1)?;
    match name {
        "C(" | "R(" => Some(Call { place: first, part: second }),
        "S(" => Some(Call { place: second, part: first }),
        _ => None,
    }
}

/// Removes the nodes from a place to the comment that ends it.
fn remove_fallback(place: NodeRef<'_>) {
    let mut open = 0;
    while let Some(next) = place.next_sibling() {
        match comment(next).as_deref() {
            Some("/$") if open == 0 => return,
            Some("/$") => open -= 1,
            Some(text) if is_boundary(text) => open += 1,
            Some(_) | None => {}
        }
        next.remove_from_parent();
    }
}

fn comment(node: NodeRef<'_>) -> Option<String> {
    node.query(|node| {
        if let NodeData::Comment { contents } = &node.data {
            Some(contents.to_string())
        } else {
            None
        }
    })?
}
