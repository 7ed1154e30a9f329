//! The state of check boxes and selections as text.

use dom_query::NodeRef;

use super::elements::has_style;

/// The text that stands for a check box, or for a selection in which the page has chosen a value.
pub(super) fn state(node: NodeRef<'_>, name: &str) -> Option<String> {
    if !matches!(name, "input" | "select")
        || node.has_attr("hidden")
        || has_style(node, "display", "none")
    {
        return None;
    }
    if name == "input" {
        let is_box = node.attr("type")?.eq_ignore_ascii_case("checkbox");
        return is_box.then(|| if node.has_attr("checked") { "☑" } else { "☐" }.to_owned());
    }
    let options = node
        .descendants_it()
        .filter(|inner| inner.has_name("option") && inner.has_attr("selected"));
    let mut chosen: Vec<_> =
        options.map(|option| option.immediate_text().trim().to_owned()).collect();
    if node.has_attr("multiple") && !chosen.is_empty() {
        Some(chosen.join(", "))
    } else {
        chosen.pop()
    }
}
