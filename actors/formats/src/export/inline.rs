//! Plans the deletions, and the insertions into paragraphs that exist.

use super::atoms::{Atom, Count, Origin, replaced};
use super::labels;
use super::markup::content;
use super::original::Original;
use super::plan::{Action, Edit, Plan, WHOLE};
use super::redline::{Fate, Side};
use crate::docx::trace::{Kind, Token};
use crate::xml::{Element, is_among};

/// The elements that can be closed at the end of a paragraph, and opened again in the next one.
const DIVISIBLE: &str = "r hyperlink ins moveTo";

/// Plans one group of atoms.
pub(super) struct Inline<'a> {
    pub(super) original: &'a Original<'a>,
    pub(super) plans: &'a mut [Plan],
}

/// Widens each change inside of a formula or of symbols to all of it.
pub(super) fn with_whole_elements<'a>(atoms: &[Atom<'a>]) -> Vec<Atom<'a>> {
    let mut all = Vec::new();
    let mut rest = atoms;
    while let Some(first) = rest.first() {
        let mut count = 1;
        if let Some(token) =
            first.token().filter(|it| matches!(it.kind, Kind::Whole | Kind::Formula))
        {
            let is_own = |atom: &Atom<'_>| atom.token().is_some_and(|it| std::ptr::eq(it, token));
            let near = rest.iter().take_while(|atom| atom.is_inserted() || is_own(atom)).count();
            count += rest[..near].iter().rposition(is_own).unwrap_or(0);
        }
        all.extend(replaced(&rest[..count]));
        rest = &rest[count..];
    }
    all
}

/// Widens each change to the struck, raised or lowered text that it touches.
pub(super) fn with_whole_notation<'a>(atoms: &[Atom<'a>]) -> Vec<Atom<'a>> {
    let joins = |atom: &Atom<'_>| {
        let is_notation = atom.kind().is_none() && !atom.text.trim().is_empty();
        atom.fate != Fate::Kept || is_notation || atom.kind() == Some(Kind::Styled)
    };
    atoms.chunk_by(|one, other| joins(one) && joins(other)).flat_map(replaced).collect()
}

/// Leaves the changed numbers at the beginnings of lines to Word.
pub(super) fn with_labels<'a>(atoms: &[Atom<'a>]) -> Vec<Atom<'a>> {
    let tokens = atoms.iter().filter_map(Atom::token);
    let mut old = tokens.filter(|token| token.kind == Kind::Label && !token.is_in_row);
    let known = [old.next(), old.next_back()];
    let mut all = Vec::new();
    for line in atoms.split_inclusive(|atom| atom.is_inserted() && atom.text == "\n") {
        let count = if labels::is_kept(line) { Count::Free } else { Count::Same };
        match known.iter().flatten().find_map(|label| labels::head(line, &label.text)) {
            Some(head) => all.extend(labels::take(line.to_vec(), head, count)),
            None => all.extend_from_slice(line),
        }
    }
    all
}

impl Inline<'_> {
    /// With `inherits_notation`, text that is inserted into struck or raised text becomes so too.
    pub(super) fn plan(&mut self, atoms: &[Atom<'_>], inherits_notation: bool) {
        let is_numbered = atoms.iter().any(|atom| {
            atom.kind() == Some(Kind::Label) || matches!(atom.origin, Origin::Label(_))
        });
        let is_gone = atoms.iter().all(|atom| !atom.fate.is_in(Side::New));
        let is_new =
            |atom: &Atom<'_>| atom.is_inserted() || matches!(atom.origin, Origin::Label(_));
        let mut before: Option<&Atom<'_>> = None;
        let mut done = 0;
        for chunk in atoms.chunk_by(|one, other| is_new(one) && is_new(other)) {
            done += chunk.len();
            if is_new(&chunk[0]) {
                let after = atoms[done..].iter().find(|atom| takes_text(atom) || ends_text(atom));
                self.insert(chunk, [before, after], is_numbered, inherits_notation);
                continue;
            }
            let atom = &chunk[0];
            if atom.fate != Fate::Kept {
                self.delete(atom, is_gone);
            }
            if takes_text(atom) || ends_text(atom) {
                before = takes_text(atom).then_some(atom);
            }
        }
    }

    fn delete(&mut self, atom: &Atom<'_>, is_whole_block: bool) {
        let Origin::Token(token, source) = &atom.origin else { return };
        let node = self.leaf(token);
        let source = match token.kind {
            Kind::Text | Kind::Styled => source.clone(),
            Kind::Whole | Kind::Formula | Kind::Reference if source.start == 0 => 0..WHOLE,
            Kind::ParagraphEnd if is_whole_block && holds_more(self.original.element(token)) => {
                return;
            }
            Kind::ParagraphEnd | Kind::RowEnd => {
                self.plans[token.part].deleted.insert(node, atom.fate);
                return;
            }
            Kind::Whole | Kind::Formula | Kind::Reference => return,
            Kind::NoteMark | Kind::Label | Kind::CellEnd | Kind::Fixed => return,
        };
        let edit = Edit { source, fate: atom.fate, action: Action::Delete };
        self.plans[token.part].edits.entry(node).or_default().push(edit);
    }

    /// Inserts between two atoms of the old text. An insertion without a place is left to the check of the export.
    fn insert(
        &mut self,
        atoms: &[Atom<'_>],
        [before, after]: [Option<&Atom<'_>>; 2],
        is_numbered: bool,
        inherits_notation: bool,
    ) {
        let is_line_break = before.is_some_and(|atom| atom.text.ends_with('\n'));
        // Text after a link or a content control is no part of it, unless it replaces a part.
        let leaves = |atom: &&Atom<'_>| {
            atom.fate == Fate::Kept
                && after.is_some_and(|after| self.depth(after) < self.depth(atom))
        };
        let before = before.filter(|atom| !leaves(atom));
        let Some(Origin::Token(token, source)) = before.or(after).map(|atom| &atom.origin) else {
            return;
        };
        let at = match token.kind {
            Kind::CellEnd | Kind::RowEnd => return,
            Kind::Text | Kind::Styled if before.is_some() => source.end,
            Kind::Text | Kind::Styled => source.start,
            Kind::Whole | Kind::Formula | Kind::Reference => before.map_or(0, |_| WHOLE),
            Kind::ParagraphEnd | Kind::NoteMark | Kind::Label | Kind::Fixed => 0,
        };
        let properties = self.properties([before, after], inherits_notation);
        let mut wrappers = self.original.ancestors(token).take_while(|it| it.name() != "p");
        let is_divisible =
            token.kind == Kind::ParagraphEnd || wrappers.all(|it| is_among(DIVISIBLE, it.name()));
        let node = self.leaf(token);
        for (index, atom) in atoms.iter().enumerate().filter(|(_, atom)| atom.is_inserted()) {
            let has_label = atoms.get(index + 1).is_some_and(|next| next.count().is_some());
            let run = |content| Action::Insert { properties: properties.clone(), content };
            let action = match &*atom.text {
                "\n" if is_divisible
                    && !token.is_in_row
                    && (has_label || !is_numbered && !is_line_break) =>
                {
                    Action::EndParagraph
                }
                // A new paragraph would get a number that the text does not have.
                "\n" => run("<w:br/>".to_owned()),
                text => run(content(text, atom.fate)),
            };
            let edit = Edit { source: at..at, fate: atom.fate, action };
            self.plans[token.part].edits.entry(node).or_default().push(edit);
        }
    }

    /// The run properties of a neighbour: of the replaced text, else of the text before, else of that after.
    fn properties(&self, neighbours: [Option<&Atom<'_>>; 2], inherits_notation: bool) -> String {
        let [before, after] = neighbours.map(|atom| atom.and_then(Atom::token));
        let is_styled = |token: Option<&Token>| token.is_some_and(|it| it.kind == Kind::Styled);
        let replaces = neighbours[0].is_some_and(|atom| atom.fate != Fate::Kept);
        let styled = before
            .filter(|_| inherits_notation && is_styled(before) && (replaces || is_styled(after)));
        let plain = before.into_iter().chain(after).find(|token| token.kind == Kind::Text);
        styled.or(plain).map(|token| self.original.run_properties(token)).unwrap_or_default()
    }

    /// The number of elements between an atom and its paragraph, beside its run.
    fn depth(&self, atom: &Atom<'_>) -> usize {
        let token = atom.token().filter(|_| takes_text(atom));
        let ancestors = token.into_iter().flat_map(|token| self.original.ancestors(token));
        ancestors.take_while(|it| it.name() != "p").filter(|it| it.name() != "r").count()
    }

    /// The element that is edited for a token. For an emoji, it is the child of a run that contains it.
    fn leaf(&self, token: &Token) -> usize {
        let is_wrapped = token.kind == Kind::Whole;
        let wrappers =
            self.original.ancestors(token).take_while(|it| is_wrapped && it.name() != "r");
        wrappers.last().map_or(token.node, Element::index)
    }
}

fn takes_text(atom: &Atom<'_>) -> bool {
    atom.kind().is_some_and(Kind::is_in_paragraph)
}

fn ends_text(atom: &Atom<'_>) -> bool {
    atom.kind()
        .is_some_and(|kind| matches!(kind, Kind::ParagraphEnd | Kind::CellEnd | Kind::RowEnd))
}

/// Whether a paragraph has a picture, a text box or the end of a section, which outlive its text.
fn holds_more(paragraph: Element<'_>) -> bool {
    paragraph.descendants().any(|it| matches!(it.name(), "drawing" | "pict" | "object" | "sectPr"))
}
