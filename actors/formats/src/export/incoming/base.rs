//! Finds the text from which their marks lead on. That is their file with all changes rejected, unless it still has
//! open changes that our text already includes. Names cannot tell those apart, because programs replace them by
//! "Author". A wrong choice here can only make a tracked change look untracked.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::Instant;

use structure::clauses;
use structure::diff::{self, Hunk};

use super::places::{lines_around, mapped, reversed, widened};
use super::reading::{Action, Mark, Marked, Node, Reading, Stretch};
use crate::export::{Revision, Unfit};

const ROUNDS_MAX: usize = 4;
/// Each author costs a comparison of the whole texts.
const AUTHORS_MAX: usize = 12;

pub(super) struct Base {
    pub(super) reading: Reading,
    /// From our text to this one: the differences that no mark explains.
    pub(super) hunks: Vec<Hunk>,
    /// Whether it has the content of a mark.
    shown: HashMap<Node, bool>,
}

/// Adjacent text with the same history. It is chosen as a whole, so words that were added to a deletion stand out.
struct Unit {
    bytes: Range<usize>,
    inserted: Option<usize>,
    deleted: Option<usize>,
    marks: Vec<Mark>,
    is_shown: bool,
}

struct Search<'a> {
    /// Their text with all insertions and all deletions.
    all: &'a str,
    /// The same with spaces for the numbers of clauses, which Word counts anew for each choice.
    words: String,
    revisions: &'a [Revision],
    units: Vec<Unit>,
    deadline: Instant,
}

impl Base {
    pub(super) fn find(ours: &str, marked: &Marked<'_>, deadline: Instant) -> Result<Self, Unfit> {
        let read = |shown: HashMap<Node, bool>| -> Result<Self, Unfit> {
            let reading = marked.showing(&|mark| is_shown(&shown, mark))?;
            Ok(Self {
                hunks: clauses::hunks(ours, &reading.text, super::deadline()),
                reading,
                shown,
            })
        };
        let rejected = read(HashMap::new())?;
        if rejected.hunks.is_empty() || marked.marks.is_empty() {
            return Ok(rejected);
        }
        let all = marked.showing(&|_| true)?;
        let mut search = Search {
            all: &all.text,
            words: unnumbered(&all),
            revisions: &marked.revisions,
            units: units(&all),
            deadline,
        };
        search.approach(ours);
        let mut shown = HashMap::new();
        for unit in &search.units {
            unit.marks
                .iter()
                .for_each(|mark| *shown.entry(mark.node).or_default() |= unit.is_shown);
        }
        Ok(std::cmp::min_by_key(rejected, read(shown)?, |base| bytes(&base.hunks)))
    }

    pub(super) fn shows(&self, mark: &Mark) -> bool {
        is_shown(&self.shown, mark)
    }
}

impl Search<'_> {
    /// Tries whole authors first, then ever smaller groups in the lines that still differ.
    fn approach(&mut self, ours: &str) {
        let mut authors = self.grouped(0..self.units.len(), |it| &self.revisions[it].author);
        authors.truncate(AUTHORS_MAX);
        self.improve(ours, &(0..self.all.len()), &authors);
        for _ in 0..ROUNDS_MAX {
            let mut has_improved = false;
            for [old, window] in self.windows(ours) {
                has_improved |= self.improve(&ours[old], &window, &self.groups(&window));
            }
            if !has_improved {
                return;
            }
        }
    }

    /// Turns each group over that brings a window closer to our text.
    fn improve(&mut self, ours: &str, window: &Range<usize>, groups: &[Vec<usize>]) -> bool {
        if groups.is_empty() {
            return false;
        }
        let cost =
            |search: &Self| difference(ours, &search.text(&search.words, window), search.deadline);
        let first = cost(self);
        let mut best = first;
        for group in groups {
            if best == 0 || Instant::now() >= self.deadline {
                break;
            }
            self.turn(group);
            match cost(self) {
                found if found < best => best = found,
                _ => self.turn(group),
            }
        }
        best < first
    }

    fn turn(&mut self, group: &[usize]) {
        group.iter().for_each(|unit| self.units[*unit].is_shown ^= true);
    }

    fn groups(&self, window: &Range<usize>) -> Vec<Vec<usize>> {
        let units = self.within(window);
        let indexes: Vec<_> = units.clone().collect();
        let mut groups = self.grouped(units, |revision| revision);
        groups.extend([2, 1].into_iter().flat_map(|size| indexes.windows(size)).map(Vec::from));
        groups
    }

    fn grouped<K: Ord>(&self, units: Range<usize>, key: impl Fn(usize) -> K) -> Vec<Vec<usize>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for index in units {
            let Unit { inserted, deleted, .. } = self.units[index];
            groups.entry(inserted.or(deleted).map(&key)).or_default().push(index);
        }
        groups.into_values().collect()
    }

    /// The lines that differ, in our text and in [`Self::all`].
    fn windows(&self, ours: &str) -> Vec<Hunk> {
        let text = self.text(self.all, &(0..self.all.len()));
        let to_ours = reversed(&clauses::hunks(ours, &text, self.deadline));
        let mut to_all = Vec::new();
        let mut omitted = 0;
        for Unit { bytes, .. } in self.units.iter().filter(|unit| !unit.is_shown) {
            to_all.push([bytes.start - omitted..bytes.start - omitted, bytes.clone()]);
            omitted += bytes.len();
        }
        let mut windows: Vec<Range<usize>> = Vec::new();
        for [changed, _] in &to_ours {
            // A new line may be marked at the end of the line before it.
            let start = text.floor_char_boundary(changed.start.saturating_sub(1));
            let lines = widened(&to_ours, &lines_around(&text, &(start..changed.end)));
            match windows.last_mut().filter(|last| lines.start <= last.end) {
                Some(last) => last.end = lines.end,
                None => windows.push(lines),
            }
        }
        let outer = |hunks: &[Hunk], lines: &Range<usize>| {
            mapped(hunks, &(0..lines.start)).end..mapped(hunks, &(lines.end..text.len() + 1)).start
        };
        windows.iter().map(|lines| [outer(&to_ours, lines), outer(&to_all, lines)]).collect()
    }

    fn within(&self, window: &Range<usize>) -> Range<usize> {
        let first = self.units.partition_point(|unit| unit.bytes.start < window.start);
        first..self.units.partition_point(|unit| unit.bytes.end <= window.end).max(first)
    }

    fn text(&self, all: &str, window: &Range<usize>) -> String {
        let mut text = String::new();
        let mut done = window.start;
        for unit in self.units[self.within(window)].iter().filter(|unit| !unit.is_shown) {
            text += &all[done..unit.bytes.start];
            done = unit.bytes.end;
        }
        text + &all[done..window.end]
    }
}

fn is_number(all: &Reading, stretch: &Stretch) -> bool {
    let before = all.text[..stretch.bytes.start].trim_end_matches(' ');
    stretch.source.is_some_and(|it| it.is_counted)
        && (before.is_empty() || before.ends_with(['\n', '\t']))
}

fn unnumbered(all: &Reading) -> String {
    let mut text = all.text.clone();
    for Stretch { bytes, .. } in all.stretches.iter().filter(|it| is_number(all, it)) {
        text.replace_range(bytes.clone(), &" ".repeat(bytes.len()));
    }
    text
}

fn units(all: &Reading) -> Vec<Unit> {
    let mut units: Vec<Unit> = Vec::new();
    for stretch in &all.stretches {
        let inserted = stretch.revision(Action::Insert);
        let deleted = stretch.revision(Action::Delete);
        let bytes = stretch.bytes.clone();
        // A number has the mark of its paragraph's end, and only that end decides whether the mark is shown.
        let decides = stretch.source.is_some() && !is_number(all, stretch);
        let marks = if decides { stretch.marks.clone() } else { Vec::new() };
        let continues = |last: &&mut Unit| {
            last.bytes.end == bytes.start && last.inserted == inserted && last.deleted == deleted
        };
        if let Some(last) = units.last_mut().filter(continues) {
            last.bytes.end = bytes.end;
            last.marks.extend(marks);
        } else if inserted.or(deleted).is_some() {
            units.push(Unit { bytes, inserted, deleted, marks, is_shown: inserted.is_none() });
        }
    }
    units
}

fn is_shown(shown: &HashMap<Node, bool>, mark: &Mark) -> bool {
    shown.get(&mark.node).copied().unwrap_or(mark.action == Action::Delete)
}

/// The number of words and line ends that only one text has. Spaces would make any two sentences look alike.
fn difference(ours: &str, theirs: &str, deadline: Instant) -> usize {
    let [old, new] = [ours, theirs].map(|text| -> Vec<_> {
        text.lines().flat_map(|line| line.split_whitespace().chain(["\n"])).collect()
    });
    let steps = diff::steps(&old, &new, deadline).into_iter();
    let changed = steps.filter(|step| step.tag() != diff::DiffTag::Equal);
    changed.map(|step| step.old_range().len() + step.new_range().len()).sum()
}

fn bytes(hunks: &[Hunk]) -> usize {
    hunks.iter().flatten().map(Range::len).sum()
}
