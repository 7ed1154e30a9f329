//! Decides what happens to each block of two versions of a story.

use std::collections::HashMap;
use std::ops::Range;

use structure::diff::Hunk;

use super::ledger::{Ledger, Mark};
use super::pairs::{self, Lists};
use super::source::Part;
use super::story::{Block, Story, Unit};
use super::{NEW, OLD, SIDES};
use crate::docx::trace::Kind;
use crate::xml::Element;

/// The way from an old story to a new one. Maps have the indexes of elements as keys, unless they say otherwise.
pub(super) struct Script<'a> {
    pub(super) parts: [&'a Part<'a>; 2],
    pub(super) stories: [Story<'a>; 2],
    /// One for each unit.
    pub(super) marks: [Vec<Option<Mark>>; 2],
    /// The new unit of each old one that stays.
    pub(super) partners: Vec<Option<usize>>,
    pub(super) rows: [HashMap<usize, Mark>; 2],
    /// The units that are written in the place of an old paragraph.
    pub(super) steps: HashMap<usize, Vec<Step>>,
    /// The old paragraphs that take the properties of their partners.
    pub(super) restyled: HashMap<usize, Mark>,
    /// New blocks before and after old ones, and in old elements that have none.
    pub(super) before: HashMap<usize, Vec<Element<'a>>>,
    pub(super) after: HashMap<usize, Vec<Element<'a>>>,
    pub(super) inside: HashMap<usize, Vec<Element<'a>>>,
    /// The paragraphs without a partner, which may have moved.
    pub(super) single: [Vec<Single>; 2],
    /// The change to which all differences belong, if they cannot be decided apart.
    pub(super) joint: Option<u32>,
}

#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) side: usize,
    pub(super) unit: usize,
}

pub(super) struct Single {
    pub(super) units: Range<usize>,
    pub(super) words: Vec<u64>,
}

impl<'a> Script<'a> {
    /// Compares the content of two elements. A story that one file lacks has no root there.
    pub(super) fn new(
        parts: [&'a Part<'a>; 2],
        roots: [Option<Element<'a>>; 2],
        joint: Option<u32>,
        ledger: &mut Ledger<'_>,
    ) -> Self {
        let mut stories = [Story::default(), Story::default()];
        let blocks = SIDES.map(|side| {
            roots[side].map(|root| stories[side].read(parts[side], root)).unwrap_or_default()
        });
        let mut script = Self {
            parts,
            marks: SIDES.map(|side| vec![None; stories[side].units.len()]),
            partners: vec![None; stories[OLD].units.len()],
            stories,
            rows: Default::default(),
            steps: HashMap::new(),
            restyled: HashMap::new(),
            before: HashMap::new(),
            after: HashMap::new(),
            inside: HashMap::new(),
            single: Default::default(),
            joint,
        };
        script.content([&blocks[OLD], &blocks[NEW]], roots[OLD].map_or(0, Element::index), ledger);
        script.find_moves(ledger);
        ledger.record(&script);
        script
    }

    /// The units that stay, with their partners.
    pub(super) fn kept(&self) -> impl Iterator<Item = [usize; 2]> {
        self.partners.iter().enumerate().filter_map(|(old, new)| Some([old, (*new)?]))
    }

    /// Some units of both stories in the order of the result. Those without a mark come in pairs.
    pub(super) fn merged(&self, is_wanted: impl Fn(&Unit<'_>) -> bool) -> Vec<[Option<usize>; 2]> {
        let is_wanted = &is_wanted;
        let [mut old, mut new] = self.stories.each_ref().map(|story| {
            (0..story.units.len()).filter(move |at| is_wanted(&story.units[*at])).peekable()
        });
        let mut merged = Vec::new();
        while old.peek().is_some() || new.peek().is_some() {
            let passed = old.peek().map_or(Some(usize::MAX), |at| {
                self.partners[..*at].iter().rev().find_map(|it| *it)
            });
            let is_deleted = old.peek().is_some_and(|at| self.marks[OLD][*at].is_some());
            let inserted = new.next_if(|at| {
                self.marks[NEW][*at].is_some() && (!is_deleted || Some(*at) < passed)
            });
            merged.push(if inserted.is_some() {
                [None, inserted]
            } else {
                [old.next(), new.next_if(|_| !is_deleted)]
            });
        }
        merged
    }

    pub(super) fn is_changed(&self) -> bool {
        !self.restyled.is_empty() || self.marks.iter().flatten().any(Option::is_some)
    }

    pub(super) fn change(&self, ledger: &mut Ledger<'_>) -> u32 {
        self.joint.unwrap_or_else(|| ledger.open())
    }

    /// Deletes or inserts units as one change.
    pub(super) fn mark(
        &mut self,
        side: usize,
        range: Range<usize>,
        change: u32,
        ledger: &mut Ledger<'_>,
    ) {
        let revisions =
            ledger.revisions(side, &self.stories[side].units[range.clone()], None, Some(change));
        for (unit, revision) in range.zip(revisions) {
            self.marks[side][unit] = Some(Mark { change, revision, is_move: false });
        }
    }

    fn blocks(
        &mut self,
        lists: Lists<'_, 'a>,
        pairs: Vec<Hunk>,
        parent: usize,
        ledger: &mut Ledger<'_>,
    ) {
        let mut done = [0, 0];
        let end = lists.map(|list| list.len()..list.len());
        for pair in pairs.into_iter().chain([end]) {
            self.gap(lists, SIDES.map(|side| done[side]..pair[side].start), parent, ledger);
            done = SIDES.map(|side| pair[side].end);
            self.pair(SIDES.map(|side| &lists[side][pair[side].clone()]), ledger);
        }
    }

    fn pair(&mut self, lists: Lists<'_, 'a>, ledger: &mut Ledger<'_>) {
        let [[old, ..], [new, ..]] = lists else { return };
        if old.is_paragraph() {
            return self.paragraphs(lists, ledger);
        }
        if has_other_columns(old, new) {
            let outer = self.joint;
            self.joint = Some(self.change(ledger));
            self.gap(lists, [0..1, 0..1], old.parent, ledger);
            self.joint = outer;
            return;
        }
        if old.shape == "tbl" {
            self.note_table([old, new], ledger);
        }
        if old.element.name() == "tr" {
            for (old, new) in old
                .children
                .chunks(1)
                .zip(new.children.chunks(1))
                .filter(|(old, new)| old[0].shape == new[0].shape)
            {
                self.pair([old, new], ledger);
            }
        } else {
            self.content([&old.children, &new.children], old.element.index(), ledger);
        }
        for kind in [Kind::CellEnd, Kind::RowEnd] {
            if (kind == Kind::CellEnd) == (old.shape == "tc") {
                ledger
                    .places
                    .keep(SIDES.map(|side| self.parts[side].bytes(lists[side][0].element, kind)));
            }
        }
    }

    /// The rows of a table, or the blocks of a cell or a story. If none of them stays, they are one change: their text
    /// has one separator too few for each to have its own.
    fn content(&mut self, lists: Lists<'_, 'a>, parent: usize, ledger: &mut Ledger<'_>) {
        let outer = self.joint;
        let pairs = pairs::find(lists, ledger.deadline);
        if lists.iter().any(|list| list.len() > 1) && pairs.is_empty() {
            self.joint = Some(self.change(ledger));
        }
        self.blocks(lists, pairs, parent, ledger);
        self.joint = outer;
    }

    fn note_table(&self, tables: [&Block<'a>; 2], ledger: &mut Ledger<'_>) {
        ledger.places.surround(SIDES.map(|side| {
            let all = self.parts[side].all_bytes(tables[side].element);
            let end = tables[side]
                .children
                .last()
                .map(|row| self.parts[side].bytes(row.element, Kind::RowEnd));
            all.start..end.filter(|it| !it.is_empty()).map_or(all.end, |it| it.start)
        }));
    }

    /// The blocks between two pairs.
    fn gap(
        &mut self,
        lists: Lists<'_, 'a>,
        mut gap: [Range<usize>; 2],
        parent: usize,
        ledger: &mut Ledger<'_>,
    ) {
        let one = |at: [usize; 2]| SIDES.map(|side| &lists[side][at[side]..=at[side]]);
        while gap.iter().all(|range| !range.is_empty()) {
            let first = one(SIDES.map(|side| gap[side].start));
            let last = one(SIDES.map(|side| gap[side].end - 1));
            let is_only = gap.iter().all(|range| range.len() == 1)
                && can_replace(&first[OLD][0], &first[NEW][0]);
            if is_only || first.iter().all(|it| it[0].is_blank) {
                self.pair(first, ledger);
                gap.iter_mut().for_each(|range| range.start += 1);
            } else if last.iter().all(|it| it[0].is_blank) {
                self.pair(last, ledger);
                gap.iter_mut().for_each(|range| range.end -= 1);
            } else {
                break;
            }
        }
        for side in SIDES {
            let blocks = &lists[side][gap[side].clone()];
            let has_section = |block: &Block<'_>| {
                self.stories[side].units[block.units.end - 1].section().is_some()
            };
            // Programs add and drop empty paragraphs when they save.
            if blocks
                .iter()
                .all(|it| it.is_blank && !(ledger.attempt.tracks_sections && has_section(it)))
            {
                continue;
            }
            self.unpaired(side, blocks, ledger);
            if side == NEW {
                let place = match (lists[OLD][..gap[OLD].end].last(), lists[OLD].first()) {
                    (Some(last), _) => self.after.entry(last.element.index()),
                    (None, Some(first)) => self.before.entry(first.element.index()),
                    (None, None) => self.inside.entry(parent),
                };
                place.or_default().extend(blocks.iter().map(|block| block.element));
            }
        }
    }

    /// Makes a change of each block, together with the empty paragraphs around it.
    fn unpaired(&mut self, side: usize, mut blocks: &[Block<'a>], ledger: &mut Ledger<'_>) {
        while !blocks.is_empty() {
            let second = (0..blocks.len()).filter(|at| !blocks[*at].is_blank).nth(1);
            let (group, rest) = blocks.split_at(second.unwrap_or(blocks.len()));
            blocks = rest;
            let change = self.change(ledger);
            self.mark(side, group[0].units.start..group[group.len() - 1].units.end, change, ledger);
            for block in group {
                self.mark_rows(side, block, ledger);
                if block.is_paragraph() && self.joint.is_none() {
                    self.single[side]
                        .push(Single { units: block.units.clone(), words: block.words.clone() });
                }
            }
        }
    }

    fn mark_rows(&mut self, side: usize, block: &Block<'a>, ledger: &mut Ledger<'_>) {
        let mark = self.marks[side][block.units.clone()].first().copied().flatten();
        if let Some(mark) = mark.filter(|_| block.element.name() == "tr") {
            self.rows[side].insert(block.element.index(), mark);
            ledger.add(side, self.parts[side].all_bytes(block.element), mark);
        }
        block.children.iter().for_each(|child| self.mark_rows(side, child, ledger));
    }
}

/// Whether a block that stands in the place of another is compared with it, although their words differ.
fn can_replace(old: &Block<'_>, new: &Block<'_>) -> bool {
    old.shape == new.shape
        && old.children.first().map(|it| &it.shape) == new.children.first().map(|it| &it.shape)
}

/// Such a table is replaced as a whole, because its new rows do not fit the old grid.
fn has_other_columns(old: &Block<'_>, new: &Block<'_>) -> bool {
    let columns = |table: &Block<'_>| table.children.iter().map(|row| row.children.len()).max();
    old.shape == "tbl" && columns(old) != columns(new) && !can_replace(old, new)
}
