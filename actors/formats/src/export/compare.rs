//! Compares two DOCX files, and writes the older one with the differences as tracked changes. Invariant: a result is
//! returned only after it read as the newer file with its changes accepted, and as the older one with them rejected.

use std::collections::BTreeSet;
use std::ops::Range;

use structure::diff::Hunk;

use super::{Formatting, Revision, Unfit};

/// Who made the changes. Each number is an index of `revisions`.
#[derive(Clone, Debug, Default)]
pub(super) struct Credits {
    pub(super) revisions: Vec<Revision>,
    /// Bytes of the text of the old file.
    pub(super) deleted: Vec<(Range<usize>, usize)>,
    /// Bytes of the text of the new file.
    pub(super) inserted: Vec<(Range<usize>, usize)>,
    pub(super) otherwise: usize,
}

/// The old file with tracked changes, and without comments.
pub(super) struct Compared {
    pub(super) bytes: Vec<u8>,
    pub(super) formatting: Formatting,
    pub(super) notes: Vec<String>,
    pub(super) changes: Vec<Change>,
}

/// One thing for a person to decide.
#[derive(Clone, Debug, Default)]
pub(super) struct Change {
    pub(super) id: u32,
    pub(super) revisions: Vec<usize>,
    pub(super) is_move: bool,
    /// Its bytes in the two texts. Both ranges are empty for a change that no text shows, such as a new picture.
    pub(super) parts: Vec<Hunk>,
}

/// Compares files that have no tracked changes.
pub(super) fn compare(_old: &[u8], _new: &[u8], _credits: &Credits) -> Result<Compared, Unfit> {
    Err(Unfit::Unusual)
}

/// A comparison with these changes accepted, and all others rejected.
pub(super) fn settle(_file: &[u8], _accepted: &BTreeSet<u32>) -> Result<Vec<u8>, Unfit> {
    Err(Unfit::Unusual)
}
