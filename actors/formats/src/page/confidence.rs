//! The confidence of an extraction: its agreement with a second extractor, which looks for dense text.

use std::collections::HashMap;

use dom_query::NodeRef;

use super::blocks;
use crate::html::elements::is_block;

/// Characters that a block costs, so that many short ones count against their parent.
const BLOCK_COST: i64 = 12;
/// Share of the weight of a container that its parent gets, so that the innermost container of an article wins.
const INHERITED_PERCENT: i64 = 60;
/// A container with fewer characters is a date, a credit or a button.
const CONTAINER_CHARS_MIN: usize = 150;
/// Highest confidence of a page with an unread part. It is below the threshold that the manual advises.
const INCOMPLETE_MAX: f64 = 0.9;
/// Words in a shingle.
const SHINGLE_WORDS: usize = 4;

/// The text of the element whose text outweighs its links and markup the most.
pub(super) fn densest_text(root: NodeRef<'_>) -> String {
    let mut best = (0, root);
    weigh(root, false, &mut best);
    let mut text = String::new();
    best.1.children_it(false).for_each(|child| write(child, &mut text));
    text
}

fn write(node: NodeRef<'_>, text: &mut String) {
    if node.is_text() {
        return text.push_str(&node.text());
    }
    let name = node.node_name().unwrap_or_default();
    let is_container = matches!(&*name, "div" | "figure" | "footer" | "header");
    let gap = if is_block(&name) || &*name == "br" { " " } else { "" };
    text.push_str(gap);
    let is_short = is_container && node.normalized_char_count() < CONTAINER_CHARS_MIN;
    if !is_short && !blocks::is_invisible(&name) {
        node.children_it(false).for_each(|child| write(child, text));
        text.push_str(gap);
    }
}

fn has_comments(node: NodeRef<'_>) -> bool {
    let mut names = [node.class(), node.id_attr()].into_iter().flatten();
    names.any(|names| names.split(' ').any(|name| name.starts_with("comment")))
}

fn weigh<'a>(node: NodeRef<'a>, in_link: bool, best: &mut (i64, NodeRef<'a>)) -> i64 {
    if node.is_text() {
        let length = node.text().trim().len() as i64;
        return if in_link { -length } else { length };
    }
    let name = node.node_name().unwrap_or_default();
    if blocks::is_invisible(&name)
        || (!matches!(&*name, "article" | "body" | "html") && has_comments(node))
    {
        return 0;
    }
    let in_link = in_link || &*name == "a";
    let weight: i64 = node.children_it(false).map(|child| weigh(child, in_link, best)).sum();
    if weight > best.0 {
        *best = (weight, node);
    }
    match &*name {
        "p" => weight - BLOCK_COST,
        "h1" | "h2" | "h3" | "h4" | "h5" | "h6" | "pre" | "blockquote" => weight,
        name if is_block(name) => weight.min(weight * INHERITED_PERCENT / 100) - BLOCK_COST,
        _ => weight,
    }
}

/// The F1 of an article and the text of the second extractor, 0 if one is empty. It is at most the share of the
/// article that was kept, because both extractors may drop the same sentences.
pub(super) fn of_article(text: &str, second: &str, dropped_bytes: usize) -> f64 {
    let [shared, first, second] = overlap(text, second);
    let agreement = 2.0 * shared as f64 / (first + second).max(1) as f64;
    rounded(agreement.min(text.len() as f64 / (text.len() + dropped_bytes).max(1) as f64))
}

/// Lowers the confidence of a content with unread parts, and further by the share of its words that are damaged.
pub(super) fn of_incomplete(confidence: f64, content: &str) -> f64 {
    let words = content.split_whitespace();
    let damaged = words.clone().filter(|word| word.contains(char::REPLACEMENT_CHARACTER)).count();
    rounded(confidence.min(INCOMPLETE_MAX) * (1.0 - damaged as f64 / words.count().max(1) as f64))
}

fn rounded(share: f64) -> f64 {
    (share * 1_000.0).round() / 1_000.0
}

/// Counts shingles of four words: those that two texts share, those of the first, and those of the second.
#[must_use]
pub fn overlap(first: &str, second: &str) -> [usize; 3] {
    let first = shingles(first);
    let second = shingles(second);
    let mut counts: HashMap<u64, [usize; 2]> = HashMap::with_capacity(first.len());
    for (side, shingles) in [&first, &second].into_iter().enumerate() {
        for &shingle in shingles {
            counts.entry(shingle).or_default()[side] += 1;
        }
    }
    [counts.values().map(|[first, second]| first.min(second)).sum(), first.len(), second.len()]
}

fn shingles(text: &str) -> Vec<u64> {
    let mix = |hash: u64, part: u64| (hash.rotate_left(5) ^ part).wrapping_mul(0x100_0000_01b3);
    let words = text.split(|sign: char| !sign.is_alphanumeric() && sign != '_');
    let words = words.filter(|word| !word.is_empty());
    let hashes: Vec<u64> = words.map(|word| word.bytes().map(u64::from).fold(1, mix)).collect();
    let shingles = hashes.windows(hashes.len().clamp(1, SHINGLE_WORDS));
    shingles.map(|words| words.iter().copied().fold(1, mix)).collect()
}
