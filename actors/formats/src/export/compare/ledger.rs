//! The changes of a comparison, and who made them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::time::{Duration, Instant};

use super::places::Places;
use super::script::Script;
use super::settle::mark_id;
use super::story::{Role, Unit};
use super::{Attempt, Change, Credits, SIDES};
use crate::export::markup::escaped;

/// After this time the changes become coarser. They stay correct.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(20);

/// The change of a unit, a row or some properties.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) change: u32,
    pub(super) revision: usize,
    pub(super) is_move: bool,
}

pub(super) struct Ledger<'a> {
    pub(super) attempt: &'a Attempt,
    pub(super) deadline: Instant,
    pub(super) places: Places,
    pub(super) changes: BTreeMap<u32, Change>,
    /// The kinds of formatting that differ without being tracked.
    pub(super) untracked: BTreeSet<&'static str>,
    pub(super) replaces_objects: bool,
    /// Its ranges are sorted.
    credits: &'a Credits,
    opened: u32,
    /// The number of written marks of each change.
    written: HashMap<u32, u32>,
    /// The change that gives all items of a list their new definition.
    lists: HashMap<u32, u32>,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(credits: &'a Credits, attempt: &'a Attempt) -> Self {
        Self {
            attempt,
            deadline: Instant::now() + SEARCH_TIME_MAX,
            places: Places::default(),
            changes: BTreeMap::new(),
            untracked: BTreeSet::new(),
            replaces_objects: false,
            credits,
            opened: 0,
            written: HashMap::new(),
            lists: HashMap::new(),
        }
    }

    /// The id of a new change.
    pub(super) fn open(&mut self) -> u32 {
        self.opened += 1;
        self.opened
    }

    /// `None` if the items of this definition of the new file stay in their old lists.
    pub(super) fn change_of_list(&mut self, definition: u32) -> Option<u32> {
        if self.attempt.new_lists.contains(&definition) && !self.lists.contains_key(&definition) {
            let change = self.open();
            self.lists.insert(definition, change);
        }
        self.lists.get(&definition).copied()
    }

    /// A mark for something that has no text, and so no credit.
    pub(super) fn mark_of(&self, change: u32) -> Mark {
        let known = self.changes.get(&change).and_then(|it| it.revisions.first().copied());
        Mark { change, revision: known.unwrap_or(self.credits.otherwise), is_move: false }
    }

    pub(super) fn credit(&self, side: usize, unit: &Unit<'_>) -> Option<usize> {
        self.entry(side, &unit.bytes).map(|(_, revision)| *revision)
    }

    /// The revision that has changed only a part of a word or a field.
    pub(super) fn partial_credit(&self, side: usize, unit: &Unit<'_>) -> Option<usize> {
        let (bytes, revision) = self.entry(side, &unit.bytes)?;
        (unit.field.is_some() || bytes.start > unit.bytes.start || bytes.end < unit.bytes.end)
            .then_some(*revision)
    }

    /// The revision of each unit. White space, numbers and pictures follow the words beside them.
    pub(super) fn revisions(
        &self,
        side: usize,
        units: &[Unit<'_>],
        uncredited: Option<usize>,
        change: Option<u32>,
    ) -> Vec<usize> {
        let otherwise = uncredited.unwrap_or(self.credits.otherwise);
        let is_shown = |unit: &Unit<'_>| {
            !unit.is_blank() && unit.role != Role::Label && !unit.bytes.is_empty()
        };
        let own =
            |unit: &Unit<'_>| is_shown(unit).then(|| self.credit(side, unit).unwrap_or(otherwise));
        let first = units
            .iter()
            .find_map(own)
            .or_else(|| units.iter().find_map(|it| self.credit(side, it)));
        let mut last = first.or_else(|| Some(self.mark_of(change?).revision)).unwrap_or(otherwise);
        let shown: BTreeSet<_> = units.iter().filter_map(own).collect();
        let next = |unit| {
            last = own(unit)
                .or_else(|| self.credit(side, unit).filter(|it| shown.contains(it)))
                .unwrap_or(last);
            last
        };
        units.iter().map(next).collect()
    }

    pub(super) fn record(&mut self, script: &Script<'_>) {
        for pair in script.kept() {
            let units = SIDES.map(|side| &script.stories[side].units[pair[side]]);
            self.places.keep(units.map(|unit| unit.bytes.clone()));
        }
        let mut has_objects = [false; 2];
        for side in SIDES {
            let mut position = 0;
            for (unit, mark) in script.stories[side].units.iter().zip(&script.marks[side]) {
                position = position.max(unit.bytes.end);
                let Some(mark) = *mark else { continue };
                self.places.of_blocks.extend((unit.role == Role::End).then_some(mark.change));
                has_objects[side] |= unit.role == Role::Object && !unit.bytes.is_empty();
                self.add(
                    side,
                    if unit.bytes.is_empty() { position..position } else { unit.bytes.clone() },
                    mark,
                );
            }
        }
        self.replaces_objects |= has_objects == [true; 2];
    }

    pub(super) fn add(&mut self, side: usize, bytes: Range<usize>, mark: Mark) {
        let change = self.changes.entry(mark.change).or_default();
        change.id = mark.change;
        change.is_move |= mark.is_move;
        if !change.revisions.contains(&mark.revision) {
            change.revisions.push(mark.revision);
        }
        self.places.change(side, bytes, mark.change);
    }

    pub(super) fn id(&mut self, mark: Mark) -> u32 {
        let count = self.written.entry(mark.change).or_default();
        *count += 1;
        mark_id(mark.change, *count)
    }

    /// The author and the date of a mark, as attributes.
    pub(super) fn origin(&self, mark: Mark) -> String {
        let revision = self.credits.revisions.get(mark.revision);
        let author = escaped(revision.map_or("", |it| &it.author));
        let date = revision
            .filter(|it| !it.date.is_empty())
            .map(|it| format!(r#" w:date="{}""#, escaped(&it.date)));
        format!(r#"w:author="{author}"{}"#, date.unwrap_or_default())
    }

    pub(super) fn attributes(&mut self, mark: Mark) -> String {
        format!(r#"w:id="{}" {}"#, self.id(mark), self.origin(mark))
    }

    fn entry(&self, side: usize, bytes: &Range<usize>) -> Option<&(Range<usize>, usize)> {
        let all = [&self.credits.deleted, &self.credits.inserted][side];
        let rest = &all[all.partition_point(|(range, _)| range.end <= bytes.start)..];
        let touching =
            rest.iter().take_while(|(range, _)| range.start < bytes.end && !bytes.is_empty());
        // A tracked letter must not hide an untracked one in the same word.
        touching.min_by_key(|(_, revision)| *revision != self.credits.otherwise)
    }
}

impl Mark {
    /// The name of its element.
    pub(super) fn name(self, side: usize) -> &'static str {
        if self.is_move { ["w:moveFrom", "w:moveTo"][side] } else { ["w:del", "w:ins"][side] }
    }
}
