//! The numbers that a browser gives to the items of an ordered list.

use dom_query::NodeRef;

use super::elements::children;
use crate::numerals;

/// The children of an `ol`. Each item has its label, such as `c. `.
pub(crate) fn labelled(list: NodeRef<'_>) -> impl Iterator<Item = (NodeRef<'_>, Option<String>)> {
    let is_reversed = list.has_attr("reversed");
    let items = children(list).filter(|child| child.has_name("li"));
    let first = if is_reversed { items.count().try_into().unwrap_or(i32::MAX) } else { 1 };
    let mut next = number(list, "start").unwrap_or(first);
    let list_kind = list.attr("type");
    children(list).map(move |child| {
        if !child.has_name("li") {
            return (child, None);
        }
        let value = number(child, "value").unwrap_or(next);
        next = value.saturating_add(if is_reversed { -1 } else { 1 });
        let notation = match child.attr("type").as_deref().or(list_kind.as_deref()) {
            Some("a") => "lowerColumn",
            Some("A") => "upperColumn",
            Some("i") => "lowerRoman",
            Some("I") => "upperRoman",
            _ => "decimal",
        };
        let written = u32::try_from(value)
            .map_or_else(|_| value.to_string(), |value| numerals::written(value, notation));
        (child, Some(written + ". "))
    })
}

fn number(node: NodeRef<'_>, attribute: &str) -> Option<i32> {
    node.attr(attribute)?.trim().parse().ok()
}
