//! Writes a redline into the original DOCX. Each change is first tried as narrowly as it is. Where the check of the
//! result fails, the change is widened, up to its whole paragraph or row.

use std::collections::BTreeMap;

use super::atoms::{self, Atom, Count};
use super::basis::{self, Numbers};
use super::blocks::{self, Blocks, Line};
use super::inline::{self, Inline};
use super::markup::Marks;
use super::original::Original;
use super::outcome::{Number, Outcome};
use super::pack::Draft;
use super::plan::Plan;
use super::redline::{Fate, Piece, Redline, Side};
use super::{
    Exported, Formatting, Unfit, align, cells, check, comments, fields, labels, render, resolve,
    typed,
};
use crate::docx::trace::{Kind, Trace};

pub(super) const ACCEPTED: &str = "the original has tracked changes of its own, which are accepted";
const HIDDEN: &str = "the original has hidden text, which stays in the file";

/// Most attempts at one file. Each widens all changes that the last one got wrong.
const ATTEMPTS_MAX: usize = 10;
/// A wrong number makes the next ones wrong, so the first attempts correct only the first of them.
const PATIENT_ATTEMPTS: usize = 6;

/// How much of a group of atoms is deleted and inserted again.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Width {
    #[default]
    Exact,
    /// The struck, raised or lowered text that a change touches.
    Notation,
    /// Its paragraphs and rows.
    Blocks,
    /// The same, and a changed number becomes ordinary text.
    Typed,
}

/// An export that has passed its check.
struct Tracked<'a> {
    draft: Draft<'a>,
    accepted: Vec<u8>,
    /// The numbers of the new text, as the redline has them.
    numbers: Vec<Number>,
    widened: usize,
    is_renumbered: bool,
    has_orphans: bool,
    has_typed: bool,
}

/// Brings a file up to the old text of a redline, and tracks its changes.
pub(super) fn write(file: &[u8], numbers: Numbers, redline: &Redline) -> Result<Exported, Unfit> {
    with_accepted(file, &redline.text(Side::Old), |original| write_into(original, numbers, redline))
}

/// Brings a file up to a text, without tracking.
pub(super) fn apply(file: &[u8], numbers: Numbers, text: &str) -> Result<Exported, Unfit> {
    with_accepted(file, text, |mut original| {
        let Some(untracked) = basis::difference(&mut original, numbers, text)? else {
            let notes = Vec::from_iter(original.trace.has_hidden_text.then(|| HIDDEN.to_owned()));
            return Ok(Exported {
                bytes: original.file.to_vec(),
                formatting: Formatting::Kept,
                notes,
            });
        };
        let mut tracked = track(&original, &untracked)?;
        Ok(finish(std::mem::take(&mut tracked.accepted), &tracked, &original))
    })
}

fn with_accepted(
    file: &[u8],
    text: &str,
    write: impl FnOnce(Original<'_>) -> Result<Exported, Unfit>,
) -> Result<Exported, Unfit> {
    let original = Original::read_like(file, text)?;
    // The texts of the versions have these changes accepted. Left open, they could be rejected into a text that no
    // version had.
    let Some(accepted) = resolve::accepted(&original)? else {
        return write(original);
    };
    let settled = Original::read_in(&accepted, original.trace.margin_order)?;
    if !check::lines(&settled.text).eq(check::lines(&original.text)) {
        return Err(Unfit::Unusual);
    }
    let mut exported = write(settled)?;
    exported.notes.push(ACCEPTED.to_owned());
    Ok(exported)
}

fn write_into(
    mut first: Original<'_>,
    numbers: Numbers,
    redline: &Redline,
) -> Result<Exported, Unfit> {
    let Some(untracked) = basis::difference(&mut first, numbers, &redline.text(Side::Old))? else {
        let tracked = track(&first, redline)?;
        return Ok(finish(tracked.draft.pack()?, &tracked, &first));
    };
    let before = track(&first, &untracked)?;
    let mut second = Original::read_in(&before.accepted, first.trace.margin_order)?;
    // The old text may have other numbers than Word has counted by now, and the tokens must match it.
    let counted = second.trace.tokens.iter_mut().filter(|token| token.kind.is_counted());
    for (token, number) in counted.zip(&before.numbers) {
        token.text.replace_range(..token.text.trim_end().len(), &number.text);
    }
    let mut tracked = track(&second, redline)?;
    tracked.has_typed |= before.has_typed;
    tracked.widened += before.widened;
    tracked.is_renumbered |= before.is_renumbered;
    Ok(finish(tracked.draft.pack()?, &tracked, &first))
}

fn finish(bytes: Vec<u8>, tracked: &Tracked<'_>, original: &Original<'_>) -> Exported {
    let Tracked { widened, is_renumbered, has_orphans, has_typed, .. } = *tracked;
    let widening = format!(
        "Word cannot track some changes exactly, so more text is replaced and may look different (places: {widened})"
    );
    let notes = [
        (widened > 0, &*widening),
        (is_renumbered, "Word counts clauses and notes anew, so some numbers differ from the text"),
        (has_typed, typed::NOTE),
        (has_orphans, "a note is deleted together with its mark, although the text still has it"),
        (original.trace.has_hidden_text, HIDDEN),
    ];
    let notes = notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned());
    let formatting = if widened > 0 || has_typed { Formatting::Partial } else { Formatting::Kept };
    Exported { bytes, formatting, notes: notes.collect() }
}

fn track<'a>(original: &Original<'a>, redline: &Redline) -> Result<Tracked<'a>, Unfit> {
    let old = redline.text(Side::Old) + "\n";
    let spans = align::spans(&original.trace.tokens, &old).ok_or(Unfit::Unusual)?;
    let mut atoms = atoms::atoms(&redline.pieces, &old, &spans);
    let has_orphans = atoms::delete_orphans(&mut atoms);
    let lines = blocks::lines(&atoms);
    let groups = atoms::groups(&atoms);
    let crossing = groups
        .iter()
        .enumerate()
        .filter(|(at, group)| cells::are_crossed(&groups, *at) || is_emptied(group));
    let mut widths: BTreeMap<_, _> = crossing.map(|(index, _)| (index, Width::Blocks)).collect();
    for attempt in 0..ATTEMPTS_MAX {
        let (plans, wanted) = plan(original, &lines, &groups, &widths);
        let draft = draft(original, redline, &plans)?;
        let accepted = resolve::file(&draft, Side::New, original.own)?;
        let mut trace = Trace::on(original.trace.margin_order);
        let found = outcome(&accepted, &mut trace)?;
        let numbers_max = if attempt < PATIENT_ATTEMPTS { 1 } else { usize::MAX };
        let Some(wrong) = wanted.wrong_groups(&found, numbers_max) else {
            if !original.has_text_of(&resolve::file(&draft, Side::Old, original.own)?)? {
                break;
            }
            let is_renumbered = wanted.renumbered(&found).next().is_some();
            let numbers = wanted.numbers;
            let widened = widths.keys().filter(|index| has_new_words(groups[**index])).count();
            let has_typed = typed::has_more(&original.trace, &trace);
            return Ok(Tracked {
                draft,
                accepted,
                numbers,
                widened,
                is_renumbered,
                has_orphans,
                has_typed,
            });
        };
        let mut has_widened = false;
        for index in wrong.into_iter().filter(|index| is_changed(groups[*index])) {
            let width = widths.get(&index).copied().unwrap_or_default().wider(groups[index]);
            has_widened |= widths.insert(index, width) != Some(width);
        }
        if !has_widened {
            break;
        }
    }
    Err(Unfit::Unreachable)
}

impl Width {
    fn wider(self, group: &[Atom<'_>]) -> Self {
        let has_notation = group.iter().any(|atom| atom.kind() == Some(Kind::Styled));
        match self {
            Self::Exact if group.iter().all(Atom::is_inserted) => Self::Typed,
            Self::Exact if has_notation => Self::Notation,
            Self::Exact | Self::Notation => Self::Blocks,
            Self::Blocks | Self::Typed => Self::Typed,
        }
    }
}

/// The plan for each part, and the text that accepting it must give.
fn plan(
    original: &Original<'_>,
    lines: &[Line<'_>],
    groups: &[&[Atom<'_>]],
    widths: &BTreeMap<usize, Width>,
) -> (Vec<Plan>, Outcome) {
    let mut plans: Vec<_> = original.trees.iter().map(|_| Plan::default()).collect();
    let mut wanted = Outcome::default();
    let mut position = 0;
    for (index, &group) in groups.iter().enumerate() {
        position += group.iter().filter(|atom| blocks::ends_line(atom)).count();
        let width = widths.get(&index).copied().unwrap_or_default();
        let replaces = !group.iter().all(Atom::is_inserted);
        if !is_changed(group) {
            wanted.push(index, group);
        } else if replaces && width < Width::Blocks {
            let mut atoms = inline::with_whole_elements(group);
            if width == Width::Notation {
                atoms = inline::with_whole_notation(&atoms);
            }
            let atoms = inline::with_labels(&atoms);
            Inline { original, plans: &mut plans }.plan(&atoms, width == Width::Exact);
            wanted.push(index, &atoms);
        } else {
            let atoms = atoms::replaced(group);
            let (old, new) = atoms.split_at(atoms.partition_point(|atom| !atom.is_inserted()));
            Inline { original, plans: &mut plans }.plan(old, false);
            let stated = (width != Width::Typed).then_some(Count::Same);
            let mut kept = labels::is_kept(group).then_some(Count::Free);
            let mut blocks = Blocks { original, lines, plans: &mut plans, position, replaces };
            for line in new.split_inclusive(|atom| atom.text == "\n") {
                wanted.push(index, &blocks.insert(line, kept.take().or(stated)));
            }
        }
    }
    original
        .trees
        .iter()
        .zip(&mut plans)
        .for_each(|(tree, plan)| fields::delete_emptied(tree, plan));
    (plans, wanted)
}

fn draft<'a>(
    original: &Original<'a>,
    redline: &Redline,
    plans: &[Plan],
) -> Result<Draft<'a>, Unfit> {
    let mut draft = Draft { original: original.file, ..Draft::default() };
    let mut marks = Marks::new(&redline.revisions, original.own);
    let shape =
        |part: usize| original.trees[part].top().descendants().map(|it| (it.index(), it.name()));
    for (index, part) in original.trace.parts.iter().enumerate() {
        // Sections repeat a header in entries of their own, and all of them get its changes.
        let source =
            part.repeats.filter(|earlier| shape(*earlier).eq(shape(index))).unwrap_or(index);
        let xml = render::part(&original.trees[index], &plans[source], &mut marks);
        draft.entries.extend(xml.map(|xml| (part.entry.clone(), xml)));
    }
    comments::add(&mut draft, &original.trace.parts[0].entry, &original.namespace, &marks)?;
    Ok(draft)
}

fn outcome(file: &[u8], trace: &mut Trace) -> Result<Outcome, Unfit> {
    let pieces = [Piece { text: check::text(file, trace)?, fate: Fate::Kept }];
    let text = format!("{}\n", pieces[0].text);
    let spans = align::spans(&trace.tokens, &text).ok_or(Unfit::Unusual)?;
    let mut outcome = Outcome::default();
    outcome.push(0, &atoms::atoms(&pieces, &text, &spans));
    Ok(outcome)
}

fn is_changed(group: &[Atom<'_>]) -> bool {
    group.iter().any(|atom| atom.fate != Fate::Kept)
}

fn has_new_words(group: &[Atom<'_>]) -> bool {
    group.iter().any(|atom| atom.fate.is_in(Side::New) && !atom.text.trim().is_empty())
}

/// Whether a numbered paragraph becomes an empty line, which must not keep the number.
fn is_emptied(group: &[Atom<'_>]) -> bool {
    group.iter().any(|atom| atom.kind() == Some(Kind::Label)) && !has_new_words(group)
}
