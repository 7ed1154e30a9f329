//! Recognizes the number or the bullet at the beginning of a changed line, which Word shows without any text.

use super::atoms::{Atom, Count, Origin};
use super::redline::{Fate, Side};
use crate::docx::trace::Kind;
use crate::numerals::LABEL_CHARS_MAX;

/// Most letters that are taken for a number, as in `viii`. Longer words must be equal.
const NUMERAL_LETTERS_MAX: usize = 5;

/// The beginning of the new text of a line, if it has the form of `label` and no run has it.
pub(super) fn head(line: &[Atom<'_>], label: &str) -> Option<String> {
    let new = line.iter().filter(|atom| atom.fate.is_in(Side::New));
    let free = new.take_while(|atom| atom.is_inserted() || atom.kind() == Some(Kind::Label));
    let start: String = free.flat_map(|atom| atom.text.chars()).take(LABEL_CHARS_MAX).collect();
    let head: String = start.split_inclusive(' ').take(label.matches(' ').count()).collect();
    (shape(&head) == shape(label)).then_some(head)
}

/// Replaces the atoms of a [`head`] by one that is not written.
pub(super) fn take<'a>(line: Vec<Atom<'a>>, head: String, count: Count) -> Vec<Atom<'a>> {
    let mut bytes = head.len();
    let mut rest = vec![Atom { text: head.into(), fate: Fate::Kept, origin: Origin::Label(count) }];
    for mut atom in line {
        if bytes > 0 && atom.fate.is_in(Side::New) {
            let taken = bytes.min(atom.text.len());
            bytes -= taken;
            atom.text = atom.text[taken..].to_owned().into();
            if atom.text.is_empty() {
                continue;
            }
        }
        rest.push(atom);
    }
    rest
}

/// Whether the new text of a line begins with a whole label of the old text.
pub(super) fn is_kept(line: &[Atom<'_>]) -> bool {
    let first = line.iter().find(|atom| atom.fate.is_in(Side::New) && !atom.text.is_empty());
    first.is_some_and(|atom| atom.kind() == Some(Kind::Label) && atom.count().is_some())
}

/// A label with one sign for each of its numbers, so that `2.10` and `1.1` are equal.
fn shape(label: &str) -> String {
    let characters: Vec<char> = label.chars().collect();
    let mut shape = String::new();
    for word in characters.chunk_by(|one, other| one.is_alphanumeric() && other.is_alphanumeric()) {
        let is_numeral = word.len() <= NUMERAL_LETTERS_MAX;
        if word.iter().all(|next| next.is_numeric()) {
            shape.push('9');
        } else if is_numeral && word.iter().all(|next| next.is_lowercase()) {
            shape.push('a');
        } else if is_numeral && word.iter().all(|next| next.is_uppercase()) {
            shape.push('A');
        } else {
            shape.extend(word);
        }
    }
    shape
}
