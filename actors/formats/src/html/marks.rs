//! The signs that stand for raised, lowered and struck text.

use dom_query::NodeRef;

use super::elements::{has_style, is_among, is_block};

pub(super) const STRUCK: Marks = Marks { open: "~~", close: "~~" };
const NONE: Marks = Marks { open: "", close: "" };
/// Endings of ordinal numbers. Single letters are missing, because they may be exponents.
const ORDINALS: &str = "st nd rd th er re ère ème eme nde º ª";

/// The signs before and after a text.
#[derive(Clone, Copy)]
pub(super) struct Marks {
    open: &'static str,
    close: &'static str,
}

/// Text that stands above or below the line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Script {
    Raised,
    Lowered,
}

impl Script {
    pub(super) fn of(node: NodeRef<'_>, name: &str) -> Option<Self> {
        match name {
            "sup" => Some(Self::Raised),
            "sub" => Some(Self::Lowered),
            "span" if has_style(node, "vertical-align", "super") => Some(Self::Raised),
            "span" if has_style(node, "vertical-align", "sub") => Some(Self::Lowered),
            _ => None,
        }
    }

    /// The marks for an element that follows the character `before` on its line.
    pub(super) fn marks(self, node: NodeRef<'_>, before: Option<char>, is_in_link: bool) -> Marks {
        let text = node.text();
        let text = text.trim();
        let after = following(node);
        let follows_digit = before.is_some_and(char::is_numeric);
        if is_in_fraction(node, self) {
            return if follows_digit { Marks { open: " ", close: "" } } else { NONE };
        }
        let is_sign = !text.contains(|sign: char| sign.is_alphanumeric() || "+-−".contains(sign));
        let is_small_print = before.is_none_or(char::is_whitespace) && text.contains(' ');
        let is_ordinal =
            follows_digit && self == Self::Raised && is_among(ORDINALS, &text.to_lowercase());
        if is_sign || is_small_print || is_ordinal || text.starts_with('[') {
            return NONE;
        }
        // A link is the mark of a footnote, unless it is a phrase that has an exponent.
        let is_whole_link =
            is_in_link && !node.prev_sibling().is_some_and(|base| base.is_nonempty_text());
        if is_whole_link || node.descendants_it().any(|inner| inner.has_name("a")) {
            return Marks { open: "[", close: "]" };
        }
        let is_number = text.chars().all(|sign| sign.is_ascii_digit());
        // Chemical formulas are written, and searched for, as `H2O`.
        let is_count = is_number
            && before.is_some_and(char::is_alphabetic)
            && !after.is_some_and(char::is_numeric);
        let unsigned = text.trim_matches(['+', '-', '−']);
        let is_operand =
            unsigned.chars().all(|sign| sign.is_numeric() || matches!(sign, '.' | ','))
                || unsigned.chars().all(char::is_alphabetic);
        let is_bare = is_operand && !after.is_some_and(|after| after.is_ascii_alphanumeric());
        match self {
            Self::Lowered if is_count => NONE,
            Self::Lowered if is_bare => Marks { open: "_", close: "" },
            Self::Lowered => Marks { open: "_(", close: ")" },
            Self::Raised if is_bare => Marks { open: "^", close: "" },
            Self::Raised => Marks { open: "^(", close: ")" },
        }
    }
}

/// Puts marks around the text from one node to another, inside of its outer spaces.
pub(super) fn enclose(first: NodeRef<'_>, last: NodeRef<'_>, Marks { open, close }: Marks) {
    let mut text = String::from(first.text());
    text.insert_str(text.len() - text.trim_start().len(), open);
    first.set_text(text);
    let mut text = String::from(last.text());
    text.insert_str(text.trim_end().len(), close);
    last.set_text(text);
}

/// The character that follows an element directly, on the same line and at the same height.
pub(super) fn following(mut node: NodeRef<'_>) -> Option<char> {
    let is_inline = |node: &NodeRef<'_>| !is_block(&node.node_name().unwrap_or_default());
    while node.next_sibling().is_none() {
        node = node.parent().filter(is_inline)?;
    }
    node = node.next_sibling()?;
    while !node.is_text() {
        if !is_inline(&node) || node.has_name("sub") || node.has_name("sup") {
            return None;
        }
        node = node.first_child()?;
    }
    node.text().chars().next()
}

/// Whether an element is a number of `<sup>1</sup>/<sub>2</sub>`.
fn is_in_fraction<'a>(node: NodeRef<'a>, script: Script) -> bool {
    let is_raised = script == Script::Raised;
    let step =
        |node: NodeRef<'a>| if is_raised { node.next_sibling() } else { node.prev_sibling() };
    let slash = step(node).filter(|slash| slash.is_text() && matches!(&*slash.text(), "/" | "⁄"));
    slash.and_then(step).is_some_and(|other| other.has_name(if is_raised { "sub" } else { "sup" }))
}
