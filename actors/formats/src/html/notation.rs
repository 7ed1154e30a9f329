//! Rewrites the elements whose look has a meaning, so that their bare text keeps it: struck text becomes `~~80~~`, an
//! exponent `10^-3`, a formula one line, and a listing lines without numbers.

use dom_query::NodeRef;

use super::elements::{children, has_class_among, has_style, is_among, is_block};
use super::marks::{self, Script};
use super::{controls, math, table};
use crate::Unread;

/// Levels of exponents and indexes that get marks. Each level reads the text of the levels below it.
const SCRIPT_DEPTH_MAX: usize = 16;
/// Classes of elements that have a formula both as `MathML` and as a drawing.
const FORMULAS: &str = "katex mwe-math-element MathJax MathJax_CHTML MathJax_SVG";
const CODE_LINES: &str = "line code-line token-line cm-line";
const LINE_NUMBERS: &str = "blob-num gutter hljs-ln-numbers line-number line-numbers linenumber lineno linenos ln lnt \
    rouge-gutter";

/// The outcome of [`rewrite`].
#[derive(Debug, Default)]
pub(crate) struct Rewritten {
    /// The text of each element that was removed or replaced.
    pub(crate) removed: Vec<String>,
    pub(crate) unread: Vec<Unread>,
}

pub(crate) fn rewrite(root: NodeRef<'_>) -> Rewritten {
    let mut rewriter = Rewriter::default();
    rewriter.node(root, Within::default());
    rewriter.outcome
}

pub(super) fn is_struck(node: NodeRef<'_>, name: &str) -> bool {
    matches!(name, "del" | "s" | "strike")
        || has_style(node, "text-decoration", "line-through")
        || has_class_among(node, "line-through strikethrough text-decoration-line-through")
}

/// Whether an element repeats its neighbour in another form, as the reading of a Japanese word does.
pub(super) fn is_annotation(name: &str) -> bool {
    matches!(name, "annotation" | "annotation-xml" | "rp" | "rt" | "rtc")
}

/// The elements around a node.
#[derive(Clone, Copy, Default)]
struct Within {
    code: bool,
    struck: bool,
    link: bool,
    data_table: bool,
    scripts: usize,
}

#[derive(Default)]
struct Rewriter<'a> {
    outcome: Rewritten,
    /// The nodes with text so far, each with the number of its line.
    texts: Vec<(NodeRef<'a>, usize)>,
    /// The descriptions of pictures in tables so far.
    labels: Vec<String>,
    line: usize,
    /// The last character of the line so far.
    last: Option<char>,
    /// Whether the next script of TeX is the source of a formula that `MathJax` has drawn before it.
    is_typeset: bool,
}

impl<'a> Rewriter<'a> {
    fn node(&mut self, node: NodeRef<'a>, within: Within) {
        if node.is_text() {
            return self.text(node, within);
        }
        let name = node.node_name().unwrap_or_default();
        if self.replaces(node, &name, within) || matches!(&*name, "script" | "style") {
            return;
        }
        if within.code && (is_block(&name) || &*name == "br" || has_class_among(node, CODE_LINES)) {
            return self.code_line(node, &name, within);
        }
        let ends_line = is_block(&name) || &*name == "br";
        if ends_line {
            self.end_line();
        }
        self.element(node, &name, within);
        if ends_line {
            self.end_line();
        }
    }

    fn text(&mut self, node: NodeRef<'a>, within: Within) {
        let text = node.text();
        if !text.trim_start().is_empty() {
            self.texts.push((node, self.line));
        }
        self.last = text.chars().next_back().or(self.last);
        if within.code && text.ends_with('\n') {
            self.end_line();
        }
    }

    fn element(&mut self, node: NodeRef<'a>, name: &str, outer: Within) {
        let script = Script::of(node, name).filter(|_| outer.scripts < SCRIPT_DEPTH_MAX);
        let inner = Within {
            code: outer.code || name == "pre",
            struck: outer.struck || is_struck(node, name),
            link: outer.link || (name == "a" && node.has_attr("href")),
            data_table: if name == "table" { table::has_data(node) } else { outer.data_table },
            scripts: outer.scripts + usize::from(script.is_some()),
        };
        let before = self.last;
        let first_text = self.texts.len();
        let first_label = self.labels.len();
        if inner.data_table {
            let label = ["alt", "aria-label", "title"].into_iter().find_map(|name| node.attr(name));
            self.labels.extend(label.map(String::from));
        }
        for child in children(node).collect::<Vec<_>>() {
            self.node(child, inner);
        }
        if inner.data_table && matches!(name, "td" | "th") && self.texts.len() == first_text {
            let mut labels = self.labels.split_off(first_label);
            labels.dedup();
            let label = node.tree.new_text(labels.join(" "));
            node.append_child(&label);
            self.text(label, inner);
        }
        let texts = &self.texts[first_text..];
        if let (Some(script), Some(first), Some(last)) = (script, texts.first(), texts.last()) {
            marks::enclose(first.0, last.0, script.marks(node, before, outer.link));
        }
        if inner.struck && !outer.struck {
            for line in texts.chunk_by(|one, next| one.1 == next.1) {
                if line.iter().any(|(text, _)| text.text().contains(char::is_alphanumeric)) {
                    marks::enclose(line[0].0, line[line.len() - 1].0, marks::STRUCK);
                }
            }
        }
    }

    /// Replaces an element whose bare text would mislead, and returns whether it was one.
    fn replaces(&mut self, node: NodeRef<'a>, name: &str, within: Within) -> bool {
        let is_math = |node: &NodeRef<'_>| math::local_name(*node) == "math";
        let text = if is_annotation(name)
            || node.has_class("MathJax_Preview")
            || is_line_number(node, name, within)
        {
            String::new()
        } else if name == "math" || name.ends_with(":math") {
            math::linear(node)
        } else if name == "mjx-container" || has_class_among(node, FORMULAS) {
            self.is_typeset = node.class().is_some_and(|class| class.starts_with("MathJax"));
            node.descendants_it()
                .find(is_math)
                .map_or_else(|| self.drawn_formula(node), math::linear)
        } else if let Some(state) = controls::state(node, name) {
            state
        } else if is_tex(node) {
            if std::mem::take(&mut self.is_typeset) {
                String::new()
            } else {
                node.text().trim().to_owned()
            }
        } else {
            return false;
        };
        self.outcome.removed.push(removed_text(node));
        node.rename(if node.attr("display").as_deref() == Some("block") { "p" } else { "span" });
        node.remove_all_attrs();
        node.remove_children();
        if text.is_empty() {
            node.remove_from_parent();
            return true;
        }
        let gap =
            self.last.is_some_and(char::is_alphanumeric) && text.starts_with(char::is_numeric);
        let text = node.tree.new_text(if gap { format!(" {text}") } else { text });
        node.append_child(&text);
        self.text(text, within);
        true
    }

    /// A drawing has the signs of its formula in any order, so its text is of no use.
    fn drawn_formula(&mut self, node: NodeRef<'_>) -> String {
        if let Some(label) = node.attr("aria-label") {
            return label.into();
        }
        let reason = "drawn without MathML".to_owned();
        self.outcome.unread.push(Unread { part: "formula".to_owned(), reason });
        "[formula]".to_owned()
    }

    /// Makes an element that is a line of a listing into text with a line break.
    fn code_line(&mut self, node: NodeRef<'a>, name: &str, within: Within) {
        let is_cell = matches!(name, "td" | "th");
        if !is_cell && name != "br" && self.last.is_some() {
            node.insert_before(&node.tree.new_text("\n"));
            self.end_line();
        }
        node.rename("span");
        let first_text = self.texts.len();
        let first_line = self.line;
        self.element(node, "span", within);
        if is_cell {
            let gap = if node.next_element_sibling().is_some() { "\t" } else { "" };
            return node.append_child(&node.tree.new_text(gap));
        }
        let is_blank = self.texts.len() == first_text && self.line == first_line;
        let is_open = self.last.is_some() || is_blank;
        if name == "br" || (is_open && marks::following(node) != Some('\n')) {
            node.append_child(&node.tree.new_text("\n"));
        }
        self.end_line();
    }

    fn end_line(&mut self) {
        self.line += 1;
        self.last = None;
    }
}

fn is_line_number(node: NodeRef<'_>, name: &str, within: Within) -> bool {
    let is_number = |node: NodeRef<'_>| {
        !node.is_text()
            || node.text().chars().all(|sign| sign.is_ascii_digit() || sign.is_whitespace())
    };
    // A table with data may use the same classes for its own numbers.
    (within.code || (name == "td" && (!within.data_table || node.has_class("blob-num"))))
        && name != "code"
        && has_class_among(node, LINE_NUMBERS)
        && node.descendants_it().all(is_number)
}

fn is_tex(node: NodeRef<'_>) -> bool {
    node.has_name("script") && node.attr("type").is_some_and(|kind| kind.starts_with("math/tex"))
}

/// The text of an element, with each annotation and option on a line of its own.
fn removed_text(node: NodeRef<'_>) -> String {
    let mut text = String::new();
    for part in node.descendants_it() {
        if part.is_text() {
            text.push_str(&part.text());
        } else if is_among(
            "annotation annotation-xml mphantom mtext option",
            &math::local_name(part),
        ) {
            text.push('\n');
        }
    }
    text
}
