//! Compares footnotes and endnotes. A note shares the fate of its mark in the text.

use std::collections::HashMap;

use super::output::Output;
use super::package::document;
use super::script::Script;
use super::{NEW, OLD, SIDES};
use crate::docx::trace::Kind;
use crate::error::ReadError;
use crate::export::pack::Draft;
use crate::xml::Element;

impl<'a> Output<'a> {
    /// Writes the entry with the notes of a kind: `footnote` or `endnote`.
    pub(super) fn notes(&mut self, body: &Script<'a>, kind: &str) {
        let plural = format!("{kind}s");
        let found =
            self.sources.map(|source| source.parts.iter().find(|part| part.root.name() == plural));
        let Some(first) = found[OLD].or(found[NEW]) else { return };
        let parts = found.map(|part| part.unwrap_or(first));
        let mut notes = found.map(|part| -> HashMap<_, _> {
            part.iter()
                .flat_map(|it| it.root.children())
                .filter_map(|note| Some((note.attribute("id")?, note)))
                .collect()
        });
        let mut cited = String::new();
        let mut is_changed = false;
        let reference = format!("{kind}Reference");
        for units in body.merged(|unit| unit.element.name() == reference) {
            let roots = SIDES.map(|side| {
                notes[side].remove(&body.stories[side].units[units[side]?].element.attribute("id")?)
            });
            let side = if roots[OLD].is_some() { OLD } else { NEW };
            let Some(root) = roots[side] else { continue };
            let mark = units[side].and_then(|unit| body.marks[side][unit]);
            let bytes = SIDES.map(|side| {
                roots[side].map_or(0..0, |root| parts[side].bytes(root, Kind::NoteMark))
            });
            self.ledger.places.note_ranks[side].extend(mark.map(|mark| (mark.change, cited.len())));
            match mark {
                Some(mark) => self.ledger.add(side, bytes[side].clone(), mark),
                None => self.ledger.places.keep(bytes),
            }
            let script = Script::new(parts, roots, mark.map(|mark| mark.change), &mut self.ledger);
            is_changed |= mark.is_some() || script.is_changed();
            cited += &self.writer(&script, first.entry).element(side, root);
        }
        if !is_changed {
            return;
        }
        if found[OLD].is_none() {
            self.package.declare(body.parts[OLD].entry, first.entry, &plural);
        }
        let is_left = |note: &Element<'_>| {
            !is_separator(note)
                && note.attribute("id").is_some_and(|id| notes[OLD].contains_key(&id))
        };
        let separators = first.root.children().filter(is_separator).map(Element::source);
        let content: String = separators
            .chain([&*cited])
            .chain(first.root.children().filter(is_left).map(Element::source))
            .collect();
        self.package
            .draft
            .entries
            .insert(first.entry.to_owned(), document(&parts.map(|part| part.root), &content));
    }
}

/// Numbers the notes of a changed entry in their order and without gaps. `LibreOffice` 7.4 takes the id of a note for
/// its position, and would show the text of another one.
pub(super) fn renumber(draft: &mut Draft<'_>, main: &str, entry: &str) -> Result<(), ReadError> {
    if ![main, entry].iter().all(|name| draft.entries.contains_key(*name)) {
        return Ok(());
    }
    let tree = draft.tree(entry)?;
    let Some(root) = tree.as_ref().and_then(|tree| tree.top().children().next()) else {
        return Ok(());
    };
    let Some(kind) = root.name().strip_suffix('s') else { return Ok(()) };
    let reserved =
        root.children().filter(is_separator).filter_map(|it| it.number::<i32>("id")).max();
    let notes = root.children().filter(|it| !is_separator(it)).filter_map(|it| it.number("id"));
    let ids: HashMap<i64, i64> = notes.zip(i64::from(reserved.unwrap_or(0)) + 1..).collect();
    for (name, tag) in [(main, format!("<w:{kind}Reference ")), (entry, format!("<w:{kind} "))] {
        let Some(xml) = draft.entries.get_mut(name) else { continue };
        let renumbered = |piece: &str| with_id(piece, &ids).unwrap_or_else(|| piece.to_owned());
        *xml = xml.split_inclusive(&tag).map(renumbered).collect();
    }
    Ok(())
}

/// Replaces the id in the tag with whose attributes some XML begins.
fn with_id(xml: &str, ids: &HashMap<i64, i64>) -> Option<String> {
    const ID: &str = "w:id=";
    let start = xml[..xml.find('>')?].find(ID)? + ID.len() + 1;
    let end = start + xml.get(start..)?.find(['"', '\''])?;
    let id = ids.get(&xml[start..end].parse::<i64>().ok()?)?;
    Some(format!("{}{id}{}", &xml[..start], &xml[end..]))
}

fn is_separator(note: &Element<'_>) -> bool {
    note.attribute("type").is_some_and(|kind| kind != "normal")
}
