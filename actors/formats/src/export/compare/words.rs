//! Decides what happens to each unit of paragraphs that are versions of each other.

use std::collections::HashMap;

use structure::diff::{DiffTag, Hunk, steps};

use super::ledger::{Ledger, Mark};
use super::pairs::Lists;
use super::script::{Script, Step};
use super::source::union;
use super::story::{Role, Unit};
use super::{NEW, OLD, SIDES};
use crate::docx::trace::Kind;

/// A field up to this length, such as a reference to a clause, is replaced as a whole.
const FIELD_UNITS_MAX: usize = 16;
/// Keys that match nothing on the other side.
const UNMATCHED: [&str; 2] = ["\u{1}old", "\u{1}new"];

impl<'a> Script<'a> {
    pub(super) fn paragraphs(&mut self, lists: Lists<'_, 'a>, ledger: &mut Ledger<'_>) {
        let all = lists.map(|list| list[0].units.start..list[list.len() - 1].units.end);
        self.note_edges(&all, ledger);
        let outer = self.joint;
        if lists.iter().any(|list| list.len() > 1)
            || lists[OLD][0].is_blank != lists[NEW][0].is_blank
        {
            self.joint = Some(self.change(ledger));
        }
        let labels = SIDES.map(|side| {
            let start = all[side].start;
            start..start + usize::from(self.stories[side].units[start].role == Role::Label)
        });
        let inner = SIDES.map(|side| labels[side].end..all[side].end - 1);
        self.note_edges(&inner, ledger);
        let mut steps = self.words(&inner, ledger);
        let ends = inner.map(|range| range.end);
        let change = self.ends(ends, &mut steps, ledger);
        if labels.iter().all(|label| !label.is_empty())
            && (change.is_none() || lists[OLD].len() != lists[NEW].len())
        {
            self.partners[labels[OLD].start] = Some(labels[NEW].start);
        } else if let Some(mark) = change.or_else(|| self.joint.map(|it| ledger.mark_of(it))) {
            SIDES
                .into_iter()
                .for_each(|side| self.marks[side][labels[side].clone()].fill(Some(mark)));
        }
        self.steps.extend(lists[OLD].iter().map(|block| (block.element.index(), Vec::new())));
        self.steps.insert(lists[OLD][0].element.index(), steps);
        self.joint = outer;
    }

    /// The units in which two ranges differ. Those that `is_apart` names match nothing.
    pub(super) fn differences(
        &self,
        ranges: &Hunk,
        ledger: &Ledger<'_>,
        is_apart: impl Fn(usize, &Unit<'_>) -> bool,
    ) -> Vec<Hunk> {
        let keys = SIDES.map(|side| -> Vec<_> {
            self.units(side, ranges)
                .iter()
                .map(|unit| if is_apart(side, unit) { UNMATCHED[side] } else { &*unit.key })
                .collect()
        });
        let mut hunks = Vec::new();
        let mut done = SIDES.map(|side| ranges[side].start);
        for step in steps(&keys[OLD], &keys[NEW], ledger.deadline) {
            let ends = [done[OLD] + step.old_range().len(), done[NEW] + step.new_range().len()];
            hunks.extend(
                (step.tag() != DiffTag::Equal).then(|| SIDES.map(|side| done[side]..ends[side])),
            );
            done = ends;
        }
        hunks
    }

    fn units(&self, side: usize, hunk: &Hunk) -> &[Unit<'a>] {
        &self.stories[side].units[hunk[side].clone()]
    }

    fn note_edges(&self, paragraphs: &Hunk, ledger: &mut Ledger<'_>) {
        ledger.places.surround(SIDES.map(|side| {
            let content = self.units(side, paragraphs).iter().filter(|unit| unit.role != Role::End);
            content.map(|unit| unit.bytes.clone()).fold(0..0, union)
        }));
    }

    fn words(&mut self, ranges: &Hunk, ledger: &mut Ledger<'_>) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut done = SIDES.map(|side| ranges[side].start);
        let end = ranges.clone().map(|range| range.end..range.end);
        for hunk in self.phrases(ranges, ledger).into_iter().chain([end]) {
            for (old, new) in (done[OLD]..hunk[OLD].start).zip(done[NEW]..) {
                self.partners[old] = Some(new);
            }
            steps.extend((done[OLD]..hunk[OLD].end).map(|unit| Step { side: OLD, unit }));
            done = SIDES.map(|side| hunk[side].end);
            let before = SIDES.map(|side| ranges[side].start..hunk[side].end);
            let after = SIDES.map(|side| hunk[side].start..ranges[side].end);
            // Programs add and drop white space at the edges of paragraphs when they save.
            if !self.is_space(&before) && !self.is_space(&after) {
                self.replace(&hunk, ledger);
                steps.extend(hunk[NEW].clone().map(|unit| Step { side: NEW, unit }));
            }
        }
        steps
    }

    fn is_space(&self, hunk: &Hunk) -> bool {
        SIDES
            .into_iter()
            .flat_map(|side| self.units(side, hunk))
            .all(|unit| unit.role == Role::Space)
    }

    fn phrases(&self, ranges: &Hunk, ledger: &Ledger<'_>) -> Vec<Hunk> {
        let [old, new] = SIDES.map(|side| self.units(side, ranges).iter().map(|unit| &unit.key));
        if old.eq(new) {
            return Vec::new();
        }
        // Where words repeat, the credits tell which of them the author has changed.
        let coarse =
            self.differences(ranges, ledger, |side, unit| ledger.credit(side, unit).is_some());
        let fine: Vec<_> =
            coarse.iter().flat_map(|hunk| self.differences(hunk, ledger, |_, _| false)).collect();
        let credit = |hunk: &Hunk| {
            SIDES.into_iter().find_map(|side| {
                self.units(side, hunk).iter().find_map(|it| ledger.credit(side, it))
            })
        };
        let mut phrases: Vec<Hunk> = Vec::new();
        for (index, hunk) in fine.iter().enumerate() {
            let start = phrases.last().map_or(ranges[OLD].start, |last| last[OLD].end);
            let end = fine.get(index + 1).map_or(ranges[OLD].end, |next| next[OLD].start);
            let hunk = self.with_fields(hunk, hunk[OLD].start - start, end - hunk[OLD].end);
            let between = &self.stories[OLD].units[start..hunk[OLD].start];
            let is_near = between.iter().all(|unit| unit.key == " ");
            match phrases
                .last_mut()
                .filter(|last| between.is_empty() || is_near && credit(last) == credit(&hunk))
            {
                Some(last) => *last = SIDES.map(|side| last[side].start..hunk[side].end),
                None => phrases.push(hunk),
            }
        }
        phrases
    }

    /// Widens a hunk to the short fields that it touches, by at most so many units.
    fn with_fields(&self, hunk: &Hunk, before_max: usize, after_max: usize) -> Hunk {
        let mut before = 0;
        let mut after = 0;
        for side in SIDES {
            let fields = self
                .units(side, hunk)
                .iter()
                .filter_map(|unit| Some(self.stories[side].fields[unit.field?].clone()));
            let wide = fields
                .filter(|field| field.len() <= FIELD_UNITS_MAX)
                .fold(hunk[side].clone(), union);
            before = before.max(hunk[side].start - wide.start);
            after = after.max(wide.end - hunk[side].end);
        }
        hunk.clone()
            .map(|range| range.start - before.min(before_max)..range.end + after.min(after_max))
    }

    /// Makes a change for each revision of a hunk.
    fn replace(&mut self, hunk: &Hunk, ledger: &mut Ledger<'_>) {
        let widened = SIDES.into_iter().find_map(|side| {
            self.units(side, hunk).iter().find_map(|it| ledger.partial_credit(side, it))
        });
        let mut changes = HashMap::new();
        let mut first = None;
        let is_blank = |side| self.units(side, hunk).iter().all(Unit::is_blank);
        for side in if is_blank(OLD) { [NEW, OLD] } else { SIDES } {
            let units = self.units(side, hunk);
            let inherited = first.filter(|_| units.iter().all(Unit::is_blank)).or(widened);
            for (unit, revision) in
                hunk[side].clone().zip(ledger.revisions(side, units, inherited, self.joint))
            {
                first.get_or_insert(revision);
                let change = *changes.entry(revision).or_insert_with(|| self.change(ledger));
                self.marks[side][unit] = Some(Mark { change, revision, is_move: false });
            }
        }
    }

    /// Compares the ends of two paragraphs, which have their properties. Returns the mark of a difference.
    fn ends(
        &mut self,
        ends: [usize; 2],
        steps: &mut Vec<Step>,
        ledger: &mut Ledger<'_>,
    ) -> Option<Mark> {
        let [old, new] = SIDES.map(|side| &self.stories[side].units[ends[side]]);
        let elements = [old.element, new.element];
        let is_replaced = old.key != new.key
            || ledger.attempt.tracks_sections && old.section().is_some() != new.section().is_some();
        steps.extend(is_replaced.then_some(Step { side: NEW, unit: ends[NEW] }));
        steps.push(Step { side: OLD, unit: ends[OLD] });
        if is_replaced {
            let change = self.change(ledger);
            SIDES
                .into_iter()
                .for_each(|side| self.mark(side, ends[side]..ends[side] + 1, change, ledger));
            return self.marks[NEW][ends[NEW]];
        }
        self.partners[ends[OLD]] = Some(ends[NEW]);
        let items = SIDES.map(|side| self.parts[side].items.get(&elements[side].index()));
        let labels = SIDES.map(|side| self.parts[side].text(elements[side], Kind::Label));
        let levels = SIDES.map(|side| labels[side].and(items[side]).map(|item| item.level));
        let change = if labels[OLD] != labels[NEW] && levels[OLD] != levels[NEW] {
            self.change(ledger)
        } else {
            ledger.change_of_list(items[NEW]?.definition)?
        };
        let label = &self.stories[NEW].units
            [self.stories[NEW].paragraphs.get(&elements[NEW].index())?.start];
        let revision = ledger.credit(NEW, label).unwrap_or_else(|| ledger.mark_of(change).revision);
        let mark = Mark { change, revision, is_move: false };
        self.restyled.insert(elements[OLD].index(), mark);
        ledger.add(OLD, 0..0, mark);
        (labels[OLD] != labels[NEW]).then_some(mark)
    }
}
