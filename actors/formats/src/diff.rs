//! Compares two lists of words or lines. The algorithm is large and generic, so it is compiled here alone.

use std::fmt::Write as _;
use std::time::Instant;

use similar::algorithms::{Capture, Compact, Replace, myers};
use similar::udiff::UnifiedHunkHeader;
use similar::{DiffableStr as _, group_diff_ops};

pub use similar::{DiffOp, DiffTag};

/// The steps that turn `old` into `new`. After the deadline they are coarser, and still correct.
#[must_use]
pub fn steps(old: &[&str], new: &[&str], deadline: Instant) -> Vec<DiffOp> {
    let mut steps = Compact::new(Replace::new(Capture::new()), old, new);
    let Ok(()) =
        myers::diff_deadline(&mut steps, old, 0..old.len(), new, 0..new.len(), Some(deadline));
    steps.into_inner().into_inner().into_ops()
}

/// A unified diff without context, of texts whose last lines end with a line break.
#[must_use]
pub fn unified(old: &str, new: &str, deadline: Instant) -> String {
    let old = old.tokenize_lines();
    let new = new.tokenize_lines();
    let mut diff = String::new();
    for hunk in group_diff_ops(steps(&old, &new, deadline), 0) {
        // Writing to a string cannot fail.
        let _ = writeln!(diff, "{}", UnifiedHunkHeader::new(&hunk));
        for step in hunk {
            diff.extend(old[step.old_range()].iter().flat_map(|line| ["-", line]));
            diff.extend(new[step.new_range()].iter().flat_map(|line| ["+", line]));
        }
    }
    diff
}
