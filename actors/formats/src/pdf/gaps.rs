//! The reasons why text of a page may be missing, and the pages that each reason applies to.

use std::collections::{BTreeMap, BTreeSet};

use crate::content::{Content, page_names};
use crate::error::ReadError;

/// A reason why text may be missing. The gravest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum Gap {
    #[error("nested too deeply")]
    TooDeep,
    #[error("damaged, and read only in part")]
    Damaged,
    #[error("a font is missing or damaged, so its characters are guessed")]
    Font,
    #[error("some glyphs stand for no known character")]
    Glyphs,
    #[error("text under a box is left out")]
    Covered,
    #[error("mostly a picture, which may need OCR")]
    Scan,
    #[error("without text, and may need OCR")]
    NoText,
    #[error("pictures are not read")]
    Picture,
}

/// The numbers of the pages with each gap, in ascending order.
#[derive(Debug, Default)]
pub(super) struct Gaps(BTreeMap<Gap, Vec<u32>>);

impl Gaps {
    pub(super) fn add(&mut self, page: u32, gaps: BTreeSet<Gap>) {
        for gap in gaps {
            self.0.entry(gap).or_default().push(page);
        }
    }

    pub(super) fn report(self, content: &mut Content) {
        for (gap, pages) in self.0 {
            content.leave_out(page_names(&pages), gap);
        }
    }

    /// The error for a file whose pages have no text.
    pub(super) fn into_error(mut self) -> ReadError {
        match self.0.pop_first() {
            Some((
                gap @ (Gap::TooDeep | Gap::Damaged | Gap::Font | Gap::Glyphs | Gap::Covered),
                pages,
            )) => ReadError::OnlyUnread { part: page_names(&pages), reason: gap.to_string() },
            Some((Gap::Scan | Gap::NoText | Gap::Picture, _)) | None => ReadError::OnlyImages,
        }
    }
}
