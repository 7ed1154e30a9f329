//! The straight lines of a page that run along or across its text.

use hayro_font::kurbo::{Affine, Line, Rect};

/// Lines that are closer than this, in points, touch each other or are one line.
pub(super) const TOLERANCE: f64 = 3.0;
/// A page with more lines in one direction is a drawing.
const RULES_MAX: usize = 1_500;

/// A line at a position on one axis, with its ends on the other.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rule {
    pub(super) at: f64,
    pub(super) from: f64,
    pub(super) to: f64,
}

/// Each list is in the order of [`Rule::at`].
#[derive(Debug, Default)]
pub(super) struct Rules {
    pub(super) horizontal: Vec<Rule>,
    pub(super) vertical: Vec<Rule>,
}

impl Rule {
    pub(super) fn reaches(&self, position: f64) -> bool {
        (self.from - TOLERANCE..=self.to + TOLERANCE).contains(&position)
    }
}

impl Rules {
    pub(super) fn new(lines: &[Line], to_frame: Affine) -> Self {
        let mut rules = Self::default();
        for line in lines {
            let Rect { x0, y0, x1, y1 } = Rect::from_points(to_frame * line.p0, to_frame * line.p1);
            let is_straight = |across: f64, along: f64| across <= (0.02 * along).max(0.1);
            if is_straight(y1 - y0, x1 - x0) {
                rules.horizontal.push(Rule { at: y0.midpoint(y1), from: x0, to: x1 });
            } else if is_straight(x1 - x0, y1 - y0) {
                rules.vertical.push(Rule { at: x0.midpoint(x1), from: y0, to: y1 });
            }
        }
        Self { horizontal: joined(rules.horizontal), vertical: joined(rules.vertical) }
    }

    /// Whether a vertical line runs between two positions at a height.
    pub(super) fn divide(&self, left: f64, right: f64, y: f64) -> bool {
        let first = self.vertical.partition_point(|rule| rule.at < left);
        let between = self.vertical[first..].iter().take_while(|rule| rule.at <= right);
        between.into_iter().any(|rule| (rule.from..rule.to).contains(&y))
    }

    /// The groups of lines that cross each other.
    pub(super) fn lattices(&self) -> Vec<Self> {
        let mut lattices: Vec<Self> = Vec::new();
        let mut horizontal = self.horizontal.clone();
        let mut vertical = self.vertical.clone();
        let cross = |one: &Rule, other: &Rule| one.reaches(other.at) && other.reaches(one.at);
        while let Some(seed) = vertical.pop() {
            let mut lattice = Self { vertical: vec![seed], ..Self::default() };
            let mut done = 0;
            while let Some(&rule) = lattice.vertical.get(done) {
                for found in horizontal.extract_if(.., |it| cross(it, &rule)) {
                    lattice.vertical.extend(vertical.extract_if(.., |it| cross(it, &found)));
                    lattice.horizontal.push(found);
                }
                done += 1;
            }
            for rules in [&mut lattice.horizontal, &mut lattice.vertical] {
                rules.sort_by(|one, other| one.at.total_cmp(&other.at));
            }
            lattices.extend((lattice.horizontal.len() > 1).then_some(lattice));
        }
        lattices
    }

    pub(super) fn bounds(&self) -> Rect {
        let horizontal = self.horizontal.iter().map(|it| Rect::new(it.from, it.at, it.to, it.at));
        let vertical = self.vertical.iter().map(|it| Rect::new(it.at, it.from, it.at, it.to));
        horizontal.chain(vertical).reduce(|all, next| all.union(next)).unwrap_or_default()
    }
}

/// Joins the pieces of lines, which programs draw cell by cell, and double lines.
fn joined(mut pieces: Vec<Rule>) -> Vec<Rule> {
    pieces.retain(|piece| piece.to - piece.from > 0.4);
    pieces.sort_by(|one, other| one.at.total_cmp(&other.at));
    let mut rules: Vec<Rule> = Vec::new();
    let mut rest = &mut pieces[..];
    while let Some(&Rule { at, .. }) = rest.first() {
        let count = rest.partition_point(|piece| piece.at <= at + TOLERANCE).max(1);
        let Some(level) = rest.split_off_mut(..count) else { break };
        level.sort_by(|one, other| one.from.total_cmp(&other.from));
        let first = rules.len();
        for piece in level {
            match rules[first..].last_mut().filter(|last| last.reaches(piece.from)) {
                Some(last) => last.to = last.to.max(piece.to),
                None => rules.push(Rule { at, ..*piece }),
            }
        }
    }
    rules.retain(|rule| rule.to - rule.from > 2.0 * TOLERANCE);
    if rules.len() > RULES_MAX { Vec::new() } else { rules }
}
