//! Compares an article with its page, to find the sentences, notes and frames that Readability left out of it.

use std::collections::HashSet;

use dom_query::{NodeId, NodeRef};

use super::blocks::is_invisible;
use super::prepare::NOTE;
use crate::html::elements::{frame_source, has_style};

/// A shorter text is a label or a credit.
const SENTENCE_BYTES_MIN: usize = 25;

/// The parts of a page that belong to its article and are missing from it.
#[derive(Default)]
pub(super) struct Omitted<'a> {
    /// Bytes of the sentences between the first and the last text of the article.
    pub(super) sentence_bytes: usize,
    pub(super) notes_before: Vec<NodeRef<'a>>,
    pub(super) notes_after: Vec<NodeRef<'a>>,
    pub(super) frames: Vec<NodeRef<'a>>,
}

/// `page` is a copy from before the extraction, in which the nodes of `article` have the same ids. With `is_short`,
/// every frame may have the real content.
pub(super) fn find<'a>(page: NodeRef<'a>, article: NodeRef<'_>, is_short: bool) -> Omitted<'a> {
    let kept: HashSet<_> =
        article.descendants_it().filter(NodeRef::is_nonempty_text).map(|text| text.id).collect();
    let first = page.descendants_it().find(|node| kept.contains(&node.id));
    let is_landmark = |node: &NodeRef<'_>| node.has_name("article") || node.has_name("main");
    let landmark = first
        .and_then(|first| first.ancestors(None).into_iter().find(is_landmark))
        .map(|node| node.id);
    let mut walk = Walk { kept, landmark, is_short, ..Walk::default() };
    walk.node(page, false);
    walk.omitted
}

#[derive(Default)]
struct Walk<'a> {
    kept: HashSet<NodeId>,
    /// The element `article` or `main` in which the article begins.
    landmark: Option<NodeId>,
    is_short: bool,
    has_begun: bool,
    /// The parts since the last text of the article. They count if another one follows.
    pending_bytes: usize,
    pending_frames: Vec<NodeRef<'a>>,
    omitted: Omitted<'a>,
}

impl<'a> Walk<'a> {
    fn node(&mut self, node: NodeRef<'a>, is_in_landmark: bool) {
        if node.is_text() {
            return self.text(node);
        }
        let name = node.node_name().unwrap_or_default();
        if is_hidden(node)
            || matches!(&*name, "a" | "dialog" | "figcaption" | "form" | "nav")
                && !self.has_kept(node)
        {
            return;
        }
        if matches!(&*name, "embed" | "iframe" | "object") {
            return self.frame(node, is_in_landmark);
        }
        if is_invisible(&name) {
            return;
        }
        if is_in_landmark && node.has_attr(NOTE) && !self.has_kept(node) {
            let notes = if self.has_begun {
                &mut self.omitted.notes_after
            } else {
                &mut self.omitted.notes_before
            };
            return notes.push(node);
        }
        // An inner article is a comment or a teaser.
        let is_in_landmark =
            self.landmark == Some(node.id) || (is_in_landmark && &*name != "article");
        node.children_it(false).for_each(|child| self.node(child, is_in_landmark));
    }

    fn text(&mut self, node: NodeRef<'_>) {
        if self.kept.contains(&node.id) {
            self.has_begun = true;
            self.omitted.sentence_bytes += std::mem::take(&mut self.pending_bytes);
            self.omitted.frames.append(&mut self.pending_frames);
        } else if self.has_begun {
            let text = node.text();
            let text = text.trim();
            if text.len() >= SENTENCE_BYTES_MIN && text.contains(['.', '!', '?', '。', '।']) {
                self.pending_bytes += text.len();
            }
        }
    }

    fn frame(&mut self, node: NodeRef<'a>, is_in_landmark: bool) {
        if frame_source(node).is_none() && !node.has_attr("srcdoc") {
            return;
        }
        if self.is_short || is_in_landmark {
            self.omitted.frames.push(node);
        } else if self.has_begun {
            self.pending_frames.push(node);
        }
    }

    fn has_kept(&self, node: NodeRef<'_>) -> bool {
        node.descendants_it().any(|inner| self.kept.contains(&inner.id))
    }
}

fn is_hidden(node: NodeRef<'_>) -> bool {
    node.has_attr("hidden")
        || has_style(node, "display", "none")
        || has_style(node, "visibility", "hidden")
}
