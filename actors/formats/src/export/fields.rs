//! Deletes the fields whose whole result is deleted. Word would otherwise show a cross-reference again at its next
//! update.

use super::plan::{Action, Edit, Plan, WHOLE};
use super::redline::Fate;
use crate::xml::{Element, Tree};

/// A field whose end is still to come.
#[derive(Default)]
struct Field {
    /// The indexes of its borders and its instructions.
    nodes: Vec<usize>,
    deleted: Option<Fate>,
    keeps_text: bool,
}

pub(super) fn delete_emptied(tree: &Tree, plan: &mut Plan) {
    let mut open: Vec<Field> = Vec::new();
    for element in tree.top().descendants() {
        if element.name() == "fldChar" && element.has("fldCharType", "begin") {
            open.push(Field::default());
        }
        let Some(field) = open.last_mut() else { continue };
        match element.name() {
            "fldChar" | "instrText" => field.nodes.push(element.index()),
            "t" => match deleted(element, plan) {
                Some(fate) => field.deleted = Some(fate),
                None => field.keeps_text = true,
            },
            _ => {}
        }
        let is_end = element.name() == "fldChar" && element.has("fldCharType", "end");
        let Some(field) = open.pop_if(|_| is_end) else { continue };
        open.last_mut().into_iter().for_each(|outer| outer.keeps_text |= field.keeps_text);
        if let Some(fate) = field.deleted.filter(|_| !field.keeps_text) {
            let edit = |node| (node, vec![Edit { source: 0..WHOLE, fate, action: Action::Delete }]);
            plan.edits.extend(field.nodes.into_iter().map(edit));
        }
    }
}

/// The fate of a `t` that is deleted entirely.
fn deleted(text: Element<'_>, plan: &Plan) -> Option<Fate> {
    let edits = plan.edits.get(&text.index())?.iter();
    let deletions = edits.filter(|edit| matches!(edit.action, Action::Delete));
    let bytes: usize =
        deletions.clone().map(|edit| edit.source.len()).fold(0, usize::saturating_add);
    deletions.map(|edit| edit.fate).next().filter(|_| bytes >= text.text().len())
}
