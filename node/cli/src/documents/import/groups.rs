//! Joins the rows of a table into documents of several rows, which cost a node far less than a document for each.

use std::num::NonZero;

use crate::input::Read;

/// The rows of one file that wait for the rest of their document.
pub(super) struct Groups {
    rows: NonZero<u64>,
    open: Option<Read>,
}

impl Groups {
    pub(super) fn of(rows: NonZero<u64>) -> Self {
        Self { rows, open: None }
    }

    /// Returns the document that is complete with this row or before it. Its `row` is the first of its range, so that
    /// an emptied row moves no other.
    pub(super) fn add(&mut self, mut read: Read) -> Option<Read> {
        let Some(row) = read.row.filter(|_| self.rows.get() > 1) else { return Some(read) };
        read.row = Some(row - (row - 1) % self.rows);
        match self.open.as_mut().filter(|open| open.row == read.row) {
            Some(open) => {
                open.document.content.extend(["\n\n", &read.document.content]);
                read.unread.retain(|part| !open.unread.contains(part));
                open.unread.append(&mut read.unread);
                None
            }
            None => self.open.replace(read),
        }
    }

    pub(super) fn last(self) -> Option<Read> {
        self.open
    }
}
